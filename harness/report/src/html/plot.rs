//! Common parts of all charts: the frame, the axes, and the colours and labels of faults.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use record::FaultOutcome;

use crate::numbers::FaultWindow;
use crate::words;

/// Each chart is drawn for two sizes of screens, so that its text is legible on both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    Wide,
    /// One of two columns of a wide screen.
    Half,
    Narrow,
}

impl Size {
    pub(crate) const BOTH: [Size; 2] = [Size::Wide, Size::Narrow];

    pub(crate) fn class(self) -> &'static str {
        match self {
            Size::Wide | Size::Half => "wide",
            Size::Narrow => "narrow",
        }
    }

    pub(crate) fn width(self) -> f64 {
        match self {
            Size::Wide => 1160.0,
            Size::Half => 560.0,
            Size::Narrow => 332.0,
        }
    }
}

/// The geometry of one panel of a chart.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Frame {
    pub(crate) size: Size,
    pub(crate) width: f64,
    pub(crate) left: f64,
    pub(crate) right: f64,
    pub(crate) top: f64,
    pub(crate) bottom: f64,
    pub(crate) from: u64,
    pub(crate) to: u64,
}

pub(crate) const STRIP_ROW: f64 = 19.0;
/// Top of the first row of the strip.
pub(crate) const STRIP_TOP: f64 = 4.0;
pub(crate) const STRIP_BAR: f64 = STRIP_ROW - 4.0;
/// The usual width of a character in a chart.
pub(crate) const CHARACTER: f64 = 6.2;

impl Frame {
    /// A frame without a height or a time.
    pub(crate) fn new(size: Size) -> Frame {
        let width = size.width();
        Frame { size, width, left: 52.0, right: width - 4.0, top: 0.0, bottom: 0.0, from: 0, to: 1 }
    }

    /// This frame with a time axis from `from` to `to`.
    pub(crate) fn with_time_range(self, from: u64, to: u64) -> Frame {
        Frame { from, to: to.max(from + 1), ..self }
    }

    /// A panel on the same horizontal axis.
    pub(crate) fn panel(self, top: f64, height: f64) -> Frame {
        Frame { top, bottom: top + height, ..self }
    }

    /// The chart whose lowest panel this is. `label` is for screen readers.
    pub(crate) fn chart(&self, label: &str, body: Markup) -> Markup {
        html! {
            svg class={ "chart " (self.size.class()) } role="img" aria-label=(label)
                viewBox={ "0 0 " (px(self.width)) " " (px(self.bottom + 24.0)) } { (body) }
        }
    }

    pub(crate) fn heading(&self, text: &str) -> Markup {
        html! { text.heading x=(px(self.left)) y=(px(self.top - 5.0)) { (text) } }
    }

    pub(crate) fn x(&self, time: u64) -> f64 {
        let time = time.clamp(self.from, self.to);
        self.x_at_fraction((time - self.from) as f64 / (self.to - self.from) as f64)
    }

    /// Horizontal position: 0 is the left edge of the plot, 1 the right edge.
    pub(crate) fn x_at_fraction(&self, share: f64) -> f64 {
        self.left + share * (self.right - self.left)
    }

    /// Vertical position: 0 is the bottom of the plot, 1 the top.
    pub(crate) fn y(&self, share: f64) -> f64 {
        self.bottom - share.clamp(0.0, 1.0) * (self.bottom - self.top)
    }

    /// Ticks and labels of the time axis, in seconds since the run began.
    pub(crate) fn time_axis(&self) -> Markup {
        let ticks = if self.size == Size::Wide { 13 } else { 7 };
        let step = nice_step((self.to - self.from) as f64 / 1e9, ticks);
        let first = (self.from as f64 / 1e9 / step).ceil() as u64;
        let last = (self.to as f64 / 1e9 / step).floor() as u64;
        html! {
            line.axis x1=(px(self.left)) x2=(px(self.right)) y1=(px(self.bottom)) y2=(px(self.bottom)) {}
            @for tick in first..=last {
                @let seconds = tick as f64 * step;
                (self.tick(self.x((seconds * 1e9) as u64), &format!("{} s", format_number(seconds))))
            }
        }
    }

    /// A tick below the plot, with its label.
    pub(crate) fn tick(&self, x: f64, label: &str) -> Markup {
        let middle = x.min(self.width - label.len() as f64 * CHARACTER / 2.0 - 1.0);
        html! {
            path.axis d={ "M" (px(x)) " " (px(self.bottom)) "v4" } {}
            text x=(px(middle)) y=(px(self.bottom + 18.0)) text-anchor="middle" { (label) }
        }
    }

