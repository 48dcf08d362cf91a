//! Histories as home-made clients write them.

use super::{OPTIONS, TWO, check, read, read_with, timed};
use crate::Names;
use crate::recording::RecordingOptions;
use expect_test::expect;

#[test]
fn types_and_functions_may_be_keywords_in_quotes() {
    let keywords = TWO
        .replace("\"invoke\"", "\":invoke\"")
        .replace("\"ok\"", "\":ok\"")
        .replace("\"read\"", "\":read\"");
    assert_eq!(read(&keywords), read(TWO));
    assert_eq!(read(&TWO.replace("\"ok\"", "\"OK\"")), read(TWO));
    let steps = r#"{"process":0,"type":"Invoke","f":":txn","value":[[":r",":x",null]]}"#;
    assert_eq!(read(steps), "0- p0 txn [[\"r\",\":x\",null]] -> null\n");
}

#[test]
fn a_value_under_another_name_is_not_taken_for_null() {
    let renamed = TWO.replace("\"value\"", "\"val\"");
    let error = read(&renamed);
    assert!(error.contains("no `value`, but `val` 1\nhint: --field value=val"), "{error}");
    let names =
        |theirs: &str| Names { fields: vec![("value".into(), theirs.into())], ..Names::default() };
    assert_eq!(read_with(renamed.as_bytes(), OPTIONS, names("val")), read(TWO));
    // Only the answers have another name.
    let answers = TWO.replace("\"read\",\"value\":1", "\"read\",\"result\":1");
    assert!(read(&answers).contains("line 4"), "{}", read(&answers));
    assert_eq!(read_with(answers.as_bytes(), OPTIONS, names("result")), read(TWO));
    // A write needs no answer, and a lock no value.
    let write = r#"{"process":0,"type":"invoke","f":"write","value":1}
        {"process":0,"type":"ok","f":"write","result":"stored"}
        {"process":0,"type":"invoke","f":"acquire","args":[1]}"#;
    assert_eq!(read(write).lines().count(), 2, "{}", read(write));
}

#[test]
fn a_key_under_another_name_is_not_taken_for_one_object() {
    let with = |keys: [u8; 4]| -> String {
        let lines = TWO.lines().zip(keys);
        lines.map(|(line, key)| line.replace('}', &format!(",\"register\":{key}}}\n"))).collect()
    };
    assert_eq!(read(&with([1, 1, 1, 1])), read(TWO));
    let error = read(&with([1, 1, 2, 2]));
    assert!(error.contains("no `key`, but `register` 2, and 1 before"), "{error}");
}

