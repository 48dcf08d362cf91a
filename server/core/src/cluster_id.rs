//! The identity of a cluster: the incarnations of the data directories with which it began.
//!
//! Incarnations are random, so two clusters have none in common, whatever their names. All releases
//! record them (`bootstrap`), so a cluster that is upgraded need not agree on an identity first.
//!
//! ```text
//! copy                        compared                       if it is of another cluster
//! headers of peers' requests  by both sides of a connection  the peer is refused
//! the file log/cluster        before the log is opened       the node does not start
//! a record in each state      before the state is opened     the node does not start
//! that record in a snapshot   by sender and receiver         the snapshot is not used
//! ```
//!
//! Earlier releases ignore the file and the record, and create logs and states without them. So a
//! node adopts such files while it may still be downgraded. In a new data directory, and after
//! `finish-upgrade`, it refuses them.

use std::collections::BTreeMap;
use std::fmt;

use prost::Message;

/// The founders of a cluster. Empty on a node that has neither founded nor joined a cluster yet.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ClusterId {
    /// The incarnation of each founder, by node.
    #[prost(btree_map = "uint64, fixed64", tag = "1")]
    pub founders: BTreeMap<u64, u64>,
}

impl ClusterId {
    pub fn is_known(&self) -> bool {
        !self.founders.is_empty()
    }

    /// Do both name the same cluster? One common founder is enough, because a node that joined
    /// with an early release knows only the founders that it has met.
    pub fn matches(&self, other: &ClusterId) -> bool {
        self.founders.iter().any(|(node, own)| other.founders.get(node) == Some(own))
    }

    /// Whether both ids are known, and belong to different clusters.
    pub fn is_foreign_to(&self, other: &ClusterId) -> bool {
        self.is_known() && other.is_known() && !self.matches(other)
    }

    /// Reads the form that `Display` writes.
    pub fn parse(text: &str) -> Option<ClusterId> {
        let founders = text.split(',').map(|founder| {
            let (node, incarnation) = founder.split_once(':')?;
            Some((node.parse().ok()?, u64::from_str_radix(incarnation, 16).ok()?))
        });
        Some(ClusterId { founders: founders.collect::<Option<_>>()? })
    }
}

/// For example `1:9f3c0a7be1d24c55,2:07aa41c9d0e3b812`.
impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let founders = self.founders.iter();
        let founders = founders.map(|(node, incarnation)| format!("{node}:{incarnation:016x}"));
        f.write_str(&founders.collect::<Vec<_>>().join(","))
    }
}
