//! The distribution of latency in each phase: histograms, and percentile curves as in Gil Tene's
//! HdrHistogram. In both, "not served" lies beyond the longest latency.

use std::fmt::Write as _;

use maud::{Markup, html};

use crate::html::plot::{Frame, LatencyScale, Size, colours, px};
use crate::metrics::{Measurement, Percentile, Phase, Row, ScheduledOperation};
use crate::numbers::FaultWindow;
use crate::words;

const BINS_PER_DECADE: usize = 10;
/// Points of a curve for each additional nine.
const POINTS: u32 = 60;
/// The percentiles with no nine, one nine, and so on.
const NINES: [&str; 6] = ["p0", "p90", "p99", "p99.9", "p99.99", "p99.999"];
/// Dash patterns, so that curves can be told apart without colours.
const DASHES: [&str; 7] = ["none", "6 3", "2 2", "8 3 2 3", "12 4", "4 4", "1 3"];
/// The minimum height of all histograms together, and (below) of each.
const HEIGHT_MIN: f64 = 250.0;
const HISTOGRAM_HEIGHT_MIN: f64 = 46.0;
/// The room for "not served": a column of the histograms, and a band above the curves.
const COLUMN: f64 = 76.0;
const BAND: f64 = 26.0;
/// The length of the bar in that column if no operation was served.
const METER: f64 = 64.0;

struct Distribution<'a> {
    row: &'a Row,
    /// The latencies of the served operations, in ascending order.
    served: Vec<u64>,
    class: String,
    dashes: &'static str,
}

impl Distribution<'_> {
    /// The number of nines of the highest percentile that has enough samples: 2 from 100 operations.
    fn nines(&self) -> u32 {
        self.row.due.max(1).ilog10().min(NINES.len() as u32 - 1)
    }

    fn has_curve(&self) -> bool {
        self.row.latency.get(Percentile::P90).is_some()
    }
}

/// Both metrics, side by side, for these rows.
pub(super) fn figures(
    measurement: &Measurement<'_>,
    rows: &[&Row],
    faults: &[FaultWindow],
) -> Markup {
    let colours = colours(faults);
    let all = Vec::from_iter(rows.iter().zip(DASHES.iter().cycle()).map(|(row, dashes)| {
        let mut served = Vec::from_iter(
            measurement.in_scope(&row.scope).filter_map(ScheduledOperation::latency),
        );
        served.sort_unstable();
        let class = match &row.scope.phase {
            Phase::All | Phase::UnderFault => "whole".to_owned(),
            Phase::Quiet => "quiet".to_owned(),
            Phase::Recovery => "recovering".to_owned(),
            Phase::Fault(kind) => format!("k{}", colours.get(kind.as_str()).unwrap_or(&0)),
        };
        Distribution { row, served, class, dashes }
    }));
    let extremes = all.iter().flat_map(|it| [it.served.first(), it.served.last()]);
    let scale = LatencyScale::covering(extremes.flatten().copied());
    let height = HEIGHT_MIN.max(HISTOGRAM_HEIGHT_MIN * all.len() as f64);
    html! {
        div.columns {
            figure #histogram {
                figcaption { "Latency histogram of each phase, and the share that failed or timed out" }
                @for size in [Size::Half, Size::Narrow] { (histograms(&all, scale, size, height)) }
            }
            figure #percentiles {
                figcaption { "Latency percentiles of each phase, up to the highest that its number of \
                     operations supports" }
                (curves(&all, scale, Size::Half, height - 30.0))
                (curves(&all, scale, Size::Narrow, HEIGHT_MIN))
                p.legend { @for distribution in &all { (key(distribution)) } }
            }
        }
    }
}

fn key(distribution: &Distribution<'_>) -> Markup {
    let Distribution { row, class, dashes, .. } = distribution;
    html! {
        @if distribution.has_curve() {
            span.curve-key {
                svg viewBox="0 0 26 6" aria-hidden="true" {
                    path class={ "percentile " (class) } d="M0 3h26" stroke-dasharray=(dashes) {}
                }
                (row.scope.phase.label())
            }
        } @else {
            span.muted { (row.scope.phase.label()) ": too few operations" }
        }
    }
}

