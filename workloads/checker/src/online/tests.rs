//! Compares the online judge with the search over each prefix.

use history::{Event, EventKind, Process, Value, notation, operations};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use synthetic::{
    BANK_TOTAL, SYNTHETIC, SyntheticOptions, find_synthetic_model, generate, parse_script,
    to_events,
};

use super::Watcher;
use crate::linearizable::{LinearizableOptions, Unlimited, check};
use crate::model::{Initial, model};
use crate::{CheckOptions, Verdict};

/// The event that proves a violation, found by judging each prefix from scratch.
fn first_violation(events: &[Event], initial: &Value) -> Option<u64> {
    let options = LinearizableOptions { initial: Initial::Value(initial.clone()), threads: 1 };
    (1..=events.len()).find_map(|length| {
        let prefix = operations(&events[..length]).unwrap();
        let check = check(&prefix, model("register").unwrap(), &options, &Unlimited).unwrap();
        assert_ne!(check.verdict, Verdict::Unknown, "{:?}", check.reason);
        (check.verdict == Verdict::Invalid).then(|| events[length - 1].index)
    })
}

fn online(events: &[Event], initial: &Value) -> (Option<u64>, Verdict) {
    let initial = Some(Initial::Value(initial.clone()));
    let options = CheckOptions { initial, ..CheckOptions::default() };
    let mut watcher = Watcher::new("register", None, &options).unwrap();
    let found =
        events.iter().find(|event| watcher.push(event).len() + watcher.check_now().len() > 0);
    (found.map(|event| event.index), watcher.finish(&Unlimited).verdict)
}

#[track_caller]
fn compare(text: &str, initial: &str, expected: Option<u64>) {
    let events = notation::parse(text).unwrap();
    let initial: Value = initial.parse().unwrap();
    assert_eq!(first_violation(&events, &initial), expected, "by prefixes");
    assert_eq!(online(&events, &initial).0, expected);
}

#[test]
fn violations_are_found_at_the_event_that_proves_them() {
    compare("p0 w1 ; p1 r1 ; p0 w2 ; p1 r1 ; p1 r2", "null", Some(7));
    compare("p0 w1 ; p1 r_", "null", Some(3));
    compare("p0 r5 ; p0 r5 ; p1 w1 ; p0 r5", "5", Some(7));
    compare("p0 w1? ; p1 r_ ; p2 w2 ; p1 r1", "null", None);
    compare("p0 w1? ; p1 r1 ; p2 w2 ; p1 r1", "null", Some(7));
    compare("p0 w1 ; p1 c1:2 | p2 c1:3", "null", Some(5));
    compare("p0 w1 ; p1 c1:2? ; p3 r2 ; p2 w3", "null", None);
    compare("p0 w1 ; p1 c1:2? ; p2 w3 ; p3 r2", "null", Some(7));
    compare("p0 w1 ; p2 w3 ; p1 c1:2? ; p3 r2", "null", Some(7));
    compare("p0 w1 ; p1 c1:2? ; p3 r2 ; p3 r1", "null", Some(7));
    compare("p0 w1 ... ; p1 r1 ; p0 fail", "null", Some(3));
    compare("p0 c1:2? ; p1 c2:1? ; p2 r1", "null", Some(5));
}

