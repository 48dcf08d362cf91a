//! What broke: the counterexamples and anomalies of checks, with the faults around them.

use std::ops::Range;

use maud::{Markup, html};
use workloads::checker::{Anomaly, Check, Counterexample, CounterexampleOperation};
use workloads::moments;

use crate::html::evidence::render_prose;
use crate::html::operation_table::operation_table;
use crate::html::plot::Size;
use crate::html::{FailureTimes, ShownFailure, anomaly, counterexample, lanes};
use crate::numbers::FaultWindow;
use crate::words;

/// Faults that ended less than this before the first operation are listed too.
const AROUND: u64 = 5_000_000_000;

#[derive(Clone, Copy)]
enum Proof<'a> {
    Counterexample(&'a Counterexample),
    Anomaly(&'a Anomaly),
}

pub(super) struct Violation<'a> {
    check: &'a Check,
    proof: Proof<'a>,
    /// None if nothing is known of faults.
    faults: Option<&'a [FaultWindow]>,
    /// Tells the drawings of a page apart.
    position: usize,
    /// The failure of a run whose example this is.
    failure: Option<&'a ShownFailure>,
    /// Whether the page has the logs of the nodes.
    has_logs: bool,
}

/// What the verifier says about a counterexample.
pub fn verification(is_verified: Option<bool>) -> &'static str {
    match is_verified {
        Some(true) => {
            "A verifier that shares no code with the checkers has confirmed this counterexample in the history."
        }
        Some(false) => {
            "The verifier has refuted this counterexample. That is a bug in Breakwater; please report it."
        }
        None => {
            "The verifier can neither confirm nor refute this counterexample, so it rests on the checker alone."
        }
    }
}

impl<'a> Violation<'a> {
    /// The violations of these checks, in their order.
    pub(super) fn all(
        checks: &'a [Check],
        faults: Option<&'a [FaultWindow]>,
    ) -> Vec<Violation<'a>> {
        let mut all = Vec::new();
        for check in checks {
            let is_named = |example: &&Counterexample| {
                let mut named = check.anomalies.iter().filter_map(|it| check.counterexample_of(it));
                named.any(|it| std::ptr::eq(it, *example))
            };
            let others = check.counterexamples.iter().filter(|it| !is_named(it));
            for proof in
                check.anomalies.iter().map(Proof::Anomaly).chain(others.map(Proof::Counterexample))
            {
                all.push(Violation {
                    check,
                    proof,
                    faults,
                    position: all.len(),
                    failure: None,
                    has_logs: false,
                });
            }
        }
        all
    }

    /// The examples of a run's failures, and then the other violations of its `checks`.
    pub(super) fn of_run(
        examples: &'a [(&'a ShownFailure, Check)],
        checks: &'a [Check],
        faults: &'a [FaultWindow],
    ) -> Vec<Violation<'a>> {
        let of = |checks| Violation::all(checks, Some(faults));
        let of_failures = examples.iter().filter_map(|(failure, check)| {
            Some(Violation {
                failure: Some(failure),
                ..of(std::slice::from_ref(check)).into_iter().next()?
            })
        });
        let mut all = Vec::from_iter(of_failures);
        let identity = |violation: &Violation<'a>| {
            Vec::from_iter(
                violation.operations().iter().map(|it| (it.invoke_index, it.invoke_time)),
            )
        };
        let shown = Vec::from_iter(all.iter().map(identity));
        all.extend(of(checks).into_iter().filter(|it| !shown.contains(&identity(it))));
        (0..).zip(all).map(|(position, it)| Violation { position, has_logs: true, ..it }).collect()
    }

    pub(super) fn operations(&self) -> &'a [CounterexampleOperation] {
        match self.proof {
            Proof::Counterexample(example) => &example.operations,
            Proof::Anomaly(anomaly) => &anomaly.operations,
        }
    }

    /// The time of its operations, if it has any.
    pub(super) fn span(&self) -> Option<Range<u64>> {
        CounterexampleOperation::span(self.operations()).map(|(from, to)| from..to)
    }

    pub(super) fn heading(&self) -> Markup {
        let key = match self.proof {
            Proof::Counterexample(example) => &example.key,
            Proof::Anomaly(anomaly) => &anomaly.key,
        };
        html! {
            "What broke"
            @if let Proof::Anomaly(anomaly) = self.proof { ": " (anomaly.kind) }
            @if let Some(key) = key { " on key " (key) }
            " " span.muted {
                @if let Some(workload) = &self.check.workload { (workload) ": " }
                (self.check.name)
            }
        }
    }

    /// The explanation and the drawing.
    pub(super) fn explanation_and_figure(&self, size: Size) -> Markup {
        let faults = self.faults.unwrap_or_default();
        html! {
            @match self.proof {
                Proof::Counterexample(example) => {
                    ol.explanation { @for step in &example.explanation { li { (step) } } }
                    @if !example.operations.is_empty() { (counterexample::figure(example, faults, self.position, size)) }
                },
                Proof::Anomaly(anomaly) => {
                    ol.explanation { @for step in &anomaly.explanation { li { (render_prose(step)) } } }
                    @match self.check.counterexample_of(anomaly) {
                        Some(example) => (counterexample::figure(example, faults, self.position, size)),
                        None => (anomaly::figure(anomaly, faults, self.position, size)),
                    }
                },
            }
            @match (self.failure, self.span()) {
                (Some(failure), _) => p {
                    @if let Some(sentence) = &failure.circumstances { (render_prose(sentence)) " " }
                    (failure.times.links(""))
                },
                (None, Some(span)) if self.has_logs => p {
                    (FailureTimes { shown: Some(span.end), last_fault: None }.links(""))
                },
                _ => {},
            }
        }
    }

    /// The table of its operations, and the faults around them.
    pub(super) fn details(&self) -> Markup {
        html! {
            @if !self.operations().is_empty() {
                h3 { "Operations of the counterexample" }
                @match self.proof {
                    Proof::Counterexample(example) => (counterexample::table(example)),
                    Proof::Anomaly(anomaly) => (operation_table(&anomaly.operations, None)),
                }
            }
            @if let Some(failure) = self.failure.filter(|_| self.operations().iter().all(|it| it.invoke_index != u64::MAX)) {
                p.note { (verification(failure.is_verified)) }
            }
            @if let Some(faults) = self.faults { (faults_around(self.operations(), faults)) }
        }
    }
}

