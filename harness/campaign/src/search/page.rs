//! `index.html`: the findings of a search, its progress, and the code and combinations that it never
//! reached.

use maud::{Markup, html};
use report::words;

use super::coverage::Gap;
use super::function_coverage::FunctionCoverage;
use super::state::State;
use super::untried;
use crate::evaluation::Evaluation;
use crate::render::page::{page, table};

/// The name of the file that lists all functions.
pub(super) const FUNCTIONS: &str = "functions.txt";
/// Maximum number of functions to list for one module, and (below) for all modules together.
const NAMES_IN_MODULE_MAX: usize = 60;
const NAMES_MAX: usize = 8_000;

/// Renders the page. The functions are listed only once the search `has_ended`.
pub(super) fn render(state: &State, evaluation: &Evaluation, has_ended: bool) -> String {
    let gaps = &state.gaps();
    let news = state.curve();
    let headline = evaluation.verdict_sentence();
    let title = format!("{headline} of {}", state.system);
    let most = news.iter().max().unwrap_or(&0);
    let totals = html! { p { "Runs: " (state.effort_text(&evaluation.counts)) "." } };
    let body = html! {
        (evaluation.page_top(&headline, &format!("search of {}", state.system), totals))
        section #progress {
            h2 { "New coverage over time" }
            p { "The number of kinds of log line, functions and error messages that appeared for the first time, in each part of the search." }
            table { tbody { @for (part, new) in (1..).zip(news) {
                tr {
                    th scope="row" { "up to " (100 * part / news.len()) " %" }
                    td { meter value=(new) max=(most) {} " " (new) }
                }
            } } }
        }
        @if has_ended { (functions(&state.corpus.function_coverage)) }
        section #coverage {
            h2 { "What no run tried" }
            ul { @for sentence in untried::describe_untested_parts(state, evaluation, gaps) { li { (words::capitalise(&sentence)) } } }
            (table("coverage", &["fault", "never with the workload", "never during"], gaps.iter().map(gap)))
        }
    };
    page(&title, body, &format!("Breakwater {}", runner::host::version()))
}

fn functions(coverage: &FunctionCoverage) -> Markup {
    let Some(totals) = coverage.totals_text() else { return html! {} };
    let (own, libraries): (Vec<_>, Vec<_>) =
        coverage.modules().into_iter().partition(|(name, _)| coverage.is_own(name));
    let (entered, never): (Vec<_>, Vec<_>) = own.into_iter().partition(|(_, it)| it.reached > 0);
    let mut partly: Vec<_> =
        entered.iter().filter(|(_, module)| !module.missed.is_empty()).collect();
    partly.sort_by_key(|(_, module)| std::cmp::Reverse(module.reached));
    let names = (NAMES_MAX / partly.len().max(1)).min(NAMES_IN_MODULE_MAX);
    html! {
        section #functions {
            h2 { "Code that no run reached " span.muted { "functions: " (totals) } }
            p {
                "Simulated runs record which functions of the nodes are called, except for those of standard libraries. "
                a href=(FUNCTIONS) { (FUNCTIONS) } " lists each function with the number of runs that called it."
                @if !libraries.is_empty() {
                    " This page leaves out " (words::format_count(libraries.len() as u64, "module"))
                    " of libraries, which that file has at its end."
                }
            }
            div.scroll tabindex="0" role="region" aria-label="modules" { table {
                thead { tr { th { "module" } th { "reached" } th { "not reached" } } }
                tbody { @for (name, module) in partly {
                    @let all = module.reached + module.missed.len();
                    tr {
                        th scope="row" { code { (name) } }
                        td.time { meter value=(module.reached) max=(all) {} " " (module.reached) " of " (all) }
                        td { details {
                            summary { (words::format_count(module.missed.len() as u64, "function")) }
                            @for name in module.missed.iter().take(names) { div { code { (words::shorten(name, 200)) } } }
                            @if module.missed.len() > names { "and more" }
                        } }
                    }
                } }
            } }
            details {
                summary { (words::format_count(never.len() as u64, "module")) " that no run entered" }
                p { @for (name, module) in never.iter().take(NAMES_MAX) { code { (name) } " (" (module.missed.len()) ") " } }
            }
        }
    }
}

fn gap(gap: &Gap<'_>) -> Markup {
    html! {
        tr {
            th scope="row" { (gap.fault) }
            @if let Some(reason) = &gap.never_acted {
                td colspan="2" { strong { @if reason.is_empty() { "never tried" } @else { "never took effect" } } " " (reason) }
            } @else {
                td { (gap.workloads.join(", ")) }
                td { (gap.events.join(", ")) }
            }
        }
    }
}
