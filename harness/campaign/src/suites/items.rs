//! An index from runs to the failing items that involve them, which avoids a scan of all items for each run.

use std::collections::{BTreeMap, BTreeSet};

use report::exit_code::Exit;
use runner::failure::Signature;

use super::record::Record;
use crate::evaluation::{Evaluation, Item, ItemKind};
use crate::executor::run_record::RunRecord;
use crate::grouping::ByLocation;

/// The failing items of an evaluation. A `usize` is a position in [`FailingItems::all`].
pub(super) struct FailingItems<'a> {
    pub(super) all: Vec<&'a Item>,
    by_case: BTreeMap<&'a str, Vec<usize>>,
    by_failure: BTreeMap<&'a Signature, Vec<usize>>,
    /// The numbers of the findings of each failed run, by its case and its seed, which its repetitions share.
    findings: BTreeMap<(&'a str, u64), BTreeSet<usize>>,
}

impl<'a> FailingItems<'a> {
    pub(super) fn new(record: &'a Record, evaluation: &'a Evaluation) -> FailingItems<'a> {
        let all = Vec::from_iter(evaluation.failing_items());
        let mut by_case: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut listed = Vec::new();
        for (position, item) in all.iter().enumerate() {
            item.cases.iter().for_each(|case| by_case.entry(case).or_default().push(position));
            listed.extend(item.failures.iter().map(|it| (it.in_any_workload(), position)));
        }
        let seen = BTreeSet::from_iter(record.runs.iter().flat_map(|run| &run.remaining));
        let mut index = ByLocation::default();
        (0..).zip(&listed).for_each(|(position, it)| index.insert(position, it.0.exact_location()));
        let by_failure = seen.into_iter().map(|seen| {
            let alike = index.candidates(seen.exact_location()).into_iter().map(|it| &listed[it]);
            (seen, alike.filter(|(own, _)| own.matches_failure(seen)).map(|it| it.1).collect())
        });
        let mut findings: BTreeMap<_, BTreeSet<usize>> = BTreeMap::new();
        for (number, finding) in (1..).zip(&evaluation.findings) {
            for run in finding.occurrences.iter().map(|it| &it.run) {
                run.case().into_iter().for_each(|case| {
                    findings.entry((case, run.seed)).or_default().insert(number);
                });
            }
        }
        FailingItems { all, by_case, by_failure: by_failure.collect(), findings }
    }

    /// The numbers of the findings to which `run` belongs, or the run that it repeats.
    pub(super) fn findings_of(&self, run: &RunRecord) -> BTreeSet<usize> {
        if run.exit() == Exit::Valid {
            return BTreeSet::new();
        }
        self.findings.get(&(run.case.as_str(), run.seed)).cloned().unwrap_or_default()
    }

    /// The items that name `case`.
    pub(super) fn of_case(&self, case: &str) -> impl Iterator<Item = usize> {
        self.by_case.get(case).into_iter().flatten().copied()
    }

    /// The items that involve `run`.
    pub(super) fn of_run(&self, run: &RunRecord) -> BTreeSet<usize> {
        let has_part = |position: &usize| match self.all[*position].kind {
            ItemKind::Inconclusive => run.exit() != Exit::Valid && run.remaining.is_empty(),
            // The first releases stored no failures for a run.
            ItemKind::Finding(_) => {
                run.evidence.is_none()
                    && run.accepted.is_none()
                    && matches!(run.exit(), Exit::Invalid | Exit::NotRecovered)
            }
            _ => false,
        };
        let of_failures = run.remaining.iter().flat_map(|seen| &self.by_failure[seen]);
        self.of_case(&run.case).filter(has_part).chain(of_failures.copied()).collect()
    }
}
