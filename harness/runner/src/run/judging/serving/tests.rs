use std::ops::Range;

use record::{FaultOutcome, NodeId, refusal};
use report::fixtures::{self, Op};
use report::results::{NodeRole, RoleSample};
use workloads::history::{Process, Value};

use super::*;

const STEP: u64 = SECOND / 10;
/// The value of the requests of a second workload.
const OF_OTHER_WORKLOAD: &str = "other";

/// One read each 100 ms for 10 s, by one process on one node. `error` gets the number of the read; read `n` is of the
/// key `n % 4`. Returns the kinds of the anomalies.
fn anomalies(faults: &[FaultRecord], error: impl Fn(u64) -> Option<&'static str>) -> Vec<String> {
    anomalies_of("read", faults, error)
}

fn anomalies_of(
    f: &'static str,
    faults: &[FaultRecord],
    error: impl Fn(u64) -> Option<&'static str>,
) -> Vec<String> {
    let read = |number: u64| {
        let outcome = if error(number).is_some() { EventKind::Fail } else { EventKind::Ok };
        [(0, EventKind::Invoke), (1, outcome)].map(|(offset, kind)| Event {
            index: number * 2 + offset,
            time: number * STEP + offset,
            scheduled: None,
            process: Process::Client(0),
            kind,
            f: f.into(),
            key: Some(Value::Int((number % 4) as i64)),
            value: Value::Null,
            error: error(number).filter(|_| kind == EventKind::Fail).map(Into::into),
            node: Some("n1".into()),
        })
    };
    let events = &Vec::from_iter((0..100).flat_map(read));
    let facts =
        &RunFacts { final_heal: Some(8 * SECOND), recovery: Some(0), ..RunFacts::default() };
    let is_declared = &|error: &str| error == "moved";
    let check = check(&Input {
        events,
        faults,
        facts,
        journal: &[],
        is_simulated: true,
        meaning: &|_| Meaning::default(),
        has_standbys: false,
        is_read: &|_| f == "read",
        is_declared,
    });
    assert_eq!(check.verdict != Verdict::Invalid, check.anomalies.is_empty());
    let failures = failures(&check, events);
    assert!(failures.iter().all(|it| it.signature.message.is_some()), "{failures:?}");
    check.anomalies.into_iter().map(|it| it.kind).collect()
}

fn fault(seconds: Range<u64>) -> FaultRecord {
    FaultRecord {
        planned_time: seconds.start * SECOND,
        installed_time: Some(seconds.start * SECOND),
        healed_time: Some(seconds.end * SECOND),
        ..fixtures::fault("kill", FaultOutcome::Installed)
    }
}

#[test]
fn errors_that_come_and_go_are_a_violation_unless_something_explains_them() {
    let within = |numbers: Range<u64>, error| {
        move |number| (numbers.contains(&number) && number % 5 == 0).then_some(error)
    };
    assert_eq!(anomalies(&[], within(10..40, "garbage")), [RELAPSE]);
    assert_eq!(anomalies(&[fault(0..1)], within(10..70, "garbage")), [RELAPSE]);
    for (faults, numbers, error) in [
        (&[fault(1..2)][..], 10..40, "garbage"),
        (&[], 10..25, "garbage"),
        (&[], 10..70, "moved"),
        (&[], 10..70, refusal::OTHER_VALUE),
    ] {
        assert_eq!(
            anomalies(faults, within(numbers.clone(), error)),
            [""; 0],
            "{numbers:?} {error}"
        );
    }
}

#[test]
fn an_outage_is_a_violation_if_it_is_long_and_follows_a_success() {
    let outage = |numbers: Range<u64>| anomalies(&[], |it| numbers.contains(&it).then_some("busy"));
    assert_eq!([outage(10..40), outage(50..100)], [[LONG_OUTAGE]; 2]);
    assert_eq!([outage(10..30), outage(0..60)], [[""; 0]; 2]);
    assert_eq!(anomalies(&[], |_| Some("not the leader")), [""; 0]);
}

