//! [`Run`]: what a run has recorded, as one typed value. Whoever judges, explains or shows a run takes this value,
//! and not its folder.
//!
//! A run that was killed is the same value, only shorter: it lacks results, and its history and its journal end
//! early. `stored` converts the files of earlier releases, and nothing else knows of them.

mod cut_off;
mod stored;

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::Context;
use check::promise::{self, Part};
use record::FaultRecord;
use report::analysis::Judged;
use report::metrics::{Metrics, Recording};
use report::node_log::Arrivals;
use report::recorded_run::{self, ReadRunError, RecordedRun};
use report::results::{Results, RoleSample, RunInfo};
use serde::de::DeserializeOwned;

pub use self::cut_off::complete_cut_off;
pub(in crate::run) use self::cut_off::judge_nodes;
use super::logs::crashes::OF_NODES;
use super::{RunSpec, detection};
use crate::failure::{Failure, Kind, Signature};
use crate::node_journal::{self, NodeEvent};
use crate::scenario::Step;
use crate::usage::BadUsage;

pub(in crate::run) const FAILURES: &str = "failures.json";

/// One run. Each of its files is read at most once, and the large ones only on first use.
pub struct Run {
    folder: PathBuf,
    pub info: RunInfo,
    /// Each fault with its latest record.
    pub faults: Vec<FaultRecord>,
    /// `None` if the run was never checked.
    pub results: Option<Results>,
    /// `None` also for the results of version 0.3.0.
    pub metrics: Option<Metrics>,
    recorded: OnceLock<Result<RecordedRun, ReadRunError>>,
    spec: OnceLock<Result<RunSpec, String>>,
    parts: OnceLock<Vec<Part>>,
    roles: OnceLock<Vec<RoleSample>>,
    journal: OnceLock<Vec<NodeEvent>>,
    arrivals: OnceLock<Arrivals>,
    node_failures: OnceLock<Vec<Failure>>,
    failures: OnceLock<Vec<Failure>>,
}

impl Run {
    pub fn read(folder: &Path) -> Result<Run, ReadRunError> {
        let info = recorded_run::info(folder)?;
        let (results, metrics) = recorded_run::results_and_metrics(folder).ok().unzip();
        let faults = recorded_run::faults(folder)?;
        Ok(Run { results, metrics: metrics.flatten(), ..Run::new(folder, info, faults) })
    }

    fn new(folder: &Path, info: RunInfo, faults: Vec<FaultRecord>) -> Run {
        Run {
            folder: folder.to_owned(),
            info,
            faults,
            results: None,
            metrics: None,
            recorded: OnceLock::new(),
            spec: OnceLock::new(),
            parts: OnceLock::new(),
            roles: OnceLock::new(),
            journal: OnceLock::new(),
            arrivals: OnceLock::new(),
            node_failures: OnceLock::new(),
            failures: OnceLock::new(),
        }
    }

    /// The run in `folder` that has just been checked, with the failures that these checks show.
    pub(in crate::run) fn of_judged(folder: &Path, judged: &Judged<'_>) -> Run {
        let Recording { run: info, facts, events, faults } = judged.recording;
        let mut run = Run::new(folder, info.clone(), faults.to_vec());
        run.results = Some(judged.results.clone());
        run.metrics = Some(judged.metrics().clone());
        run.roles = facts.roles.clone().into();
        if detection::has_failed(&judged.results) {
            let (info, facts, faults) = (info.clone(), facts.clone(), faults.to_vec());
            let events = events.to_vec();
            run.recorded = Ok(RecordedRun { info, events, truncated: None, facts, faults }).into();
        }
        run.failures = detection::judge(&run).into();
        run
    }

    /// A run that has no files.
    #[cfg(test)]
    pub(in crate::run) fn example(recorded: RecordedRun, journal: Vec<NodeEvent>) -> Run {
        Run {
            roles: recorded.facts.roles.clone().into(),
            journal: journal.into(),
            ..Run::new("".as_ref(), recorded.info.clone(), recorded.faults.clone())
        }
        .with_recorded(recorded)
    }

    #[cfg(test)]
    pub(in crate::run) fn with_failures(self, failures: Vec<Failure>) -> Run {
        Run { failures: failures.into(), ..self }
    }

    fn with_recorded(self, recorded: RecordedRun) -> Run {
        Run { recorded: Ok(recorded).into(), ..self }
    }