    /// A horizontal line with its label on the left.
    pub(crate) fn grid_line(&self, share: f64, label: &str) -> Markup {
        let y = self.y(share);
        html! {
            line.grid x1=(px(self.left)) x2=(px(self.right)) y1=(px(y)) y2=(px(y)) {}
            text x=(px(self.left - 8.0)) y=(px(y + 4.0)) text-anchor="end" { (label) }
        }
    }
}

/// A logarithmic axis of latency, from one power of ten to another. Latencies below a microsecond lie
/// at its start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LatencyScale {
    low: u32,
    high: u32,
}

impl LatencyScale {
    pub(crate) fn covering(latencies: impl Iterator<Item = u64> + Clone) -> LatencyScale {
        let power = |latency: Option<u64>| latency.unwrap_or(1_000_000).max(1_000).ilog10();
        LatencyScale { low: power(latencies.clone().min()), high: power(latencies.max()) + 1 }
    }

    pub(crate) fn decades(self) -> usize {
        (self.high - self.low) as usize
    }

    /// The position of a latency, from 0 to 1.
    pub(crate) fn position_of(self, latency: u64) -> f64 {
        ((latency as f64).log10() - f64::from(self.low)).max(0.0) / self.decades() as f64
    }

    /// The position and the label of each power of ten.
    pub(crate) fn ticks(self) -> impl Iterator<Item = (f64, String)> {
        let latencies = (self.low..=self.high).map(|power| 10u64.saturating_pow(power));
        latencies.map(move |latency| (self.position_of(latency), words::duration(latency)))
    }

    /// The scale as the vertical axis of a panel.
    pub(crate) fn vertical_axis(self, frame: &Frame) -> Markup {
        html! { @for (share, label) in self.ticks() { (frame.grid_line(share, &label)) } }
    }
}

/// `Fault 3: partition: majorities-ring, 12.00 s to 17.03 s`
pub(crate) fn fault_title(window: &FaultWindow) -> String {
    let doubt = match window.outcome {
        FaultOutcome::Indeterminate => ", not surely",
        FaultOutcome::Installed | FaultOutcome::Skipped => "",
    };
    format!(
        "Fault {}: {}, {} to {}{doubt}",
        window.index,
        window.description,
        words::format_time(window.start),
        words::format_time(window.end)
    )
}

/// `kill 3`: the kind, and the number in the table of faults.
pub(crate) fn fault_label(window: &FaultWindow) -> String {
    format!("{} {}", window.kind, window.index)
}

/// The form of the labels of all faults in one chart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Labels {
    /// `kill 3`
    Full,
    /// `#3`
    Numbers,
}

impl Labels {
    /// Full labels, unless a bar has room only for its number. `width` is that of a fault's bar.
    pub(crate) fn of(strip: &FaultStrip, width: impl Fn(&FaultWindow) -> f64) -> Labels {
        let is_tight = |Placed { window, .. }: &Placed| {
            let fits = |labels: Labels| labels.label_if_fits(window, width(window)).is_some();
            fits(Labels::Numbers) && !fits(Labels::Full)
        };
        if strip.placed.iter().any(is_tight) { Labels::Numbers } else { Labels::Full }
    }

    /// The label of a fault, if its bar has room for it.
    pub(crate) fn label_if_fits(self, window: &FaultWindow, width: f64) -> Option<String> {
        let label = match self {
            Labels::Full => fault_label(window),
            Labels::Numbers => format!("#{}", window.index),
        };
        (label.chars().count() as f64 * CHARACTER + 4.0 <= width).then_some(label)
    }
}

/// Faults in rows, so that those that overlap in time do not cover each other.
#[derive(Debug, Clone)]
pub(crate) struct FaultStrip {
    pub(crate) placed: Vec<Placed>,
    pub(crate) rows: usize,
}

impl FaultStrip {
    /// Height of the strip above a plot.
    pub(crate) fn height(&self) -> f64 {
        2.0 * STRIP_TOP + STRIP_ROW * self.rows as f64
    }
}

impl Placed {
    /// Top of the fault's bar.
    pub(crate) fn y(&self) -> f64 {
        STRIP_TOP + STRIP_ROW * self.row as f64
    }
}

/// A fault in a row of the strip.
#[derive(Debug, Clone)]
pub(crate) struct Placed {
    pub(crate) window: FaultWindow,
    pub(crate) row: usize,
    /// Colour class of the fault's kind. Labels name the kind too.
    pub(crate) colour: usize,
}

