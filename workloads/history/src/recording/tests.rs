//! Histories as other programs write them. Each text is small, and shows one kind of difference.

mod homemade;
mod tables;
mod units;

use std::io::{Cursor, Write};

use expect_test::{Expect, expect};

use super::{EventOrder, RecordingOptions, record};
use crate::{EventReader, Keyed, Names, ProcessReuse, ReadOptions, TruncatedTail};

const OPTIONS: RecordingOptions = RecordingOptions {
    reuse: ProcessReuse::Rename,
    order: EventOrder::Detect,
    completions_alone: false,
};

fn read_with(bytes: &[u8], options: RecordingOptions, names: Names) -> String {
    let reading = ReadOptions { format: None, tail: TruncatedTail::Refuse, keyed: Keyed::ByTag };
    let source = Box::new(Cursor::new(bytes.to_vec()));
    let mut reader = match EventReader::new(source, &reading) {
        Ok(reader) => reader.with_names(names),
        Err(error) => return error.to_string(),
    };
    let recording = match record(&mut reader, &options, |_| true) {
        Ok(recording) => recording,
        Err(error) => return error.to_string(),
    };
    let mut lines = String::new();
    for it in &recording.operations {
        let key = it.key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
        let end = it.complete_index.map_or(String::new(), |end| end.to_string());
        lines += &format!(
            "{}-{end} p{} {} {} -> {}{key}\n",
            it.invoke_index, it.process, it.f, it.invoked, it.result
        );
    }
    lines + &recording.notes.iter().map(|note| format!("note: {note}\n")).collect::<String>()
}

fn read(text: &str) -> String {
    read_with(text.as_bytes(), OPTIONS, Names::default())
}

#[track_caller]
fn check(text: &str, expect: Expect) {
    expect.assert_eq(&read(text));
}

/// A write and a read, as JSON lines.
const TWO: &str = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":1,"type":"invoke","f":"read","value":null}
{"process":1,"type":"ok","f":"read","value":1}
"#;

