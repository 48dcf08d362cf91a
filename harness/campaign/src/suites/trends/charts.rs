//! The two kinds of small chart on the page of trends.

use maud::{Markup, html};

use crate::comparison::case_metrics::Distribution;
use crate::comparison::series::{Kind, MILLION, NOT_SERVED, Series};

const VIEW_BOX: &str = "0 0 330 132";
/// The edges of the plot within the view box.
const LEFT: u64 = 64;
const RIGHT: u64 = 322;
const TOP: u64 = 24;
const BOTTOM: u64 = 108;
/// The height at which "not served" is drawn, above the axis.
const ABOVE: u64 = 8;
/// The baseline of the labels below the plot.
const LABELS: u64 = 126;

/// The histogram has four bins for each factor of ten, from 10 µs to 10 s. The outer bins also hold
/// all values beyond them.
const BINS: u64 = 24;
const BINS_PER_DECADE: u64 = 4;
const LOWEST_NS: f64 = 1e4;
const BIN_WIDTH: u64 = 9;
/// The left edge of the bar of operations that were not served.
const UNSERVED_X: u64 = RIGHT - 2 * BIN_WIDTH;

/// The point of one suite run in a trend chart.
pub(super) struct Point<'a> {
    pub(super) night: &'a str,
    /// `None` if the suite run did not measure the metric.
    pub(super) series: Option<&'a Series>,
    pub(super) is_regression: bool,
    /// Whether a run of the case failed in the suite run.
    pub(super) has_failed: bool,
}

/// The first and the third quartile.
fn quartiles(series: &Series) -> [u64; 2] {
    let sorted = series.at_best();
    [1, 3].map(|quarter| sorted.get(sorted.len() * quarter / 4).copied().unwrap_or_default())
}

/// Draws the suite runs from left to right, on an axis that begins at zero.
pub(super) fn trend(metric: &str, kind: Kind, points: &[Point<'_>]) -> Markup {
    let all = || points.iter().filter_map(|point| point.series);
    let values = || all().flat_map(quartiles).chain(all().map(Series::median));
    let highest = values()
        .filter(|value| *value < NOT_SERVED)
        .max_by(|a, b| kind.value(*a).total_cmp(&kind.value(*b)));
    let y = |value: u64| match kind {
        Kind::Unserved => TOP + (BOTTOM - TOP) * value.min(MILLION) / MILLION,
        _ if value >= NOT_SERVED => ABOVE,
        _ => {
            BOTTOM
                - ((BOTTOM - TOP) as f64 * kind.value(value)
                    / kind.value(highest.unwrap_or_default().max(1))) as u64
        }
    };
    let [mut line, mut dots, mut bars, mut crosses, mut squares] = [const { String::new() }; 5];
    for (position, point) in (0..).zip(points) {
        let Some(series) = point.series else { continue };
        let x = LEFT + (RIGHT - LEFT) * (2 * position + 1) / (2 * points.len() as u64);
        let [low, high] = quartiles(series).map(y);
        let median = y(series.median());
        line += &format!("{x},{median} ");
        bars += &format!("M{x} {low}V{high}");
        if point.has_failed {
            squares += &format!("M{x} {median}m-6-6h12v12h-12z");
        }
        if point.is_regression {
            crosses += &format!("M{x} {median}m-4-4l8 8m0-8l-8 8");
        } else {
            dots += &format!("M{x} {median}h0");
        }
    }
    let top = if kind == Kind::Unserved { Some(0) } else { highest };
    html! {
        svg viewBox=(VIEW_BOX) role="img" aria-label={ "trend of " (metric) } {
            (axis(&top.map(|top| kind.text(top)).unwrap_or_default()))
            @if values().any(|value| value >= NOT_SERVED) { text x="0" y=(ABOVE + 4) { "not served" } }
            path.spread d=(bars) {}
            polyline.medians points=(line) {}
            path.failed d=(squares) {}
            path.nights d=(dots) {}
            path.crosses d=(crosses) {}
            @if let [first, _, ..] = points { text x=(LEFT) y=(LABELS) { (first.night) } }
            @if let Some(last) = points.last() { text x=(RIGHT) y=(LABELS) text-anchor="end" { (last.night) } }
        }
    }
}

fn axis(top: &str) -> Markup {
    html! {
        path.rules d=(format!("M{LEFT} {TOP}H{RIGHT}M{LEFT} {BOTTOM}H{RIGHT}")) {}
        text x=(LEFT - 6) y=(TOP + 4) text-anchor="end" { (top) }
        text x=(LEFT - 6) y=(BOTTOM + 4) text-anchor="end" { "0" }
    }
}

/// The share of the scheduled operations in each bin, and last the share that was not served.
fn shares(distribution: &Distribution) -> Vec<f64> {
    let Some(served) = distribution.served_latencies() else { return Vec::new() };
    let mut counts = vec![0; BINS as usize];
    for (latency, count) in served.counts() {
        let bin = (latency as f64 / LOWEST_NS).log10() * BINS_PER_DECADE as f64;
        counts[(bin as u64).min(BINS - 1) as usize] += count;
    }
    counts.push(distribution.due.saturating_sub(served.count()));
    counts.into_iter().map(|count| count as f64 / distribution.due.max(1) as f64).collect()
}

/// Draws `now` as bars, and `before` as their dashed outline.
pub(super) fn histogram(now: &Distribution, before: Option<&Distribution>) -> Markup {
    let now = shares(now);
    let before = before.map(shares).unwrap_or_default();
    let greatest = now.iter().chain(&before).copied().fold(0.01, f64::max);
    let bars = |shares: &[f64]| -> String {
        let bar = |(bin, share): (u64, &f64)| {
            let x = if bin == BINS { UNSERVED_X } else { LEFT + bin * BIN_WIDTH };
            let height = (share / greatest * (BOTTOM - TOP) as f64).ceil();
            format!("M{x} {BOTTOM}v-{height}h{}V{BOTTOM}", BIN_WIDTH - 1)
        };
        (0..).zip(shares).filter(|(_, share)| **share > 0.0).map(bar).collect()
    };
    html! {
        svg viewBox=(VIEW_BOX) role="img" aria-label="latency histogram" {
            (axis(&format!("{:.0} %", greatest * 100.0)))
            path.bins d=(bars(&now)) {}
            path.earlier-bins d=(bars(&before)) {}
            @for (decade, label) in [(1, "0.1 ms"), (3, "10 ms"), (5, "1 s")] {
                @let x = LEFT + decade * BINS_PER_DECADE * BIN_WIDTH;
                path.rules d=(format!("M{x} {BOTTOM}v5")) {}
                text x=(x) y=(LABELS) text-anchor="middle" { (label) }
            }
            text x=(RIGHT + 8) y=(LABELS) text-anchor="end" { "not served" }
        }
    }
}