#[test]
fn a_key_that_a_node_still_refuses_at_the_end_is_a_violation() {
    let refused = |numbers: Range<u64>| {
        let error = |number| (numbers.contains(&number) && number % 4 == 0).then_some("checksum");
        anomalies(&[fault(1..8)], error)
    };
    assert_eq!(refused(80..100), [REFUSED_KEY]);
    assert_eq!(refused(80..95), [""; 0]);
    assert_eq!(anomalies(&[], |number| (number > 84).then_some("not the leader")), [""; 0]);
}

#[test]
fn a_refused_cas_is_an_error_only_if_its_client_marks_a_correct_no() {
    let plain = |number: u64| number.is_multiple_of(5).then_some("mismatch");
    assert_eq!(anomalies_of("cas", &[], plain), [""; 0]);
    assert_eq!(anomalies_of("add", &[], plain), [RELAPSE]);
    let marking = |number| plain(number).or((number == 1).then_some(refusal::OTHER_VALUE));
    assert_eq!(anomalies_of("cas", &[], marking), [RELAPSE]);
}

#[test]
fn a_marked_no_is_an_error_if_the_change_needs_nothing() {
    let marked = |number: u64| number.is_multiple_of(5).then_some("answered no: busy");
    assert_eq!(anomalies_of("write", &[], marked), [RELAPSE]);
    assert_eq!(anomalies_of("transfer", &[], marked), [""; 0]);
}

#[test]
fn a_delete_may_find_no_key_but_may_not_fail_otherwise() {
    let with = |error| anomalies_of("delete", &[], |it| it.is_multiple_of(5).then_some(error));
    assert_eq!(with(refusal::NO_KEY), [""; 0]);
    assert_eq!(with("busy"), [RELAPSE]);
}

