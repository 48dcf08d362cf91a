//! Systems under test: each knows how to start a node, how to tell whether it serves, and how a
//! client talks to it.
//!
//! The harness knows a system only by its processes and its wire protocol.
//!
//! ```text
//! description (a TOML file) ──> described ── starts nodes, runs commands
//!   built in: registry              └─> clients and status: a protocol in Rust, or a client program
//! ```

mod access;
mod admin;
mod background_clients;
mod command;
mod consul;
pub mod described;
mod description;
pub mod etcd;

mod galera;
mod http;
mod http_date;
mod installed;
mod nats;
#[cfg(feature = "store")]
mod omnipaxos;
mod ordinary_user;
mod other_server;
mod outcome;
pub mod own_load;
mod plain_etcd;
#[cfg(feature = "postgres")]
mod postgres;
pub mod protocol;
mod rabbitmq;
mod redis;
mod registry;
mod replica;
#[cfg(test)]
mod replies;
pub mod seed;
pub mod service;
mod settings;
pub mod setup;
#[cfg(feature = "store")]
mod store;
mod watching;
mod zookeeper;

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use platform::{NodeCommand, NodeId, real_time};
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::{Interface, Workload};

pub use self::background_clients::{BackgroundClients, Findings};
pub use self::command::ClientFailure;
pub use self::description::{
    Adapter, AdapterError, ExternalNodes, FaultCommand, HuntRanges, LogRules, OwnFault,
    RECORDED_TRANSLATION, translate_compose_file,
};
pub use self::installed::{NotInstalled, program_in, programs_in_use, use_programs};
pub use self::other_server::OtherServer;
pub use self::registry::{
    COMPARED, MISSING_SYSTEMS, SYSTEMS, UPGRADABLE, description, description_text, system,
};
pub use self::replica::{MemberList, ReplicaState};
pub use self::settings::{Setting, Settings, SettingsError};
use crate::setup::Setup;
pub use platform::short_command;
pub use workloads::generator::only_reads;

pub use record::ReadMode;

pub use admin::{
    Admin, AdminAction, AdminError, CommandCall, MemberChange, MemberRole, Members, Operator,
};

/// A boxed future, as returned by trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Asks all nodes at the same time. Returns the answers that came within `patience`.
pub async fn ask_all<T, F: Future<Output = Option<T>>>(
    nodes: &BTreeMap<NodeId, SocketAddr>,
    patience: Duration,
    ask: impl Fn(SocketAddr) -> F,
) -> BTreeMap<NodeId, T> {
    let mut asked = Vec::new();
    for (&node, &address) in nodes {
        let answer = tokio::time::timeout(patience, ask(address));
        asked.push(async move { Some((node, answer.await.ok()??)) });
    }
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}

/// A system: one line of the table [`SYSTEMS`].
pub struct SystemEntry {
    /// The name on the command line.
    pub name: &'static str,
    /// One sentence for `list systems`.
    pub about: &'static str,
    /// Workload interfaces that it supports.
    pub interfaces: &'static [Interface],
    /// Whether its nodes listen on more ports than the one they are given. Each node then needs its
    /// own address, and the platform `loopback` cannot cut its links.
    pub has_own_ports: bool,
    /// Finds the installed version; empty for a part of this program.
    pub version: fn() -> Result<String, NotInstalled>,
    /// The command that installs it.
    pub install: &'static str,
    /// The least version that works; empty if there is no limit.
    pub least_version: &'static str,
    /// Settings that a user may choose.
    pub settings: &'static [Setting],
    /// Names of the settings that concern clients, and so apply to clusters that run already.
    pub client_settings: &'static [&'static str],
    /// Refuses settings that the installed version or this number of nodes cannot have. The error is
    /// a sentence and a hint.
    pub check: fn(&Settings, u16) -> Result<(), String>,
    /// Properties that the system promises in place of linearizable reads, by workload. Runs are
    /// judged by them unless the user chooses otherwise.
    pub promises: &'static [(&'static str, &'static str)],
    /// Creates the system from the options of a run.
    pub build: fn(SystemOptions) -> Box<dyn System>,
}

