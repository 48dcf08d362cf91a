//! A repair without a leader: a replica takes its missing data from any peer, and from the intact
//! records of its own damaged files.
//!
//! With damage on several nodes, no replica may be able to lead although each entry has an intact
//! copy. So a replica that lacks its state or a part of its log, and knows no leader, asks the
//! members in turn. The answer is a page of entries or a snapshot. These messages have no term, and
//! types that earlier versions drop.
//!
//! A snapshot is a committed state, so it is as good from a follower as from a leader. A commit
//! index is taken only together with the term of its entry.
//!
//! Entries are adopted only if they continue an entry of this log, change nothing that is committed,
//! are of no later term than the replica, and make the log more up to date (Raft §5.4.1). That is
//! safe whoever sent them:
//! - *logs match.* Each entry was made by the leader of its term, behind the same entries as here.
//!   So the log is a prefix of that leader's, like the log of any follower;
//! - *no committed entry is dropped.* A leader commits by the acknowledgements of an entry of its own
//!   term. A more up-to-date log is a longer one of that leader, or one of a later leader, which has
//!   every such entry (§5.4.3);
//! - *votes stay sound.* Term and vote do not change, and nothing is acknowledged. The proof of
//!   leader completeness needs only that a candidate has the log that it claims;
//! - *no dropped entry is applied.* The log is marked, so a heartbeat commits only as far as an
//!   append has matched it since the adoption (`repair.rs`);
//! - *the configuration is at most one change behind the log.* A leader proposes a change only after
//!   the one before is committed, so all changes in a log but the last are, and count as such at once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft::{GetEntriesContext, INVALID_ID, INVALID_INDEX, StateRole, Storage as _};

use super::admission::is_whole;
use super::raft_engine::{APPEND_BYTES_MAX, RaftEngine};
use crate::log_store::{LogPosition, RecoveredLog};
use crate::types::{LogIndex, NodeId, Term};

/// The context of the repair messages between peers: a query, a page of entries, or a snapshot.
const BETWEEN_PEERS: &[u8] = b"repair";

/// A replica's search for its missing data, and its answers to others.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// Parts of its earlier log that are more up to date than the present one, the latest first.
    fragments: Vec<RecoveredLog>,
    /// The members that are asked if none are recorded.
    first_members: Vec<NodeId>,
    /// Ticks since this replica last queried a peer.
    ticks: usize,
    questions: usize,
    /// The peers to which a snapshot is on its way.
    sending: BTreeSet<NodeId>,
    /// For each peer whose answer waits for the log store, the entry that the answer follows.
    reading: BTreeMap<NodeId, LogPosition>,
}

impl Search {
    pub(super) fn new(log: &RecoveredLog) -> Search {
        let voters = log.configuration.iter().flat_map(|first| &first.voters);
        Search { first_members: voters.copied().map(NodeId).collect(), ..Search::default() }
    }

    pub(super) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (self.fragments.len(), self.ticks, self.questions, &self.sending, &self.reading)
            .hash(hasher);
    }
}

impl RaftEngine {
    /// Takes fragments of the earlier log, and adopts them as soon as they continue the present one.
    pub fn add_fragments(&mut self, mut fragments: Vec<RecoveredLog>) {
        fragments.sort_by_key(|fragment| Reverse(fragment.last_position().election_order_key()));
        self.search.fragments = fragments;
        self.adopt_fragments();
        self.after_call();
    }

    /// Notes that a snapshot transfer to this peer has ended, successfully or not.
    pub(crate) fn transfer_ended(&mut self, to: NodeId) {
        self.search.sending.remove(&to);
    }

    /// Answers the peers that wait for the page which begins with this entry. With little memory the
    /// page is dropped again before their next questions.
    pub(super) fn answer_with_page(&mut self, first: LogIndex) {
        let is_served = |_: &NodeId, after: &mut LogPosition| after.index.0 + 1 == first.0;
        let waiting: Vec<_> = self.search.reading.extract_if(.., is_served).collect();
        for (peer, after) in waiting {
            if self.has_entry(after) && !self.is_installing() && self.node.raft.snap().is_none() {
                self.send_entries(peer.0, after);
                self.search.reading.remove(&peer);
            }
        }
    }

