//! A system that runs as its adapter file says. Clients, status and failover are those of its wire:
//! a protocol in Rust, or a client program.
//!
//! ```text
//! launch.rs      files and arguments of a start
//! volumes.rs     the data of a node from an image
//! temporary.rs   paths in the own /tmp of a node
//! commands.rs    commands for a running cluster
//! live.rs        those in a live container
//! probes.rs      those of a service for each of its nodes
//! operators.rs   members, leadership and snapshots by such commands
//! running_cluster.rs  the data of a run in a cluster that it does not start
//! assertions.rs  the files of the Antithesis SDKs
//! channels.rs    the same for a container: assertion_pipe.rs, stop_requests.rs
//! ends.rs        services that have ended, and may have been meant to stay up
//! copies.rs      the first files of a volume
//! ```

mod assertion_pipe;
pub mod assertions;
pub(crate) mod channels;
pub(crate) mod commands;
mod copies;
mod ends;
mod launch;
pub(crate) mod live;
mod operators;
mod probes;
pub(crate) mod running_cluster;
mod stop_requests;
pub(crate) mod temporary;
mod volumes;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use platform::{NodeCommand, NodeId};
use workloads::workload::{Interface, Workload};

use self::channels::Channels;
use self::commands::{Addresses, Commands};
use self::launch::{Launch, Launcher};
use self::operators::AdapterAdmin;
use self::running_cluster::Tenancy;
use crate::command::{ClientPrograms, shortened};
use crate::own_load::TestCommands;
use crate::service::{CRASH_STATUSES, StopFaults};
use crate::start_script::StartScript;
use crate::{
    Adapter, Admin, BackgroundClients, BoxFuture, Client, ClockReading, CommandCall, FaultCommand,
    LogRules, NodeContext, NodeStatus, Nodes, OwnFault, ReplicaState, System, SystemOptions,
};

/// Time limit of one attempt at `cluster.init`.
const INIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limits of `replica.digest` and `version.running`, within those of their callers.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(9);
const VERSION_TIMEOUT: Duration = Duration::from_secs(9);

/// Creates the system that an adapter file describes.
pub fn build(adapter: Arc<Adapter>, options: SystemOptions) -> Box<dyn System> {
    let channels = Channels::new(&adapter, &options).map(Arc::new);
    let wire: Arc<dyn System> = match adapter.wire() {
        Some(protocol) => Arc::from((protocol.build)(options.clone())),
        None if let Some(load) = adapter.own_load() => {
            Arc::new(TestCommands::new(load.clone(), &adapter, &options, channels.clone()))
        }
        None => Arc::new(ClientPrograms::new(&adapter, &options)),
    };
    let has_commands = adapter.operators.commands().iter().any(|(_, command)| !command.is_empty());
    let origin = match adapter.external {
        Some(_) => Origin::Running(Tenancy::new(&adapter, &options)),
        None => Origin::Launched(Launcher::new(channels.clone())),
    };
    let commands = Arc::new(Commands::new(adapter.clone(), options));
    let operators = AdapterAdmin { commands: commands.clone(), wire: wire.clone() };
    Box::new(AdaptedSystem {
        adapter,
        wire,
        commands,
        operators: has_commands.then_some(operators),
        origin,
        channels,
        prepared: Mutex::default(),
        is_initialized: AtomicBool::new(false),
        replica_failure: Mutex::default(),
    })
}

struct AdaptedSystem {
    adapter: Arc<Adapter>,
    wire: Arc<dyn System>,
    commands: Arc<Commands>,
    operators: Option<AdapterAdmin>,
    origin: Origin,
    channels: Option<Arc<Channels>>,
    /// The command of each node that was prepared and not started yet.
    prepared: Mutex<BTreeMap<NodeId, Vec<OsString>>>,
    is_initialized: AtomicBool,
    replica_failure: Mutex<Option<String>>,
}

/// The source of the nodes.
enum Origin {
    Launched(Launcher),
    Running(Tenancy),
}