/// The reason why a run of a system is not possible.
#[derive(Debug, thiserror::Error)]
pub enum Unsupported {
    /// A program is missing.
    #[error("the system {system} is not installed: {missing}\nhint: {install}")]
    NotInstalled {
        /// The system.
        system: &'static str,
        /// The missing program.
        missing: NotInstalled,
        /// The command that installs it.
        install: &'static str,
    },
    /// The installed version is too old.
    #[error("the system {system} needs version {least} or newer, and {installed} is installed")]
    TooOld {
        /// The system.
        system: &'static str,
        /// The least version.
        least: &'static str,
        /// The installed version.
        installed: String,
    },
    /// The settings or the number of nodes.
    #[error("the system {system}: {reason}")]
    Settings {
        /// The system.
        system: &'static str,
        /// The reason, with a hint.
        reason: String,
    },
}

impl SystemEntry {
    /// An entry without settings and limits. Its name, interfaces and functions are placeholders.
    const PLAIN: SystemEntry = SystemEntry {
        name: "",
        about: "",
        interfaces: &[],
        has_own_ports: true,
        version: || Ok(String::new()),
        install: "nothing",
        least_version: "",
        settings: &[],
        client_settings: &[],
        check: |_, _| Ok(()),
        promises: &[],
        build: command::build,
    };

    /// Whether the system is installed in a version that works.
    pub fn check_version(&self) -> Result<(), Unsupported> {
        let (system, least, install) = (self.name, self.least_version, self.install);
        let installed = (self.version)().map_err(|missing| Unsupported::NotInstalled {
            system,
            missing,
            install,
        })?;
        if installed::is_older(&installed, least) {
            return Err(Unsupported::TooOld { system, least, installed });
        }
        Ok(())
    }

    /// Whether a run with these settings is possible.
    pub fn check_run(&self, settings: &Settings, nodes: u16) -> Result<(), Unsupported> {
        self.check_version()?;
        let system = self.name;
        (self.check)(settings, nodes).map_err(|reason| Unsupported::Settings { system, reason })
    }
}

/// Usual time limit of a status request.
pub const STATUS_PATIENCE: Duration = Duration::from_millis(400);

/// Default time for a cluster to start serving.
const START_LIMIT: Duration = Duration::from_secs(30);

/// Default number of log entries between two snapshots of a node.
pub const SNAPSHOT_ENTRIES: u64 = 10_000;

/// Options of a run for the system.
#[derive(Debug, Clone)]
pub struct SystemOptions {
    /// Name of the cluster. It is unique, so that nodes of two runs refuse each other.
    pub cluster: String,
    /// The storage in which nodes keep their state.
    pub storage: StorageMode,
    /// Whether the log is synced to disk.
    pub fsync: FsyncMode,
    /// Consistency of reads.
    pub read_mode: ReadMode,
    /// Number of Raft groups that share the keys.
    pub shards: u16,
    /// Number of log entries between two snapshots of a node.
    pub snapshot_entries: u64,
    /// Setup of the Breakwater store or of etcd; none for the default one.
    pub setup: Option<Setup>,
    /// The planted bug, if any.
    pub bug: Option<String>,
    /// The name of the workload; the first if the run has several.
    pub workload: &'static str,
    /// The chosen settings.
    pub settings: Settings,
    /// The adapter file, for the systems `command` and `external`.
    pub adapter: Option<Arc<Adapter>>,
    /// Seed for random choices of nodes and clients.
    pub seed: u64,
    /// The folder of the run, if it has one.
    pub folder: Option<PathBuf>,
}

/// The storage in which a node keeps its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StorageMode {
    /// On disk.
    Rocksdb,
    /// In memory: a killed node loses everything.
    Memory,
}