/// Events on one key, with values that are written once. Many of them are plausible.
fn history(rng: &mut ChaCha8Rng, length: usize) -> Vec<Event> {
    let mut events: Vec<Event> = Vec::new();
    let mut open: Vec<(u64, &'static str, Value)> = Vec::new();
    let (mut process, mut fresh) = (0, 0);
    let mut recent: Vec<Value> = vec![Value::Null];
    let mut push = |process, kind, f: &str, value: Value| {
        let index = events.len() as u64;
        events.push(Event {
            index,
            time: index,
            scheduled: None,
            process: Process::Client(process),
            kind,
            f: f.into(),
            key: None,
            value,
            error: None,
            node: None,
        });
    };
    for _ in 0..length {
        if open.len() < 4 && rng.random_bool(0.5) {
            let seen = recent[recent.len() - 1 - rng.random_range(0..recent.len().min(3))].clone();
            let mut new = || {
                fresh += 1;
                recent.push(Value::from(fresh));
                Value::from(fresh)
            };
            let (f, value) = match rng.random_range(0..10) {
                0..4 => ("read", Value::Null),
                4..7 => ("write", new()),
                _ => ("cas", Value::from([seen, new()])),
            };
            push(process, EventKind::Invoke, f, value.clone());
            open.push((process, f, value));
            process += 1;
        } else if !open.is_empty() {
            let (process, f, mut value) = open.swap_remove(rng.random_range(0..open.len()));
            if f == "read" {
                value = recent[recent.len() - 1 - rng.random_range(0..recent.len().min(3))].clone();
            }
            let kind = match rng.random_range(0..20) {
                0..17 => EventKind::Ok,
                17 => EventKind::Fail,
                _ => EventKind::Info,
            };
            push(process, kind, f, value);
        }
    }
    events
}

#[test_tiers::tier(ci)]
fn random_histories_are_judged_as_their_prefixes_are() {
    let mut rng = ChaCha8Rng::seed_from_u64(4);
    let (mut violations, mut late) = (0, 0);
    for round in 0..5_000 {
        let events = history(&mut rng, 6 + round % 20);
        let expected = first_violation(&events, &Value::Null);
        let (found, verdict) = online(&events, &Value::Null);
        let text: Vec<String> = events
            .iter()
            .map(|it| format!("{:?} {:?} {} {}", it.process, it.kind, it.f, it.value))
            .collect();
        assert_eq!(found, expected, "{text:#?}");
        assert_eq!(verdict == Verdict::Invalid, expected.is_some());
        violations += usize::from(found.is_some());
        late += usize::from(found.is_some_and(|it| it > 8));
    }
    assert!(violations > 1_000 && late > 400, "{violations} violations, {late} of them late");
}

/// The indexes of the events with which violations are reported.
fn watched(model: &str, events: &[Event]) -> Vec<u64> {
    let mut watcher = Watcher::new(model, None, &CheckOptions::default()).unwrap();
    let mut found: Vec<u64> = Vec::new();
    for event in events {
        found.extend(watcher.push(event).iter().map(|it| it.index));
    }
    found.extend(watcher.check_now().iter().map(|it| it.index));
    assert_eq!(watcher.undecided_reasons().len(), 0);
    found
}

#[test]
fn a_key_is_judged_again_after_a_violation() {
    let found = |text: &str| watched("register", &notation::parse(text).unwrap());
    assert_eq!(found("p0 w1 ; p0 w2 ; p0 r1 ; p0 r2 ; p0 w3 ; p0 r2 ; p0 r3"), [5, 11]);
    // The value after a violation may be any, but only one.
    assert_eq!(found("p0 w1 ; p0 r9 ; p0 r1 ; p0 r9"), [3, 7]);
    // A late write is no violation.
    assert_eq!(found("p0 w1? ; p1 w2 ; p1 r9 ; p1 r2 ; p1 r1"), [5]);
}

/// Valid histories of all models that can be watched, with a planted violation in some.
#[test_tiers::tier(ci = 5, full = 20)]
fn streams_have_the_violations_of_the_whole_history(seeds: u64) {
    let mut judged = std::collections::BTreeSet::new();
    for model in SYNTHETIC {
        for seed in 0..seeds {
            let shape = SyntheticOptions { crash_rate: 0.0, ..SyntheticOptions::varied(seed) };
            let options = CheckOptions { total: Some(BANK_TOTAL), ..CheckOptions::default() };
            let watch = |history: &[history::Operation]| {
                let mut watcher = Watcher::new(model.model, Some(model.property), &options)?;
                let mut found = 0;
                for (number, event) in to_events(history).iter().enumerate() {
                    found += watcher.push(event).len();
                    found += if number % 37 == 0 { watcher.check_now().len() } else { 0 };
                }
                let early = found + watcher.check_now().len();
                Some((early, early + watcher.finish(&Unlimited).violations.len()))
            };
            let (valid, _) = generate(model, None, &shape).unwrap();
            let Some(found) = watch(&valid) else { break };
            assert_eq!(found, (0, 0), "{} {seed}", model.model);
            for violation in model.violations {
                if let Some((history, _)) = generate(model, Some(violation), &shape) {
                    let (early, all) = watch(&history).unwrap();
                    // A later poll or an earlier subscription could explain these.
                    let is_late = model.model == "kafka" && violation.name != "duplicate";
                    let what = format!("{} {} {seed}", model.model, violation.name);
                    assert_eq!((early == 0, all == 0), (is_late, false), "{what}");
                    judged.insert(model.model);
                }
            }
        }
    }
    for model in
        ["register", "set", "queue", "stack", "priority-queue", "list-append", "lock", "kafka"]
    {
        assert!(judged.contains(model), "{model} is not in {judged:?}");
    }
}

/// Elements that are gone are forgotten, and those that remain are not.
#[test]
fn a_queue_needs_memory_for_its_elements_only() {
    let mut text = "0 enqueue -1 ; 0 enqueue -2 ; 1 dequeue -> -1".to_owned();
    for element in 0..200 {
        text += &format!(
            " ; 0 enqueue {element} ; 1 dequeue -> {}",
            if element == 0 { -2 } else { element - 1 }
        );
    }
    let watch = |text: &str| {
        let watcher = Watcher::new("queue", None, &CheckOptions::default()).unwrap();
        let mut watcher = watcher.with_capacity(4);
        let (mut held, mut found): (usize, Vec<u64>) = (0, Vec::new());
        for event in &to_events(&parse_script(text)) {
            found.extend(watcher.push(event).iter().map(|violation| violation.index));
            found.extend(watcher.check_now().iter().map(|violation| violation.index));
            held = held.max(watcher.stored_count());
        }
        assert!(held < 10, "{held} operations kept");
        found
    };
    assert!(watch(&text).is_empty());
    let last = 2 * text.split(';').count() as u64 - 1;
    // It was taken out long ago.
    assert_eq!(watch(&format!("{text} ; 1 dequeue -> 7 ; 1 dequeue -> 8")), [last + 2]);
}

/// The number of violations in a script, and the obstacles.
fn watch_script(model: &str, property: Option<&str>, text: &str) -> (usize, Vec<String>) {
    let mut watcher = Watcher::new(model, property, &CheckOptions::default()).unwrap();
    let pushed: usize =
        to_events(&parse_script(text)).iter().map(|it| watcher.push(it).len()).sum();
    (pushed + watcher.check_now().len(), watcher.undecided_reasons())
}

#[test]
fn texts_and_groups_of_registers_are_watched() {
    let found = |model, text| watch_script(model, None, text).0;
    assert_eq!(found("kv-append", r#"0 append "a" | 1 append "b" ; 0 read -> "ba""#), 0);
    assert_eq!(found("kv-append", r#"0 append "a" ; 1 append "b" ; 0 read -> "ba""#), 1);
    assert_eq!(found("kv-append", r#"0 write "a" ; 0 delete ; 1 read -> null"#), 0);
    let both = |x, y| {
        format!(
            r#"0 txn [["w",1,1],["w",2,1]] | 1 txn [["r",1,null],["r",2,null]] -> [["r",1,{x}],["r",2,{y}]]"#
        )
    };
    let (old, new, torn) = (both("null", "null"), both("1", "1"), both("1", "null"));
    assert_eq!([&old, &new, &torn].map(|text| found("multi-register", text)), [0, 0, 1]);
}

/// Each script is a part of a history, whose earlier operations are unknown.
#[test]
fn operations_from_before_the_window_neither_raise_nor_hide_a_violation() {
    let found = |model, property, text| watch_script(model, Some(property), text).0;
    let session = |text| found("register", "read-your-writes", text);
    assert_eq!(session("0 read -> 7 ; 0 cas [7,8] ; 0 read -> 8"), 0);
    assert_eq!(session("0 read -> 7 ; 0 cas [7,8] ; 0 cas [8,9] ; 0 read -> 8"), 1);
    let poll =
        |at, message| format!(r#"0 poll [["poll"]] -> [["poll",{{"k":[[{at},{message}]]}}]]"#);
    let (again, other) = ([poll(5, 1), poll(5, 1)], [poll(5, 1), poll(5, 2)]);
    let (again, other) = (again.join(" ; "), other.join(" ; "));
    assert_eq!([&again, &other].map(|text| found("kafka", "kafka", text)), [0, 1]);
    assert_eq!(found("monotonic", "monotonic", "0 read -> [[4,40]] ; 0 add -> [5,50]"), 0);
    assert_eq!(found("monotonic", "monotonic", "0 add -> [5,50] ; 1 add -> [6,40]"), 1);
}

/// The most stored operations, and the result, of a stream with a capacity of 1,000 operations.
fn watch_long(model: &str, history: &[history::Operation]) -> (usize, Verdict, Vec<String>) {
    let options = CheckOptions { total: Some(BANK_TOTAL), ..CheckOptions::default() };
    let mut watcher = Watcher::new(model, None, &options).unwrap().with_capacity(1_000);
    let mut held = 0;
    for (number, event) in to_events(history).iter().enumerate() {
        watcher.push(event);
        if number % 100 == 0 {
            watcher.check_now();
            held = held.max(watcher.stored_count());
        }
    }
    let ending = watcher.finish(&Unlimited);
    (held, ending.verdict, ending.obstacles)
}

#[test_tiers::tier(ci = 4_000, full = 20_000)]
fn a_long_stream_of_few_values_is_decided_in_bounded_memory(operations: usize) {
    fn fold(value: &mut Value) {
        match value {
            Value::Int(number) => *number %= 5,
            Value::List(list) => {
                let mut folded = list.to_vec();
                folded.iter_mut().for_each(fold);
                *value = folded.into();
            }
            _ => {}
        }
    }
    for (crash_rate, keys) in [(0.0, 1), (0.01, 1), (0.01, 3), (0.0, 2_000)] {
        let shape =
            SyntheticOptions { operations, concurrency: 5, crash_rate, keys, at: 0.0, seed: 1 };
        let (mut history, _) =
            generate(find_synthetic_model("cas-register").unwrap(), None, &shape).unwrap();
        for operation in &mut history {
            fold(&mut operation.invoked);
            fold(&mut operation.result);
        }
        let (held, verdict, obstacles) = watch_long("cas-register", &history);
        assert_eq!(verdict, Verdict::Valid, "{crash_rate} {keys}: {obstacles:?}");
        assert!(held <= 1_250, "{held} operations kept");
        let is_read = |read: &&mut history::Operation| read.f == "read" && !read.result.is_null();
        history.iter_mut().rfind(is_read).unwrap().result = 7.into();
        assert_eq!(watch_long("cas-register", &history).1, Verdict::Invalid, "{crash_rate} {keys}");
    }
}

#[test]
fn an_operation_that_never_ends_does_not_make_memory_grow() {
    let text = "8 write 9 ... | 9 read ... ; 0 read -> 9 ; ".to_owned()
        + &"0 write 1 ; 1 read -> 1 ; ".repeat(3_000);
    let (held, verdict, _) = watch_long("register", &parse_script(&text));
    assert!(held <= 1_250 && verdict == Verdict::Valid, "{held} {verdict:?}");
    assert_ne!(watch_long("register", &parse_script(&(text + "8 fail"))).1, Verdict::Valid);
}

#[test_tiers::tier(ci)]
fn an_object_with_too_many_states_is_left_to_the_checker() {
    let late: String = (1..40).map(|element| format!("{element} add {element} ? ; ")).collect();
    let mut watcher = Watcher::new("set", None, &CheckOptions::default()).unwrap();
    for event in to_events(&parse_script(&(late + "0 add 0 ; 0 contains 0 -> false"))) {
        assert_eq!(watcher.push(&event), []);
    }
    assert!(watcher.undecided_reasons()[0].contains("too many states"));
    assert_eq!(watcher.check_now().len(), 1);
    let ending = watcher.finish(&Unlimited);
    assert_eq!((ending.verdict, ending.violations), (Verdict::Invalid, Vec::new()));
}

#[test]
fn windows_prove_only_properties_of_single_operations() {
    let watch = |model| {
        let shape = SyntheticOptions { operations: 1_500, ..SyntheticOptions::varied(3) };
        watch_long(model, &generate(find_synthetic_model(model).unwrap(), None, &shape).unwrap().0)
    };
    assert_eq!(watch("bank").1, Verdict::Valid);
    assert_eq!(watch("queue").1, Verdict::Valid);
    let (_, verdict, obstacles) = watch("unique-ids");
    assert_eq!(verdict, Verdict::Unknown);
    assert!(obstacles[0].contains("more than 100 apart"), "{obstacles:?}");
}

#[test]
fn an_operation_that_is_not_understood_ends_the_judging() {
    let events = to_events(&parse_script("0 write 1 ; 0 increment ; 0 read -> 2"));
    assert_eq!(online(&events, &Value::Null), (None, Verdict::Unknown));
}

#[test]
fn a_stream_of_another_model_is_not_judged() {
    let (found, obstacles) = watch_script("monotonic", None, "0 write 1");
    assert_eq!((found, obstacles.len()), (0, 1));
}