impl FaultStrip {
    /// All faults.
    pub(crate) fn new(windows: &[FaultWindow]) -> FaultStrip {
        FaultStrip::between(windows, 0, u64::MAX)
    }

    /// The faults in force between two times; kinds keep their colours.
    pub(crate) fn between(windows: &[FaultWindow], from: u64, to: u64) -> FaultStrip {
        let colours = colours(windows);
        let mut row_ends: Vec<u64> = Vec::new();
        let placed: Vec<Placed> = windows
            .iter()
            .filter(|window| window.start <= to && window.end >= from)
            .map(|window| {
                let free = row_ends.iter().position(|&end| end <= window.start);
                let row = free.unwrap_or(row_ends.len());
                if row == row_ends.len() {
                    row_ends.push(0);
                }
                row_ends[row] = window.end;
                Placed { window: window.clone(), row, colour: colours[window.kind.as_str()] }
            })
            .collect();
        FaultStrip { placed, rows: row_ends.len() }
    }
}

/// Number of colours in the style sheet.
pub(crate) const COLOURS: usize = 6;

/// Assigns colours. A kind has the same colour in every report, unless another kind of the run
/// already uses it.
pub(crate) fn colours(windows: &[FaultWindow]) -> BTreeMap<&str, usize> {
    let place = |kind: &str| kind.bytes().map(usize::from).sum::<usize>() % COLOURS;
    let kinds: BTreeSet<(usize, &str)> =
        windows.iter().map(|window| (place(&window.kind), window.kind.as_str())).collect();
    let mut colours: BTreeMap<&str, usize> = BTreeMap::new();
    for (place, kind) in kinds {
        let is_free = |colour: &usize| colours.values().all(|taken| taken != colour);
        let free = (place..place + COLOURS).map(|it| it % COLOURS).find(is_free);
        colours.insert(kind, free.unwrap_or(place));
    }
    colours
}

/// Formats a coordinate with at most one decimal, to keep the page small.
pub(crate) fn px(value: f64) -> String {
    let text = format!("{value:.1}");
    text.strip_suffix(".0").map(str::to_owned).unwrap_or(text)
}

/// 1, 2 or 5 times a power of ten, for about `ticks` steps.
pub(crate) fn nice_step(length: f64, ticks: usize) -> f64 {
    let raw = (length / ticks as f64).max(1e-9);
    let power = 10f64.powf(raw.log10().floor());
    [1.0, 2.0, 5.0, 10.0]
        .into_iter()
        .map(|factor| factor * power)
        .find(|step| *step >= raw * 0.999)
        .unwrap_or(10.0 * power)
}

/// Formats a number without trailing zeros.
pub(crate) fn format_number(value: f64) -> String {
    if value >= 1000.0 {
        return words::count(value.round() as u64);
    }
    let text = format!("{value:.6}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(index: u64, start: u64, end: u64) -> FaultWindow {
        FaultWindow {
            index,
            kind: "kill".to_owned(),
            description: "kill n1".to_owned(),
            outcome: FaultOutcome::Installed,
            evidence: String::new(),
            start,
            end,
        }
    }

    #[test]
    fn overlapping_faults_get_rows_of_their_own() {
        let strip = FaultStrip::new(&[window(0, 0, 10), window(1, 5, 15), window(2, 10, 20)]);
        let rows: Vec<usize> = strip.placed.iter().map(|placed| placed.row).collect();
        assert_eq!(rows, [0, 1, 0]);
        assert_eq!(strip.rows, 2);
    }

    #[test]
    fn steps_are_one_two_or_five() {
        for (length, ticks, step) in [(60.0, 12, 5.0), (10.0, 5, 2.0), (0.05, 5, 0.01)] {
            assert!((nice_step(length, ticks) - step).abs() < 1e-9);
        }
    }

    #[test]
    fn the_labels_of_a_chart_have_one_form() {
        let labels = |widths: [u64; 3]| {
            let windows = [0, 1, 2].map(|index| window(index, 0, widths[index as usize]));
            let labels = Labels::of(&FaultStrip::new(&windows), |window| window.end as f64);
            windows
                .map(|window| labels.label_if_fits(&window, window.end as f64).unwrap_or_default())
        };
        assert_eq!(labels([100, 50, 8]), ["kill 0", "kill 1", ""]);
        assert_eq!(labels([100, 34, 20]), ["#0", "#1", "#2"]);
    }
}
