//! The trace of a run: one line for each event, and a hash over all lines.

use std::fmt::{Arguments, Write as _};
use std::hash::Hasher;

use server::types::GroupId;

use super::node::ReplicaId;
use super::options::TraceMode;
use super::story::{Note, Topic};

/// FNV-1a for bytes, and a multiply-rotate step for words. Gives the same hash in every process and
/// build.
#[derive(Debug, Clone)]
pub(super) struct StableHasher(u64);

impl Default for StableHasher {
    fn default() -> StableHasher {
        StableHasher(0xcbf2_9ce4_8422_2325)
    }
}

impl Hasher for StableHasher {
    fn finish(&self) -> u64 {
        // Otherwise the last words would affect only the low bits.
        let mixed = (self.0 ^ (self.0 >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ (mixed >> 29)
    }

    fn write(&mut self, bytes: &[u8]) {
        // Long strings, such as values, are hashed in words.
        let (words, rest) = if bytes.len() < 64 { (&[][..], bytes) } else { bytes.as_chunks() };
        words.iter().for_each(|word| self.write_u64(u64::from_le_bytes(*word)));
        for byte in rest {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

/// Collects the lines. They are always hashed, but stored only on request.
#[derive(Debug)]
pub(super) struct Trace {
    hasher: StableHasher,
    line: String,
    text: Option<String>,
    /// The events in words, if the text is stored.
    pub(super) notes: Vec<Note>,
}

impl Trace {
    pub(super) fn new(mode: TraceMode) -> Trace {
        let text = match mode {
            TraceMode::Hash => None,
            TraceMode::Text => Some(String::new()),
        };
        Trace { hasher: StableHasher::default(), line: String::new(), text, notes: Vec::new() }
    }

    /// Records what a replica did, for the story of a violation. A note is no part of the trace.
    pub(super) fn note(&mut self, time: u64, topic: Topic, at: ReplicaId, event: Arguments<'_>) {
        self.add_note(time, topic, &[at.node], at.group, event);
    }

    /// Like [`Trace::note`], for whole nodes. Without `nodes`, the event is one of the cluster.
    pub(super) fn note_nodes(
        &mut self,
        time: u64,
        topic: Topic,
        nodes: &[usize],
        event: Arguments<'_>,
    ) {
        self.add_note(time, topic, nodes, GroupId(0), event);
    }

    fn add_note(
        &mut self,
        time: u64,
        topic: Topic,
        nodes: &[usize],
        group: GroupId,
        event: Arguments<'_>,
    ) {
        if self.text.is_some() {
            let nodes = nodes.iter().copied().collect();
            self.notes.push(Note { time, topic, nodes, group, event: event.to_string() });
        }
    }

    /// Records an event at `time` (virtual microseconds).
    pub(super) fn record_event(&mut self, time: u64, what: Arguments<'_>) {
        self.line.clear();
        writeln!(self.line, "{time:>9} {what}").expect("a string takes every write");
        for word in self.line.as_bytes().chunks(8) {
            let mut padded = [0; 8];
            padded[..word.len()].copy_from_slice(word);
            self.hasher.write_u64(u64::from_le_bytes(padded));
        }
        if let Some(text) = &mut self.text {
            text.push_str(&self.line);
        }
    }

    pub(super) fn hash(&self) -> u64 {
        self.hasher.finish()
    }

    pub(super) fn into_text(self) -> Option<String> {
        self.text
    }
}
