//! Whole servers, on loopback, at addresses that no other test can take.

#![expect(clippy::unwrap_used, reason = "a test that meets the unexpected should stop there")]

mod access;
#[cfg(feature = "rocksdb")]
mod addresses;
#[cfg(feature = "rocksdb")]
mod backup;
mod certificates;
mod client_leases;
mod client_watches;
mod clients;
mod cluster;
mod conformance;
mod connections;
mod counting_load;
mod ctl;
#[cfg(feature = "rocksdb")]
mod damage;
#[cfg(feature = "rocksdb")]
mod data_files;
mod eventually;
mod example;
mod failures;
mod features;
#[cfg(feature = "rocksdb")]
mod filling;
mod founding;
mod groups;
#[cfg(feature = "rocksdb")]
mod groups_at_quota;
mod hostile;
mod http;
#[cfg(feature = "rocksdb")]
mod identity;
mod large_entries;
mod load;
mod loopback;
mod lost_data;
mod members;
mod merged_scans;
#[cfg(feature = "rocksdb")]
mod missed_changes;
mod observability;
#[cfg(feature = "rocksdb")]
mod open_files;
mod operations;
mod overload;
mod pipeline;
mod probes;
#[cfg(feature = "rocksdb")]
mod processes;
mod proxy;
mod rebalance;
mod removed_nodes;
#[cfg(feature = "rocksdb")]
mod repair;
#[cfg(feature = "rocksdb")]
mod scrub;
#[cfg(feature = "rocksdb")]
mod second_cluster;
mod security;
mod sessions;
mod several_keys;
mod shards;
#[cfg(feature = "rocksdb")]
mod space;
mod start;
#[cfg(feature = "rocksdb")]
mod stuck_storage;
mod timeouts;
mod under_load;
mod unread;
mod watches;
#[cfg(feature = "rocksdb")]
mod without_data;