/// Whether a node syncs its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FsyncMode {
    /// Before any write is acknowledged.
    Always,
    /// Never; a power loss may lose acknowledged writes.
    Off,
}

/// Parameters for the start of a node.
#[derive(Debug, Clone)]
pub struct NodeContext {
    /// The node.
    pub node: NodeId,
    /// The address on which it listens.
    pub listen: SocketAddr,
    /// The addresses at which it reaches every node, including itself.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// Its data directory, which exists only after the first start.
    pub data: PathBuf,
    /// The file for its output.
    pub log: PathBuf,
    /// Whether it lost its data, and must wait to be added to the cluster again.
    pub joins: bool,
}

/// Outcome of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct Completion {
    /// `ok`, `fail` or `info`.
    pub kind: EventKind,
    /// The result, or the argument if there is no result.
    pub value: Value,
    /// The reason why it is not `ok`.
    pub error: Option<String>,
}

impl Completion {
    /// The operation took effect. The value is its result, or its argument if it has none.
    pub fn ok(value: impl Into<Value>) -> Completion {
        Completion { kind: EventKind::Ok, value: value.into(), error: None }
    }

    /// The operation had no effect and never will.
    pub fn fail(invocation: &Invocation, error: impl ToString) -> Completion {
        let value = invocation.value.clone();
        Completion { kind: EventKind::Fail, value, error: Some(error.to_string()) }
    }

    /// The same, if that is a correct answer, as for a `cas` that found another value. Such an
    /// operation counts as served in latency and availability.
    pub fn answered_no(invocation: &Invocation, reason: impl ToString) -> Completion {
        Completion::fail(invocation, record::refusal::marked(&reason.to_string()))
    }

    /// The operation may have taken effect, or may still.
    pub fn info(invocation: &Invocation, error: impl ToString) -> Completion {
        Completion { kind: EventKind::Info, ..Completion::fail(invocation, error) }
    }
}

/// Status reported by a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeStatus {
    /// Whether the node believes that it leads.
    pub leads: bool,
    /// Logical clock: of several nodes that believe they lead, the one with the highest term does.
    pub term: u64,
    /// Role as the system names it: `leader`, `follower`.
    pub role: String,
    /// Index of the last log entry that the node knows to be committed, if it reports one.
    pub committed: Option<u64>,
    /// Its wall clock (nanoseconds since 1970), if it reports it.
    pub wall_clock: Option<i64>,
}

impl NodeStatus {
    /// The status of a node that reports only whether it leads.
    pub fn leading(leads: bool, term: u64) -> NodeStatus {
        let role = if leads { "leader" } else { "follower" }.to_owned();
        NodeStatus { leads, term, role, committed: None, wall_clock: None }
    }
}

/// A reading of a node's wall clock, compared with the harness's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    /// Time of the reading on the harness's clock (nanoseconds since 1970).
    pub at: i64,
    /// Nanoseconds by which the node's clock was ahead.
    pub ahead: i64,
    /// Possible error of `ahead`, either way.
    pub uncertainty: i64,
}

impl ClockReading {
    /// A node's clock showed `shows` at some moment between `asked` and `answered` on the harness's
    /// clock.
    pub fn between(asked: i64, answered: i64, shows: i64) -> ClockReading {
        let half = (answered - asked) / 2;
        let at = asked + half;
        ClockReading { at, ahead: shows - at, uncertainty: half + 1 }
    }
}

/// The nodes of a system: how to start them and read their status.
pub trait Nodes: Send + Sync {
    /// The name of the system.
    fn name(&self) -> &'static str;

    /// Prepares each start of a node, for instance by writing its configuration.
    fn prepare(&self, _context: &NodeContext) -> std::io::Result<()> {
        Ok(())
    }

