//! Compares all measures of two groups of runs.

use std::collections::{BTreeMap, BTreeSet};

use report::terminal::verdict_word;
use serde::Serialize;

use super::bootstrap::{self, CONFIDENCE, Estimate};
use super::measure::{Measure, Prepared, Unit};
use super::sample::{BLOCK, Group, Sample};

/// Version of the `--json` output.
const FORMAT: u32 = 1;
/// Most repetitions of each measure.
const REPETITIONS_MAX: usize = 4_000;
/// Fewest repetitions, which the correction for many measures needs.
const REPETITIONS_MIN: usize = 1_000;
/// Computation steps for each measure; with much data they limit the repetitions.
const STEPS_MAX: usize = 60_000_000;

/// The comparison of two groups of runs.
#[derive(Debug, Clone, Serialize)]
pub struct Comparison {
    /// Version of this format.
    pub format: u32,
    /// The baseline.
    pub a: RunGroup,
    /// The group that is compared with the baseline.
    pub b: RunGroup,
    /// Descriptions of the options that differ between the groups.
    pub unlike: Vec<String>,
    /// Every measure.
    pub rows: Vec<Row>,
    /// Description of the statistical method.
    pub method: String,
}

impl Comparison {
    /// Number of measures for which both groups have enough data.
    pub(super) fn measured(&self) -> usize {
        self.rows.iter().filter(|row| row.difference != Difference::NotMeasured).count()
    }

    /// Whether both groups have operations, and at least one measure could be compared.
    pub(crate) fn has_evidence(&self) -> bool {
        self.a.operations > 0 && self.b.operations > 0 && self.measured() > 0
    }
}

/// One of the two groups.
#[derive(Debug, Clone, Serialize)]
pub struct RunGroup {
    /// The given name.
    pub name: String,
    /// Names of the runs.
    pub runs: Vec<String>,
    /// Number of runs with each verdict.
    pub verdicts: BTreeMap<String, usize>,
    /// Number of operations.
    pub operations: u64,
}

/// One measure.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// Name for people: `latency p99, no fault`.
    pub name: String,
    /// Unit of the numbers.
    pub unit: Unit,
    /// Value in A. None if A has no data, or too little.
    pub a: Option<Estimate>,
    /// Value in B.
    pub b: Option<Estimate>,
    /// B / A, or B - A for shares.
    pub change: Option<Estimate>,
    /// Probability that chance alone causes such a change, from 0 to 1.
    pub chance: Option<f64>,
    /// Interpretation of the change, given the number of measures.
    pub difference: Difference,
}

/// Interpretation of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Difference {
    /// B is better, and chance does not explain it.
    Better,
    /// B is worse, and chance does not explain it.
    Worse,
    /// Chance may explain the change.
    NotSeen,
    /// One of the groups has too little data.
    NotMeasured,
}

impl Difference {
    /// Text for people.
    pub fn words(self) -> &'static str {
        match self {
            Difference::Better => "B is better",
            Difference::Worse => "B is worse",
            Difference::NotSeen => "no difference seen",
            Difference::NotMeasured => "not measured",
        }
    }

    /// A symbol for each, so that the meaning does not depend on colour.
    pub fn sign(self) -> &'static str {
        match self {
            Difference::Better => "▲",
            Difference::Worse => "▼",
            Difference::NotSeen => "=",
            Difference::NotMeasured => "–",
        }
    }
}

/// Compares B to A.
pub fn compare_groups(a: &Group, b: &Group) -> Comparison {
    let mut rows: Vec<Row> =
        Measure::with_data([a, b]).iter().map(|measure| row(measure, a, b)).collect();
    let chances: Vec<f64> = rows.iter().filter_map(|row| row.chance).collect();
    let measured = rows.iter_mut().filter(|row| row.chance.is_some());
    for (row, is_seen) in measured.zip(bootstrap::discoveries(&chances, 1.0 - CONFIDENCE)) {
        if !is_seen {
            row.difference = Difference::NotSeen;
        }
    }
    Comparison {
        format: FORMAT,
        a: side(a),
        b: side(b),
        unlike: unlike(a, b),
        rows,
        method: method(a, b),
    }
}

