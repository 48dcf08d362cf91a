//! The state of one replica, for comparisons with the others.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// All keys of a node at one revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicaState {
    /// The revision.
    pub revision: u64,
    /// Whether the node promised that no other has a later revision.
    pub is_latest: bool,
    /// For each key the revision of its last change, and a hash of its value.
    pub keys: BTreeMap<Vec<u8>, (u64, u64)>,
}

impl ReplicaState {
    /// Adds a key.
    pub fn insert(&mut self, key: &[u8], revision: u64, value: impl Hash) {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        self.keys.insert(key.to_vec(), (revision, hasher.finish()));
    }
}
