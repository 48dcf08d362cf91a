//! Counterexamples, drawn and explained: the operations of each process, the longest valid order,
//! and the operations that cannot follow it.

use maud::{Markup, html};
use workloads::checker::Counterexample;

use crate::html::lanes::{self, Lanes};
use crate::html::operation_table::operation_table;
use crate::html::plot::Size;
use crate::numbers::FaultWindow;
use crate::words;

/// The table of the operations, with their places in the valid order.
pub(super) fn table(counterexample: &Counterexample) -> Markup {
    let operations = &counterexample.operations;
    html! {
        (operation_table(operations, Some(&|position| place(counterexample, position))))
        p.note {
            "These " (words::format_count(operations.len() as u64, "operation"))
            " cannot be put in any order that explains their results. Without any one of them, \
            and the reads of its value, the others can. This is a minimal example; the history \
            may have more violations."
        }
    }
}

/// The drawing of the operations. `position` tells several drawings on a page apart.
pub(super) fn figure(
    counterexample: &Counterexample,
    faults: &[FaultWindow],
    position: usize,
    size: Size,
) -> Markup {
    let operations = &counterexample.operations;
    let stuck: Vec<usize> = counterexample.stuck.iter().map(|stuck| stuck.operation).collect();
    html! {
        figure {
            (lanes::drawing(size, &Lanes {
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
