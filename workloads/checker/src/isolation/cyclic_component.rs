//! A strongly connected component of the graph, with its nodes renumbered from 0.

use super::components::{Adjacency, components};
use super::graph::{Graph, HUB, Kinds, REALTIME, RW};
use super::transactions::NONE;

/// The rw edges that a cycle may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RwEdges {
    /// The cycle may use no rw edge.
    Never,
    /// The cycle may use rw edges without restrictions.
    Any,
    /// Only directly after an edge of one of these kinds, so never two in a row.
    After(Kinds),
    /// Exactly once: as the first edge.
    First,
}

/// The cycles that a search looks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pattern {
    /// Kinds of edges that may be used without restrictions.
    pub(super) free: Kinds,
    pub(super) rw_edges: RwEdges,
}

impl Pattern {
    /// The layer that an edge of this kind leads to. None if the edge is not allowed.
    ///
    /// The layer is the memory of the path. For `After`, it is 1 if an rw edge may follow. For
    /// `First`, it is 1 after the rw edge.
    pub(super) fn next_layer(self, layer: u32, kind: Kinds) -> Option<u32> {
        if kind & HUB != 0 {
            return (self.rw_edges != RwEdges::Never).then_some(layer);
        }
        let miss = kind & RW != 0;
        if !miss && kind & self.free == 0 {
            return None;
        }
        match self.rw_edges {
            RwEdges::Never => (!miss).then_some(1),
            RwEdges::Any => Some(1),
            RwEdges::After(_) if miss => (layer == 1).then_some(0),
            RwEdges::After(kinds) => Some(u32::from(kind & kinds != 0)),
            RwEdges::First => (miss == (layer == 0)).then_some(1),
        }
    }
}

/// A strongly connected component of the graph.
pub(super) struct CyclicComponent {
    /// Its nodes in ascending order: transactions, then hubs.
    pub(super) members: Vec<u32>,
    /// Number of its transactions.
    pub(super) transactions: u32,
    first: Vec<u32>,
    edges: Vec<(u32, u32, Kinds)>,
    after: Vec<u32>,
}

impl CyclicComponent {
    /// Copies the edges between these nodes. `scratch` has an entry for each node of the graph, all
    /// `NONE`, and is left in that state.
    pub(super) fn new(graph: &Graph, members: Vec<u32>, scratch: &mut [u32]) -> Self {
        let transactions = members.partition_point(|&node| node < graph.transactions) as u32;
        for (&node, position) in members.iter().zip(0..) {
            scratch[node as usize] = position;
        }
        let (mut first, mut edges) = (vec![0u32], Vec::new());
        for &node in &members {
            for &(to, version, kind) in graph.outgoing_edges(node) {
                let to = scratch[to as usize];
                if to != NONE {
                    edges.push((to, version, kind));
                }
            }
            first.push(edges.len() as u32);
        }
        let after = members[..transactions as usize].iter().map(|&node| {
            graph.first_transaction_after(node).map_or(transactions, |later| {
                members[..transactions as usize].partition_point(|&it| it < later) as u32
            })
        });
        let after = after.collect();
        for &node in &members {
            scratch[node as usize] = NONE;
        }
        Self { members, transactions, first, edges, after }
    }

    /// Number of nodes: transactions and hubs.
    pub(super) fn node_count(&self) -> u32 {
        self.members.len() as u32
    }

    /// The edges of a node: target, version and kind.
    pub(super) fn outgoing_edges(&self, node: u32) -> &[(u32, u32, Kinds)] {
        &self.edges[self.first[node as usize] as usize..self.first[node as usize + 1] as usize]
    }

    /// The first transaction of the component that began after the end of `node`; all later ones
    /// did too.
    pub(super) fn first_transaction_after(&self, node: u32) -> u32 {
        self.after.get(node as usize).copied().unwrap_or(self.transactions)
    }