    /// Whether this node of a starting cluster is ready. The cluster must also have a leader, and
    /// all its nodes must answer.
    fn is_ready(&self, _address: SocketAddr, _nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    /// Makes one health check of a node whose [`service::Service`] has one. The error is one sentence.
    fn check_health(
        &self,
        _node: NodeId,
        _address: SocketAddr,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Whether a node that clients do not talk to leads its service, if its description can tell.
    fn says_it_leads(&self, _node: NodeId, _address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }

    /// The work that follows each start of this node, if there is any. The error is one sentence.
    fn post_start(
        &self,
        _node: NodeId,
        _address: SocketAddr,
    ) -> Option<BoxFuture<'static, Result<(), String>>> {
        None
    }

    /// A possible cause if this node ends at its start.
    fn start_hint(&self, _node: NodeId) -> Option<String> {
        None
    }

    /// Time for a cluster to start serving.
    fn start_limit(&self) -> Duration {
        START_LIMIT
    }

    /// Joins started nodes to one cluster, for systems whose nodes do not do so themselves. Called
    /// once; the error is one sentence.
    fn form(&self, _nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// The command that starts a node. A protocol has none, because a description starts its nodes.
    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        NodeCommand { argv: Vec::new(), log: context.log.clone() }
    }

    /// The values that a protocol gives to the templates of this start, as `protocol.NAME`.
    fn variables(&self, _context: &NodeContext) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// Makes all further starts of a node use the programs in this folder.
    fn upgrade(&self, _node: NodeId, _programs: &Path) {}

    /// Makes one attempt at the step that sets up started nodes, which need not answer yet. It is
    /// repeated until it succeeds; the error is one sentence.
    fn initialize(&self, _: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Whether a node may end with this status at any time, to be started again.
    fn may_end_with(&self, _status: i32) -> bool {
        false
    }

    /// The rules for the logs of nodes, if the system has its own.
    fn log_rules(&self) -> Option<&LogRules> {
        None
    }

    /// Exit status of a node after an orderly shutdown, if some versions have another one than 0.
    fn shutdown_status(&self) -> i32 {
        0
    }

    /// Whether a node may end with this status after its disk has failed. Most systems have no
    /// status for that: they abort or panic on purpose.
    fn gives_up_with(&self, _status: i32) -> bool {
        true
    }

    /// Time limit of a status request.
    fn status_patience(&self) -> Duration {
        STATUS_PATIENCE
    }

    /// Reads the status of a node; none if it does not answer in time.
    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>>;

    /// Reads the wall clock of a node, by default from its status. Takes seconds at most. None if
    /// the node does not report it.
    fn wall_clock(&self, address: SocketAddr) -> BoxFuture<'_, Option<ClockReading>> {
        Box::pin(async move {
            let asked = real_time();
            let shows = self.status(address, STATUS_PATIENCE).await?.wall_clock?;
            Some(ClockReading::between(asked, real_time(), shows))
        })
    }

    /// Explains why the last status request failed, if the reason may lie in the client and not in
    /// the node.
    fn status_failure(&self) -> Option<String> {
        None
    }

    /// Those of [`Self::own_faults`] that break something.
    fn fault_commands(&self) -> &[FaultCommand] {
        &[]
    }

    /// Each `[[fault]]` of the description.
    fn own_faults(&self) -> Vec<OwnFault> {
        self.fault_commands().iter().cloned().map(OwnFault::from).collect()
    }

    /// Gives an administrative command once. Returns a description of its result.
    fn run_command<'a>(&'a self, call: &'a CommandCall) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async { Err(format!("the system has no command {:?}", call.name)) })
    }

    /// Operator commands, if the system has any.
    fn admin(&self) -> Option<&dyn Admin> {
        None
    }
}

