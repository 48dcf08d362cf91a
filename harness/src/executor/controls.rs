//! Negative controls: runs that break the system on purpose, to show that the tests would notice.
//! This module has their results, and starts the child process that executes them for a campaign.
//!
//! The child process is `doctor`. It enters namespaces, which the process of a campaign must not
//! do.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use report::files;
use serde::{Deserialize, Serialize};

use super::child_runs::{ChildRuns, WaitEnd, pass_on};
use super::file_tree::{create_folder, remove_folder};
use crate::run::RunSpec;
use crate::run::logs::node_logs;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::records::own_files;

/// The input file of the child process that executes negative controls: a list of [`RunSpec`].
pub(crate) const SPECS: &str = "specs.json";
/// The output file of the child process that executes negative controls: a list of [`Control`].
pub(crate) const RESULTS: &str = "controls.json";
const OUTPUT: &str = "output.txt";
/// Number of lines from the end of the child's output that are quoted if a result is missing.
const OUTPUT_LINES: usize = 4;
/// Time allowed for the negative controls of one workload. The child process is killed when the sum
/// for all workloads has passed.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The result of the negative controls of one workload. The test must notice that all nodes are
/// killed, and then that their data folders are deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Control {
    pub(crate) workload: String,
    /// A label for the system, settings and execution mode, if the campaign tests several
    /// combinations.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) setting: String,
    pub(crate) observed: Observed,
}

/// Whether a test noticed that the negative controls broke its system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Observed {
    /// Both controls worked: no operation succeeded while the nodes were dead, and the loss of
    /// their data gave `verdict`.
    Noticed { verdict: String },
    /// No operation succeeded while the nodes were dead. For the given `reason`, the test is not
    /// required to notice the loss of their data.
    OutageOnly { reason: String },
    /// The user's test commands (a test template) noticed that their servers were killed, or cannot
    /// run without the servers.
    OfTemplate {
        sentence: String,
        /// The commands whose `sometimes` assertions were all false. Each maps to those of its
        /// assertions that no other command found true either.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        idle: BTreeMap<String, BTreeSet<String>>,
    },
    /// No negative control is possible: the test commands run in the containers of the servers, so
    /// killing the servers would kill the commands too.
    Missing,
    /// The test passed although the system was broken, so its passes mean little.
    Unnoticed {
        reason: String,
        hint: String,
        /// Whether the cause is that the system keeps its data where disk faults cannot reach it.
        #[serde(default)]
        is_about_disks: bool,
    },
    /// The negative control could not be executed, for example because the cluster did not start.
    NotMade {
        reason: String,
        /// Whether a node had exited by itself.
        #[serde(default)]
        has_crashed: bool,
    },
}

impl Control {
    /// Whether the negative control went unnoticed or could not be executed. A valid run of the
    /// workload is then no evidence that the system is correct.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.observed, Observed::Unnoticed { .. } | Observed::NotMade { .. })
    }

    pub(crate) fn sentence(&self) -> String {
        match &self.observed {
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
            Observed::NotMade { reason, .. } => format!("not run: {reason}"),
        }
    }

    pub(crate) fn hint(&self) -> Option<&str> {
        match &self.observed {
            Observed::Unnoticed { hint, .. } => Some(hint),
            Observed::Missing => Some("move the test template into a service of its own"),
            _ => None,
        }
    }
}

fn timeout(spec: &RunSpec) -> Duration {
    TIMEOUT
        + ResolvedRun::resolve(spec.clone()).map(|run| run.time_of_services()).unwrap_or_default()
}

/// Executes the negative controls for each of `specs` in a child process, and returns one result
/// per spec. Keeps the logs in `folder` if a control fails.
pub(crate) fn execute(
    runs: &ChildRuns,
    specs: &[RunSpec],
    folder: &Path,
) -> anyhow::Result<Vec<Control>> {
    let folder = &own_files::claim(folder.to_owned())?;
    remove_folder(folder)?;
    create_folder(folder)?;
    files::write_json(&folder.join(SPECS), &specs)?;
    let output = File::create(folder.join(OUTPUT))?;
    let arguments = [OsString::from("doctor"), "--controls-in".into(), folder.into()];
    let mut child =
        runs.start(arguments, Some((output.try_clone()?.into(), output.into())), None)?;
    let mut deadline = Some(Instant::now() + specs.iter().map(timeout).sum::<Duration>());
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if let WaitEnd::Stop(signal) = runs.wait_until(deadline)? {
            pass_on(&child, signal);
        }
        if deadline.take_if(|deadline| *deadline <= Instant::now()).is_some() {
            pass_on(&child, Signal::SIGKILL);
        }
    };

    let written = std::fs::read(folder.join(RESULTS)).unwrap_or_default();
    let mut controls: Vec<Control> = serde_json::from_slice(&written).unwrap_or_default();
    let tail = node_logs::tail(&folder.join(OUTPUT), OUTPUT_LINES);
    let missing = specs.iter().skip(controls.len()).map(|spec| Control {
        workload: spec.workload.clone(),
        setting: String::new(),
        observed: Observed::NotMade {
            reason: format!("its process ended ({status}): {tail}"),
            has_crashed: false,
        },
    });
    controls.extend(missing);
    if !controls.iter().any(Control::has_failed) {
        // The user may delete what cannot be deleted here.
        let _ = std::fs::remove_dir_all(folder);
    }
    Ok(controls)
}
