//! The faults that are shown beside a history which is checked without a run.

use std::ops::Range;

use maud::{Markup, html};
use workloads::history::{Event, Value};

use crate::html::fold;
use crate::numbers::FaultWindow;
use crate::{shown, words};

/// Number of nemesis events before a counterexample that are shown with it. Jepsen records each action twice.
const BEFORE: usize = 4;
/// Maximum number of rows in a table.
const ROWS_MAX: usize = 2_000;

/// What is known about the faults during a history.
#[derive(Debug, Clone)]
pub enum RecordedFaults {
    /// The faults in the folder of a run of the harness.
    Windows(Vec<FaultWindow>),
    /// The events of the nemesis in the history, by time. They do not say which event heals which
    /// fault, so they are listed and not shaded.
    Events(Vec<Event>),
}

impl RecordedFaults {
    pub(super) fn windows(&self) -> Option<&[FaultWindow]> {
        match self {
            RecordedFaults::Windows(windows) => Some(windows),
            RecordedFaults::Events(_) => None,
        }
    }

    /// The events of the nemesis during a counterexample, and the last events before it.
    pub(super) fn events_around(&self, span: Range<u64>) -> Markup {
        let RecordedFaults::Events(events) = self else { return html! {} };
        let first = events.partition_point(|event| event.time < span.start);
        let during = events[first..].partition_point(|event| event.time <= span.end);
        html! {
            @if first > 0 { h3 { "The nemesis before it" } (event_table(&events[first.saturating_sub(BEFORE)..first])) }
            @if during > 0 { h3 { "The nemesis during it" } (event_table(&events[first..first + during])) }
        }
    }

    /// All faults; empty without any.
    pub(super) fn section(&self) -> Markup {
        let table = match self {
            RecordedFaults::Windows(windows) if !windows.is_empty() => window_table(windows),
            RecordedFaults::Events(events) if !events.is_empty() => event_table(events),
            RecordedFaults::Windows(_) | RecordedFaults::Events(_) => return html! {},
        };
        html! { section #faults { h2 { "Faults" } (table) } }
    }
}

fn window_table(windows: &[FaultWindow]) -> Markup {
    let rows = windows.iter().map(|window| {
        html! {
            tr id={ "fault-" (window.index) } {
                th scope="row" { (window.index) }
                td.reason { (shown::shortened_line(&window.description)) }
                td.time { (words::format_time(window.start)) " to " (words::format_time(window.end)) }
            }
        }
    });
    fold::table("stack", "faults", html! { tr { th { "#" } th { "Fault" } th { "Active" } } }, rows)
}

fn event_table(events: &[Event]) -> Markup {
    let rows = events.iter().take(ROWS_MAX).map(|event| html! {
        tr {
            td { (words::format_time(event.time)) }
            td {
                (shown::shortened_line(&event.f))
                @if event.value != Value::Null { " " code { (shown::shortened_line(&event.value.to_string())) } }
            }
        }
    });
    html! {
        (fold::table("events", "events of the nemesis", html! { tr { th { "Time" } th { "Event" } } }, rows))
        @if events.len() > ROWS_MAX {
            p.note { "These are the first of " (words::format_count(events.len() as u64, "event")) "." }
        }
    }
}
