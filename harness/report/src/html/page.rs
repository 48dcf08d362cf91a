//! The page of a run: verdict, counterexamples, measurements and faults, in the order of a reader's
//! questions.

use std::path::Path;

use maud::{Markup, html};
use workloads::checker::{Check, Verdict};

use crate::exit_code::Exit;
use crate::html::document::document;
use crate::html::plot::Size;
use crate::html::violation::{self, Violation};
use crate::html::{
    ReportInput, all_operations, cause, checks, commands, disks, evidence, facts, faults, logs,
    overview, service,
};
use crate::metrics::{Measurement, Metrics, Recording};
use crate::numbers::RecoveryOutcome;
use crate::terminal::headline;
use crate::trace::Trace;
use crate::{conclusion, shown, words};

/// Maximum number of failures that the top of the page names.
const FAILURES_MAX: usize = 5;

const STYLE: &str = include_str!("run.css");
const COPY_SCRIPT: &str = include_str!("copy.js");
const OPERATIONS_SCRIPT: &str = include_str!("all_operations.js");

/// Renders `report.html`.
pub fn render(input: &ReportInput<'_>) -> String {
    let ReportInput { run, facts, events, faults, .. } = *input;
    render_with(input, &Measurement::new(Recording { run, facts, events, faults }, None), None)
}

/// A part of the page with its entry in the table of contents. An empty part has no entry.
struct Part {
    /// The id of an element of `body`.
    id: &'static str,
    name: &'static str,
    body: Markup,
}

/// Like `render`, but with the metrics of the run, and the trace and the command output in its folder.
pub(crate) fn render_with(
    input: &ReportInput<'_>,
    measurement: &Measurement<'_>,
    folder: Option<&Path>,
) -> String {
    let trace = folder.and_then(Trace::read);
    let trace = trace.as_ref();
    let commands = folder.map(|run| commands::section(run, input.facts.began_at.unwrap_or(0)));
    let ReportInput { run, results, .. } = input;
    let metrics = &measurement.metrics;
    let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let invalid = Vec::from_iter(invalid.map(shown::check));
    let examples =
        input.failures.iter().filter_map(|it| Some((it, shown::check(it.example.as_ref()?))));
    let examples = Vec::from_iter(examples);
    let violations = Violation::of_run(&examples, &invalid, &results.fault_windows);
    let marked = violations.first().map(Violation::operations).unwrap_or_default();
    let part = |id, name, body| Part { id, name, body };
    let mut parts = vec![
        part("overview", "Overview", first_screen(input, measurement, &invalid, &violations)),
        part("cause", "Cause", trace.map(traced_cause).unwrap_or_default()),
        part("commands", "Test commands", commands.unwrap_or_default()),
        part("faults", "Faults", faults::section(input, metrics)),
        part("disks", "Power losses", disks::section(input)),
        part("latency", "Latency and availability", service::latency_section(input, measurement)),
        part("costs", "Costs", super::costs::section(input, measurement)),
        part("errors", "Errors", service::errors_section(metrics)),
        part("episodes", "Episodes", faults::episodes_section(measurement)),
        part("checks", "Checks", checks::section(results)),
        part("coverage", "Coverage", faults::coverage(input)),
        part("all-operations", "History", all_operations::section(input, marked)),
        part("logs", "Nodes", logs::section(input)),
        part("facts", "The run", facts::key_facts(input)),
        part("files", "Files", facts::files_section(input)),
    ];
    parts.retain(|part| !part.body.0.is_empty());
    let can_be_traced = trace.is_none() && !invalid.is_empty() && run.world == "sealed";
    let body = html! {
        main {
            (hero(input, metrics, !violations.is_empty()))
            nav aria-label="Contents" { @for part in &parts { a href={ "#" (part.id) } { (part.name) } } }
            @for (position, part) in parts.iter().enumerate() {
                (part.body)
                @if position == 0 && can_be_traced {
                    p.note { "The command " code { "trace" } " with the folder of this run adds diagrams of what the nodes did." }
                }
            }
        }
        footer { "Breakwater " (run.version) ", run " (run.run) }
    };
    let title = format!("{}: {}", headline(results), run.run);
    document(&title, STYLE, &[COPY_SCRIPT, OPERATIONS_SCRIPT].concat(), body)
}

/// The top of the page. The chart stands beside the first violation, so that a long explanation cannot push it down.
fn first_screen(
    input: &ReportInput<'_>,
    measurement: &Measurement<'_>,
    invalid: &[Check],
    violations: &[Violation<'_>],
) -> Markup {
    let metrics = &measurement.metrics;
    let main_metrics = html! { (overview::main_metrics(metrics)) (caveats(input, &metrics.notes)) };
    html! {
        section #overview {
            @if let [first, others @ ..] = violations {
                div.columns {
                    div { h2 { (first.heading()) } (first.explanation_and_figure(Size::Half)) }
                    div { (overview::chart(input, measurement, first.span(), Size::Half)) (main_metrics) }
                }
                (first.details())
                (summary(input))
                (violation::other_violations_section(invalid, others))
            } @else {
                (overview::chart(input, measurement, None, Size::Wide))
                (main_metrics)
            }
        }
    }
}