/// The violations after the first, folded, and what the checks say about all their violations.
pub(super) fn other_violations_section(checks: &[Check], others: &[Violation<'_>]) -> Markup {
    html! {
        @if !others.is_empty() { h3 { (words::format_count(others.len() as u64, "more example")) } }
        @for other in others {
            details.other { summary { (other.heading()) } (other.explanation_and_figure(Size::Wide)) (other.details()) }
        }
        @for check in checks {
            @let hidden = check.partitions.map_or(0, |keys| keys.invalid.saturating_sub(check.counterexamples.len()));
            @if hidden > 0 && !check.counterexamples.is_empty() {
                p.note {
                    "Of the invalid keys, " (words::count(hidden as u64)) " more are \
                     not shown: those above are the simplest, and of those the earliest."
                }
            }
            @if !check.broken.is_empty() {
                p.note { "Weakest consistency models that are broken: " (check.broken.join(", ")) "." }
            }
        }
    }
}

fn faults_around(operations: &[CounterexampleOperation], faults: &[FaultWindow]) -> Markup {
    let Some((from, to)) = CounterexampleOperation::span(operations) else {
        return html! {};
    };
    let decimals = lanes::decimals_needed(operations);
    let moment = |time| moments::text(time, decimals);
    let near: Vec<&FaultWindow> =
        faults.iter().filter(|window| window.start <= to && window.end + AROUND >= from).collect();
    html! {
        h3 { "Faults around it" }
        @if near.is_empty() {
            p { "No fault was active from " (moment(from)) " to " (moment(to)) ", nor shortly before." }
        } @else {
            ul.plain {
                @for window in near {
                    li {
                        a href={ "#fault-" (window.index) } { "Fault " (window.index) } ": "
                        (window.description) ", active from " (words::format_time(window.start))
                        " to " (words::format_time(window.end))
                        span.muted { (relation(window, from, to)) }
                    }
                }
            }
        }
    }
}

fn relation(window: &FaultWindow, from: u64, to: u64) -> String {
    if window.end < from {
        return format!(
            " (healed {} before the first operation)",
            words::duration(from - window.end)
        );
    }
    match (window.start <= from, window.end >= to) {
        (true, true) => " (all the time)".to_owned(),
        (true, false) => " (healed in between)".to_owned(),
        (false, true) => " (began in between)".to_owned(),
        (false, false) => " (began and healed in between)".to_owned(),
    }
}
