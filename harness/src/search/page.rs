//! `index.html`: the findings of a search, its progress, and the code and combinations that it never
//! reached.

use maud::{Markup, html};
use report::html::words_apart;
use report::words;
use workloads::checker::Verdict;

use super::bug_report;
use super::coverage::Gap;
use super::finding::Finding;
use super::findings::suspicion;
use super::function_coverage::FunctionCoverage;
use super::state::State;
use super::untried;
use crate::campaign::page::{page, report_link};

/// The file with all functions.
pub(super) const FUNCTIONS: &str = "functions.txt";
/// Most functions that are named for one module, and for all together.
const NAMES_IN_MODULE_MAX: usize = 60;
const NAMES_MAX: usize = 8_000;

/// Renders the page. The functions are there once the search `has_ended`.
pub(super) fn render(state: &State, gaps: &[Gap<'_>], has_ended: bool) -> String {
    let State { system, findings, .. } = state;
    let runs = state.effort();
    let news = state.curve();
    let mut title =
        format!("{} in {system}", words::counted(findings.counting().count() as u64, "finding"));
    if state.tally().exit().verdict() == Verdict::Unknown {
        title = format!("{}: {title}", words::sentence(state.word()));
    }
    let most = news.iter().max().unwrap_or(&0);
    let body = html! {
        header.hero { p.run { "Breakwater hunt" } h1 { (title) } p.summary { "Runs: " (runs) "." } }
        @if let Some(merged) = &state.merged { (merged.section()) }
        @for (number, found) in (1..).zip(&findings.0).filter(|(_, found)| found.accepted.is_none()) {
            (finding(number, found))
        }
        (accepted(state))
        @let failed_controls = state.controls.failures();
        @if !failed_controls.is_empty() {
            section #controls {
                h2 { "Controls that failed" }
                p { "The system was broken on purpose. Until the test notices that, valid runs prove little." }
                ul { @for failure in &failed_controls { li { (words::sentence(failure)) } } }
            }
        }
        @let commands = state.test_commands.lines();
        @if !commands.is_empty() {
            section #commands {
                h2 { "Test commands" }
                ul { @for command in &commands { li { (command) } } }
            }
        }
        @if state.failed + state.unknown > 0 || !state.lack_of_verdicts().is_empty() {
            section #unjudged {
                h2 { "Runs without a verdict" }
                @for lack in state.lack_of_verdicts() { p { (lack) "." } }
                ul { @for reason in state.unjudged.reasons() {
                    li { (reason.sentence) (command(reason.command)) }
                } }
            }
        }
        @if let Some(totals) = state.goals.totals() {
            section #assertions {
                h2 { "Assertions " span.muted { (totals) } }
                ul { @for line in state.goals.lines() { li { (line) } } }
            }
        }
        section #progress {
            h2 { "New behaviours over time" }
            p { "The number of log lines, functions and other things that a run showed for the first time." }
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
            ul { @for sentence in untried::sentences(state, gaps) { li { (words::sentence(&sentence)) } } }
            div.scroll tabindex="0" role="region" aria-label="coverage" { table {
                thead { tr { th { "fault" } th { "never with the workload" } th { "never during" } } }
                tbody { @for missing in gaps { (gap(missing)) } }
            } }
        }
    };
    page(&title, body, &format!("Breakwater {}", crate::host::version()))
}

