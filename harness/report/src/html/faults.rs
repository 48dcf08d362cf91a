//! The tables of faults, of episodes, and of the operations that the faults met.

use maud::{Markup, html};
use record::{FaultOutcome, FaultRecord};

use crate::html::{ReportInput, evidence, fold};
use crate::metrics::{FaultMetrics, Measurement, Metrics, Outage};
use crate::words;

/// A link to the row of a fault.
pub(super) fn link(fault: &FaultMetrics) -> Markup {
    html! { a href={ "#fault-" (fault.index) } { (fault.kind) " " (fault.index) } }
}

pub(super) fn section(input: &ReportInput<'_>, metrics: &Metrics) -> Markup {
    if input.faults.is_empty() {
        return html! {};
    }
    let has_leaders = metrics.faults.iter().any(|fault| fault.leader.is_some());
    let longest = [metrics.longest_failover(), metrics.longest_recovery()];
    let of_recoveries = metrics.faults.iter().map(|fault| &fault.failover_during_recovery);
    let longest =
        longest.iter().chain(of_recoveries).flatten().map(|outage| outage.time).fold(1, u64::max);
    let head = html! {
        tr {
            th { "#" } th { "Fault" } th { "Active" } th { "Failover" }
            @if has_leaders { th { "Leader" } }
            th { "Recovery" }
        }
    };
    let rows = input.faults.iter().map(|record| html! {
        tr id={ "fault-" (record.index) } {
            th scope="row" { (record.index) }
            td.reason { (description(record)) }
            td.time data-label="Active" { (active(record)) }
            @if let Some(fault) = metrics.faults.iter().find(|fault| fault.index == record.index) {
                td.time data-label="Failover" {
                    @let failover = fault.failover.or(fault.failover_during_recovery);
                    (outage(failover, longest, if fault.has_no_majority { "no healthy majority" } else { "not measured" }))
                    @if fault.ended_by_heal && failover.is_some() { span.muted.below { "until the heal" } }
                    @if fault.failover_during_recovery.is_some() { span.muted.below { "with the recovery from an earlier fault" } }
                }
                @if has_leaders { td.time data-label="Leader" { (leader(fault)) } }
                @let why = if record.healed_time.is_some() { "with the next fault" } else { "not healed" };
                td.time data-label="Recovery" { (outage(fault.recovery, longest, why)) }
            } @else {
                td colspan=(2 + usize::from(has_leaders)) {}
            }
        }
    });
    html! {
        section #faults {
            h2 { "Faults" }
            @if let Some(asked) = metrics.asked { p #asked { (words::capitalise(&asked.to_string())) "." } }
            (fold::table("stack faults", "faults", head, rows))
            p.note {
                "Failover is the longest time in which no write succeeded on the healthy majority. Recovery \
                is the time from the heal until the success rate is back at its level without faults. “At least” \
                means that the heal, the next fault or the end of the run cut the measurement short. Open a fault to see the evidence that it acted."
            }
        }
    }
}

fn description(record: &FaultRecord) -> Markup {
    let targets = Vec::from_iter(record.targets.iter().map(ToString::to_string));
    html! {
        details {
            summary {
                (record.description)
                @match record.outcome {
                    FaultOutcome::Installed => {},
                    FaultOutcome::Skipped => { " " span.tag { "skipped" } },
                    FaultOutcome::Indeterminate => { " " span.tag.unknown { "? indeterminate" } },
                }
            }
            @if !targets.is_empty() { "Targets: " (targets.join(", ")) ". " }
            "Evidence: " (evidence::evidence(&record.evidence))
        }
        @if let Some(reason) = &record.reason { span.muted.below { (words::capitalise(reason)) "." } }
    }
}

fn active(record: &FaultRecord) -> Markup {
    html! {
        @match (record.installed_time, record.healed_time) {
            (Some(start), Some(end)) => { (seconds(start)) " " span.muted { "for " (words::duration(end.saturating_sub(start))) } },
            (Some(start), None) => { "from " (seconds(start)) },
            (None, _) => span.muted { "planned at " (seconds(record.planned_time)) },
        }
    }
}

