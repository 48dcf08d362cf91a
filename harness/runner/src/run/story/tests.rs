use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use record::NodeId;
use report::fixtures::{self, MS, SECOND};
use report::operations::pair_events;
use report::recorded_run::RecordedRun;
use report::results::{NodeRole, RoleSample};
use workloads::checker::{Check, Verdict};
use workloads::history::{Event, EventKind, Process, Value};

use super::*;
use crate::failure::{Crash, LoggedLine, Signature};
use crate::node_journal::{Change, Exit, NodeEvent};
use check::anomalies::examples::one_operation;

const END: u64 = 20 * SECOND;

fn fault(kind: &str, node: u16, seconds: Range<u64>) -> FaultRecord {
    FaultRecord {
        description: format!("{kind} n{node}"),
        targets: vec![NodeId(node)],
        planned_time: seconds.start * SECOND,
        installed_time: Some(seconds.start * SECOND),
        healed_time: Some(seconds.end * SECOND),
        ..fixtures::fault(kind, FaultOutcome::Installed)
    }
}

fn event(node: NodeId, time: u64, change: Change) -> NodeEvent {
    NodeEvent { node, time: Some(time), log_length: 0, change }
}

fn exited(status: i32) -> Change {
    Change::Exited(Exit { status, declared: Vec::new(), stack: None })
}

/// A run with a read of 10 ms every 500 ms, in which n1 leads, and each kill restarts its node.
fn run(faults: Vec<FaultRecord>, mut journal: Vec<NodeEvent>) -> Run {
    let events = Vec::from_iter((0..80).map(|index| Event {
        index,
        time: index / 2 * 500 * MS + index % 2 * 10 * MS,
        scheduled: None,
        process: Process::Client(index / 2 % 3),
        kind: if index % 2 == 0 { EventKind::Invoke } else { EventKind::Ok },
        f: "read".into(),
        key: None,
        value: Value::from(1),
        error: None,
        node: Some(format!("n{}", 1 + index / 2 % 3).into()),
    }));
    for kill in faults.iter().filter(|fault| fault.kind == "kill") {
        let (node, span) = (kill.targets[0], kill.in_force().unwrap());
        journal.push(event(node, span.start, exited(137)));
        journal.extend(kill.healed_time.map(|end| event(node, end - MS, Change::Started)));
    }
    let mut facts = fixtures::facts();
    let leader = NodeRole { role: "leader".to_owned(), term: 1, committed: None };
    (facts.end, facts.roles) =
        (END, vec![RoleSample { time: 0, nodes: [(NodeId(1), leader)].into() }]);
    let info = fixtures::run(&[]);
    Run::example(RecordedRun { info, events, truncated: None, facts, faults }, journal)
}

/// An anomaly whose wrong operations are the reads that begin at these seconds.
fn anomaly(kind: &str, seconds: &[u64]) -> Failure {
    let plain = run(Vec::new(), Vec::new());
    let reads = pair_events(&plain.recorded().unwrap().events);
    let example = |second: &u64| {
        one_operation(kind, &reads[2 * *second as usize], "read".to_owned(), String::new())
    };
    let mut anomaly = example(&seconds[0]);
    anomaly.operations = seconds.iter().flat_map(|second| example(second).operations).collect();
    anomaly.wrong = if kind == "unseen" { Vec::new() } else { (0..seconds.len()).collect() };
    let check = Check {
        anomalies: vec![anomaly],
        ..Check::new("linearizable", Verdict::Invalid, String::new())
    };
    let fields = format!("check = 'linearizable', workload = 'register', anomaly = '{kind}'");
    Failure::shown_by(Signature::example(&fields), check)
}

fn of_node(fields: &str, node: u16, span: Span) -> Failure {
    Failure { span, ..Failure::new(Signature::example(fields), Some(NodeId(node)), String::new()) }
}

