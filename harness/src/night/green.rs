//! The meaning of a run for its case or its workloads, and the count of those meanings. Pure.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::FaultClass;
use platform::output;
use report::exit_code::Exit;
use report::words;
use serde::{Deserialize, Serialize};

use crate::executor::maps::join_maps;
use crate::failure::{Evidence, InconclusiveKind, START, Signature};
use crate::failure::{HARNESS, USAGE};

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
    /// The attempt missed because the harness failed.
    NotMade(String),
    /// The options of the run cannot be used.
    Refused(String),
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
        let gaps = || run.inconclusive.iter().filter(|gap| concerns(&gap.workload));
        let short = |reason: &str| output::one_line(&words::shorten(reason, REASON_MAX));
        if remaining.iter().any(|failure| concerns(&failure.workload)) {
            Standing::Failed
        } else if let Some(gap) = gaps().find(|gap| gap.kind == InconclusiveKind::Undecided) {
            Standing::Undecided(short(&format!("{}: {}", gap.check, gap.reason)))
        } else if let Some(failure) =
            run.masking_failures().find(|failure| concerns(&failure.workload))
        {
            Standing::Spoiled(short(&format!("an accepted failure may hide others ({failure})")))
        } else if let Some(gap) = gaps().find(|gap| gap.check == HARNESS) {
            Standing::NotMade(short(&gap.reason))
        } else if let Some(gap) = gaps().find(|gap| gap.check == USAGE) {
            Standing::Refused(short(&gap.reason))
        } else {
            gaps().next().map_or(Standing::Valid, |gap| Standing::Missed(short(&gap.reason)))
        }
    }

    pub(crate) fn is_not_made(&self) -> bool {
        matches!(self, Standing::NotMade(_) | Standing::Refused(_))
    }

    /// The reason, if the run counts for nothing.
    pub(crate) fn miss(&self) -> Option<&str> {
        match self {
            Standing::NotMade(reason) | Standing::Refused(reason) | Standing::Missed(reason) => {
                Some(reason)
            }
            _ => None,
        }
    }
}

/// The runs of each case or workload that was tried.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Ledger(pub(crate) BTreeMap<String, Account>);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Account {
    pub(crate) runs: u64,
    pub(crate) valid: u64,
    pub(crate) failed: u64,
    pub(crate) undecided: u64,
    not_made: u64,
    refused: u64,
    /// The runs of a case that an accepted failure spoiled. Its steps may be the very trigger.
    expected: u64,
    /// The runs whose cluster did not start.
    unstarted: u64,
    /// The classes of fault in its runs with a verdict.
    pub(crate) faults: BTreeSet<FaultClass>,
    /// The reason and the command of an undecided run, or else of the latest run without a verdict.
    pub(crate) reason: String,
    pub(crate) command: String,
}

impl Account {
    /// Its share in the exit code, apart from its failures.
    pub(crate) fn exit(&self) -> Exit {
        match self {
            Account { undecided: 1.., .. } => Exit::Unknown,
            _ if self.valid + self.expected > 0 => Exit::Valid,
            _ if self.refused == self.runs => Exit::BadUsage,
            _ if self.not_made + self.refused == self.runs => Exit::HarnessFailure,
            _ => Exit::Unknown,
        }
    }

    /// Whether a further attempt could give it its first verdict.
    pub(crate) fn is_open(&self) -> bool {
        self.valid + self.expected + self.failed + self.undecided == 0 && self.refused < self.runs
    }

    /// Whether a cluster has served its load, and the run has had a verdict.
    pub(crate) fn is_tested(&self) -> bool {
        self.valid > 0 || self.failed > self.unstarted
    }

    fn join(&mut self, other: Account) {
        if self.undecided == 0 && !other.reason.is_empty() {
            self.reason = other.reason;
            self.command = other.command;
        }
        self.runs += other.runs;
        self.valid += other.valid;
        self.failed += other.failed;
        self.undecided += other.undecided;
        self.not_made += other.not_made;
        self.refused += other.refused;
        self.expected += other.expected;
        self.unstarted += other.unstarted;
        self.faults.extend(other.faults);
    }
}

impl Ledger {
    /// Counts a run for its case, or else for each of its workloads.
    pub(crate) fn add(
        &mut self,
        case: Option<&str>,
        run: &Evidence,
        remaining: &[Signature],
        command: &str,
    ) {
        for subject in subjects(case, run) {
            let standing = Standing::of(run, remaining, case.is_none().then_some(subject));
            let reason = match &standing {
                Standing::Undecided(reason) | Standing::Spoiled(reason) => reason,
                other => other.miss().unwrap_or_default(),
            };
            self.0.entry(subject.to_owned()).or_default().join(Account {
                runs: 1,
                valid: (standing == Standing::Valid).into(),
                failed: (standing == Standing::Failed).into(),
                undecided: matches!(standing, Standing::Undecided(_)).into(),
                not_made: matches!(standing, Standing::NotMade(_)).into(),
                refused: matches!(standing, Standing::Refused(_)).into(),
                expected: (case.is_some() && matches!(standing, Standing::Spoiled(_))).into(),
                unstarted: run.failures.iter().any(|failure| failure.check == START).into(),
                faults: match standing {
                    Standing::Valid | Standing::Failed => run.conditions.had.faults.clone(),
                    _ => BTreeSet::new(),
                },
                reason: reason.to_owned(),
                command: command.to_owned(),
            });
        }
    }

    /// Forgets the runs of earlier programs. An undecided run stays, as a failure does.
    pub(crate) fn begin_anew(&mut self) {
        self.0.retain(|_, account| account.undecided > 0);
    }

    /// Adds the runs of another shard.
    pub(crate) fn join(&mut self, other: Ledger) {
        join_maps(&mut self.0, other.0, Account::join);
    }
}

/// The case of a run, or else its workloads.
pub(crate) fn subjects<'a>(case: Option<&'a str>, run: &'a Evidence) -> Vec<&'a str> {
    case.map_or_else(
        || run.conditions.workloads.iter().map(String::as_str).collect(),
        |case| vec![case],
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::InconclusiveCheck;

    #[test]
    fn each_workload_of_a_run_has_its_own_standing() {
        let mut run = Evidence::example(
            &[],
            &[
                "workload = 'kv', anomaly = 'not-linearizable'",
                "workload = 'register', anomaly = 'stale-read'",
            ],
        );
        run.inconclusive.push(InconclusiveCheck {
            workload: Some("set".to_owned()),
            ..InconclusiveCheck::new(
                InconclusiveKind::NothingTested,
                "exercised",
                "idle".to_owned(),
            )
        });
        let standing = |workload| Standing::of(&run, &[], Some(workload));
        assert_eq!(standing("register"), Standing::Valid);
        assert_eq!(standing("set").miss(), Some("idle"));
        assert!(matches!(standing("kv"), Standing::Spoiled(_)));
        assert_eq!(Standing::of(&run, &run.failures, Some("register")), Standing::Failed);
    }
}
