//! Schedules the runs of a campaign, which is one execution of `suite`, `hunt` or `crash-points`.
//! The three commands differ only in their [`RunSource`], which chooses the next run.
//!
//! ```text
//! RunSource ── planned runs ──> Driver ── executor ──> files ── read_outcome ──> Recorder
//!     ^                           ^                                                 │
//!     └───────────────────────────┴─────────────── evaluation ──────────────────────┘
//! ```
//!
//! | file | job |
//! |---|---|
//! | `driver` | executes runs, and has one method for each phase of a campaign |
//! | `read_outcome` | turns the files of a finished run into an immutable outcome |
//! | `recorder` | appends outcomes to the journal, and decides which runs keep their files |
//! | `started` | notes the start of each run, and checks the runs that a killed command has left |
//! | `follow_ups` | plans experiments, repetitions and real-world checks for the findings |
//! | `explanations` | shrinks and traces the findings after the last run |
//! | `explorer` | the interface to the in-process search of the store |
//! | `controls`, `accepted_scenarios` | run the negative controls, and the scenarios of accepted findings |
//!
//! Nothing here decides the result; see `evaluation` for that.

mod accepted_scenarios;
mod controls;
mod driver;
mod explanations;
pub mod explorer;
mod follow_ups;
mod read_outcome;
mod recorder;
mod started;

use report::trace::{Row, Trace};
use serde::{Deserialize, Serialize};

pub(crate) use self::accepted_scenarios::ScenarioTarget;
pub(crate) use self::controls::ControlGroup;
pub(crate) use self::driver::{DECIDING_MIN, Driver, EXPLAINING_MIN, GRACE};
pub(crate) use self::follow_ups::{Deadlines, DueRepetition, FollowUps};
pub(crate) use self::read_outcome::{FinishedRun, read_failures, read_outcome};
pub(crate) use self::started::{note_start, remove_note};
pub use self::{follow_ups::CONFIRMATIONS, recorder::KEPT_RUNS};
use crate::evaluation::{Campaign, Evaluation, RunStatus};
use crate::executor::jobs::{EndedJob, Job};
use crate::outcome::{GeneratedCase, Observations, RunId, RunOutcome, RunPurpose};

/// Chooses the runs of a campaign. A source can read all outcomes, but cannot change or hide one.
pub(crate) trait RunSource {
    /// The runs to start next. Empty while the machine is busy, and when the source has no more runs.
    /// A source may take runs from `follow_ups` too, to investigate findings while it goes on.
    fn next(&mut self, evaluation: &Evaluation, follow_ups: &mut FollowUps) -> Vec<PlannedRun>;

    /// Whether a failure has made the source's other runs unnecessary.
    fn is_over(&self, _evaluation: &Evaluation) -> bool {
        false
    }

    /// A run with a new seed for a case whose runs were all inconclusive. `None` to give the case up.
    fn retry(&mut self, _case: &str, _evaluation: &Evaluation) -> Option<PlannedRun> {
        None
    }

    /// Tells the source about a run whose outcome was just recorded. Returns whether the source wants
    /// to keep the files of the run.
    fn learn(&mut self, ended: &EndedJob, feedback: &RunFeedback<'_>) -> anyhow::Result<bool>;

    /// Prints the runs that the source has learnt of since the last call. They are on disk by now.
    fn announce_runs(&mut self) {}

    /// The outcomes of runs that the source has executed in its own process since the last call.
    fn take_own_outcomes(&mut self) -> Vec<RunOutcome> {
        Vec::new()
    }

    /// Whether [`RunSource::save`] should be called after the latest run. A new finding is always saved.
    fn is_save_due(&self) -> bool {
        true
    }

    /// Writes `campaign` and the source's own state to disk, so that a later command can continue.
    fn save(&mut self, campaign: &Campaign, evaluation: &Evaluation) -> anyhow::Result<()>;

    /// The functions in the trace of a failed run that few other runs called, for the finding's page.
    fn rare_calls(&self, _trace: &Trace) -> Vec<Row> {
        Vec::new()
    }
}

/// A run to execute, and how to interpret it.
#[derive(Debug, Clone)]
pub(crate) struct PlannedRun {
    pub job: Job,
    pub plan: RunPlan,
}

/// How to interpret a run. The source decides this before the run starts, and so without knowing the
/// result.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RunPlan {
    /// The id that the outcome gets, once the run has started.
    pub id: Option<RunId>,
    pub purpose: RunPurpose,
    pub(crate) required_faults: RequiredFaults,
    /// The options that a search chose for the run.
    pub generated: Option<GeneratedCase>,
    /// The test commands that the run's case must execute in some run of the campaign.
    pub expected: Observations,
}

/// The faults that must take effect, or else the run has tested nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RequiredFaults {
    #[default]
    All,
    None,
    /// The crash at the named event is enough, because that crash may prevent the other faults.
    CrashAt(String),
}

/// What a [`RunSource`] learns about one of the campaign's runs.
pub(crate) struct RunFeedback<'a> {
    pub outcome: &'a RunOutcome,
    pub status: RunStatus,
    /// The result so far. In a long search it may lack the latest runs, but never a finding.
    pub evaluation: &'a Evaluation,
}

impl PlannedRun {
    pub(crate) fn new(job: Job, purpose: RunPurpose) -> PlannedRun {
        PlannedRun { job, plan: RunPlan { purpose, ..RunPlan::default() } }
    }
}
