//! Renders `findings/N.md`, the text of a finding for an issue tracker.

use report::trace::{Contrast, LOSSES, Row};
use report::words;

use super::{BugReport, ShownRun, VARIANTS, sketch};
use crate::render::markdown::JobSummary;

/// Number of calling functions to show for each traced event.
const CALLERS: usize = 3;
const ABOUT_SCRIPTS: &str = "Each node had an IP address of its own. To run all nodes on one Linux machine, \
    replace the first three numbers of each address with `127.0.0`. Run the commands in the folder of \
    the adapter file. `harness` is the executable of Breakwater.";

const READ_FIRST: &str = "Read this report before you share it, and then delete this paragraph. The report \
    has the command lines, variables and configuration files of the nodes, with any passwords and keys.";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Edition {
    Public,
    /// With the nodes' command lines and configuration.
    Complete,
}

pub(super) fn render(report: &BugReport<'_>, edition: Edition) -> JobSummary {
    let mut text = JobSummary::new(&report.title());
    if edition == Edition::Complete {
        text.paragraph(READ_FIRST);
    }
    text.paragraph(&report.verdict_sentence());
    report.remarks().iter().for_each(|remark| text.paragraph(remark));
    let shown = report.shown;
    text.paragraph(&report.conclusion());
    report.run.iter().flat_map(|run| run.story.circumstances()).for_each(|it| text.paragraph(&it));
    let facts = report.facts.iter().map(|fact| format!("{:<9} {}", fact.name, fact.value));
    block(&mut text, "Version and settings", &facts.collect::<Vec<_>>());
    report.run.iter().for_each(|run| add_steps(&mut text, report, run));

    block(&mut text, "Guarantee", std::slice::from_ref(&shown.guarantee));
    let operations = shown.operations.iter().map(|operation| operation.trim().to_owned());
    let steps = (1..).zip(&shown.explanation).map(|(number, step)| format!("{number}. {step}"));
    let observation: Vec<String> =
        [shown.summary.clone()].into_iter().chain(operations).chain(steps).collect();
    block(&mut text, "Observation", &observation);
    if let Some(run) = &report.run {
        run.verification().into_iter().for_each(|sentence| text.paragraph(sentence));
        let picture = sketch::draw_timeline(run.failure, &run.results.fault_windows);
        block(&mut text, "Order of events", &picture);
        block(&mut text, "Leaders", &run.clues.leaders);
        run.clues.logs.iter().for_each(|log| block(&mut text, &log.heading, &log.lines));
        block(&mut text, "The client's last error", run.clues.client_error.as_slice());
    }
    let symptoms = Vec::from_iter(report.finding.other_failures.keys().cloned());
    block(&mut text, "Other symptoms", &symptoms);
    let variants = Vec::from_iter(report.finding.variants().into_iter().map(|(text, _)| text));
    block(&mut text, VARIANTS, if variants.len() > 1 { &variants } else { &[] });
    add_trace(&mut text, report);
    if edition == Edition::Complete {
        text.heading("Command lines and configuration");
        text.paragraph(ABOUT_SCRIPTS);
        for (node, script) in report.start_scripts() {
            text.paragraph(&format!("{node}:"));
            text.code(script);
        }
    } else if let Some(sentences) = report.about_complete_report() {
        text.heading("Configuration of the nodes");
        text.paragraph(&sentences);
    }
    text.heading("Reproduction with Breakwater");
    text.paragraph(&report.instructions());
    text.code(&report.command(None));
    if let Some(run) = &report.run {
        text.paragraph("The scenario:");
        text.code(&run.scenario_text());
    }
    text
}

fn add_steps(text: &mut JobSummary, report: &BugReport<'_>, run: &ShownRun<'_>) {
    text.heading("Steps to reproduce");
    text.paragraph(&report.needs());
    text.numbered(&run.steps.list);
    text.paragraph(&format!("Expected: {}", run.steps.expected));
    text.paragraph(&format!("Actual: {}", run.steps.actual));
    run.steps.notes.iter().chain(&run.requests()).for_each(|note| text.paragraph(note));
}

fn add_trace(text: &mut JobSummary, BugReport { trace, .. }: &BugReport<'_>) {
    let lines = |rows: &[Row]| rows.iter().map(|row| row.line(CALLERS)).collect::<Vec<_>>();
    for strike in &trace.strikes {
        let heading =
            format!("Stack trace at the fault at {}", words::format_time(strike.fault.time));
        block(text, &heading, &strike.fault.stack);
        if let Some((outcome, next)) = &strike.without {
            let heading = format!(
                "For comparison: the file operations that the node does next when the run is \
                 repeated without this fault (verdict of that run: {outcome})"
            );
            block(text, &heading, &lines(next));
        }
    }
    block(text, LOSSES, &lines(&trace.losses));
    for (heading, rows) in trace.contrast.iter().flat_map(Contrast::lists) {
        block(text, &heading, &lines(rows));
    }
}

/// Adds lines under a heading, unless there are none.
fn block(text: &mut JobSummary, heading: &str, lines: &[String]) {
    if !lines.is_empty() {
        text.heading(heading);
        text.code(&lines.join("\n"));
    }
}
