//! Decides the order of the cases. Pure.
//!
//! Cases that failed recently come first, then those that were never run (because they are new or
//! were changed), then those that were not run for the longest time.

use std::collections::{BTreeMap, BTreeSet};

use report::exit_code::Exit;

use super::record::{CaseRecord, Record};

/// Number of earlier suite runs that count as recent.
const LATELY: usize = 5;

/// Positions of the cases in the order in which they should run. `suite_runs` are the records of
/// earlier suite runs, newest first.
pub(super) fn order<'a>(
    cases: &[CaseRecord],
    suite_runs: impl IntoIterator<Item = &'a Record>,
) -> Vec<usize> {
    let mut last_run: BTreeMap<&str, &str> = BTreeMap::new();
    let mut failed: BTreeMap<&str, usize> = BTreeMap::new();
    let by_id = BTreeMap::from_iter(cases.iter().map(|case| (&case.id, case)));
    for (age, suite_run) in suite_runs.into_iter().enumerate() {
        let unchanged = suite_run.cases.iter().filter(|case| by_id.get(&case.id) == Some(case));
        let unchanged: BTreeSet<_> = unchanged.map(|case| &case.id).collect();
        for run in &suite_run.runs {
            if unchanged.contains(&run.case) {
                let newest = last_run.entry(&run.case).or_default();
                *newest = (*newest).max(&run.started);
            }
            if age < LATELY && run.exit() != Exit::Valid {
                failed
                    .entry(&run.case)
                    .and_modify(|oldest| *oldest = age.min(*oldest))
                    .or_insert(age);
            }
        }
    }
    let mut positions: Vec<usize> = (0..cases.len()).collect();
    positions.sort_by_key(|&position| {
        let id = cases[position].id.as_str();
        let failed = failed.get(id).copied().unwrap_or(usize::MAX);
        (failed, last_run.get(id).copied().unwrap_or_default(), position)
    });
    positions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::run_record::RunRecord;
    use crate::suites::record::fixtures::{case, record, run};

    #[test]
    fn failures_then_new_cases_then_the_oldest() {
        let cases = ["a", "b", "c", "d"].map(|name| case(name, "kill"));
        let at = |case: &CaseRecord, code, started: &str| RunRecord {
            started: started.to_owned(),
            ..run(case, 1, code)
        };
        let last = vec![at(&cases[0], 0, "2026-11-21"), at(&cases[3], 1, "2026-11-21")];
        let before = vec![at(&cases[1], 0, "2026-11-20"), at(&cases[0], 0, "2026-11-20")];
        let suite_runs = [record(cases.to_vec(), last), record(cases.to_vec(), before)];
        // d failed, c was never run, and b was run before a.
        assert_eq!(order(&cases, &suite_runs), [3, 2, 1, 0]);
        assert_eq!(order(&cases, &[]), [0, 1, 2, 3]);
    }

    #[test]
    fn a_failed_case_comes_first_although_its_options_have_changed() {
        let cases = ["a", "b"].map(|name| case(name, "kill"));
        let old = CaseRecord { arguments: vec!["--nodes=3".to_owned()], ..cases[1].clone() };
        assert_eq!(order(&cases, &[record(vec![old.clone()], vec![run(&old, 1, 1)])]), [1, 0]);
    }

    #[test]
    fn a_case_that_was_changed_counts_as_new() {
        let old = case("a", "kill");
        let changed = CaseRecord { arguments: vec!["--nodes=3".to_owned()], ..old.clone() };
        let b = case("b", "kill");
        let suite_run = record(
            vec![old.clone(), b.clone()],
            vec![run(&old, 1, 0), RunRecord { started: "2026-11-01".to_owned(), ..run(&b, 1, 0) }],
        );
        assert_eq!(order(&[b, changed], &[suite_run]), [1, 0]);
    }
}
