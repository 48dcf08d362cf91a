//! A measured system with its cluster.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::cpu::{self, ProcessUsage};
use platform::loopback::Direct;
use platform::{NodeId, PlatformError, ProcessState};
use proto::client::Travel;
use runner::run::nodes::cluster::{Cluster, ClusterError};
use runner::usage::{BadUsage, unknown_name_error};
use systems::plain_etcd::{self, EtcdNodes};
use systems::{Nodes, NotInstalled, OtherServer, ReadMode, Settings, StorageMode, SystemOptions};

use super::client::{EtcdClient, PipelinedClient, UnaryClient};
use super::load::{self, Data, Load, LoadFailure, LoadPlan};
use super::options::{BenchArgs, Compared};

/// Time limit for electing a leader.
const LEADER_LIMIT: Duration = Duration::from_secs(10);
/// Pause between two checks for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Store,
    /// The store in the program of `--server`.
    Server,
    Etcd,
}

/// A system with one kind of client: a row of the table for each load.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row {
    /// The name in results.
    pub(super) name: &'static str,
    /// The position of its system among the subjects.
    pub(super) subject: usize,
    pub(super) travel: Travel,
}

/// A system that cannot be measured.
#[derive(Debug, thiserror::Error)]
pub enum SubjectError {
    /// This build lacks the store.
    #[error("{}", .0.0)]
    NoStore(BadUsage),
    /// etcd is not installed.
    #[error("{0}\nhint: apt-get install etcd-server, or leave --compare out")]
    NoEtcd(#[from] NotInstalled),
    /// The program of `--server` does not run.
    #[error("{0}\nhint: --server needs the path of a breakwater-server")]
    NoServer(NotInstalled),
    /// The platform failed.
    #[error(transparent)]
    Platform(#[from] PlatformError),
    /// The nodes did not start.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A node has ended by itself.
    #[error("{system}: {node} exited unexpectedly\nhint: its log is in {logs}")]
    NodeGone {
        /// The system.
        system: &'static str,
        /// The node.
        node: NodeId,
        /// Folder of the logs.
        logs: String,
    },
    /// No node leads.
    #[error(
        "{system}: there is no leader after {LEADER_LIMIT:?}\nhint: the nodes' logs are in {logs}"
    )]
    NoLeader {
        /// The system.
        system: &'static str,
        /// Folder of the logs.
        logs: String,
    },
    /// The load failed.
    #[error("{system}: {source}")]
    Load {
        /// The system.
        system: &'static str,
        /// The error.
        source: LoadFailure,
    },
}

/// A system with its own cluster.
pub(super) struct Subject {
    kind: Kind,
    version: String,
    cluster: Arc<Cluster>,
    root: PathBuf,
}

impl Kind {
    /// The name in results.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Store => "store",
            Kind::Server => "server",
            Kind::Etcd => "etcd",
        }
    }

    /// The version to measure. Fails if the system is not available.
    pub(super) fn version(self, args: &BenchArgs) -> Result<String, SubjectError> {
        match (self, &args.server) {
            (Kind::Server, Some(program)) => {
                OtherServer::version(program).map_err(SubjectError::NoServer)
            }
            (Kind::Store | Kind::Server, _) => Ok(runner::host::version()),
            (Kind::Etcd, _) => Ok(plain_etcd::version()?),
        }
    }

    /// The store, and the system to compare it with.
    pub(super) fn all(args: &BenchArgs) -> Vec<Kind> {
        let compared = args.compare.map(|compared| match compared {
            Compared::Etcd => Kind::Etcd,
            Compared::Store => Kind::Store,
        });
        let measured = if args.server.is_some() { Kind::Server } else { Kind::Store };
        [measured].into_iter().chain(compared).collect()
    }
}

impl Row {
    /// A row for each system with its usual client. In a comparison with etcd, the store gets a second row, with unary
    /// calls.
    pub(super) fn all(subjects: &[Subject]) -> Vec<Row> {
        let usual = subjects.iter().enumerate().map(|(position, subject)| {
            let travel = if subject.kind == Kind::Etcd { Travel::Unary } else { Travel::Pipelined };
            Row { name: subject.name(), subject: position, travel }
        });
        let kinds: Vec<Kind> = subjects.iter().map(|subject| subject.kind).collect();
        let unary = match kinds[..] {
            [Kind::Store, Kind::Etcd] => Some("store-unary"),
            [Kind::Server, Kind::Etcd] => Some("server-unary"),
            _ => None,
        };
        usual.chain(unary.map(|name| Row { name, subject: 0, travel: Travel::Unary })).collect()
    }
}

