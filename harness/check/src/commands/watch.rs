//! `watch`: checks a stream of events while it is being written, and prints each violation once.

use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use record::output;
use report::exit_code::Tally;
use report::{shown, stdout};
use serde::Serialize;
use workloads::checker::online::{Violation, Watched, Watcher};
use workloads::checker::transitions::TransitionsError;
use workloads::checker::{Budget, CHECKERS, CheckOptions, Verdict};
use workloads::history::{Event, EventOrder, Process, Value, moments};
use workloads::model::Initial;
use workloads::plural::format_count;

use crate::args::WatchArgs;
use crate::budget::CheckBudget;
use crate::checker::LINEARIZABLE;
use crate::history::Source;
use crate::opening::Opening;
use crate::{initial, own, text};

/// Minimum pause between two checks of the open operations. After a slower check, the pause is as long as that check.
const PAUSE: Duration = Duration::from_millis(250);
/// Like `PAUSE`, for registers, where a check covers only the latest operations.
const PAUSE_OF_REGISTERS: Duration = Duration::from_millis(25);
/// Time and memory for the check at the end of the stream: the defaults of `check`.
const LAST_TIME: Duration = Duration::from_secs(60);
const LAST_BYTES: usize = 2 << 30;
/// Maximum number of events in the queue for the checker. A full queue blocks the writer of the stream.
const EVENTS_MAX: usize = 1 << 14;

/// A violation in the output of `--json`.
#[derive(Serialize)]
struct Line<'a> {
    event: u64,
    time: u64,
    key: Option<&'a Value>,
    explanation: &'a [String],
}

/// The budget of the check at the end of the stream, which Ctrl-C ends too.
struct LastBudget<'a>(CheckBudget, &'a (dyn Fn() -> bool + Sync));

impl Budget for LastBudget<'_> {
    fn exhausted(&self, bytes: usize) -> Option<String> {
        let interrupted = || self.1().then(|| "interrupted".to_owned());
        self.0.exhausted(bytes).or_else(interrupted)
    }
}

/// Finds the first event that is older than the one before it, by time and by index.
#[derive(Default)]
struct StepsBack {
    latest: [u64; 2],
    first: [Option<u64>; 2],
}

impl StepsBack {
    fn push(&mut self, number: u64, event: &Event) {
        if event.process == Process::Nemesis {
            return;
        }
        let own = [event.time, event.index];
        for ((first, latest), own) in self.first.iter_mut().zip(self.latest).zip(own) {
            if own < latest {
                first.get_or_insert(number);
            }
        }
        self.latest = own;
    }

    /// A warning if `check` might order the events differently, and the first `examined` events could not reveal that.
    fn doubt(&self, order: EventOrder, examined: u64) -> Option<String> {
        let [time, index] = self.first;
        let number = match order {
            EventOrder::Lines => None,
            EventOrder::Times => time,
            EventOrder::Detect => [time, index].into_iter().flatten().find(|&at| at >= examined),
        }?;
        Some(format!(
            "event {number} is older than the one before it, but a stream is checked in the order \
             of its lines; --order lines says that they are right"
        ))
    }
}

/// Checks events until the stream ends. The result is that of `check` for the same history, or unknown if a part could
/// not be checked.
pub fn watch(args: &WatchArgs) -> anyhow::Result<Tally> {
    let judge = || {
        let watcher = watcher(args)?;
        let _reaction = record::stop::react(record::stop::Reaction::WindDown);
        judge_stream(args, watcher, &record::stop::is_requested)
    };
    judge().map_err(text::sanitize_error)
}

