//! Compares all measures of two groups of runs.

use std::collections::{BTreeMap, BTreeSet};

use report::terminal::verdict_word;
use serde::Serialize;

use super::bootstrap::{self, CONFIDENCE, Estimate};
use super::inputs::Inputs;
use super::measure::{Measure, Prepared, Unit};
use super::rule::{CLEAR_SLOWDOWN, MACHINE, SHARE_MIN};
use super::sample::{BLOCK, Group};

/// Version of the `--json` output.
pub(super) const FORMAT: u32 = 1;
/// Most repetitions of each measure.
const REPETITIONS_MAX: usize = 4_000;
/// Fewest repetitions, which the correction for many measures needs.
const REPETITIONS_MIN: usize = 1_000;
/// Computation steps for each measure; with much data they limit the repetitions.
const STEPS_MAX: usize = 60_000_000;

/// The caveat of a loss of availability that the runs neither prove nor rule out.
const MAY_SERVE_LESS: &str = "more runs are needed to tell how much lower B's availability is";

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
    /// The cases that were not compared, because only one side has figures for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) uncompared: Vec<String>,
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

    /// Number of measures in which B is worse by enough to fail `--fail-on-regression`.
    pub(crate) fn regressions(&self) -> usize {
        self.rows.iter().filter(|row| row.is_regression).count()
    }

    /// Whether B served clearly less than A, in too few blocks to call that a regression.
    pub(crate) fn may_serve_less(&self) -> bool {
        self.rows.iter().any(|row| row.caveat == Some(MAY_SERVE_LESS))
    }

    /// Whether real runs of B were worse, but did not take enough turns with those of A.
    pub(crate) fn needs_turns(&self) -> bool {
        let is_slower =
            |row: &Row| row.difference == Difference::Worse && row.caveat == Some(MACHINE);
        self.regressions() == 0 && (self.has_clear_slowdown() || self.rows.iter().any(is_slower))
    }

    /// Whether B was slower by too much to ignore, although that does not prove a regression.
    pub(crate) fn has_clear_slowdown(&self) -> bool {
        self.rows.iter().any(|row| row.caveat == Some(CLEAR_SLOWDOWN))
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
    /// Sentences about what limits the figures of the runs.
    pub(crate) notes: BTreeSet<String>,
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
    /// Whether an outage of A was cut short.
    pub(super) a_is_lower_bound: bool,
    pub(super) b_is_lower_bound: bool,
    /// The reason why the change may not mean what it seems to.
    pub(super) caveat: Option<&'static str>,
    pub(super) is_regression: bool,
}

impl Row {
    /// Draws no conclusion from the change if the conclusion would be `difference`.
    fn withhold(&mut self, difference: Difference, reason: &'static str) {
        if self.difference == difference {
            self.difference = Difference::NotMeasured;
            self.caveat = Some(reason);
        }
    }

    /// Whether B served less by the size of a regression, be it by chance or not.
    fn has_served_less(&self) -> bool {
        self.a.zip(self.b).is_some_and(|(a, b)| match self.unit {
            Unit::Served => a.value - b.value > SHARE_MIN,
            Unit::Lost => b.value - a.value > SHARE_MIN,
            _ => false,
        })
    }
}

/// A system that turns operations away has more time for the others.
pub(super) fn withhold_praise_if_less_served(rows: &mut [Row]) {
    let is_proven = |row: &Row| row.unit == Unit::Served && row.difference == Difference::Worse;
    if rows.iter().any(|row| is_proven(row) || row.has_served_less()) {
        rows.iter_mut().for_each(|row| row.withhold(Difference::Better, "B served less"));
    }
}

/// A wrong answer can be faster than a right answer.
pub(super) fn withhold_praise_if_invalid(rows: &mut [Row], a: &RunGroup, b: &RunGroup) {
    if b.verdicts.contains_key("invalid") && !a.verdicts.contains_key("invalid") {
        rows.iter_mut().for_each(|row| row.withhold(Difference::Better, "B has invalid runs"));
    }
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
    let measures = Measure::with_data([a, b]);
    let mut rows: Vec<Row> = measures.iter().map(|measure| row(measure, a, b)).collect();
    let chances: Vec<f64> = rows.iter().filter_map(|row| row.chance).collect();
    let measured = rows.iter_mut().filter(|row| row.chance.is_some());
    for (row, is_seen) in measured.zip(bootstrap::discoveries(&chances, 1.0 - CONFIDENCE)) {
        if !is_seen {
            row.difference = Difference::NotSeen;
        }
        if row.a_is_lower_bound {
            row.withhold(Difference::Worse, "A was cut short");
        }
        if row.b_is_lower_bound {
            row.withhold(Difference::Better, "B was cut short");
        }
    }
    let judged = super::groups::judged_rows(a, b);
    let has_regression = judged.iter().any(|row| row.is_regression);
    for (row, measure) in rows.iter_mut().zip(&measures) {
        if measure.is_share_of_whole_run() && row.has_served_less() && !has_regression {
            row.withhold(Difference::NotSeen, MAY_SERVE_LESS);
            row.caveat = Some(MAY_SERVE_LESS);
        }
    }
    rows.extend(judged);
    withhold_praise_if_less_served(&mut rows);
    withhold_praise_if_invalid(&mut rows, &side(a), &side(b));
    Comparison {
        format: FORMAT,
        a: side(a),
        b: side(b),
        unlike: unlike(a, b),
        uncompared: Vec::from_iter(cases(a).symmetric_difference(&cases(b)).cloned()),
        rows,
        method: method(a, b),
    }
}

