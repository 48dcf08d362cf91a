//! The effects of every command, on every store.

mod answers;
mod batches;
mod bounds;
mod fixture;
mod keys;
mod leases;
mod locks;
mod migrations;
mod random;
mod sessions;
mod shards;
mod txn;
