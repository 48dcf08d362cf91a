//! Finished runs as immutable values.
//!
//! `scheduling` reads the files of a run once, when the run ends, and turns them into a
//! [`RunOutcome`]. All results are computed from these values. So most runs can delete their files,
//! and `merge` can still apply an accepted finding to each of them.
//!
//! An outcome records what happened. It does not say whether a failure is accepted or which finding
//! the failure belongs to, because both depend on other inputs; see `evaluation`.

pub(crate) mod assertions;
mod executions;
mod explanation;
mod generated_case;
mod observations;
pub(crate) mod test_commands;
mod usual_lines;

use std::collections::BTreeSet;
use std::time::Duration;

use runner::failure::{Evidence, Signature};
use serde::{Deserialize, Serialize};

pub use self::executions::Executions;
pub(crate) use self::explanation::{Explanation, ShrinkStage};
pub use self::generated_case::GeneratedCase;
pub(crate) use self::observations::Observations;
pub(crate) use self::usual_lines::UsualLines;
use crate::acceptance::Label;

/// The beginning of the check of each failure in the store's simulation.
pub const STORE_SIMULATION: &str = "simulated: ";

/// Identifies a run. The number is random, so that the runs of different shards differ too.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunId(pub u64);

/// Identifies one failure of one run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FailureId {
    pub run: RunId,
    /// The index of the failure in [`RunOutcome::failures`].
    pub index: usize,
}

/// The reason why a run was started. A failure counts whatever the purpose of its run, but only
/// `Case` and `Generated` runs can show that something was tested.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunPurpose {
    /// Tests the named case of a suite, or the named moment of `crash-points`.
    Case(String),
    /// Tests a case that a search has generated.
    #[default]
    Generated,
    /// Checks, before the first test, that the system works without faults.
    Preflight,
    /// Simulates the replicas of the built-in store inside the process of a search.
    StoreSimulation,
    /// Repeats a failed run with the same inputs, to see whether the failure occurs again.
    Repetition {
        of: RunId,
        /// Whether the repetition ends as soon as the original run had shown its failures.
        stops_early: bool,
    },
    /// Varies the faults or settings of a failed run, to isolate the trigger of this failure.
    Experiment(FailureId),
    /// Repeats a simulated run with real processes, in case the simulation caused this failure.
    RealWorldCheck(FailureId),
    /// Stands for failed runs that an earlier release has stored and counted.
    Imported { case: Option<String>, times: u64 },
}

/// Everything that the result of a campaign needs to know about one finished run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunOutcome {
    pub id: RunId,
    pub purpose: RunPurpose,
    pub seed: u64,
    /// Seconds from the start of the campaign to the end of the run.
    pub ended_after: f64,
    /// The CPU time that the whole command had used when a failed run ended, for benchmarks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_seconds: Option<f64>,
    /// Whether the run was simulated (`--world simulated`), and so repeats exactly.
    #[serde(rename = "is_sealed")]
    pub is_simulated: bool,
    /// Whether the run was stopped early because the campaign's budget was used up.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_cut_short: bool,
    pub evidence: Evidence,
    /// The failures of `evidence` with their descriptions, sorted by [`RunFailure::group`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<RunFailure>,
    #[serde(skip_serializing_if = "Observations::is_empty")]
    pub observations: Observations,
    /// The run's folder, relative to the campaign's folder. `None` if the files were not kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// A shell command that repeats the run on this machine. Empty unless the run has failed and
    /// its files were kept.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub command: String,
    /// A shell command that repeats the run in a fresh checkout. Empty for a valid run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub portable_command: String,
    /// The text of the fault plan of a failure in the store's simulation, if it was shrunk.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub plan: String,
    /// The error message of a run that the harness refused or could not complete.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// The options that a search chose for a failed run, so that the search can repeat the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generated: Option<Box<GeneratedCase>>,
}

/// One failure of a run, with the texts that reports quote.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunFailure {
    pub signature: Signature,
    /// Failures of a run that probably have one cause, such as a panic and the exit that follows,
    /// have the same number here. The first failure with a number is the primary failure.
    pub group: usize,
    /// For example `Stale read on n2 during a partition`.
    pub title: String,
    /// The kinds of the faults that had begun by then. Version 0.4.0 did not record them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<BTreeSet<String>>,
    /// The checker's or the system's own sentence about the failure.
    pub summary: String,
    /// The guarantee that was violated, for example `A term has at most one leader.`
    pub guarantee: String,
    /// The operations of the counterexample, one line each. Empty if the run's files were not kept.
    pub operations: Vec<String>,
    /// The steps of the checker's proof that `operations` violate the guarantee.
    pub explanation: Vec<String>,
    /// System calls that the simulation refused in this run, and that could have caused the failure.
    pub refused_calls: BTreeSet<String>,
    /// For a crash without a message: the function at the top of its stack, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
    /// See [`runner::failure::Kind::Spin`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_endless: bool,
    /// The time by which a simulated run had shown the failure. A repetition can stop there.
    pub visible_at: Option<Duration>,
    /// The outermost files and folders that power losses had taken or cut before the failure, such as `data/member`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub lost_files: BTreeSet<String>,
    /// The `[[known]]` bug of the adapter file that has this symptom in the tested version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_as: Option<Label>,
    /// The entry under which an earlier release accepted this failure. Those releases stored only
    /// the labels of entries, so their decision cannot be computed again.
    pub accepted_as: Option<Label>,
}

impl RunId {
    pub fn random() -> RunId {
        // Fewer than 53 bits, because JSON tools such as jq round larger numbers.
        RunId(runner::run::spec::random_seed() << 22 ^ runner::run::spec::random_seed())
    }
}

impl RunPurpose {
    /// Whether the run was started to learn more about a failure that was already known.
    pub(crate) fn is_follow_up(&self) -> bool {
        use RunPurpose::{Experiment, RealWorldCheck, Repetition};
        matches!(self, Repetition { .. } | Experiment(_) | RealWorldCheck(_))
    }
}

impl RunOutcome {
    /// The name of the suite's case or of the crash point. `None` for all other runs.
    pub fn case(&self) -> Option<&str> {
        match &self.purpose {
            RunPurpose::Case(case) => Some(case),
            RunPurpose::Imported { case, .. } => case.as_deref(),
            _ => None,
        }
    }

    /// The cases that the run tests. A search has no named cases, so each workload counts as one.
    pub(crate) fn tested_cases(&self) -> Vec<&str> {
        match self.case() {
            Some(case) => vec![case],
            None => self.evidence.conditions.workloads.iter().map(String::as_str).collect(),
        }
    }

    /// The best command for repeating the run on this machine.
    pub(crate) fn local_command(&self) -> &str {
        if self.command.is_empty() { &self.portable_command } else { &self.command }
    }

    /// The number of runs that this outcome stands for: 1, unless it was imported.
    pub fn run_count(&self) -> u64 {
        match self.purpose {
            RunPurpose::Imported { times, .. } => times,
            _ => 1,
        }
    }
}

impl RunFailure {
    /// A failure without any description beyond its signature.
    pub fn of(signature: Signature) -> RunFailure {
        RunFailure { summary: signature.to_string(), signature, ..RunFailure::default() }
    }
}
