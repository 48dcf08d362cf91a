//! The file `met-addresses`: the address at which each peer has answered last. An address in a group's
//! configuration may be a mistake of an operator, but this record shows that a member was there; see
//! `origin.rs`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use server_core::types::NodeId;

use super::{DataDir, checked, read_json, write_file};

const FILE: &str = "met-addresses";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Record {
    addresses: BTreeMap<u64, String>,
}

/// The addresses at which peers have answered. The node can serve without the file.
#[derive(Debug, Default)]
pub struct MetAddresses {
    record: Mutex<Record>,
    /// None if the node has no data directory. Locked during a write, which readers do not wait for.
    directory: Mutex<Option<PathBuf>>,
}

impl DataDir {
    pub(crate) fn met_addresses(&self) -> MetAddresses {
        let stored =
            read_json(&self.path.join(FILE)).inspect_err(|error| tracing::warn!("{error}"));
        let record = Mutex::new(stored.ok().flatten().unwrap_or_default());
        MetAddresses { record, directory: Mutex::new(Some(self.path.clone())) }
    }
}

impl MetAddresses {
    /// Is this the address at which the peer has answered last?
    pub(crate) fn contains(&self, peer: NodeId, address: &str) -> bool {
        lock(&self.record).addresses.get(&peer.0).is_some_and(|met| met == address)
    }

    /// Records that a peer has answered at this address. Blocks on disk I/O.
    pub(crate) fn insert(&self, peer: NodeId, address: String) {
        if self.contains(peer, &address) {
            return;
        }
        let directory = lock(&self.directory);
        lock(&self.record).addresses.insert(peer.0, address);
        let content = checked::encode_json(&*lock(&self.record));
        if let Some(directory) = &*directory
            && let Err(error) = write_file(directory, FILE, &content)
        {
            tracing::warn!("{error}");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code panics between two changes that belong together.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