#[test]
fn a_missing_field_is_looked_for_among_the_others() {
    let error = |text: &str| read(text).split("hint: ").nth(1).unwrap_or_default().to_owned();
    assert_eq!(
        error(r#"{"client":0,"type":"ok","f":"read"}"#),
        "--field process=client, if that is its name"
    );
    assert_eq!(
        error(r#"{"who":0,"type":"ok","f":"read"}"#),
        "--field process=NAME, if it is one of who"
    );
    assert_eq!(
        error(r#"{"history":[{"process":0}]}"#),
        "for the list history, pipe `jq -c '.history[]' FILE` into `check -`"
    );
    assert!(error(r#"{"op":"read","start":1,"end":2}"#).starts_with("this looks like a whole"));
}

#[test]
fn an_operation_ends_once() {
    let line = TWO.lines().nth(1).unwrap();
    let twice = TWO.replacen(line, &format!("{line}\n{line}"), 1);
    let alone = RecordingOptions { completions_alone: true, ..OPTIONS };
    for options in [OPTIONS, alone] {
        let error = read_with(twice.as_bytes(), options, Names::default());
        assert!(error.starts_with("event 2: process 0 completes write again, after event 1"));
    }
}

#[test]
fn the_newest_event_may_not_come_first() {
    let text: String = TWO.lines().rev().map(|line| format!("{line}\n")).collect();
    assert!(read(&text).contains("hint: if the newest event comes first, `tac FILE"));
}

#[test]
fn what_answers_false_did_not_happen() {
    check(
        r#"{"process":0,"type":"invoke","f":"cas","value":[1,2]}
        {"process":0,"type":"ok","f":"cas","value":false}
        {"process":0,"type":"invoke","f":"cas","value":[3,4]}
        {"process":0,"type":"ok","f":"cas","value":true}"#,
        expect![[r#"
            0-1 p0 cas [1,2] -> false
            2-3 p0 cas [3,4] -> true
            note: 1 operation answered false, which counts as `fail`
        "#]],
    );
}

#[test]
fn faults_may_come_from_a_named_process() {
    let text = format!("{TWO}{{\"process\":\"chaos\",\"type\":\"info\",\"value\":\"n1\"}}\n");
    let note = "note: events of processes that invoked nothing count as faults: chaos\n";
    assert_eq!(read(&text), format!("{}{note}", read(TWO)));
}

#[test]
fn pairs_are_recognised_by_a_cas_or_with_reasons_as_values() {
    check(
        "{:process 0, :type :invoke, :f :write, :value [1 10]}
        {:process 0, :type :info, :f :write, :value :timeout}
        {:process 1, :type :invoke, :f :cas, :value [1 [10 11]]}
        {:process 1, :type :ok, :f :cas, :value [1 [10 11]]}",
        expect![[r#"
            0-1 p0 write 10 -> null on 1
            2-3 p1 cas [10,11] -> [10,11] on 1
            note: values are pairs of a key and a value, as in Jepsen's independent workloads: each key is an object of its own
        "#]],
    );
}

#[test]
fn a_key_of_two_types_is_noted() {
    let text = TWO.replace("\"process\":0", "\"key\":1,\"process\":0");
    let text = text.replace("\"process\":1", "\"key\":\"1\",\"process\":1");
    assert!(read(&text).contains("the keys 1 and \"1\" count as different objects"));
}

#[test]
fn dates_without_a_time_zone_order_logs_in_sequence() {
    let at = |second| format!("\"2025-03-04 05:06:{second},5\"");
    let text = timed(&[
        (0, "invoke", "write", "1", &at(10)),
        (0, "ok", "write", "1", &at(11)),
        (1, "invoke", "read", "null", &at(12)),
        (1, "ok", "read", "2", &at(13)),
        (2, "invoke", "write", "2", &at(10)),
        (2, "ok", "write", "2", &at(11)),
    ]);
    assert!(read(&text).contains("the events are ordered by time"), "{}", read(&text));
    let text = text.replace("2025-03-04 ", "noon, ");
    assert!(read(&text).contains("note: the time \"noon, 05:06:10,5\" cannot be read"));
}

#[test]
fn comments_and_commas_at_the_ends_of_lines_are_passed_over() {
    assert_eq!(read(&format!("# a run\n{TWO}// the end\n")), read(TWO));
    assert_eq!(read(&TWO.replace('\n', ",\n")), read(TWO));
    assert_eq!(read(&TWO.replace('\n', "")), read(TWO));
}

#[test]
fn large_numbers_are_not_rounded() {
    let text = r#"{"process":0,"type":"invoke","f":"write","value":123456789012345678901}
        {"process":0,"type":"ok","f":"write","value":[18446744073709551615,"9\"12345678901234567890123",1.5,-12345678901234567890]}"#;
    check(
        text,
        expect![[r#"
        0-1 p0 write "123456789012345678901" -> [18446744073709551615,"9\"12345678901234567890123",1.5,"-12345678901234567890"]
    "#]],
    );
}

#[test]
fn the_order_of_a_map_means_nothing() {
    let with = |first: &str, second: &str| {
        read(&TWO.replace(
            "\"ok\",\"f\":\"read\",\"value\":1",
            &format!("\"ok\",\"f\":\"read\",\"value\":{{{first},{second}}}"),
        ))
    };
    let (one, other) = ("\"b\":2", "\"a\":[1]");
    assert_eq!(with(one, other), with(other, one));
    assert!(with(one, other).contains(r#"{"a":[1],"b":2}"#));
}

#[test]
fn a_write_says_what_it_writes_when_it_begins() {
    let late = TWO.replacen("\"value\":1", "\"value\":null", 1);
    assert!(
        read(&late).starts_with("event 0: this write has no value, and its completion has one")
    );
    // It writes null, and is told the number of changed rows.
    let also = format!("{}{late}", TWO.replace("\"process\":", "\"process\":1"));
    assert!(read(&also).contains("write null -> 1"), "{}", read(&also));
}

#[test]
fn operations_that_are_written_when_they_are_over_are_ordered_by_time() {
    let text = timed(&[
        (0, "invoke", "write", "1", "10"),
        (0, "ok", "write", "1", "20"),
        (1, "invoke", "read", "null", "12"),
        (1, "ok", "read", "null", "15"),
        (0, "invoke", "write", "2", "30"),
        (0, "ok", "write", "2", "40"),
        (1, "invoke", "read", "null", "31"),
        (1, "ok", "read", "1", "33"),
    ]);
    check(
        &text,
        expect![[r#"
        0-3 p0 write 1 -> 1
        1-2 p1 read null -> null
        4-7 p0 write 2 -> 2
        5-6 p1 read null -> 1
        note: times go back 2 times, and each operation is complete on the next line, as if written when it was over: the events are ordered by time (--order lines changes that)
    "#]],
    );
    let partly = text.replacen(",\"time\":10", "", 1);
    assert!(read(&partly).contains("times go back, and some events have none"));
}

#[test]
fn a_field_that_is_null_does_not_hide_another() {
    let with =
        |value: &str, result: &str| format!("{{\"value\":{value},\"result\":{result},\"process\"");
    let text = TWO.lines().enumerate().map(|(number, line)| {
        let start = if number == 3 {
            with("null", "1")
        } else if number < 2 {
            with("1", "null")
        } else {
            with("null", "null")
        };
        let (fields, _) = line.split_once(",\"value\"").unwrap();
        fields.replacen("{\"process\"", &start, 1) + "}\n"
    });
    let text: String = text.collect();
    assert!(read(&text).contains("no `value`, but `result` 1"), "{}", read(&text));
    let names = Names { fields: vec![("value".into(), "result".into())], ..Names::default() };
    assert_eq!(read_with(text.as_bytes(), OPTIONS, names.clone()), read(TWO));
    let edn = "{:value 1 :result nil :process 0 :type :invoke :f :write}
        {:result nil :value 1 :process 0 :type :ok :f :write}
        {:process 1 :type :invoke :f :read}
        {:result 1 :value nil :process 1 :type :ok :f :read}";
    assert_eq!(read_with(edn.as_bytes(), OPTIONS, names), read(TWO));
}