    /// Asks the next member, twice in an election timeout.
    pub(super) fn tick_search(&mut self) {
        if !self.lacks_data() {
            self.search.fragments.clear();
        }
        if !self.is_searching() {
            return;
        }
        self.search.ticks += 1;
        if 2 * self.search.ticks < self.election_ticks {
            return;
        }
        self.search.ticks = 0;
        self.adopt_fragments();
        let members = self.repair.members().unwrap_or(&self.search.first_members);
        let mut others: BTreeSet<NodeId> = self.configuration.members();
        others.extend(members);
        others.remove(&self.id());
        if let Some(peer) = others.iter().nth(self.search.questions % others.len().max(1)) {
            self.search.questions += 1;
            self.ask(peer.0);
        }
    }

    /// Handles a message between peers. Returns false for any other.
    pub(super) fn repair_between_peers(&mut self, message: &mut Message) -> bool {
        let is_between_peers = message.context[..] == *BETWEEN_PEERS;
        match message.get_msg_type() {
            MessageType::MsgReadIndex if is_between_peers => self.answer(message),
            MessageType::MsgReadIndexResp if is_between_peers => self.take_entries(message),
            MessageType::MsgSnapshot if is_between_peers => self.take_snapshot(message),
            MessageType::MsgRequestPreVote => {
                // The candidate may be a member that this replica does not know of.
                self.ask(message.from);
                return false;
            }
            _ => return false,
        }
        true
    }

    /// Commits up to the entry that a peer knows to be committed, if the log has it.
    pub(super) fn learn_commit(&mut self, message: &Message) {
        let known = position(message.commit, message.commit_term);
        if known.index > self.commit_index() && self.has_entry(known) && !self.is_new() {
            self.stop_campaign();
            self.node.raft.raft_log.commit_to(known.index.0);
        }
    }

    /// Is this an entry of the log, or its base?
    pub(super) fn has_entry(&self, entry: LogPosition) -> bool {
        let log = &self.node.raft.raft_log;
        (log.first_index() - 1..=log.last_index()).contains(&entry.index.0)
            && log.match_term(entry.index.0, entry.term.0)
    }

    /// Only members get data. A replica without its state knows them from its log store.
    fn is_member(&self, node: NodeId) -> bool {
        let recorded = self.repair.members().unwrap_or(&self.search.first_members);
        self.configuration.members().contains(&node)
            || (self.lacks_data() && recorded.contains(&node))
    }

    fn lacks_data(&self) -> bool {
        self.has_lost_state() || (!self.is_new() && self.own_condition().is_some())
    }

    fn is_searching(&self) -> bool {
        self.lacks_data() && self.leader().is_none()
    }

    fn end(&self) -> LogPosition {
        let log = &self.node.raft.raft_log;
        position(log.last_index(), log.last_term())
    }

    fn ask(&mut self, peer: u64) {
        if !self.is_searching() {
            return;
        }
        let end = self.end();
        let (commit, commit_term) = self.node.raft.raft_log.commit_info();
        self.outbox.push(Message {
            index: end.index.0,
            log_term: end.term.0,
            commit,
            commit_term,
            request_snapshot: self.node.raft.pending_request_snapshot,
            ..self.to_peer(MessageType::MsgReadIndex, peer)
        });
    }

    fn answer(&mut self, question: &Message) {
        if self.is_installing() || self.node.raft.snap().is_some() {
            return;
        }
        self.learn_commit(question);
        if question.request_snapshot != INVALID_INDEX {
            return self.send_snapshot(question.from, question.request_snapshot);
        }
        let end = position(question.index, question.log_term);
        if self.end().election_order_key() <= end.election_order_key() {
            return;
        }
        let committed = position(question.commit, question.commit_term);
        let base = self.log_base().index;
        match [end, committed].into_iter().find(|joint| self.has_entry(*joint)) {
            Some(joint) => self.send_entries(question.from, joint),
            None if committed.index < base => self.send_snapshot(question.from, base.0),
            None => {}
        }
    }

    /// Sends durable entries only, whose terms are durable too. Those that are not in memory are sent
    /// once they have been read.
    fn send_entries(&mut self, to: u64, after: LogPosition) {
        if !self.is_member(NodeId(to)) {
            return;
        }
        let first = after.index.0 + 1;
        let end = self.node.raft.raft_log.persisted + 1;
        let context = GetEntriesContext::empty(true);
        if first < end
            && let Ok(entries) = self.log().entries(first, end, APPEND_BYTES_MAX, context)
        {
            self.outbox.push(Message {
                index: after.index.0,
                log_term: after.term.0,
                entries: entries.into(),
                ..self.to_peer(MessageType::MsgReadIndexResp, to)
            });
        } else if first < end {
            self.search.reading.insert(NodeId(to), after);
        }
    }

