//! The dependency graph: which transactions must come before which, and for what reason.
//!
//! ```text
//! node      a transaction, or a hub: a joint of many edges, which are all the same dependency
//! edge      ww, wr, rw, process; realtime is not stored: it leads to all that begin after the end
//! reader ─rw─> hub ─> hub ─> ...       every reader of a version comes before every writer of a
//!               └> writer └> writer    later one; hubs keep that linear in memory
//! ```

use history::{Operation, Outcome};
use rustc_hash::FxHashMap;

use super::components::{Adjacency, components};
use super::meter::{Meter, Stop};
use super::transactions::{NONE, Transactions};

/// Kinds of dependencies, as a set of bits.
pub(super) type Kinds = u8;
/// Write-write dependency: the second transaction overwrites what the first wrote.
pub(super) const WW: Kinds = 1;
/// Write-read dependency: the second transaction read what the first wrote.
pub(super) const WR: Kinds = 2;
/// Read-write anti-dependency: the second transaction overwrites what the first read.
pub(super) const RW: Kinds = 4;
/// Process order: the same process executed both transactions, in this order.
pub(super) const PROCESS: Kinds = 8;
/// Real-time order: the second transaction began after the first had ended.
pub(super) const REALTIME: Kinds = 16;
/// An edge from a hub (an auxiliary node that joins many edges), which continues the same dependency.
pub(super) const HUB: Kinds = 32;

/// A dependency.
#[derive(Debug, Clone, Copy)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    /// The version that it concerns: the one that was read, or the one that the second transaction
    /// wrote.
    pub(super) version: u32,
    pub(super) kind: Kinds,
}

/// A list of dependencies.
#[derive(Clone)]
pub(super) struct Edges {
    pub(super) list: Vec<Edge>,
    nodes: u32,
}

impl Edges {
    /// An empty list for this many transactions.
    pub(super) fn new(transactions: usize) -> Self {
        Self { list: Vec::new(), nodes: transactions as u32 }
    }

    /// Adds a dependency. Dependencies of a transaction on itself are ignored.
    pub(super) fn add(&mut self, from: u32, to: u32, kind: Kinds, version: u32) {
        if from != to {
            self.list.push(Edge { from, to, version, kind });
        }
    }

    /// Adds rw edges from every reader to all writers (given with their versions), except to itself.
    pub(super) fn add_anti_dependencies(&mut self, readers: &[u32], writers: &[(u32, u32)]) {
        if readers.len() * writers.len() <= 2 * (readers.len() + writers.len()) {
            for &reader in readers {
                for &(writer, version) in writers {
                    self.add(reader, writer, RW, version);
                }
            }
            return;
        }
        let count = writers.len() as u32;
        // Some hubs lead to a writer and all later ones, others to all earlier ones as well.
        let forward = self.nodes;
        let backward = forward + count;
        self.nodes += 2 * count;
        let mut position: FxHashMap<u32, u32> = FxHashMap::default();
        for (&(writer, version), at) in writers.iter().zip(0..) {
            position.insert(writer, at);
            self.add(forward + at, writer, HUB, version);
            self.add(backward + at, writer, HUB, version);
            if at + 1 < count {
                self.add(forward + at, forward + at + 1, HUB, NONE);
                self.add(backward + at + 1, backward + at, HUB, NONE);
            }
        }
        for &reader in readers {
            match position.get(&reader) {
                None => self.add(reader, forward, RW, NONE),
                Some(&at) => {
                    if at + 1 < count {
                        self.add(reader, forward + at + 1, RW, NONE);
                    }
                    if at > 0 {
                        self.add(reader, backward + at - 1, RW, NONE);
                    }
                }
            }
        }
    }

    /// Adds a chain of hubs: each leads to a writer (with its version) and to the next hub. Returns
    /// the first one.
    pub(super) fn add_hub_chain(&mut self, writers: &[(u32, u32)]) -> u32 {
        let (first, count) = (self.nodes, writers.len() as u32);
        self.nodes += count;
        for (&(writer, version), at) in writers.iter().zip(0..) {
            self.add(first + at, writer, HUB, version);
            if at + 1 < count {
                self.add(first + at, first + at + 1, HUB, NONE);
            }
        }
        first
    }

    /// Adds the order of each process. A transaction that may still take effect later comes before
    /// no other.
    pub(super) fn add_processes(&mut self, transactions: &Transactions<'_>, present: &[bool]) {
        let mut last: FxHashMap<u64, u32> = FxHashMap::default();
        for (operation, transaction) in transactions.operations.iter().zip(0..) {
            if !present[transaction as usize] {
                continue;
            }
            if let Some(&before) = last.get(&operation.process) {
                self.add(before, transaction, PROCESS, NONE);
            }
            if operation.outcome == Outcome::Ok {
                last.insert(operation.process, transaction);
            }
        }
    }
}

/// The dependency graph of a history.
pub(super) struct Graph {
    pub(super) transactions: u32,
    first: Vec<u32>,
    edges: Vec<(u32, u32, Kinds)>,
    /// For each transaction the first one that began after its end; `NONE` if it has no end.
    after: Vec<u32>,
    present: Vec<bool>,
}

