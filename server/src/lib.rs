//! A replicated key-value store on raft-rs and RocksDB: its command line, and [`Server`] for programs
//! that embed a node.
//!
//! The replicas are in the crate `server-core`, and their threads and network in `server-node`.

pub mod cli;
#[cfg(feature = "rocksdb")]
mod upgrade;

use server_core::cluster_id;
pub use server_core::{
    bootstrap, command, consensus, log_store, membership, replica, shard, snapshot, state_machine,
    types, watch,
};
pub use server_node::config::{
    ConfigError, Limits, ServerConfig, Settings, SnapshotConfig, Storage,
};
pub use server_node::error::ServerError;
pub use server_node::listeners::Listeners;
pub use server_node::server::Server;
pub use server_node::space::SpaceLimits;
pub use server_node::{
    api, config, data_dir, driver, exit, layers, metrics, resharding, security, transport,
};
use server_node::{backup, error, listeners, open_files, server, space};
