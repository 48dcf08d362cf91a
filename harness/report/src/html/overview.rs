//! The run at a glance: one chart with faults, latency, load and leader, and the main metrics.

use std::fmt::Write as _;
use std::ops::Range;

use maud::{Markup, html};

use crate::html::fault_lanes::FaultLanes;
use crate::html::plot::{Frame, LatencyScale, Size, format_number, nice_step, px};
use crate::html::scatter::{self, Series};
use crate::html::{ReportInput, roles};
use crate::metrics::{
    FaultMetrics, Measurement, Metrics, Operations, Outage, Outcome, Percentile, Phase, Scope,
};
use crate::words;

/// The room for the heading of a panel.
const HEADING: f64 = 22.0;
const LOAD_HEIGHT: f64 = 52.0;
/// The classes of the layers of the load, from the bottom.
const LAYERS: [&str; 3] = ["unserved", "dropped", "served"];
/// A bar of the load is at least this many pixels wide. Below: its minimum average number of operations.
const BAR_WIDTH_MIN: f64 = 3.0;
const BAR_OPERATIONS_MIN: usize = 20;

/// The chart with its legend. `violation` is the time of the first counterexample.
pub(super) fn chart(
    input: &ReportInput<'_>,
    measurement: &Measurement<'_>,
    violation: Option<Range<u64>>,
    size: Size,
) -> Markup {
    let operations = &measurement.operations;
    if input.events.is_empty() {
        return html! { p { "No operation ran." } };
    }
    let sent = operations.iter().filter(|operation| operation.outcome != Outcome::Dropped);
    let scale = LatencyScale::covering(sent.map(|operation| operation.waited));
    let occurs = |series: Option<Series>| operations.iter().any(|it| Series::of(it) == series);
    let chart = Chart { input, measurement, violation, scale };
    html! {
        figure.overview {
            @for size in [size, Size::Narrow] { (chart.draw(size)) }
            p.legend {
                @for series in Series::ALL.into_iter().filter(|series| occurs(Some(*series))) {
                    label class=(series.class()) title="Show or hide" {
                        input type="checkbox" checked; (series.legend())
                    }
                }
                span.load-keys {
                    span.key.served { "successful" } span.key.unserved { "failed or timed out" }
                    @if occurs(None) { span.key.dropped { "never sent" } }
                }
            }
        }
    }
}

struct Chart<'a> {
    input: &'a ReportInput<'a>,
    measurement: &'a Measurement<'a>,
    violation: Option<Range<u64>>,
    scale: LatencyScale,
}

impl Chart<'_> {
    fn draw(&self, size: Size) -> Markup {
        let ReportInput { facts, results, .. } = self.input;
        // The final reads and the last fault can come after the load.
        let later = results.fault_windows.iter().map(|window| window.end);
        let later = later.chain(self.violation.as_ref().map(|span| span.end));
        let end = later.fold(self.measurement.metrics.load_end, u64::max);
        let frame = Frame::new(size).with_time_range(facts.workload_start, end);
        let faults = FaultLanes::new(&frame, &results.fault_windows);
        let height = if size == Size::Wide { 190.0 } else { 160.0 };
        let latency = frame.panel(faults.height() + HEADING - 6.0, height);
        let load = frame.panel(latency.bottom + HEADING, LOAD_HEIGHT);
        let lane = frame.panel(load.bottom + 6.0, roles::LANE);
        let leaders = roles::leader_lane(&lane, &facts.roles);
        let last = if leaders.is_some() { &lane } else { &load };
        let body = html! {
            (faults.draw(last))
            (latency.heading("Latency of each operation"))
            (scatter::draw(&latency, self.scale, &self.measurement.operations))
            (load.heading(&format!("Operations {} per second", counted_as(&self.measurement.metrics))))
            (self.load(&load))
            (leaders.unwrap_or_default())
            @if let Some(span) = &self.violation { (violation_mark(&latency, span)) }
            (last.time_axis())
        };
        last.chart("Faults, latency, load and leader over time", body)
    }

    /// Stacked bars of the scheduled operations.
    fn load(&self, frame: &Frame) -> Markup {
        let Measurement { operations, metrics, .. } = self.measurement;
        let width = frame.x(metrics.load_end) - frame.left;
        let count =
            ((width / BAR_WIDTH_MIN) as usize).min(operations.len() / BAR_OPERATIONS_MIN).max(1);
        let interval = metrics.load_end.saturating_sub(frame.from).div_ceil(count as u64).max(1);
        let mut bars = vec![[0.0; LAYERS.len()]; count];
        for operation in operations {
            let layer = match operation.outcome {
                Outcome::Ok | Outcome::Refused => 2,
                Outcome::Failed | Outcome::Unknown => 0,
                Outcome::Dropped => 1,
            };
            let bar = (operation.due.saturating_sub(frame.from) / interval) as usize;
            bars[bar.min(count - 1)][layer] += operation.count as f64 * 1e9 / interval as f64;
        }
        let peak = bars.iter().map(|rates| rates.iter().sum()).fold(1.0, f64::max);
        let step = nice_step(peak, 5);
        let top = (peak / step).ceil() * step;
        let edge = |bar: usize| px(frame.left + width * bar as f64 / count as f64);
        let level = |rates: &[f64]| px(frame.y(rates.iter().sum::<f64>() / top));
        let path = |layer: usize| {
            let mut path = String::new();
            for (bar, rates) in bars.iter().enumerate().filter(|(_, rates)| rates[layer] > 0.0) {
                let (low, high) = (level(&rates[..layer]), level(&rates[..=layer]));
                let _ = write!(path, "M{} {low}V{high}H{}V{low}z", edge(bar), edge(bar + 1));
            }
            path
        };
        html! {
            (frame.grid_line(0.0, "0")) (frame.grid_line(1.0, &format_number(top)))
            @for (layer, class) in LAYERS.iter().enumerate() {
                path class={ "load " (class) } d=(path(layer)) {}
            }
        }
    }
}

