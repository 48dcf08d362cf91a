//! The complete configuration of a server.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use server_core::types::NodeId;

use crate::driver::Fsync;
pub(super) use server_core::state_machine::RocksdbConfig;

/// The complete configuration of a server. [`super::Settings`] has the defaults.
#[derive(Debug, Clone, PartialEq)]
pub struct ServerConfig {
    /// This node.
    pub node: NodeId,
    /// The cluster's name. Nodes of different clusters refuse each other.
    pub cluster: String,
    /// The address to listen on for clients, and for peers unless they have an address of their
    /// own.
    pub listen: SocketAddr,
    /// The address, `host:port`, that clients are told to use for this node.
    pub advertise: String,
    /// The address to listen on for peers, if it is another one.
    pub peer_listen: Option<SocketAddr>,
    /// The addresses, `host:port`, at which the nodes reach each other; this one included. On the
    /// first start they are the voters of the cluster, unless the node is to join one.
    pub peers: BTreeMap<NodeId, String>,
    /// Start as an empty node that waits to be added to a cluster.
    pub join: bool,
    /// A single node, or a member of a cluster.
    pub mode: Mode,
    /// Groups that the keys are spread over, on the first start of a cluster.
    pub shards: u32,
    /// The storage of the log and the state.
    pub storage: Storage,
    /// When the log is synced.
    pub fsync: Fsync,
    /// Time between ticks.
    pub tick: Duration,
    /// Ticks without a leader after which an election starts, drawn from `[n, 2n)`.
    pub election_ticks: usize,
    /// Ticks between a leader's heartbeats.
    pub heartbeat_ticks: usize,
    /// Seed of the election timeouts.
    pub seed: u64,
    /// When snapshots are taken.
    pub snapshot: SnapshotConfig,
    /// The configuration of RocksDB, if it is used.
    pub rocksdb: RocksdbConfig,
    /// Limits of the API.
    pub limits: Limits,
    /// The HTTP interface, if there is one.
    pub http: Option<HttpConfig>,
    /// TLS and tokens.
    pub security: SecurityConfig,
    /// Interval at which a node checks whether it leads too many groups; zero: never.
    pub balance_leaders: Duration,
    /// Listen beyond loopback without tokens or TLS.
    pub insecure_bind: bool,
    /// Allows `Admin.Die` to end the process, for tests.
    pub test_hooks: bool,
}

/// A single node, or a member of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// One node without peers. The same interface, and no copies.
    Single,
    /// A cluster, of which every write reaches a majority.
    Replicated,
}

impl Mode {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Single => "single",
            Mode::Replicated => "replicated",
        }
    }
}

/// The storage of the log and the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Storage {
    /// In RocksDB, in this directory.
    Rocksdb {
        /// The data directory.
        data: PathBuf,
    },
    /// In memory. A node that stops loses its vote and its log, and the others refuse it if it
    /// comes back as the same member.
    Memory,
}

impl Storage {
    /// The name on the command line.
    pub fn name(&self) -> &'static str {
        match self {
            Storage::Rocksdb { .. } => "rocksdb",
            Storage::Memory => "memory",
        }
    }
}

/// The limits that trigger snapshots, and the number that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotConfig {
    /// Entries since the last snapshot after which the next one is taken.
    pub entries: u64,
    /// Bytes of entries since the last snapshot after which the next one is taken.
    pub bytes: u64,
    /// Number of snapshots that are retained.
    pub retain: usize,
}

impl SnapshotConfig {
    /// The values in production.
    pub const STANDARD: SnapshotConfig =
        SnapshotConfig { entries: 10_000, bytes: 256 << 20, retain: 2 };
}

/// The HTTP interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The address, `host:port`, that other nodes redirect to.
    pub advertise: String,
    /// Redirect to the leader instead of forwarding, unless the request says otherwise.
    pub redirect: bool,
}

/// TLS and tokens. A part that is absent requires no authentication.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecurityConfig {
    /// TLS for clients, over gRPC and HTTP. With `ca` they must have a certificate of it.
    pub client_tls: Option<TlsFiles>,
    /// TLS between peers; both sides must have a certificate of `ca`.
    pub peer_tls: Option<TlsFiles>,
    /// The file with the clients' tokens, one `TOKEN ROLE` per line.
    pub tokens: Option<PathBuf>,
    /// The file with the secret by which the cluster's nodes authenticate each other.
    pub cluster_token: Option<PathBuf>,
}

/// Files in the PEM format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The server's certificate, and those between it and the CA.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
    /// The CA that must have signed the certificates of the other side.
    pub ca: Option<PathBuf>,
}

/// Limits of the API. Over a limit there is a typed error, and no memory growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of a key, in bytes.
    pub key_bytes_max: usize,
    /// Maximum size of a value, in bytes.
    pub value_bytes_max: usize,
    /// Maximum size of a gRPC message, and of an HTTP body, in bytes.
    pub message_bytes_max: usize,
    /// Maximum size of a reply to a transaction or of a watch, in bytes. Other replies are smaller.
    /// It is also the limit for the bytes that a transaction reads.
    pub reply_bytes_max: usize,
    /// Maximum number of comparisons and operations in a transaction, both lists together.
    pub txn_operations_max: usize,
    /// Maximum size of all keys and values in a transaction, in bytes.
    pub txn_bytes_max: usize,
    /// Maximum number of keys in a page of a scan.
    pub scan_keys_max: usize,
    /// Maximum size of the keys and values in a page of a scan, in bytes; one key always fits.
    pub scan_bytes_max: usize,
    /// Maximum number of concurrent requests.
    pub concurrent_requests_max: usize,
    /// Maximum number of concurrent requests of one pipeline. At the limit, the pipeline is not read.
    pub pipeline_requests_max: usize,
    /// Maximum number of writes that wait for their entry to be committed and applied.
    pub proposals_max: usize,
    /// Maximum number of client connections on one port. Peers and health checks have slots of their own.
    pub connections_max: usize,
    /// Time limit for an idle HTTP connection between two requests.
    pub http_idle_max: Duration,
    /// Maximum number of concurrent requests on one connection. A peer forwards all of its clients' requests on one.
    pub connection_streams_max: u32,
    /// Maximum number of open watches.
    pub watches_max: usize,
    /// Maximum number of open sessions. The leader's setting applies.
    pub sessions_max: usize,
    /// The shortest time to live of a lease.
    pub lease_ttl_min: Duration,
    /// The longest time to live of a lease.
    pub lease_ttl_max: Duration,
    /// Time limit for a request, unless the client sets a shorter one.
    pub request_timeout: Duration,
}

impl Limits {
    /// Limits for ordinary use.
    pub const STANDARD: Limits = Limits {
        key_bytes_max: 4 << 10,
        value_bytes_max: 1 << 20,
        message_bytes_max: 4 << 20,
        reply_bytes_max: 32 << 20,
        txn_operations_max: 128,
        txn_bytes_max: 1 << 20,
        scan_keys_max: 10_000,
        scan_bytes_max: 1 << 20,
        concurrent_requests_max: 4_096,
        pipeline_requests_max: 1_024,
        proposals_max: 4_096,
        connections_max: 4_096,
        http_idle_max: Duration::from_secs(45),
        connection_streams_max: 16_384,
        watches_max: 1_024,
        sessions_max: 10_000,
        lease_ttl_min: Duration::from_millis(100),
        lease_ttl_max: Duration::from_secs(24 * 3_600),
        request_timeout: Duration::from_secs(2),
    };
}