fn histograms(all: &[Distribution<'_>], scale: LatencyScale, size: Size, height: f64) -> Markup {
    let frame = Frame::new(size).panel(0.0, height);
    let frame = Frame { left: 20.0, right: frame.width - COLUMN - 8.0, ..frame };
    let each = height / all.len() as f64;
    let labels_max = if size == Size::Narrow { 5 } else { 9 };
    let body = html! {
        @for (share, label) in scale.ticks().step_by(scale.decades().div_ceil(labels_max)) {
            path.grid d={ "M" (px(frame.x_at_fraction(share))) " 0V" (px(height)) } {}
            (frame.tick(frame.x_at_fraction(share), &label))
        }
        text.unserved x=(px(frame.width)) y=(px(height + 18.0)) text-anchor="end" { "not served" }
        @for (position, distribution) in all.iter().enumerate() {
            (histogram(&frame.panel(each * position as f64 + 21.0, each - 21.0), distribution, scale))
        }
    };
    frame.chart("Histograms of latency; the table below has the numbers", body)
}

fn histogram(frame: &Frame, distribution: &Distribution<'_>, scale: LatencyScale) -> Markup {
    let Distribution { row, served, class, .. } = distribution;
    let bins = scale.decades() * BINS_PER_DECADE;
    let bin_of = |latency: u64| ((scale.position_of(latency) * bins as f64) as usize).min(bins - 1);
    let below = |bin: usize| served.partition_point(|latency| bin_of(*latency) < bin) as u64;
    let counts = Vec::from_iter((0..bins).map(|bin| below(bin + 1) - below(bin)));
    let unserved = row.due - row.served;
    let highest = counts.iter().copied().fold(1, u64::max);
    let width = (frame.right - frame.left) / bins as f64 - 0.8;
    let bar = |x: f64, count: u64| {
        // A single outlier stays visible.
        let top = frame.y(count as f64 / highest as f64).min(frame.bottom - 2.0);
        html! {
            @if count > 0 {
                rect x=(px(x)) y=(px(top)) width=(px(width)) height=(px(frame.bottom - top)) {
                    title { (words::format_count(count, "operation")) }
                }
            }
        }
    };
    html! {
        (frame.heading(&row.scope.phase.label()))
        g class={ "bins " (class) } {
            @for (bin, count) in counts.iter().enumerate() { (bar(frame.x_at_fraction(bin as f64 / bins as f64), *count)) }
        }
        @if unserved > 0 {
            @let length = (METER * unserved as f64 / row.due as f64).max(2.0);
            g.unserved { rect x=(px(frame.width - METER)) y=(px(frame.bottom - 7.0)) width=(px(length)) height="7" {} }
        }
        text.unserved[unserved > 0] x=(px(frame.width)) y=(px(frame.bottom - 11.0)) text-anchor="end" {
            (words::format_percent(unserved, row.due))
        }
        path.axis d={ "M" (px(frame.left)) " " (px(frame.bottom)) "H" (px(frame.right)) "m20 0H" (px(frame.width)) } {}
    }
}

fn curves(all: &[Distribution<'_>], scale: LatencyScale, size: Size, height: f64) -> Markup {
    let frame = Frame::new(size).panel(BAND + 10.0, height - BAND - 10.0);
    let frame = Frame { right: frame.width - 24.0, ..frame };
    let nines = all.iter().map(Distribution::nines).fold(1, u32::max);
    let x = |nine: f64| frame.x_at_fraction(nine / f64::from(nines));
    // Each curve has a level of its own in the band, so that it covers no other curve.
    let path = |distribution: &Distribution<'_>, position: usize| {
        let in_band = BAND * (position + 1) as f64 / (all.len() + 1) as f64;
        let mut path = String::from("M");
        for point in 0..=distribution.nines() * POINTS {
            let nine = f64::from(point) / f64::from(POINTS);
            let due = distribution.row.due;
            let rank = (due - (due as f64 / 10f64.powf(nine)) as u64).max(1);
            let latency = distribution.served.get(rank as usize - 1);
            let y = latency.map_or(in_band, |latency| frame.y(scale.position_of(*latency)));
            let _ = write!(path, " {} {}", px(x(nine)), px(y));
        }
        path
    };
    let body = html! {
        rect.band x=(px(frame.left)) width=(px(frame.right - frame.left)) height=(BAND) {}
        @for (word, y) in [("not", 11), ("served", 23)] {
            text.unserved x=(px(frame.left - 8.0)) y=(y) text-anchor="end" { (word) }
        }
        (scale.vertical_axis(&frame))
        (frame.tick(x(std::f64::consts::LOG10_2), "p50"))
        @for nine in 1..=nines { (frame.tick(x(nine.into()), NINES[nine as usize])) }
        @for (position, distribution) in all.iter().enumerate().filter(|(_, it)| it.has_curve()) {
            path class={ "percentile " (distribution.class) } d=(path(distribution, position)) stroke-dasharray=(distribution.dashes) {
                title { (distribution.row.scope.phase.label()) }
            }
        }
    };
    frame.chart("Percentiles of latency; the table below has the numbers", body)
}
