//! `watch`: judges a stream of events while it is being written, and prints each violation once.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use record::output;
use report::exit_code;
use serde::Serialize;
use workloads::checker::online::{Violation, Watched, Watcher};
use workloads::checker::{CHECKERS, CheckOptions, checker};
use workloads::history::{Event, Value, moments};
use workloads::model::Initial;
use workloads::plural::counted;

use crate::args::WatchArgs;
use crate::history::Source;
use crate::opening::Opening;
use crate::{initial, interrupt, own};

/// Shortest pause between two looks at open operations. After a long look the pause is as long.
const PAUSE: Duration = Duration::from_millis(250);
/// Most events that wait to be judged; the writer of the stream waits then.
const EVENTS_MAX: usize = 1 << 14;

/// A violation in the output of `--json`.
#[derive(Serialize)]
struct Line<'a> {
    event: u64,
    time: u64,
    key: Option<&'a Value>,
    explanation: &'a [String],
}

/// Judges events until the stream ends. Returns 1 if there was a violation, 2 if a part could not be
/// judged.
pub fn watch(args: &WatchArgs) -> anyhow::Result<i32> {
    let mut watcher = watcher(args)?;
    if watcher.watched() == Watched::Windows {
        output::note("the latest 20,000 operations are judged together");
    }
    let interrupted = interrupt::listen()?;
    let source = Source::new(&args.file, &args.reading)?;
    let (sender, events) = sync_channel::<anyhow::Result<Event>>(EVENTS_MAX);
    let name = source.name();
    let property = checker(&args.model, args.property.as_deref()).map(|info| info.property);
    let mut opening = Opening::new(name.clone(), property.unwrap_or("linearizable"), source.order);
    let examine_and_tell = |opening: &mut Opening, found: &[Violation]| {
        if !found.is_empty() {
            opening.examine().with_context(|| name.clone())?;
        }
        tell(args, found)
    };
    std::thread::Builder::new()
        .name("reader".to_owned())
        .spawn(move || {
            let read = match source.events() {
                Ok(reader) => reader,
                Err(error) => return drop(sender.send(Err(error))),
            };
            for event in read {
                let event = event.with_context(|| source.name());
                // The receiver is gone after Ctrl-C.
                if sender.send(event).is_err() {
                    return;
                }
            }
        })
        .context("start a thread")?;
    let (mut number, mut violations) = (0, 0);
    let mut due = Instant::now() + PAUSE;
    while !interrupted.load(Ordering::Relaxed) {
        let found = match events.recv_timeout(due.saturating_duration_since(Instant::now())) {
            Ok(event) => {
                // Only the order of the lines counts.
                let event = Event { index: number, ..event? };
                number += 1;
                opening.push(&event).with_context(|| name.clone())?;
                watcher.push(&event)
            }
            Err(RecvTimeoutError::Timeout) => Vec::new(),
            Err(RecvTimeoutError::Disconnected) => break,
        };
        violations += examine_and_tell(&mut opening, &found)?;
        // The clock is only read now and then, because events may come fast.
        if (number % 256 == 0 || found.is_empty()) && Instant::now() >= due {
            let began = Instant::now();
            violations += examine_and_tell(&mut opening, &watcher.probe())?;
            due = Instant::now() + began.elapsed().max(PAUSE);
        }
    }
    opening.examine().with_context(|| name.clone())?;
    violations += examine_and_tell(&mut opening, &watcher.probe())?;
    let doubt = opening.doubt().filter(|_| violations == 0);
    if let Some(doubt) = &doubt {
        output::note(&format!("{name}: {doubt}"));
    }
    let obstacles = watcher.obstacles();
    for obstacle in obstacles.iter().take(8) {
        output::note(&format!("{name}: not judged to the end: {obstacle}"));
    }
    output::note(&format!(
        "{name}: {}, {}",
        counted(number, "event"),
        counted(violations, "violation")
    ));
    Ok(match (violations, obstacles.is_empty() && doubt.is_none()) {
        (1.., _) => exit_code::INVALID,
        (0, false) => exit_code::UNKNOWN,
        (0, true) => exit_code::VALID,
    })
}

fn watcher(args: &WatchArgs) -> anyhow::Result<Watcher> {
    let words = args.initial.as_deref().map(initial::parse).transpose()?;
    let (initial, total) = words.map_or((None, None), |words| (words.initial, words.total));
    let model = args.model.as_str();
    if own::is_file(model) {
        let initial = match initial {
            Some(Initial::Value(value)) => value,
            _ => Value::Null,
        };
        return Ok(Watcher::with_transitions(&own::load(model)?, initial));
    }
    let options = CheckOptions { initial, total: args.total.or(total), ..CheckOptions::default() };
    Watcher::new(model, args.property.as_deref(), &options).ok_or_else(|| {
        let mut able: Vec<String> = Vec::new();
        for info in CHECKERS {
            for model in info.models {
                if Watcher::new(model, Some(info.property), &options).is_some() {
                    able.push(format!("{model} {}", info.property));
                }
            }
        }
        anyhow!(
            "the model {model}{} cannot be judged without the whole history\nhint: one of {}",
            args.property.as_ref().map_or(String::new(), |property| format!(" with {property}")),
            able.join(", ")
        )
    })
}

/// Prints violations. Returns their number.
fn tell(args: &WatchArgs, violations: &[Violation]) -> anyhow::Result<u64> {
    for Violation { key, index, time, explanation } in violations {
        if args.json {
            let line = Line { event: *index, time: *time, key: key.as_ref(), explanation };
            output::result(&format!("{}\n", serde_json::to_string(&line)?));
            continue;
        }
        let at =
            if *time == 0 { String::new() } else { format!(" at {}", moments::text(*time, 3)) };
        let key = key.as_ref().map_or(String::new(), |key| format!(", key {key}"));
        let mut text = format!("violation, proved by event {index}{at}{key}:\n");
        for (number, step) in (1..).zip(explanation) {
            text += &format!("  {number}. {step}\n");
        }
        output::result(&text);
    }
    Ok(violations.len() as u64)
}
