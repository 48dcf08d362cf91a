//! Chooses the events that a trace shows.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use record::{EVENT, FaultRecord, NodeId};
use report::html::ShownFailure;
use report::log_text::log_text;
use report::recorded_run::RecordedRun;
use report::trace::{Panel, Row, RowKind, Strike, Trace};
use report::words::{self, format_time};
use runner::run::Run;
use runner::run::story::shown;
use tracer::events::{Call, Event, Kind, Message, Observed};
use tracer::functions;
use workloads::checker::CounterexampleOperation;

use super::losses::losses;

/// A point in time in the run, with a label that says what happened then.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    time: u64,
    title: String,
}

impl Moment {
    pub(crate) fn new(time: u64, title: &str) -> Moment {
        Moment { time, title: title.to_owned() }
    }
}

/// The replay of a run without its last triggered fault.
pub(super) struct ReplayWithoutLastFault {
    pub(super) outcome: String,
    pub(super) observed: Observed,
}

/// Limits the rows that are shown around a time.
struct Window {
    /// Maximum number of rows.
    count: usize,
    /// Maximum distance of a row from that time, in nanoseconds.
    distance: u64,
}

pub(crate) const NO_RETURN: &str = "The last moment at which the violation could be avoided";
/// Limits for the log lines in a panel, and (below) for its file operations and its messages.
const LOGS: Window = Window { count: 14, distance: 3_000_000_000 };
const FILES: Window = Window { count: 14, distance: 1_000_000_000 };
const MESSAGES: Window = Window { count: 16, distance: 1_000_000_000 };
/// Moments that are closer together than this share a panel, in nanoseconds.
const SAME_MOMENT: u64 = 5_000_000;
/// Number of faults, counted from the last one, that get a panel.
const FAULT_PANELS: usize = 2;
/// Number of counterexamples, the most serious first, that get a panel.
const EXAMPLE_PANELS: usize = 3;
/// Limits for the file operations of a node that are shown before and after an event-triggered fault.
const AROUND_TRIGGER: Window = Window { count: 6, distance: 500_000_000 };
/// Words in the names of the modules of logging libraries.
const LOGGERS: [&str; 10] = [
    "capnslog", "glog", "hclog", "logger", "logging", "logrus", "slog", "spdlog", "tracing", "zap",
];
const CALLS_MAX: usize = 10_000;
const TEXT_MAX: usize = 300;

/// The names of the watched functions by their ids.
pub(crate) fn function_names(observed: &Observed) -> BTreeMap<u64, String> {
    let all = observed
        .programs
        .iter()
        .flat_map(|file| functions::own(Path::new(file)).unwrap_or_default());
    all.map(|function| (functions::id(&function.name), function.name)).collect()
}

/// The row of an event; none before the run began.
pub fn row(event: &Event) -> Option<Row> {
    let name = words::shorten(&event.name, TEXT_MAX);
    let (kind, text) = match event.kind {
        Kind::Log => (RowKind::Log, words::shorten(&log_text(&event.name), TEXT_MAX)),
        Kind::Role => (RowKind::Log, format!("is seen as {name}")),
        Kind::Rename => (RowKind::File, format!("rename to {name}")),
        kind if kind.is_of_file() => (RowKind::File, format!("{} {name}", kind.keyword())),
        _ => return None,
    };
    Some(Row {
        time: event.time.try_into().ok()?,
        node: event.node,
        kind,
        text,
        stack: callers(event),
    })
}

/// The row of a call; none before the run began, and for a function that is not among `names`.
pub(crate) fn call_row(call: &Call, names: &BTreeMap<u64, String>) -> Option<Row> {
    let text = names.get(&call.function)?.clone();
    let time = call.time.try_into().ok()?;
    Some(Row { time, node: call.node, kind: RowKind::Call, text, stack: Vec::new() })
}

/// The stack of an event, without the library that wrote a log line.
fn callers(event: &Event) -> Vec<String> {
    let is_logger = |name: &&String| {
        let mut words = functions::module(name).split(|sign: char| !sign.is_alphanumeric());
        event.kind == Kind::Log && words.any(|word| LOGGERS.contains(&word))
    };
    event.stack.iter().skip_while(is_logger).cloned().collect()
}

fn node_name(node: u16) -> String {
    if node == 0 { "a client".to_owned() } else { format!("n{node}") }
}

