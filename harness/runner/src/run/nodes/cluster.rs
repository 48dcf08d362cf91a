//! The nodes of a run: starts and stops them, and knows their addresses, data and logs.

mod control;
mod ends;
mod first_start;
mod journal;
mod restarts;
mod services;
mod statuses;
mod stop;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use logs::fatal_lines::ABORTED;
use parking_lot::{Mutex, MutexGuard};
use platform::disk::{Disk, Disks, Usage};
use platform::machine::{own_tmp, short_path};
use platform::{Endpoint, NodeId, Platform, PlatformError, ProcessState};
use systems::service::Service;
use systems::{
    Admin, AdminError, ClockReading, NodeContext, NodeStatus, Nodes, STATUS_PATIENCE, System,
};
use tokio::runtime::Handle;
use tracer::requests::{self, Request};

pub use self::control::ClusterControl;
pub use self::services::{REPORT_INTERVAL, WAITING};
pub(crate) use self::stop::Timeline;
use super::first_change::demote_and_promote;
use crate::node_journal::Change;
use crate::run::logs::node_failures;
use crate::run::nodes::QuietParts;
use crate::run::prepare::upgrade::{NodeProgram, NodePrograms, Upgrade};
use crate::run::process::overtime;

/// Time for a node to exit by itself at the end of a run.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit of an admin command.
pub(in crate::run) const OPERATOR_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between checks of a starting cluster.
pub(in crate::run) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause between two attempts to initialise the cluster, each of which starts a program.
const INIT_INTERVAL: Duration = Duration::from_millis(250);

/// For a node that ends with status 0 while it starts.
pub const FOREGROUND_HINT: &str = "the server has probably gone into the background. It must \
    stay in the foreground: turn off its option to daemonize or fork, and start it in a script with \
    `exec`, not with `&`";

/// The cluster could not be started.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The platform failed.
    #[error(transparent)]
    Platform(#[from] PlatformError),
    /// A node ended while it was starting.
    #[error(
        "{node} ended at start with status {status}; its log ends with:\n{tail}\n{}hint: the whole log is {log}",
        if *.status == 0 { format!("hint: {FOREGROUND_HINT}\n") } else { String::new() }
    )]
    NodeDied {
        /// The node.
        node: NodeId,
        /// Exit code, or 128 + signal.
        status: i32,
        /// The end of its log.
        tail: String,
        /// Path of its log.
        log: String,
    },
    /// The nodes run, but did not join to one cluster.
    #[error("the nodes started, but did not form a cluster: {reason}")]
    NotFormed {
        /// The reason.
        reason: String,
    },
    /// The nodes run, but do not serve.
    #[error(
        "the cluster does not serve after {limit:?}: {detail}\n{}hint: the nodes' logs are in {logs}",
        if .detail.contains("\nhint: ") { "" } else { "hint: a slow start needs a longer `node.start-timeout` in the adapter file\n" }
    )]
    NotReady {
        /// The time limit.
        limit: Duration,
        /// The missing condition.
        detail: String,
        /// Folder of the logs.
        logs: String,
    },
}

