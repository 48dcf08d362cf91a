//! Compares the online checker with the checker of whole histories, for every model that can be checked online. Small
//! capacities make the online checker forget, and put the borders of its windows everywhere.

use std::collections::BTreeMap;
use std::sync::Arc;

use checker::evidence::Object;
use checker::linearizable::Unlimited;
use checker::model::Initial;
use checker::online::Watcher;
use checker::transitions::{Call, Transitions, check_transitions};
use checker::{CHECKERS, CheckOptions, CheckerInfo, ModelKind, Verdict, doubt_vacuous};
use history::{Operation, Outcome, Value};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use synthetic::{
    BANK_TOTAL, SyntheticOptions, find_synthetic_model, generate, parse_script, to_events,
};

use super::objects::SUBJECTS;
use super::{menu, small};

/// The name of the user-defined model.
const OWN: &str = "own";
/// Maximum number of operations in a history.
const OPERATIONS_MAX: usize = 40;

/// A register as a user would specify it.
struct OwnRegister;

impl Transitions for OwnRegister {
    fn next(&self, state: &Value, call: &Call) -> Result<Vec<Value>, String> {
        let after = match call.f.as_str() {
            "read" => call.result.as_ref().is_none_or(|read| read == state).then_some(state),
            "cas" => (call.value[0] == *state).then(|| &call.value[1]),
            _ => Some(&call.value),
        };
        Ok(after.into_iter().cloned().collect())
    }
}

/// Counts of compared histories.
#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    histories: u64,
    valid: u64,
    invalid: u64,
    /// Histories that the checker decides, and that are longer than the capacity.
    long: u64,
    /// Number of `long` histories that the online checker leaves undecided.
    undecided: u64,
}

/// The models that can be checked online, each with its properties.
fn watchable() -> Vec<(&'static str, Vec<&'static CheckerInfo>)> {
    let mut models: BTreeMap<&str, Vec<&CheckerInfo>> = BTreeMap::from([(OWN, Vec::new())]);
    for info in CHECKERS {
        for &model in info.models {
            if Watcher::new(model, Some(info.property), &CheckOptions::default()).is_some() {
                models.entry(model).or_default().push(info);
            }
        }
    }
    models.into_iter().collect()
}

/// A history of a model, valid or not, with unknown outcomes and often with repeated values.
fn history(model: &str, options: &CheckOptions, rng: &mut ChaCha8Rng) -> Vec<Operation> {
    let object = match model {
        OWN | "cas-register" | "kv" => "register",
        "set-full" | "grow-only-set" => "set",
        "fifo-queue" => "queue",
        "bag" => "unordered-queue",
        other => other,
    };
    let subjects: Vec<_> = SUBJECTS.iter().filter(|subject| subject.model == object).collect();
    let simulated =
        find_synthetic_model(model).filter(|_| subjects.is_empty() || rng.random_bool(0.5));
    if let Some(simulated) = simulated {
        let shape = SyntheticOptions {
            operations: rng.random_range(4..OPERATIONS_MAX),
            concurrency: rng.random_range(1..6),
            crash_rate: [0.0, 0.05, 0.2][rng.random_range(0..3)],
            keys: rng.random_range(1..4),
            at: rng.random_range(0.0..1.0),
            seed: rng.random(),
        };
        let violation = simulated.violations.choose(rng).filter(|_| rng.random_bool(0.4));
        let generated =
            generate(simulated, violation, &shape).or_else(|| generate(simulated, None, &shape));
        let mut operations = generated.unwrap().0;
        if rng.random_bool(0.3) {
            repeat(&mut operations, rng);
        }
        return operations;
    }
    let Some(subject) = subjects.choose(rng) else { return scripted(model, rng) };
    // The verifier lacks an unknown initial value for some objects.
    let start = Object::new(object, options.initial.as_ref()).or(Object::new(object, None));
    let start = start.unwrap();
    let menu: Vec<menu::Question> = (subject.menu)(rng.random_range(2..=4));
    // The search for an order of a collection with repeated elements grows fast.
    let most = if object == "register" { OPERATIONS_MAX } else { 14 };
    let mut operations = small::random_up_to(most, &start, &menu, rng);
    // The only wrong result of a lock is a success.
    let failed = operations.iter_mut().find(|operation| operation.outcome == Outcome::Fail);
    if let Some(failed) = failed.filter(|_| model == "mutex" && rng.random_bool(0.4)) {
        failed.outcome = Outcome::Ok;
    }
    operations
}

/// Makes an operation a copy of another one, as a retry or a stale answer would.
fn repeat(operations: &mut [Operation], rng: &mut ChaCha8Rng) {
    let Some(original) = operations.choose(rng).cloned() else { return };
    let is_alike = |other: &&mut Operation| {
        other.f == original.f
            && other.key == original.key
            && (other.outcome != Outcome::Ok || original.outcome == Outcome::Ok)
    };
    let mut alike: Vec<&mut Operation> = operations.iter_mut().filter(is_alike).collect();
    let copy = alike.swap_remove(rng.random_range(0..alike.len()));
    copy.invoked = original.invoked;
    if copy.outcome == Outcome::Ok {
        copy.result = original.result;
    }
}

