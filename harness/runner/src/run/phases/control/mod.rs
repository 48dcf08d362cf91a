//! The last phase of a negative control. The run is an ordinary one without faults, until this phase breaks
//! its cluster on purpose and expects the test to notice.
//!
//! The events of this phase go into a file of their own, so the run's history is checked like any other. The
//! expected verdict is that of both together. Assertions may rightly fail in this phase, so a run that has
//! violated one is not broken. A crash counts at any time.

mod own_load;
mod stray_files;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use platform::output;
use report::assertions::Assertions;
use report::checklist::{self, CONTROL, CONTROL_FILE};
use report::files;
use serde::{Deserialize, Serialize};
use systems::System;
use workloads::checker::{Check, Verdict};

pub(super) use self::own_load::{HealthyExecutions, rehearse};
pub(super) use self::workload::has_violation;
use crate::run::load::runner::Dispatcher;
use crate::run::nodes::cluster::Cluster;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::stop::Stop;

/// The file with the events of this phase.
const HISTORY: &str = "control-history.jsonl";

/// Whether a test noticed that a negative control broke its system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Observed {
    /// No operation succeeded while the nodes were dead, and the loss of their data gave `verdict`.
    Noticed { verdict: String },
    /// No operation succeeded while the nodes were dead. For the given `reason`, the test need not notice
    /// the loss of their data.
    OutageOnly { reason: String },
    /// The load of a compose application reaches its servers, and no check ignores their outage.
    OfTemplate {
        sentence: String,
        /// The commands that showed no sign of work. Each maps to its `sometimes` assertions that no
        /// command found true.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        idle: BTreeMap<String, BTreeSet<String>>,
    },
    /// The test commands work, but run in the containers of the servers, so killing the servers would
    /// kill the commands too.
    Missing,
    /// The test passed although the system was broken, so its passes mean little.
    Unnoticed { reason: String, hint: String },
    /// The system could not be broken, for example because the cluster did not start.
    NotMade { reason: String },
}

impl Observed {
    /// The result of the negative control in the folder `run`, if that run got so far.
    pub fn of_run(run: &Path) -> Option<Observed> {
        serde_json::from_slice(&std::fs::read(run.join(CONTROL_FILE)).ok()?).ok()
    }

    /// Whether a valid run of the workload is no evidence that the system is correct.
    pub fn has_failed(&self) -> bool {
        matches!(self, Observed::Unnoticed { .. } | Observed::NotMade { .. })
    }

    pub fn sentence(&self) -> String {
        match self {
            Observed::Noticed { verdict } => {
                format!("fails without the nodes, as it should; without their data it is {verdict}")
            }
            Observed::OutageOnly { reason } => {
                format!("fails without the nodes, as it should; {reason}")
            }
            Observed::OfTemplate { sentence, .. } => sentence.clone(),
            Observed::Missing => {
                "missing: no test command runs in a separate service from the servers".to_owned()
            }
            Observed::Unnoticed { reason, .. } => format!("unnoticed: {reason}"),
            Observed::NotMade { reason } => format!("not run: {reason}"),
        }
    }

    pub fn hint(&self) -> Option<&str> {
        match self {
            Observed::Unnoticed { hint, .. } => Some(hint),
            Observed::Missing => Some("move the test template into a service of its own"),
            _ => None,
        }
    }

    /// The check `control`.
    pub fn check(&self) -> Check {
        match self.hint() {
            _ if !self.has_failed() => Check::new(CONTROL, Verdict::Valid, self.sentence()),
            Some(hint) => checklist::unknown_check(CONTROL, self.sentence(), hint),
            None => Check::new(CONTROL, Verdict::Unknown, self.sentence()),
        }
    }

    fn unnoticed(reason: impl Into<String>, hint: &str) -> Observed {
        Observed::Unnoticed { reason: reason.into(), hint: hint.to_owned() }
    }
}

/// The running parts of a negative control.
pub(super) struct Subject<'a> {
    pub(super) options: &'a ResolvedRun,
    pub(super) system: &'a dyn System,
    pub(super) cluster: &'a Arc<Cluster>,
    pub(super) dispatcher: &'a mut Dispatcher,
    pub(super) folder: &'a Path,
    pub(super) stop: Stop,
}

/// Breaks the cluster, and returns the check `control`. `rehearsal` is that of a system with its own load.
pub(super) async fn run(mut subject: Subject<'_>, rehearsal: Option<HealthyExecutions>) -> Check {
    let has_failed = subject.system.flush_assertions().is_err()
        || Assertions::read(subject.folder).iter().any(|it| it.is_violated())
        || rehearsal.as_ref().is_some_and(|it| it.has_failed);
    if has_failed || subject.cluster.has_crashed_node() {
        let reason = "the run failed before its cluster was broken".to_owned();
        return Observed::NotMade { reason }.check();
    }
    let file = subject.folder.join(CONTROL_FILE);
    let observed = async {
        subject.dispatcher.continue_history_in(&subject.folder.join(HISTORY)).map_err(text)?;
        // If the run is killed from here on, this file keeps its assertions from counting as failures.
        let cut_off = Observed::NotMade { reason: "the run was cut off".to_owned() };
        files::write_json(&file, &cut_off).map_err(text)?;
        match rehearsal {
            Some(rehearsal) => own_load::run_control(&mut subject, rehearsal).await,
            None => workload::run_control(&mut subject).await,
        }
    };
    let observed = observed.await.unwrap_or_else(|reason| Observed::NotMade { reason });
    match files::write_json(&file, &observed) {
        Ok(()) => observed.check(),
        Err(error) => Observed::NotMade { reason: text(error) }.check(),
    }
}

fn text(error: impl std::error::Error + 'static) -> String {
    output::format_error_chain(&error)
}