impl AdaptedSystem {
    /// None if the harness starts the nodes.
    fn tenancy(&self) -> Option<&Tenancy> {
        match &self.origin {
            Origin::Launched(_) => None,
            Origin::Running(tenancy) => Some(tenancy),
        }
    }

    fn kept_apart(&self, client: Box<dyn Client>) -> Box<dyn Client> {
        self.tenancy().into_iter().fold(client, |client, tenancy| tenancy.kept_apart(client))
    }

    /// Asks the protocol about a whole node. A running cluster is not asked, because it has the data
    /// and the members of other users.
    fn ask_own_node<'a, T: 'a>(
        &self,
        ask: impl FnOnce() -> BoxFuture<'a, Option<T>>,
    ) -> BoxFuture<'a, Option<T>> {
        if self.tenancy().is_some() { Box::pin(async { None }) } else { ask() }
    }

    fn launch(&self, context: &NodeContext) -> io::Result<Launch> {
        let Origin::Launched(launcher) = &self.origin else {
            return Err(io::Error::other("the nodes are running already"));
        };
        let service = self.adapter.service_of(context.node)?;
        let protocol = self.wire.variables(&volumes::own_context(service, context));
        launcher.next(&self.adapter, &self.commands.options, context, protocol)
    }

    async fn digest(&self, address: SocketAddr) -> Result<ReplicaState, String> {
        let command = &self.adapter.replica.digest;
        let output = self.commands.ask_node(address, "replica.digest", command, DIGEST_TIMEOUT);
        let output = output.await?;
        let parsed = output.split_once(char::is_whitespace).and_then(|(position, digest)| {
            Some(ReplicaState::of_digest(position.parse().ok()?, digest.trim()))
        });
        parsed.ok_or_else(|| {
            let shown = shortened(&output);
            format!("replica.digest printed {shown:?}; expected a number and a digest")
        })
    }
}

