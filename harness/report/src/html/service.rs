//! The sections about how well the system served: latency, availability and errors.

use maud::{Markup, html};

use crate::html::{ReportInput, distribution, fold};
use crate::metrics::{
    ClientGroup, Latency, Measurement, Metrics, Operations, Outcome, Percentile, Percentiles,
    Phase, Row, Scope,
};
use crate::{shown, words};

/// The percentiles that are also shown for the served operations alone.
const OF_SERVED: [Percentile; 3] = [Percentile::P50, Percentile::P99, Percentile::MAX];

pub(super) fn latency_section(input: &ReportInput<'_>, measurement: &Measurement<'_>) -> Markup {
    let metrics = &measurement.metrics;
    if metrics.rows.is_empty() {
        return html! {};
    }
    let rows = |fits: &dyn Fn(&Scope) -> bool| {
        let fitting = metrics.rows.iter().filter(|row| fits(&row.scope));
        let is_new = |it: &Scope| {
            it.clients == ClientGroup::Majority || !repeats_another(metrics, &it.phase)
        };
        Vec::from_iter(fitting.filter(|row| is_new(&row.scope)))
    };
    let is_total = |it: &Scope| it.operations == Operations::All && it.clients == ClientGroup::All;
    let is_function = |it: &Scope| matches!(it.operations, Operations::Function { .. });
    let drawn = rows(&|it| is_total(it) && it.phase != Phase::UnderFault);
    let by_function = rows(&|it| is_function(it) && it.phase == Phase::All);
    let by_both = rows(&|it| is_function(it) && it.phase != Phase::All);
    let by_clients = rows(&|it| it.operations == Operations::All && it.clients != ClientGroup::All);
    html! {
        section #latency {
            h2 { "Latency and availability" }
            (distribution::figures(measurement, &drawn, &input.results.fault_windows))
            h3 #availability { "By phase" }
            (table(metrics, "Phase", &rows(&is_total)))
            p.note {
                "Latency counts from the time for which an operation was scheduled. An operation that timed \
                out, was rejected or was never sent is “not served”, and ranks as slower than all others. \
                A correct “no”, as for a compare-and-set that finds another value, is a success. \
                A dash means too few operations: p99 needs " (Percentile::P99.samples_min()) "."
                @if let Some(outage) = metrics.write_outage {
                    " The longest time without a successful write was " strong { (outage) } ", from "
                    (words::format_time(outage.start)) "."
                }
            }
            h3 { "By operation" }
            (table(metrics, "Operation", &by_function))
            @if !by_both.is_empty() {
                details { summary { "Each operation in each phase" } (table(metrics, "Phase and operation", &by_both)) }
            }
            @if !by_clients.is_empty() {
                h3 { "Clients grouped by their node: in a healthy majority, hit by a fault, or \
                     neither" }
                (table(metrics, "Phase and clients", &by_clients))
            }
        }
    }
}

/// Whether `phase` duplicates another: without faults the quiet time is the whole run, and with one kind of fault
/// "during faults" is that kind.
fn repeats_another(metrics: &Metrics, phase: &Phase) -> bool {
    match phase {
        Phase::Quiet => metrics.faults.is_empty(),
        Phase::UnderFault => metrics.faults.windows(2).all(|pair| pair[0].kind == pair[1].kind),
        Phase::All | Phase::Fault(_) | Phase::Recovery => false,
    }
}

fn table(metrics: &Metrics, heading: &str, rows: &[&Row]) -> Markup {
    let has_totals = rows.iter().all(|row| row.scope.operations == Operations::All);
    let classes: &[Operations] =
        if has_totals { &[Operations::Reads, Operations::Writes] } else { &[] };
    let head = html! {
        tr.groups {
            td colspan="2" {}
            th.first colspan=(1 + classes.len()) { "Availability" }
            th.first colspan=(Percentile::ALL.len()) { "Latency of all scheduled operations" }
            th.first colspan=(OF_SERVED.len()) { "Of successful operations" }
        }
        tr {
            th { (heading) } th { "scheduled" } th.first { "all" }
            @for class in classes { th { (class) } }
            @for percentile in Percentile::ALL.into_iter().chain(OF_SERVED) {
                th.first[percentile == Percentile::P50] { (percentile) }
            }
        }
    };
    let line = |row: &&Row| {
        html! {
            tr {
                th scope="row" { (name(&row.scope)) }
                td { (words::count(row.due)) }
                td.first { (words::format_percent(row.served, row.due)) }
                @for class in classes {
                    @match metrics.row(&Scope { operations: class.clone(), ..row.scope.clone() }) {
                        Some(part) => td { (words::format_percent(part.served, part.due)) },
                        None => td.muted { "–" },
                    }
                }
                (cells(&row.latency, &Percentile::ALL))
                (cells(&row.served_latency, &OF_SERVED))
            }
        }
    };
    fold::table("numbers scopes", heading, head, rows.iter().map(line))
}

fn name(Scope { phase, clients, operations }: &Scope) -> Markup {
    let label = phase.label();
    html! {
        @match (phase, clients, operations) {
            (_, ClientGroup::Hit, _) => { (label) " " span.muted { "hit" } },
            (_, ClientGroup::Others, _) => { (label) " " span.muted { "others" } },
            (_, ClientGroup::Majority, _) => { (label) " " span.muted { "majority" } },
            (_, ClientGroup::All, Operations::All) => (label),
            (Phase::All, ClientGroup::All, _) => (operations),
            (_, ClientGroup::All, _) => { (label) " " span.muted { (operations) } },
        }
    }
}

fn cells(values: &Percentiles, percentiles: &[Percentile]) -> Markup {
    html! {
        @for (position, percentile) in percentiles.iter().enumerate() {
            @let value = values.get(*percentile);
            td.first[position == 0].unserved[value == Some(Latency::NotServed)].muted[value.is_none()] {
                @if let Some(latency) = value { (latency) } @else { "–" }
            }
        }
    }
}

pub(super) fn errors_section(metrics: &Metrics) -> Markup {
    let Some(whole) = metrics.row(&Scope::default()).filter(|_| !metrics.errors.is_empty()) else {
        return html! {};
    };
    let head = html! { tr { th { "Reason" } th { "Outcome" } th { "Operations" } } };
    let rows = metrics.errors.iter().map(|error| html! {
        tr {
            td.reason { (shown::shortened_line(&error.reason)) }
            td.time.unserved[!error.outcome.is_served()] data-label="Outcome" {
                @match error.outcome {
                    Outcome::Ok | Outcome::Refused => "served: correct “no”",
                    Outcome::Failed => "not served: failed",
                    Outcome::Unknown => "not served: unknown",
                    Outcome::Dropped => "not served: dropped",
                }
            }
            td.time data-label="Operations" {
                (words::count(error.count)) " " span.muted { "(" (words::format_percent(error.count, whole.due)) " of all)" }
            }
        }
    });
    html! {
        section #errors {
            h2 { "Errors by reason" }
            (fold::table("stack", "errors", head, rows))
            p.note {
                "A failed operation had no effect, an unknown operation may have had one, and a \
                dropped operation was never sent. Errors that differ only in numbers share a row, with # for those numbers."
            }
        }
    }
}
