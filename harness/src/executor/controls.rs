//! The results of negative controls, and the child process that makes them for a night.
//!
//! `doctor` makes the controls. It enters namespaces, which the process of a night must not.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use report::files;
use serde::{Deserialize, Serialize};

use super::child_runs::{ChildRuns, WaitEnd, pass_on};
use super::file_tree::empty_folder;
use crate::run::RunSpec;
use crate::run::logs::node_logs;
use crate::run::prepare::resolved::ResolvedRun;

/// The files in the folder of the child: a list of [`RunSpec`], and one of [`Control`].
pub(crate) const SPECS: &str = "specs.json";
pub(crate) const RESULTS: &str = "controls.json";
const OUTPUT: &str = "output.txt";
/// Lines of that file that explain a missing result.
const OUTPUT_LINES: usize = 4;
/// Time for each workload, after which the child is killed.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The negative controls of one workload: all nodes are killed, and then lose their data folders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Control {
    pub(crate) workload: String,
    /// The system, settings and world, in a night that has several.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) setting: String,
    pub(crate) observed: Observed,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Observed {
    /// No operation succeeded without the nodes, and the loss of their data gave this verdict.
    Noticed { verdict: String },
    /// No operation succeeded without the nodes. The loss of their data need not show.
    OutageOnly { reason: String },
    /// A test template has noticed that its servers were killed, or cannot run without them.
    OfTemplate {
        sentence: String,
        /// The commands that evaluated `sometimes` assertions and found none true, with those of the
        /// assertions that no other command found true either.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        idle: BTreeMap<String, BTreeSet<String>>,
    },
    /// The test commands run only in the containers of the servers, which therefore cannot be killed.
    Missing,
    /// The test passes on a broken system.
    Unnoticed {
        reason: String,
        hint: String,
        /// Whether the cause is data that disk faults cannot reach.
        #[serde(default)]
        is_about_disks: bool,
    },
    /// The cluster did not get so far that it could be broken.
    NotMade {
        reason: String,
        /// Whether a node had exited by itself.
        #[serde(default)]
        has_crashed: bool,
    },
}

impl Control {
    /// Whether a valid run of the workload may prove nothing.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.observed, Observed::Unnoticed { .. } | Observed::NotMade { .. })
    }

    pub(crate) fn sentence(&self) -> String {
        match &self.observed {
            Observed::Noticed { verdict } => {
                format!("fails without the nodes; without their data it is {verdict}")
            }
            Observed::OutageOnly { reason } => format!("fails without the nodes; {reason}"),
            Observed::OfTemplate { sentence, .. } => sentence.clone(),
            Observed::Missing => "missing: no test command runs apart from the servers".to_owned(),
            Observed::Unnoticed { reason, .. } => format!("unnoticed: {reason}"),
            Observed::NotMade { reason, .. } => format!("not made: {reason}"),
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

/// Makes the controls of each specification. Keeps the logs in `folder` if one fails.
pub(crate) fn make(
    runs: &ChildRuns,
    specs: &[RunSpec],
    folder: &Path,
) -> anyhow::Result<Vec<Control>> {
    empty_folder(folder)?;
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