impl Graph {
    /// Builds the graph. `present` says which transactions took effect.
    pub(super) fn new(
        transactions: &Transactions<'_>,
        edges: Edges,
        present: Vec<bool>,
        realtime: bool,
    ) -> Self {
        let mut first = vec![0u32; edges.nodes as usize + 2];
        for edge in &edges.list {
            first[edge.from as usize + 2] += 1;
        }
        for node in 2..first.len() {
            first[node] += first[node - 1];
        }
        let mut sorted = vec![(0, 0, 0); edges.list.len()];
        for edge in &edges.list {
            let slot = &mut first[edge.from as usize + 1];
            sorted[*slot as usize] = (edge.to, edge.version, edge.kind);
            *slot += 1;
        }
        let operations = transactions.operations;
        let after = operations.iter().enumerate().map(|(at, operation)| {
            let end = operation.complete_index.filter(|_| operation.outcome == Outcome::Ok);
            match end.filter(|_| realtime) {
                Some(end) => begun_after(operations, at, end).map_or(NONE, |later| later as u32),
                None => NONE,
            }
        });
        Self {
            transactions: operations.len() as u32,
            first,
            edges: sorted,
            after: after.collect(),
            present,
        }
    }

    /// The edges of a node: target, version and kind.
    pub(super) fn outgoing_edges(&self, node: u32) -> &[(u32, u32, Kinds)] {
        &self.edges[self.first[node as usize] as usize..self.first[node as usize + 1] as usize]
    }

    /// The first transaction that began after the end of this one.
    pub(super) fn first_transaction_after(&self, transaction: u32) -> Option<u32> {
        Some(self.after[transaction as usize]).filter(|&later| later != NONE)
    }

    /// Number of nodes: transactions and hubs.
    pub(super) fn node_count(&self) -> u32 {
        (self.first.len() - 2) as u32
    }

    /// Whether there are no dependencies except for real time.
    pub(super) fn has_no_data(&self) -> bool {
        !self.edges.iter().any(|(_, _, kind)| kind & (WW | WR | RW) != 0)
    }

    /// Memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.first.len() * 4 + self.edges.len() * 12 + self.after.len() * 5
    }

    /// The strongly connected components with more than one node, each in ascending order.
    pub(super) fn cyclic_components(&self, meter: &mut Meter<'_>) -> Result<Vec<Vec<u32>>, Stop> {
        let component = self.components(meter)?;
        let count = component.iter().max().map_or(0, |last| last + 1);
        let mut sizes = vec![0u32; count as usize];
        for node in 0..self.transactions {
            sizes[component[node as usize] as usize] += 1;
        }
        let mut components: Vec<Vec<u32>> = Vec::new();
        let mut index_of: FxHashMap<u32, usize> = FxHashMap::default();
        for node in 0..self.node_count() {
            let component = component[node as usize];
            if sizes[component as usize] > 1 {
                let index = *index_of.entry(component).or_insert(components.len());
                if index == components.len() {
                    components.push(Vec::new());
                }
                components[index].push(node);
            }
        }
        Ok(components)
    }

    /// The transactions that took effect, in topological order: each one comes after all that it
    /// depends on. None if the graph has cycles.
    pub(super) fn topological_order(
        &self,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Vec<u32>>, Stop> {
        let component = self.components(meter)?;
        let mut order: Vec<u32> =
            (0..self.transactions).filter(|&it| self.present[it as usize]).collect();
        order.sort_unstable_by_key(|&it| std::cmp::Reverse(component[it as usize]));
        let is_cyclic =
            order.windows(2).any(|two| component[two[0] as usize] == component[two[1] as usize]);
        Ok((!is_cyclic).then_some(order))
    }

    /// The number of each node's component. An edge never leads to a higher number.
    ///
    /// Real time is represented by a chain: a transaction leads to the link of the first one that
    /// began after its end, and a link leads to its transaction and to the next link.
    fn components(&self, meter: &mut Meter<'_>) -> Result<Vec<u32>, Stop> {
        let nodes = self.node_count();
        let chained = self.after.iter().any(|&later| later != NONE);
        let links = if chained { self.transactions } else { 0 };
        let adjacency = Adjacency::new((nodes + links) as usize, |add| {
            for node in 0..nodes {
                self.outgoing_edges(node).iter().for_each(|&(to, ..)| add(node, to));
            }
            for link in 0..links {
                if let Some(later) = self.first_transaction_after(link) {
                    add(link, nodes + later);
                }
                if self.present[link as usize] {
                    add(nodes + link, link);
                }
                if link + 1 < links {
                    add(nodes + link, nodes + link + 1);
                }
            }
        });
        meter.check_budget(adjacency.bytes() + adjacency.node_count() * 12)?;
        Ok(components(&adjacency).0)
    }
}

/// The first operation that began after `end`, the end of the operation at `at`. It is usually
/// near, so the search begins there.
fn begun_after(operations: &[Operation], at: usize, end: u64) -> Option<usize> {
    let mut width = 1;
    while operations.get(at + width).is_some_and(|it| it.invoke_index <= end) {
        width *= 2;
    }
    let near = at + width / 2..operations.len().min(at + width);
    let begun = operations[near.clone()].partition_point(|it| it.invoke_index <= end);
    Some(near.start + begun).filter(|&later| later < operations.len())
}
