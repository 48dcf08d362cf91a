//! Judges the timelines of the elements.

use std::collections::{BTreeMap, BTreeSet};

use history::moments::duration;
use history::plural::format_count;
use history::{Float, Operation, Value};

use super::timeline::{Element, Timeline};
use crate::findings::{
    Findings, Spending, VerdictBasis, format_truncated, label, measurement, text,
};
use crate::model::{Initial, UnsuitableOperation};
use crate::order::{by_key, has_times};
use crate::{Budget, Check, CheckOptions, Measurement};

/// Quantiles of the latencies, as shares of all elements.
const QUANTILES: [(&str, f64); 5] =
    [("shortest", 0.0), ("median", 0.5), ("95 %", 0.95), ("99 %", 0.99), ("longest", 1.0)];

#[derive(Default)]
struct Tally {
    attempts: u64,
    stable: u64,
    never_read: u64,
    stale: u64,
    /// For each stable element the time from when it was known to its last miss, in nanoseconds.
    until_stable: Vec<u64>,
    /// For each lost element the time from when it was known to its last observation, in
    /// nanoseconds.
    until_lost: Vec<u64>,
}

/// Checks that no element is lost, duplicated, or invented.
///
/// Operations: `add` (an element), `read` (a list of all elements). Each key is a separate set.
pub(crate) fn check(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let mut findings = Findings::new(operations);
    let mut spending = Spending::new(budget);
    let mut tally = Tally::default();
    let mut spent = None;
    // Few anomalies are shown, and a lost acknowledged addition must be among them.
    let mut unacknowledged = Vec::new();
    for (key, members) in by_key(operations) {
        let mut timeline = Timeline::new(operations, &members)?;
        if let Err(reason) = timeline.find_absences(operations, &mut spending) {
            spent = Some(reason);
            break;
        }
        let mut judge = Judge {
            operations,
            key,
            last_reads: last_reads(operations, &timeline.reads),
            findings: &mut findings,
            tally: &mut tally,
        };
        let (later, first): (Vec<_>, Vec<_>) = timeline
            .elements
            .into_iter()
            .partition(|element| element.added.is_some() && element.acknowledged.is_none());
        first.iter().for_each(|element| judge.element(element, options.initial.as_ref()));
        unacknowledged.push((key, judge.last_reads, later));
    }
    for (key, last_reads, elements) in unacknowledged {
        let mut judge =
            Judge { operations, key, last_reads, findings: &mut findings, tally: &mut tally };
        elements.iter().for_each(|element| judge.element(element, options.initial.as_ref()));
    }
    if !has_times(operations) {
        (tally.until_stable, tally.until_lost) = (Vec::new(), Vec::new());
    }
    let measurements = measurements(&mut tally, &findings);
    let summary = format!(
        "{} stable, {} never read",
        format_count(tally.stable, "element"),
        tally.never_read
    );
    let valid = VerdictBasis::new(tally.stable, summary, "no element was observed to be stable");
    Ok(findings.into_check("set-full", spent, valid, measurements))
}

fn last_reads(operations: &[Operation], reads: &[usize]) -> BTreeSet<usize> {
    let of_nodes = reads.iter().filter_map(|&read| Some((operations[read].node.as_ref()?, read)));
    BTreeMap::from_iter(of_nodes).into_values().collect()
}

struct Judge<'a, 'f> {
    operations: &'a [Operation],
    key: Option<&'a Value>,
    /// The last successful read of each node.
    last_reads: BTreeSet<usize>,
    findings: &'f mut Findings<'a>,
    tally: &'f mut Tally,
}

impl Judge<'_, '_> {
    fn element(&mut self, element: &Element<'_>, initial: Option<&Initial>) {
        let Some(value) = element.value else { return };
        if element.added.is_some() || element.failed.is_some() {
            self.tally.attempts += 1;
        }
        self.origin(element, value, initial);
        if let Some((read, times)) = element.repeated {
            self.findings.add("duplicate-element", self.key, &[read], || {
                vec![format!(
                    "A has {} {times} times; a set has an element once.",
                    format_truncated(value)
                )]
            });
        }
        let began = |position: usize| self.operations[position].invoke_index;
        let present = element.present.map(began);
        let absent = element.absent.map(began);
        let lost = match (element.known, absent) {
            (Some((known, _)), Some(absent)) => known < absent && present < Some(absent),
            (None, _) | (_, None) => false,
        };
        if lost {
            self.lost(element, value);
        } else if present > absent {
            self.stable(element);
        } else if element.added.is_some() {
            self.tally.never_read += 1;
        }
    }

    /// Checks the origin of an element that was read.
    fn origin(&mut self, element: &Element<'_>, value: &Value, initial: Option<&Initial>) {
        let Some(last) = element.present else { return };
        // Without an addition, the first read has made the element known.
        let found = element.known.filter(|_| element.added.is_none()).map_or(last, |known| known.1);
        match initial {
            Some(Initial::Any) => return,
            Some(Initial::Value(Value::List(list))) if list.contains(value) => return,
            Some(Initial::Value(_)) | None => {}
        }
        let name = format_truncated(value);
        match (element.added, element.failed, element.known) {
            (None, Some(failed), _) => {
                self.findings.add("failed-add-visible", self.key, &[failed, found], || {
                    vec![
                        format!("A, the only addition of {name}, failed."),
                        format!("B found {name}: what failed must have no effect."),
                    ]
                });
            }
            (None, None, _) => self.findings.add("unexpected-element", self.key, &[found], || {
                vec![format!("A found {name}, which nobody tried to add.")]
            }),
            (Some(added), _, Some((known, reader)))
                if known < self.operations[added].invoke_index =>
            {
                self.findings.add("unexpected-element", self.key, &[reader, added], || {
                    vec![format!("A found {name} and ended before B, its first addition, began.")]
                });
            }
            (Some(_), _, _) => {}
        }
    }

