//! The term and the size of each entry of a log, also of entries that are not in memory.

use std::collections::VecDeque;

use crate::log_store::LogPosition;
use crate::types::{LogIndex, Term};

/// A log from its base on, at eight bytes for each entry.
#[derive(Debug)]
pub(super) struct LogOutline {
    base: LogPosition,
    /// The cumulative size up to the end of each entry, counted from some point before the base.
    ends: VecDeque<u64>,
    /// The cumulative size up to the base, on the same scale as `ends`.
    start: u64,
    /// Terms and the first entry of each, ascending. The first one may begin before the log does.
    terms: VecDeque<(u64, Term)>,
}

impl LogOutline {
    /// An empty log that goes on after `base`.
    pub(super) fn new(base: LogPosition) -> LogOutline {
        LogOutline { base, ends: VecDeque::new(), start: 0, terms: VecDeque::new() }
    }

    pub(super) fn base(&self) -> LogPosition {
        self.base
    }

    /// The last entry, or the base.
    pub(super) fn last_index(&self) -> u64 {
        self.base.index.0 + self.ends.len() as u64
    }

    /// Adds the next entry.
    pub(super) fn push(&mut self, term: Term, bytes: u64) {
        self.ends.push_back(self.end_of(self.last_index()) + bytes);
        if self.terms.back().is_none_or(|(_, last)| *last != term) {
            self.terms.push_back((self.last_index(), term));
        }
    }

    /// Forgets the entries after `last`, which is not before the base.
    pub(super) fn truncate(&mut self, last: u64) {
        self.ends.truncate((last - self.base.index.0) as usize);
        while self.terms.pop_back_if(|(first, _)| *first > last).is_some() {}
    }

    /// Forgets the entries up to `index`, which is one of them.
    pub(super) fn compact(&mut self, index: u64) {
        let (term, start) = (self.term(index).unwrap_or_default(), self.end_of(index));
        self.ends.drain(..(index - self.base.index.0) as usize);
        self.base = LogPosition { index: LogIndex(index), term };
        self.start = start;
        while self.terms.get(1).is_some_and(|(first, _)| *first <= index + 1) {
            self.terms.pop_front();
        }
    }

    /// The term of the base, or of an entry after it.
    pub(super) fn term(&self, index: u64) -> Option<Term> {
        if index == self.base.index.0 {
            return Some(self.base.term);
        }
        let is_here = index > self.base.index.0 && index <= self.last_index();
        let after = self.terms.partition_point(|(first, _)| *first <= index);
        self.terms.get(after.checked_sub(1)?).filter(|_| is_here).map(|(_, term)| *term)
    }

    /// Size of the entries after `index`, up to `last`.
    pub(super) fn bytes_between(&self, index: u64, last: u64) -> u64 {
        self.end_of(last).saturating_sub(self.end_of(index))
    }

    /// The cumulative size up to the end of this entry, or of the nearest one in the outline.
    fn end_of(&self, index: u64) -> u64 {
        match index.min(self.last_index()).checked_sub(self.base.index.0 + 1) {
            Some(place) => self.ends[place as usize],
            None => self.start,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(index: u64, term: u64) -> LogPosition {
        LogPosition { index: LogIndex(index), term: Term(term) }
    }

    /// Entries 4 to 9 of 10 bytes each; the first two are of term 2, the others of term 5.
    fn outline() -> LogOutline {
        let mut outline = LogOutline::new(position(3, 1));
        (4..=9).for_each(|index| outline.push(Term(if index < 6 { 2 } else { 5 }), 10));
        outline
    }

    fn terms(outline: &LogOutline) -> Vec<u64> {
        (0..20).filter_map(|index| outline.term(index)).map(|term| term.0).collect()
    }

    #[test]
    fn terms_and_bytes_are_known_through_every_change() {
        let mut outline = outline();
        assert_eq!(terms(&outline), [1, 2, 2, 5, 5, 5, 5]);
        assert_eq!((outline.bytes_between(0, 99), outline.bytes_between(5, 7)), (60, 20));
        outline.truncate(7);
        outline.push(Term(6), 100);
        assert_eq!(terms(&outline), [1, 2, 2, 5, 5, 6]);
        assert_eq!((outline.last_index(), outline.bytes_between(6, 99)), (8, 110));
        outline.compact(5);
        assert_eq!((outline.base(), terms(&outline)), (position(5, 2), vec![2, 5, 5, 6]));
        assert_eq!(outline.bytes_between(0, 99), 120);
        outline.compact(8);
        assert_eq!((outline.base(), outline.bytes_between(0, 99)), (position(8, 6), 0));
        outline.push(Term(6), 1);
        assert_eq!((terms(&outline), outline.bytes_between(8, 9)), (vec![6, 6], 1));
    }

    #[test]
    fn a_log_can_be_cut_down_to_its_base() {
        let mut outline = outline();
        outline.truncate(3);
        outline.push(Term(7), 10);
        assert_eq!(terms(&outline), [1, 7]);
    }
}