fn utf_16(text: &str, is_big: bool) -> Vec<u8> {
    let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
    units.flat_map(|it| if is_big { it.to_be_bytes() } else { it.to_le_bytes() }).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

#[test]
fn encodings_and_line_ends_do_not_matter() {
    let edn = "{:process 0 :type :invoke :f :write :value 1}
{:process 0 :type :ok :f :write :value 1}
{:process 1 :type :invoke :f :read}
{:process 1 :type :ok :f :read :value 1}
";
    let log =
        "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t1\n";
    let array = format!("[{}]", TWO.trim().replace('\n', ","));
    let expected = read(TWO);
    assert_eq!(expected.lines().count(), 2, "{expected}");
    assert_eq!(read(&TWO.replace("\n{", "\n\u{feff}{")), expected, "joined files");
    for text in [TWO, edn, log, &array, &array.replace(',', ",\n  "), &array.replace('{', "\n{\n")]
    {
        let variants = [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            utf_16(text, false),
            utf_16(text, true),
            gzip(text.as_bytes()),
            gzip(&utf_16(text, false)),
        ];
        for (number, bytes) in variants.iter().enumerate() {
            let actual = read_with(bytes, OPTIONS, Names::default());
            assert_eq!(actual, expected, "variant {number} of {text}");
        }
    }
}

#[test]
fn what_is_not_text_is_named() {
    let said = |bytes: &[u8]| read_with(bytes, OPTIONS, Names::default());
    assert!(said(b"JEPSEN\0\0\x01\0").contains("in a store of Jepsen, use history.edn"));
    assert!(said(b"\x28\xb5\x2f\xfd\0\0").contains("got binary data"));
    assert!(said(&utf_16(TWO, false)[2..]).contains("UTF-16 with a byte-order mark"));
}

#[test]
fn a_vector_without_commas_is_no_log() {
    check(
        "[{:process 0 :type :invoke :f :read :value nil}\n {:process 0 :type :ok :f :read :value 9}]",
        expect![[r#"
            0-1 p0 read null -> 9
        "#]],
    );
}

#[test]
fn a_log_of_jepsen_begins_with_other_lines() {
    check(
        "2025-03-04 05:06:07,000{GMT}\tINFO\t[main] jepsen.core: Running test:\n{:name \"x\"}\n\
        2025-03-04 05:06:08,000{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:invoke\t:read\tnil\n\
        2025-03-04 05:06:08,001{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:ok\t:read\t3\n",
        expect![[r#"
            0-1 p0 read null -> 3
            note: 2 lines have no event and were ignored
        "#]],
    );
}

#[test]
fn clients_may_have_names() {
    let expected = "0-1 p0 write 1 -> 1\n2-3 p1 read null -> 9\nnote: clients with names are shown \
        as numbers: reader is 1\n";
    for reader in ["\"reader\"", ":reader", "reader"] {
        let text = format!(
            "{{:process 0, :type :invoke, :f :write, :value 1}}
            {{:process 0, :type :ok, :f :write, :value 1}}
            {{:process {reader}, :type :invoke, :f :read, :value nil}}
            {{:process :disk, :type :info, :f :fill}}
            {{:process {reader}, :type :ok, :f :read, :value 9}}"
        );
        assert_eq!(read(&text), expected.replace("2-3", "2-4"), "{text}");
    }
    let write = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n";
    let log = format!("{write}reader\t:invoke\t:read\tnil\nreader\t:ok\t:read\t9\n");
    assert_eq!(read(&log), expected);
    let json = TWO.replace("\"process\":1", "\"process\":\"reader\"").replace("1}\n", "9}\n");
    assert_eq!(read(&json), expected.replace("write 1 -> 1", "write 9 -> 9"));
}

#[test]
fn numbers_of_clients_may_be_texts_or_fractions() {
    let text = TWO
        .replace("\"process\":1", "\"process\":\"1\"")
        .replace("\"process\":0", "\"process\":0.0");
    assert_eq!(read(&text), read(TWO));
}

/// Lines of (process, type, function, value, time).
fn timed(events: &[(u64, &str, &str, &str, &str)]) -> String {
    let line = |&(process, kind, f, value, time): &(u64, &str, &str, &str, &str)| {
        format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value},\
            \"time\":{time}}}\n"
        )
    };
    events.iter().map(line).collect()
}

#[test]
fn logs_in_sequence_are_ordered_by_time() {
    let appended = timed(&[
        (0, "invoke", "write", "1", "0"),
        (0, "ok", "write", "1", "20"),
        (1, "invoke", "read", "null", "50"),
        (1, "ok", "read", "1", "60"),
        (2, "invoke", "write", "2", "20"),
        (2, "ok", "write", "2", "20"),
        (2, "invoke", "write", "3", "40"),
        (2, "ok", "write", "3", "50"),
    ]);
    check(
        &appended,
        expect![[r#"
            0-2 p0 write 1 -> 1
            1-3 p2 write 2 -> 2
            4-6 p2 write 3 -> 3
            5-7 p1 read null -> 1
            note: times go back 1 time, each time at the first event of other processes, as in logs that were appended to one another: the events are ordered by time (--order lines changes that)
        "#]],
    );
    let lines = RecordingOptions { order: EventOrder::Lines, ..OPTIONS };
    let kept = read_with(appended.as_bytes(), lines, Names::default());
    assert!(kept.starts_with("0-1 p0 write 1 -> 1\n2-3 p1"), "{kept}");
}

#[test]
fn times_that_go_back_elsewhere_are_noted() {
    let jumbled = timed(&[
        (0, "invoke", "write", "1", "0.010"),
        (1, "invoke", "read", "null", "0.008"),
        (0, "ok", "write", "1", "0.020"),
        (1, "ok", "read", "1", "0.019"),
    ]);
    check(
        &jumbled,
        expect![[r#"
            0-2 p0 write 1 -> 1
            1-3 p1 read null -> 1
            note: times go back 2 times, by up to 2 ms: the order of the lines counts (--order times changes that)
        "#]],
    );
    let times = RecordingOptions { order: EventOrder::Times, ..OPTIONS };
    let sorted = read_with(jumbled.as_bytes(), times, Names::default());
    assert_eq!(sorted, "0-2 p1 read null -> 1\n1-3 p0 write 1 -> 1\n");
    let impossible = jumbled.replace("0.020", "0.001");
    let error = read_with(impossible.as_bytes(), times, Names::default());
    assert!(error.contains("times go back within a process"), "{error}");
    let error = read_with(TWO.as_bytes(), times, Names::default());
    assert!(error.contains("some have no time"), "{error}");
}

#[test]
fn indexes_may_count_the_events_of_a_process_or_order_all() {
    let with = |indexes: [u64; 4]| {
        let lines = TWO.lines().zip(indexes);
        lines.map(|(line, index)| line.replace('}', &format!(",\"index\":{index}}}\n"))).collect()
    };
    let text: String = with([0, 1, 0, 1]);
    assert_eq!(read(&text), read(TWO));
    let text: String = with([1, 2, 0, 3]);
    check(
        &text,
        expect![[r#"
            0-3 p1 read null -> 1
            1-2 p0 write 1 -> 1
            note: the indexes are not in the order of the lines: the events are ordered by index
        "#]],
    );
}

#[test]
fn values_that_are_pairs_have_keys() {
    let write = "{:process 0, :type :invoke, :f :write, :value [1 10]}
        {:process 0, :type :ok, :f :write, :value [1 10]}";
    check(
        &format!(
            "{write} {{:process 0, :type :invoke, :f :read, :value [2 nil]}}
            {{:process 0, :type :ok, :f :read, :value [2 nil]}}"
        ),
        expect![[r#"
            0-1 p0 write 10 -> 10 on 1
            2-3 p0 read null -> null on 2
            note: values are pairs of a key and a value, as in Jepsen's independent workloads: each key is an object of its own
        "#]],
    );
    // A register that holds pairs.
    check(
        &format!(
            "{write} {{:process 0, :type :invoke, :f :read, :value nil}}
            {{:process 0, :type :ok, :f :read, :value [1 10]}}"
        ),
        expect![[r#"
            0-1 p0 write [1,10] -> [1,10]
            2-3 p0 read null -> [1,10]
        "#]],
    );
}

#[test]
fn answers_fit_what_was_asked() {
    let answered = |answer: &str| {
        read(&format!(
            "{{:process 0, :type :invoke, :f :txn, :value [[:r :a nil] [:append :b 1]]}}
            {{:process 0, :type :ok, :f :txn, :value {answer}}}"
        ))
    };
    assert!(answered("[[:r :a [4]] [:append :b 1]]").starts_with("0-1 p0"));
    for (answer, why) in [
        (
            "[[:append :a []] [:append :b 1]]",
            r#"["r","a",null] was answered with ["append","a",[]]"#,
        ),
        ("[[:r :a [4]]]", "2 steps invoked, 1 answered"),
        ("[[:r :b [4]] [:append :b 1]]", r#"["r","a",null] was answered with ["r","b",[4]]"#),
        ("[[:r :a [4]] [:append :b 2]]", r#"["append","b",1] was answered with ["append","b",2]"#),
    ] {
        let expected = format!("event 1: the answer does not fit event 0: {why}");
        assert_eq!(answered(answer), expected);
    }
    check(
        &TWO.replacen(
            "\"ok\",\"f\":\"write\",\"value\":1",
            "\"ok\",\"f\":\"write\",\"value\":7",
            1,
        ),
        expect![[r#"
            0-1 p0 write 1 -> 7
            2-3 p1 read null -> 1
            note: 1 completion did not repeat the value of the invocation, which is taken as the right one (first: write 1 of event 0, answered with 7)
        "#]],
    );
}

#[test]
fn completions_alone_are_operations_without_times() {
    let text = "[{:type :ok, :process 0, :value [[:append :p 7] [:r :q [8]]]}
        {:type :info, :process 1, :value [[:append :q 8]]}
        {:type :ok, :process 1, :value [[:r :p [7]]]}]";
    let alone = RecordingOptions { completions_alone: true, ..OPTIONS };
    expect![[r#"
        1-2 p0 txn [["append","p",7],["r","q",[8]]] -> [["append","p",7],["r","q",[8]]]
        4-5 p1 txn [["append","q",8]] -> [["append","q",8]]
        7-8 p1000000 txn [["r","p",[7]]] -> [["r","p",[7]]]
        note: 1 process continued after an info; later operations are assigned to new processes
        note: 3 completions without an invocation: which operations overlapped is unknown
    "#]]
    .assert_eq(&read_with(text.as_bytes(), alone, Names::default()));
    assert!(read(text).contains("hint: completions alone do not show which operations overlapped"));
}

#[test]
fn operations_that_overlap_need_a_process() {
    let sequential = "{:type :invoke, :f :read}{:type :ok, :f :read, :value 1}";
    assert_eq!(read(sequential), "0-1 p0 read null -> 1\n");
    check(
        &format!("{{:type :invoke, :f :read}}{sequential}"),
        expect![[r#"
            event 1 begins an operation while that of event 0 is open, and they name no process
            hint: operations that overlap need :process, to tell which completion is whose"#]],
    );
}

#[test]
fn fields_and_functions_may_have_other_names() {
    let names = || Names {
        fields: vec![("process".into(), "client".into()), ("f".into(), "op".into())],
        functions: vec![("add".into(), "write-set".into()), ("w".into(), "put".into())],
    };
    for text in [
        r#"{"client":1,"type":"invoke","op":"write-set","value":3,"f":"x"}"#,
        "{:client 1, :type :invoke, :op :write-set, :value 3, :process 9}",
    ] {
        let actual = read_with(text.as_bytes(), OPTIONS, names());
        assert_eq!(actual, "0- p1 add 3 -> null\n", "{text}");
    }
    let text = r#"{"client":1,"type":"invoke","op":"txn","value":[["put",1,2],["r",1,null]]}"#;
    let actual = read_with(text.as_bytes(), OPTIONS, names());
    assert_eq!(actual, "0- p1 txn [[\"w\",1,2],[\"r\",1,null]] -> null\n");
}

#[test]
fn the_answer_to_a_poll_fills_the_logs_that_it_named() {
    let text = r#"{"process":0,"type":"invoke","f":"poll","value":[["poll",{"2":[]}]]}
        {"process":0,"type":"ok","f":"poll","value":[["poll",{"2":[[0,1]]}]]}"#;
    let read = read_with(text.as_bytes(), OPTIONS, Names::default());
    assert!(read.starts_with("0-1 p0 poll "), "{read}");
}