    fn lost(&mut self, element: &Element<'_>, value: &Value) {
        let (Some((_, witness)), Some(missed)) = (element.known, element.absent) else {
            return;
        };
        let name = format_truncated(value);
        let operations = self.operations;
        let known_at = operations[witness].complete_time.unwrap_or(0);
        let found_at = element.present.map_or(0, |it| operations[it].invoke_time + 1);
        self.tally.until_lost.push(found_at.saturating_sub(known_at));
        let last_found = element.present.filter(|&present| present != witness);
        let mut involved: Vec<usize> =
            [Some(witness), last_found, Some(missed)].into_iter().flatten().collect();
        let wrong = involved.len() - 1;
        let addition = element.acknowledged.or(element.added).filter(|added| *added != witness);
        involved.extend(addition);
        let text = |operation: &Operation| read_with_or_without(operation, value);
        let keeper = element.present.filter(|present| self.last_reads.contains(present));
        let nodes = keeper.and_then(|it| operations[it].node.as_ref());
        let nodes = nodes.zip(operations[missed].node.as_ref());
        self.findings.add_told("lost-element", self.key, &involved, &[wrong], text, || {
            let how = match operations[witness].f.as_str() {
                "add" => format!("A added {name}, which was acknowledged."),
                _ => format!("A found {name}, so it was there when A ended."),
            };
            let last = match element.present {
                None => format!("No read ever found {name}."),
                Some(present) if present == witness => {
                    format!("No read that began later than A found {name}.")
                }
                Some(_) => format!("B was the last read to find {name}."),
            };
            let conclusion = match nodes {
                Some((keeper, other)) => format!(
                    "The last read on {keeper} still found it, so {other} has lost it or never got it."
                ),
                None => "Nothing removes elements, so it was lost.".to_owned(),
            };
            let missed = format!(
                "{} began{} after A ended, and did not find {name}; nor did any read after it. \
                {conclusion}",
                label(wrong),
                match operations[missed].invoke_time.saturating_sub(known_at) {
                    0 => String::new(),
                    time => format!(" {}", duration(time)),
                }
            );
            let outcome = if element.acknowledged.is_some() { "was" } else { "was never" };
let origin = addition.map(|_| format!("{} added {name}, which {outcome} acknowledged.", label(wrong + 1)));
origin.into_iter().chain([how, last, missed]).collect()
        });
    }

    fn stable(&mut self, element: &Element<'_>) {
        self.tally.stable += 1;
        let Some((known, witness)) = element.known else { return };
        let known_at = self.operations[witness].complete_time.unwrap_or(0);
        let latency = element.absent.map_or(0, |missed| {
            let missed = &self.operations[missed];
            if missed.invoke_index > known {
                self.tally.stale += 1;
            }
            (missed.invoke_time + 1).saturating_sub(known_at)
        });
        self.tally.until_stable.push(latency);
    }
}

/// Describes a read of many elements, reduced to one of them.
pub(crate) fn read_with_or_without(operation: &Operation, element: &Value) -> String {
    match operation.result.as_list() {
        Some(list) if operation.f == "read" => {
            let has = if list.contains(element) { "with" } else { "without" };
            let count = format_count(list.len() as u64, "element");
            format!("read -> {count}, {has} {}", format_truncated(element))
        }
        _ => text(operation),
    }
}

fn measurements(tally: &mut Tally, findings: &Findings<'_>) -> Vec<Measurement> {
    let mut measurements = vec![
        measurement("attempted", tally.attempts),
        measurement("stable", tally.stable),
        measurement("lost", findings.count("lost-element")),
        measurement("never read", tally.never_read),
        measurement("stale", tally.stale),
        measurement("duplicated", findings.count("duplicate-element")),
    ];
    for (what, latencies) in
        [("until stable", &mut tally.until_stable), ("until lost", &mut tally.until_lost)]
    {
        latencies.sort_unstable();
        // If all latencies are 0, there is nothing to report.
        if latencies.last().is_none_or(|longest| *longest == 0) {
            continue;
        }
        for (name, share) in QUANTILES {
            if let Some(latency) = quantile(latencies, share) {
                let millis = (latency as f64 / 1e3).round() / 1e3;
                let millis = Value::Float(Float(millis));
                measurements.push(measurement(&format!("{what}, {name}, ms"), millis));
            }
        }
    }
    measurements
}

/// The quantile of the latencies, computed as in Jepsen.
fn quantile(sorted: &[u64], share: f64) -> Option<u64> {
    let position = (sorted.len() as f64 * share).floor() as usize;
    sorted.get(position.min(sorted.len().checked_sub(1)?)).copied()
}
