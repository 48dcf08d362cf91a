//! The table of the operations in a counterexample.

use maud::{Markup, html};
use workloads::checker::CounterexampleOperation;
use workloads::moments;

use crate::html::lanes;

/// Renders the position of an operation in the valid order.
pub(super) type Place<'a> = &'a dyn Fn(usize) -> Markup;

/// One row for each operation. `place` renders its position in the valid order, if there is such an
/// order.
pub(super) fn operation_table(
    operations: &[CounterexampleOperation],
    place: Option<Place<'_>>,
) -> Markup {
    let decimals = lanes::decimals_needed(operations);
    let moment = |time| moments::text(time, decimals);
    html! {
        table.stack {
            thead { tr {
                th { "Name" } th { "Operation" } th { "Process" } th { "Node" } th { "Invoked" }
                th { "Completed" }
                @if place.is_some() { th { "Valid order" } }
            } }
            tbody {
                @for (position, operation) in operations.iter().enumerate() {
                    tr {
                        th scope="row" { (operation.label) }
                        td data-label="Operation" { (operation.text) }
                        td data-label="Process" { @if operation.invoke_index == u64::MAX { "–" } @else { (operation.process) } }
                        td data-label="Node" { (operation.node.as_deref().unwrap_or("–")) }
                        td.time data-label="Invoked" { (moment(operation.invoke_time)) }
                        td.time data-label="Completed" { (crate::terminal::describe_end(operation)) }
                        @if let Some(place) = place { td data-label="Order" { (place(position)) } }
                    }
                }
            }
        }
    }
}