impl Nodes for AdaptedSystem {
    fn name(&self) -> &'static str {
        if self.adapter.is_built_in() { self.adapter.name() } else { self.adapter.entry().name }
    }

    fn prepare(&self, context: &NodeContext) -> io::Result<()> {
        if self.tenancy().is_some() {
            return Ok(());
        }
        let own = volumes::own_context(self.adapter.service_of(context.node)?, context);
        std::fs::create_dir_all(&own.data)?;
        self.wire.prepare(&own)?;
        let launch = self.launch(context)?;
        launch.install()?;
        self.prepared.lock().insert(context.node, launch.argv);
        Ok(())
    }

    /// The command that starts a node. Empty for a faulty template, which only [`Nodes::prepare`] can report.
    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let prepared = self.prepared.lock().remove(&context.node);
        let argv = prepared.or_else(|| Some(self.launch(context).ok()?.argv)).unwrap_or_default();
        NodeCommand { argv, log: context.log.clone() }
    }

    fn upgrade(&self, node: NodeId, programs: &Path) {
        if let Origin::Launched(launcher) = &self.origin {
            launcher.set_upgraded_programs(node, programs);
        }
    }

    fn initialize(&self, nodes: &Addresses) -> BoxFuture<'_, Result<(), String>> {
        self.commands.nodes.lock().clone_from(nodes);
        let told_wire = self.wire.initialize(nodes);
        let scope = self.commands.template_scope(nodes);
        Box::pin(async move {
            told_wire.await?;
            let init = &self.adapter.cluster.init;
            if !init.is_empty() && !self.is_initialized.load(Ordering::Relaxed) {
                let timeout = self.adapter.node.start_timeout.unwrap_or(INIT_TIMEOUT);
                let mut script = StartScript::new(self.adapter.folder());
                script
                    .command(&[], &scope.render_command("cluster.init", init).unwrap_or_default());
                let output = self.commands.run(scope, "cluster.init", init, timeout).await?;
                if let Some(run) =
                    self.commands.options.folder.as_ref().filter(|_| self.adapter.compose.is_none())
                {
                    script.append_to(&run.join("nodes/n1"), "Once all nodes run");
                }
                self.wire.set_init_output(&output);
                self.is_initialized.store(true, Ordering::Relaxed);
            }
            Ok(())
        })
    }

    fn is_first_node_ready(&self, nodes: &Addresses) -> BoxFuture<'_, bool> {
        // The command of a client program may name all nodes.
        let told_wire = self.wire.initialize(nodes);
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let (Ok(()), Some(first)) = (told_wire.await, first) else { return false };
            let status = self.status(first, self.status_patience()).await;
            // `cluster.init` needs all nodes, and no node may lead before it has run.
            status.is_some_and(|status| status.leads || self.adapter.has_init())
        })
    }

    fn forget_cluster(&self) {
        self.is_initialized.store(false, Ordering::Relaxed);
        if let Origin::Launched(launcher) = &self.origin {
            launcher.started.lock().clear();
        }
    }

    fn check_health(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.commands.check_health(node, address))
    }

    fn says_it_leads(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(self.commands.is_leader(node, address))
    }

    fn post_start(
        &self,
        node: NodeId,
        address: SocketAddr,
    ) -> Option<BoxFuture<'static, Result<(), String>>> {
        self.adapter
            .service_of(node)
            .ok()
            .filter(|service| !service.section.post_start.is_empty())?;
        let commands = self.commands.clone();
        Some(Box::pin(async move { commands.post_start(node, address).await }))
    }

    fn awaited_setup(&self) -> Option<Duration> {
        self.wire.awaited_setup()
    }

    fn start_hint(&self, node: NodeId) -> Option<String> {
        self.adapter.user_hint(self.adapter.service_of(node).ok()?)
    }

    fn is_ready(&self, address: SocketAddr, nodes: usize) -> BoxFuture<'_, bool> {
        // The file of a running cluster need not name all members.
        if self.tenancy().is_some() {
            Box::pin(async { true })
        } else {
            self.wire.is_ready(address, nodes)
        }
    }

    fn start_limit(&self) -> Duration {
        self.adapter
            .node
            .start_timeout
            .or_else(|| self.tenancy()?.start_limit())
            .unwrap_or_else(|| self.wire.start_limit())
    }

    fn form(&self, nodes: &Addresses) -> BoxFuture<'_, Result<(), String>> {
        match self.tenancy() {
            Some(tenancy) => Box::pin(tenancy.set_up(self.wire.as_ref(), nodes.clone())),
            None => self.wire.form(nodes),
        }
    }

    fn shutdown_status(&self) -> i32 {
        self.adapter.exits.shutdown
    }

    fn gives_up_with(&self, status: i32) -> bool {
        let listed = self.adapter.exits.disk_failure.as_ref();
        listed.map_or(!CRASH_STATUSES.contains(&status), |listed| listed.contains(&status))
            || self.may_end_with(status)
    }

    fn may_end_with(&self, status: i32) -> bool {
        self.adapter.exits.expected.contains(&status)
    }

    fn log_rules(&self) -> Option<&LogRules> {
        Some(self.adapter.log_rules())
    }

    fn status_patience(&self) -> Duration {
        self.wire.status_patience()
    }

    fn status(&self, address: SocketAddr, timeout: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        self.wire.status(address, timeout)
    }

    fn wall_clock(&self, address: SocketAddr) -> BoxFuture<'_, Option<ClockReading>> {
        self.wire.wall_clock(address)
    }

    fn status_failure(&self) -> Option<String> {
        self.wire.status_failure()
    }

    fn fault_commands(&self) -> &[FaultCommand] {
        self.adapter.fault_commands()
    }

    fn own_faults(&self) -> Vec<OwnFault> {
        self.adapter.own_faults().to_vec()
    }

    fn run_command<'a>(&'a self, call: &'a CommandCall) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.commands.administer(self.wire.as_ref(), call))
    }

    fn admin(&self) -> Option<&dyn Admin> {
        match &self.operators {
            Some(operators) => Some(operators),
            None => self.wire.admin().filter(|_| self.adapter.operators.protocol),
        }
    }
}

