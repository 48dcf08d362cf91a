//! The section about the nodes: their roles and their log lines, on the time axis of the run.

use std::collections::BTreeSet;

use maud::{Markup, html};

use crate::html::fault_lanes::FaultLanes;
use crate::html::plot::{Frame, Size, px};
use crate::html::{ReportInput, roles};
use crate::node_log::{Level, LogLine};
use crate::words;

const LANE: f64 = 20.0;
/// Maximum number of log lines in the table.
const TABLE_MAX: usize = 600;

/// The drawing extends beyond the last operation by at most the run's length divided by this number.
const STOPPING_SHARE: u64 = 20;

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
    if lines.is_empty() {
        return html! {};
    }
    let nodes: BTreeSet<(usize, &str)> =
        lines.iter().map(|line| (line.node.len(), line.node.as_str())).collect();
    let nodes: Vec<&str> = nodes.into_iter().map(|(_, node)| node).collect();
    let mut shown: Vec<&LogLine> = lines.iter().collect();
    shown.sort_by_key(|line| std::cmp::Reverse(line.level));
    shown.truncate(TABLE_MAX);
    shown.sort_by_key(|line| line.time);
    html! {
        figure {
            figcaption { "Lines of each node's log over time" }
            @for size in Size::BOTH { (drawing(input, Frame::new(size).with_time_range(from, to), &nodes)) }
            p.legend {
                span.key.log-info { "Info (line)" } span.key.log-warn { "Warn (triangle)" }
                span.key.log-error { "Error (cross)" }
            }
        }
        details {
            summary { "Lines (" (shown.len()) " of " (lines.len()) " that were kept)" }
            div.scroll.tall tabindex="0" role="region" aria-label="log lines" {
                table.log {
                    thead { tr { th { "Time" } th { "Node" } th { "Line" } } }
                    tbody {
                        @for line in shown {
                            tr class=(class(line.level)) {
                                td.time { a href="#logs" data-at=(line.time / 1000) { (words::format_time(line.time)) } }
                                td { (line.node) }
                                td { code { (line.text) } }
                            }
                        }
                    }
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
