//! The page of a run: verdict, counterexamples, measurements and faults, in the order of a reader's
//! questions.

use maud::{Markup, html};
use workloads::checker::Verdict;

use crate::exit_code::Exit;
use crate::figures::{Measurement, Recording};
use crate::html::document::document;
use crate::html::{
    ReportInput, all_operations, anomaly, charts, counterexample, disks, evidence, facts, logs,
    tables, timeline,
};
use crate::numbers::RecoveryOutcome;
use crate::shown;
use crate::terminal::headline;
use crate::trace::Trace;

const SCRIPT: &str = include_str!("script.js");
const OPERATIONS_SCRIPT: &str = include_str!("all_operations.js");

/// Renders `report.html`.
pub fn render(input: &ReportInput<'_>) -> String {
    let ReportInput { run, facts, events, faults, .. } = *input;
    render_with(input, &Measurement::new(Recording { run, facts, events, faults }, None), None)
}

/// The same with the trace of the run, if it has one.
pub(crate) fn render_with(
    input: &ReportInput<'_>,
    _measurement: &Measurement<'_>,
    trace: Option<&Trace>,
) -> String {
    let run = input.run;
    let verdict = input.results.verdict;
    let invalid = input.results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let title = format!("{}: {}", headline(input.results), run.run);
    let script = [SCRIPT, OPERATIONS_SCRIPT].concat();
    let body = html! {
        main {
            (hero(input))
            @if let Some(trace) = trace { (super::cause::places(trace)) }
            (facts::key_facts(input))
            @for check in invalid {
                @let check = &shown::check(check);
                (counterexample::section(check, Some(&input.results.fault_windows)))
                (anomaly::section(check))
            }
            @if let Some(trace) = trace {
                (super::cause::course(trace))
                p.note { a href="trace.pcap" { "trace.pcap" } " has all packets of the run, for Wireshark." }
            } @else if verdict == Verdict::Invalid && run.world == "sealed" {
                p.note { "The command " code { "trace" } " with the folder of this run adds diagrams of what the nodes did." }
            }
            (tables::checks(input))
            (charts::throughput_section(input))
            (charts::latency_section(input))
            (tables::availability(input))
            (tables::faults(input))
            (disks::section(input))
            (tables::coverage(input))
            (timeline::section(input))
            (all_operations::section(input))
            (logs::section(input))
            (facts::files(input))
        }
        footer { "Breakwater " (run.version) ", run " (run.run) }
    };
    document(&title, "", &script, body)
}

fn hero(input: &ReportInput<'_>) -> Markup {
    let ReportInput { run, facts, results, .. } = input;
    let under = match run.faults.iter().filter(|name| *name != "none").collect::<Vec<_>>() {
        names if names.is_empty() => "no faults".to_owned(),
        names => names.into_iter().cloned().collect::<Vec<_>>().join(", "),
    };
    let tone = results.exit().verdict();
    html! {
        header class={ "hero " (verdict_class(tone)) } {
            p.run { "Breakwater report" }
            div.verdict {
                (verdict_mark(tone))
                h1 {
                    (headline(results))
                    span.what { (run.workload) " under " (under) }
                }
            }
            p.summary { (evidence::prose(&shown::line(&results.summary))) }
            p.badges {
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
                @if facts.proved.is_some() { span.badge { "ended by --fail-fast" } }
            }
            @if !facts.harness_failures.is_empty() {
                div.callout {
                    strong { "The harness itself failed. This says nothing about the store." }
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