fn side(group: &Group) -> RunGroup {
    let mut verdicts = BTreeMap::new();
    for run in &group.runs {
        let word = run.verdict.map_or("not judged", verdict_word).to_lowercase();
        *verdicts.entry(word).or_insert(0) += 1;
    }
    let blocks = group.runs.iter().flat_map(|run| &run.blocks);
    RunGroup {
        name: group.name.clone(),
        runs: group.runs.iter().map(|run| run.run.clone()).collect(),
        verdicts,
        operations: blocks.map(|block| block.invoked).sum(),
    }
}

/// Describes options that differ: `rate: 250 in A, 500 in B`
fn unlike(a: &Group, b: &Group) -> Vec<String> {
    let values = |group: &Group, name: &str| -> Vec<String> {
        let of_run = |run: &Sample| run.options.get(name).cloned();
        let values: BTreeSet<String> =
            group.runs.iter().map(of_run).map(|value| value.unwrap_or("none".to_owned())).collect();
        values.into_iter().collect()
    };
    let runs = a.runs.iter().chain(&b.runs);
    let names: BTreeSet<&String> = runs.flat_map(|run| run.options.keys()).collect();
    names
        .into_iter()
        .filter_map(|name| {
            let in_a = values(a, name);
            let in_b = values(b, name);
            let said = |values: Vec<String>| values.join(" and ");
            (in_a != in_b).then(|| format!("{name}: {} in A, {} in B", said(in_a), said(in_b)))
        })
        .collect()
}

fn row(measure: &Measure, a: &Group, b: &Group) -> Row {
    let unit = measure.unit();
    let sides = [(a, 0), (b, 1)].map(|(group, side)| {
        let prepared = Prepared::new(measure, group);
        let units = measure.units(group);
        let seen = prepared.value(&bootstrap::as_seen(&units));
        let repetitions =
            (STEPS_MAX / prepared.cost().max(1)).clamp(REPETITIONS_MIN, REPETITIONS_MAX);
        let drawn: Vec<Option<f64>> = bootstrap::draws(&units, repetitions, side)
            .iter()
            .map(|weights| prepared.value(weights))
            .collect();
        // A single number, such as the longest gap of one run, does not show any variation.
        let varies = units.iter().sum::<usize>() > 1;
        (seen, drawn, varies)
    });
    let estimate = |side: usize| {
        let (seen, drawn, _) = &sides[side];
        bootstrap::interval((*seen)?, drawn.iter().copied())
    };
    let pairs = sides[0].1.iter().zip(&sides[1].1);
    let changes = || pairs.clone().map(|(a, b)| changed(unit, (*a)?, (*b)?));
    let change = sides[0].0.zip(sides[1].0).and_then(|(in_a, in_b)| {
        bootstrap::interval(changed(unit, in_a, in_b)?, changes())
            .filter(|_| sides[0].2 && sides[1].2)
    });
    let chance = change.map(|_| bootstrap::chance(unchanged(unit), changes()));
    let difference = change.map_or(Difference::NotMeasured, |change| difference(unit, change));
    Row { name: measure.name(), unit, a: estimate(0), b: estimate(1), change, chance, difference }
}

/// The result of [`changed`] for two equal numbers.
fn unchanged(unit: Unit) -> f64 {
    if unit.is_share() { 0.0 } else { 1.0 }
}

/// The change: a difference for shares, a factor for everything else.
fn changed(unit: Unit, a: f64, b: f64) -> Option<f64> {
    if unit.is_share() { Some(b - a) } else { (a > 0.0).then(|| b / a) }
}

fn difference(unit: Unit, change: Estimate) -> Difference {
    let none = unchanged(unit);
    let (more, less) = if unit.more_is_better() {
        (Difference::Better, Difference::Worse)
    } else {
        (Difference::Worse, Difference::Better)
    };
    match change {
        Estimate { low, .. } if low > none => more,
        Estimate { high, .. } if high < none => less,
        _ => Difference::NotSeen,
    }
}

fn method(a: &Group, b: &Group) -> String {
    let runs = match (a.runs.len(), b.runs.len()) {
        (1, _) | (_, 1) => {
            "One run on a side only shows how that run varies in itself: before a change is judged \
            by it, make several runs of each, in turn, and compare the folders."
        }
        _ => "Runs are drawn first, and then the blocks of each.",
    };
    format!(
        "Intervals hold the middle {:.0} % of up to {REPETITIONS_MAX} repetitions in which \
        blocks of {} s are drawn again with replacement (bootstrap). {runs} With so many \
        measures some intervals miss \"no change\" by chance: a difference is named only if, of \
        all that are named, no more than {:.0} % are expected to be chance (Benjamini and Hochberg \
        1995). A fault after which the nodes did not serve again has no recovery time, and is left \
        out of that measure.",
        CONFIDENCE * 100.0,
        BLOCK / 1_000_000_000,
        (1.0 - CONFIDENCE) * 100.0
    )
}