/// A system under test.
pub trait System: Nodes {
    /// Does what must precede the first operation and the first fault, once the cluster serves.
    fn before_load(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Says that no further operation of the main phase begins, so that those without a time limit end.
    fn end_load(&self) {}

    /// Makes one attempt at the command that the description has for the time after a heal.
    fn after_heal(&self, _timeout: Duration) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Starts further clients besides those of the workload, if the setup of the run has any.
    fn background_clients(&self, _nodes: &BTreeMap<NodeId, SocketAddr>) -> BackgroundClients {
        BackgroundClients::default()
    }

    /// Prepares a cluster that runs already: creates what the workloads need, under a name of the
    /// run. Returns the version that was found. The error is one sentence.
    fn adopt(
        &self,
        _nodes: &BTreeMap<NodeId, SocketAddr>,
    ) -> BoxFuture<'_, Result<String, String>> {
        Box::pin(async { Ok(String::new()) })
    }

    /// Removes everything that the run created in a cluster that runs already. The error is one
    /// sentence.
    fn release(&self, _nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Reads the state that this node has itself; none if the system does not tell it.
    fn replica(&self, _address: SocketAddr) -> BoxFuture<'_, Option<ReplicaState>> {
        Box::pin(async { None })
    }

    /// Reads the lists of members that this node has itself; none if it does not answer. A list whose
    /// position is uncertain is left out.
    fn member_lists(&self, _address: SocketAddr) -> BoxFuture<'_, Option<Vec<MemberList>>> {
        Box::pin(async { None })
    }

    /// Explains why the last attempt to read a state failed, if a command of the user did.
    fn replica_failure(&self) -> Option<String> {
        None
    }

    /// How far the replicas on this node have come, each by the name of its counter, such as `commit`.
    /// After the last heal all nodes must reach the greatest values. None if the node does not answer.
    fn progress(&self, address: SocketAddr) -> BoxFuture<'_, Option<BTreeMap<String, u64>>> {
        Box::pin(async move {
            let committed = self.status(address, self.status_patience()).await?.committed;
            Some(committed.map(|index| ("commit".to_owned(), index)).into_iter().collect())
        })
    }

    /// The version that a running node reports, if the system tells it.
    fn running_version(&self, _address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { None })
    }

    /// Creates a client that talks to one node only. It connects when it is first used.
    fn client(&self, node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client>;

    /// The same for one of the workloads of the run, if clients need more than its interface.
    fn workload_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.client(node, address, workload.interface)
    }

    /// Whether a node serves clients again: by default, whether it writes and reads a register.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        let client = self.client(node, address, Interface::Register);
        Box::pin(async move { register_error(node, client).await.is_none() })
    }

    /// Lets no later probe wait for one that is under way. A request to a node that was away may hang
    /// long after the heal.
    fn abandon_probes(&self) {}

    /// The error with which a node refuses clients, if the system can tell it.
    fn refusal(&self, _node: NodeId, _address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { None })
    }
}

/// Writes and reads a register. Returns the first error.
async fn register_error(node: NodeId, mut client: Box<dyn Client>) -> Option<String> {
    let key = Some(RECOVERY_KEY.into());
    let write = Invocation { f: "write", key: key.clone(), value: node.to_string().into() };
    let read = Invocation { f: "read", key, value: Value::Null };
    for invocation in [&write, &read] {
        let completion = client.invoke(invocation, SERVES_PATIENCE).await;
        if completion.kind != EventKind::Ok {
            return Some(completion.error.unwrap_or_else(|| "no answer".to_owned()));
        }
    }
    None
}

/// Key for checking whether a node serves. No workload uses it.
const RECOVERY_KEY: &str = "recovery-probe";
/// Time limit of each operation that checks whether a node serves.
const SERVES_PATIENCE: Duration = Duration::from_secs(1);

/// A worker's connection, for one operation at a time.
pub trait Client: Send {
    /// Prepares the client for operations, if that takes time. Returns at once if it is prepared, and
    /// may be cancelled and called again. The error is one sentence.
    fn open(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Applies one operation. Ends within `timeout`; the outcome is then `info` if it is unknown.
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion>;
}
