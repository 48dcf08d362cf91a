//! The replicated state: registers and sets of integers.

use std::collections::BTreeMap;

/// A kind, a key and two arguments.
pub type Command = [u64; 4];

pub const NOOP: u64 = 0;
pub const WRITE: u64 = 1;
pub const CAS: u64 = 2;
pub const ADD: u64 = 3;

/// A register is a set with at most one element.
#[derive(Default)]
pub struct Machine(BTreeMap<u64, Vec<u64>>);

impl Machine {
    /// Returns false if a comparison fails.
    pub fn apply(&mut self, [kind, key, first, second]: Command) -> bool {
        match kind {
            WRITE => _ = self.0.insert(key, vec![first]),
            CAS if self.read(key) != [first] => return false,
            CAS => _ = self.0.insert(key, vec![second]),
            ADD if !self.read(key).contains(&first) => self.0.entry(key).or_default().push(first),
            _ => {}
        }
        true
    }

    pub fn read(&self, key: u64) -> &[u64] {
        self.0.get(&key).map_or(&[], Vec::as_slice)
    }

    pub fn dump(&self) -> Vec<u64> {
        self.0.iter().flat_map(|(&key, set)| set.iter().flat_map(move |&v| [key, v])).collect()
    }

    pub fn restore(dump: &[u64]) -> Self {
        let mut machine = Self::default();
        for &[key, value] in dump.as_chunks().0 {
            machine.0.entry(key).or_default().push(value);
        }
        machine
    }
}
