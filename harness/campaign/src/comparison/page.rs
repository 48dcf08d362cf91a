//! The comparison as an HTML page.

use maud::{Markup, html};
use report::html::document;

use super::difference::{Comparison, Difference, RunGroup};
use super::text::{change_words, conclusion, side_words};

const OWN_STYLE: &str = include_str!("page.css");

/// The reason why a compared latency differs from the latency at the top of a report.
pub(crate) const LATENCY_DEFINITION: &str = "Each latency here is of all scheduled operations, and one that \
    failed counts as slower than any other. The overview of a report has the latency of successful operations only.";

/// Renders the page.
pub fn render(comparison: &Comparison) -> String {
    let [better, worse] = [Difference::Better, Difference::Worse]
        .map(|wanted| comparison.rows.iter().filter(|row| row.difference == wanted).count());
    let measured = comparison.measured_metric_count();
    let headline = match (better, worse) {
        _ if !comparison.has_evidence() => "Too little data to compare".to_owned(),
        (0, 0) => {
            format!("No proven difference in {measured} of {} metrics", comparison.rows.len())
        }
        (better, 0) => format!("B is better in {better} of {}", comparison.rows.len()),
        (0, worse) => format!("B is worse in {worse} of {}", comparison.rows.len()),
        (better, worse) => format!("B is better in {better}, worse in {worse}"),
    };
    let title = format!("{headline}: {} and {}", comparison.a.name, comparison.b.name);
    let body = html! {
        main {
            header.hero {
                p.run { "Breakwater comparison" }
                div.verdict { h1 { (headline) } }
                dl.sides {
                    (side("A", &comparison.a))
                    (side("B", &comparison.b))
                }
            }
            @if !comparison.unlike.is_empty() {
                section #unlike {
                    h2 { "Other differences" }
                    p { "The runs also differ in these inputs, which may explain the results below." }
                    ul.plain { @for line in &comparison.unlike { li { (line) } } }
                }
            }
            section #measures {
                h2 { "Measurements" }
                div.scroll tabindex="0" role="region" aria-label="measures" { (table(comparison)) }
                p.note { (comparison.method) }
                p.note {
                    "Measured operations are those of the workload, without the probes and final reads after it. "
                    (LATENCY_DEFINITION)
                }
            }
        }
        footer { "Breakwater" }
    };
    document(&title, OWN_STYLE, "", body)
}

fn side(letter: &str, side: &RunGroup) -> Markup {
    html! {
        div {
            dt { (letter) }
            dd {
                (side_words(side))
                @for note in &side.notes { p.note { (note) } }
                details {
                    summary { "Runs" }
                    ul.plain { @for run in &side.runs { li { code { (run) } } } }
                }
            }
        }
    }
}

fn table(comparison: &Comparison) -> Markup {
    html! {
        table.numbers.measures {
            thead { tr {
                th { "Measure" } th.word { "Interpretation" }
                th { "Change" } th { "A" } th { "B" }
            } }
            tbody {
                @for row in &comparison.rows {
                    tr {
                        th scope="row" { (row.name) }
                        td class={ "word " (class(row.difference)) } {
                            span.says { (conclusion(row)) }
                        }
                        td { (change_words(row)) }
                        @for text in &row.texts { td { (text) } }
                    }
                }
            }
        }
    }
}

fn class(difference: Difference) -> &'static str {
    match difference {
        Difference::Better => "valid",
        Difference::Worse => "invalid",
        Difference::NotSeen | Difference::NotMeasured => "",
    }
}
