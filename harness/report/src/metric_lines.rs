//! The lines about availability and latency in the terminal summary of a run.

use record::output::one_line;

use crate::latency::LatencyHistogram;
use crate::metrics::{Metrics, Operations, Percentile, Phase, Row, Scope};
use crate::numbers::{Recovery, RecoveryOutcome};
use crate::{shown, words};

/// Number of bounds between the bars of the histogram.
const BOUNDS: usize = 4;
/// Length of a bar that stands for all operations of its column, in characters.
const BAR: usize = 20;

/// Passes the name and the text of each line to `line`.
pub(crate) fn write(metrics: &Metrics, recovery: &Recovery, line: &mut impl FnMut(&str, String)) {
    line("available", availability(metrics));
    if let Some(text) = recovery_text(metrics, recovery) {
        line("recovery", text);
    }
    if let Some(whole) = metrics.row(&Scope::default()) {
        line("latency", latency(whole));
        histogram(metrics, whole).into_iter().for_each(|text| line("", text));
    }
    metrics.notes.iter().for_each(|note| line("note", one_line(note)));
}

/// `99.1 % of reads and 71.0 % of writes succeeded; longest write outage 2.1 s`
fn availability(metrics: &Metrics) -> String {
    let share = |operations| {
        let row = metrics.row(&Scope::new(Phase::All, operations))?;
        Some(format!("{} of {}", words::format_percent(row.served, row.due), row.scope.operations))
    };
    let shares =
        Vec::from_iter([Operations::Reads, Operations::Writes].into_iter().filter_map(share));
    if shares.is_empty() {
        return "no operation was scheduled".to_owned();
    }
    let outage = metrics.write_outage.map(|outage| format!("; longest write outage {outage}"));
    format!("{} succeeded{}", words::join_with_and(&shares), outage.unwrap_or_default())
}

/// None for a run that had no fault to recover from, and that served to its end.
fn recovery_text(metrics: &Metrics, recovery: &Recovery) -> Option<String> {
    let failover = metrics.longest_failover().map(|outage| format!("; longest failover {outage}"));
    let text = match (recovery.outcome, metrics.longest_recovery()) {
        (RecoveryOutcome::Recovered, Some(longest)) => {
            format!("longest recovery after a heal {longest}")
        }
        (RecoveryOutcome::Recovered | RecoveryOutcome::NotMeasured, None)
            if metrics.faults.is_empty() =>
        {
            return None;
        }
        _ => shown::shortened_line(&recovery.summary),
    };
    Some(text + &failover.unwrap_or_default())
}

/// `p50 3 ms, p99 9 ms, max 2 s for successful operations; 4.0 % failed or timed out`
fn latency(row: &Row) -> String {
    if row.served == 0 {
        return "no operation succeeded".to_owned();
    }
    let text = |it: Percentile| Some(format!("{it} {}", row.served_latency.get(it)?));
    let shown = [Percentile::P50, Percentile::P99, Percentile::MAX];
    format!(
        "{} for successful operations; {} failed or timed out",
        Vec::from_iter(shown.into_iter().filter_map(text)).join(", "),
        words::format_percent(row.due - row.served, row.due)
    )
}

/// A column of bars for the time without faults, and another for the time with faults. The bars are
/// ASCII, because CI logs may lack other characters and colours.
fn histogram(metrics: &Metrics, whole: &Row) -> Vec<String> {
    let decoded = |row: &Row| LatencyHistogram::decode(row.histogram.as_deref()?).ok();
    let Some(bounds) = decoded(whole).as_ref().and_then(bounds) else { return Vec::new() };
    let time = |position: usize| words::duration(bounds[position]);
    let mut lines = vec![String::new(), format!("under {}", time(0))];
    lines.extend((1..BOUNDS).map(|it| format!("{} to {}", time(it - 1), time(it))));
    lines.extend([format!("{} or more", time(BOUNDS - 1)), "failed".to_owned()]);
    lines.iter_mut().for_each(|line| *line = format!("{line:<17}"));

    for phase in [Phase::Quiet, Phase::UnderFault] {
        let Some(row) = metrics.row(&Scope::new(phase, Operations::All)) else { continue };
        let mut counts = [0; BOUNDS + 2];
        for (latency, count) in decoded(row).iter().flat_map(LatencyHistogram::counts) {
            counts[bounds.partition_point(|bound| *bound <= latency)] += count;
        }
        counts[BOUNDS + 1] = row.due - row.served;
        lines[0] += &format!("{:<width$}", row.scope.phase.label(), width = BAR + 9);
        for (line, count) in lines[1..].iter_mut().zip(counts) {
            // Rounding up keeps a single outlier visible.
            let bar = "#".repeat((count * BAR as u64).div_ceil(row.due.max(1)) as usize);
            *line += &format!("{:>6} {bar:<BAR$}  ", words::format_percent(count, row.due));
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Round bounds (1, 3, 10, 30 and so on) that spread the operations from p10 to p99 over the bars.
/// None if no operation succeeded.
fn bounds(all: &LatencyHistogram) -> Option<[u64; BOUNDS]> {
    let round = |step: usize| 10_u64.pow(step as u32 / 2) * [1, 3][step % 2];
    let step_above = |latency: u64| (0..).find(|step| round(*step) > latency);
    let (first, last) = (step_above(all.quantile(0.1)?)?, step_above(all.quantile(0.99)?)?);
    let stride = if last - first > BOUNDS { 2 } else { 1 };
    Some(std::array::from_fn(|position| round(first + position * stride)))
}
