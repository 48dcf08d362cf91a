use serde_json::json;

use super::*;

/// A history of operations that do not overlap, one per second. Each is `NODE F ARGUMENT`, followed
/// by a result if that differs from the argument, or by `?` if its outcome is unknown. `NODE@KEY`
/// chooses another key than 0, and each node has one process.
pub(crate) fn history(operations: &str) -> Vec<Event> {
    let mut events = Vec::new();
    let mut crashes = 0;
    for operation in operations.split("; ") {
        let words = Vec::from_iter(operation.split(' '));
        let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
        let outcome = if words.last() == Some(&"?") { "info" } else { "ok" };
        let (node, key) = words[0].split_once('@').unwrap_or((words[0], "0"));
        let process = crashes * 10 + node[1..].parse::<u64>().unwrap();
        crashes += u64::from(outcome == "info");
        let key = ["read", "write", "cas", "delete", "add", "append", "enqueue", "dequeue"]
            .contains(&words[1])
            .then(|| json(key))
            .filter(|_| !words[words.len() - 1].starts_with(r#"{"0""#));
        for (kind, value) in [("invoke", words[2]), (outcome, words[words.len() - 1])] {
            let (index, time) = (events.len(), events.len() * 500_000_000);
            let event = json!({"index": index, "time": time, "process": process, "type": kind,
                    "f": words[1], "key": key, "value": json(value), "node": node});
            events.push(serde_json::from_value(event).unwrap());
        }
    }
    events
}

/// For each read that is behind, whether the missed write arrives later.
fn behind(interface: Interface, operations: &str) -> Vec<bool> {
    let events = history(operations);
    let all = Visibility::of_interface(interface, true, &events).unwrap().behind_reads();
    all.iter().map(|it| it.arrives_later).collect()
}

#[test]
fn a_register_read_is_behind_only_if_every_write_of_its_value_was_overwritten() {
    let behind = |operations| behind(Interface::KeyValue, operations);
    assert_eq!(behind("n1 write 1; n1 write 2; n2 read null 1; n2 read null 2"), [true]);
    assert_eq!(
        behind("n1 write 1; n1 cas [1,2]; n2 read null 1; n2 read null null"),
        [false, false]
    );
    assert_eq!(behind("n1 write 1 ?; n1 read null 1; n1 write 2; n2 read null 1"), [false]);
    for explained in [
        "n1 write 1 ?; n1 write 2; n2 read null 1",
        "n1 write 1; n1 write 2 ?; n2 read null 1",
        "n1 write 1; n1 write 2; n1 write 1; n2 read null 1",
        "n1 delete null ?; n1 write 1; n2 read null null",
        "n1 write 1; n2 read null 7",
    ] {
        assert_eq!(behind(explained), [false; 0], "{explained}");
    }
}

#[test]
fn a_value_that_was_written_again_does_not_show_that_the_first_write_arrived() {
    let behind = |then| {
        let start = "n1 write 1; n1 delete null; n2 read null 1";
        behind(Interface::KeyValue, &format!("{start}; {then}"))
    };
    assert_eq!(behind("n1 delete null; n2 read null null"), [false]);
    assert_eq!(behind("n1 delete null ?; n2 read null null"), [false]);
    assert_eq!(behind("n2 read null null; n1 delete null; n2 read null null"), [true]);
}

#[test]
fn each_kind_of_object_shows_late_and_missing_writes() {
    let scan = |entries| format!(r#"n2 scan {{"prefix":"a"}} [{{"entries":[{entries}]}}]"#);
    let (empty, full) = (scan(""), scan(r#"{"key":"ab","value":1}"#));
    for (interface, write, old, new) in [
        (Interface::Set, "n1 add 1", "n2 read null []", "n2 read null [1]"),
        (Interface::Counter, "n1 add 2", "n2 read null 0", "n2 read null 2"),
        (
            Interface::Text,
            r#"n1 write "1,"; n1 append "11,""#,
            r#"n2 read null "1,""#,
            r#"n2 read null "1,11,""#,
        ),
        (
            Interface::ListAppend,
            r#"n1 txn [["append",3,1]]"#,
            r#"n2 txn [["r",3,[]]]"#,
            r#"n2 txn [["r",3,[1]]]"#,
        ),
        (
            Interface::ReadWrite,
            r#"n1 txn [["w",3,1]]"#,
            r#"n2 txn [["r",3,null]]"#,
            r#"n2 txn [["r",3,1]]"#,
        ),
        (Interface::Watch, r#"n1 put ["ab",1]"#, &empty, &full),
    ] {
        assert_eq!(behind(interface, &format!("{write}; {old}; {new}")), [true], "{interface:?}");
        assert_eq!(behind(interface, &format!("{write}; {new}; {old}")), [false], "{interface:?}");
    }
}
