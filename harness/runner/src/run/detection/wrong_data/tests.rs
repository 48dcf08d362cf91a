use report::effects::RunEffects;
use report::fixtures;
use systems::ReadMode;

use super::*;
use crate::run::judging;
use crate::run::judging::durability::tests::{part, recovered_after};
use crate::run::visibility::tests::history;

/// The failures of a run with these operations before and after its recovery.
fn failures(part: Part, before: &str, after: &str) -> Vec<Failure> {
    let events = history(&format!("{before}; {after}"));
    let facts = recovered_after(before.split("; ").count());
    let budget = CheckBudget::start(TIME_MAX, MEMORY_MAX);
    let checks = judging::checks(&[part], &RunEffects::default(), &events, &[], &facts, &budget);
    let invalid = Vec::from_iter(checks.iter().filter(|it| it.verdict == Verdict::Invalid));
    let run = RecordedRun {
        info: fixtures::run(&[]),
        truncated: None,
        facts,
        events,
        faults: Vec::new(),
    };
    let mut found = classify(&invalid, &part, &run.events, &run);
    super::super::history::verify(&mut found, &part, &run.events);
    found
}

fn signatures(part: Part, before: &str, after: &str) -> String {
    let all = failures(part, before, after).into_iter().map(|it| it.signature);
    let all = BTreeSet::from_iter(all.map(|it| format!("{}: {}", it.check, it.anomaly.unwrap())));
    Vec::from_iter(all).join(", ")
}

fn register() -> Part {
    part("register", ReadMode::Linearizable)
}

const EMPTY: &str = "n1 read null null; n2 read null null";

#[test]
fn a_loss_has_the_signature_that_accepted_findings_name() {
    for (workload, mode, write, expected) in [
        ("register", ReadMode::Linearizable, "write", "linearizable: lost-write"),
        ("counter", ReadMode::Linearizable, "add", "counter-bounds: counter-too-low"),
        ("set", ReadMode::Linearizable, "add", "set-full: lost-element"),
        ("set", ReadMode::Local, "add", "bounded-staleness: lost-write"),
        ("session", ReadMode::Linearizable, "write", "durability: lost-write"),
    ] {
        let empty = match workload {
            "set" => "[]",
            "counter" => "0",
            _ => "null",
        };
        let reads = format!("n1 read null {empty}; n2 read null {empty}");
        assert_eq!(signatures(part(workload, mode), &format!("n1 {write} 1"), &reads), expected);
    }
}

#[test]
fn an_element_that_one_node_has_is_not_lost() {
    let set = part("set", ReadMode::Linearizable);
    let found = signatures(set, "n1 add 1", "n1 read null [1]; n2 read null []");
    assert_eq!(found, "linearizable: replica-behind");
}

#[test]
fn a_read_is_stale_unless_its_node_is_seen_to_stay_behind() {
    let found = |after| signatures(register(), "n1 write 1; n2 read null null", after);
    assert_eq!(found("n1 read null 1"), "linearizable: stale-read");
    assert_eq!(
        found("n1 read null 1; n2 read null null; n1 read null 1"),
        "linearizable: replica-behind"
    );
}

#[test]
fn a_loss_hides_no_defect_on_another_key() {
    let before = "n1 write 1; n1@1 write 2; n1@1 cas [7,3]";
    let found = signatures(register(), before, &format!("{EMPTY}; n1@1 read null 3"));
    assert_eq!(found, "linearizable: impossible-result, linearizable: lost-write");
}

#[test]
fn a_missed_write_that_never_appears_is_no_stale_read() {
    let found = |before| signatures(register(), before, "n1 read null 3; n2 read null 3");
    let stale = "n1 write 1; n1 write 2; n2 read null 1; n2 read null 2; n1 write 3";
    assert_eq!(found(stale), "linearizable: stale-read");
    let overwritten = "n1 write 1; n1 write 2; n2 read null 1; n1 write 3";
    assert_eq!(found(overwritten), "linearizable: possible-loss");
    let both = format!("{stale}; n1 write 4; n1 read null 3; n1 write 5");
    let found = signatures(register(), &both, "n1 read null 5");
    assert_eq!(found, "linearizable: possible-loss, linearizable: stale-read");
}

#[test]
fn a_loss_is_dated_by_the_first_read_after_which_no_node_shows_the_write() {
    let before = "n1@1 write 5; n2@1 read null null; n2@1 read null 5; \
        n1 write 1; n2 read null null; n1 read null 1; n2 read null null; n1 read null null";
    let found = failures(register(), before, EMPTY);
    assert!(found[0].signature.is_loss());
    assert_eq!(found[0].first_sign, Some(7_500_000_000));
}

#[test]
fn a_counter_that_is_too_low_blames_no_single_addition() {
    let before = "n1 add 35; n1 read null 0; n1 add 5; n1 read null 5";
    let counter = part("counter", ReadMode::Linearizable);
    let lost = &failures(counter, before, "n1 read null 5; n2 read null 5")[0];
    assert_eq!(Vec::from_iter(lost.operations().iter().map(|it| &it.text)), ["read -> 5"]);
    assert!(lost.explanation()[0].contains("add up to 40"), "{lost:?}");
    assert_eq!(lost.is_verified, Some(true));
}

#[test]
fn a_cas_on_an_old_value_is_not_called_a_read() {
    let before = "n1 write 1; n1 write 2; n2 cas [1,3]; n1 read null 2; n1 write 4";
    for failure in failures(register(), before, "n1 read null 4; n2 read null 4") {
        let title = crate::failure::title::of(&failure, &[]);
        let is_cas = failure.wrong_operation().is_some_and(|wrong| wrong.f == "cas");
        assert!(!(is_cas && title.to_lowercase().contains("read")), "{title}");
        assert_eq!(failure.is_verified, Some(true), "{title}");
    }
}
