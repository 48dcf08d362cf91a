//! The section about the nodes: their roles and their log lines, on the time axis of the run.

use std::collections::BTreeSet;

use maud::{Markup, html};
use workloads::checker::{CounterexampleOperation, Verdict};

use crate::html::fault_lanes::FaultLanes;
use crate::html::plot::{Frame, Size, px};
use crate::html::violation::Violation;
use crate::html::{ReportInput, ShownFailure, roles};
use crate::node_log::{Level, Moment};
use crate::results::Results;
use crate::{shown, words};

const LANE: f64 = 20.0;
/// Maximum number of faults that the table marks, and whose log lines it keeps.
const FAULTS_MAX: usize = 60;

/// The drawing extends beyond the last operation by at most the run's length divided by this number.
const STOPPING_SHARE: u64 = 20;

/// The moments of a failure that have a row in the table of log lines.
#[derive(Debug, Clone, Copy)]
pub struct FailureTimes {
    /// The moment of the failure.
    pub shown: Option<u64>,
    /// For a failed recovery, which has no moment of its own: the heal of the last fault, or else its start.
    pub last_fault: Option<u64>,
}

impl FailureTimes {
    fn all(self) -> impl Iterator<Item = (u64, &'static str)> {
        let last_fault = self.last_fault.map(|time| (time, " (the run's last fault)"));
        [self.shown.map(|time| (time, "")), last_fault].into_iter().flatten()
    }

    /// Links to those rows in the report at the address `report`, which is empty on that page itself.
    pub fn links(self, report: &str) -> Markup {
        html! {
            @for (position, (time, remark)) in self.all().enumerate() {
                @if position > 0 { ", and " }
                a href={ (report) "#" (anchor(time)) } {
                    @if position == 0 { "Logs of the nodes " } "at " (words::format_time(time))
                }
                (remark)
            }
        }
    }
}

fn anchor(time: u64) -> String {
    format!("logs-at-{time}")
}

/// The failures and the starts and ends of faults, sorted by time. Of many faults, those closest to the most
/// serious failure are chosen.
pub(crate) fn moments(results: &Results, failures: &[ShownFailure]) -> Vec<Moment> {
    let of_failures = failures.iter().flat_map(|ShownFailure { times, title, .. }| {
        times.all().map(move |(time, remark)| Moment {
            time,
            is_failure: true,
            text: format!("{title}{remark}"),
        })
    });
    let mut all = Vec::from_iter(of_failures);
    let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let invalid = Vec::from_iter(invalid.map(shown::check));
    let examples = Vec::from_iter(failures.iter().map(ShownFailure::operations));
    for violation in Violation::all(&invalid, None) {
        let is_same = |example: &&[CounterexampleOperation]| {
            example
                .iter()
                .map(|it| it.invoke_index)
                .eq(violation.operations().iter().map(|it| it.invoke_index))
        };
        if let Some(span) = violation.span().filter(|_| !examples.iter().any(is_same)) {
            let text = "The end of a further counterexample".to_owned();
            all.push(Moment { time: span.end, is_failure: true, text });
        }
    }
    let mut windows = Vec::from_iter(&results.fault_windows);
    windows.sort_by_key(|window| window.start.abs_diff(all.first().map_or(0, |it| it.time)));
    for window in windows.into_iter().take(FAULTS_MAX) {
        let start =
            (window.start, format!("Fault {} begins: {}", window.index, window.description));
        let end = (window.end, format!("Fault {} ends", window.index));
        all.extend([start, end].map(|(time, text)| Moment { time, is_failure: false, text }));
    }
    all.sort_by_key(|moment| (moment.time, !moment.is_failure));
    all
}