/// Counts the verdicts of the runs: `2 valid, 1 invalid`.
pub(super) fn verdicts(side: &RunGroup) -> String {
    let counts: Vec<String> =
        side.verdicts.iter().map(|(word, count)| format!("{count} {word}")).collect();
    counts.join(", ")
}

#[cfg(test)]
pub(super) mod tests {
    use report::numbers::LatencyScope;
    use workloads::checker::Verdict;

    use super::*;
    use crate::comparison::sample::Block;

    /// A run with 20 blocks, and latencies around `ms`.
    pub(crate) fn run(name: &str, ms: u64, rate: &str) -> Sample {
        let block = |position: u64| {
            let latencies: Vec<u64> = (0..200)
                .map(|number| (ms * 1_000_000) * (80 + (number * 7 + position) % 41) / 100)
                .collect();
            Block {
                length: BLOCK,
                ok: 200,
                invoked: 201,
                info: 1,
                latencies: BTreeMap::from([(LatencyScope::All, latencies)]),
                served: BTreeMap::from([(LatencyScope::All, (49 + position % 2, 50))]),
            }
        };
        Sample {
            run: name.to_owned(),
            options: BTreeMap::from([("rate".to_owned(), rate.to_owned())]),
            verdict: Some(Verdict::Valid),
            blocks: (0..20).map(block).collect(),
            recoveries: vec![
                ("kill".to_owned(), ms * 10_000_000),
                ("kill".to_owned(), ms * 11_000_000),
            ],
            longest_gap: 1_000_000_000,
        }
    }

    pub(crate) fn group(name: &str, ms: &[u64], rate: &str) -> Group {
        Group { name: name.to_owned(), runs: ms.iter().map(|&ms| run(name, ms, rate)).collect() }
    }

    fn found(comparison: &Comparison, name: &str) -> Difference {
        comparison.rows.iter().find(|row| row.name == name).unwrap().difference
    }

    #[test]
    fn twice_the_latency_is_seen_and_the_same_is_not() {
        let a = group("a", &[10, 11, 10], "250");
        let b = group("b", &[20, 21, 22], "250");
        let worse = compare_groups(&a, &b);
        assert_eq!(found(&worse, "latency p50, whole run"), Difference::Worse);
        assert_eq!(found(&worse, "recovery after kill"), Difference::Worse);
        assert_eq!(found(&worse, "throughput"), Difference::NotSeen);
        let better = compare_groups(&b, &a);
        assert_eq!(found(&better, "latency p99, whole run"), Difference::Better);
        let same = compare_groups(&a, &group("c", &[10, 11, 10], "250"));
        assert!(same.rows.iter().all(|row| row.difference != Difference::Worse), "{same:?}");
        assert!(same.unlike.is_empty());
    }

    #[test]
    fn options_that_differ_are_told() {
        let comparison = compare_groups(&group("a", &[10], "250"), &group("b", &[10], "500"));
        assert_eq!(comparison.unlike, ["rate: 250 in A, 500 in B"]);
        assert!(comparison.method.contains("several runs of each"));
    }

    #[test]
    fn a_tail_of_a_few_operations_is_not_measured() {
        let mut few = group("a", &[10], "250");
        for block in &mut few.runs[0].blocks {
            block.latencies.values_mut().for_each(|latencies| latencies.truncate(3));
        }
        let comparison = compare_groups(&few, &group("b", &[10], "250"));
        assert_eq!(found(&comparison, "latency p99, whole run"), Difference::NotMeasured);
        assert_ne!(found(&comparison, "latency p50, whole run"), Difference::NotMeasured);
        // With one run on each side there is only one longest gap.
        assert_eq!(found(&comparison, "longest time without a success"), Difference::NotMeasured);
    }

    #[test]
    fn a_group_without_operations_is_no_evidence() {
        let full = group("a", &[10], "250");
        assert!(compare_groups(&full, &full).has_evidence());
        let mut empty = group("b", &[10], "250");
        empty.runs[0].blocks = vec![Block { length: BLOCK, ..Block::default() }];
        assert!(!compare_groups(&full, &empty).has_evidence());
    }
}
