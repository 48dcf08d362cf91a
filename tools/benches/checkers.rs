//! Benchmarks of reading and checking histories, for comparing two versions of the code.
//! Run them with `cargo bench -p workloads`.
//!
//! `bench-checkers` measures larger histories, memory and growth.

use std::io::Cursor;

use divan::counter::{BytesCount, ItemsCount};
use divan::{Bencher, black_box};
use synthetic::{SyntheticOptions, find_synthetic_model, generate, to_events};
use workloads::checker::linearizable::Unlimited;
use workloads::checker::online::Watcher;
use workloads::checker::{CheckOptions, Verdict, checker};
use workloads::history::edn::EdnWriter;
use workloads::history::jsonl::write_event;
use workloads::history::{
    Event, EventReader, Keyed, Operation, Pairing, ProcessReuse, ReadOptions, TruncatedTail, Value,
};

const OPERATIONS: usize = 20_000;

fn main() {
    divan::main();
}

/// A history of ten clients, on ten keys.
fn history(model: &str, violation: Option<&str>) -> Vec<Operation> {
    let options = SyntheticOptions {
        operations: OPERATIONS,
        concurrency: 10,
        crash_rate: 0.01,
        keys: 10,
        at: 0.5,
        seed: 1,
    };
    let model = find_synthetic_model(model).expect("the model is known");
    let violation = violation.map(|it| model.violation(it).expect("the violation is known"));
    generate(model, violation, &options).expect("the violation has a place").0
}

mod read {
    use super::*;

    const MODELS: [&str; 3] = ["register", "rw-register", "list-append"];

    /// Reads a history and pairs its events.
    fn read(bencher: Bencher<'_, '_>, text: Vec<u8>) {
        let options =
            ReadOptions { format: None, tail: TruncatedTail::Refuse, keyed: Keyed::ByTag };
        bencher.counter(BytesCount::new(text.len())).bench(|| {
            let source = Box::new(Cursor::new(&text));
            let mut pairing = Pairing::new(ProcessReuse::Refuse);
            for event in EventReader::new(source, &options).expect("the format is detected") {
                let event = event.expect("the event was written by this program");
                pairing.push(&event).expect("it is a history");
            }
            pairing.finish()
        });
    }

    #[divan::bench(args = MODELS)]
    fn json_lines(bencher: Bencher<'_, '_>, model: &str) {
        let mut text = Vec::new();
        for event in to_events(&history(model, None)) {
            write_event(&mut text, &event).expect("a vector takes everything");
        }
        read(bencher, text);
    }

    #[divan::bench(args = MODELS)]
    fn edn(bencher: Bencher<'_, '_>, model: &str) {
        let (mut text, mut writer) = (Vec::new(), EdnWriter::new());
        for event in to_events(&history(model, None)) {
            writer.write(&mut text, &event).expect("a vector takes everything");
        }
        read(bencher, text);
    }
}

mod judge {
    use super::*;

    /// Checks a history for the first property of its model.
    fn judge(bencher: Bencher<'_, '_>, model: &str, violation: Option<&str>) {
        let operations = history(model, violation);
        let info = checker(model, None).expect("the model has a checker");
        let options = CheckOptions::default();
        bencher
            .counter(ItemsCount::new(operations.len()))
            .bench(|| (info.check)(black_box(&operations), &options, &Unlimited));
    }

    #[divan::bench(args = ["register", "set", "set-full", "queue", "stack", "list-append", "rw-register"])]
    fn valid(bencher: Bencher<'_, '_>, model: &str) {
        judge(bencher, model, None);
    }

    #[divan::bench(args = [
        ("register", "stale-read"),
        ("set", "lost-add"),
        ("queue", "fifo-swap"),
        ("stack", "lifo-swap"),
        ("list-append", "stale-read"),
    ])]
    fn invalid(bencher: Bencher<'_, '_>, (model, violation): (&str, &str)) {
        judge(bencher, model, Some(violation));
    }
}

/// Judges reads, writes and compare-and-sets of five values on one key, which need the general
/// search.
#[divan::bench(args = [200, 1_000, 5_000])]
fn search(bencher: Bencher<'_, '_>, operations: usize) {
    /// Maps a value to one of five. A history stays valid if different values are made equal.
    fn one_of_five(value: &Value) -> Value {
        match value.as_list() {
            Some([old, new]) => Value::from([one_of_five(old), one_of_five(new)]),
            _ => value.as_u64().map_or(Value::Null, |number| Value::from(number % 5)),
        }
    }
    let options = SyntheticOptions {
        operations,
        concurrency: 10,
        crash_rate: 0.01,
        keys: 1,
        at: 0.5,
        seed: 1,
    };
    let model = find_synthetic_model("cas-register").expect("the model is known");
    let mut history = generate(model, None, &options).expect("nothing is planted").0;
    for operation in &mut history {
        operation.invoked = one_of_five(&operation.invoked);
        operation.result = one_of_five(&operation.result);
    }
    let info = checker("cas-register", None).expect("the model has a checker");
    let options = CheckOptions::default();
    bencher.counter(ItemsCount::new(history.len())).bench(|| {
        let check = (info.check)(&history, &options, &Unlimited).expect("the operations fit");
        assert_eq!(check.verdict, Verdict::Valid);
    });
}

/// Checks the events of a run one by one, as they arrive.
#[divan::bench(args = [5, 100])]
fn online(bencher: Bencher<'_, '_>, concurrency: usize) {
    let options = SyntheticOptions {
        operations: OPERATIONS,
        concurrency,
        crash_rate: 0.01,
        keys: 10,
        at: 0.5,
        seed: 1,
    };
    let model = find_synthetic_model("register").expect("the model is known");
    let history = generate(model, None, &options).expect("nothing is planted").0;
    let events: Vec<Event> = to_events(&history);
    bencher.counter(ItemsCount::new(events.len())).bench(|| {
        let mut judge =
            Watcher::new("register", None, &CheckOptions::default()).expect("it is known");
        for event in &events {
            assert_eq!(judge.push(event), [], "the history is valid");
        }
        judge
    });
}