/// An outage with a bar that compares it with the `longest`, or the reason why it is `missing`.
fn outage(outage: Option<Outage>, longest: u64, missing: &str) -> Markup {
    html! {
        @if let Some(outage) = outage {
            span.meter style={ "--share:" (outage.time.saturating_mul(100) / longest) "%" } {} (outage)
        } @else {
            span.muted { (missing) }
        }
    }
}

fn leader(fault: &FaultMetrics) -> Markup {
    html! {
        @match (fault.leader_change, fault.leader) {
            (Some(change), _) => { (change.from) " → " (change.to) " " span.muted { "after " (words::duration(change.after)) } },
            (None, Some(leader)) => span.muted { (leader) ", no other seen" },
            (None, None) => span.muted { "not known" },
        }
    }
}

pub(super) fn episodes_section(measurement: &Measurement<'_>) -> Markup {
    let starts = &measurement.load.episodes;
    if starts.is_empty() {
        return html! {};
    }
    let head = html! {
        tr { th { "Episode" } th { "Planned at" } th { "Faults" } th { "Longest failover" } th { "Longest recovery" } }
    };
    let rows = (1..).zip(starts).map(|(number, start)| {
        let faults = measurement.metrics.faults.iter().filter(|it| it.episode == Some(number));
        let episode = Metrics { faults: faults.cloned().collect(), ..Metrics::default() };
        let text = |outage: Option<Outage>| outage.map_or("–".to_owned(), |it| it.to_string());
        html! {
            tr {
                th scope="row" { span.only-phone { "Episode " } (number) }
                td.time data-label="Planned at" { (seconds(*start)) }
                td data-label="Faults" {
                    @if episode.faults.is_empty() { span.muted { "none began" } }
                    @for (position, fault) in episode.faults.iter().enumerate() {
                        @if position > 0 { ", " } (link(fault))
                    }
                }
                td.time data-label="Failover" { (text(episode.longest_failover())) }
                td.time data-label="Recovery" { (text(episode.longest_recovery())) }
            }
        }
    });
    html! {
        section #episodes {
            h2 { "Episodes" }
            (fold::table("stack", "episodes", head, rows))
            p.note { "An episode begins only if the system has recovered from the episode before." }
        }
    }
}

fn seconds(ns: u64) -> String {
    format!("{:.2} s", ns as f64 / 1e9)
}

/// The coverage table: for each combination, how often it occurred, or that it never did.
pub(super) fn coverage(input: &ReportInput<'_>) -> Markup {
    let cells = &input.results.coverage;
    if cells.is_empty() {
        return html! {};
    }
    let never: Vec<String> = cells
        .iter()
        .filter(|cell| !cell.has_operations())
        .map(|cell| format!("{} x {} {}", cell.fault, cell.f, cell.place.display_text()))
        .collect();
    html! {
        section #coverage {
            h2 { "Coverage" }
            p {
                (words::count((cells.len() - never.len()) as u64)) " of "
                (words::format_count(cells.len() as u64, "combination"))
                " of fault, operation and place occurred. The place is the role of the node that \
                the operation was sent to, at the time when the fault began. Here an operation \
                starts when it is sent."
            }
            @if !never.is_empty() {
                details {
                    summary { "Never exercised: " (never.len()) }
                    ul.plain { @for line in &never { li { "✕ " (line) } } }
                }
            }
            details {
                summary { "All combinations" }
                div.scroll tabindex="0" role="region" aria-label="coverage" { table.numbers {
                    thead { tr {
                        th { "Fault" } th.word { "Operation" } th.word { "Place" } th { "In flight when it began" }
                        th { "Started while it lasted" } th { "Of both, ok" }
                    } }
                    tbody {
                        @for cell in cells {
                            tr {
                                th scope="row" { (cell.fault) }
                                td.word { (cell.f) }
                                td.word { (cell.place.display_text()) }
                                td { (words::count(cell.in_flight)) }
                                td { (words::count(cell.started)) }
                                td { (words::count(cell.ok)) }
                            }
                        }
                    }
                } }
            }
        }
    }
}
