//! Decides which addresses in the configurations of groups may be dialled.
//!
//! The copy of a cluster has the identity and the stored addresses of its original. So if a
//! configuration lists this node at another address than `--peers` does, all its addresses count as
//! old. In the place of an old address, a node dials the address that the peer itself has announced.
//! The original never calls the copy, so it announces nothing.
//!
//! Old addresses are kept on disk, because `member update` corrects one member at a time. A node that
//! joins gets them from its callers, because its own stored address is right.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use server_core::types::NodeId;
use tokio::sync::watch;

/// Maximum number of old addresses. A further one replaces the oldest.
const OLD_MAX: usize = 1_024;
/// Maximum size of the old addresses in the header of a handshake, in bytes.
const PASSED_ON_BYTES: usize = 4_096;

/// The latest of these addresses that fit into a handshake.
pub(super) fn to_pass_on(old: &[String]) -> Vec<String> {
    let mut bytes = 0;
    let fits = |address: &&String| {
        bytes += address.len();
        bytes <= PASSED_ON_BYTES
    };
    old.iter().rev().take_while(fits).cloned().collect()
}

#[derive(Debug)]
pub(super) struct StoredAddresses {
    node: NodeId,
    /// The addresses given in `--peers`.
    given: BTreeMap<NodeId, String>,
    pub(super) old: watch::Sender<Vec<String>>,
    /// The address of each caller in its own `--peers`; empty for an earlier release.
    announced: BTreeMap<NodeId, String>,
}

impl StoredAddresses {
    pub(super) fn new(node: NodeId, given: BTreeMap<NodeId, String>) -> StoredAddresses {
        StoredAddresses { node, given, old: watch::Sender::default(), announced: BTreeMap::new() }
    }

    /// Counts the addresses of a configuration as old, unless it lists this node at its present
    /// address. Addresses that are in use have been accepted before.
    pub(super) fn mark_outdated(
        &mut self,
        addresses: &BTreeMap<u64, String>,
        is_in_use: impl Fn(NodeId, &String) -> bool,
    ) {
        let own = addresses.get(&self.node.0);
        if own == self.given.get(&self.node) {
            return;
        }
        let unused = addresses.iter().filter(|(node, address)| !is_in_use(NodeId(**node), address));
        self.add_old(unused.map(|(_, address)| address));
    }

    pub(super) fn add_old<'a>(&self, addresses: impl IntoIterator<Item = &'a String>) {
        self.old.send_if_modified(|old| {
            let mut has_changed = false;
            for address in addresses {
                if !address.is_empty() && !old.contains(address) {
                    tracing::info!(address, "a stored address is not used until its node calls");
                    old.push(address.clone());
                    has_changed = true;
                }
            }
            old.drain(..old.len().saturating_sub(OLD_MAX));
            has_changed
        });
    }

    pub(super) fn record_announced(&mut self, peer: NodeId, address: String) {
        self.announced.insert(peer, address);
    }

    /// The address to dial for a peer with this stored address, besides its address in `--peers`.
    pub(super) fn to_dial(&self, peer: NodeId, stored: &String) -> Option<String> {
        if !self.old.borrow().contains(stored) {
            return Some(stored.clone());
        }
        let announced = self.announced.get(&peer)?;
        let names_only_port = announced.parse().is_ok_and(|at: SocketAddr| {
            at.ip().is_unspecified() && stored.ends_with(&format!(":{}", at.port()))
        });
        if announced == stored {
            Some(stored.clone())
        } else if self.given.contains_key(&peer) {
            None
        } else if announced.is_empty() || names_only_port {
            Some(stored.clone())
        } else {
            Some(announced.clone())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_node_dials_only_what_its_peers_announce() {
        let given = [(NodeId(1), "copy:1".to_owned()), (NodeId(2), "copy:2".to_owned())];
        let mut addresses = StoredAddresses::new(NodeId(1), given.into());
        let mut stored = BTreeMap::from([1, 2, 3].map(|node| (node, format!("original:{node}"))));
        addresses.mark_outdated(&stored, |_, _| false);
        stored.extend([(1, "copy:1".to_owned()), (4, "copy:4".to_owned())]);
        addresses.mark_outdated(&stored, |_, _| false);
        let dialled = |it: &StoredAddresses| {
            [2, 3, 4].map(|node| it.to_dial(NodeId(node), &stored[&node]).unwrap_or_default())
        };
        assert_eq!(dialled(&addresses), ["", "", "copy:4"]);
        addresses.record_announced(NodeId(2), "copy:2".to_owned());
        addresses.record_announced(NodeId(3), "copy:3".to_owned());
        assert_eq!(dialled(&addresses), ["", "copy:3", "copy:4"]);
        addresses.record_announced(NodeId(2), "original:2".to_owned());
        assert_eq!(dialled(&addresses)[0], "original:2");
    }
}