/// The section; empty without roles and log lines.
pub(crate) fn section(input: &ReportInput<'_>) -> Markup {
    let (from, end) = (input.facts.workload_start, input.facts.end);
    // Nodes are stopped right after the last operation.
    let last = input.lines.iter().map(|line| line.time).max().unwrap_or(end);
    let to = last.clamp(end, end + end.saturating_sub(from) / STOPPING_SHARE);
    let body = html! { (roles::figure(input, from, to)) (log_lines(input, from, to)) };
    html! { @if !body.0.is_empty() { section #logs { h2 { "Roles and logs of the nodes" } (body) } } }
}

fn log_lines(input: &ReportInput<'_>, from: u64, to: u64) -> Markup {
    let lines = input.lines;
    let moments = moments(input.results, input.failures);
    let has_failure = moments.iter().any(|moment| moment.is_failure);
    if lines.is_empty() && !has_failure {
        return html! {};
    }
    let nodes: BTreeSet<(usize, &str)> =
        lines.iter().map(|line| (line.node.len(), line.node.as_str())).collect();
    let nodes: Vec<&str> = nodes.into_iter().map(|(_, node)| node).collect();
    let time_cell = |time: u64| html! { td.time { a href="#logs" data-at=(time / 1000) { (words::format_time(time)) } } };
    let of_lines = lines.iter().map(|line| {
        let cells = html! { (time_cell(line.time)) td { (line.node) } td { code { (line.text) } } };
        (line.time, html! { tr class=(class(line.level)) { (cells) } })
    });
    let mut anchored = BTreeSet::new();
    let of_moments = moments.iter().map(|Moment { time, is_failure, text }| {
        let id = (*is_failure && anchored.insert(*time)).then(|| anchor(*time));
        let cells = html! { (time_cell(*time)) td colspan="2" { (shown::shortened_line(text)) } };
        (*time, html! { tr.moment.failure[*is_failure] id=[id] { (cells) } })
    });
    let mut rows = Vec::from_iter(of_lines.chain(of_moments));
    rows.sort_by_key(|(time, _)| *time);
    html! {
        figure {
            figcaption { "Lines of each node's log over time" }
            @for size in Size::BOTH { (drawing(input, Frame::new(size).with_time_range(from, to), &nodes)) }
            p.legend {
                span.key.log-info { "Info (line)" } span.key.log-warn { "Warn (triangle)" }
                span.key.log-error { "Error (cross)" }
            }
        }
        details open[has_failure] {
            summary { (words::format_count(lines.len() as u64, "line")) ", with the faults and failures" }
            p.note {
                "Of a long log, the table keeps the lines around failures and faults, one of each kind, and a sample. \
                The " a href="#files" { "files" } " have all lines. " (input.facts.describe_time_zero())
            }
            div.scroll.tall tabindex="0" role="region" aria-label="log lines" {
                table.log {
                    thead { tr { th { "Time" } th { "Node" } th { "Line" } } }
                    tbody { @for (_, row) in rows { (row) } }
                }
            }
        }
    }
}

fn class(level: Level) -> &'static str {
    match level {
        Level::Info => "log-info",
        Level::Warn => "log-warn",
        Level::Error => "log-error",
    }
}

/// Draws the roles and the log lines. Lines of one level that fall on the same spot share the mark of the first.
fn drawing(input: &ReportInput<'_>, frame: Frame, nodes: &[&str]) -> Markup {
    const SPOT: f64 = 3.0;
    let faults = FaultLanes::new(&frame, &input.results.fault_windows);
    let frame = frame.panel(faults.height(), LANE * nodes.len() as f64);
    let mut taken = BTreeSet::new();
    let body = html! {
        (faults.draw(&frame))
        @for (lane, node) in nodes.iter().enumerate() {
            @let y = frame.top + LANE * lane as f64;
            text.name x=(px(frame.left - 8.0)) y=(px(y + 14.0)) text-anchor="end" { (node) }
            @for line in input.lines.iter().filter(|line| line.node == **node && line.time <= frame.to) {
                @let x = frame.x(line.time);
                @if taken.insert((lane, line.level, (x / SPOT) as u32)) {
                    path class=(class(line.level)) d=(mark(line.level, x, y)) {
                        title { (line.node) ", " (words::format_time(line.time)) ": " (line.text) }
                    }
                }
            }
        }
        (frame.time_axis())
    };
    frame.chart("Log lines of each node over time", body)
}

/// The mark for a log line. Each level has its own shape.
fn mark(level: Level, x: f64, y: f64) -> String {
    let (x, top) = (px(x), px(y + 4.0));
    match level {
        Level::Info => format!("M{x} {top}v12"),
        Level::Warn => format!("M{x} {top}l5 11h-10z"),
        Level::Error => format!("M{x} {top}m-5 1l10 10m0-10l-10 10"),
    }
}