fn functions(coverage: &FunctionCoverage) -> Markup {
    let Some(totals) = coverage.totals() else { return html! {} };
    let (entered, never): (Vec<_>, Vec<_>) =
        coverage.modules().into_iter().partition(|(_, module)| module.reached > 0);
    let mut partly: Vec<_> =
        entered.iter().filter(|(_, module)| !module.missed.is_empty()).collect();
    partly.sort_by_key(|(_, module)| std::cmp::Reverse(module.reached));
    let names = (NAMES_MAX / partly.len().max(1)).min(NAMES_IN_MODULE_MAX);
    html! {
        section #functions {
            h2 { "Code that no run reached " span.muted { "functions: " (totals) } }
            p {
                "Sealed runs watch the functions of the nodes' programs, without the standard libraries. "
                a href=(FUNCTIONS) { (FUNCTIONS) } " has each with the number of runs that called it."
            }
            div.scroll tabindex="0" role="region" aria-label="modules" { table {
                thead { tr { th { "module" } th { "reached" } th { "not reached" } } }
                tbody { @for (name, module) in partly {
                    @let all = module.reached + module.missed.len();
                    tr {
                        th scope="row" { code { (name) } }
                        td.time { meter value=(module.reached) max=(all) {} " " (module.reached) " of " (all) }
                        td { details {
                            summary { (words::counted(module.missed.len() as u64, "function")) }
                            @for name in module.missed.iter().take(names) { div { code { (words::shorten(name, 200)) } } }
                            @if module.missed.len() > names { "and more" }
                        } }
                    }
                } }
            } }
            details {
                summary { (words::counted(never.len() as u64, "module")) " that no run entered" }
                p { @for (name, module) in never.iter().take(NAMES_MAX) { code { (name) } " (" (module.missed.len()) ") " } }
            }
        }
    }
}

fn accepted(state: &State) -> Markup {
    let Some(totals) = state.accepted_totals() else { return html! {} };
    let number =
        |label| state.findings.0.iter().position(|found| found.accepted.as_ref() == Some(label));
    html! {
        section #accepted {
            h2 { "Accepted findings " span.muted { (totals) } }
            ul { @for standing in state.acceptance.standings(&state.findings) {
                li {
                    (standing)
                    @if let Some(position) = number(standing.label) {
                        "; " a href=(bug_report::file(position + 1, "html")) { "its page" }
                    }
                }
            } }
        }
    }
}

fn finding(number: usize, finding: &Finding) -> Markup {
    html! {
        section #{ "finding-" (number) } {
            h2 { (number) ". " a href=(bug_report::file(number, "html")) { (finding.title()) } }
            @if let Some(sentence) = suspicion(finding) { div.callout { (sentence) } }
            p { (finding.summary) }
            p {
                @if let Some(trigger) = finding.trigger() { "It " (trigger) ". " }
                "First seen after " (words::duration((finding.after * 1e9) as u64)) "; seen " (finding.frequency()) ". "
                a href=(bug_report::file(number, "md")) { "Its text" } " is for an issue tracker."
            }
            h3 { "Guarantee" }
            p { (finding.promise) }
            @if !finding.explanation.is_empty() || !finding.operations.is_empty() {
                h3 { "Observation" }
                ul.plain { @for operation in &finding.operations { li { code { (operation) } } } }
                ol { @for step in &finding.explanation { li { (step) } } }
            }
            @if !finding.also.is_empty() {
                h3 { "Other violations in its runs" }
                p { "They may have the same cause. One that occurs alone is a finding of its own." }
                ul { @for (symptom, folder) in &finding.also {
                    li { a href=(report_link(folder)) { (symptom) } }
                } }
            }
            h3 { "Reproduction" }
            (command(&finding.command))
            @if !finding.further_plans.is_empty() {
                p { "These runs broke the same check, perhaps for another reason." }
                ul { @for (further, summary) in &finding.further_plans {
                    li { (summary) (command(further)) }
                } }
            }
            @if let Some(folder) = &finding.folder {
                p { a href=(report_link(folder)) { "The report" } " has the faults and the logs." }
            }
        }
    }
}

/// A command, with a link to its plan if it repeats a simulated run.
fn command(text: &str) -> Markup {
    let path = text.rsplit_once(".toml").filter(|_| text.contains(" explore --plan "));
    html! {
        div.command {
            code { (words_apart(text)) }
            @if let Some((_, name)) = path.and_then(|(path, _)| path.rsplit_once('/')) {
                a href={ "./" (name) ".toml" } { "The plan" }
            }
        }
    }
}

fn gap(gap: &Gap<'_>) -> Markup {
    html! {
        tr {
            th scope="row" { (gap.fault) }
            @if let Some(reason) = &gap.never_acted {
                td colspan="2" { strong { @if reason.is_empty() { "never tried" } @else { "never acted" } } " " (reason) }
            } @else {
                td { (gap.workloads.join(", ")) }
                td { (gap.events.join(", ")) }
            }
        }
    }
}
