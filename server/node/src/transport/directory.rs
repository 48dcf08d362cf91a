//! The nodes' addresses for clients, as far as this node knows them.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use server_core::types::NodeId;

/// The addresses of one node for clients, `host:port`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advertised {
    /// The address for gRPC; empty if unknown.
    pub client: String,
    /// The address for HTTP; empty if there is none.
    pub http: String,
}

/// The addresses that the nodes sent in their handshakes. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Directory {
    nodes: Arc<RwLock<BTreeMap<NodeId, Advertised>>>,
}

impl Directory {
    /// Starts with the addresses of the configuration.
    pub fn new(nodes: BTreeMap<NodeId, Advertised>) -> Directory {
        Directory { nodes: Arc::new(RwLock::new(nodes)) }
    }

    /// Updates the addresses of a node. An empty address leaves the old one in place.
    pub fn update_addresses(&self, node: NodeId, said: Advertised) {
        let mut nodes = self.nodes.write().unwrap_or_else(PoisonError::into_inner);
        let known = nodes.entry(node).or_default();
        if !said.client.is_empty() {
            known.client = said.client;
        }
        if !said.http.is_empty() {
            known.http = said.http;
        }
    }

    /// The address of a node for gRPC clients.
    pub fn client(&self, node: NodeId) -> Option<String> {
        self.get(node, |it| &it.client)
    }

    /// The address of a node for HTTP clients.
    pub fn http_address(&self, node: NodeId) -> Option<String> {
        self.get(node, |it| &it.http)
    }

    fn get(&self, node: NodeId, of: impl Fn(&Advertised) -> &String) -> Option<String> {
        let nodes = self.nodes.read().unwrap_or_else(PoisonError::into_inner);
        nodes.get(&node).map(|it| of(it).clone()).filter(|address| !address.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handshake_updates_only_the_addresses_in_it() {
        let said =
            |client: &str, http: &str| Advertised { client: client.into(), http: http.into() };
        let directory = Directory::new([(NodeId(1), said("a:1", ""))].into());
        assert_eq!(directory.http_address(NodeId(1)), None);
        directory.update_addresses(NodeId(1), said("", "a:9"));
        directory.update_addresses(NodeId(2), said("b:1", ""));
        assert_eq!(directory.client(NodeId(1)).as_deref(), Some("a:1"));
        assert_eq!(directory.http_address(NodeId(1)).as_deref(), Some("a:9"));
        assert_eq!(directory.client(NodeId(2)).as_deref(), Some("b:1"));
        assert_eq!(directory.client(NodeId(3)), None);
    }
}
