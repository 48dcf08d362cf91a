use record::{FaultOutcome, NodeId, ReadMode};
use report::fixtures;

use super::*;
use crate::durability::tests::{part, recovered_after};
use crate::visibility::tests::history;

const SECOND: u64 = 1_000_000_000;
const EMPTY: &str = "n1 read null null; n2 read null null";

/// The anomalies of a run with these operations before and after its recovery, each with its check.
fn anomalies(
    part: Part,
    before: &str,
    after: &str,
    faults: &[FaultRecord],
) -> Vec<(String, Anomaly)> {
    let events = &history(&format!("{before}; {after}"));
    let facts = &recovered_after(before.split("; ").count());
    let history =
        History { part: &part, events, effects: Effects::FAMILIAR, faults, facts, limit: None };
    let mut checks = history.checks(events);
    checks.push(
        Durability::of(&Visibility::of(&part, events).unwrap(), events, faults, facts).check(),
    );
    let verdicts = |checks: &[Check]| Vec::from_iter(checks.iter().map(|it| it.verdict));
    let named = name(checks.clone(), history);
    assert_eq!(verdicts(&named), verdicts(&checks));
    let own = named.into_iter().filter(|it| !it.is_named_elsewhere());
    own.flat_map(|check| check.anomalies.into_iter().map(move |it| (check.name.clone(), it)))
        .collect()
}

fn names_under(faults: &[FaultRecord], part: Part, before: &str, after: &str) -> String {
    let all = anomalies(part, before, after, faults).into_iter();
    let all = BTreeSet::from_iter(all.map(|(check, it)| format!("{check}: {}", it.kind)));
    Vec::from_iter(all).join(", ")
}

fn names(part: Part, before: &str, after: &str) -> String {
    names_under(&[], part, before, after)
}

fn register() -> Part {
    part("register", ReadMode::Linearizable)
}

fn texts(anomaly: &Anomaly) -> Vec<&str> {
    anomaly.operations.iter().map(|it| it.text.as_str()).collect()
}

#[test]
fn a_loss_is_named_once_by_the_check_that_it_violates() {
    for (workload, mode, write, empty, expected) in [
        ("register", ReadMode::Linearizable, "write", "null", "linearizable: lost-write"),
        ("counter", ReadMode::Linearizable, "add", "0", "counter-bounds: counter-too-low"),
        ("set", ReadMode::Linearizable, "add", "[]", "set-full: lost-element"),
        ("session", ReadMode::Linearizable, "write", "null", "durability: lost-write"),
    ] {
        let reads = format!("n1 read null {empty}; n2 read null {empty}");
        assert_eq!(names(part(workload, mode), &format!("n1 {write} 1"), &reads), expected);
    }
}

#[test]
fn an_element_that_one_node_has_is_not_lost() {
    let set = part("set", ReadMode::Linearizable);
    let found = names(set, "n1 add 1", "n1 read null [1]; n2 read null []");
    assert_eq!(found, "linearizable: replica-behind");
}

#[test]
fn a_write_that_only_a_deposed_leader_had_is_lost() {
    let found = |after| names(part("set", ReadMode::Linearizable), "n1 add 1; n2 add 2", after);
    let split = "n1 read null [1]; n2 read null [2]";
    assert_eq!(found(split), "linearizable: replica-behind");
    let stepped_down = format!("{split}; n1 read null ?; n2 read null [2]");
    assert!(found(&stepped_down).contains("lost-element"), "{}", found(&stepped_down));
}

#[test]
fn a_read_is_stale_unless_its_node_is_seen_to_stay_behind() {
    let found = |after| names(register(), "n1 write 1; n2 read null null", after);
    assert_eq!(found("n1 read null 1"), "linearizable: stale-read");
    assert_eq!(
        found("n1 read null 1; n2 read null null; n1 read null 1"),
        "linearizable: replica-behind"
    );
}

#[test]
fn a_loss_hides_no_defect_on_another_key() {
    let before = "n1 write 1; n1@1 write 2; n1@1 cas [7,3]";
    let found = names(register(), before, &format!("{EMPTY}; n1@1 read null 3"));
    assert_eq!(found, "linearizable: impossible-result, linearizable: lost-write");
}

#[test]
fn a_missed_write_that_never_appears_is_no_stale_read() {
    let found = |before| names(register(), before, "n1 read null 3; n2 read null 3");
    let stale = "n1 write 1; n1 write 2; n2 read null 1; n2 read null 2; n1 write 3";
    assert_eq!(found(stale), "linearizable: stale-read");
    let overwritten = "n1 write 1; n1 write 2; n2 read null 1; n1 write 3";
    assert_eq!(found(overwritten), "linearizable: possible-loss");
    let both = format!("{stale}; n1 write 4; n1 read null 3; n1 write 5");
    let found = names(register(), &both, "n1 read null 5");
    assert_eq!(found, "linearizable: possible-loss, linearizable: stale-read");
}

#[test]
fn a_node_that_lags_may_also_lose_a_write() {
    let lags = "n1 write 1; n1 write 2; n2 read null 1; n2 read null 2; n1 write 3; n1 write 4";
    let found = |then| {
        names(register(), &format!("{lags}; {then}; n1 write 5"), "n1 read null 5; n2 read null 5")
    };
    assert_eq!(found("n2 read null 3"), "linearizable: stale-read");
    let both = "linearizable: possible-loss, linearizable: stale-read";
    assert_eq!(found("n2 read null 4; n2 read null 3"), both);
}

