//! Applies the rule for regressions to two groups of runs. Pure.

use super::case_figures::CaseFigures;
use super::difference::{Difference, Row};
use super::nights::rows_of_case;
use super::sample::{Group, Sample};
use super::series::Kind;
use super::turns::Turns;
use crate::host::PROCESSOR;

/// The rows of the costs, which have no intervals, and of each figure that is worse.
pub(super) fn judged_rows(a: &Group, b: &Group) -> Vec<Row> {
    let [in_a, in_b] = [a, b].map(|group| {
        let mut all = CaseFigures::default();
        group.runs.iter().for_each(|run| all.add(&run.figures));
        all
    });
    let mut rows = rows_of_case(&in_a, &in_b, &turns(a, b), in_b.series.len());
    rows.retain(|row| {
        row.difference == Difference::Worse || in_b.series[&row.name].kind > Kind::Pace
    });
    // A measure with an interval may have the same name.
    rows.iter_mut().for_each(|row| row.name += ", median");
    rows
}

/// Empty unless each run has a neighbour in time on the other side.
fn turns(a: &Group, b: &Group) -> Turns {
    fn by_time(group: &Group) -> Vec<&Sample> {
        let mut runs = Vec::from_iter(&group.runs);
        runs.sort_by_key(|run| &run.started);
        runs
    }
    let pairs = Vec::from_iter(by_time(a).into_iter().zip(by_time(b)));
    let starts = Vec::from_iter(pairs.iter().map(|(a, b)| [&a.started, &b.started]));
    let mut turns = Turns::default();
    if a.runs.len() == b.runs.len()
        && starts.array_windows().all(|[pair, next]| pair.iter().max() <= next.iter().min())
        && pairs.iter().all(|(a, b)| a.options.get(PROCESSOR) == b.options.get(PROCESSOR))
    {
        pairs.iter().for_each(|(a, b)| turns.add(&a.figures, &b.figures));
    }
    turns
}
