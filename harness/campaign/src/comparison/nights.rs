//! Compares two suite runs case by case, by the same rule as a suite run and its baseline. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::case_metrics::CaseMetrics;
use super::difference::{self, Comparison, Difference, Row, RunGroup};
use super::rule::{CLEAR_SLOWDOWN, Conditions};
use super::series::{Kind, SAMPLES_MIN, Series};
use super::turns::{Pairs, Turns};

/// The metrics of one of the two compared suite runs.
pub struct SuiteRunMetrics {
    pub runs: RunGroup,
    /// The metrics of each case, by the name of the case.
    pub cases: BTreeMap<String, CaseMetrics>,
}

/// The number of a suite run's metrics that can count as a regression; at least 1.
pub(crate) fn decisive_metrics(cases: &BTreeMap<String, CaseMetrics>) -> usize {
    let of_case = |case: &CaseMetrics| {
        let measured = case.series.values().filter(|series| series.count() >= SAMPLES_MIN);
        measured
            .filter(|series| Conditions::between(case, case, 1).other_cause(series.kind).is_none())
            .count()
    };
    cases.values().map(of_case).sum::<usize>().max(1)
}

/// Compares B to A.
pub fn compare_nights(a: SuiteRunMetrics, b: SuiteRunMetrics) -> Comparison {
    let metrics = decisive_metrics(&b.cases);
    let mut rows = Vec::new();
    let mut changes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut uncompared = Vec::new();
    for name in BTreeSet::from_iter(a.cases.keys().chain(b.cases.keys())) {
        let (Some(in_a), Some(in_b)) = (a.cases.get(name), b.cases.get(name)) else {
            let side = if a.cases.contains_key(name) { "A" } else { "B" };
            changes.entry(format!("cases: only in {side}")).or_default().push(name);
            uncompared.push(name.clone());
            continue;
        };
        for change in in_a.inputs.changes_to(&in_b.inputs) {
            changes.entry(change.to_string()).or_default().push(name);
        }
        let own = rows_of_case(in_a, in_b, &Turns::default(), metrics).into_iter();
        if own.as_slice().iter().all(|row| row.difference == Difference::NotMeasured) {
            uncompared.push(name.clone());
        }
        rows.extend(own.map(|row| Row { name: format!("{}: {name}", row.name), ..row }));
    }
    let line = |(change, cases): (String, Vec<&str>)| {
        if a.cases.keys().eq(&cases) { change } else { format!("{change} ({})", cases.join("; ")) }
    };
    let unlike = changes.into_iter().map(line).collect();
    Comparison::new(a.runs, b.runs, unlike, uncompared, rows)
}

/// A row for each metric of one case. `turns` has the interleaved runs of both sides.
pub(super) fn rows_of_case(
    a: &CaseMetrics,
    b: &CaseMetrics,
    turns: &Turns,
    metrics: usize,
) -> Vec<Row> {
    let conditions = Conditions::between(a, b, metrics);
    let mut rows = Vec::new();
    for (metric, in_b) in &b.series {
        let Some(in_a) = a.series.get(metric) else { continue };
        let mut row = row(metric.clone(), in_a, in_b, conditions);
        match (turns.has_regressed(metric, conditions), row.difference) {
            (Some(true), _) => row.difference = Difference::Worse,
            (Some(false), Difference::Worse) => row.difference = Difference::NotSeen,
            (None, _)
                if turns.0.get(metric).is_some_and(Pairs::stays_undecided)
                    || in_b.is_clearly_worse_than(in_a, conditions) =>
            {
                (row.difference, row.caveat) = (Difference::Worse, Some(CLEAR_SLOWDOWN));
            }
            (None, Difference::Worse | Difference::Better) => {
                row.caveat = conditions.other_cause(in_b.kind)
            }
            (None, Difference::NotSeen)
                if matches!(in_b.kind, Kind::Cpu | Kind::Memory)
                    && in_b.is_worse_than(in_a, Conditions { is_in_turns: true, ..conditions }) =>
            {
                row.difference = Difference::Worse;
                row.caveat = Some("a change this small needs interleaved runs to be confirmed");
            }
            _ => {}
        }
        row.is_regression = row.difference == Difference::Worse && row.caveat.is_none();
        rows.push(row);
    }
    difference::withhold_praise_if_less_served(&mut rows);
    rows
}

fn row(name: String, a: &Series, b: &Series, conditions: Conditions) -> Row {
    let is_measured = a.is_measured() && b.is_measured();
    Row {
        chance: is_measured.then(|| (2.0 * b.p_value(a).min(a.p_value(b))).min(1.0)),
        difference: if b.is_worse_than(a, conditions) {
            Difference::Worse
        } else if a.is_worse_than(b, conditions) {
            Difference::Better
        } else if is_measured {
            Difference::NotSeen
        } else {
            Difference::NotMeasured
        },
        ..Row::new(name, a, b)
    }
}