/// The workloads and faults of the runs, such as `register-partition`.
fn cases(group: &Group) -> BTreeSet<String> {
    group.runs.iter().filter_map(|run| Some(run.run.split_once('/')?.0.to_owned())).collect()
}

fn side(group: &Group) -> RunGroup {
    let mut verdicts = BTreeMap::new();
    for run in &group.runs {
        let word = run.verdict.map_or("not checked", verdict_word).to_lowercase();
        *verdicts.entry(word).or_insert(0) += 1;
    }
    let blocks = group.runs.iter().flat_map(|run| &run.blocks);
    RunGroup {
        name: group.name.clone(),
        runs: group.runs.iter().map(|run| run.run.clone()).collect(),
        verdicts,
        operations: blocks.map(|block| block.invoked).sum(),
        notes: group.runs.iter().flat_map(|run| run.notes.clone()).collect(),
    }
}

/// Describes options that differ: `rate: 250 in A, 500 in B`
fn unlike(a: &Group, b: &Group) -> Vec<String> {
    let inputs = |group: &Group| {
        let mut inputs = Inputs::default();
        group.runs.iter().for_each(|run| inputs.add(&run.options));
        inputs
    };
    inputs(a).changes_to(&inputs(b)).iter().map(ToString::to_string).collect()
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
    let difference = match change.map(|change| difference(unit, change)) {
        Some(Difference::Worse) if measure.differs_by_idle_time(b, a) => Difference::NotSeen,
        Some(Difference::Better) if measure.differs_by_idle_time(a, b) => Difference::NotSeen,
        seen => seen.unwrap_or(Difference::NotMeasured),
    };
    Row {
        name: measure.name(),
        unit,
        a: estimate(0),
        b: estimate(1),
        change,
        chance,
        difference,
        a_is_lower_bound: measure.is_lower_bound(a),
        b_is_lower_bound: measure.is_lower_bound(b),
        caveat: None,
        is_regression: false,
    }
}

/// The result of [`changed`] for two equal numbers.
fn unchanged(unit: Unit) -> f64 {
    if unit.is_share() { 0.0 } else { 1.0 }
}

