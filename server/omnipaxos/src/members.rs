//! The members of the cluster.
//!
//! They change by configurations. Each configuration has an OmniPaxos log of its own, and the last
//! entry of a log names the next configuration. A node therefore owes nothing to a configuration
//! that began after it lost its data, and may return in that one as a new member.
//!
//! Data has an identity, drawn when it is created. A configuration names the identities of its
//! members, so a node that lost its data is not taken for the member that it was.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The members, from one change to the next.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Configuration {
    /// Its number, from 1.
    pub(crate) number: u32,
    /// The identity of each member's data.
    pub(crate) members: BTreeMap<u64, u64>,
}

/// The greeting that nodes send each other every second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) node: u64,
    pub(crate) identity: u64,
    /// The latest configuration that the node knows; 0 for none.
    pub(crate) configuration: u32,
}

/// A change of the members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Add(u64),
    Remove(u64),
}

/// The knowledge of one node about the members.
pub(crate) struct Members {
    pub(crate) node: u64,
    pub(crate) identity: u64,
    /// All nodes that may become members.
    pub(crate) nodes: Vec<u64>,
    pub(crate) current: Option<Configuration>,
    /// The latest greeting from each other node.
    pub(crate) heard: BTreeMap<u64, Hello>,
}

impl Members {
    pub(crate) fn hello(&self) -> Hello {
        let configuration = self.current.as_ref().map_or(0, |current| current.number);
        Hello { node: self.node, identity: self.identity, configuration }
    }

    /// Whether this node is a member of the current configuration.
    pub(crate) fn is_member(&self) -> bool {
        self.current.as_ref().is_some_and(|it| it.members.get(&self.node) == Some(&self.identity))
    }

    /// Whether another node is a member of the current configuration, and does not know it.
    pub(crate) fn misses_current(&self, other: &Hello) -> bool {
        self.current.as_ref().is_some_and(|current| {
            other.configuration < current.number
                && current.members.get(&other.node) == Some(&other.identity)
        })
    }

    /// The first configuration, if there was none yet. Only the first node makes it, once all nodes
    /// have said that they know of none: a node that lost its data cannot found a second cluster.
    pub(crate) fn make_first_configuration(&self) -> Option<Configuration> {
        let others = self.nodes.iter().filter(|node| **node != self.node);
        let heard: Option<Vec<&Hello>> = others.map(|node| self.heard.get(node)).collect();
        let heard = heard?;
        let is_new = self.current.is_none() && heard.iter().all(|it| it.configuration == 0);
        if !is_new || self.nodes.iter().min() != Some(&self.node) {
            return None;
        }
        let others = heard.iter().map(|it| (it.node, it.identity));
        let members = others.chain([(self.node, self.identity)]).collect();
        Some(Configuration { number: 1, members })
    }

    /// The configuration after a change.
    pub(crate) fn configuration_after(&self, change: Change) -> Result<Configuration, String> {
        let current = self.current.as_ref().ok_or("the cluster has not started")?;
        let mut members = current.members.clone();
        match change {
            Change::Remove(node) => {
                members.remove(&node).ok_or_else(|| format!("node {node} is no member"))?;
            }
            Change::Add(node) if members.contains_key(&node) => {
                return Err(format!("node {node} is a member; remove it first"));
            }
            Change::Add(node) => {
                let identity = match self.heard.get(&node) {
                    Some(hello) => hello.identity,
                    None if node == self.node => self.identity,
                    None => return Err(format!("node {node} does not answer")),
                };
                members.insert(node, identity);
            }
        }
        if members.len() < 2 {
            return Err("OmniPaxos needs two members".to_owned());
        }
        Ok(Configuration { number: current.number + 1, members })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(node: u64) -> Members {
        let (current, heard) = (None, BTreeMap::new());
        Members { node, identity: node * 10, nodes: vec![1, 2, 3], current, heard }
    }

    fn hear(members: &mut Members, hello: Hello) {
        members.heard.insert(hello.node, hello);
    }

    #[test]
    fn the_first_node_founds_the_cluster_when_all_are_new() {
        let (mut first, mut second) = (members(1), members(2));
        hear(&mut first, second.hello());
        assert_eq!(first.make_first_configuration(), None, "node 3 may have a configuration");
        hear(&mut first, members(3).hello());
        let founded = first.make_first_configuration().unwrap();
        assert_eq!(founded.members, BTreeMap::from([(1, 10), (2, 20), (3, 30)]));
        hear(&mut second, first.hello());
        hear(&mut second, members(3).hello());
        assert_eq!(second.make_first_configuration(), None);
    }

    #[test]
    fn a_node_without_its_data_returns_as_a_new_member_only() {
        let mut first = members(1);
        hear(&mut first, members(2).hello());
        hear(&mut first, members(3).hello());
        first.current = first.make_first_configuration();
        assert!(first.misses_current(&members(3).hello()));

        let wiped = Hello { identity: 31, ..members(3).hello() };
        hear(&mut first, wiped);
        assert!(!first.misses_current(&wiped));
        assert!(
            first.configuration_after(Change::Add(3)).is_err(),
            "the lost member is still there"
        );
        first.current = Some(first.configuration_after(Change::Remove(3)).unwrap());
        assert!(first.configuration_after(Change::Remove(2)).is_err(), "one member would be left");
        first.current = Some(first.configuration_after(Change::Add(3)).unwrap());
        assert!(first.misses_current(&wiped));

        // A first node without its data meets nodes that know a configuration.
        let mut wiped = members(1);
        hear(&mut wiped, Hello { configuration: 3, ..members(2).hello() });
        hear(&mut wiped, members(3).hello());
        assert_eq!(wiped.make_first_configuration(), None);
    }
}