/// "scheduled", or "sent" if reads and writes lack the dropped operations, as in a run of an earlier release.
fn counted_as(metrics: &Metrics) -> &'static str {
    let due = |operations: Operations| {
        metrics.row(&Scope::new(Phase::All, operations)).map_or(0, |row| row.due)
    };
    if due(Operations::Reads) + due(Operations::Writes) < due(Operations::All) {
        "sent"
    } else {
        "scheduled"
    }
}

fn violation_mark(frame: &Frame, span: &Range<u64>) -> Markup {
    let (left, right) = (frame.x(span.start) - 1.0, frame.x(span.end) + 1.0);
    let is_late = left > frame.width / 2.0;
    html! {
        g.violation {
            rect x=(px(left)) y=(px(frame.top)) width=(px(right - left)) height=(px(frame.bottom - frame.top)) {}
            text x=(px(if is_late { left - 5.0 } else { left + 7.0 })) y=(px(frame.top + 13.0))
                text-anchor=[is_late.then_some("end")] { "counterexample" }
        }
    }
}

/// The main metrics, and how to read the chart. A metric that the run lacks is left out.
pub(super) fn main_metrics(metrics: &Metrics) -> Markup {
    let Some(whole) = metrics.row(&Scope::default()) else { return html! {} };
    let of_class = |operations| metrics.row(&Scope::new(Phase::All, operations));
    html! {
        dl.tiles {
            @for row in [Operations::Reads, Operations::Writes].into_iter().filter_map(of_class) {
                div {
                    dt { "Successful " (row.scope.operations) }
                    dd { (words::format_percent(row.served, row.due)) small { "of " (words::count(row.due)) " " (counted_as(metrics)) } }
                }
            }
            @for percentile in [Percentile::P50, Percentile::P99] {
                @if let Some(latency) = whole.served_latency.get(percentile) {
                    div {
                        dt { "Latency " (percentile) }
                        dd { (latency) small { "of successful operations" } }
                    }
                }
            }
            div {
                dt { "Failed or timed out" }
                dd { (words::format_percent(whole.due - whole.served, whole.due)) small { "of all operations" } }
            }
            (longest("Longest write outage", metrics, metrics.write_outage, |fault| fault.write_outage))
            (longest("Longest failover", metrics, metrics.longest_failover(), |fault| fault.failover))
            (longest("Longest recovery", metrics, metrics.longest_recovery(), |fault| fault.recovery))
        }
        p.note {
            @if let Some(majority) = metrics.at_majority(Operations::All) {
                "A node that a fault has cut off cannot answer its clients. Of the operations that were \
                sent to a healthy majority, " strong { (words::format_percent(majority.served, majority.due)) } " succeeded. "
            }
            "The chart shows each operation at its scheduled time. For an operation that failed or timed \
            out, × and + show how long the client waited."
        }
    }
}

/// An outage, with a link to the fault that has it as its `metric`.
fn longest(
    name: &str,
    metrics: &Metrics,
    outage: Option<Outage>,
    metric: fn(&FaultMetrics) -> Option<Outage>,
) -> Markup {
    let fault = metrics.faults.iter().find(|fault| metric(fault) == outage);
    html! {
        @if let Some(outage) = outage {
            div { dt { (name) } dd {
                @if outage.is_lower_bound() { span.bound { "at least " } }
                (words::duration(outage.time)) small {
                    @if let Some(fault) = fault { (super::faults::link(fault)) } @else { "from " (words::format_time(outage.start)) }
                }
            } }
        }
    }
}
