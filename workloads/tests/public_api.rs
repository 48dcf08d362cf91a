//! Programs that embed the crate find every public item under these paths, although most items are
//! defined in the crates below.

use std::io::Cursor;

use workloads::checker::linearizable::Unlimited;
use workloads::checker::{Check, CheckOptions, Verdict, checker};
use workloads::evidence::{Evidence, Outcome, verify};
use workloads::history::{
    EventReader, Keyed, Operation, Pairing, ProcessReuse, ReadOptions, TruncatedTail,
};
use workloads::model::Initial;

const STALE: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":10,"process":0,"type":"ok","f":"write","value":1}
{"index":2,"time":20,"process":0,"type":"invoke","f":"write","value":2}
{"index":3,"time":30,"process":0,"type":"ok","f":"write","value":2}
{"index":4,"time":40,"process":1,"type":"invoke","f":"read","value":null}
{"index":5,"time":50,"process":1,"type":"ok","f":"read","value":1}
"#;

fn read(text: &'static str) -> Vec<Operation> {
    let options = ReadOptions { format: None, tail: TruncatedTail::Refuse, keyed: Keyed::ByTag };
    let mut pairing = Pairing::new(ProcessReuse::Refuse);
    for event in EventReader::new(Box::new(Cursor::new(text)), &options).expect("a format") {
        pairing.push(&event.expect("an event")).expect("a history");
    }
    pairing.finish()
}

/// Checks a register, and verifies the evidence of the result.
fn judge(operations: &[Operation], property: &str) -> Check {
    let initial = Some(Initial::Value(workloads::history::Value::Null));
    let options = CheckOptions { initial, witness: true, ..CheckOptions::default() };
    let info = checker("register", Some(property)).expect("a checker of registers");
    let check = (info.check)(operations, &options, &Unlimited).expect("operations of a register");
    let evidence = Evidence::of(&check, "register", property, &options);
    assert_eq!(verify(&evidence, operations).outcome, Outcome::Confirmed, "{evidence:?}");
    check
}

#[test]
fn a_history_is_read_judged_and_its_evidence_verified() {
    let operations = read(STALE);
    assert_eq!(operations.len(), 3);
    let check = judge(&operations, "linearizable");
    assert_eq!(check.verdict, Verdict::Invalid);
    let stale = &check.counterexamples[0].operations;
    assert_eq!(stale.last().unwrap().text, "read -> 1");
    let check = judge(&operations, "sequential");
    assert_eq!((check.verdict, check.witness[0].order.len()), (Verdict::Valid, 3));
}

#[test]
fn a_workload_asks_for_what_its_checkers_judge() {
    use workloads::generator::{GeneratorOptions, Invocation};
    use workloads::history::{Event, EventKind, Process};

    let workload = workloads::registry::workload("register").unwrap();
    let options = GeneratorOptions { concurrency: 2, keys: 1, seed: 1 };
    let mut generator = (workload.generator)(&options);
    let mut asked = Vec::new();
    for index in 0..200 {
        let Invocation { f, key, value } = generator.next(0);
        let completion = Event {
            index,
            time: index,
            scheduled: None,
            process: Process::Client(0),
            kind: EventKind::Ok,
            f: f.into(),
            key,
            value,
            error: None,
            node: None,
        };
        generator.observe(0, &completion);
        asked.push(f);
    }
    for required in workload.required {
        assert!(asked.contains(required), "{required} is never asked for");
    }
    for expected in workload.expectations {
        assert!(checker(expected.model, Some(expected.property)).is_some(), "{expected:?}");
    }
}

/// These modules only have to compile: each path must exist.
#[expect(unused_imports, reason = "they are named, not used")]
mod paths {
    mod checker {
        use workloads::checker::availability::{
            Availability, Outage, Window, availability, recovery,
        };
        use workloads::checker::isolation::{Level, Levels};
        use workloads::checker::linearizable::{
            LinearizableOptions, StepBudget, WitnessError, check, check_object, partition, verify,
        };
        use workloads::checker::log_patterns::{
            LogFinding, LogFindings, LogPatterns, PatternError, SUSPICIOUS,
        };
        use workloads::checker::online::Violation;
        use workloads::checker::{
            Anomaly, Budget, CHECKERS, CheckFn, CheckerInfo, Counterexample,
            CounterexampleOperation, DOUBLECHECKS, DependencyEdge, Guarantee, Measurement, Method,
            PartitionCounts, PrefixStep, StuckOperation, Witness, check_sequential,
            check_staleness, doublecheck_object, exercised,
        };
    }

    mod differential {
        use workloads::differential::{Campaign, Tally, arbitrary, campaigns, judge_by_all};
    }

    mod evidence {
        use workloads::evidence::{
            Claim, Cycle, CycleEdge, EVIDENCE_FORMAT, Finding, ImpossibleSet, Kept, Object,
            Verification, explained,
        };
    }

    mod generator {
        use workloads::generator::Generator;
        use workloads::generator::bank::{ACCOUNTS, BankGenerator, FIRST_BALANCE};
        use workloads::generator::collection::{
            CollectionHistory, CollectionKind, Violation, plant,
        };
        use workloads::generator::lock::{LEASE_MS, LockGenerator, Protection};
    }

    mod history {
        use workloads::history::edn::{EdnReader, EdnWriter};
        use workloads::history::jsonl::{JsonlReader, read_events, write_event};
        use workloads::history::notation::{NotationError, parse};
        use workloads::history::text::{CallsReader, JepsenLogReader};
        use workloads::history::{
            FORMATS, Float, Format, HistoryError, Outcome, ReadError, SmolStr, Value, operations,
        };
        use workloads::moments::{digits, duration, text};
        use workloads::plural::{count, counted};
    }

    mod model {
        use workloads::model::{
            Bag, Collection, CollectionOp, Counter, CounterOp, CounterState, Decision, Discipline,
            Encoded, Entry, FencingLock, FencingLockOp, FencingLockState, InitialError, KvAppend,
            KvAppendOp, KvAppendState, Log, LogOp, MODELS, MaxPriorityQueue, Members, MicroOp,
            Model, ModelInfo, MultiRegister, MultiRegisterState, Mutex, MutexOp, MutexState,
            Numbers, OPEN, ObjectModel, PriorityQueue, Queue, Register, RegisterOp, RegisterState,
            Set, SetOp, Stack, Telling, UnsuitableOperation, VersionedRegister,
            VersionedRegisterOp, VersionedRegisterState, completion, model,
        };
    }

    mod synthetic {
        use workloads::synthetic::{
            SYNTHETIC, SyntheticModel, SyntheticOptions, Violation, generate, synthetic, to_events,
        };
    }

    mod workload {
        use workloads::registry::WORKLOADS;
        use workloads::workload::{Expectation, Interface, REGISTER, Workload};
    }
}
