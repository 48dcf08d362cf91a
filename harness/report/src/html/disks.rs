//! The section about the files and bytes that power losses took.

use maud::{Markup, html};

use crate::html::{ReportInput, fold};
use crate::{disk_losses, shown};

/// Maximum number of rows in the table. The rest is only in `schedule.jsonl`.
const ROWS_MAX: usize = 200;

pub(crate) fn section(input: &ReportInput<'_>) -> Markup {
    let mut losses = disk_losses::of_faults(input.faults);
    if losses.is_empty() {
        return html! {};
    }
    losses.retain(|loss| !loss.lines().is_empty());
    let head = html! { tr { th { "Fault" } th { "Node" } th { "Lost" } th { "Only with posix" } } };
    let rows = losses.iter().take(ROWS_MAX).map(|loss| {
        html! {
            tr {
                th scope="row" {
                    a href={ "#fault-" (loss.fault) } {
                        span.only-phone { "Fault " } (loss.fault)
                    }
                }
                td data-label="Node" { (loss.node) }
                td data-label="Lost" {
                    @for line in loss.lines() { div { (shown::shortened_line(&line)) } }
                }
                td data-label="Only with posix" { (loss.beyond_ext4.join("; ")) }
            }
        }
    });
    html! {
        section #disks {
            h2 { "Lost in power losses" }
            @if losses.is_empty() {
                p { "No power loss took anything from the nodes." }
            } @else {
                (fold::table("stack", "losses", head, rows))
                @if losses.len() > ROWS_MAX {
                    p.note { "The later ones are in " code { "schedule.jsonl" } "." }
                }
            }
        }
    }
}