/// All nodes of a run.
pub struct Cluster {
    platform: Arc<dyn Platform>,
    system: Arc<dyn Nodes>,
    /// The system under test, if it can be asked for the positions of its replicas.
    positions: Option<Arc<dyn System>>,
    nodes: Vec<NodeId>,
    /// The services of the cluster. There is at least one, and together they have all nodes.
    services: Arc<[Service]>,
    /// The nodes that clients talk to.
    served: Vec<NodeId>,
    root: PathBuf,
    /// Nodes that have had their first start. The platform may know the others from an earlier cluster.
    started: Mutex<BTreeSet<NodeId>>,
    /// Nodes that the harness ended and has not started again. Their end is not a finding.
    killed: Mutex<BTreeSet<NodeId>>,
    /// Nodes that lost their data, and must join the cluster as new members.
    joining: Mutex<BTreeSet<NodeId>>,
    disks: Disks,
    programs: NodePrograms,
    /// Nodes that were started with the program of the upgrade.
    upgraded: Mutex<BTreeSet<NodeId>>,
    /// Whether all nodes first start at other addresses than those at which they serve.
    moves: bool,
    /// Whether the nodes are still at the addresses of their first start.
    is_elsewhere: AtomicBool,
    /// Whether a fault has begun at an event.
    pub(in crate::run) had_triggered_fault: AtomicBool,
    /// Whether one node may hold the only copy of some data, so that its restart is like an outage of all.
    pub(in crate::run) may_have_single_copies: bool,
    /// Whether a node was restarted while all were down. Cleared once the load has been notified.
    had_outage: AtomicBool,
    /// The times at which the harness did an operator's part of a heal.
    pub(in crate::run) interventions: Mutex<Vec<std::time::Instant>>,
    /// The nodes that were restarted after a documented failure.
    pub(in crate::run) remedied: Mutex<BTreeSet<NodeId>>,
    journal: journal::Journal,
    /// The nodes that believed that they lead when all were last asked.
    known_leaders: Mutex<Vec<NodeId>>,
    known_positions: Mutex<BTreeMap<NodeId, u64>>,
    lives: Mutex<BTreeMap<NodeId, restarts::ProcessUptime>>,
    /// Held while a restart policy starts a node, because several threads apply the policies.
    restarting: Mutex<()>,
    /// For each node, the number of exits with an error after which its policy has started it.
    covered_exits: Mutex<BTreeMap<NodeId, u64>>,
    /// The nodes whose first start is not complete, each with the reason.
    starting: Mutex<BTreeMap<NodeId, String>>,
    /// The nodes that had finished when the first fault began.
    finished_before_faults: OnceLock<BTreeSet<NodeId>>,
    first_start: Mutex<first_start::Faults>,
    runtime: Handle,
}

impl Cluster {
    /// A cluster that is not started. Logs and data are in `root/n1` and so on.
    pub fn new(
        platform: Arc<dyn Platform>,
        system: Arc<dyn Nodes>,
        nodes: u16,
        root: PathBuf,
        runtime: Handle,
    ) -> Cluster {
        let service = Service::single(nodes);
        Cluster {
            platform,
            system,
            positions: None,
            journal: journal::Journal::new(&service.nodes),
            nodes: service.nodes.clone(),
            served: service.nodes.clone(),
            services: Arc::new([service]),
            root,
            started: Mutex::default(),
            killed: Mutex::default(),
            joining: Mutex::default(),
            disks: Disks::none("this cluster has no disks that can fail"),
            programs: NodePrograms::default(),
            upgraded: Mutex::default(),
            moves: false,
            is_elsewhere: AtomicBool::new(false),
            had_triggered_fault: AtomicBool::new(false),
            may_have_single_copies: false,
            had_outage: AtomicBool::new(false),
            interventions: Mutex::default(),
            remedied: Mutex::default(),
            known_leaders: Mutex::default(),
            known_positions: Mutex::default(),
            lives: Mutex::default(),
            restarting: Mutex::default(),
            covered_exits: Mutex::default(),
            starting: Mutex::default(),
            finished_before_faults: OnceLock::new(),
            first_start: Mutex::default(),
            runtime,
        }
    }

    /// Keeps the data on these disks. Must be called before the start.
    pub fn on_disks(self, disks: Disks) -> Cluster {
        let cluster = Cluster { disks, ..self };
        for (node, disk) in cluster.disks() {
            cluster.platform.process().attach_disk(node, disk);
            disk.measure_usage();
        }
        cluster
    }

    /// The disks that can fail.
    pub(in crate::run) fn disks(&self) -> impl Iterator<Item = (NodeId, &Arc<Disk>)> {
        self.nodes.iter().filter_map(|&node| Some((node, self.disks.get(node).ok()?)))
    }

    /// Notes that all nodes have finished their start.
    pub(in crate::run) fn note_serving(&self) {
        self.disks().for_each(|(_, disk)| disk.begin_phase(Usage::InService));
    }

