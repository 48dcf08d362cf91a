//! The traits through which a run knows a system: its nodes, the system as a whole, and its clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use platform::{NodeCommand, NodeId, real_time};
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::{Interface, Workload};

use crate::{
    Admin, BackgroundClients, BoxFuture, ClockReading, CommandCall, Completion, FaultCommand,
    LogRules, MemberList, NodeContext, NodeStatus, OwnFault, RECOVERY_KEY, ReplicaState,
    SERVES_PATIENCE, START_LIMIT, STATUS_PATIENCE, service,
};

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

    /// Whether a node that clients do not talk to leads its service, if its adapter file can tell.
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

    /// The time limit for the report that the set-up is complete; none once there is nothing to wait for.
    fn awaited_setup(&self) -> Option<Duration> {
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

    /// The command that starts a node. A protocol has none, because an adapter file starts its nodes.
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

    /// Whether the other `nodes` can join the first node, which is the only one that was started.
    fn is_first_node_ready(&self, _nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    /// Tells the clients what `cluster.init` has printed.
    fn set_init_output(&self, _output: &str) {}

    /// Lets the next starts form a new cluster, because all nodes have lost their data.
    fn forget_cluster(&self) {}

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

    /// Whether a node may end with this status after its disk has failed. By default that is any
    /// status but those of crash signals.
    fn gives_up_with(&self, status: i32) -> bool {
        !crate::service::CRASH_STATUSES.contains(&status)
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
            Some(ClockReading::from_round_trip(asked, real_time(), shows))
        })
    }

    /// Explains why the last status request failed, if the reason may lie in the client and not in
    /// the node.
    fn status_failure(&self) -> Option<String> {
        None
    }

    /// The faults of [`Self::own_faults`] that break something.
    fn fault_commands(&self) -> &[FaultCommand] {
        &[]
    }

    /// Each `[[fault]]` of the adapter file.
    fn own_faults(&self) -> Vec<OwnFault> {
        self.fault_commands().iter().cloned().map(OwnFault::from).collect()
    }

    /// Runs an administrative command once. Returns a description of its result.
    fn run_command<'a>(&'a self, call: &'a CommandCall) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async { Err(format!("the system has no command {:?}", call.name)) })
    }

    /// The admin commands, if the system has any.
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

    /// Ends the operations without a time limit at once, because the user has stopped the run.
    fn abandon_load(&self) {}

    /// The network counters of a container of a system with its own load; none if it does not run.
    fn traffic(&self, _node: NodeId) -> BoxFuture<'_, Option<crate::service::Traffic>> {
        Box::pin(async { None })
    }

    /// Passes on the requests of its programs for a period without faults.
    fn stop_faults_with(&self, _handler: service::StopFaults) {}

    /// Returns when the files of the run have all assertions so far. Fails if some were lost.
    fn flush_assertions(&self) -> Result<(), String> {
        Ok(())
    }

    /// The files of a node that no disk fault reaches, each with a number that changes with the file.
    fn data_in_memory(&self, _node: NodeId) -> BTreeMap<PathBuf, u64> {
        BTreeMap::new()
    }

    /// Makes one attempt at the command that the adapter file has for the time after a heal.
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

    /// Like `client`, for one of the workloads of the run, if clients need more than its interface.
    fn workload_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.client(node, address, workload.interface)
    }

    /// Like `workload_client`, for an extra client, which is idle most of the time and may share its connection.
    fn spare_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.workload_client(node, address, workload)
    }

    /// Whether a client costs no more than a connection, so that a run may have hundreds of extra clients.
    fn has_cheap_clients(&self) -> bool {
        false
    }

    /// Whether a node serves clients again: by default, whether it writes and reads a register.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        let client = self.client(node, address, Interface::Register);
        Box::pin(async move { register_error(node, client).await.is_none() })
    }

    /// Whether a node is healthy in its role, where only the leader takes operations: by default, whether
    /// it tells its status.
    fn serves_in_role(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.status(address, self.status_patience()).await.is_some() })
    }

    /// Lets no later probe wait for one that is under way. A request to a node that was away may hang
    /// long after the heal.
    fn abandon_probes(&self) {}

    /// Ends the client programs that are kept for later requests, because a node may wait for their connections
    /// before it stops.
    fn end_client_programs(&self) {}

    /// The error with which a node refuses clients, if the system can tell it.
    fn refusal(&self, _node: NodeId, _address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { None })
    }
}

/// Writes and reads a register. Returns the first error.
pub(crate) async fn register_error(node: NodeId, mut client: Box<dyn Client>) -> Option<String> {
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
