//! The options of `bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use platform::loopback::NODES_MAX;
use runner::usage::{BadUsage, duration};
use serde::Serialize;
use systems::FsyncMode;

/// Shortest measurement. The kernel counts CPU time in hundredths of a second, too coarse for
/// shorter ones.
const DURATION_MIN: Duration = Duration::from_millis(200);
/// Limit for the preloaded data, which clients and nodes keep in memory.
const DATA_BYTES_MAX: usize = 1 << 30;

/// Measures the store, alone or beside another system. Exit codes: 0 measured, 1 a node ended by
/// itself, 2 not everything was measured, 254 bad usage, 255 harness failure, 130 stopped twice.
#[derive(Debug, Clone, Args, Serialize)]
pub struct BenchArgs {
    /// Run the same load against another system, in interleaved rounds
    #[arg(long, value_enum, value_name = "SYSTEM")]
    pub compare: Option<Compared>,
    /// Measure this breakwater-server, such as an older version, instead of the built-in store
    #[arg(long, value_name = "PROGRAM", required_if_eq("compare", "store"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<PathBuf>,
    /// Numbers of clients, separated by commas; a client sends its next operation after the last
    /// answer
    #[arg(long, value_delimiter = ',', default_value = "1,16,64,256", value_name = "COUNTS")]
    pub clients: Vec<usize>,
    /// Operations, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "put,get")]
    pub operations: Vec<Operation>,
    /// Number of rounds, of which the medians are taken
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub rounds: u32,
    /// Duration of one measurement
    #[arg(long, default_value = "5s", value_parser = duration, value_name = "TIME")]
    #[serde(serialize_with = "as_text")]
    pub duration: Duration,
    /// Duration of the load before a measurement begins
    #[arg(long, default_value = "1s", value_parser = duration, value_name = "TIME")]
    #[serde(serialize_with = "as_text")]
    pub warm_up: Duration,
    /// Size of the values
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    pub value_bytes: usize,
    /// Number of keys, all written before the first round; each operation takes a random one
    #[arg(long, default_value_t = 10_000, value_name = "COUNT")]
    pub keys: usize,
    /// Number of nodes of each cluster
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    pub nodes: u16,
    /// Whether nodes sync their log
    #[arg(long, value_enum, default_value_t = FsyncMode::Always)]
    pub fsync: FsyncMode,
    /// Number of Raft groups that share the keys of the store
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub shards: u16,
    /// Number of clients that share one connection
    #[arg(long, default_value_t = 16, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    pub clients_per_connection: u16,
    /// Number of threads that all clients share
    #[arg(long, default_value_t = 1, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub client_threads: u16,
    /// Seed of the load
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Folder for the data of both systems [default: beside the results]
    #[arg(long, value_name = "FOLDER")]
    pub data: Option<PathBuf>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Keep the nodes' data directories
    #[arg(long)]
    pub keep_data: bool,
    /// Print bench.json instead of the table
    #[arg(long)]
    pub json: bool,
    /// Print nothing but errors
    #[arg(long)]
    pub quiet: bool,
}

/// Systems to which the store can be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Compared {
    /// The `etcd` in BREAKWATER_PROGRAMS or on the PATH; adds rows with unary calls to the store
    Etcd,
    /// The built-in store, beside that of --server
    Store,
}

/// An operation that clients repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    /// Set a key.
    Put,
    /// Read a key, linearizably.
    Get,
}

impl Operation {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Operation::Put => "put",
            Operation::Get => "get",
        }
    }
}

impl BenchArgs {
    /// Refuses invalid options.
    pub fn check(&self) -> Result<(), BadUsage> {
        let refuse = |message: String| Err(BadUsage(message));
        if self.clients.is_empty()
            || self.clients.iter().any(|clients| !(1..=10_000).contains(clients))
        {
            return refuse(
                "--clients must be between 1 and 10000\nhint: --clients 1,16,64,256".to_owned(),
            );
        }
        if self.duration < DURATION_MIN {
            return refuse(format!(
                "--duration must be at least {}\nhint: --duration 5s",
                humantime::format_duration(DURATION_MIN)
            ));
        }
        if self.keys == 0 {
            return refuse("--keys must be at least 1\nhint: --keys 10000".to_owned());
        }
        if !(1..=1 << 20).contains(&self.value_bytes) {
            return refuse(
                "--value-bytes must be between 1 and 1048576\nhint: --value-bytes 256".to_owned(),
            );
        }
        if self.keys.saturating_mul(self.value_bytes) > DATA_BYTES_MAX {
            return refuse(
                "--keys times --value-bytes is more than 1 GiB\nhint: use fewer keys or smaller values".to_owned(),
            );
        }
        if self.fsync == FsyncMode::Off && self.compare == Some(Compared::Etcd) {
            return refuse(
                "--fsync off with --compare etcd: etcd 3.4 always syncs, so the ratios would mean \
                nothing\nhint: leave one of them out"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

fn as_text<S: serde::Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&humantime::format_duration(*duration))
}