fn message_row(message: &Message) -> Option<Row> {
    let fate = match message.arrival {
        Some(arrival) => {
            format!("arrives after {}", words::duration(arrival.abs_diff(message.time)))
        }
        None => "never arrives".to_owned(),
    };
    let size = words::format_count(message.size as u64, "byte");
    Some(Row {
        time: message.time.try_into().ok().filter(|_| message.from != message.to)?,
        node: message.from,
        kind: RowKind::Message { to: message.to, is_lost: message.arrival.is_none() },
        text: format!("{size} to {}; {fate}", node_name(message.to)),
        stack: Vec::new(),
    })
}

/// The event that triggered this fault, if an event did.
fn triggering_event<'a>(fault: &FaultRecord, observed: &'a Observed) -> Option<&'a Event> {
    let began = fault.in_force().filter(|_| fault.parameters.get(EVENT).is_some())?.start;
    observed.events.iter().rfind(|event| event.is_struck && event.time <= began.cast_signed())
}

fn fault_rows(fault: &FaultRecord, observed: &Observed) -> impl Iterator<Item = Row> {
    let event = triggering_event(fault, observed);
    let node =
        event.map(|event| event.node).or(fault.targets.first().map(|node| node.0)).unwrap_or(0);
    let row = move |time, text, stack| Row { time, node, kind: RowKind::Fault, text, stack };
    let stack = event.map(callers).unwrap_or_default();
    let began = fault.in_force().map(|span| row(span.start, fault.description.clone(), stack));
    let healed = fault
        .healed_time
        .map(|time| row(time, format!("healed: {}", fault.description), Vec::new()));
    began.into_iter().chain(healed)
}

/// The rows of an operation in the counterexample of the failure `title`. The rows name that failure, because
/// the pages of all failures of a run show the same trace.
fn operation_rows(operation: &CounterexampleOperation, title: &str) -> impl Iterator<Item = Row> {
    let node = operation.node.clone().and_then(|name| NodeId::try_from(name).ok());
    let node = node.map_or(0, |node| node.0);
    let row = |time, from, to, verb| Row {
        time,
        node: from,
        kind: RowKind::Message { to, is_lost: false },
        text: format!(
            "operation {} {verb}: {} ({title})",
            operation.label,
            words::shorten(&operation.text, TEXT_MAX)
        ),
        stack: Vec::new(),
    };
    let answer = operation.complete_time.map(|time| row(time, node, 0, "ends"));
    [row(operation.invoke_time, 0, node, "begins")].into_iter().chain(answer)
}

/// The moment at which a node failed, or from which the cluster should have recovered.
fn failure_of_nodes(run: &RecordedRun, failures: &[ShownFailure]) -> Option<Moment> {
    let of_nodes = failures.iter().filter(|it| it.example.is_none() && !it.is_consequence);
    let unrecovered = run.facts.final_heal.filter(|_| run.facts.recovery.is_none());
    (of_nodes.filter_map(|it| it.times.shown).min())
        .map(|time| Moment::new(time, "The failure of a node"))
        .or(unrecovered.map(|time| Moment::new(time, "The end of the faults")))
}

/// The rows that are nearest to a time, in the order of their times.
fn nearest<'a>(
    rows: impl Iterator<Item = &'a Row>,
    time: u64,
    Window { count, distance }: Window,
) -> Vec<Row> {
    let mut near: Vec<_> =
        rows.enumerate().filter(|(_, row)| row.time.abs_diff(time) <= distance).collect();
    near.sort_by_key(|(_, row)| row.time.abs_diff(time));
    near.truncate(count);
    near.sort_by_key(|(position, _)| *position);
    near.into_iter().map(|(_, row)| row.clone()).collect()
}

fn panel(
    Moment { time, title }: Moment,
    events: &[Row],
    messages: &[Row],
    landmarks: &[Row],
    services: Option<&str>,
) -> Panel {
    let of_kind = |kind| events.iter().filter(move |row| row.kind == kind);
    let parts = [
        ("log lines", nearest(of_kind(RowKind::Log), time, LOGS)),
        ("operations on files", nearest(of_kind(RowKind::File), time, FILES)),
        ("messages", nearest(messages.iter(), time, MESSAGES)),
    ];
    let spans = parts.iter().filter_map(|(name, rows)| {
        Some(format!(
            "all {name} from {} to {}",
            format_time(rows.first()?.time),
            format_time(rows.last()?.time)
        ))
    });
    let spans: Vec<String> = spans.collect();
    let legend = services.map(|services| format!(" The services are {services}."));
    let note =
        format!("The diagram has {}.{}", words::join_with_and(&spans), legend.unwrap_or_default());
    let mut rows: Vec<_> = parts.into_iter().flat_map(|(_, rows)| rows).collect();
    rows.extend(nearest(landmarks.iter(), time, LOGS));
    rows.sort_by_key(|row| row.time);
    Panel { title: format!("{title}, at {}", format_time(time)), note, rows }
}

