//! `latency.hlog`: the latency of a run in HdrHistogram's interval log format, version 1.3.

use super::Measurement;
use crate::latency::{HIGHEST_NS, LatencyHistogram};

pub(crate) const FILE: &str = "latency.hlog";
const SECOND: u64 = 1_000_000_000;
/// An interval lasts as many whole seconds as it takes to stay within this number of intervals.
const INTERVALS_MAX: u64 = 3_600;

/// `began_at` is the start of the run in nanoseconds since 1970.
pub(crate) fn render(measurement: &Measurement<'_>, began_at: u64) -> String {
    let start = began_at as f64 / 1e9;
    let mut log = format!(
        "#[Histogram log format version 1.3]\n\
         #Latencies in nanoseconds, by due time. An operation that was not served counts as one hour.\n\
         #[StartTime: {start:.3} (seconds since epoch)]\n\
         #[BaseTime: {start:.3} (seconds since epoch)]\n\
         \"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n"
    );
    let seconds = measurement.metrics.load_end.div_ceil(INTERVALS_MAX * SECOND).max(1);
    let interval = |due: u64| due / (seconds * SECOND);
    for operations in measurement.operations.chunk_by(|a, b| interval(a.due) == interval(b.due)) {
        let mut histogram = LatencyHistogram::new();
        let mut longest = 0;
        for operation in operations {
            let latency = operation.latency().unwrap_or(HIGHEST_NS);
            histogram.record_many(latency, operation.count);
            longest = latency.max(longest);
        }
        log += &format!(
            "{}.000,{seconds}.000,{:.3},{}\n",
            interval(operations[0].due) * seconds,
            longest as f64 / 1e6,
            histogram.encode_compressed()
        );
    }
    log
}
