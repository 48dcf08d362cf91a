//! The sections about the cause: the code at which faults fired, the difference between failing and passing branches,
//! and sequence diagrams of the nodes.

use maud::{Markup, html};

use crate::trace::{Contrast, LOSSES, Panel, Row, RowKind, Strike, Trace};
use crate::words;

/// Width of a node's lane in a diagram; narrower if there are many.
const LANE: (u32, u32) = (56, 30);
const MANY_LANES: u32 = 6;
/// Height of the drawing in a row.
const HEIGHT: u32 = 20;
/// Number of callers that stand beside an event.
const CALLERS: usize = 4;
/// Maximum length of a function's name, in characters.
const NAME_MAX: usize = 160;

/// Renders the sections.
pub fn cause(trace: &Trace) -> Markup {
    html! { (places(trace)) (course(trace)) }
}

/// The code at which faults fired, and the files that lost data.
fn places(trace: &Trace) -> Markup {
    html! {
        @if !trace.strikes.is_empty() {
            section #strikes {
                h2 { "Where the faults struck" }
                @for fault in &trace.strikes { (strike(fault)) }
            }
        }
        @if !trace.losses.is_empty() { section #losses { h2 { (LOSSES) } (events(&trace.losses)) } }
    }
}

/// The comparison of the branches, and the sequence diagrams.
fn course(trace: &Trace) -> Markup {
    html! {
        @if let Some(found) = &trace.contrast { (contrast(found)) }
        @if !trace.panels.is_empty() {
            section #diagrams {
                h2 { "What the nodes did" }
                p.note {
                    "Time runs downwards, and not to scale. ■ is an operation on a file, ● a log line, \
                     ◆ a fault; a dashed arrow never arrived."
                    @if trace.is_cut_short { " The run was too long to be recorded to its end." }
                }
                @for shown in &trace.panels { (panel(shown, trace.nodes)) }
            }
        }
    }
}

fn strike(Strike { fault, before, without }: &Strike) -> Markup {
    html! {
        h3 { (words::format_time(fault.time)) ": " (fault.text) }
        @if !fault.stack.is_empty() {
            p { "The stack of that thread, the innermost function first:" }
            ol.frames { @for name in &fault.stack { li { code { (words::shorten(name, NAME_MAX)) } } } }
        }
        @if !before.is_empty() {
            p { "Just before:" }
            (events(before))
        }
        @if let Some((outcome, next)) = without {
            p {
                "Without this fault the same run is " strong { (outcome) } "."
                @if !next.is_empty() { " There the node goes on:" }
            }
            (events(next))
        }
    }
}

fn contrast(contrast: &Contrast) -> Markup {
    html! {
        section #futures {
            h2 { "What sets the failing branches apart" }
            p {
                "Until " (words::format_time(contrast.moment)) " the violation could be avoided. These are \
                 the first functions and log lines after that moment that only one kind of future has."
            }
            @for (heading, rows) in contrast.lists() {
                h3 { (heading) }
                @if rows.is_empty() { p { "Nothing." } } @else { (events(rows)) }
            }
        }
    }
}

/// A list of events.
pub fn events(rows: &[Row]) -> Markup {
    html! {
        table.events { tbody { @for row in rows {
            tr { td.time { (words::format_time(row.time)) } td { "n" (row.node) } td { (text(row)) } }
        } } }
    }
}

fn text(row: &Row) -> Markup {
    html! {
        @if row.kind == RowKind::Call { code { (row.text) } } @else { (row.text) }
        @if !row.stack.is_empty() {
            div.callers { @for (position, name) in row.stack.iter().take(CALLERS).enumerate() {
                @if position == 0 { "in " } @else { " ‹ " }
                code { (words::shorten(name, NAME_MAX)) }
            } }
        }
    }
}

fn panel(panel: &Panel, nodes: u16) -> Markup {
    let lanes = u32::from(nodes) + 1;
    let lane = if lanes > MANY_LANES { LANE.1 } else { LANE.0 };
    let width = lanes * lane;
    let middle = |node: u16| u32::from(node) * lane + lane / 2;
    let style = format!("--lane: {lane}px; width: {width}px; min-width: {width}px");
    html! {
        h3 { (panel.title) }
        div.scroll tabindex="0" role="region" aria-label=(panel.title) { table.events.sequence {
            thead { tr {
                th { "time" }
                th { svg width=(width) height=(HEIGHT) role="img" aria-label="clients and nodes" {
                    @for node in 0..=nodes {
                        text x=(middle(node)) y="15" text-anchor="middle" {
                            @if node == 0 { "clients" } @else { "n" (node) }
                        }
                    }
                } }
                th { "event" }
            } }
            tbody { @for row in &panel.rows {
                tr.struck[row.kind == RowKind::Fault] {
                    td.time { (words::format_time(row.time)) }
                    td.lifelines style=(style) {
                        svg width=(width) height=(HEIGHT) aria-hidden="true" { (symbol(row, middle)) }
                    }
                    td { (text(row)) }
                }
            } }
        } }
        p.note { (panel.note) }
    }
}

fn symbol(row: &Row, middle: impl Fn(u16) -> u32) -> Markup {
    let x = middle(row.node);
    let y = HEIGHT / 2;
    match row.kind {
        RowKind::Message { to, is_lost } => {
            let end = middle(to);
            let back = if end > x { -7 } else { 7 };
            html! {
                path.arrow.lost[is_lost] d=(format!("M{x} {y}H{end}")) {}
                path.tip d=(format!("M{end} {y}l{back} -4v8z")) {}
            }
        }
        RowKind::File => html! { rect.file x=(x - 5) y=(y - 5) width="10" height="10" {} },
        RowKind::Fault => html! { path.hit d=(format!("M{x} {}l8 8l-8 8l-8 -8z", y - 8)) {} },
        RowKind::Log | RowKind::Call => html! { circle.line cx=(x) cy=(y) r="4.5" {} },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_node_stays_text() {
        let row = |kind| Row {
            time: 5,
            node: 1,
            kind,
            text: "<b>".to_owned(),
            stack: vec!["Vec<T>".to_owned()],
        };
        let rows = vec![row(RowKind::Log), row(RowKind::Message { to: 2, is_lost: true })];
        let panels = vec![Panel { title: "<i>".to_owned(), note: String::new(), rows }];
        let page = cause(&Trace { nodes: 2, panels, ..Trace::default() }).into_string();
        assert!(
            page.contains("&lt;b&gt;") && page.contains("Vec&lt;T&gt;") && !page.contains("<i>")
        );
        assert!(page.contains(r#"class="arrow lost" d="M84 10H140""#), "{page}");
    }
}
