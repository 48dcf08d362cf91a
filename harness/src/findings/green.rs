//! The rule for a green suite or search: no failure remains, no run is undecided, and each case or
//! workload that was tried has had a valid run. Pure.

use std::collections::BTreeMap;

use platform::output;
use report::exit_code::{Exit, Tally};
use report::words;
use serde::{Deserialize, Serialize};

use crate::campaign::evidence::HARNESS;
use crate::failure::{Evidence, GapKind, Signature};

/// Most times that a missed attempt is made again.
pub(crate) const RETRIES_MAX: u32 = 3;
/// Most characters of a reason.
const REASON_MAX: usize = 300;

/// The meaning of a run for one case or workload. The texts are reasons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Standing {
    /// A failure remains.
    Failed,
    Undecided(String),
    /// An accepted failure may hide others.
    Spoiled(String),
    /// The attempt missed because the harness failed, or the cluster did not start in time.
    NotMade(String),
    Missed(String),
    /// Also if accepted failures have weakened a check.
    Valid,
}

impl Standing {
    /// `remaining` are the failures of the run that are not accepted. Without a workload, the result
    /// is about the whole run.
    pub(crate) fn of(run: &Evidence, remaining: &[Signature], workload: Option<&str>) -> Standing {
        let concerns = |own: &Option<String>| {
            own.is_none() || workload.is_none() || own.as_deref() == workload
        };
        let gaps = || run.gaps.iter().filter(|gap| concerns(&gap.workload));
        let short = |reason: &str| output::one_line(&words::shorten(reason, REASON_MAX));
        if remaining.iter().any(|failure| concerns(&failure.workload)) {
            Standing::Failed
        } else if let Some(gap) = gaps().find(|gap| gap.kind == GapKind::Undecided) {
            Standing::Undecided(short(&format!("{}: {}", gap.check, gap.reason)))
        } else if let Some(failure) = run.spoilers().find(|failure| concerns(&failure.workload)) {
            Standing::Spoiled(short(&format!("an accepted failure may hide others ({failure})")))
        } else if let Some(gap) = gaps().find(|gap| gap.check == HARNESS) {
            Standing::NotMade(short(&gap.reason))
        } else {
            gaps().next().map_or(Standing::Valid, |gap| Standing::Missed(short(&gap.reason)))
        }
    }

    /// The reason, if the run counts for nothing.
    pub(crate) fn miss(&self) -> Option<&str> {
        match self {
            Standing::NotMade(reason) | Standing::Missed(reason) => Some(reason),
            _ => None,
        }
    }
}

/// The runs of each case or workload that was tried.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ledger(BTreeMap<String, Account>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct Account {
    runs: u64,
    valid: u64,
    failed: u64,
    undecided: u64,
    not_made: u64,
    /// The reason of the latest run that was neither valid nor failed.
    reason: String,
}

impl Ledger {
    pub(crate) fn add(&mut self, subject: &str, standing: &Standing) {
        let account = self.0.entry(subject.to_owned()).or_default();
        account.runs += 1;
        account.undecided += u64::from(matches!(standing, Standing::Undecided(_)));
        account.not_made += u64::from(matches!(standing, Standing::NotMade(_)));
        match standing {
            Standing::Valid => account.valid += 1,
            Standing::Failed => account.failed += 1,
            Standing::Undecided(reason)
            | Standing::Spoiled(reason)
            | Standing::NotMade(reason)
            | Standing::Missed(reason) => account.reason.clone_from(reason),
        }
    }

    pub(crate) fn forget(&mut self, subject: &str) {
        self.0.remove(subject);
    }

    /// Forgets the runs of earlier programs. An undecided run stays, as a failure does.
    pub(crate) fn begin_anew(&mut self) {
        self.0.retain(|_, account| account.undecided > 0);
    }

    /// Adds the runs of another shard.
    pub(crate) fn join(&mut self, other: Ledger) {
        for (subject, other) in other.0 {
            let own = self.0.entry(subject).or_default();
            own.runs += other.runs;
            own.valid += other.valid;
            own.failed += other.failed;
            own.undecided += other.undecided;
            own.not_made += other.not_made;
            own.reason = std::mem::take(&mut own.reason).max(other.reason);
        }
    }

    /// The subjects that further attempts could give their first verdict.
    pub(crate) fn open(&self) -> Vec<String> {
        let open = self
            .0
            .iter()
            .filter(|(_, account)| account.valid + account.failed + account.undecided == 0);
        open.map(|(subject, _)| subject.clone()).collect()
    }

    /// A sentence for each subject that has had no valid run, unless all its runs have failed.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let untested = self
            .0
            .iter()
            .filter(|(_, account)| account.valid == 0 && account.failed < account.runs);
        let sentence = |(subject, account): (&String, &Account)| {
            format!(
                "{subject} had no valid run in {}: {}",
                words::counted(account.runs, "attempt"),
                account.reason
            )
        };
        untested.map(sentence).collect()
    }

    /// One piece for each subject. The caller adds the failures.
    pub(crate) fn tally(&self) -> Tally {
        let exit = |account: &Account| match account {
            Account { undecided: 0, valid: 1.., .. } => Exit::Valid,
            Account { runs, not_made, .. } if runs == not_made => Exit::HarnessFailure,
            _ => Exit::Unknown,
        };
        self.0.values().map(exit).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Gap;

    #[test]
    fn a_valid_run_makes_up_for_misses_of_its_own_subject_and_for_nothing_else() {
        let exit = |further: Standing, subject| {
            let mut ledger = Ledger::default();
            (0..100).for_each(|_| ledger.add("set", &Standing::Valid));
            let mut shard = Ledger::default();
            shard.add(subject, &further);
            ledger.join(shard);
            ledger.tally().exit_code()
        };
        let [missed, spoiled, not_made, undecided] =
            [Standing::Missed, Standing::Spoiled, Standing::NotMade, Standing::Undecided]
                .map(|standing| standing(String::new()));
        let all = [missed, spoiled, not_made, undecided];
        assert_eq!(all.clone().map(|standing| exit(standing, "set")), [0, 0, 0, 2]);
        assert_eq!(all.map(|standing| exit(standing, "bank")), [2, 2, 255, 2]);
        assert_eq!(Ledger::default().tally().exit_code(), 2);
    }

    #[test]
    fn each_workload_of_a_run_has_its_own_standing() {
        let mut run = Evidence::example(
            &[],
            &[
                "workload = 'kv', anomaly = 'not-linearizable'",
                "workload = 'register', anomaly = 'stale-read'",
            ],
        );
        run.gaps.push(Gap {
            workload: Some("set".to_owned()),
            ..Gap::new(GapKind::Missed, "exercised", "idle".to_owned())
        });
        let standing = |workload| Standing::of(&run, &[], Some(workload));
        assert_eq!(standing("register"), Standing::Valid);
        assert_eq!(standing("set").miss(), Some("idle"));
        assert!(matches!(standing("kv"), Standing::Spoiled(_)));
        assert_eq!(Standing::of(&run, &run.failures, Some("register")), Standing::Failed);
    }
}
