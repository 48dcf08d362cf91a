//! The order of the phases of a run on a cluster that serves, and the state that they share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use nemesis::record::FaultRecord;
use platform::{NodeId, output};
use report::checklist::Checklist;
use report::files::WriteError;
use report::results::RunFacts;
use systems::System;
use workloads::checker::Check;
use workloads::history::Event;

use super::control;
use super::ending::{Recovered, final_reads, recover};
use super::load_phases::LoadPhases;
use super::main_phase::{heal, load};
use super::node_checks::{Checked, Earlier, check_nodes, note_unused_disks};
use super::start::{Started, start};
use crate::failure::Failure;
use crate::run::load::runner::{Dispatched, Dispatcher, RunnerError};
use crate::run::logs::crashes;
use crate::run::nodes::cluster::{Cluster, ClusterError};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::ChosenPlatform;
use crate::run::process::progress::ProgressPrinter;
use crate::run::process::stop::Stop;
use crate::run::records::run_folder::{RunFolder, RunFolderError};

/// The recorded data of a run.
pub struct Recorded {
    /// The history, shared with the checker.
    pub events: Arc<Vec<Event>>,
    pub faults: Vec<FaultRecord>,
    pub facts: RunFacts,
    /// Checks that were made on the running nodes.
    pub(crate) node_checks: Vec<Check>,
    /// Crashes and failed recoveries that are not in a file yet.
    pub(crate) node_failures: Vec<Failure>,
}

/// The inputs of a run, and its folder.
pub struct Setting<'a> {
    pub options: &'a ResolvedRun,
    pub chosen: &'a ChosenPlatform,
    pub run_folder: &'a RunFolder,
}

/// Executes a run on a cluster that serves. After the start no phase returns an error: a failure of the harness
/// becomes a fact of the run, so that the faults are still healed and the history is still checked.
pub async fn run_recorded_phases(
    setting: Setting<'_>,
    system: &Arc<dyn System>,
    cluster: &Arc<Cluster>,
    progress: ProgressPrinter,
    stop: Stop,
) -> Result<Recorded, RunError> {
    let Started { mut run, mut faults, mut watchers, data_in_memory, old_versions } =
        start(setting, system, cluster, progress, stop).await?;

    let loaded = load(&mut run, &mut faults).await;

    let healed = heal(&mut run, &mut faults, &loaded).await;
    watchers.limit_load();

    let mut recovered = recover(&mut run, &mut faults, &loaded, healed).await;

    let checks = final_reads(&mut run, &mut recovered).await;
    let Recovered { recovery, rest } = recovered;
    note_unused_disks(&mut run, &data_in_memory);
    let compared = watchers.stop(&mut run, &faults.sequence, &recovery).await;

    let episodes = faults.episodes.take();
    let earlier = Earlier { loaded, rest, checks, episodes, compared, old_versions };
    let Checked { events, faults, facts, checks } = check_nodes(run, earlier).await;

    let mut node_failures = recovery.failures;
    node_failures.extend(facts.node_findings.iter().cloned().map(crashes::reported));
    Ok(Recorded { events: Arc::new(events), faults, facts, node_checks: checks, node_failures })
}

/// A run under way.
pub(super) struct Running<'a> {
    pub(super) options: &'a ResolvedRun,
    pub(super) system: &'a dyn System,
    pub(super) cluster: &'a Arc<Cluster>,
    pub(super) source: &'static dyn LoadPhases,
    pub(super) checklist: Checklist,
    pub(super) folder: PathBuf,
    /// The addresses of the nodes at the start.
    pub(super) addresses: BTreeMap<NodeId, SocketAddr>,
    pub(super) stop: Stop,
    /// The moment from which all times of the run count.
    pub(super) began: Instant,
    pub(super) dispatcher: Dispatcher,
    pub(super) dispatched: Dispatched,
    pub(super) facts: RunFacts,
}

impl Running<'_> {
    /// Returns the value of `result`, or notes its error as a failure of the harness.
    pub(super) fn note_failure<T>(
        &mut self,
        result: Result<T, impl std::error::Error + 'static>,
    ) -> Option<T> {
        let failures = &mut self.facts.harness_failures;
        result.inspect_err(|error| failures.push(output::format_error_chain(error))).ok()
    }

    /// Whether the harness itself has not failed so far.
    pub(super) fn is_harness_sound(&self) -> bool {
        self.facts.harness_failures.is_empty()
    }

    pub(super) fn has_recovered(&self) -> bool {
        self.facts.recovery.is_some()
    }

    /// Writes newer records of faults.
    pub(super) fn record_faults(&mut self, records: Vec<FaultRecord>) {
        let recorded = self.dispatcher.record_faults(records, &mut self.dispatched);
        self.note_failure(recorded);
    }

    pub(super) fn subject_of_control(&mut self) -> control::Subject<'_> {
        control::Subject {
            options: self.options,
            system: self.system,
            cluster: self.cluster,
            dispatcher: &mut self.dispatcher,
            folder: &self.folder,
            stop: self.stop.clone(),
        }
    }
}

/// The run could not be executed, or its report could not be written.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The results folder could not be created.
    #[error(transparent)]
    Store(#[from] RunFolderError),
    /// The nodes could not be started.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A report file could not be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Writing the history failed, or a worker or the nemesis did.
    #[error(transparent)]
    Runner(#[from] RunnerError),
    /// The machine lacks something that the run needs, such as a thread or disk space.
    #[error("cannot prepare the run: {0}")]
    Prepare(#[from] std::io::Error),
}
