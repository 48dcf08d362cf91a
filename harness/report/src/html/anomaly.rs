//! Anomalies, drawn and explained: a cycle of transactions, or the operations that show the
//! anomaly.

use maud::{Markup, html};
use workloads::checker::{Anomaly, DependencyEdge};

use crate::html::lanes::{self, Lanes};
use crate::html::plot::{Size, px};
use crate::numbers::FaultWindow;
use crate::words;

/// Left edge of the boxes. The edge that closes the cycle is drawn on their left.
const LEFT: f64 = 56.0;
const BOX: f64 = 34.0;
/// Most operations that are drawn as bars.
const DRAWN_MAX: usize = 40;
/// Distance between two boxes, with room for the label of the edge.
const ROW: f64 = 96.0;
const TOP: f64 = 12.0;
/// The room for one character of a label.
const CHARACTER: f64 = 7.9;

/// The drawing of the cycle, or of the operations. `position` tells several drawings on a page apart.
pub(super) fn figure(
    anomaly: &Anomaly,
    faults: &[FaultWindow],
    position: usize,
    size: Size,
) -> Markup {
    html! {
        @if !anomaly.edges.is_empty() {
            figure {
                div.scroll tabindex="0" role="region" aria-label="cycle" { (cycle(anomaly, position, size)) }
                p.legend { span { "An arrow goes from an operation to one that must come after it." } }
            }
        }
        @else if !anomaly.operations.is_empty() && anomaly.operations.len() <= DRAWN_MAX {
            figure {
                (lanes::drawing(size, &Lanes {
                    id: &format!("anomaly-{position}"),
                    title: "The operations of the anomaly",
                    explanation: &anomaly.explanation,
                    operations: &anomaly.operations,
                    order: &[],
                    stuck: &anomaly.wrong,
                    faults,
                }))
                p.legend {
                    @if !anomaly.wrong.is_empty() {
                        span.key.stuck { "✕ contradicts the others" }
                    }
                    @if anomaly.operations.iter().any(|it| it.complete_time.is_none()) {
                        span.key.open { "open end: unknown outcome" }
                    }
                    span.muted { "Time goes to the right; distances are stretched where text needs room." }
                }
            }
        }
    }
}

/// Draws the operations as boxes from top to bottom, and the last edge back to the first box.
fn cycle(anomaly: &Anomaly, position: usize, size: Size) -> Markup {
    let edges = &anomaly.edges;
    let width = if size == Size::Half { size.width() } else { 720.0 };
    let characters = ((width - LEFT) / CHARACTER) as usize;
    let top = |row: usize| TOP + ROW * row as f64;
    let height = top(edges.len().saturating_sub(1)) + BOX + 44.0;
    let id = format!("anomaly-{position}");
    let x = LEFT + 24.0;
    html! {
        svg.chart.lanes.cycle viewBox={ "0 0 " (px(width)) " " (px(height)) }
            style={ "min-width:" (px(width * 0.7)) "px" }
            role="img" aria-labelledby={ (id) "-title " (id) "-desc" } {
            title id={ (id) "-title" } { "A cycle: each must come before the next" }
            desc id={ (id) "-desc" } { (anomaly.explanation.join(" ")) }
            @for (row, edge) in edges.iter().enumerate() {
                @let y = top(row);
                @let end = y + BOX;
                g class="op ok" {
                    title { (text(anomaly, edge.from)) }
                    rect.body x=(px(LEFT)) y=(px(y)) width=(px(width - LEFT - 4.0)) height=(px(BOX)) rx="4" {}
                    text.label x=(px(LEFT + 10.0)) y=(px(y + 22.0)) {
                        (words::shorten(&text(anomaly, edge.from), characters))
                    }
                }
                g.edge {
                    title { (edge.kind) ": " (edge.reason) }
                    @if row + 1 < edges.len() {
                        path d={ "M" (px(x)) " " (px(end)) "V" (px(end + ROW - BOX - 8.0)) } {}
                        path.head d={ "M" (px(x - 5.0)) " " (px(end + ROW - BOX - 9.0)) "h10l-5 9z" } {}
                    } @else {
                        path d={
                            "M" (px(x)) " " (px(end)) "v30H16V" (px(TOP + BOX / 2.0)) "H" (px(LEFT - 8.0))
                        } {}
                        path.head d={ "M" (px(LEFT - 9.0)) " " (px(TOP + BOX / 2.0 - 5.0)) "v10l9 -5z" } {}
                    }
                    text x=(px(x + 14.0)) y=(px(end + 22.0)) { (label(edge, characters)) }
                }
            }
        }
    }
}

fn label(edge: &DependencyEdge, characters: usize) -> String {
    words::shorten(&format!("{}: {}", edge.kind, edge.reason), characters)
}

fn text(anomaly: &Anomaly, operation: usize) -> String {
    anomaly.operations.get(operation).map_or_default(|it| format!("{}  {}", it.label, it.text))
}
