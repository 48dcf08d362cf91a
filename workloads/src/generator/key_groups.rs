//! Groups of workers, each of which uses one key at a time.
//!
//! Neighbouring workers form a group. A worker's number also determines its node, so each key is
//! used through many nodes.

use std::collections::VecDeque;

use history::Value;

use super::GeneratorOptions;

/// Number of operations on a key before its group moves to a new one. Counterexamples and searches
/// stay small, and new keys meet every fault.
pub(super) const OPERATIONS_PER_KEY: usize = 300;

/// Number of earlier keys that all workers of a group read in the final phase.
const RECENT_KEYS: usize = 3;

/// Number of operations that earn one key outside of the groups, because each such key costs a final read.
const OPERATIONS_PER_LONE_KEY: usize = 50;

/// Assigns keys to workers.
#[derive(Debug)]
pub(super) struct KeyGroups {
    concurrency: usize,
    groups: Vec<KeyGroup>,
    next_key: u64,
    /// The operations that count towards the next key outside of the groups.
    credit: usize,
}

#[derive(Debug)]
struct KeyGroup {
    key: u64,
    operations: usize,
    recent: VecDeque<u64>,
}

impl KeyGroup {
    /// The current and the recent keys, newest first.
    fn keys(&self) -> impl Iterator<Item = u64> {
        std::iter::once(self.key).chain(self.recent.iter().rev().copied())
    }
}

impl KeyGroups {
    /// At most `options.keys` groups, of at least `clients_per_key` workers each (if there are that
    /// many).
    pub(super) fn new(options: &GeneratorOptions, clients_per_key: usize) -> Self {
        let groups = (options.concurrency / clients_per_key).clamp(1, options.keys.max(1));
        let group = |key| KeyGroup { key, operations: 0, recent: VecDeque::new() };
        Self {
            concurrency: options.concurrency.max(1),
            groups: (0..groups as u64).map(group).collect(),
            next_key: groups as u64,
            credit: 0,
        }
    }

    /// Number of groups.
    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// The group of a worker.
    pub(super) fn group(&self, worker: usize) -> usize {
        (worker * self.groups.len() / self.concurrency).min(self.groups.len() - 1)
    }

    /// The current key of a group.
    pub(super) fn key(&self, group: usize) -> u64 {
        self.groups[group].key
    }

    /// The current key of each group.
    pub(super) fn current_keys(&self) -> impl Iterator<Item = u64> {
        self.groups.iter().map(|group| group.key)
    }

    /// Counts an operation of a group. Returns whether the group moves to a new key.
    pub(super) fn use_key(&mut self, group: usize) -> bool {
        let group = &mut self.groups[group];
        let fresh = group.operations == OPERATIONS_PER_KEY;
        if fresh {
            group.recent.push_back(group.key);
            if group.recent.len() > RECENT_KEYS {
                group.recent.pop_front();
            }
            group.key = self.next_key;
            group.operations = 0;
            self.next_key += 1;
        }
        group.operations += 1;
        self.credit += 1;
        fresh
    }

    /// Lets the group that uses `key` move to a new key at its next operation.
    pub(super) fn retire(&mut self, key: &Value) {
        for group in self.groups.iter_mut().filter(|group| key.as_u64() == Some(group.key)) {
            group.operations = OPERATIONS_PER_KEY;
        }
    }

    /// Moves the group whose range has this prefix, such as `3/`, to a new range at once.
    pub(super) fn retire_range(&mut self, prefix: &Value) {
        let has_it = |group: &KeyGroup| prefix.as_str() == Some(&format!("{}/", group.key));
        if let Some(group) = self.groups.iter().position(has_it) {
            self.groups[group].operations = OPERATIONS_PER_KEY;
            self.use_key(group);
        }
    }

    /// A new key that belongs to no group, unless there have been too many.
    pub(super) fn lone_key(&mut self) -> Option<u64> {
        self.credit = self.credit.checked_sub(OPERATIONS_PER_LONE_KEY)?;
        self.next_key += 1;
        Some(self.next_key - 1)
    }

    /// All keys that were used so far.
    pub(super) fn used_keys(&self) -> std::ops::Range<u64> {
        0..self.next_key
    }

    /// The keys that a worker reads in the final phase: the current and the recent ones of its group,
    /// newest first, and its share of all older ones.
    pub(super) fn final_keys(&self, worker: usize) -> impl Iterator<Item = u64> {
        let is_old =
            |key: &u64| self.groups.iter().all(|group| group.keys().all(|new| new != *key));
        let share = self.used_keys().skip(worker).step_by(self.concurrency).filter(is_old);
        self.groups[self.group(worker)].keys().chain(share)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn lone_keys_are_few_and_are_read_at_the_end() {
        let mut keys = KeyGroups::new(&GeneratorOptions { concurrency: 5, keys: 1, seed: 1 }, 5);
        let draw = |_| {
            keys.use_key(0);
            keys.lone_key().filter(|key| *key != keys.key(0))
        };
        let lone = Vec::from_iter((0..1_000).filter_map(draw));
        assert_eq!(lone.len(), 1_000 / OPERATIONS_PER_LONE_KEY);
        let read = Vec::from_iter((0..5).flat_map(|worker| keys.final_keys(worker)));
        assert!(lone.iter().all(|key| read.contains(key)));
    }

    #[test]
    fn every_key_that_was_used_is_read_in_the_end() {
        let mut keys = KeyGroups::new(&GeneratorOptions { concurrency: 6, keys: 2, seed: 1 }, 3);
        for operation in 0..30 * OPERATIONS_PER_KEY {
            keys.use_key(usize::from(operation % 3 == 0));
        }
        let read: Vec<u64> = (0..6).flat_map(|worker| keys.final_keys(worker)).collect();
        assert_eq!(read.iter().copied().collect::<BTreeSet<_>>(), keys.used_keys().collect());
        // Only the four newest keys of each group are read by all three of its workers.
        assert_eq!(read.len(), keys.used_keys().count() + 2 * 4 * 2);
    }
}
