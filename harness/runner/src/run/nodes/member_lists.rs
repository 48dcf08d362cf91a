//! The part of the check `replicas` that compares the nodes' lists of members.
//!
//! Only lists at the same position of a group's log must agree, so a change that is under way, or a
//! node that lags or was removed, is no difference.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use systems::{MemberList, System};
use workloads::checker::{Check, Verdict};

use crate::run::nodes::replicas::NAME;

/// Number of earlier lists of each group that are kept for nodes that lag.
const KEPT: usize = 64;
/// Time limit for a node's lists after the last operation.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts to find the nodes of each group at one position, and the pause between two.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_millis(100);

type Lists = BTreeMap<NodeId, Vec<MemberList>>;

/// The first node that was seen at each position of each group, with its members.
#[derive(Default)]
pub(in crate::run) struct SeenMembers(BTreeMap<u32, BTreeMap<u64, Sighting>>);

struct Sighting {
    node: NodeId,
    members: String,
}

/// Compares the lists after the last operation. Returns an invalid check for a difference, and a valid one
/// if the nodes have several groups and agree on them: the states of such nodes cannot be compared.
pub(in crate::run) async fn compare(
    system: &dyn System,
    nodes: &BTreeMap<NodeId, SocketAddr>,
) -> Option<Check> {
    let mut seen = SeenMembers::default();
    for _ in 0..ATTEMPTS {
        let lists = read(system, nodes, TIMEOUT).await;
        if let Some(difference) = seen.add(&lists) {
            return Some(difference);
        }
        if are_level(&lists) {
            let (nodes, groups) = (lists.len(), seen.0.len());
            let summary = format!("{nodes} nodes agree on the members of {groups} groups");
            return (nodes > 1 && groups > 1).then(|| Check::new(NAME, Verdict::Valid, summary));
        }
        tokio::time::sleep(PAUSE).await;
    }
    None
}

pub(in crate::run) async fn read(
    system: &dyn System,
    nodes: &BTreeMap<NodeId, SocketAddr>,
    timeout: Duration,
) -> Lists {
    systems::ask_all(nodes, timeout, |address| system.member_lists(address)).await
}

/// Whether every node has reported a list of members, and the lists of each group are at one position.
fn are_level(lists: &Lists) -> bool {
    let mut positions = BTreeMap::new();
    let is_level =
        |list: &MemberList| *positions.entry(list.group).or_insert(list.position) == list.position;
    !lists.values().any(Vec::is_empty) && lists.values().flatten().all(is_level)
}

impl SeenMembers {
    /// Compares lists with each other and with the earlier ones. Returns a check for a difference.
    pub(in crate::run) fn add(&mut self, lists: &Lists) -> Option<Check> {
        for (&node, lists) in lists {
            for MemberList { group, position, members, .. } in lists {
                let seen = self.0.entry(*group).or_default();
                let new = || Sighting { node, members: members.clone() };
                let first = seen.entry(*position).or_insert_with(new);
                if first.members != *members {
                    let summary = format!(
                        "at entry {position} of group {group}, {} has {}, and {node} has {members}",
                        first.node, first.members
                    );
                    return Some(Check::new(NAME, Verdict::Invalid, summary));
                }
                if seen.len() > KEPT {
                    seen.pop_first();
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use systems::{BoxFuture, Client, NodeStatus, Nodes};
    use workloads::workload::Interface;

    use super::*;
    use crate::run::nodes::replicas;

    /// The node at port `n` has the `n`th list. No node tells its keys.
    struct Listing(Vec<MemberList>);

    impl Nodes for Listing {
        fn name(&self) -> &'static str {
            "listing"
        }

        fn status(&self, _: SocketAddr, _: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
            Box::pin(async { None })
        }
    }

    impl System for Listing {
        fn member_lists(&self, address: SocketAddr) -> BoxFuture<'_, Option<Vec<MemberList>>> {
            Box::pin(async move { Some(vec![self.0[usize::from(address.port())].clone()]) })
        }

        fn client(&self, _: NodeId, _: SocketAddr, _: Interface) -> Box<dyn Client> {
            unreachable!("the check needs no client")
        }
    }

    /// The summary of the check `replicas`, for the group, position and members of each node.
    async fn summary(nodes: &[(u32, u64, &str)]) -> Option<String> {
        let list = |&(group, position, members): &(u32, u64, &str)| {
            MemberList::new(group, position, members.to_owned())
        };
        let address = |port| (NodeId(port + 1), SocketAddr::from(([127, 0, 0, 1], port)));
        let addresses = (0..).take(nodes.len()).map(address).collect();
        let check = replicas::check(&Listing(nodes.iter().map(list).collect()), &addresses).await;
        (check.verdict == Verdict::Invalid).then_some(check.summary)
    }

    #[tokio::test]
    async fn only_lists_at_the_same_entry_of_a_group_must_agree() {
        assert_eq!(summary(&[(0, 9, "a"), (0, 9, "a"), (0, 8, "b"), (1, 9, "c")]).await, None);
        let skipped = summary(&[(0, 9, "a"), (0, 9, "b"), (0, 9, "b")]).await;
        assert_eq!(skipped.unwrap(), "at entry 9 of group 0, n1 has a, and n2 has b");
    }
}