impl Subject {
    /// A cluster that is not started. The logs and data of its nodes are in folders of `root`.
    pub(super) fn new(
        kind: Kind,
        version: String,
        args: &BenchArgs,
        bench: &str,
        root: PathBuf,
    ) -> Result<Subject, SubjectError> {
        let system: Arc<dyn Nodes> = match (kind, &args.server) {
            (Kind::Server, Some(program)) => {
                Arc::new(OtherServer { store: store(args, bench)?, program: program.clone() })
            }
            (Kind::Store | Kind::Server, _) => store(args, bench)?,
            (Kind::Etcd, _) => Arc::new(EtcdNodes),
        };
        let place = Arc::new(Direct::new(args.nodes)?);
        let runtime = tokio::runtime::Handle::current();
        let cluster = Cluster::new(place, system, args.nodes, root.clone(), runtime);
        Ok(Subject { kind, version, cluster: Arc::new(cluster), root })
    }

    pub(super) fn name(&self) -> &'static str {
        self.kind.name()
    }

    pub(super) fn version(&self) -> &str {
        &self.version
    }

    /// Starts all nodes and waits until they serve.
    pub(super) async fn start(&self) -> Result<(), SubjectError> {
        Ok(self.cluster.start().await?)
    }

    /// The leader and its address.
    pub(super) async fn leader(&self) -> Result<(NodeId, SocketAddr), SubjectError> {
        let began = Instant::now();
        loop {
            let statuses = self.cluster.statuses().await;
            let leaders = statuses.into_iter().filter(|(_, status)| status.leads);
            if let Some((node, _)) = leaders.max_by_key(|(_, status)| status.term) {
                return Ok((node, self.cluster.address(node)));
            }
            if began.elapsed() > LEADER_LIMIT {
                return Err(SubjectError::NoLeader { system: self.name(), logs: self.logs() });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Writes every key once.
    pub(super) async fn preload(&self, data: &Arc<Data>) -> Result<(), SubjectError> {
        let (_, address) = self.leader().await?;
        let written = match self.kind {
            Kind::Store | Kind::Server => load::preload::<PipelinedClient>(address, data).await,
            Kind::Etcd => load::preload::<EtcdClient>(address, data).await,
        };
        written.map_err(|source| self.load_failed(source))
    }

    /// Connects clients. Those of etcd are always unary.
    pub(super) async fn load(
        &self,
        travel: Travel,
        plan: &LoadPlan,
        data: &Arc<Data>,
    ) -> Result<Load, SubjectError> {
        let load = match (self.kind, travel) {
            (Kind::Store | Kind::Server, Travel::Pipelined) => {
                Load::start::<PipelinedClient>(plan, data).await
            }
            (Kind::Store | Kind::Server, Travel::Unary) => {
                Load::start::<UnaryClient>(plan, data).await
            }
            (Kind::Etcd, _) => Load::start::<EtcdClient>(plan, data).await,
        };
        load.map_err(|source| self.load_failed(source))
    }

    pub(super) fn load_failed(&self, source: LoadFailure) -> SubjectError {
        SubjectError::Load { system: self.name(), source }
    }

    /// Resources that each node has used since it started.
    pub(super) fn usage(&self) -> Result<Vec<(NodeId, ProcessUsage)>, SubjectError> {
        let states = self.cluster.states().into_iter();
        states
            .map(|(node, state)| match state {
                ProcessState::Running { pid } | ProcessState::Stopped { pid } => {
                    Ok((node, cpu::of_process(pid)))
                }
                ProcessState::Gone { .. } => {
                    Err(SubjectError::NodeGone { system: self.name(), node, logs: self.logs() })
                }
            })
            .collect()
    }

    /// Stops all nodes. Describes each node that had ended by itself, or logged something that a
    /// healthy node never logs.
    pub(super) async fn stop(&self) -> Vec<String> {
        let cluster = Arc::clone(&self.cluster);
        let findings = tokio::task::spawn_blocking(move || cluster.stop()).await;
        let findings = findings
            .unwrap_or_else(|_| vec!["the harness panicked while it stopped the nodes".into()]);
        findings.into_iter().map(|finding| format!("{}: {finding}", self.name())).collect()
    }

    pub(super) fn remove_data(&self) {
        self.cluster.remove_data();
    }

    fn logs(&self) -> String {
        self.root.display().to_string()
    }
}

fn store(args: &BenchArgs, bench: &str) -> Result<Arc<dyn Nodes>, SubjectError> {
    let name = Kind::Store.name();
    let entry = systems::system(name).ok_or_else(|| {
        let known = systems::SYSTEMS.iter().map(|entry| entry.name);
        SubjectError::NoStore(unknown_name_error("system", name, known))
    })?;
    let system = (entry.build)(SystemOptions {
        cluster: bench.to_owned(),
        storage: StorageMode::Rocksdb,
        fsync: args.fsync,
        read_mode: ReadMode::Linearizable,
        shards: args.shards,
        snapshot_entries: systems::SNAPSHOT_ENTRIES,
        sessions: None,
        setup: None,
        bug: None,
        workload: "",
        settings: Settings::default(),
        adapter: None,
        seed: systems::seed::stream_seed(args.seed, "system"),
        folder: None,
    });
    let system: Arc<dyn systems::System> = Arc::from(system);
    Ok(system)
}
