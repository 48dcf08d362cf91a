//! The table of checks: those of each workload, the limits, and those of the whole run.

use std::collections::BTreeMap;

use maud::{Markup, html};
use workloads::checker::{Check, Verdict};

use crate::exit_code::Exit;
use crate::html::evidence::render_prose;
use crate::html::page::verdict_class;
use crate::numbers::{Recovery, RecoveryOutcome};
use crate::results::Results;
use crate::terminal::verdict_word;
use crate::{shown, words};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group<'a> {
    Workload(&'a str),
    Run,
    Limits,
}

fn groups(results: &Results) -> BTreeMap<Group<'_>, Vec<&Check>> {
    let mut groups = BTreeMap::from([(Group::Run, Vec::new())]);
    for check in &results.checks {
        let group = match check.workload.as_deref() {
            Some(workload) => Group::Workload(workload),
            None if check.name.starts_with("limit ") => Group::Limits,
            None => Group::Run,
        };
        groups.entry(group).or_default().push(check);
    }
    groups
}

/// The worst verdict of each of several workloads, and of the limits.
pub(super) fn badges(results: &Results) -> Markup {
    let badge = |name: &str, checks: &[&Check]| {
        let worst = checks.iter().map(|check| check.verdict).fold(Verdict::Valid, Verdict::max);
        html! {
            a.badge.good[worst == Verdict::Valid].bad[worst == Verdict::Invalid] href="#checks" { (sign(worst)) " " (name) }
        }
    };
    html! {
        @for (group, checks) in groups(results) {
            @match group {
                Group::Workload(name) => (badge(name, &checks)),
                Group::Limits => (badge("limits", &checks)),
                Group::Run => {},
            }
        }
    }
}

/// The table of checks. It is never folded, because any row can be the reason for the verdict.
pub(super) fn section(results: &Results) -> Markup {
    let groups = groups(results);
    html! {
        section #checks {
            h2 { "Checks" }
            // The summary of any other run stands at the top of the page.
            @if results.exit() == Exit::Valid { p { (render_prose(&shown::shortened_line(&results.summary))) } }
            @for (group, checks) in &groups {
                @match group {
                    Group::Workload(name) => h3 { "Workload " (name) },
                    Group::Limits => h3 { "Limits" },
                    Group::Run => { @if groups.len() > 1 { h3 { "Whole run" } } },
                }
                table.stack.checks { tbody {
                    @for check in checks { (row(check)) }
                    @if *group == Group::Run {
                        @for check in &results.waived { (row(check)) }
                        (recovery_row(&results.recovery))
                    }
                } }
            }
        }
    }
}

fn row(check: &Check) -> Markup {
    let sentence =
        |text: &str| html! { (render_prose(&words::capitalise(&shown::shortened_line(text)))) "." };
    html! {
        tr {
            th scope="row" { (check.name) }
            td { span class={ "tag " (verdict_class(check.verdict)) } { (sign(check.verdict)) " " (verdict_word(check.verdict)) } }
            td.reason {
                (sentence(&check.summary))
                span.muted {
                    @if let Some(reason) = &check.reason { " " (sentence(reason)) }
                    @if let Some(keys) = &check.partitions {
                        " Keys: " (keys.valid) " valid, " (keys.unknown) " unknown, " (keys.invalid) " invalid."
                    }
                    @for counted in &check.measurements { " " (sentence(&format!("{}: {}", counted.name, counted.value))) }
                }
            }
        }
    }
}

fn recovery_row(recovery: &Recovery) -> Markup {
    html! {
        tr {
            th scope="row" { "recovery" }
            td {
                @match recovery.outcome {
                    RecoveryOutcome::Recovered => span.tag.valid { "✓ Recovered" },
                    RecoveryOutcome::NotRecovered => span.tag.invalid { "✕ Not recovered" },
                    RecoveryOutcome::NotMeasured => span.tag { "– Not measured" },
                }
            }
            td.reason {
                (render_prose(&words::capitalise(&recovery.summary))) ". "
                span.muted { "A failed recovery gives exit code 3, and does not change the verdict of the checks." }
            }
        }
    }
}

fn sign(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "✓",
        Verdict::Invalid => "✕",
        Verdict::Unknown => "?",
    }
}