#[test]
fn an_overwritten_write_is_late_only_if_no_node_can_have_lost_it() {
    let (stale, doubtful) = ("linearizable: stale-read", "linearizable: possible-loss");
    let found = |faults: &[FaultRecord], then: &str| {
        let before = format!("n2 write 1; n1 write 2; {then}");
        names_under(faults, register(), &before, "n1 read null 3; n2 read null 3")
    };
    let fault = |kind| FaultRecord {
        targets: vec![NodeId(1)],
        installed_time: Some(2 * SECOND + 600_000_000),
        healed_time: Some(3 * SECOND),
        ..fixtures::fault(kind, FaultOutcome::Installed)
    };
    for late in ["n3 read null 2; n2 read null 1; n1 write 3", "n3 write 3 ?; n2 read null 1"] {
        assert_eq!(found(&[fault("pause")], late), stale, "{late}");
        assert_eq!(found(&[fault("kill")], late), doubtful, "{late}");
        assert_eq!(found(&[fault("disk-error")], late), doubtful, "{late}");
    }
    let repeated = "n3 write 3 ?; n2 read null 1; n2 read null 1";
    let late_kill = FaultRecord { healed_time: Some(4 * SECOND), ..fault("kill") };
    assert_eq!(found(&[late_kill], repeated), stale);
    assert_eq!(found(&[fault("kill")], "n3 cas [2,3] ?; n2 read null 1"), stale);
    for open in [
        // Only the node that took the write has shown it.
        "n1 read null 2; n2 read null 1; n2 write 3",
        // The node itself went back.
        "n3 read null 2; n2 read null 2; n2 read null 1; n1 write 3",
        // The cluster went on from the old value.
        "n3 read null 2; n2 cas [1,4]; n1 write 3",
        "n3 write 3 ?; n2 read null 1; n2 write 4",
    ] {
        assert_ne!(found(&[], open), stale, "{open}");
    }
}

#[test]
fn a_loss_shows_the_first_read_after_which_no_node_has_the_write() {
    let before = "n1@1 write 5; n2@1 read null null; n2@1 read null 5; \
        n1 write 1; n2 read null null; n1 read null 1; n2 read null null; n1 read null null";
    let (_, lost) = &anomalies(register(), before, EMPTY, &[])[0];
    assert_eq!(texts(lost), ["write 1", "read -> nothing", "read -> nothing"]);
    assert_eq!((lost.kind.as_str(), lost.moment()), ("lost-write", Some(7 * SECOND + SECOND / 2)));
}

#[test]
fn the_example_of_an_impossible_result_is_the_earliest() {
    // The later violation has fewer operations, so the checker prefers it.
    let before = "n1 write 1; n1 cas [1,2]; n1 cas [1,3]; n1@1 cas [7,8]";
    let (_, found) = &anomalies(register(), before, "n1 read null 3; n1@1 read null 8", &[])[0];
    assert_eq!(found.moment(), Some(2 * SECOND + SECOND / 2), "{found:?}");
}

#[test]
fn a_session_is_dated_by_its_first_violation_and_not_by_a_stale_read_that_it_allows() {
    let allowed = "n1 write 1; n1 write 2; n2 read null 1; n2 read null 2";
    let wrong = "n1 write 3; n1 write 4; n1 read null 2; n1 write 5; n1 read null 4";
    let session = part("session", ReadMode::Linearizable);
    let all =
        anomalies(session, &format!("{allowed}; {wrong}"), "n1 read null 5; n2 read null 5", &[]);
    let (_, found) = &all[0];
    assert_eq!(
        (found.kind.as_str(), found.moment()),
        ("stale-read", Some(6 * SECOND + SECOND / 2))
    );
}

#[test]
fn an_earlier_violation_without_a_name_is_shown_too() {
    let before = "n1 write 1; n1 write 2; n2 read null 1; n1 write 3; n1 cas [7,8]";
    let all = anomalies(register(), before, "n1 read null 8", &[]);
    let [(_, found)] = &all[..] else { panic!("{all:?}") };
    assert_eq!(
        (found.kind.as_str(), texts(found).last()),
        ("impossible-result", Some(&"read -> 1"))
    );
    assert_eq!(found.moment(), Some(2 * SECOND + SECOND / 2));
}

#[test]
fn the_cycle_of_a_stale_read_is_that_stale_read() {
    let read = |node, list| format!(r#"{node} txn [["r",1,null]] [["r",1,{list}]]"#);
    let before = format!(r#"n1 txn [["append",1,2]]; {}"#, read("n2", "null"));
    let found = names(part("append", ReadMode::Linearizable), &before, &read("n2", "[2]"));
    assert_eq!(found, "strict-serializable: stale-read");
}

#[test]
fn a_counter_that_is_too_low_blames_no_single_addition() {
    let before = "n1 add 35; n1 read null 0; n1 add 5; n1 read null 5";
    let counter = part("counter", ReadMode::Linearizable);
    let (_, lost) = &anomalies(counter, before, "n1 read null 5; n2 read null 5", &[])[0];
    assert_eq!(texts(lost), ["read -> 0", "read -> 5"]);
    assert!(lost.explanation[0].contains("add up to 35"), "{lost:?}");
}
