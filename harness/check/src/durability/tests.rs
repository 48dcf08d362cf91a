use record::ReadMode;
use report::combined::Clients;
use workloads::registry::{self, WORKLOADS};
use workloads::workload::Interface;

use super::*;
use crate::promise::{Part, Promise};
use crate::visibility::tests::history;

pub(crate) fn part(workload: &str, read_mode: ReadMode) -> Part {
    let workload = registry::workload(workload).unwrap();
    Part { workload, promise: Promise { read_mode, property: None }, clients: Clients::all(9) }
}

/// The facts of a run that had recovered when this many operations of [`history`] had ended.
pub(crate) fn recovered_after(operations: usize) -> RunFacts {
    let final_heal = Some(operations as u64 * 1_000_000_000);
    RunFacts { final_heal, recovery: Some(0), recovery_limit: u64::MAX, ..RunFacts::default() }
}

/// The first anomaly of the check, or else its verdict.
fn judged(part: &Part, operations: &str, facts: &RunFacts) -> String {
    let events = history(operations);
    let visibility = Visibility::of(part, &events).unwrap();
    let check = Durability::of(&visibility, &events, &[], facts).check();
    check.anomalies.first().map_or_else(|| format!("{:?}", check.verdict), |it| it.kind.clone())
}

fn bank(first: i64, second: i64) -> String {
    format!(r#"read null {{"0":{first},"1":{second},"2":10,"3":10,"4":10,"5":10,"6":10,"7":10}}"#)
}

/// A write, a read that shows it, and a read of a node that lacks it.
fn operations(workload: &Workload) -> [String; 3] {
    let scan = |entries| format!(r#"scan {{"prefix":"0/"}} [{{"entries":[{entries}]}}]"#);
    let watch = |events| {
        format!(r#"watch {{"prefix":"0/","from":2}} [{{"events":[{events}],"progress":2}}]"#)
    };
    let poll = |pairs| format!(r#"poll [["poll",{{"0":[]}}]] [["poll",{{"0":[{pairs}]}}]]"#);
    let txn = |value| format!(r#"txn [["r",3,null]] [["r",3,{value}]]"#);
    let (put, entry) =
        (r#"put ["0/a",1] {"revision":2}"#, r#"{"key":"0/a","value":1,"revision":2}"#);
    let owned = |all: [&str; 3]| all.map(str::to_owned);
    match workload.interface {
        Interface::Register | Interface::SizedRegister | Interface::KeyValue => {
            owned(["write 1", "read null 1", "read null null"])
        }
        Interface::Text => owned([r#"append "1,""#, r#"read null "1,""#, r#"read null """#]),
        Interface::MultiRegister | Interface::ReadWrite | Interface::WriteOnce => {
            owned([r#"txn [["w",3,1]]"#, &txn("1"), &txn("null")])
        }
        Interface::ListAppend => owned([r#"txn [["append",3,1]]"#, &txn("[1]"), &txn("null")]),
        Interface::Set | Interface::SetValue | Interface::LockSet => {
            owned(["add 1", "read null [1]", "read null []"])
        }
        Interface::Counter => owned(["add 2", "read null 2", "read null 0"]),
        Interface::Bank => {
            owned([r#"transfer {"from":0,"to":1,"amount":3}"#, &bank(7, 13), &bank(10, 10)])
        }
        Interface::Queue => owned(["enqueue 1", "dequeue null 1", "dequeue null null"]),
        Interface::Log => {
            owned([r#"send [["send",0,1]] [["send",0,[0,1]]]"#, &poll("[0,1]"), &poll("")])
        }
        Interface::Watch if workload.name == "watch" => owned([put, &watch(entry), &watch("")]),
        Interface::Watch => owned([put, &scan(entry), &scan("")]),
        Interface::Monotonic => {
            owned(["add null [1,5]", r#"read "rows" [[1,5]]"#, r#"read "rows" []"#])
        }
        Interface::Sequential => owned(["write 2", "read 2 [1,0]", "read 2 [null,null]"]),
        Interface::Lock | Interface::Lease | Interface::UniqueIds => unreachable!(),
    }
}

#[test]
fn in_every_workload_that_writes_a_write_is_on_all_nodes_on_some_or_on_none() {
    let (with, without): (Vec<&Workload>, Vec<_>) = WORKLOADS.iter().partition(|it| applies_to(it));
    assert_eq!(Vec::from_iter(without.iter().map(|it| it.name)), ["lock", "lease", "unique-ids"]);
    for workload in with {
        let [write, full, empty] = operations(workload);
        let lost = if workload.name == "counter" { COUNTER_TOO_LOW } else { LOST_WRITE };
        let is_consumed = [Interface::Queue, Interface::Log].contains(&workload.interface);
        for (reads, expected) in [
            (format!("; n1 {full}; n2 {full}"), "Valid"),
            (format!("; n2 {empty}; n1 {full}; n2 {full}"), "Valid"),
            (
                format!("; n1 {full}; n2 {empty}"),
                if is_consumed { "Valid" } else { REPLICA_BEHIND },
            ),
            (format!("; n1 {empty}; n2 {empty}"), lost),
            (format!("; n1 {empty}"), "Unknown"),
            (String::new(), "Unknown"),
        ] {
            for mode in [ReadMode::Linearizable, ReadMode::Local] {
                let all = format!("n1 {write}{reads}");
                let found = judged(&part(workload.name, mode), &all, &recovered_after(1));
                assert_eq!(found, expected, "{}: {all}", workload.name);
            }
        }
    }
}

#[test]
fn only_evidence_decides() {
    let transfer = r#"n1 transfer {"from":0,"to":1,"amount":3}"#;
    let (send, poll) = (r#"n1 send [["send",0,"#, r#"n1 poll [["poll",{"0":[]}]] [["poll",{"0":["#);
    let (put, watch) = (r#"n1 put ["0/a","#, r#"n1 watch {"prefix":"0/","from":2} []"#);
    for (workload, operations, expected) in [
        ("register", "n1 write 1 ?; n1 read null null".to_owned(), "Unknown"),
        // No write is on no node.
        (
            "set",
            "n1 add 1; n2 add 2; n1 read null [1]; n2 read null [2]".to_owned(),
            REPLICA_BEHIND,
        ),
        // Without real-time order an older write may win, unless the later writer knew it.
        ("session", "n1 write 1; n2 write 2; n1 read null 1; n2 read null 1".to_owned(), "Valid"),
        (
            "session",
            "n1 write 1; n1 write 2; n2 read null 1; n1 read null 1".to_owned(),
            LOST_WRITE,
        ),
        (
            "session",
            "n1 write 1; n2 read null 1; n2 write 2; n1 read null 1".to_owned(),
            LOST_WRITE,
        ),
        (
            "session",
            "n1 write 1; n2 write 2; n1 read null 1; n2 read null 2".to_owned(),
            REPLICA_BEHIND,
        ),
        ("queue", "n1 enqueue 1; n1 dequeue null ?; n1 dequeue null null".to_owned(), "Valid"),
        ("queue", "n1 enqueue 1; n1 enqueue 2; n1 dequeue null 1".to_owned(), "Unknown"),
        ("bank", format!("{transfer}; {transfer} ?; n1 {}", bank(4, 16)), "Valid"),
        ("bank", format!("{transfer}; {transfer} ?; n1 {}", bank(10, 10)), LOST_WRITE),
        ("bank", format!("n1 {}; {transfer}; n1 {}", bank(15, 5), bank(12, 8)), "Valid"),
        ("bank", format!("{transfer}; {transfer}; n1 read null {{\"0\":null}}"), LOST_WRITE),
        ("bank", format!("{transfer}; {transfer}; n1 {}", bank(4, 13)), "Unknown"),
        (
            "log",
            format!(
                r#"{send}1]] [["send",0,[0,1]]]; {poll}[0,1]]}}]]; {send}2]] [["send",0,[0,2]]]; {poll}[0,2]]}}]]"#
            ),
            LOST_WRITE,
        ),
        (
            "watch",
            format!(r#"{put}1] {{"revision":2}}; {put}2] {{"revision":3}}; {watch}"#),
            "Unknown",
        ),
        (
            "watch",
            format!(r#"{put}1] {{"revision":2}}; {put}2] {{"revision":2}}; {watch}"#),
            LOST_WRITE,
        ),
    ] {
        let part = part(workload, ReadMode::Linearizable);
        let facts = RunFacts { recovery_limit: 0, ..recovered_after(0) };
        assert_eq!(judged(&part, &operations, &facts), expected, "{operations}");
    }
}

#[test]
fn a_cluster_that_has_not_converged_proves_no_loss() {
    let part = part("register", ReadMode::Linearizable);
    let lost = "n1 write 1; n2 read null null; n2 read null null";
    assert_eq!(judged(&part, lost, &recovered_after(1)), LOST_WRITE);
    assert_eq!(judged(&part, lost, &RunFacts { recovery: None, ..recovered_after(1) }), "Unknown");
    assert_eq!(judged(&part, "n1 write 1; n1 read null 1", &RunFacts::default()), "Unknown");
}

#[test]
fn the_lost_part_of_a_transaction_is_named() {
    let events = history(
        r#"n1 txn [["append",1,2],["append",1,3]]; n1 txn [["r",1,null]] [["r",1,[3]]]; n1 txn [["r",1,null]] [["r",1,[3]]]"#,
    );
    let visibility = Visibility::of(&part("append", ReadMode::Linearizable), &events).unwrap();
    let check = Durability::of(&visibility, &events, &[], &recovered_after(1)).check();
    let steps = &check.anomalies[0].explanation;
    assert!(steps[..2].iter().all(|it| it.ends_with(" A's element 2.")), "{steps:?}");
}
