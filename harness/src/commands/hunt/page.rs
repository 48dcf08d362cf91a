//! `index.html`: the findings of a search, its progress, and the combinations that it never reached.

use maud::{Markup, html};
use report::words;

use super::coverage::Gap;
use super::finding::Finding;
use super::state::State;
use crate::commands::suite::{page, report_link};

/// Renders the page.
pub(super) fn render(state: &State, gaps: &[Gap]) -> String {
    let (State { system, findings, .. }, runs, news) = (state, state.effort(), state.curve());
    let title = format!("{} in {system}", words::counted(findings.0.len() as u64, "finding"));
    let most = news.iter().max().unwrap_or(&0);
    let body = html! {
        header.hero { p.run { "Breakwater hunt" } h1 { (title) } p.summary { "Runs: " (runs) "." } }
        @for (number, found) in (1..).zip(&findings.0) { (finding(number, found)) }
        @if let Some(totals) = state.goals.totals() {
            section #assertions {
                h2 { "Assertions " span.muted { (totals) } }
                @let never_reached = state.goals.never_reached();
                @if !never_reached.is_empty() {
                    p { "No run reached these, or made their condition true:" }
                    ul { @for assertion in &never_reached { li { (assertion) } } }
                }
            }
        }
        section #progress {
            h2 { "New behaviours over time" }
            p { "If the last parts have none, more time will hardly help." }
            table { tbody { @for (part, new) in (1..).zip(news) {
                tr {
                    th scope="row" { "up to " (100 * part / news.len()) " %" }
                    td { meter value=(new) max=(most) {} " " (new) }
                }
            } } }
        }
        section #coverage {
            h2 { "Combinations that no run reached" }
            div.scroll tabindex="0" role="region" aria-label="coverage" { table {
                thead { tr { th { "fault" } th { "never with the workload" } th { "never during" } } }
                tbody { @for it in gaps { (gap(it)) } }
            } }
        }
    };
    page(&title, body, &format!("Breakwater {}", crate::host::version()))
}

fn finding(number: usize, finding: &Finding) -> Markup {
    html! {
        section #{ "finding-" (number) } {
            h2 { (number) ". " (finding.summary) }
            p { "First seen after " (words::duration((finding.after * 1e9) as u64)) "; seen " (finding.frequency()) "." }
            h3 { "Promise" }
            p { (finding.promise) }
            @if !finding.explanation.is_empty() || !finding.operations.is_empty() {
                h3 { "Observation" }
                ul.plain { @for operation in &finding.operations { li { code { (operation) } } } }
                ol { @for step in &finding.explanation { li { (step) } } }
            }
            @if !finding.conditions().is_empty() {
                h3 { "Conditions" }
                p { "All its runs had these. With few runs, some are there by chance." }
                ul { @for condition in finding.conditions() { li { code { (condition) } } } }
            }
            @if !finding.also.is_empty() {
                h3 { "Other violations in its runs" }
                p { "They may have the same cause. One that comes first in a run is a finding of its own." }
                ul { @for (symptom, folder) in &finding.also {
                    li { a href=(report_link(folder)) { (symptom) } }
                } }
            }
            h3 { "Reproduction" }
            p { (command(&finding.command)) }
            @if !finding.further_plans.is_empty() {
                p { "These runs broke the same check, perhaps for another reason." }
                ul { @for (further, summary) in &finding.further_plans {
                    li { (summary) br; (command(further)) }
                } }
            }
            @if let Some(folder) = &finding.folder {
                p {
                    a href=(report_link(folder)) { "The report" } " has the faults and the logs. "
                    code { "harness shrink " (folder) } " finds a shorter scenario."
                }
            }
        }
    }
}

/// A command, with a link to its plan if it repeats a simulated run.
fn command(text: &str) -> Markup {
    let path = text.rsplit_once(".toml").filter(|_| text.contains(" explore --plan "));
    html! {
        code { (text) }
        @if let Some((_, name)) = path.and_then(|(path, _)| path.rsplit_once('/')) {
            " " a href={ "./" (name) ".toml" } { "The plan" }
        }
    }
}

fn gap(gap: &Gap) -> Markup {
    html! {
        tr {
            th scope="row" { (gap.fault) }
            @if let Some(reason) = &gap.never_acted {
                td colspan="2" { strong { "never acted" } " " (reason) }
            } @else {
                td { (gap.workloads.join(", ")) }
                td { (gap.events.join(", ")) }
            }
        }
    }
}