/// The change: a difference for shares, a factor for everything else.
pub(super) fn changed(unit: Unit, a: f64, b: f64) -> Option<f64> {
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
            "A single run per side shows only the variation within that run. Before you rely on \
             the result, make several interleaved runs of A and B, and compare their folders."
        }
        _ => "The bootstrap resamples runs first, and then blocks of time within each run.",
    };
    format!(
        "Intervals hold the middle {:.0} % of up to {REPETITIONS_MAX} repetitions in which blocks \
         of {} s are resampled with replacement (bootstrap). {runs} With so many metrics some \
         intervals miss \"no change\" by chance: differences are reported so that no more than \
         {:.0} % of them are expected to be due to chance (Benjamini and Hochberg 1995). \
         Failover, recovery and the longest time without a success, which counts writes only, are \
         means. Only the medians decide on a regression, by the rule in docs/reference/suites.md.",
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
    use report::figures::FaultFigures;
    use report::numbers::LatencyScope;
    use serde_json::json;
    use workloads::checker::Verdict;

    use super::*;
    use crate::comparison::case_figures::CaseFigures;
    use crate::comparison::sample::{Block, Sample};
    use crate::comparison::series::{Kind, Series};
    use crate::comparison::text;

    fn kill(ms: u64, is_cut_short: bool) -> FaultFigures {
        let time = ms * 1_000_000;
        let at_most = (!is_cut_short).then_some(time);
        let outage = json!({ "start": 0, "time": time, "at_least": time, "at_most": at_most });
        let fault = json!({
            "index": 0, "kind": "kill", "description": "", "targets": [], "start": 0, "end": 0,
            "failover": outage, "recovery": outage,
        });
        serde_json::from_value(fault).unwrap()
    }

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
                served: BTreeMap::from([(LatencyScope::All, (200, 201))]),
                served_by_class: BTreeMap::new(),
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
            write_outage: kill(1_000, false).failover,
            faults: vec![kill(ms * 10, false), kill(ms * 11, false)],
            notes: Vec::new(),
            figures: CaseFigures {
                series: [("p50".to_owned(), Series::new(Kind::Latency, vec![ms * 1_000_000; 12]))]
                    .into(),
                ..CaseFigures::default()
            },
            started: name.to_owned(),
        }
    }

    pub(crate) fn group(name: &str, ms: &[u64], rate: &str) -> Group {
        Group { name: name.to_owned(), runs: ms.iter().map(|&ms| run(name, ms, rate)).collect() }
    }

    fn found(comparison: &Comparison, name: &str) -> Difference {
        comparison.rows.iter().find(|row| row.name == name).unwrap().difference
    }

    #[test_tiers::tier(ci)]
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

    #[test_tiers::tier(ci)]
    fn a_system_that_serves_less_or_wrongly_is_never_better() {
        let a = group("a", &[10, 10], "250");
        let mut refusing = group("b", &[5, 5], "250");
        for block in refusing.runs.iter_mut().flat_map(|run| &mut run.blocks) {
            block.served.insert(LatencyScope::All, (200, 220));
        }
        let mut wrong = group("b", &[5, 5], "250");
        wrong.runs[0].verdict = Some(Verdict::Invalid);
        let [refusing, wrong] = [refusing, wrong].map(|b| text::render(&compare_groups(&a, &b)));
        assert!(!refusing.contains("better") && !wrong.contains("better"), "{refusing}{wrong}");
        let p99 = refusing.lines().find(|line| line.starts_with("latency p99,")).unwrap();
        assert!(p99.contains("not served") && p99.ends_with("B is worse"), "{p99}");
    }

    #[test_tiers::tier(ci)]
    fn an_outage_that_was_cut_short_can_be_worse_but_not_better() {
        let exact = group("a", &[10], "250");
        let cut_at = |ms| {
            let mut cut = group("b", &[10], "250");
            cut.runs[0].faults = vec![kill(ms, true); 2];
            cut
        };
        let failover = |a, b| found(&compare_groups(a, b), "failover after kill");
        let [early, late] = [20, 900].map(cut_at);
        assert_eq!(failover(&exact, &late), Difference::Worse);
        assert_eq!(failover(&exact, &early), Difference::NotMeasured);
        assert_eq!(failover(&early, &exact), Difference::NotMeasured);
    }

    #[test_tiers::tier(ci)]
    fn real_runs_regress_only_in_turns_and_beyond_the_margin() {
        let in_turns = |ms| {
            let mut side = group("any", &[ms; 5], "250");
            for (minute, run) in side.runs.iter_mut().enumerate() {
                run.started = format!("{minute}:{ms}");
                run.blocks.truncate(1);
            }
            side
        };
        let to = |ms| compare_groups(&in_turns(10), &in_turns(ms));
        assert!(to(11).regressions() == 0 && to(15).regressions() == 1);
        assert!(compare_groups(&group("a", &[10], "250"), &group("b", &[15], "250")).needs_turns());
    }

    #[test]
    fn one_long_outage_is_neither_passed_nor_praised() {
        let mut down = group("b", &[5], "250");
        down.runs[0].blocks.truncate(2);
        down.runs[0].blocks[1].served.insert(LatencyScope::All, (0, 201));
        down.runs[0].blocks[1].latencies.clear();
        let comparison = compare_groups(&group("a", &[10], "250"), &down);
        assert!(comparison.may_serve_less());
        assert!(comparison.rows.iter().all(|row| row.difference != Difference::Better));
    }

    #[test]
    fn a_longer_pause_between_writes_is_no_outage() {
        let mut idle = group("b", &[10, 10], "250");
        for outage in idle.runs.iter_mut().filter_map(|run| run.write_outage.as_mut()) {
            outage.time *= 2;
            outage.at_least = 0;
        }
        let gap = row(&Measure::LongestGap, &group("a", &[10, 10], "250"), &idle);
        assert_eq!(gap.difference, Difference::NotSeen);
    }

    #[test]
    fn options_that_differ_are_told() {
        let comparison = compare_groups(&group("a", &[10], "250"), &group("b", &[10], "500"));
        assert_eq!(comparison.unlike, ["rate: 250 in A, 500 in B"]);
        assert!(comparison.method.contains("several interleaved runs"));
    }

    #[test]
    fn a_tail_of_a_few_operations_is_not_measured() {
        let mut few = group("a", &[10], "250");
        for block in &mut few.runs[0].blocks {
            block.latencies.values_mut().for_each(|latencies| latencies.truncate(3));
            block.served.insert(LatencyScope::All, (3, 3));
        }
        let comparison = compare_groups(&few, &group("b", &[10], "250"));
        assert_eq!(found(&comparison, "latency p99, whole run"), Difference::NotMeasured);
        assert_ne!(found(&comparison, "latency p50, whole run"), Difference::NotMeasured);
        // With one run on each side there is only one longest gap.
        assert_eq!(found(&comparison, "longest time without a success"), Difference::NotMeasured);
    }

    #[test_tiers::tier(ci)]
    fn a_group_without_operations_is_no_evidence() {
        let full = group("a", &[10], "250");
        assert!(compare_groups(&full, &full).has_evidence());
        let mut empty = group("b", &[10], "250");
        empty.runs[0].blocks = vec![Block { length: BLOCK, ..Block::default() }];
        assert!(!compare_groups(&full, &empty).has_evidence());
    }
}
