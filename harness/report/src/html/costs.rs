//! The costs of a run, and what each node used, on the time axis of the faults.

use std::collections::BTreeSet;

use maud::{Markup, html};
use record::NodeId;
use resources::Sample;

use super::ReportInput;
use super::fault_lanes::FaultLanes;
use super::plot::{COLOURS, Frame, Size, px};
use crate::metrics::{Cost, Measurement, Period};
use crate::words;

const PANELS: [(Cost, &str); 5] = [
    (Cost::Cpu, "CPU, as a share of one core"),
    (Cost::Memory, "Memory"),
    (Cost::Files, "Open files"),
    (Cost::Threads, "Threads"),
    (Cost::Data, "Data size"),
];
const HEADING: f64 = 26.0;
const HEIGHT: f64 = 54.0;
/// Dash patterns, so that the lines of the nodes can be told apart without colours.
const DASHES: [&str; 5] = ["none", "8 3", "2 3", "10 3 2 3", "4 6"];
/// Maximum number of points in a line. With more samples, each point shows the highest of several.
const POINTS_MAX: usize = 400;

struct Point {
    time: u64,
    value: f64,
}

pub(super) fn section(input: &ReportInput<'_>, measurement: &Measurement<'_>) -> Markup {
    let nodes =
        BTreeSet::from_iter(measurement.samples.iter().flat_map(|it| it.nodes.keys().copied()));
    if nodes.is_empty() {
        return html! {};
    }
    let has_faults = !measurement.metrics.faults.is_empty();
    html! {
        section #costs {
            h2 { "Costs" }
            dl.tiles {
                @for cost in Cost::ALL {
                    @if let Ok(value) = measurement.cost(cost, Period::Load) {
                        @let quiet = measurement.cost(cost, Period::Quiet).ok().filter(|_| has_faults);
                        div {
                            dt { (words::capitalise(&cost.to_string())) }
                            dd {
                                (cost.text(value))
                                @if cost.is_peak() {
                                    small { "peak of any node" }
                                } @else if let Some(quiet) = quiet {
                                    small { "without faults: " (cost.text(quiet)) }
                                }
                            }
                        }
                    }
                }
            }
            figure.overview {
                @for size in Size::BOTH { (chart(input, measurement, &nodes, size)) }
                p.legend {
                    @for &node in &nodes {
                        span { svg.used-key viewBox="0 0 30 8" aria-hidden="true" { (line(node, "0,4 30,4")) } " " (node) }
                    }
                }
            }
            p.note {
                "A cost per operation is the sum of all nodes, divided by the number of successful operations. "
                @if input.run.world == "sealed" { "In a simulated run, tracing adds to the CPU time. " }
                a href=(resources::FILE) { (resources::FILE) } " has the samples."
            }
        }
    }
}

fn chart(
    input: &ReportInput<'_>,
    measurement: &Measurement<'_>,
    nodes: &BTreeSet<NodeId>,
    size: Size,
) -> Markup {
    let windows = &input.results.fault_windows;
    let end = windows.iter().map(|window| window.end).fold(measurement.metrics.load_end, u64::max);
    let frame =
        Frame { left: 66.0, ..Frame::new(size) }.with_time_range(input.facts.workload_start, end);
    let faults = FaultLanes::new(&frame, windows);
    let place = |row: usize| {
        frame.panel(faults.height() + HEADING + (HEADING + HEIGHT) * row as f64, HEIGHT)
    };
    let samples = &measurement.samples
        [..measurement.samples.partition_point(|it| it.time < resources::next_sample(end))];
    let last = place(PANELS.len() - 1);
    let body = html! {
        (faults.draw(&last))
        @for (row, (cost, heading)) in PANELS.into_iter().enumerate() {
            (place(row).heading(heading))
            (panel(&place(row), cost, nodes, samples))
        }
        (last.time_axis())
    };
    last.chart("CPU, memory, open files, threads and data size of each node over time", body)
}

fn panel(frame: &Frame, cost: Cost, nodes: &BTreeSet<NodeId>, samples: &[Sample]) -> Markup {
    let lines = Vec::from_iter(nodes.iter().map(|&node| points(cost, node, samples)));
    let top = lines.iter().flatten().map(|point| point.value).fold(1.0, f64::max).ceil();
    let label = if cost == Cost::Cpu { format!("{top} %") } else { cost.text(top) };
    let text = |points: &[Point]| -> String {
        let groups = points.chunks(points.len().div_ceil(POINTS_MAX).max(1));
        let highest =
            groups.filter_map(|group| group.iter().max_by(|a, b| a.value.total_cmp(&b.value)));
        highest
            .map(|it| format!("{},{} ", px(frame.x(it.time)), px(frame.y(it.value / top))))
            .collect()
    };
    html! {
        (frame.grid_line(0.0, "0"))
        (frame.grid_line(1.0, &label))
        @for (&node, points) in nodes.iter().zip(&lines) { (line(node, &text(points))) }
    }
}

fn points(cost: Cost, node: NodeId, samples: &[Sample]) -> Vec<Point> {
    let point = |it: &Sample| {
        Some(Point { time: it.time, value: cost.reading(it.nodes.get(&node)?)? as f64 })
    };
    let points = Vec::from_iter(samples.iter().filter_map(point));
    let percent = |[from, to]: &[Point; 2]| Point {
        time: from.time.midpoint(to.time),
        value: 100.0 * (to.value - from.value) / to.time.saturating_sub(from.time).max(1) as f64,
    };
    if cost == Cost::Cpu { points.array_windows().map(percent).collect() } else { points }
}

fn line(node: NodeId, points: &str) -> Markup {
    let number = usize::from(node.0.saturating_sub(1));
    html! {
        polyline class={ "used k" (number % COLOURS) } stroke-dasharray=(DASHES[number % DASHES.len()]) points=(points) {
            title { (node) }
        }
    }
}