    /// Whether a node was restarted while all were down, since the last call.
    pub(in crate::run) fn take_outage(&self) -> bool {
        self.had_outage.swap(false, Ordering::Relaxed)
    }

    /// Lets faults ask this system whether a node has caught up.
    pub(crate) fn with_positions_of(self, system: Arc<dyn System>) -> Cluster {
        Cluster { positions: Some(system), ..self }
    }

    /// Starts and restarts nodes with these programs.
    pub(in crate::run) fn with_programs(self, programs: NodePrograms) -> Cluster {
        Cluster { programs, ..self }
    }

    /// The nodes that were started with the program of the upgrade.
    pub(in crate::run) fn upgraded(&self) -> Vec<NodeId> {
        self.upgraded.lock().iter().copied().collect()
    }

    /// Gives the cluster a history before the run: its nodes start at other addresses, and its
    /// members change there. Only for platforms on which each node has its own address.
    pub fn with_address_move(self, moved: bool) -> Cluster {
        let moves = moved && self.platform.name() == "namespaces";
        Cluster { moves, ..self }
    }

    /// Sends a request to the tracer, if the nodes run in a simulation.
    pub(in crate::run) fn tell_world(&self, request: &Request) {
        if self.platform.name() == "sealed" {
            // A world that does not answer has ended.
            let _ = requests::send::<()>(request);
        }
    }

    /// Whether a tracer copies the output of the nodes, and so knows the time of each line.
    pub(in crate::run) fn has_traced_logs(&self) -> bool {
        self.platform.name() == "sealed"
    }

    /// All nodes, in ascending order.
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The address at which a client reaches a node.
    pub fn address(&self, node: NodeId) -> SocketAddr {
        self.now_at(node, self.platform.address(Endpoint::Client, node))
    }

    /// The current address of a node, with the port of its service. Before they move, nodes listen on the
    /// next port.
    fn now_at(&self, node: NodeId, mut address: SocketAddr) -> SocketAddr {
        address.set_port(self.service_of(node).port.unwrap_or(address.port()));
        if self.is_elsewhere.load(Ordering::Relaxed) {
            address.set_port(address.port() + 1);
        }
        address
    }

