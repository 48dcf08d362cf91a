//! Encodes configurations as words, for the set of visited ones.

use super::search::NONE;

/// Facts about an operation.
#[derive(Clone, Copy)]
pub(super) struct Fact {
    /// The class of equal operations.
    pub(super) class: u32,
    pub(super) observes: u32,
    pub(super) writes: u32,
    pub(super) is_read_only: bool,
}

impl Fact {
    /// Whether it is a blind write, which is possible in every state.
    pub(super) fn is_blind(self) -> bool {
        self.writes != NONE && self.observes == NONE
    }

    /// Whether it depends on the state and changes it.
    fn is_change(self) -> bool {
        !self.is_read_only && !self.is_blind()
    }
}

/// The encoding of the current configuration.
///
/// ```text
/// frontier and state | which changes are open | blind writes used or closed, what is owed | crashed
/// ```
///
/// Without deferrable writes, all open operations are encoded in the second part.
pub(super) struct Key {
    words: Vec<u64>,
    /// The encoding of a configuration without open operations.
    blank: Vec<u64>,
    place: usize,
    /// Number of words before the counts of crashed operations.
    costs: usize,
    slots: usize,
}

impl Key {
    /// An encoder for acknowledged operations `facts` with this number of slots, and this number of
    /// words for crashed ones.
    pub(super) fn new(facts: &[Fact], slots: usize, crashed: usize) -> Self {
        let has_blind = facts.iter().any(|fact| fact.is_blind());
        let changes = !has_blind || facts.iter().any(|fact| fact.is_change());
        let place = 1 + if changes { slots.div_ceil(64) } else { 0 };
        let costs = place + if has_blind { (2 * slots).div_ceil(64) } else { 0 };
        let mut blank = vec![0; costs + crashed];
        if has_blind {
            (64 * place..64 * place + slots).for_each(|bit| blank[bit / 64] |= 1 << (bit % 64));
        }
        Self { words: blank.clone(), blank, place, costs, slots }
    }

    /// Number of words that must be equal.
    pub(super) fn equal_word_count(&self) -> usize {
        self.place
    }

    /// Number of words with a bit for each obligation.
    pub(super) fn obligation_word_count(&self) -> usize {
        self.costs - self.place
    }

    /// Starts a new configuration.
    pub(super) fn begin(&mut self, frontier: u32, state: u32) {
        self.words.copy_from_slice(&self.blank);
        self.words[0] = u64::from(frontier) << 32 | u64::from(state);
    }

    /// Adds an open operation.
    pub(super) fn open(&mut self, fact: Fact, slot: usize, is_optional: bool) {
        if self.obligation_word_count() == 0 || fact.is_change() {
            self.words[1 + slot / 64] |= 1 << (slot % 64);
            return;
        }
        let start = 64 * self.place;
        if fact.is_blind() {
            let left = start + slot;
            self.words[left / 64] &= !(1 << (left % 64));
        }
        if !is_optional {
            let owed = start + self.slots + slot;
            self.words[owed / 64] |= 1 << (owed % 64);
        }
    }

    /// Completes the encoding with the counts of crashed operations.
    pub(super) fn end(&mut self, counts: impl Iterator<Item = u64>) -> &[u64] {
        for (word, counts) in self.words[self.costs..].iter_mut().zip(counts) {
            *word = counts;
        }
        &self.words
    }
}
