//! Sample runs for the tests of this crate and of crates that use it.

use record::NodeId;
use record::{FaultOutcome, FaultRecord};
use serde_json::{Value, json};
use workloads::checker::{
    Check, Counterexample, CounterexampleOperation, PrefixStep, StuckOperation, Verdict,
};
use workloads::history::{self, Event, EventKind, Process};

use crate::results::{FORMAT, RunFacts, RunInfo};

pub const MS: u64 = 1_000_000;
pub const SECOND: u64 = 1_000 * MS;

pub fn run(faults: &[&str]) -> RunInfo {
    RunInfo {
        format: FORMAT,
        run: "register-partition/20261122T130501Z-42".to_owned(),
        world: "real".to_owned(),
        started: "2026-11-22T13:05:01Z".to_owned(),
        workload: "register".to_owned(),
        faults: faults.iter().map(|&fault| fault.to_owned()).collect(),
        system: "store".to_owned(),
        nodes: 5,
        seed: 42,
        command: "harness --workload register --faults partition --seed 42".to_owned(),
        platform: "namespaces".to_owned(),
        platform_notes: Vec::new(),
        setup: None,
        bug: None,
        options: Default::default(),
        version: "0.0.0".to_owned(),
        host: Value::Null,
        checklist: Default::default(),
    }
}

pub fn facts() -> RunFacts {
    RunFacts {
        workload_start: 0,
        final_heal: Some(6 * SECOND),
        recovery: Some(300 * MS),
        recovery_limit: 10 * SECOND,
        end: 10 * SECOND,
        ..RunFacts::default()
    }
}

/// A fault that is in force from 4 s to 6 s.
pub fn fault(kind: &str, outcome: FaultOutcome) -> FaultRecord {
    let acted = outcome == FaultOutcome::Installed;
    FaultRecord {
        index: 0,
        kind: kind.to_owned(),
        description: format!("{kind}: n1"),
        targets: vec![NodeId(1)],
        parameters: Value::Null,
        planned_time: 4 * SECOND,
        installed_time: acted.then_some(4 * SECOND),
        healed_time: acted.then_some(6 * SECOND),
        outcome,
        reason: (!acted).then(|| "the kernel forbids it".to_owned()),
        began_time: None,
        heal_failure: None,
        evidence: json!({"summary": "60 of 60 probe packets lost"}),
    }
}

pub struct Op {
    pub process: u64,
    pub f: &'static str,
    pub start: u64,
    pub latency: u64,
    pub outcome: EventKind,
}

/// A history of these operations; times in milliseconds.
pub fn history(ops: &[Op]) -> Vec<Event> {
    let mut events: Vec<Event> = Vec::new();
    for op in ops {
        let event = |ms: u64, kind, value| Event {
            index: 0,
            time: ms * MS,
            scheduled: None,
            process: Process::Client(op.process),
            kind,
            f: op.f.into(),
            key: None,
            value,
            error: None,
            node: Some("n1".into()),
        };
        events.push(event(op.start, EventKind::Invoke, history::Value::Null));
        events.push(event(op.start + op.latency, op.outcome, 7.into()));
    }
    events.sort_by_key(|event| event.time);
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
    }
    events
}

/// A read every 100 ms. It takes 10 ms, but 50 ms from 4 s to 6 s, where every fifth read is
/// `info`.
pub fn steady_read_events() -> Vec<Event> {
    let ops: Vec<Op> = (0..100)
        .map(|position| {
            let start = position * 100;
            let under_fault = (4000..6000).contains(&start);
            let lost = under_fault && position % 5 == 0;
            Op {
                process: position,
                f: "read",
                start,
                latency: if under_fault { 50 } else { 10 },
                outcome: if lost { EventKind::Info } else { EventKind::Ok },
            }
        })
        .collect();
    history(&ops)
}

pub fn valid_check() -> Check {
    Check::new("linearizable", Verdict::Valid, "the register is linearizable".to_owned())
}

pub fn invalid_check() -> Check {
    let operation =
        |label: &str, process, text: &str, start: u64, end: Option<u64>| CounterexampleOperation {
            label: label.to_owned(),
            process,
            node: Some("n1".into()),
            f: "read".to_owned(),
            text: text.to_owned(),
            outcome: if end.is_some() { EventKind::Ok } else { EventKind::Info },
            invoke_index: process,
            invoke_time: start * MS,
            complete_time: end.map(|end| end * MS),
        };
    Check {
        verdict: Verdict::Invalid,
        summary: "a read was stale".to_owned(),
        counterexamples: vec![Counterexample {
            key: None,
            operations: vec![
                operation("A", 0, "write 1", 4000, Some(4050)),
                operation("B", 1, "write <script>2</script>", 4060, None),
                operation("C", 2, "read -> nothing", 4100, Some(4150)),
            ],
            longest_prefix: vec![PrefixStep { operation: 0, state: "1".to_owned() }],
            stuck: vec![StuckOperation {
                operation: 2,
                why: "it read nothing, but the register holds 1".to_owned(),
            }],
            explanation: vec![
                "A wrote 1 and ended before C began.".to_owned(),
                "But C read nothing.".to_owned(),
            ],
        }],
        ..valid_check()
    }
}
