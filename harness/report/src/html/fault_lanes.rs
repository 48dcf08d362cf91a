//! The faults of a chart of the whole run: named bars above the plot, and shades in it.
//!
//! A name may be longer than its bar, so every fault is named at every width. If the names would need
//! too many rows, each kind of fault gets one row and one name.

use maud::{Markup, html};
use record::FaultOutcome;

use crate::html::plot::{CHARACTER, Frame, colours, fault_label, fault_title, px};
use crate::numbers::FaultWindow;
use crate::words;

const ROW: f64 = 21.0;
/// Maximum distance in pixels by which a name may begin before its bar.
const SHIFT_MAX: f64 = 60.0;
/// Maximum number of rows for full descriptions, and (below) for short labels.
const DESCRIPTION_ROWS_MAX: usize = 2;
const LABEL_ROWS_MAX: usize = 2;

pub(super) struct FaultLanes<'a> {
    windows: &'a [FaultWindow],
    /// The row of each window.
    rows: Vec<usize>,
    names: Vec<Name>,
}

struct Name {
    text: String,
    x: f64,
    row: usize,
}

impl<'a> FaultLanes<'a> {
    pub(super) fn new(frame: &Frame, windows: &'a [FaultWindow]) -> FaultLanes<'a> {
        Self::named(frame, windows, |window| window.description.clone(), DESCRIPTION_ROWS_MAX)
            .or_else(|| Self::named(frame, windows, fault_label, LABEL_ROWS_MAX))
            .unwrap_or_else(|| Self::by_kind(frame, windows))
    }

    /// Lays out lanes with named faults. `None` if the names do not fit into the allowed number of rows.
    fn named(
        frame: &Frame,
        windows: &'a [FaultWindow],
        name: fn(&FaultWindow) -> String,
        rows_max: usize,
    ) -> Option<FaultLanes<'a>> {
        let mut row_ends = vec![0.0; rows_max];
        let mut names = Vec::new();
        for window in windows {
            let text = name(window);
            let width = text.chars().count() as f64 * CHARACTER;
            let x = frame.x(window.start).min(frame.width - width);
            // At the right edge a name moves left, but it must still belong to its bar.
            if frame.x(window.start) - x > SHIFT_MAX {
                return None;
            }
            let row = row_ends.iter().position(|end| *end <= x)?;
            row_ends[row] = frame.x(window.end).max(x + width + 6.0);
            names.push(Name { text, x, row });
        }
        Some(FaultLanes { windows, rows: names.iter().map(|name| name.row).collect(), names })
    }

    fn by_kind(frame: &Frame, windows: &'a [FaultWindow]) -> FaultLanes<'a> {
        let kinds = Vec::from_iter(colours(windows).into_keys());
        let row = |window: &FaultWindow| kinds.partition_point(|kind| **kind < *window.kind);
        let names = kinds.iter().enumerate().map(|(row, kind)| {
            let count = windows.iter().filter(|window| window.kind == *kind).count();
            Name { text: format!("{kind} × {}", words::count(count as u64)), x: frame.left, row }
        });
        FaultLanes { windows, rows: windows.iter().map(row).collect(), names: names.collect() }
    }

    /// The room that the lanes need above the plot.
    pub(super) fn height(&self) -> f64 {
        self.rows.iter().max().map_or(0.0, |last| ROW * (last + 1) as f64) + 6.0
    }

    /// Draws the lanes. The shaded areas reach down to the bottom of `frame`.
    pub(super) fn draw(&self, frame: &Frame) -> Markup {
        let colours = colours(self.windows);
        html! {
            @for row in 0..self.rows.iter().max().map_or(0, |last| last + 1) {
                path.grid d={ "M" (px(frame.left)) " " (px(ROW * row as f64 + 17.0)) "H" (px(frame.right)) } {}
            }
            @for (window, row) in self.windows.iter().zip(&self.rows) {
                @let x = frame.x(window.start);
                @let width = px((frame.x(window.end) - x).max(1.0));
                @let y = ROW * *row as f64 + 15.0;
                @let is_uncertain = window.outcome == FaultOutcome::Indeterminate;
                g class={ "fault k" (colours[window.kind.as_str()]) @if is_uncertain { " uncertain" } } {
                    title { (fault_title(window)) }
                    rect.shade x=(px(x)) y=(px(y)) width=(width) height=(px(frame.bottom - y)) {}
                    path.span d={ "M" (px(x)) " " (px(y + 2.0)) "h" (width) } {}
                }
            }
            @for name in &self.names {
                text.fault-name x=(px(name.x)) y=(px(ROW * name.row as f64 + 11.0)) { (name.text) }
            }
        }
    }
}
