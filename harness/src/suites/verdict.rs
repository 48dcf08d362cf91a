//! Applies the rule of `findings::green` to the runs of a suite. Pure.

use std::collections::BTreeSet;

use report::exit_code::{Exit, Tally};

use super::record::Record;
use crate::campaign::run_record::RunRecord;
use crate::failure::RECOVERY;
use crate::findings::green::{Ledger, Standing};

/// A run of an earlier release has no evidence, and keeps the meaning that it had.
pub(super) fn standing(run: &RunRecord) -> Standing {
    match &run.evidence {
        _ if run.exit() == Exit::Valid => Standing::Valid,
        Some(evidence) if run.exit() != Exit::BadUsage => {
            Standing::of(evidence, &run.remaining, None)
        }
        None if run.accepted.is_some() => Standing::Spoiled(String::new()),
        _ => Standing::Failed,
    }
}

/// Whether a run shows that its case is as the team expects. The steps of a case may be the very
/// trigger of an accepted defect.
fn satisfies_case(run: &RunRecord) -> bool {
    matches!(standing(run), Standing::Valid | Standing::Spoiled(_))
}

/// The runs of a case that count; all of them if none does.
pub(super) fn without_misses(runs: Vec<&RunRecord>) -> Vec<&RunRecord> {
    let counted = Vec::from_iter(runs.iter().copied().filter(|run| standing(run).miss().is_none()));
    if counted.is_empty() { runs } else { counted }
}

impl Record {
    /// Counts its runs. A suite that finished has made all that its budget allowed.
    pub(super) fn tally_of_runs(&self) -> Tally {
        let mut ledger = Ledger::default();
        for run in &self.runs {
            ledger
                .add(&run.case, &if satisfies_case(run) { Standing::Valid } else { standing(run) });
        }
        let mut tally = ledger.tally();
        for run in self.runs.iter().filter(|run| standing(run) == Standing::Failed) {
            let is_only_down = !run.remaining.is_empty()
                && run.remaining.iter().all(|failure| failure.check == RECOVERY);
            tally.add(if is_only_down { Exit::NotRecovered } else { run.exit() });
        }
        tally.add_gaps(self.has_no_valid_run().into());
        tally.add_gaps(self.merged.as_ref().map_or(0, |merged| merged.problems.len()));
        if self.finished.is_none() {
            tally.stop();
        }
        tally
    }

    pub(super) fn has_no_valid_run(&self) -> bool {
        self.runs.iter().all(|run| standing(run) != Standing::Valid)
    }

    /// Tells whether a run keeps the night from being green.
    pub(super) fn counts_against(&self) -> impl Fn(&RunRecord) -> bool {
        let counted = self.runs.iter().filter(|run| standing(run).miss().is_none());
        let made_up_for = BTreeSet::from_iter(counted.map(|run| run.case.as_str()));
        move |run| {
            !satisfies_case(run)
                && (standing(run).miss().is_none() || !made_up_for.contains(run.case.as_str()))
        }
    }

    /// The cases whose latest attempt has missed.
    pub(super) fn missed_cases(&self) -> BTreeSet<String> {
        let latest = self
            .by_case()
            .into_values()
            .filter_map(|runs| runs.into_iter().rfind(|run| !run.repetition));
        latest.filter(|run| standing(run).miss().is_some()).map(|run| run.case.clone()).collect()
    }

    /// A line for each attempt that missed, and that another run of its case has made up for.
    pub(super) fn missed_lines(&self) -> Vec<String> {
        let counts = self.counts_against();
        let line = |run: &RunRecord| {
            Some(format!("{}, seed {}: {}", run.case, run.seed, standing(run).miss()?))
        };
        self.runs.iter().filter(|run| !counts(run)).filter_map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::{Evidence, Gap, GapKind};
    use crate::findings::accepted::{Accepted, Entry};
    use crate::suites::acceptance::strike;
    use crate::suites::record::fixtures::{case, record, run};

    #[test]
    fn a_missed_attempt_needs_a_valid_run_of_its_case_and_an_undecided_run_stays() {
        let cases = vec![case("register", "wipe"), case("set", "kill")];
        let night = |kind, valid_case: usize| {
            let evidence = Some(Evidence {
                gaps: vec![Gap::new(kind, "faults", "no node".to_owned())],
                ..Evidence::default()
            });
            record(
                cases.clone(),
                vec![RunRecord { evidence, ..run(&cases[0], 1, 2) }, run(&cases[valid_case], 2, 0)],
            )
        };
        let made_again = night(GapKind::Missed, 0);
        assert_eq!((made_again.tally().exit_code(), made_again.failures().len()), (0, 0));
        assert_eq!(made_again.missed_lines(), ["register wipe, seed 1: no node"]);
        let open = night(GapKind::Missed, 1);
        assert_eq!((open.tally().exit_code(), open.missed_cases().len()), (2, 1));
        assert_eq!(night(GapKind::Undecided, 0).tally().exit_code(), 2);
    }

    #[test]
    fn a_dead_node_remains_beside_an_accepted_stale_read() {
        let stale = "anomaly = 'stale-read'";
        let exit_code = |failures| {
            let case = case("register", "partition");
            let evidence = Evidence::example(&["partition"], failures);
            let mut failed = RunRecord {
                remaining: evidence.failures.clone(),
                evidence: Some(evidence),
                ..run(&case, 1, 1)
            };
            strike(&mut failed, &Accepted { entries: vec![Entry::example(&["pause"], &[stale])] });
            record(vec![case], vec![failed]).tally().exit_code()
        };
        let both = [stale, "check = 'recovery'"];
        assert_eq!([exit_code(&both[..1]), exit_code(&both)], [0, 3]);
    }
}