    /// Sends a snapshot that reaches the index `least`. If there is none, one is taken for the peer's next query.
    fn send_snapshot(&mut self, to: u64, least: u64) {
        if self.node.raft.raft_log.applied() >= least
            && self.configuration.members().contains(&NodeId(to))
            && let Ok(snapshot) = self.log().snapshot(least, to)
            && self.search.sending.insert(NodeId(to))
        {
            let mut message = self.to_peer(MessageType::MsgSnapshot, to);
            message.set_snapshot(snapshot);
            self.outbox.push(message);
        }
    }

    fn take_entries(&mut self, answer: &Message) {
        let mut numbered = answer.entries.iter().zip(1..);
        let is_in_order =
            numbered.all(|(entry, offset)| Some(entry.index) == answer.index.checked_add(offset));
        if is_in_order && self.adopt(position(answer.index, answer.log_term), &answer.entries) {
            self.adopt_fragments();
            self.ask(answer.from);
        }
    }

    fn take_snapshot(&mut self, message: &mut Message) {
        if !self.lacks_data() || self.is_leader() || self.is_installing() || !is_whole(message) {
            return;
        }
        // No log may have an entry of a later term than its replica.
        let term = message.get_snapshot().get_metadata().term;
        if term > self.node.raft.term {
            self.node.raft.become_follower(term, INVALID_ID);
        }
        self.stop_campaign();
        let kept = self.entries_behind_snapshot(message);
        self.node.raft.restore(message.take_snapshot());
        self.continue_log(kept);
        self.adopt_fragments();
    }

    fn adopt_fragments(&mut self) {
        let mut fragments = std::mem::take(&mut self.search.fragments);
        while fragments.iter().any(|fragment| self.adopt(fragment.base, &fragment.entries)) {}
        let end = self.end().election_order_key();
        fragments.retain(|fragment| fragment.last_position().election_order_key() > end);
        self.search.fragments = fragments;
    }

    /// Continues the log with the entries that follow `base`, if the rules in the module documentation allow it.
    /// Returns whether the log has changed.
    fn adopt(&mut self, base: LogPosition, entries: &[Entry]) -> bool {
        let term = self.node.raft.term;
        let entries = &entries[..entries.partition_point(|entry| entry.term <= term)];
        let end = entries.last().map(LogPosition::of).unwrap_or_default();
        if !self.is_searching()
            || self.is_new()
            || end.election_order_key() <= self.end().election_order_key()
        {
            return false;
        }
        let known = entries.iter().rposition(|entry| self.has_entry(LogPosition::of(entry)));
        let joint = known.map_or(base, |place| LogPosition::of(&entries[place]));
        if !self.has_entry(joint) || joint.index < self.commit_index() {
            return false;
        }
        let new = &entries[known.map_or(0, |place| place + 1)..];
        self.stop_campaign();
        assert!(self.is_marked(), "a log that is not under repair adopts entries");
        self.node.raft.raft_log.maybe_append(joint.index.0, joint.term.0, 0, new);
        assert_eq!(self.end(), end, "the log ends with the entries that it has adopted");
        self.repair.forget_match();
        if new.iter().any(is_change) {
            self.commit_earlier_changes();
        }
        true
    }

    /// Commits all changes of the configuration but the last one in the log.
    fn commit_earlier_changes(&mut self) {
        let log = &mut self.node.raft.raft_log;
        let open = log.entries(log.committed + 1, None, GetEntriesContext::empty(false));
        let open = open.expect("entries that are not in memory have placeholders");
        if let Some(change) = open.iter().rev().filter(|entry| is_change(entry)).nth(1) {
            log.commit_to(change.index);
        }
    }

    /// Makes a candidate step down, because it campaigned with a log and a configuration that have since changed.
    fn stop_campaign(&mut self) {
        let raft = &mut self.node.raft;
        if matches!(raft.state, StateRole::PreCandidate | StateRole::Candidate) {
            raft.become_follower(raft.term, INVALID_ID);
        }
    }

    fn to_peer(&self, msg_type: MessageType, to: u64) -> Message {
        let context = BETWEEN_PEERS.into();
        Message { msg_type, from: self.node.raft.id, to, context, ..Message::default() }
    }
}

fn is_change(entry: &Entry) -> bool {
    entry.get_entry_type() != EntryType::EntryNormal
}

fn position(index: u64, term: u64) -> LogPosition {
    LogPosition { index: LogIndex(index), term: Term(term) }
}
