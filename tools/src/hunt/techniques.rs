//! What each technique of the search adds, as a table in Markdown. Pure.
//!
//! The search draws the techniques of each run at random. So the runs with a technique can be compared
//! with the runs without it in the same search, and no technique needs searches of its own.

use std::collections::BTreeSet;

use campaign::search::plan::Technique;
use clap::ValueEnum;

use super::Observation;

/// The runs of one search up to the first one that fails with one bug.
pub(super) struct Attempt<'a> {
    bug: &'a str,
    runs: &'a [Observation],
    is_found: bool,
}

impl<'a> Attempt<'a> {
    pub(super) fn new(bug: &'a str, runs: &'a [Observation], found_after: Option<f64>) -> Self {
        let count = runs.partition_point(|run| found_after.is_none_or(|it| run.cpu_seconds <= it));
        Attempt { bug, runs: &runs[..count], is_found: found_after.is_some() }
    }
}

pub(super) fn render(attempts: &[Attempt<'_>]) -> String {
    let mut text =
        "| technique | with | without | found only with |\n|---|---|---|---|\n".to_owned();
    for technique in Technique::value_variants() {
        // A technique of storms is compared with other storms only.
        let is_comparable = |run: &Observation| {
            *technique <= Technique::Storms || run.techniques.contains(&Technique::Storms)
        };
        let [(with, found_with), (without, found_without)] = [true, false].map(|is_used| {
            let counts = |run: &_| is_comparable(run) && uses(run, technique) == is_used;
            effort(attempts, counts)
        });
        if attempts.iter().flat_map(|it| it.runs).any(|run| uses(run, technique)) {
            let name = technique.to_possible_value().expect("no technique is skipped");
            let only = Vec::from_iter(found_with.difference(&found_without).copied()).join(", ");
            text += &format!("| {} | {with} | {without} | {only} |\n", name.get_name());
        }
    }
    text + "\nCPU seconds for each first finding, in the runs with and without a technique, \
            and the number of those findings.\n"
}

fn uses(run: &Observation, technique: &Technique) -> bool {
    run.techniques.contains(technique)
}

/// The table cell for the runs that count, such as `12 (3)`, and the bugs that those runs found.
fn effort<'a>(
    attempts: &[Attempt<'a>],
    counts: impl Fn(&Observation) -> bool,
) -> (String, BTreeSet<&'a str>) {
    let mut seconds = 0.0;
    let mut found = Vec::new();
    for Attempt { bug, runs, is_found } in attempts {
        let starts = std::iter::once(0.0).chain(runs.iter().map(|run| run.cpu_seconds));
        let own = runs.iter().zip(starts).filter(|(run, _)| counts(run));
        seconds += own.map(|(run, start)| run.cpu_seconds - start).sum::<f64>();
        found.extend((*is_found && runs.last().is_some_and(&counts)).then_some(*bug));
    }
    let cell = match found.len() {
        0 => format!("over {seconds:.0} (0)"),
        count => format!("{:.0} ({count})", seconds / count as f64),
    };
    (cell, found.into_iter().collect())
}

#[cfg(test)]
#[test]
fn a_technique_is_charged_with_the_time_of_its_runs_until_the_first_finding() {
    use Technique::{Restarts, Storms};
    let run = |cpu_seconds, techniques: &[Technique]| Observation {
        cpu_seconds,
        techniques: techniques.iter().copied().collect(),
        ..Observation::default()
    };
    let runs = [run(5.0, &[]), run(7.0, &[Storms]), run(10.0, &[Storms, Restarts]), run(30.0, &[])];
    let text = render(&[Attempt::new("late", &runs, Some(10.0)), Attempt::new("no", &runs, None)]);
    assert!(text.contains("| storms | 10 (1) | over 30 (0) | late |"), "{text}");
    assert!(text.contains("| restarts | 6 (1) | over 4 (0) | late |"), "{text}");
}
