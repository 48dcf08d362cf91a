//! Compares two nights case by case, by the rule that a night applies to its baseline. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::bootstrap::Estimate;
use super::case_figures::CaseFigures;
use super::difference::{self, Comparison, Difference, Row, RunGroup};
use super::measure::Unit;
use super::series::{Conditions, Kind, MILLION, SAMPLES_MIN, Series};

const METHOD: &str = "Each value is the median of a case's samples: one for each fault, or for each \
    slice of quiet time. A difference is named by the rule for regressions in docs/reference/suites.md.";

/// One side of the comparison.
pub(crate) struct NightFigures {
    pub(crate) runs: RunGroup,
    /// By the name of the case.
    pub(crate) cases: BTreeMap<String, CaseFigures>,
}

/// Something other than the system that can change this kind of figure from night to night.
pub(crate) fn other_cause(case: &CaseFigures, kind: Kind) -> Option<&'static str> {
    if case.inputs.are_drawn() {
        Some("the setup or the load is random")
    } else if !case.inputs.is_sealed() && kind != Kind::Failover {
        Some("a real run depends on the machine")
    } else {
        None
    }
}

/// The number of a night's figures that can be a regression; at least 1.
pub(crate) fn decisive_figures(cases: &BTreeMap<String, CaseFigures>) -> usize {
    let of_case = |case: &CaseFigures| {
        let measured = case.series.values().filter(|series| series.count() >= SAMPLES_MIN);
        measured.filter(|series| other_cause(case, series.kind).is_none()).count()
    };
    cases.values().map(of_case).sum::<usize>().max(1)
}

/// Compares B to A.
pub(crate) fn compare_nights(a: NightFigures, b: NightFigures) -> Comparison {
    let figures = decisive_figures(&b.cases);
    let mut rows = Vec::new();
    let mut changes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for name in BTreeSet::from_iter(a.cases.keys().chain(b.cases.keys())) {
        let (Some(in_a), Some(in_b)) = (a.cases.get(name), b.cases.get(name)) else {
            let side = if a.cases.contains_key(name) { "A" } else { "B" };
            changes.entry(format!("cases: only in {side}")).or_default().push(name);
            continue;
        };
        for change in in_a.inputs.changes_to(&in_b.inputs) {
            changes.entry(change.to_string()).or_default().push(name);
        }
        rows.extend(rows_of_case(name, in_a, in_b, figures));
    }
    difference::withhold_praise_if_invalid(&mut rows, &a.runs, &b.runs);
    rows.sort_by_key(|row| (!row.is_regression, row.difference != Difference::Worse));
    let line = |(change, cases): (String, Vec<&str>)| {
        if a.cases.keys().eq(&cases) { change } else { format!("{change} ({})", cases.join("; ")) }
    };
    let unlike = changes.into_iter().map(line).collect();
    Comparison {
        format: difference::FORMAT,
        a: a.runs,
        b: b.runs,
        unlike,
        rows,
        method: METHOD.to_owned(),
    }
}

fn rows_of_case(case: &str, a: &CaseFigures, b: &CaseFigures, figures: usize) -> Vec<Row> {
    let is_sealed = a.inputs.is_sealed() && b.inputs.is_sealed();
    let conditions = Conditions {
        is_sealed,
        has_same_plans: a.plans == b.plans,
        runs_with_other_seeds: b.runs_with_other_seeds(&a.seeds),
        figures,
    };
    let mut rows = Vec::new();
    for (figure, in_b) in &b.series {
        let Some(in_a) = a.series.get(figure) else { continue };
        let mut row = row(format!("{figure}: {case}"), in_a, in_b, conditions);
        if matches!(row.difference, Difference::Worse | Difference::Better) {
            row.caveat = other_cause(a, in_a.kind)
                .or(other_cause(b, in_b.kind))
                .or(conditions.seed_cause(in_b.kind));
        }
        row.is_regression = row.difference == Difference::Worse && row.caveat.is_none();
        rows.push(row);
    }
    difference::withhold_praise_if_less_served(&mut rows);
    rows
}

fn row(name: String, a: &Series, b: &Series, conditions: Conditions) -> Row {
    let unit = if b.kind == Kind::Unserved { Unit::Served } else { Unit::Nanoseconds };
    let value = |series: &Series| match series.kind {
        Kind::Unserved => 1.0 - series.median() as f64 / MILLION as f64,
        _ => series.median() as f64,
    };
    let point = |value| Estimate { value, low: value, high: value };
    let is_measured = a.count().min(b.count()) >= SAMPLES_MIN;
    Row {
        name,
        unit,
        a: Some(point(value(a))),
        b: Some(point(value(b))),
        change: difference::changed(unit, value(a), value(b)).map(point),
        chance: is_measured.then(|| (2.0 * b.chance(a).min(a.chance(b))).min(1.0)),
        difference: if b.is_worse_than(a, conditions) {
            Difference::Worse
        } else if a.is_worse_than(b, conditions) {
            Difference::Better
        } else if is_measured {
            Difference::NotSeen
        } else {
            Difference::NotMeasured
        },
        a_is_lower_bound: a.is_lower_bound(),
        b_is_lower_bound: b.is_lower_bound(),
        caveat: None,
        is_regression: false,
    }
}