/// A history of a model without a simulation.
fn scripted(model: &str, rng: &mut ChaCha8Rng) -> Vec<Operation> {
    let mut text = String::new();
    let mut written: Vec<usize> = Vec::new();
    for process in 0..rng.random_range(2..OPERATIONS_MAX) {
        let is_read = rng.random_bool(0.5);
        let mut seen = written.clone();
        if rng.random_bool(0.1) && !seen.is_empty() {
            seen.remove(rng.random_range(0..seen.len()));
        }
        let value = if rng.random_bool(0.03) { 1 } else { written.len() + 1 };
        let list =
            |each: &dyn Fn(&usize) -> String| seen.iter().map(each).collect::<Vec<_>>().join(",");
        let operation = match (model, is_read) {
            ("sequential" | "comments", false) => format!("write {value}"),
            ("sequential", true) if seen == written => "read -> [null,2,1]".to_owned(),
            ("sequential", true) => "read -> [3,null,1]".to_owned(),
            ("comments", true) => format!("read -> [{}]", list(&ToString::to_string)),
            ("monotonic", false) => format!("add -> [{value},{value}]"),
            ("monotonic", true) => format!("read -> [{}]", list(&|row| format!("[{row},{row}]"))),
            ("watch", false) => format!(r#"put ["a",{value}] -> {{"revision":{value}}}"#),
            ("watch", true) => format!(
                r#"watch {{"from":1}} -> [{{"events":[{}]}}]"#,
                list(&|at| format!(r#"{{"revision":{at},"key":"a","value":{at}}}"#))
            ),
            _ => panic!("there are no histories of {model}"),
        };
        written.extend((!is_read).then_some(value));
        let outcome = if rng.random_bool(0.1) { " ?" } else { "" };
        let next = if rng.random_bool(0.3) { " | " } else { " ; " };
        text += &format!("{process} {operation}{outcome}{next}");
    }
    parse_script(&text)
}

/// Compares the history of a seed. Returns the difference, if there is one.
fn compare(
    seed: u64,
    model: &str,
    properties: &[&'static CheckerInfo],
    counts: &mut Counts,
) -> Option<String> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let info = if rng.random_bool(0.6) { properties.first() } else { properties.choose(rng) };
    let is_object = info.is_some_and(|info| info.property == "linearizable");
    let options = CheckOptions {
        initial: (is_object && rng.random_bool(0.2)).then_some(Initial::Any),
        total: rng.random_bool(0.5).then_some(BANK_TOTAL),
        ..CheckOptions::default()
    };
    let operations = history(model, &options, rng);
    let own: Arc<dyn Transitions> = Arc::new(OwnRegister);
    let (check, watcher) = match info {
        Some(info) => (
            (info.check)(&operations, &options, &Unlimited).ok(),
            Watcher::new(model, Some(info.property), &options).unwrap(),
        ),
        None => (
            check_transitions(&own, &operations, &options, &Unlimited).ok(),
            Watcher::with_transitions(&own, Value::Null),
        ),
    };
    let kind = if info.is_some() { ModelKind::BuiltIn } else { ModelKind::Own };
    let expected = check.map_or(Verdict::Unknown, |mut check| {
        doubt_vacuous(
            &mut check,
            &operations,
            kind,
            options.initial.as_ref().filter(|_| info.is_some()),
        );
        check.verdict
    });
    let capacity = if rng.random_bool(0.5) { rng.random_range(4..OPERATIONS_MAX) } else { 1_000 };
    let mut watcher = watcher.with_capacity(capacity);
    let events = to_events(&operations);
    let probes = [0.0, 0.1, 0.5][rng.random_range(0..3)];
    let mut violations = 0;
    for event in &events {
        violations += watcher.push(event).len();
        violations += if rng.random_bool(probes) { watcher.check_now().len() } else { 0 };
    }
    let ending = watcher.finish(&Unlimited);
    violations += ending.violations.len();
    let is_long = operations.len() > capacity;
    let is_decided = expected != Verdict::Unknown;
    counts.histories += 1;
    counts.valid += u64::from(expected == Verdict::Valid);
    counts.invalid += u64::from(expected == Verdict::Invalid);
    counts.long += u64::from(is_decided && is_long);
    counts.undecided += u64::from(is_decided && ending.verdict == Verdict::Unknown);
    let is_right = match ending.verdict {
        Verdict::Valid => expected == Verdict::Valid && violations == 0,
        Verdict::Invalid => expected == Verdict::Invalid && violations > 0,
        Verdict::Unknown => {
            !ending.obstacles.is_empty()
                && (is_long || !is_decided)
                && (violations == 0 || expected != Verdict::Valid)
        }
    };
    let property = info.map_or("", |info| info.property);
    (!is_right).then(|| {
        format!(
            "seed {seed}, {model} {property}, capacity {capacity}: {expected:?}, but {ending:?}"
        )
    })
}

#[expect(clippy::print_stdout, reason = "the figures of the comparison")]
#[test_tiers::tier(ci = 4_000, full = 100_000)]
fn a_stream_gets_the_verdict_of_the_whole_history(histories: u64) {
    let models = watchable();
    let mut counts = vec![Counts::default(); models.len()];
    let mut differences = Vec::new();
    for seed in 0..histories {
        let number = seed as usize % models.len();
        let (model, properties) = &models[number];
        differences.extend(compare(seed, model, properties, &mut counts[number]));
    }
    for ((model, _), counts) in models.iter().zip(&counts) {
        println!("{model}: {counts:?}");
    }
    let sum = |each: fn(&Counts) -> u64| counts.iter().map(each).sum::<u64>();
    println!(
        "{} histories, {} differences; {} are longer than the capacity, {} of them undecided",
        sum(|counts| counts.histories),
        differences.len(),
        sum(|counts| counts.long),
        sum(|counts| counts.undecided)
    );
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(sum(|counts| counts.undecided) * 3 < sum(|counts| counts.long) * 2);
    for ((model, _), counts) in models.iter().zip(&counts) {
        assert!(counts.valid > 0 && counts.invalid > 0, "{model}: {counts:?}");
    }
}
