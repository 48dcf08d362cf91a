//! The comparison as an HTML page, with a drawing of each change and its interval.

use maud::{Markup, html};
use report::html::document;

use super::bootstrap::Estimate;
use super::difference::{Comparison, Difference, Row, RunGroup};
use super::text::{change_words, conclusion, estimate_words, side_words};

const OWN_STYLE: &str = include_str!("page.css");
/// Width of the drawing of a change.
const WIDTH: f64 = 220.0;
const HEIGHT: f64 = 22.0;

/// Renders the page.
pub fn render(comparison: &Comparison) -> String {
    let [better, worse] = [Difference::Better, Difference::Worse]
        .map(|wanted| comparison.rows.iter().filter(|row| row.difference == wanted).count());
    let measured = comparison.measured();
    let headline = match (better, worse) {
        _ if !comparison.has_evidence() => "Too little data to compare".to_owned(),
        (0, 0) => format!("No difference seen in {measured} of {} metrics", comparison.rows.len()),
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
                th { "Measure" } th.word { "Interpretation" } th.word { "Change, with its confidence interval" }
                th { "Change" } th { "A" } th { "B" }
            } }
            tbody {
                @for row in &comparison.rows {
                    tr {
                        th scope="row" { (row.name) }
                        td class={ "word " (class(row.difference)) } {
                            span.says { (conclusion(row)) }
                        }
                        td.word { (drawing(row)) }
                        td { (two_lines(&change_words(row))) }
                        td { (two_lines(&estimate_words(row.unit, row.a, row.a_is_lower_bound))) }
                        td { (two_lines(&estimate_words(row.unit, row.b, row.b_is_lower_bound))) }
                    }
                }
            }
        }
    }
}

/// The value, and its interval on a second line.
fn two_lines(words: &str) -> Markup {
    match words.split_once(" (") {
        None => html! { (words) },
        Some((value, interval)) => {
            html! { (value) span.below.muted { (interval.trim_end_matches(')')) } }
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

/// Draws the interval on an axis with no change in the middle: up to a factor of 4 either way on a
/// log scale, or 20 points for shares. Larger changes are cut.
fn drawing(row: &Row) -> Markup {
    let Some(Estimate { value, low, high }) = row.change else { return html! {} };
    let x = |at: f64| {
        let share = if row.unit.is_share() { at / 0.2 } else { at.max(1e-9).log2() / 2.0 };
        WIDTH / 2.0 * (1.0 + share.clamp(-0.98, 0.98))
    };
    let middle = HEIGHT / 2.0;
    html! {
        svg class={ "interval " (class(row.difference)) } viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } role="img"
            aria-label=(change_words(row)) {
            line.none x1=(WIDTH / 2.0) x2=(WIDTH / 2.0) y1="0" y2=(HEIGHT) {}
            line.range x1=(x(low)) x2=(x(high)) y1=(middle) y2=(middle) {}
            circle.value cx=(x(value)) cy=(middle) r="4" {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::difference::compare_groups;
    use crate::comparison::difference::tests::group;

    #[test_tiers::tier(ci)]
    fn values_never_become_markup_and_nothing_is_fetched() {
        let a = group("<script>alert(1)</script>", &[10, 11], "<b>");
        let page = render(&compare_groups(&a, &group("b", &[20, 22], "250")));
        assert!(!page.contains("<script") && !page.contains("<b>"));
        assert!(page.contains("B is worse in "));
        assert!(!page.contains("http://") && !page.contains("https://"));
    }
}