fn traced_cause(trace: &Trace) -> Markup {
    html! {
        div #cause {
            (cause::cause(trace))
            p.note { code { "trace.pcap" } " in the folder of the run has all packets, for Wireshark. Exports leave it out; " code { "trace" } " writes it again." }
        }
    }
}

fn summary(input: &ReportInput<'_>) -> Markup {
    html! { p.summary { (evidence::render_prose(&shown::shortened_line(&input.results.summary))) } }
}

/// The caveats that a reader must know before trusting the metrics.
fn caveats(input: &ReportInput<'_>, notes: &[String]) -> Markup {
    let is_slowed = input.run.is_slowed_by_build();
    html! {
        @if is_slowed || !notes.is_empty() {
            ul.caveats {
                @for note in notes { li { (evidence::render_prose(&words::capitalise(&shown::shortened_line(note)))) "." } }
                @if is_slowed {
                    li { "This build of Breakwater is unoptimised, which adds to every latency. Build with " code { "--release" } " to measure speed." }
                }
            }
        }
    }
}

/// `is_explained` says whether a counterexample or an anomaly follows.
fn hero(input: &ReportInput<'_>, metrics: &Metrics, is_explained: bool) -> Markup {
    let ReportInput { run, facts, results, .. } = input;
    let tone = results.exit().verdict();
    html! {
        header class={ "hero " (verdict_class(tone)) } {
            div.verdict {
                (verdict_mark(tone))
                h1 {
                    (headline(results))
                    span.what { (evidence::render_prose(&shown::shortened_line(&conclusion::sentence(results, metrics)))) }
                }
            }
            p.badges {
                span.badge { (run.system_with_version()) ", " (words::format_count(run.nodes, "node")) ", workload " (run.workload) }
                (checks::badges(results))
                @match results.recovery.outcome {
                    RecoveryOutcome::Recovered => span.badge.good { "✓ recovered" },
                    RecoveryOutcome::NotRecovered => span.badge.bad { "✕ did not recover" },
                    RecoveryOutcome::NotMeasured => span.badge { "recovery not measured" },
                }
                @if results.exit() != Exit::from(results.verdict) {
                    span.badge {
                        @match results.verdict {
                            Verdict::Valid => "no check failed",
                            Verdict::Unknown => "a check is unknown",
                            Verdict::Invalid => "a check failed",
                        }
                    }
                }
                span.badge { "exit code " (results.exit_code) }
                @if let Some(bug) = &run.bug { span.badge { "planted bug: " (bug) } }
                @if facts.interrupted { span.badge { "stopped early" } }
                @if facts.proved.is_some() { span.badge { "ended at its first violation" } }
            }
            @if !input.failures.is_empty() { ul.plain.failures {
                @for failure in input.failures.iter().filter(|it| !it.is_consequence).take(FAILURES_MAX) {
                    li { strong { (shown::shortened_line(&failure.title)) } " " (failure.times.links("")) }
                }
            } }
            @if results.exit() != Exit::Valid && !is_explained { (summary(input)) }
            @if let Some(parts) = run.options.system.untested_parts.as_ref().filter(|_| results.exit() == Exit::Valid) {
                p.note { "Not tested: " (evidence::render_prose(parts)) "." }
            }
            @if !facts.harness_failures.is_empty() {
                div.callout {
                    strong { "The harness itself failed. This says nothing about the system under test." }
                    ul { @for failure in &facts.harness_failures { li { (failure) } } }
                }
            }
            @if !facts.node_findings.is_empty() {
                div.callout {
                    strong { "Problems of the nodes" }
                    ul { @for finding in &facts.node_findings { li { (finding) } } }
                }
            }
        }
    }
}

pub fn verdict_class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "valid",
        Verdict::Unknown => "unknown",
        Verdict::Invalid => "invalid",
    }
}

/// A symbol for a verdict: disc, diamond or octagon.
pub fn verdict_mark(verdict: Verdict) -> Markup {
    let (outline, mark) = match verdict {
        Verdict::Valid => ("M24 2a22 22 0 1 0 0 44a22 22 0 1 0 0-44z", "M14 25l7 7 14-15"),
        Verdict::Unknown => {
            ("M24 1L47 24 24 47 1 24z", "M18 19a6 6 0 1 1 8.5 5.5c-1.8.9-2.5 2-2.5 4M24 33.5v1")
        }
        Verdict::Invalid => ("M15 2h18l13 13v18L33 46H15L2 33V15z", "M16 16l16 16M32 16L16 32"),
    };
    html! {
        svg.mark viewBox="0 0 48 48" aria-hidden="true" {
            path.outline d=(outline) {}
            path.sign d=(mark) {}
        }
    }
}
