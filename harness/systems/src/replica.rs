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

/// The members of a group, as one node knows them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberList {
    /// The group.
    pub group: u32,
    /// The last entry of the group's log that has taken effect on the list.
    pub position: u64,
    /// The members and their roles, in words that are the same for equal lists.
    pub members: String,
}

impl MemberList {
    /// The list of a group at a position.
    pub fn new(group: u32, position: u64, members: String) -> MemberList {
        MemberList { group, position, members }
    }
}

impl ReplicaState {
    /// A state of which only a digest is known. The empty key marks it, and the digest is the only
    /// other key.
    pub(crate) fn of_digest(revision: u64, digest: &str) -> ReplicaState {
        let mut state = ReplicaState { revision, ..ReplicaState::default() };
        state.insert(b"", revision, digest);
        state.insert(digest.as_bytes(), revision, digest);
        state
    }

    /// Whether only a digest of the whole state is known.
    pub fn is_digest(&self) -> bool {
        self.keys.len() <= 2 && self.keys.contains_key([].as_slice())
    }

    /// The digest as the node has told it; none if its keys are known.
    pub fn digest(&self) -> Option<&str> {
        let last = self.keys.keys().next_back().filter(|_| self.is_digest())?;
        str::from_utf8(last).ok()
    }

    /// Adds a key.
    pub fn insert(&mut self, key: &[u8], revision: u64, value: impl Hash) {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        self.keys.insert(key.to_vec(), (revision, hasher.finish()));
    }
}
