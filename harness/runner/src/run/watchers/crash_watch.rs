//! `--stop-at-crash`: ends a run when a node logs a crash or exits, because the verdict is certain then.
//!
//! A node whose main thread has panicked often stays alive, and spins or answers nothing. The rest of
//! its run can cost a search ten times as much as a healthy run.
//!
//! An exit counts only once all faults are healed, because a fault may excuse it: a node may give up on
//! a full disk, for example. Between episodes, `episode_watch` ends the load at an exit.

use std::collections::BTreeMap;
use std::time::Duration;

use platform::NodeId;
use tokio::time::sleep;

use crate::run::load_source;
use crate::run::logs::crashes::CrashScanner;
use crate::run::nodes::cluster::Cluster;
use crate::run::prepare::resolved::ResolvedRun;

/// The interval at which the nodes are polled.
const INTERVAL: Duration = Duration::from_millis(250);
/// Time after a crash in which its node can finish its stack trace and exit.
const LAST_WORDS: Duration = Duration::from_millis(250);

pub(in crate::run) struct CrashWatch<'a> {
    options: &'a ResolvedRun,
    cluster: &'a Cluster,
    scanners: BTreeMap<NodeId, CrashScanner>,
    is_healed: bool,
    /// The node whose crash has ended the run.
    pub(in crate::run) crashed: Option<NodeId>,
}

impl<'a> CrashWatch<'a> {
    pub(in crate::run) fn new(options: &'a ResolvedRun, cluster: &'a Cluster) -> CrashWatch<'a> {
        // A cluster that has lost a node in its first start may never have formed, so a load would test nothing.
        let is_unformed = cluster.had_fault_in_first_start()
            && load_source::of(&options.adapter_file()).needs_formed_cluster();
        let crashed = if is_unformed { cluster.crashed_nodes().pop() } else { None };
        CrashWatch { options, cluster, scanners: BTreeMap::new(), is_healed: false, crashed }
    }

    /// Notes that all faults are healed, so that an exit is a crash from now on.
    pub(in crate::run) fn note_heal(&mut self) {
        self.is_healed = true;
    }

    /// Does a part of the run. Returns none if a crash has cancelled that part, or came before it.
    pub(in crate::run) async fn unless_crashed<T>(
        &mut self,
        part: impl Future<Output = T>,
    ) -> Option<T> {
        if !self.options.spec.stop_at_crash && self.crashed.is_none() {
            return Some(part.await);
        }
        self.crashed = self.crashed.or_else(|| self.exited_node());
        if self.crashed.is_some() {
            return None;
        }
        tokio::select! {
            biased;
            result = part => Some(result),
            node = self.next_crash() => {
                self.crashed = Some(node);
                sleep(LAST_WORDS).await;
                None
            }
        }
    }

    fn exited_node(&self) -> Option<NodeId> {
        self.is_healed.then(|| self.cluster.crashed_nodes().pop()).flatten()
    }

    async fn next_crash(&mut self) -> NodeId {
        let adapter_file = self.options.adapter_file();
        loop {
            sleep(INTERVAL).await;
            let has_panicked = |node: &NodeId| {
                self.cluster.flush_log(*node);
                let scanner = self.scanners.entry(*node).or_default();
                let expected = self.cluster.expected(*node);
                scanner.finds_crash(&self.cluster.log(*node), &expected, adapter_file.log_rules())
            };
            let panicked = self.cluster.nodes().iter().copied().find(has_panicked);
            if let Some(node) = panicked.or_else(|| self.exited_node()) {
                return node;
            }
        }
    }
}
