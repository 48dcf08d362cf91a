//! Counterexamples, drawn and explained: the operations of each process, the longest valid order,
//! and the operations that cannot follow it.

use maud::{Markup, html};
use workloads::checker::{Check, Counterexample, CounterexampleOperation};
use workloads::moments;

use crate::html::lanes::{self, Lanes};
use crate::html::operation_table::operation_table;
use crate::numbers::FaultWindow;
use crate::words;

/// Faults that ended less than this before the first operation are listed too.
const AROUND: u64 = 5_000_000_000;

/// All counterexamples of a check. Without `faults` the section does not mention faults.
pub(crate) fn section(check: &Check, faults: Option<&[FaultWindow]>) -> Markup {
    html! {
        @for (position, counterexample) in check.counterexamples.iter().enumerate() {
            section.counterexample {
                h2 {
                    "What broke" @if let Some(key) = &counterexample.key { " on key " (key) }
                    " " span.muted { (check.name) }
                }
                @if position < 3 { (body(counterexample, faults, position)) }
                @else { details { summary { (conclusion(counterexample)) } (body(counterexample, faults, position)) } }
            }
        }
        @if let Some(hidden) = check.partitions.map(|it| it.invalid.saturating_sub(check.counterexamples.len()))
            && hidden > 0 && !check.counterexamples.is_empty() {
            p.note {
                "Of the invalid keys, " (words::count(hidden as u64)) " more are \
                 not shown: those above are the simplest, and of those the earliest."
            }
        }
    }
}

/// The conclusion of the explanation.
fn conclusion(counterexample: &Counterexample) -> &str {
    counterexample.explanation.last().map_or("Show it", String::as_str)
}

fn body(
    counterexample: &Counterexample,
    faults: Option<&[FaultWindow]>,
    position: usize,
) -> Markup {
    let operations = &counterexample.operations;

    html! {
        @if !operations.is_empty() {
            p {
                "These " (words::counted(operations.len() as u64, "operation"))
                " cannot be put in any order that explains their results. Without any one of them, \
                 and the reads of its value, the others can. This is a minimal example; the history \
                 may have more violations."
            }
        }
        @if !counterexample.explanation.is_empty() {
            ol.explanation { @for step in &counterexample.explanation { li { (step) } } }
        }
        @if !operations.is_empty() {
            (figure(counterexample, faults.unwrap_or_default(), position))
            (operation_table(operations, Some(&|position| place(counterexample, position))))
        }
        @if let Some(faults) = faults { (faults_around(counterexample, faults)) }
    }
}

/// The drawing of the operations. `position` tells several drawings on a page apart.
pub(super) fn figure(
    counterexample: &Counterexample,
    faults: &[FaultWindow],
    position: usize,
) -> Markup {
    let operations = &counterexample.operations;
    let stuck: Vec<usize> = counterexample.stuck.iter().map(|stuck| stuck.operation).collect();
    html! {
        figure {
            (lanes::drawing(&Lanes {
                id: &format!("counterexample-{position}"),
                title: "The operations that no order explains",
                explanation: &counterexample.explanation,
                operations,
                order: &counterexample.longest_prefix,
                stuck: &stuck,
                faults,
            }))
            p.legend {
                span { "① ② the valid order so far; below, the stored value after each step" }
                span.key.stuck { "✕ cannot come next" }
                @if operations.iter().any(|operation| operation.complete_time.is_none()) {
                    span.key.open { "open end: unknown outcome" }
                }
                span.muted { "Time goes to the right; distances are stretched where text needs room." }
            }
        }
    }
}

fn place(counterexample: &Counterexample, position: usize) -> Markup {
    let step = counterexample.longest_prefix.iter().position(|step| step.operation == position);
    let stuck = counterexample.stuck.iter().find(|stuck| stuck.operation == position);
    html! {
        @if let Some(step) = step {
            (step + 1) ", then " (counterexample.longest_prefix[step].state)
        }
        @if let Some(stuck) = stuck { strong.stuck { "✕ cannot come next" } ": " (stuck.why) }
        @if step.is_none() && stuck.is_none() { "not reached" }
    }
}

fn faults_around(counterexample: &Counterexample, faults: &[FaultWindow]) -> Markup {
    let Some((from, to)) = CounterexampleOperation::span(&counterexample.operations) else {
        return html! {};
    };
    let decimals = lanes::decimals(&counterexample.operations);
    let moment = |time| moments::text(time, decimals);
    let near: Vec<&FaultWindow> =
        faults.iter().filter(|window| window.start <= to && window.end + AROUND >= from).collect();
    html! {
        h3 { "Faults around it" }
        @if near.is_empty() {
            p { "No fault was in force from " (moment(from)) " to " (moment(to)) ", nor shortly before." }
        } @else {
            ul.plain {
                @for window in near {
                    li {
                        a href={ "#fault-" (window.index) } { "Fault " (window.index) } ": "
                        (window.description) ", in force from " (words::moment(window.start))
                        " to " (words::moment(window.end))
                        span.muted { (relation(window, from, to)) }
                    }
                }
            }
        }
    }
}

fn relation(window: &FaultWindow, from: u64, to: u64) -> String {
    if window.end < from {
        return format!(
            " (healed {} before the first operation)",
            words::duration(from - window.end)
        );
    }
    match (window.start <= from, window.end >= to) {
        (true, true) => " (all the time)".to_owned(),
        (true, false) => " (healed in between)".to_owned(),
        (false, true) => " (began in between)".to_owned(),
        (false, false) => " (began and healed in between)".to_owned(),
    }
}
