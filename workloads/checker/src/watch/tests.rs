use super::*;
use crate::Verdict;
use crate::script::{anomaly_kinds, check_script, explanations};

/// A change of a key, such as `(5, "a", 1)`.
fn event(revision: i64, key: &str, value: i64, more: &str) -> String {
    format!(r#"{{"revision":{revision},"key":"{key}","value":{value}{more}}}"#)
}

fn response(events: &[(i64, &str, i64)]) -> String {
    let events: Vec<String> =
        events.iter().map(|&(revision, key, value)| event(revision, key, value, "")).collect();
    format!(r#"{{"events":[{}]}}"#, events.join(","))
}

fn watch(process: u64, asked: &str, responses: &[String]) -> String {
    format!("{process} watch {asked} -> [{}]", responses.join(","))
}

/// A watch of everything that gets each change in a response of its own.
fn all(process: u64, events: &[(i64, &str, i64)]) -> String {
    let responses: Vec<String> = events.iter().map(|it| response(&[*it])).collect();
    watch(process, r#"{"from":1}"#, &responses)
}

#[track_caller]
fn valid(parts: &[String]) {
    let check = check_script(check, &parts.join(" ; "));
    assert_eq!(check.verdict, Verdict::Valid, "{}", explanations(&check));
}

#[track_caller]
fn invalid(parts: &[String], kind: &str) {
    let check = check_script(check, &parts.join(" ; "));
    assert_eq!(anomaly_kinds(&check), [kind], "{}", explanations(&check));
}

#[test]
fn all_changes_in_order() {
    let events = [(1, "a", 1), (2, "b", 1), (3, "a", 2)];
    valid(&[all(0, &events), all(1, &events)]);
    // A watch that ended early misses nothing before its end.
    valid(&[all(0, &events), all(1, &events[..2])]);
}

#[test]
fn filter() {
    invalid(&[watch(0, r#"{"key":"a"}"#, &[response(&[(1, "b", 1)])])], "filter");
    invalid(&[watch(0, r#"{"prefix":"a"}"#, &[response(&[(1, "ba", 1)])])], "filter");
    invalid(&[watch(0, r#"{"from":5}"#, &[response(&[(4, "a", 1)])])], "filter");
    valid(&[watch(0, r#"{"prefix":"a","from":4}"#, &[response(&[(4, "ab", 1)])])]);
}

#[test]
fn ordered() {
    invalid(&[all(0, &[(2, "a", 1), (1, "b", 1)])], "ordered");
}

#[test]
fn unique() {
    invalid(&[watch(0, "{}", &[response(&[(1, "a", 1), (1, "a", 1)])])], "unique");
    // Two keys in one revision are two changes.
    valid(&[watch(0, "{}", &[response(&[(1, "a", 1), (1, "b", 1)])])]);
}

#[test]
fn atomic() {
    invalid(&[all(0, &[(1, "a", 1), (1, "b", 1)])], "atomic");
}

#[test]
fn bookmarkable() {
    let with = |revision| {
        [watch(0, "{}", &[response(&[(1, "a", 1)]), bookmark(revision), response(&[(4, "a", 2)])])]
    };
    valid(&with(3));
    invalid(&with(4), "bookmarkable");
}

#[test]
fn reliable() {
    let events = [(1, "a", 1), (2, "a", 2), (3, "a", 3)];
    let gap = [events[0], events[2]];
    invalid(&[all(0, &events), all(1, &gap)], "reliable");
    // An acknowledged write is a change too.
    invalid(&[r#"2 put ["a",2] -> {"revision":2}"#.to_owned(), all(1, &gap)], "reliable");
    let other_key = watch(1, r#"{"key":"b","from":1}"#, &[response(&[(9, "b", 1)])]);
    valid(&[all(0, &events), other_key]);
}

#[test]
fn a_bookmark_promises_what_is_before_it() {
    let events = [(1, "a", 1), (2, "a", 2)];
    let promised = [response(&[events[0]]), r#"{"progress":2}"#.to_owned()];
    invalid(&[all(0, &events), watch(1, "{}", &promised)], "bookmarkable");
    let nothing = [r#"{"progress":2}"#.to_owned()];
    invalid(&[all(0, &events), watch(1, r#"{"from":1}"#, &nothing)], "bookmarkable");
    valid(&[all(0, &events), watch(1, r#"{"from":3}"#, &nothing)]);
}

#[test]
fn resumable() {
    let events = [(1, "a", 1), (2, "a", 2), (3, "a", 3)];
    let resumed = |from: i64| watch(1, &format!(r#"{{"from":{from}}}"#), &[response(&[events[2]])]);
    invalid(&[all(0, &events), resumed(2)], "resumable");
    valid(&[all(0, &events), resumed(3)]);
    // Without a first revision it begins wherever it likes.
    valid(&[all(0, &events), watch(1, "{}", &[response(&[events[2]])])]);
}

#[test]
fn previous_values() {
    let with = |more: &str| {
        let second = format!(r#"{{"events":[{}]}}"#, event(2, "a", 2, more));
        [watch(0, "{}", &[response(&[(1, "a", 1)]), second])]
    };
    valid(&with(r#","prev":1"#));
    invalid(&with(r#","prev":7"#), "prev-kv");
    invalid(&with(r#","prev":null"#), "prev-kv");
    valid(&with(r#","create":false"#));
    invalid(&with(r#","create":true"#), "is-create");
}

#[test]
fn a_deletion_comes_before_a_creation() {
    let with = |more: &str| {
        let deletion = r#"{"events":[{"revision":2,"key":"a","deleted":true}]}"#.to_owned();
        let third = format!(r#"{{"events":[{}]}}"#, event(3, "a", 3, more));
        [watch(0, "{}", &[response(&[(1, "a", 1)]), deletion, third])]
    };
    valid(&with(r#","create":true,"prev":null"#));
    invalid(&with(r#","create":false"#), "is-create");
    invalid(&with(r#","prev":1"#), "prev-kv");
}

#[test]
fn two_watches_that_tell_differently() {
    invalid(&[all(0, &[(1, "a", 1)]), all(1, &[(1, "a", 2)])], "inconsistent-change");
}

#[test]
fn what_a_crashed_watch_delivered_counts() {
    let crashed = format!("{} ?", all(0, &[(2, "a", 1), (1, "b", 1)]));
    invalid(&[crashed], "ordered");
}

#[test]
fn a_left_out_change_is_explained() {
    let events = [(1, "a", 1), (2, "a", 2), (3, "a", 3)];
    let check =
        check_script(check, &[all(0, &events), all(1, &[events[0], events[2]])].join(" ; "));
    let words = explanations(&check);
    assert!(words.contains(r#"B shows "a" = 2 at revision 2."#), "{words}");
    assert!(
        words.contains("A got changes up to revision 3, but did not get that change."),
        "{words}"
    );
}

#[test]
fn polls_continue_the_last_watch_of_their_process() {
    let events = [(1, "a", 1), (2, "b", 1), (3, "a", 2)];
    let poll = |number: usize| format!("1 poll 5 -> [{}]", response(&events[number..=number]));
    let (whole, opened) = (|| all(0, &events), || all(1, &events[..1]));
    valid(&[whole(), opened(), poll(1), poll(2)]);
    invalid(&[whole(), opened(), poll(2)], "reliable");
    invalid(&[whole(), opened(), poll(0)], "unique");
    valid(&[whole(), opened(), "1 poll 5 !".to_owned(), poll(2)]);
    valid(&[whole(), opened(), all(1, &[]), poll(0)]);
}

#[test]
fn a_change_to_null_is_a_deletion_unless_null_is_written() {
    let deletion = r#"0 delete "k" -> {"revision":4} ; 1 watch {"from":4} -> [{"events":[{"revision":4,"key":"k","value":null}]}]"#;
    assert_eq!(check_script(check, deletion).verdict, Verdict::Valid);
    let both =
        check_script(check, &format!(r#"0 put ["k",null] -> {{"revision":3}} ; {deletion}"#));
    assert_eq!(anomaly_kinds(&both), ["inconsistent-change"]);
    assert!(explanations(&both).contains(r#""deleted":true"#), "{}", explanations(&both));
}

fn bookmark(revision: i64) -> String {
    format!(r#"{{"progress":{revision}}}"#)
}

fn put(revision: i64, key: &str, value: i64) -> String {
    format!(r#"9 put ["{key}",{value}] -> {{"revision":{revision}}}"#)
}

#[test]
fn a_bookmark_never_goes_back() {
    let change = || response(&[(3, "a", 1)]);
    valid(&[watch(0, "{}", &[change(), bookmark(3), bookmark(3), bookmark(4)])]);
    valid(&[watch(0, r#"{"from":9}"#, &[bookmark(2)])]);
    invalid(&[watch(0, "{}", &[change(), bookmark(2)])], "bookmarkable");
    invalid(&[watch(0, "{}", &[bookmark(2), bookmark(1)])], "bookmarkable");
}

#[test]
fn a_watch_begins_at_its_first_bookmark_at_the_latest() {
    let with = |responses: &[String]| [put(2, "a", 1), put(3, "a", 2), watch(0, "{}", responses)];
    valid(&with(&[bookmark(3), bookmark(4)]));
    valid(&with(&[bookmark(2), response(&[(3, "a", 2)])]));
    invalid(&with(&[bookmark(2), bookmark(4)]), "bookmarkable");
    invalid(&with(&[bookmark(1), response(&[(3, "a", 2)])]), "reliable");
    assert_eq!(check_script(check, &with(&[bookmark(4)]).join(" ; ")).verdict, Verdict::Unknown);
}

#[test]
fn a_change_has_the_revision_of_its_write() {
    let with = |more: &str, events: &[(i64, &str, i64)]| {
        let writes = [put(2, "a", 1), put(3, "b", 2), watch(0, "{}", &[response(events)])];
        writes.into_iter().chain((!more.is_empty()).then(|| more.to_owned())).collect::<Vec<_>>()
    };
    invalid(&with("", &[(2, "a", 1), (2, "b", 2)]), "inconsistent-change");
    invalid(&with("", &[(3, "a", 1), (3, "b", 2)]), "inconsistent-change");
    invalid(&with("", &[(4, "b", 2)]), "inconsistent-change");
    for other in [&put(4, "b", 2), r#"8 put ["b",2] ?"#, r#"8 put ["b",2]"#, r#"8 txn [1]"#] {
        valid(&with(other, &[(4, "b", 2)]));
    }
    // Writes before the history, and beside it.
    valid(&with("", &[(1, "b", 2)]));
    valid(&with("", &[(4, "b", 2), (5, "c", 7)]));
}

#[test]
fn a_key_may_expire_but_not_at_the_revision_of_another_write() {
    let with = |revision: i64| {
        let deletion =
            format!(r#"{{"events":[{{"revision":{revision},"key":"a","deleted":true}}]}}"#);
        let delete = r#"9 delete "a" -> {"revision":5}"#.to_owned();
        [put(2, "b", 1), delete, watch(0, r#"{"key":"a"}"#, &[deletion])]
    };
    valid(&with(5));
    valid(&with(3));
    invalid(&with(2), "inconsistent-change");
}

#[test]
fn the_revision_of_a_previous_value() {
    let last = |value: i64, revision: i64| {
        let more = format!(r#","prev":{value},"prev-revision":{revision}"#);
        format!(r#"{{"events":[{}]}}"#, event(5, "a", 2, &more))
    };
    let received = |last| [watch(0, "{}", &[response(&[(3, "a", 1)]), last])];
    let written = |last| [put(3, "a", 1), watch(0, "{}", &[last])];
    valid(&received(last(1, 3)));
    valid(&written(last(1, 3)));
    // A write that the history lacks.
    valid(&written(last(7, 4)));
    invalid(&received(last(1, 4)), "prev-kv");
    invalid(&written(last(7, 3)), "prev-kv");
    for revision in [2, 5] {
        invalid(&received(last(1, revision)), "prev-kv");
        invalid(&written(last(1, revision)), "prev-kv");
    }
}