fn crash(node: u16, time: u64) -> Failure {
    let crash =
        Crash { exit: "status 1".to_owned(), stays_down: true, last_words: None, stack: None };
    Failure {
        kind: Kind::Crash(crash),
        ..of_node("check = 'crash', message = 'x'", node, Span::at(time))
    }
}

fn logged(node: u16, time: u64) -> Failure {
    let line = LoggedLine { offset: 0, is_first_of_last_process: false };
    Failure { kind: Kind::Logged(line), ..crash(node, time) }
}

fn limit(span: Span) -> Failure {
    Failure { node: None, ..of_node("check = 'limit failover under 2s'", 1, span) }
}

#[test]
fn a_title_names_only_the_faults_that_had_begun() {
    let faults = || vec![fault("partition", 1, 2..4), fault("kill", 2, 7..9)];
    let title = |failure: &Failure| Story::new(&run(faults(), Vec::new()), failure).title();
    let mut several = crash(2, 3 * SECOND);
    [crash(3, END), logged(4, END), crash(1, END)]
        .into_iter()
        .for_each(|it| several.add_repetition(it));
    for (failure, expected) in [
        (anomaly("stale-read", &[1]), "Stale read on n3 before any fault"),
        (anomaly("stale-read", &[3]), "Stale read on n1 during a partition of the leader"),
        (anomaly("stale-read", &[5]), "Stale read on n2 after a partition of the leader"),
        (anomaly("stale-read", &[8]), "Stale read on n2 during a kill"),
        (anomaly("lost-write", &[5, 19]), "Lost write after a partition of the leader"),
        (anomaly("lost-write", &[8]), "Lost write, seen with a kill and a partition"),
        (
            anomaly("unseen", &[1]),
            "Acknowledged message that no consumer received, seen with a kill and a partition",
        ),
        (crash(1, 3 * SECOND), "x: crash of n1 during a partition of the leader"),
        (logged(1, SECOND), "x: logged by n1 before any fault"),
        (several, "x: crash of n2, n3 and n1 after a partition of the leader"),
        (
            limit(Span::Exact(2 * SECOND..5 * SECOND)),
            "Missed limit failover under 2s after a partition of the leader",
        ),
        (limit(Span::UNKNOWN), "Missed limit failover under 2s, seen with a kill and a partition"),
    ] {
        assert_eq!(title(&failure), expected);
    }
    assert!(
        Story::new(&run(Vec::new(), Vec::new()), &crash(1, 5)).title().ends_with(" without faults")
    );
}

#[test]
fn the_circumstances_tell_a_fault_that_was_active_from_one_that_was_over() {
    let run = run(vec![fault("pause", 1, 2..4)], Vec::new());
    for (failure, expected) in [
        (crash(1, SECOND), "at 1.000 s, before any fault."),
        (crash(1, 3 * SECOND), "at 3.000 s, during `pause n1`."),
        (crash(1, 5 * SECOND), "no fault active; the last one, `pause n1`, had ended at 4.000 s."),
        (
            of_node("check = 'agree'", 1, Span::Exact(SECOND..5 * SECOND)),
            "from 1.000 s to 5.000 s, partly during `pause n1`.",
        ),
    ] {
        let sentence = Story::new(&run, &failure).circumstances().unwrap();
        assert!(sentence.ends_with(expected), "{sentence}");
    }
}