/// Judges a simulated run of 20 s without faults. `operation` gives the function, the latency in milliseconds and the
/// outcome of the operation at each multiple of 250 ms. The node leads until the second `leads_until`.
fn fails(leads_until: u64, operation: impl Fn(u64) -> (&'static str, u64, EventKind)) -> bool {
    check_node(leads_until, operation).verdict == Verdict::Invalid
}

fn check_node(
    leads_until: u64,
    operation: impl Fn(u64) -> (&'static str, u64, EventKind),
) -> Check {
    let operations = Vec::from_iter((0..80).map(|number| {
        let (f, latency, outcome) = operation(number);
        Op {
            process: if latency < 250 { 0 } else { number + 1 },
            f,
            start: number * 250,
            latency,
            outcome,
        }
    }));
    let events = fixtures::history(&operations);
    let sample = |second: u64| {
        let role = if second < leads_until { "leader" } else { "follower" }.to_owned();
        let nodes = [(NodeId(1), NodeRole { role, term: 1, committed: None })].into();
        RoleSample { time: second * SECOND, nodes }
    };
    let facts = &RunFacts {
        roles: (0..20).map(sample).collect(),
        final_heal: Some(30 * SECOND),
        recovery: Some(0),
        ..RunFacts::default()
    };
    let input = Input {
        events: &events,
        faults: &[],
        facts,
        journal: &[],
        is_simulated: true,
        meaning: &|_| Meaning::default(),
        has_standbys: false,
        is_read: &|event| event.f == "read",
        is_declared: &|_| false,
    };
    check(&input)
}

#[test]
fn a_node_must_keep_serving_what_it_has_served_in_its_role() {
    use EventKind::{Fail, Info, Ok};
    let from = |first, latency, outcome| {
        move |number: u64| match number % 2 {
            0 => ("read", 1, Ok),
            _ if number < first => ("write", 1, Ok),
            _ => ("write", latency, outcome),
        }
    };
    assert!(fails(20, from(20, 1, Fail)) && fails(20, from(20, 2_000, Info)));
    assert!(!fails(5, from(20, 1, Fail)), "the node has stepped down");
    assert!(!fails(20, from(0, 1, Fail)), "the node never took writes");
}

#[test]
fn only_answers_that_are_slower_than_usual_show_an_overload() {
    let with_writes_of = |first: u64| {
        move |number: u64| match number % 6 {
            _ if number == 1 => ("write", first, EventKind::Ok),
            1 | 3 | 5 => ("write", 600, EventKind::Ok),
            0 => ("read", 1, EventKind::Fail),
            _ => ("read", 1, EventKind::Ok),
        }
    };
    assert!(fails(20, with_writes_of(600)));
    assert!(!fails(20, with_writes_of(5)));
}

#[test]
fn a_slow_answer_among_quick_ones_shows_no_overload() {
    let with_writes_of = |latency: u64| {
        move |number: u64| match number % 4 {
            _ if number == 0 => ("write", 1, EventKind::Ok),
            0 => ("write", 990, EventKind::Ok),
            1 => ("write", latency, EventKind::Ok),
            2 => ("read", 1, EventKind::Ok),
            _ => ("read", 1, EventKind::Fail),
        }
    };
    assert!(fails(20, with_writes_of(1)));
    assert!(!fails(20, with_writes_of(200)));
}

#[test]
fn conflicts_show_no_service() {
    let writes = |outcome| check_node(20, move |_| ("write", 400, outcome)).verdict;
    assert_eq!(
        [writes(EventKind::Ok), writes(EventKind::Fail)],
        [Verdict::Valid, Verdict::Unknown]
    );
}

#[test]
fn one_slow_answer_does_not_excuse_the_outage_after_it() {
    assert!(fails(20, |number| match number {
        11 => ("write", 600, EventKind::Ok),
        10.. if number % 2 == 0 => ("read", 1, EventKind::Fail),
        _ => (if number % 2 == 0 { "read" } else { "write" }, 1, EventKind::Ok),
    }));
}

/// An operation: its node, its function, its value, and whether it succeeds.
type Request = (u16, &'static str, Value, bool);

/// Judges a simulated run of 20 s on three nodes, with one operation on one register each 50 ms. `leader` gives the
/// leader in each second.
fn cluster_fails(
    faults: &[FaultRecord],
    leader: impl Fn(u64) -> u16,
    request: impl Fn(u64) -> Request,
) -> bool {
    check_cluster(faults, false, leader, request).verdict == Verdict::Invalid
}

fn check_cluster(
    faults: &[FaultRecord],
    has_standbys: bool,
    leader: impl Fn(u64) -> u16,
    request: impl Fn(u64) -> Request,
) -> Check {
    let pair = |number: u64| {
        let (node, f, value, succeeds) = request(number);
        let outcome = if succeeds { EventKind::Ok } else { EventKind::Fail };
        [(0, EventKind::Invoke), (1, outcome)].map(|(offset, kind)| Event {
            index: number * 2 + offset,
            time: number * STEP / 2 + offset,
            scheduled: None,
            process: Process::Client(node.into()),
            kind,
            f: f.into(),
            key: None,
            value: value.clone(),
            error: (kind == EventKind::Fail).then(|| "internal error".into()),
            node: Some(format!("n{node}").into()),
        })
    };
    let sample = |second: u64| {
        let of_node = |node: u16| {
            let role = if node == leader(second) { "leader" } else { "follower" }.to_owned();
            (NodeId(node), NodeRole { role, term: 1, committed: None })
        };
        RoleSample { time: second * SECOND, nodes: (1..=3).map(of_node).collect() }
    };
    let facts = &RunFacts {
        roles: (0..20).map(sample).collect(),
        recovery: Some(0),
        recovery_limit: 10 * SECOND,
        ..RunFacts::default()
    };
    let input = Input {
        events: &Vec::from_iter((0..400).flat_map(pair)),
        faults,
        facts,
        journal: &[],
        is_simulated: true,
        meaning: &|event| Meaning {
            workload: if event.value.as_str() == Some(OF_OTHER_WORKLOAD) { "other" } else { "" },
            is_built_in: true,
            has_registers: true,
            ..Meaning::default()
        },
        has_standbys,
        is_read: &|event| event.f == "read",
        is_declared: &|_| false,
    };
    check(&input)
}

/// Reads of the three nodes in turn. `serves` gets the node and the second.
fn reads(serves: impl Fn(u16, u64) -> bool) -> impl Fn(u64) -> Request {
    move |number| {
        let node = (number % 3) as u16 + 1;
        (node, "read", Value::Null, serves(node, number / 20))
    }
}

#[test]
fn a_follower_must_serve_what_other_followers_serve() {
    assert!(cluster_fails(&[], |_| 1, reads(|node, _| node != 2)));
    assert!(cluster_fails(&[], |_| 1, reads(|node, second| node != 2 || second > 8)));
    let recovering = reads(|node, second| node != 2 || second > 9);
    assert!(!cluster_fails(&[fault(0..1)], |_| 1, recovering));
}

#[test]
fn a_node_that_never_serves_is_unknown_unless_it_is_a_declared_standby() {
    let only_first = |has_standbys, leader: u16| {
        check_cluster(&[], has_standbys, |_| leader, reads(|node, _| node == 1))
    };
    let Check { verdict, summary, .. } = only_first(false, 1);
    assert_eq!(verdict, Verdict::Unknown);
    assert!(
        summary.contains("`follow-leader = true` or `expected = [\"internal error\"]`"),
        "{summary}"
    );
    assert_eq!(only_first(false, 0).verdict, Verdict::Unknown, "no roles are known");
    assert_eq!(only_first(true, 1).verdict, Verdict::Valid);
    assert_ne!(only_first(true, 2).verdict, Verdict::Valid, "a leader is no standby");
    // Only the first and the last 300 ms are calm.
    let dense =
        [FaultRecord { planned_time: 3 * STEP, installed_time: Some(3 * STEP), ..fault(0..10) }];
    assert_eq!(
        check_cluster(&dense, false, |_| 1, reads(|node, _| node == 1)).verdict,
        Verdict::Unknown
    );
    let leader = |second: u64| (second / 7) as u16 + 1;
    let in_turn = check_cluster(&[], false, leader, reads(|node, second| node == leader(second)));
    assert_eq!(in_turn.verdict, Verdict::Unknown);
}

#[test]
fn a_node_must_take_changes_again_within_the_recovery_limit() {
    let back_at = |end: u64| {
        move |number: u64| {
            let (node, f) = ((number % 3) as u16 + 1, ["read", "write"][number as usize % 2]);
            (node, f, Value::Null, (node, f) != (2, "write") || !(2..end).contains(&(number / 20)))
        }
    };
    assert!(cluster_fails(&[fault(2..3)], |_| 1, back_at(19)));
    assert!(!cluster_fails(&[fault(2..3)], |_| 1, back_at(13)));
}

#[test]
fn the_successes_of_another_workload_do_not_end_an_outage() {
    let requests = |number: u64| match number % 2 {
        0 => (1, "read", Value::from(OF_OTHER_WORKLOAD), true),
        _ => (1, "read", Value::Null, !(5..13).contains(&(number / 20))),
    };
    assert_eq!(check_cluster(&[], false, |_| 1, requests).anomalies[0].kind, LONG_OUTAGE);
    // Nor do they end the recovery from a fault.
    assert!(!cluster_fails(&[fault(5..6)], |_| 1, requests));
}

#[test]
fn a_cluster_that_loses_its_leader_without_a_fault_has_an_outage() {
    let leader = |second: u64| u16::from(!(3..11).contains(&second));
    assert!(cluster_fails(&[], leader, reads(|_, second| leader(second) == 1)));
}

#[test]
fn only_a_few_elections_without_a_fault_explain_errors() {
    for (term_seconds, fails) in [(2, true), (7, false)] {
        let leader = |second: u64| (second / term_seconds % 2) as u16 + 1;
        for faults in [&[][..], &[fault(0..1)]] {
            let requests = reads(|node, second| node == leader(second));
            assert_eq!(cluster_fails(faults, leader, requests), fails, "{term_seconds} {faults:?}");
        }
    }
}

#[test]
fn errors_that_cease_within_the_recovery_limit_belong_to_the_fault() {
    let until = |end: u64| {
        move |number: u64| (1, "read", Value::Null, number / 20 >= end || number % 5 < 4)
    };
    assert!(!cluster_fails(&[fault(0..1)], |_| 1, until(8)));
    assert!(cluster_fails(&[fault(0..1)], |_| 1, until(14)));
    assert!(cluster_fails(&[], |_| 1, until(8)));
}

#[test]
fn a_refused_cas_is_an_error_if_the_register_certainly_had_its_value() {
    let expecting = |expected: i64| {
        move |number: u64| match number % 3 {
            0 => (1, "write", Value::Int(1), true),
            _ => (1, "cas", Value::from([expected, 1]), number < 100),
        }
    };
    assert!(cluster_fails(&[], |_| 1, expecting(1)));
    assert!(!cluster_fails(&[], |_| 1, expecting(2)));
}
