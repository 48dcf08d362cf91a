//! Every operation that was sent, as a mark at its due time and its latency.
//!
//! Operations of one series that fall on the same spot share a mark. So the size of the drawing does
//! not grow with the run, and no outlier is lost, as it would be in a sample.

use std::fmt::Write as _;

use maud::{Markup, html};

use crate::html::plot::{Frame, LatencyScale};
use crate::metrics::{Outcome, ScheduledOperation};

/// Beyond this number of operations, a spot is two pixels wide.
const FINE_MAX: usize = 50_000;

/// The operations that have the same mark. A later series is drawn over an earlier series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Series {
    Refused,
    Read,
    Write,
    Failed,
    Unknown,
}

impl Series {
    pub(super) const ALL: [Series; 5] =
        [Series::Refused, Series::Read, Series::Write, Series::Failed, Series::Unknown];

    /// None for an operation that was never sent.
    pub(super) fn of(operation: &ScheduledOperation<'_>) -> Option<Series> {
        match operation.outcome {
            Outcome::Ok if operation.is_write => Some(Series::Write),
            Outcome::Ok => Some(Series::Read),
            Outcome::Refused => Some(Series::Refused),
            Outcome::Failed => Some(Series::Failed),
            Outcome::Unknown => Some(Series::Unknown),
            Outcome::Dropped => None,
        }
    }

    pub(super) fn class(self) -> &'static str {
        match self {
            Series::Read => "read",
            Series::Write => "write",
            Series::Refused => "refused",
            Series::Failed => "failed",
            Series::Unknown => "unsure",
        }
    }

    /// The legend entry of the series: its mark and its name.
    pub(super) fn legend(self) -> Markup {
        match self {
            Series::Read => html! { b { "●" } " read" },
            Series::Write => html! { b { "●" } " write" },
            Series::Refused => html! { b { "●" } " correct “no”" },
            Series::Failed => html! { b { "×" } " failed" },
            Series::Unknown => html! { b { "+" } " unknown" },
        }
    }

    /// The path of its mark around the current point; none for a dot.
    fn shape(self) -> Option<&'static str> {
        match self {
            Series::Read | Series::Write | Series::Refused => None,
            Series::Failed => Some("m-2-2 4 4m0-4-4 4"),
            Series::Unknown => Some("m-3 0h6m-3-3v6"),
        }
    }
}

/// The spots of a chart on which operations of one series lie.
struct Spots {
    series: Series,
    /// The side of a spot in pixels.
    side: usize,
    columns: usize,
    is_taken: Vec<bool>,
}

impl Spots {
    fn new(series: Series, frame: &Frame, operations: usize) -> Spots {
        let dot = if operations > FINE_MAX { 2 } else { 1 };
        let side = if series.shape().is_some() { 2 * dot + 1 } else { dot };
        let columns = frame.width as usize / side + 1;
        let rows = frame.bottom as usize / side + 1;
        Spots { series, side, columns, is_taken: vec![false; columns * rows] }
    }

    fn take(&mut self, x: f64, y: f64) {
        self.is_taken[y as usize / self.side * self.columns + x as usize / self.side] = true;
    }

    /// Adjacent dots become one line.
    fn path(&self) -> String {
        let shape = self.series.shape();
        let mut path = String::new();
        for (row, spots) in self.is_taken.chunks(self.columns).enumerate() {
            let y = row * self.side + self.side / 2;
            let mut x = self.side / 2;
            for run in spots.chunk_by(|left, right| left == right && shape.is_none()) {
                if run[0] {
                    let _ = match shape {
                        Some(shape) => write!(path, "M{x} {y}{shape}"),
                        None => write!(path, "M{x} {y}h{}", (run.len() - 1) * self.side),
                    };
                }
                x += run.len() * self.side;
            }
        }
        path
    }
}

/// An operation that was not served is drawn at the time for which its client waited.
pub(super) fn draw(
    frame: &Frame,
    scale: LatencyScale,
    operations: &[ScheduledOperation<'_>],
) -> Markup {
    let mut all = Series::ALL.map(|series| Spots::new(series, frame, operations.len()));
    for operation in operations {
        if let Some(series) = Series::of(operation) {
            all[series as usize]
                .take(frame.x(operation.due), frame.y(scale.position_of(operation.waited)));
        }
    }
    html! {
        (scale.vertical_axis(frame))
        @for spots in &all { path class={ "marks " (spots.series.class()) } d=(spots.path()) {} }
    }
}