#[test]
fn the_steps_have_the_restarts_of_the_journal_and_no_others() {
    let faults = vec![fault("kill", 1, 1..2), fault("disk-full", 2, 3..4), fault("kill", 3, 8..9)];
    let own = [exited(74), Change::Started].map(|change| event(NodeId(1), 5 * SECOND, change));
    let (run, failure) = (run(faults, own.into()), anomaly("lost-write", &[6]));
    let narrative = Story::new(&run, &failure).narrative(run.recorded().unwrap());
    assert_eq!(
        narrative.list[1..],
        [
            "At 1.000 s, inject `kill n1`.",
            "At 1.999 s, n1 starts again.",
            "At 3.000 s, inject `disk-full n2`.",
            "At 4.000 s, end the `disk-full` of n2.",
            "At 5.000 s, n1 exits with status 74.",
            "At 5.000 s, n1 starts again.",
            "At 6.000 s, client 0 sends `read 1` to n1 (A). Answer after 10 ms: `1`.",
        ]
    );
    assert_eq!(narrative.actual, "Step 8 gives `read`.");
    assert!(narrative.notes[1].starts_with("1 more fault began after the failure at 6.010 s."));
}

#[test]
fn a_failed_recovery_tells_whether_its_node_was_running() {
    let journal = vec![event(NodeId(2), 5 * SECOND, exited(74))];
    let run = run(vec![fault("kill", 1, 1..2)], journal);
    for (node, state) in [(1, "n1 was running."), (2, "n2 had exited with status 74.")] {
        let failure = of_node("check = 'recovery'", node, Span::UNKNOWN);
        let actual = Story::new(&run, &failure).narrative(run.recorded().unwrap()).actual;
        assert!(actual.ends_with(state), "{actual}");
    }
}

#[test]
fn the_stories_of_generated_runs_have_no_false_statement() {
    for seed in 0..400 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let kinds = &["partition", "kill", "pause", "disk-full"][..rng.random_range(1..=4)];
        let faults = Vec::from_iter((0..rng.random_range(0..16)).map(|_| {
            let start = rng.random_range(1..18);
            let kind = kinds[rng.random_range(..kinds.len())];
            let mut fault =
                fault(kind, rng.random_range(1..=3), start..start + rng.random_range(1..4));
            fault.healed_time.take_if(|_| rng.random_ratio(1, 10));
            fault.began_time = Some(start * SECOND - rng.random_range(0..300) * MS);
            fault
        }));
        let (node, time, second) =
            (rng.random_range(1..=3), rng.random_range(0..END), rng.random_range(0..15));
        let failures = vec![
            anomaly("stale-read", &[second]),
            anomaly("lost-write", &[second, 19]),
            anomaly("G1c", &[second, second + 2]),
            anomaly("unseen", &[second]),
            crash(node, time),
            logged(4, time),
            limit(Span::Exact(time / 2..time)),
            limit(Span::UNKNOWN),
            of_node("check = 'recovery'", node, Span::Within(END..u64::MAX)),
        ];
        let run = run(faults, vec![event(NodeId(node), time, exited(1))]).with_failures(failures);
        assert_eq!(audit::of_run(&run), [""; 0], "seed {seed}");
    }
}

#[test]
fn the_audit_finds_each_kind_of_false_statement() {
    let run = run(
        vec![fault("partition", 1, 1..4), fault("kill", 2, 5..6), fault("pause", 3, 9..10)],
        Vec::new(),
    );
    let (read, error) = (anomaly("stale-read", &[7]), logged(3, 7 * SECOND));
    for (failure, title) in [
        (&read, "Stale read on n3 during a partition"),
        (&read, "Stale read on n3, seen with a pause"),
        (&error, "x: crash of n3 after a kill"),
    ] {
        assert_eq!(audit::of_title(&run, failure, title).len(), 1, "{title}");
    }
    let restart = "At 5.999 s, n2 starts again.";
    for (steps, count) in [
        (&[restart][..], 0),
        (&[], 1),
        (&[restart, "At 4.000 s, n1 starts again."], 1),
        (&[restart, "At 9.000 s, inject `pause n3`."], 1),
        (&[restart, "At 7.100 s, client 2 sends `read`."], 1),
    ] {
        let steps = Vec::from_iter(["Start"].iter().chain(steps).map(ToString::to_string));
        assert_eq!(audit::of_steps(&run, &read, &steps, true).len(), count, "{steps:?}");
    }
}
