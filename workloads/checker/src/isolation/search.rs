//! Searches shortest cycles of a pattern in a component, breadth first.

use std::collections::VecDeque;

use super::cyclic_component::{CyclicComponent, Pattern, RwEdges};
use super::graph::{HUB, Kinds, REALTIME};
use super::meter::{Meter, Stop};
use super::transactions::NONE;

/// An edge of a cycle between transactions, which have their numbers in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) kind: Kinds,
    pub(super) version: u32,
}

/// Searches cycles, and reuses its memory.
pub(super) struct Search<'c> {
    component: &'c CyclicComponent,
    /// For each state the last search that reached it, its distance, and the edge that led to it.
    seen: Vec<u32>,
    round: u32,
    far: Vec<u32>,
    from: Vec<(u32, u32, Kinds)>,
    queue: VecDeque<u32>,
    /// Number of visited edges.
    pub(super) spent: u64,
}

impl<'c> Search<'c> {
    pub(super) fn new(component: &'c CyclicComponent) -> Self {
        let states = 2 * component.node_count() as usize;
        Self {
            component,
            seen: vec![0; states],
            round: 0,
            far: vec![0; states],
            from: vec![(0, 0, 0); states],
            queue: VecDeque::new(),
            spent: 0,
        }
    }

    /// A short cycle of the pattern; the shortest one, unless the search exceeds about `allowance`
    /// edges. Finds a cycle if there is one.
    pub(super) fn find_cycle(
        &mut self,
        pattern: Pattern,
        allowance: u64,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Vec<Step>>, Stop> {
        let (component, cyclic) = self.component.components(pattern);
        if !cyclic {
            return Ok(None);
        }
        let mut sizes = vec![0u32; component.len() + self.component.transactions as usize + 1];
        component.iter().for_each(|&it| sizes[it as usize] += 1);
        let limit = self.spent + allowance;
        let mut found: Option<Vec<Step>> = None;
        for state in 0..component.len() as u32 {
            let home = component[state as usize];
            // A search never starts at a hub: hubs do not appear in the result, and every cycle has
            // a transaction too.
            if sizes[home as usize] < 2 || state / 2 >= self.component.transactions {
                continue;
            }
            if self.spent > limit && found.is_some() {
                return Ok(found);
            }
            let longest = found.as_ref().map_or(u32::MAX, |it| it.len() as u32 - 1);
            if longest < 2 {
                break;
            }
            let inside = |state: u32| component[state as usize] == home;
            if let Some(cycle) = self.walk(state, state, pattern, longest, inside, meter)? {
                found = Some(self.without_detours(cycle, pattern));
            }
        }
        Ok(found)
    }

    /// A short cycle with exactly one rw edge, within about `allowance` edges.
    pub(super) fn find_single_rw_cycle(
        &mut self,
        free: Kinds,
        longest: u32,
        allowance: u64,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Vec<Step>>, Stop> {
        let pattern = Pattern { free, rw_edges: RwEdges::First };
        let ranks = self.component.ranks(free);
        let limit = self.spent + allowance;
        let (mut found, mut longest): (Option<Vec<Step>>, u32) = (None, longest);
        for node in 0..self.component.transactions {
            let rank = ranks[node as usize];
            let inside = |state: u32| ranks[state as usize / 2] <= rank;
            // Hubs have low ranks, because they only have outgoing edges, which are followed.
            let promising = self
                .component
                .outgoing_edges(node)
                .iter()
                .any(|&(to, _, kind)| pattern.next_layer(0, kind).is_some() && inside(2 * to));
            if !promising {
                continue;
            }
            if self.spent > limit {
                return Ok(found);
            }
            if let Some(cycle) =
                self.walk(2 * node, 2 * node + 1, pattern, longest, inside, meter)?
            {
                longest = cycle.len() as u32 - 1;
                found = Some(cycle);
                if longest < 2 {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// A shortest path from one state to another, with at most `longest` edges, through the states
    /// `inside`.
    fn walk(
        &mut self,
        start: u32,
        goal: u32,
        pattern: Pattern,
        longest: u32,
        inside: impl Fn(u32) -> bool,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Vec<Step>>, Stop> {
        self.round += 1;
        self.queue.clear();
        self.queue.push_back(start);
        self.seen[start as usize] = self.round;
        self.far[start as usize] = 0;
        let component = self.component;
        // All transactions from here on were already reached by real time.
        let mut mark = component.transactions;
        while let Some(state) = self.queue.pop_front() {
            let (node, layer) = (state / 2, state % 2);
            let far = self.far[state as usize];
            meter.step(|| self.seen.len() * 24)?;
            self.spent += 1 + component.outgoing_edges(node).len() as u64;
            for &(to, version, kind) in component.outgoing_edges(node) {
                let Some(next) = pattern.next_layer(layer, kind) else { continue };
                let cost = u32::from(kind & HUB == 0);
                if far + cost > longest {
                    continue;
                }
                let target = 2 * to + next;
                if target == goal {
                    self.from[goal as usize] = (state, version, kind);
                    return Ok(Some(self.path(start, goal)));
                }
                self.visit(target, (state, version, kind), far + cost, &inside);
            }
            let realtime = if pattern.free & REALTIME != 0 {
                pattern.next_layer(layer, REALTIME)
            } else {
                None
            };
            if let Some(next) = realtime.filter(|_| far < longest) {
                let later = component.first_transaction_after(node);
                if goal % 2 == next && goal / 2 >= later && goal / 2 < component.transactions {
                    self.from[goal as usize] = (state, NONE, REALTIME);
                    return Ok(Some(self.path(start, goal)));
                }
                self.spent += u64::from(mark.saturating_sub(later));
                for to in later..mark {
                    self.visit(2 * to + next, (state, NONE, REALTIME), far + 1, &inside);
                }
                mark = mark.min(later);
            }
        }
        Ok(None)
    }

    fn visit(
        &mut self,
        state: u32,
        from: (u32, u32, Kinds),
        far: u32,
        inside: &impl Fn(u32) -> bool,
    ) {
        if self.seen[state as usize] == self.round || !inside(state) {
            return;
        }
        self.seen[state as usize] = self.round;
        self.far[state as usize] = far;
        self.from[state as usize] = from;
        if from.2 & HUB != 0 {
            self.queue.push_front(state);
        } else {
            self.queue.push_back(state);
        }
    }

    /// The edges from `start` to `goal`, without hubs.
    fn path(&self, start: u32, goal: u32) -> Vec<Step> {
        let members = &self.component.members;
        let is_hub = |state: u32| state / 2 >= self.component.transactions;
        let (mut steps, mut at) = (Vec::new(), goal);
        loop {
            let to = at;
            let (mut before, version, mut kind) = self.from[at as usize];
            while is_hub(before) {
                let (earlier, _, entered) = self.from[before as usize];
                (before, kind) = (earlier, entered);
            }
            steps.push(Step {
                from: members[before as usize / 2],
                to: members[to as usize / 2],
                // Edges between hubs have the kind HUB. The edge into the first hub has the actual
                // kind.
                kind: kind & !HUB,
                version,
            });
            at = before;
            if at == start {
                break;
            }
        }
        steps.reverse();
        steps
    }

    /// A closed walk may visit a transaction twice, once in each layer. A part of it is then a
    /// cycle of the same pattern: the part that leaves the transaction by an edge other than rw.
    fn without_detours(&self, mut steps: Vec<Step>, pattern: Pattern) -> Vec<Step> {
        'again: loop {
            for first in 0..steps.len() {
                for second in first + 1..steps.len() {
                    if steps[first].from != steps[second].from {
                        continue;
                    }
                    let inner = steps[first..second].to_vec();
                    let outer = [&steps[second..], &steps[..first]].concat();
                    steps = if matches_pattern(&inner, pattern) { inner } else { outer };
                    continue 'again;
                }
            }
            return steps;
        }
    }
}

/// Whether a closed walk matches the pattern.
pub(super) fn matches_pattern(steps: &[Step], pattern: Pattern) -> bool {
    let RwEdges::After(kinds) = pattern.rw_edges else { return true };
    (0..steps.len()).all(|at| {
        let before = steps[(at + steps.len() - 1) % steps.len()];
        steps[at].kind & super::graph::RW == 0 || before.kind & kinds != 0
    })
}
