//! Renders the HTML page of a finding, `findings/N.html`.

use maud::{Markup, html};
use report::html::{cause, event_list, picture, words_apart};
use report::words;

use super::clues::Excerpt;
use super::{BugReport, ShownRun, VARIANTS};
use crate::render::inline::{Part, parts};
use crate::render::page::{page, report_link};

/// Maximum number of stack frames at the top of the page.
const FRAMES_MAX: usize = 5;

pub(super) fn render(report: &BugReport<'_>) -> String {
    let body = html! {
        header.hero.finding {
            p.run { "Breakwater finding " (report.number) " in " (report.system) }
            h1 { (report.finding.title()) }
            p { (report.verdict_sentence()) }
            @if let Some(file) = report.scenario_file.as_deref().filter(|_| !report.has_harness_image()) {
                p.note { "Repeat it in the project that made these results, or " a href="#reproduction" { "elsewhere" } ":" }
                div.command { code { (words_apart(&report.command(Some(file)))) } }
            }
            p.note {
                a href={ (report.number) ".md" } { "Bug report in Markdown" }
                @if report.has_scenario_file() { " · " a href={ (report.number) ".toml" } { "Scenario" } }
            }
            @for remark in report.remarks() { div.callout { (with_code(&remark)) } }
        }
        (first_screen(report))
        (details(report))
        @if let Some(run) = &report.run { (steps(report, run)) }
        (cause(&report.trace))
        @if !report.rare.is_empty() {
            section { h2 { "Functions that the nodes called in this run, but in few other runs" } (event_list(&report.rare)) }
        }
        (reproduction(report))
    };
    page(&report.title(), body, &format!("Breakwater {}", runner::host::version()))
}

fn first_screen(report: &BugReport<'_>) -> Markup {
    let Some(run) = &report.run else { return html! {} };
    let drawing = picture(&run.failure.check, &run.results.fault_windows);
    html! {
        section.first {
            @if drawing.0.is_empty() {
                p.lead { (report.shown.summary) }
            } @else {
                p.lead { (report.conclusion()) }
                (drawing)
            }
            @if let Some(folder) = &report.finding.smallest.run.folder {
                p { @if let Some(sentence) = run.story.circumstances() { (with_code(&sentence)) " " } (run.story.times().links(&format!(".{}", report_link(folder)))) }
            }
            div.clues {
                div { (faults(report, run)) }
                div { @for excerpt in &run.clues.logs { (log(excerpt)) } }
            }
        }
    }
}

fn faults(report: &BugReport<'_>, run: &ShownRun<'_>) -> Markup {
    let faults = run.story.fault_lines();
    html! {
        h3 { "Faults" }
        @if !faults.is_empty() || report.finding.required_faults_and_settings().is_some() { p { (report.needs()) } } @else { p { "None." } }
        ul.plain { @for fault in &faults { li { (fault) } } }
        @if !run.clues.leaders.is_empty() {
            h3 { "Leaders" }
            p { (run.clues.leaders.join("; ")) }
        }
        @if let Some(struck) = report.last_stack() {
            h3 { "Stack trace at the fault at " (words::format_time(struck.time)) }
            ol.frames { @for name in struck.stack.iter().take(FRAMES_MAX) { li { code { (words::shorten(name, 160)) } } } }
        }
        @if let Some(error) = &run.clues.client_error {
            h3 { "The client's last error" }
            p { (error) }
        }
    }
}

fn log(Excerpt { heading, lines, marked }: &Excerpt) -> Markup {
    html! {
        h3 { (heading) }
        pre.lines { @for (position, line) in lines.iter().enumerate() {
            span.marked[*marked == Some(position)] { (line) "\n" }
        } }
    }
}

fn details(report: &BugReport<'_>) -> Markup {
    let shown = report.shown;
    html! {
        section {
            h2 { "Guarantee" }
            p { (report.shown.guarantee) }
            h3 { "Observation" }
            p { (shown.summary) }
            @if !shown.operations.is_empty() {
                div.scroll { pre { @for operation in &shown.operations { (operation.trim()) "\n" } } }
            }
            @if !shown.explanation.is_empty() { ol.explanation { @for step in &shown.explanation { li { (step) } } } }
            @if let Some(verification) = report.run.as_ref().and_then(ShownRun::verification) { p.note { (verification) } }
            @if !report.finding.other_failures.is_empty() {
                h3 { "Other symptoms" }
                ul.plain { @for symptom in report.finding.other_failures.keys() { li { (symptom) } } }
            }
            @let variants = report.finding.variants();
            @if variants.len() > 1 {
                h3 { (VARIANTS) }
                ul.plain { @for (text, folder) in &variants { li {
                    @if let Some(folder) = folder { a href={ "." (report_link(folder)) } { (text) } } @else { (text) }
                } } }
            }
            dl.values { @for fact in &report.facts { div { dt { (fact.name) } dd { (fact.value) } } } }
        }
    }
}

fn steps(report: &BugReport<'_>, run: &ShownRun<'_>) -> Markup {
    html! {
        section {
            h2 { "Steps to reproduce" }
            ol.explanation { @for step in &run.steps.list { li { (with_code(step)) } } }
            p { strong { "Expected: " } (with_code(&run.steps.expected)) }
            p { strong { "Actual: " } (with_code(&run.steps.actual)) }
            @for note in run.steps.notes.iter().chain(&run.requests()) { p.note { (with_code(note)) } }
            @if let Some(sentences) = report.about_complete_report() { p.note { (with_code(&sentences)) } }
        }
    }
}

/// Shows the parts of `text` between backticks as code, and the addresses of web pages as links.
fn with_code(text: &str) -> Markup {
    html! {
        @for part in parts(text) {
            @match part {
                Part::Text(text) => (text),
                Part::Code(code) => code { (code) },
                Part::Link(address) => a href=(address) { (address) },
            }
        }
    }
}

fn reproduction(report: &BugReport<'_>) -> Markup {
    html! {
        section #reproduction {
            h2 { "Reproduction" }
            p { (with_code(&report.instructions())) }
            div.command { code { (words_apart(&report.command(None))) } }
            @if let Some(run) = &report.run { div.scroll { pre { (run.scenario_text()) } } }
            @if let Some(folder) = &report.finding.smallest.run.folder {
                p.note { a href={ "." (report_link(folder)) } { "The report of the run" } " has its history and all logs." }
            }
        }
    }
}
