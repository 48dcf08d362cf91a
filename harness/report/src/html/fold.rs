//! Tables that show their first rows, and the others on request. The style sheet does the folding.

use maud::{Markup, html};

use crate::words;

/// A table with more rows than this is folded.
const UNFOLDED_MAX: usize = 14;
/// The rows that a folded table shows.
const SHOWN: usize = 8;

/// A table of this class. `name` is for screen readers. A link to a folded row unfolds the table.
pub(super) fn table(
    class: &str,
    name: &str,
    head: Markup,
    rows: impl Iterator<Item = Markup>,
) -> Markup {
    let rows = Vec::from_iter(rows);
    let (shown, rest) = rows.split_at(if rows.len() > UNFOLDED_MAX { SHOWN } else { rows.len() });
    html! {
        div.fold {
            div.scroll tabindex="0" role="region" aria-label=(name) {
                table class=(class) {
                    thead { (head) }
                    tbody { @for row in shown { (row) } }
                    @if !rest.is_empty() { tbody.rest { @for row in rest { (row) } } }
                }
            }
            @if !rest.is_empty() {
                label { input type="checkbox"; " Show all " (words::format_count(rows.len() as u64, "row")) }
            }
        }
    }
}
