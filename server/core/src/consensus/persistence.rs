//! Batches on their way to the log store, and the state that waits for them.
//!
//! raft-rs numbers its readies, and expects reports with those numbers. Batches for the log store
//! have numbers of their own, because a compaction belongs to no ready.
//!
//! While a snapshot is being installed, all batches are held back, and the first of them resets the
//! log. If the process crashes between the two steps, the state is ahead of its log, which the next
//! start can recognise, because the state knows that it was installed. A log that was reset before
//! its state would have lost entries that the state lacks.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use protobuf::Message as _;
use raft::eraftpb::Message;

use crate::replica::Persist;
use crate::types::PersistNumber;

/// A ready that raft-rs handed out and that is not durable yet.
#[derive(Debug)]
pub(super) struct PendingReady {
    /// The last batch that it waits for.
    pub(super) number: PersistNumber,
    /// The number that raft-rs gave to the ready.
    pub(super) ready: u64,
    pub(super) has_writes: bool,
    /// The replica's term at that time.
    pub(super) term: u64,
    /// Index and term of its last entry, as raft-rs remembers them until the ready is durable.
    pub(super) last_entry: Option<(u64, u64)>,
    /// The snapshot that it resets the log to.
    pub(super) reset: Option<u64>,
    /// Messages to send once the ready is durable.
    pub(super) messages: Vec<Message>,
}

/// Readies that became durable.
#[derive(Debug, Default)]
pub(super) struct Done {
    /// The number that raft-rs gave to the last durable ready, and its term.
    pub(super) ready: u64,
    pub(super) term: u64,
    /// The last snapshot that the log was reset to.
    pub(super) reset: Option<u64>,
    pub(super) messages: Vec<Message>,
}

/// The batches on their way to the log store, and the readies that wait for them. See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Persistence {
    last_number: u64,
    pending: VecDeque<PendingReady>,
    /// The batches for the next output.
    batches: Vec<Persist>,
    held: Vec<Persist>,
    installing: bool,
}

impl Persistence {
    /// The number of the last batch.
    pub(super) fn last_number(&self) -> PersistNumber {
        PersistNumber(self.last_number)
    }

    /// Is a snapshot being installed?
    pub(super) fn is_installing(&self) -> bool {
        self.installing
    }

    /// Adds a batch, and numbers it.
    pub(super) fn write(&mut self, batch: Persist) {
        self.last_number += 1;
        let batch = Persist { number: PersistNumber(self.last_number), ..batch };
        if self.installing { self.held.push(batch) } else { self.batches.push(batch) }
    }

    /// Holds back all further batches while a snapshot is installed. Returns those that may still be written.
    pub(super) fn hold_batches(&mut self) -> Vec<Persist> {
        self.installing = true;
        std::mem::take(&mut self.batches)
    }

    /// Releases the held batches, once the snapshot is installed.
    pub(super) fn release_batches(&mut self) {
        self.installing = false;
        self.batches.append(&mut self.held);
    }

    /// Batches that may be written now.
    pub(super) fn take_writable(&mut self) -> Vec<Persist> {
        std::mem::take(&mut self.batches)
    }

    /// Adds a ready. If neither it nor an earlier one needs a write, it is complete at once.
    pub(super) fn push(&mut self, ready: PendingReady) -> Option<Done> {
        self.pending.push_back(ready);
        if self.pending.iter().all(|pending| !pending.has_writes) {
            self.mark_durable(PersistNumber(0))
        } else {
            None
        }
    }

    /// Takes the waiting messages that do not depend on their batches.
    pub(super) fn take_messages(&mut self, is_free: impl Fn(&mut Message) -> bool) -> Vec<Message> {
        self.pending.iter_mut().flat_map(|ready| ready.messages.extract_if(.., &is_free)).collect()
    }

    /// Notes that every batch up to `number` is durable. Returns the readies that this completes.
    pub(super) fn mark_durable(&mut self, number: PersistNumber) -> Option<Done> {
        assert!(number <= self.last_number(), "batch {} was never handed out", number.0);
        let mut done = None;
        while let Some(front) =
            self.pending.pop_front_if(|front| front.number <= number || !front.has_writes)
        {
            let all: &mut Done = done.get_or_insert_default();
            (all.ready, all.term) = (front.ready, front.term);
            all.reset = front.reset.or(all.reset);
            all.messages.extend(front.messages);
        }
        done
    }

    /// Feeds the pending batches to `hasher`. Their numbers matter only relative to each other, so
    /// the order is enough.
    pub(super) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (self.installing, self.pending.len(), self.held.len()).hash(hasher);
        for pending in &self.pending {
            let key = (pending.has_writes, pending.last_entry, pending.reset);
            (key, pending.messages.len()).hash(hasher);
            for message in &pending.messages {
                let bytes = message.write_to_bytes().expect("a message in memory can be encoded");
                bytes.hash(hasher);
            }
        }
        for batch in &self.held {
            (batch.reset, batch.compact, batch.must_sync, batch.entries.len()).hash(hasher);
            let hard_state = batch.hard_state.as_ref();
            hard_state.map(|it| (it.term, it.vote, it.commit)).hash(hasher);
            for entry in &batch.entries {
                (entry.index, entry.term, &entry.data[..]).hash(hasher);
            }
        }
    }
}