    /// The components of the states (node, layer) of a pattern, and whether any of them is a cycle.
    pub(super) fn components(&self, pattern: Pattern) -> (Vec<u32>, bool) {
        let (adjacency, states) = self.adjacency(pattern);
        let (mut component, count) = components(&adjacency);
        let cyclic = (count as usize) < component.len();
        component.truncate(states as usize);
        (component, cyclic)
    }

    /// The graph of states, `2 * node + layer`, with the links of the chain that represents real
    /// time.
    fn adjacency(&self, pattern: Pattern) -> (Adjacency, u32) {
        let states = 2 * self.node_count();
        let arrival = match (pattern.free & REALTIME != 0, pattern.rw_edges) {
            (false, _) => None,
            (true, RwEdges::First) => Some(1),
            (true, _) => pattern.next_layer(0, REALTIME),
        };
        let links = if arrival.is_some() { self.transactions } else { 0 };
        let adjacency = Adjacency::new((states + links) as usize, |add| {
            for node in 0..self.node_count() {
                for layer in 0..2 {
                    for &(to, _, kind) in self.outgoing_edges(node) {
                        if let Some(next) = pattern.next_layer(layer, kind) {
                            add(2 * node + layer, 2 * to + next);
                        }
                    }
                    if arrival.is_some()
                        && pattern.next_layer(layer, REALTIME).is_some()
                        && self.first_transaction_after(node) < self.transactions
                    {
                        add(2 * node + layer, states + self.first_transaction_after(node));
                    }
                }
            }
            for link in 0..links {
                if let Some(layer) = arrival {
                    add(states + link, 2 * link + layer);
                }
                if link + 1 < links {
                    add(states + link, states + link + 1);
                }
            }
        });
        (adjacency, states)
    }

    /// A rank for each node: edges of these kinds never lead to a lower rank, and only nodes that
    /// reach each other have the same. Otherwise earlier transactions have lower ranks. Hubs, which
    /// are reached by rw edges only, have rank 0.
    pub(super) fn ranks(&self, free: Kinds) -> Vec<u32> {
        use std::cmp::Reverse;
        let pattern = Pattern { free, rw_edges: RwEdges::Never };
        let (adjacency, states) = self.adjacency(pattern);
        let (component, count) = components(&adjacency);
        // The earliest possible position of a component; a link counts as its transaction.
        let mut time = vec![u32::MAX; count as usize];
        let mut indegree = vec![0u32; count as usize];
        for state in 0..adjacency.node_count() as u32 {
            let here = component[state as usize] as usize;
            let at = if state < states { state / 2 } else { state - states };
            time[here] = time[here].min(at);
            for &to in adjacency.successors(state) {
                let there = component[to as usize] as usize;
                indegree[there] += u32::from(there != here);
            }
        }
        let condensed = Adjacency::new(count as usize, |add| {
            for state in 0..adjacency.node_count() as u32 {
                let here = component[state as usize];
                for &to in adjacency.successors(state) {
                    if component[to as usize] != here {
                        add(here, component[to as usize]);
                    }
                }
            }
        });
        let mut ready: std::collections::BinaryHeap<Reverse<(u32, u32)>> = (0..count)
            .filter(|&it| indegree[it as usize] == 0)
            .map(|it| Reverse((time[it as usize], it)))
            .collect();
        let (mut rank, mut next) = (vec![0u32; count as usize], 0);
        while let Some(Reverse((_, it))) = ready.pop() {
            rank[it as usize] = next;
            next += 1;
            for &to in condensed.successors(it) {
                indegree[to as usize] -= 1;
                if indegree[to as usize] == 0 {
                    ready.push(Reverse((time[to as usize], to)));
                }
            }
        }
        let rank_of = |node: u32| {
            if node < self.transactions {
                rank[component[2 * node as usize + 1] as usize]
            } else {
                0
            }
        };
        (0..self.node_count()).map(rank_of).collect()
    }
}