    /// The folder, for links and for the logs of the nodes.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The results of a run that must have some.
    pub fn checked(&self) -> anyhow::Result<&Results> {
        match &self.results {
            Some(results) => Ok(results),
            None => Err(recorded_run::results(&self.folder)
                .err()
                .context("the run has changed")?
                .into()),
        }
    }

    /// The run with its history.
    pub fn recorded(&self) -> anyhow::Result<&RecordedRun> {
        let read = || RecordedRun::complete(&self.folder, self.info.clone(), self.faults.clone());
        self.recorded.get_or_init(read).as_ref().map_err(|error| anyhow::anyhow!("{error}"))
    }

    /// The options, with the faults as steps.
    pub fn spec(&self) -> Result<&RunSpec, BadUsage> {
        let read = || RunSpec::from_run(&self.folder).map_err(|BadUsage(reason)| reason);
        self.spec.get_or_init(read).as_ref().map_err(|reason| BadUsage(reason.clone()))
    }

    /// Each injected fault that a step of the scenario has asked for, with that step.
    pub fn injected_steps(&self) -> Result<Vec<(&Step, &FaultRecord)>, BadUsage> {
        // A fault's index is the position of its step, with the steps at events after all others.
        let (at_events, timed): (Vec<_>, Vec<_>) =
            self.spec()?.steps.iter().partition(|it| it.is_at_event());
        let steps = [timed, at_events].concat();
        let injected = self.faults.iter().filter(|fault| fault.was_injected());
        Ok(injected.filter_map(|fault| Some((*steps.get(fault.index as usize)?, fault))).collect())
    }

    /// The workloads. Empty if this build does not know them.
    pub fn parts(&self) -> &[Part] {
        self.parts
            .get_or_init(|| promise::parts_of_run(&self.folder, &self.info).unwrap_or_default())
    }

    pub fn roles(&self) -> &[RoleSample] {
        self.roles.get_or_init(|| recorded_run::roles(&self.folder).unwrap_or_default())
    }

    /// What happened to the nodes. Empty for the runs of version 0.4.0 and earlier.
    pub fn journal(&self) -> &[NodeEvent] {
        let read = || recorded_run::read_json_lines(&self.folder.join(node_journal::FILE));
        self.journal.get_or_init(|| read().unwrap_or_default())
    }

    pub fn arrivals(&self) -> &Arrivals {
        self.arrivals.get_or_init(|| Arrivals::read(&self.folder))
    }

    /// The failures that were observed on the nodes, such as crashes, also in a run that has no verdict.
    pub fn node_failures(&self) -> &[Failure] {
        self.node_failures.get_or_init(|| {
            let of_facts =
                || Some(stored::of_sentences(&self.folder, &self.results.as_ref()?.facts));
            self.read_json(OF_NODES).or_else(of_facts).unwrap_or_default()
        })
    }

    /// All failures, one for each signature.
    pub fn failures(&self) -> &[Failure] {
        self.failures
            .get_or_init(|| self.read_json(FAILURES).unwrap_or_else(|| detection::judge(self)))
    }

    /// The first failure that matches `wanted`.
    pub fn find(&self, wanted: &Signature) -> Option<&Failure> {
        self.failures().iter().find(|failure| wanted.matches_failure(&failure.signature))
    }

    pub fn has_not_started(&self) -> bool {
        self.failures().iter().any(|failure| matches!(failure.kind, Kind::NoStart { .. }))
    }

    pub fn is_simulated(&self) -> bool {
        self.info.world == super::World::Sealed.to_string()
    }

    /// Whether the machine's disk was too full during the run, which then has no failures.
    pub fn was_disk_too_full(&self) -> bool {
        self.folder.join(recorded_run::DISK_WAS_TOO_FULL).exists()
    }

    /// Whether the clients have begun to record operations.
    pub fn has_load(&self) -> bool {
        has_load(&self.folder)
    }

    /// Whether the run has stopped its nodes.
    pub fn has_ended(&self) -> bool {
        has_ended(&self.folder)
    }

    fn read_json<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&std::fs::read(self.folder.join(name)).ok()?).ok()
    }
}

/// Whether the clients of the run that may be under way in `folder` have begun to record operations.
pub fn has_load(folder: &Path) -> bool {
    folder.join("history.jsonl").metadata().is_ok_and(|history| history.len() > 0)
}

/// Whether the run that may be under way in `folder` has stopped its nodes, so that only checking is left.
pub fn has_ended(folder: &Path) -> bool {
    folder.join("facts.json").exists()
}