    /// The addresses of all nodes that clients talk to.
    pub fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.served.iter().map(|&node| (node, self.address(node))).collect()
    }

    fn admin(&self, what: &str) -> Result<&dyn Admin, AdminError> {
        self.system.admin().ok_or_else(|| AdminError {
            what: what.to_owned(),
            reason: format!("{} has no admin commands", self.system.name()),
        })
    }

    /// The state of each node's process.
    pub fn states(&self) -> Vec<(NodeId, ProcessState)> {
        let process = self.platform.process();
        self.nodes.iter().map(|&node| (node, process.state(node))).collect()
    }

    /// The resources that the processes of each node use now.
    pub(in crate::run) fn resources(&self) -> BTreeMap<NodeId, resources::Used> {
        self.platform.process().resources()
    }

    /// The data directory of a node, at a path that no fault affects.
    pub(in crate::run) fn stored_data(&self, node: NodeId) -> PathBuf {
        self.disks.get(node).map_or_else(|_| self.data(node), |disk| disk.stored_data())
    }

    /// Starts all nodes and waits until every one knows a leader. After a move or a fault this wait is
    /// limited, because the run itself then shows whether they serve.
    pub async fn start(&self) -> Result<(), ClusterError> {
        self.with_faults_of_first_start(self.start_and_move()).await
    }

    async fn start_and_move(&self) -> Result<(), ClusterError> {
        if !self.moves {
            return self.start_here().await;
        }
        self.is_elsewhere.store(true, Ordering::Relaxed);
        self.start_here().await?;
        self.change_a_member().await.map_err(|reason| ClusterError::NotFormed { reason })?;
        for &node in &self.nodes {
            self.platform.process().terminate(node, STOP_TIMEOUT)?;
        }
        self.is_elsewhere.store(false, Ordering::Relaxed);
        match self.start_here().await {
            Err(ClusterError::NotReady { detail, .. }) => {
                tracing::warn!("after all nodes moved: {detail}");
                Ok(())
            }
            started => started,
        }
    }

    /// Demotes a follower, and promotes it again.
    async fn change_a_member(&self) -> Result<(), String> {
        let admin = self.admin("change a member").map_err(|error| error.to_string())?;
        let statuses = self.statuses().await;
        let follower = statuses.iter().find(|(_, status)| !status.leads).map(|(node, _)| *node);
        let node = follower.ok_or_else(|| "there is no follower".to_owned())?;
        demote_and_promote(admin, &self.addresses(), node).await.map_err(|error| error.to_string())
    }

    async fn start_here(&self) -> Result<(), ClusterError> {
        self.start_services().await?;
        self.await_end_of_first_start().await?;
        let began = Instant::now();
        let limit = self.system.start_limit();
        let mut formed = false;
        let mut initialized = Err(String::new());
        loop {
            self.handle_early_ends()?;
            if initialized.is_err() {
                initialized = self.system.initialize(&self.addresses()).await;
            }
            if let Err(reason) = &initialized {
                if overtime::is_over(began, limit) {
                    let logs = self.root.display().to_string();
                    return Err(ClusterError::NotReady { limit, detail: reason.clone(), logs });
                }
                tokio::time::sleep(INIT_INTERVAL).await;
                continue;
            }
            let statuses = self.statuses().await;
            let answering = statuses.len();
            let has_leader = statuses.values().any(|status| status.leads);
            let all_answer = answering == self.served.len();
            if all_answer && !formed {
                self.form(limit.checked_sub(began.elapsed()).unwrap_or(limit)).await?;
                formed = true;
            } else if all_answer && has_leader && self.are_ready().await {
                return self.await_setup().await;
            }
            if overtime::is_over(began, limit) {
                let mut detail = format!(
                    "{answering} of {} answer, {}",
                    workloads::plural::format_count(self.served.len() as u64, "node"),
                    if has_leader { "one leads" } else { "none leads" }
                );
                if let Some(reason) = self.system.status_failure() {
                    detail.push_str(&format!("; {reason}"));
                }
                let logs = self.root.display().to_string();
                return Err(ClusterError::NotReady { limit, detail, logs });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn form(&self, limit: Duration) -> Result<(), ClusterError> {
        let nodes = self.addresses();
        match overtime::timeout(limit, self.system.form(&nodes)).await {
            Ok(formed) => formed.map_err(|reason| ClusterError::NotFormed { reason }),
            Err(_) => Err(ClusterError::NotFormed {
                reason: format!(
                    "the nodes gave no answer in the {limit:?} that were left of \
                     `node.start-timeout`"
                ),
            }),
        }
    }

    async fn are_ready(&self) -> bool {
        let asked = self.served.iter().map(|&node| {
            let ready = self.system.is_ready(self.address(node), self.served.len());
            async move { tokio::time::timeout(STATUS_PATIENCE, ready).await.unwrap_or(false) }
        });
        join_all(asked).await.into_iter().all(|ready| ready)
    }

    /// The nodes that believed that they lead when all were last asked, the newest leader last.
    pub(in crate::run) fn known_leaders(&self) -> Vec<NodeId> {
        self.known_leaders.lock().clone()
    }

    /// The log positions that the nodes reported when all were last asked.
    pub(in crate::run) fn known_positions(&self) -> MutexGuard<'_, BTreeMap<NodeId, u64>> {
        self.known_positions.lock()
    }

    /// Reads the wall clock of a node.
    pub async fn wall_clock(&self, node: NodeId) -> Option<ClockReading> {
        match self.service_of(node).is_served {
            true => self.system.wall_clock(self.address(node)).await,
            false => None,
        }
    }

    /// Describes each disk that failed by itself, without a fault of the run.
    pub(crate) fn disk_failures(&self) -> Vec<String> {
        self.disks.failures()
    }

    /// Starts a node again if it gave up on its disk after the fault had been healed, or ended with a
    /// status that its system expects.
    pub(in crate::run) fn restart_if_given_up(&self, node: NodeId) {
        if self.try_restart_policy(node) {
            return;
        }
        let _turn = self.restarting.lock();
        let is_killed = self.killed().contains(&node);
        if !is_killed
            && (self.end_after_disk_panic(node)
                || self.has_expected_end(node) && !self.has_finished(node))
        {
            tracing::info!("{node} ended in an expected way, and is started again");
            self.interventions.lock().push(std::time::Instant::now());
            if let Err(error) = self.restart(node) {
                tracing::warn!("start {node}: {error}");
            }
        }
    }

    /// Kills a node that has given up on its disk with a Rust panic, and returns whether it did. Such
    /// a panic may end only its thread, and leave a process that serves nothing.
    fn end_after_disk_panic(&self, node: NodeId) -> bool {
        let expected = self.expected(node);
        let process = self.platform.process();
        if expected.disk_errors.is_empty()
            || !expected.may_give_up()
            || !matches!(process.state(node), ProcessState::Running { .. })
        {
            return false;
        }
        self.flush_log(node);
        if !self.read_log(node, |log| log.has_disk_panic(&expected)) {
            return false;
        }
        self.kill(node).inspect_err(|error| tracing::warn!("kill {node}: {error}")).is_ok()
    }

    fn has_expected_end(&self, node: NodeId) -> bool {
        let ProcessState::Gone { status: Some(status) } = self.platform.process().state(node)
        else {
            return false;
        };
        node_failures::may_stay_down(&self.declared_exit(node, status), &self.expected(node))
    }

    /// Whether a node that has ended in this way after a disk fault is started again. An abort is still
    /// a failure unless the node's last words excuse it.
    fn restarts_after_disk_fault(&self, status: i32) -> bool {
        status == ABORTED || self.system.gives_up_with(status)
    }

    pub(in crate::run) fn restart(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        let is_down = |node: &NodeId| {
            matches!(self.platform.process().state(*node), ProcessState::Gone { .. })
        };
        let may_have_lost_all = self.may_have_single_copies || self.nodes.iter().all(is_down);
        if may_have_lost_all {
            self.had_outage.store(true, Ordering::Relaxed);
        }
        self.killed().insert(node);
        self.start_node(node).inspect_err(|_| self.note(node, Change::ExitAllowed))
    }

    /// Kills a node outside of the plan of faults. Its end is no failure.
    pub(in crate::run) fn kill(&self, node: NodeId) -> Result<(), PlatformError> {
        self.allow_exit(node);
        self.platform.process().kill(node).map(drop)
    }

    pub(in crate::run) fn set_paused(
        &self,
        node: NodeId,
        is_paused: bool,
    ) -> Result<(), PlatformError> {
        let process = self.platform.process();
        if is_paused { process.pause(node) } else { process.resume(node) }?;
        drop(self.observe(node));
        Ok(())
    }

    /// Notes that the current process of `node` may end, and that the node may then stay down.
    fn allow_exit(&self, node: NodeId) {
        self.killed().insert(node);
        self.note(node, Change::ExitAllowed);
    }

    /// Lets the nodes log errors outside of these parts of their logs.
    pub(crate) fn allow_errors_outside(&self, quiet: &QuietParts) {
        for &node in &self.nodes {
            let part = quiet.get(&node).cloned().unwrap_or_default();
            self.note(node, Change::QuietPart { from: part.start, to: part.end });
        }
    }

    /// Deletes the data directories and the temporary files, once the nodes have ended.
    pub fn remove_data(&self) {
        for &node in &self.nodes {
            // The user may delete directories that cannot be deleted here.
            let _ = std::fs::remove_dir_all(self.data(node));
            let _ = std::fs::remove_dir_all(own_tmp(&self.log(node)));
        }
    }

    fn start_node(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        let folder = self.folder(node);
        let has_tmp = self.platform.process().gives_own_tmp();
        let innermost = if has_tmp { own_tmp(&self.log(node)) } else { folder.clone() };
        std::fs::create_dir_all(&innermost).map_err(|source| PlatformError::Os {
            what: format!("create {}", innermost.display()),
            source,
        })?;
        let disk = self.disks.get(node).ok();
        disk.map_or(Ok(()), |disk| disk.note_start())?;
        let from = Endpoint::Node(node);
        let context = NodeContext {
            node,
            listen: self.now_at(node, self.platform.listen_address(node)),
            peers: self
                .nodes
                .iter()
                .map(|&peer| {
                    if peer == node {
                        (peer, self.now_at(peer, self.platform.listen_address(node)))
                    } else {
                        (peer, self.now_at(peer, self.platform.address(from, peer)))
                    }
                })
                .collect(),
            data: short_path(&disk.map_or_else(|| self.data(node), |disk| disk.data())),
            log: short_path(&self.log(node)),
            joins: self.joining.lock().contains(&node),
        };
        let mut program = self.programs.first.as_ref();
        if let Some(upgrade) =
            self.programs.upgrade.as_ref().filter(|_| self.killed().contains(&node))
        {
            self.upgraded.lock().insert(node);
            match upgrade {
                Upgrade::Program(newer) => program = Some(newer),
                Upgrade::Folder(folder) => self.system.upgrade(node, folder),
            }
        }
        self.system.prepare(&context).map_err(|source| PlatformError::Os {
            what: format!("cannot prepare {node} in {}", folder.display()),
            source,
        })?;
        let mut command = self.system.node_command(&context);
        if let Some(NodeProgram { path, subcommand }) = program {
            command.argv.splice(..command.argv.len().min(2), [path.into(), subcommand.into()]);
        }
        if let Some(disk) = disk {
            disk.begin_phase(Usage::AtStart);
        }
        let mut seen = self.observe(node);
        // A node has no log before its first start.
        let log_length = Some(self.log_length(node)).filter(|it| *it != u64::MAX).unwrap_or(0);
        let state = self.platform.process().start(node, &command)?;
        self.note_started(node, log_length, &mut seen);
        self.note_start(node);
        self.killed().remove(&node);
        Ok(state)
    }

    fn killed(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.killed.lock()
    }

    /// Writes the output that a node has produced so far to its log.
    pub(in crate::run) fn flush_log(&self, node: NodeId) {
        self.platform.process().flush_log(node);
    }

    /// The length of a node's log. If it is unknown, errors are expected in no part of the log, or in its whole rest.
    fn log_length(&self, node: NodeId) -> u64 {
        self.flush_log(node);
        std::fs::metadata(self.log(node)).map_or(u64::MAX, |log| log.len())
    }

    fn folder(&self, node: NodeId) -> PathBuf {
        self.root.join(node.to_string())
    }

    pub(in crate::run) fn log(&self, node: NodeId) -> PathBuf {
        self.folder(node).join("log")
    }

    fn data(&self, node: NodeId) -> PathBuf {
        self.folder(node).join("data")
    }
}

/// The nodes that believe that they lead, in the order of their terms.
fn leaders(statuses: &BTreeMap<NodeId, NodeStatus>) -> Vec<NodeId> {
    let mut leaders: Vec<_> = statuses.iter().filter(|(_, status)| status.leads).collect();
    leaders.sort_by_key(|(_, status)| status.term);
    leaders.into_iter().map(|(&node, _)| node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_in_the_background_and_a_slow_start_get_their_hints() {
        let died = |status| {
            let node = NodeId(1);
            ClusterError::NodeDied { node, status, tail: String::new(), log: String::new() }
        };
        assert!(died(0).to_string().contains("foreground"));
        assert!(!died(1).to_string().contains("foreground"));
        let limit = Duration::from_secs(1);
        let slow = ClusterError::NotReady { limit, detail: String::new(), logs: String::new() };
        assert!(slow.to_string().contains("`node.start-timeout`"));
    }
}