fn triggered_faults(
    run: &RecordedRun,
    observed: &Observed,
    events: &[Row],
    without: Option<&ReplayWithoutLastFault>,
) -> Vec<Strike> {
    let of_node = |rows: &[Row], fault: &Row, is_later: bool| {
        let fits = |row: &&Row| {
            (row.kind, row.node) == (RowKind::File, fault.node)
                && (row.time >= fault.time) == is_later
        };
        nearest(rows.iter().filter(fits), fault.time, AROUND_TRIGGER)
    };
    let at_events = run.faults.iter().filter(|fault| triggering_event(fault, observed).is_some());
    let faults = at_events.filter_map(|fault| fault_rows(fault, observed).next());
    let mut triggered: Vec<_> = faults
        .map(|fault| Strike { before: of_node(events, &fault, false), fault, without: None })
        .collect();
    triggered.sort_by_key(|triggered| triggered.fault.time);
    // The events of the first start have no times, so nothing tells which of them would have come next.
    let last = triggered.last_mut().filter(|last| last.fault.time > 0);
    if let Some((last, ReplayWithoutLastFault { outcome, observed })) = last.zip(without) {
        let rows: Vec<_> = observed.events.iter().filter_map(row).collect();
        last.without = Some((outcome.clone(), of_node(&rows, &last.fault, true)));
    }
    triggered
}

fn calls(observed: &Observed) -> Vec<Row> {
    let names = function_names(observed);
    let mut seen = BTreeSet::new();
    let first = observed.calls.iter().filter(|call| seen.insert(call.function));
    first.filter_map(|call| call_row(call, &names)).take(CALLS_MAX).collect()
}

/// The trace of the `whole` run, whose history is in `run`.
pub(super) fn trace(
    whole: &Run,
    run: &RecordedRun,
    observed: &Observed,
    without: Option<&ReplayWithoutLastFault>,
    asked: &[Moment],
) -> Trace {
    let failures = &shown::failures(whole);
    let events: Vec<_> = observed.events.iter().filter_map(row).collect();
    let messages: Vec<_> = observed.messages.iter().filter_map(message_row).collect();
    let faults = Vec::from_iter(run.faults.iter().flat_map(|fault| fault_rows(fault, observed)));
    let examples = failures.iter().filter(|it| !it.is_consequence && it.example.is_some());
    let examples = Vec::from_iter(examples.take(EXAMPLE_PANELS));
    // A panel has one counterexample: the one that ends at its moment, or else the most serious one.
    let landmarks = |time| {
        let own = examples.iter().find(|it| it.times.shown == Some(time)).or(examples.first());
        let operations = own.into_iter().flat_map(|failure| {
            failure.operations().iter().flat_map(|it| operation_rows(it, &failure.title))
        });
        Vec::from_iter(faults.iter().cloned().chain(operations))
    };
    let ends = examples.iter().filter_map(|ShownFailure { title, times, .. }| {
        Some(Moment::new(times.shown?, &format!("The end of the counterexample “{title}”")))
    });
    let violations = Vec::from_iter(ends.chain(failure_of_nodes(run, failures)));
    let triggered = triggered_faults(run, observed, &events, without);

    let first_sign = violations.iter().map(|it| it.time).min();
    let mut began: Vec<u64> = match triggered.as_slice() {
        [] => run.faults.iter().filter_map(|fault| Some(fault.in_force()?.start)).collect(),
        triggered => triggered.iter().map(|triggered| triggered.fault.time).collect(),
    };
    began.retain(|time| first_sign.is_none_or(|sign| *time <= sign));
    began.sort_unstable();
    let last_faults =
        began.into_iter().rev().take(FAULT_PANELS).map(|time| Moment::new(time, "A fault"));
    let mut moments: Vec<Moment> = Vec::new();
    for new in asked.iter().cloned().chain(violations).chain(last_faults) {
        if moments.iter().all(|known| known.time.abs_diff(new.time) > SAME_MOMENT) {
            moments.push(new);
        }
    }
    moments.sort_unstable();
    Trace {
        nodes: run.info.nodes,
        strikes: triggered,
        losses: losses(whole, observed, first_sign),
        panels: moments
            .into_iter()
            .map(|moment| {
                let landmarks = landmarks(moment.time);
                panel(moment, &events, &messages, &landmarks, run.info.services_text())
            })
            .collect(),
        contrast: None,
        calls: calls(observed),
        is_cut_short: observed.is_cut_short,
    }
}