impl System for AdaptedSystem {
    fn before_load(&self) -> BoxFuture<'_, ()> {
        self.wire.before_load()
    }

    fn abandon_load(&self) {
        self.wire.abandon_load();
    }

    fn traffic(&self, node: NodeId) -> BoxFuture<'_, Option<crate::service::Traffic>> {
        self.wire.traffic(node)
    }

    fn stop_faults_with(&self, handler: StopFaults) {
        if let Some(channels) = &self.channels {
            channels.stop_requests.handle_with(handler);
        }
    }

    fn flush_assertions(&self) -> Result<(), String> {
        self.channels.as_ref().map_or(Ok(()), |channels| channels.flush())
    }

    fn data_in_memory(&self, node: NodeId) -> BTreeMap<PathBuf, u64> {
        match (&self.origin, self.adapter.service_of(node)) {
            (Origin::Launched(launcher), Ok(service)) => launcher.data_in_memory(node, service),
            _ => BTreeMap::new(),
        }
    }

    fn end_load(&self) {
        self.wire.end_load();
    }

    fn after_heal(&self, timeout: Duration) -> BoxFuture<'_, Result<(), String>> {
        let nodes = self.commands.nodes.lock().clone();
        let command = &self.adapter.cluster.after_heal;
        Box::pin(async move {
            self.commands
                .run(self.commands.template_scope(&nodes), "cluster.after-heal", command, timeout)
                .await
                .map(drop)
        })
    }

    fn background_clients(&self, nodes: &Addresses) -> BackgroundClients {
        if self.tenancy().is_some() {
            BackgroundClients::default()
        } else {
            self.wire.background_clients(nodes)
        }
    }

    fn adopt(&self, nodes: &Addresses) -> BoxFuture<'_, Result<String, String>> {
        self.wire.adopt(nodes)
    }

    fn release(&self, nodes: &Addresses) -> BoxFuture<'_, Result<(), String>> {
        match self.tenancy() {
            Some(tenancy) => Box::pin(tenancy.remove_run_data(self.wire.as_ref(), nodes.clone())),
            None => self.wire.release(nodes),
        }
    }

    fn replica(&self, address: SocketAddr) -> BoxFuture<'_, Option<ReplicaState>> {
        if !self.adapter.has_digest() {
            return self.ask_own_node(|| self.wire.replica(address));
        }
        Box::pin(async move {
            let state = self.digest(address).await;
            state.map_err(|reason| *self.replica_failure.lock() = Some(reason)).ok()
        })
    }

    fn replica_failure(&self) -> Option<String> {
        self.replica_failure.lock().clone()
    }

    fn member_lists(&self, address: SocketAddr) -> BoxFuture<'_, Option<Vec<crate::MemberList>>> {
        self.ask_own_node(|| self.wire.member_lists(address))
    }

    fn progress(&self, address: SocketAddr) -> BoxFuture<'_, Option<BTreeMap<String, u64>>> {
        self.wire.progress(address)
    }

    fn running_version(&self, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        let command = &self.adapter.version.running;
        if command.is_empty() {
            return self.wire.running_version(address);
        }
        Box::pin(async move {
            let output =
                self.commands.ask_node(address, "version.running", command, VERSION_TIMEOUT);
            let output = output.await.map_err(|reason| tracing::warn!("{reason}")).ok()?;
            Some(self.adapter.version_in(&output)).filter(|version| !version.is_empty())
        })
    }

    fn client(&self, node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        self.kept_apart(self.wire.client(node, address, interface))
    }

    fn workload_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.kept_apart(self.wire.workload_client(node, address, workload))
    }

    fn spare_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.kept_apart(self.wire.spare_client(node, address, workload))
    }

    fn has_cheap_clients(&self) -> bool {
        // A running cluster has other users, who need connections too.
        self.tenancy().is_none() && self.wire.has_cheap_clients()
    }

    /// Where clients follow the leader, the other nodes need not take operations.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        if self.adapter.follows_leader() && self.adapter.protocol().is_some() {
            return self.wire.serves_in_role(node, address);
        }
        self.wire.serves(node, address)
    }

    fn refusal(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        self.wire.refusal(node, address)
    }

    fn abandon_probes(&self) {
        self.wire.abandon_probes();
    }

    fn end_client_programs(&self) {
        self.wire.end_client_programs();
    }
}