fn judge_stream(
    args: &WatchArgs,
    mut watcher: Watcher,
    is_interrupted: &(dyn Fn() -> bool + Sync),
) -> anyhow::Result<Tally> {
    if watcher.mode() == Watched::Windows {
        output::note(
            "this model is checked in windows: the latest 20,000 operations are checked \
             together, and up to 100,000 at the end",
        );
    }
    let pause = if watcher.mode() == Watched::Registers { PAUSE_OF_REGISTERS } else { PAUSE };
    let source = Source::new(&args.file, &args.reading)?.for_model(&args.model);
    let (sender, events) = sync_channel::<anyhow::Result<Event>>(EVENTS_MAX);
    let name = source.name();
    let order = source.order;
    let mut opening = Opening::new(name.clone(), order);
    let mut tally = Tally::default();
    let mut examine_and_tell = |opening: &mut Opening, found: &[Violation]| {
        if !found.is_empty() {
            opening.examine().with_context(|| name.clone())?;
        }
        tell(args, found, &mut tally)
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
        .context("cannot start a thread")?;
    let mut number = 0;
    let mut violations = 0;
    let mut steps_back = StepsBack::default();
    let mut is_at_end = false;
    let mut due = Instant::now() + pause;
    while !is_at_end && !is_interrupted() {
        let found = match events.recv_timeout(due.saturating_duration_since(Instant::now())) {
            Ok(event) => {
                let event = event?;
                opening.push(&event).with_context(|| name.clone())?;
                steps_back.push(number, &event);
                // Only the order of the lines counts.
                let event = Event { index: number, ..event };
                number += 1;
                watcher.push(&event)
            }
            Err(RecvTimeoutError::Timeout) => Vec::new(),
            Err(RecvTimeoutError::Disconnected) => {
                is_at_end = true;
                Vec::new()
            }
        };
        violations += examine_and_tell(&mut opening, &found)?;
        // The clock is only read now and then, because events may come fast.
        if (number % 256 == 0 || found.is_empty()) && Instant::now() >= due {
            let began = Instant::now();
            violations += examine_and_tell(&mut opening, &watcher.check_now())?;
            due = Instant::now() + began.elapsed().max(pause);
        }
    }
    opening.examine().with_context(|| name.clone())?;
    // The signal may also have ended the writer, so that the stream is only a part of the history.
    let is_whole = is_at_end && !is_interrupted();
    let (mut verdict, obstacles) = if is_whole {
        let budget = LastBudget(CheckBudget::start(LAST_TIME, LAST_BYTES), is_interrupted);
        let ending = watcher.finish(&budget);
        violations += tell(args, &ending.violations, &mut tally)?;
        (ending.verdict, ending.obstacles)
    } else {
        violations += tell(args, &watcher.check_now(), &mut tally)?;
        let verdict = if violations > 0 { Verdict::Invalid } else { Verdict::Unknown };
        (verdict, vec!["interrupted before the stream ended".to_owned()])
    };
    // In another order, the same events may have no violation.
    let examined = opening.first_part.unwrap_or(0) as u64;
    if let Some(doubt) = opening.unknown_reason().or_else(|| steps_back.doubt(order, examined)) {
        text::note(&name, &doubt);
        verdict = Verdict::Unknown;
    }
    for obstacle in obstacles.iter().take(8) {
        text::note(&name, &format!("not checked to the end: {obstacle}"));
    }
    text::note(
        &name,
        &format!("{}, {}", format_count(number, "event"), format_count(violations, "violation")),
    );
    tally.add(verdict.into());
    Ok(tally)
}

fn watcher(args: &WatchArgs) -> anyhow::Result<Watcher> {
    let words = args.initial.as_deref().map(initial::parse).transpose()?;
    let (initial, total) = words.map_or((None, None), |words| (words.initial, words.total));
    let model = args.model.as_str();
    if own::is_file(model) {
        let initial = match initial {
            Some(Initial::Value(value)) => value,
            Some(Initial::Any) => return Err(TransitionsError::UnknownInitial.into()),
            None => Value::Null,
        };
        if let Some(property) = args.property.as_deref().filter(|&name| name != LINEARIZABLE) {
            return Err(anyhow!(
                "a custom model can only be checked for {LINEARIZABLE}, not {property}"
            ));
        }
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
            "the model {model}{} cannot be checked without the whole history\nhint: one of {}",
            args.property.as_ref().map_or(String::new(), |property| format!(" with {property}")),
            able.join(", ")
        )
    })
}

/// Prints violations. Returns their number.
fn tell(args: &WatchArgs, violations: &[Violation], tally: &mut Tally) -> anyhow::Result<u64> {
    for Violation { key, index, time, explanation } in violations {
        if args.json {
            let line = Line { event: *index, time: *time, key: key.as_ref(), explanation };
            stdout::print(&format!("{}\n", serde_json::to_string(&line)?), tally);
            continue;
        }
        let at =
            if *time == 0 { String::new() } else { format!(" at {}", moments::text(*time, 3)) };
        let key = key.as_ref().map_or(String::new(), |key| {
            format!(", key {}", shown::shortened_line(&key.to_string()))
        });
        let mut text = format!("violation, proved by event {index}{at}{key}:\n");
        for (number, step) in (1..).zip(explanation) {
            text += &format!("  {number}. {}\n", shown::shortened_line(step));
        }
        stdout::print(&text, tally);
    }
    Ok(violations.len() as u64)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::sync::atomic::{AtomicBool, Ordering};

    use clap::Parser;
    use report::exit_code::Exit;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: WatchArgs,
    }

    const HISTORY: &str = r#"{"process":0,"type":"invoke","f":"add","value":1}
{"process":0,"type":"ok","f":"add","value":1}
{"process":0,"type":"invoke","f":"read"}
{"process":0,"type":"ok","f":"read","value":1}
"#;

    #[test]
    fn a_stream_that_ends_with_the_signal_is_not_valid() {
        let exit = |is_stopped| {
            let (reader, mut writer) = std::io::pipe().unwrap();
            let file = format!("/proc/self/fd/{}", reader.as_raw_fd());
            let Cli { args } =
                Cli::parse_from(["watch", &file, "--model=counter", "--format=jsonl"]);
            let interrupted = &AtomicBool::new(false);
            std::thread::scope(|scope| {
                scope.spawn(move || {
                    writer.write_all(HISTORY.as_bytes()).unwrap();
                    // The signal and the end of the stream arrive in the same pause.
                    std::thread::sleep(PAUSE * 3 / 2);
                    interrupted.store(is_stopped, Ordering::Relaxed);
                });
                let is_interrupted = || interrupted.load(Ordering::Relaxed);
                judge_stream(&args, watcher(&args).unwrap(), &is_interrupted).unwrap().exit()
            })
        };
        assert_eq!([false, true].map(exit), [Exit::Valid, Exit::Unknown]);
    }
}
