//! One unit for all times of a file.

use std::io::Cursor;

use super::{OPTIONS, read, timed};
use crate::{EventReader, Keyed, ReadOptions, TruncatedTail, record};

fn two_writes(times: [&str; 4]) -> String {
    timed(&[
        (0, "invoke", "write", "1", times[0]),
        (0, "ok", "write", "1", times[1]),
        (1, "invoke", "write", "2", times[2]),
        (1, "ok", "write", "2", times[3]),
    ])
}

fn nanoseconds(text: &str) -> Vec<u64> {
    let options = ReadOptions { format: None, tail: TruncatedTail::Refuse, keyed: Keyed::ByTag };
    let mut reader = EventReader::new(Box::new(Cursor::new(text)), &options).unwrap();
    let recording = record(&mut reader, &OPTIONS, |_| true).unwrap();
    assert_eq!(recording.notes, [""; 0], "{text}");
    let times =
        |operation: &crate::Operation| [operation.invoke_time, operation.complete_time.unwrap()];
    recording.operations.iter().flat_map(times).collect()
}

#[test]
fn whole_numbers_have_the_unit_of_the_fractions() {
    const MILLISECOND: u64 = 1_000_000;
    for (times, milliseconds) in [
        (["0.25", "0.75", "1", "1.25"], [250, 750, 1_000, 1_250]),
        (["0", "1", "2", "2.5"], [0, 1_000, 2_000, 2_500]),
        (["1", "1.5", "\"2\"", "3e0"], [1_000, 1_500, 2_000, 3_000]),
        // The later ones are too large for seconds.
        (["9e9", "9100000000", "9.3e9", "9.4e9"], [90, 91, 93, 94].map(|time| time * 100_000_000)),
    ] {
        let expected = milliseconds.map(|time| time * MILLISECOND);
        assert_eq!(nanoseconds(&two_writes(times)), expected);
        let [a, b, c, d] = times;
        let edn = format!(
            "{{:process 0 :type :invoke :f :read :time {a}}} {{:process 0 :type :ok :f :read :time {b}}}
            {{:process 1 :type :invoke :f :read :time {c}}} {{:process 1 :type :ok :f :read :time {d}}}"
        );
        assert_eq!(nanoseconds(&edn), expected);
        assert_eq!(nanoseconds(&format!("f,start,end\nread,{a},{b}\nread,{c},{d}\n")), expected);
    }
    assert_eq!(nanoseconds(&two_writes(["1", "2", "3", "4"])), [1, 2, 3, 4]);
}

#[test]
fn dates_among_numbers_do_not_order_events() {
    let said =
        read(&two_writes(["\"2025-03-04T05:06:07Z\"", "\"2025-03-04T05:06:08Z\"", "3", "4"]));
    assert!(said.starts_with("0-1 p0 write 1"), "{said}");
    assert!(said.contains("the time 3 has another form than the first"), "{said}");
}
