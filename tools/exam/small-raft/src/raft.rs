//! The state of a node, and the rules for terms that apply to every message.

use std::hash::{BuildHasher, RandomState};
use std::io::Result;
use std::time::{Duration, Instant};

use crate::message::{Body, Message};
use crate::mistake::Mistake::*;
use crate::net::Link;
use crate::replication::Progress;
use crate::service::Service;
use crate::storage::Storage;

pub const HEARTBEAT: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq)]
pub enum Role {
    Follower,
    Candidate,
    Leader,
}

pub struct Raft {
    pub id: usize,
    pub nodes: usize,
    pub role: Role,
    pub storage: Storage,
    pub service: Service,
    pub committed: u64,
    /// The peers that voted for this candidate.
    pub votes: Vec<usize>,
    /// What this leader knows of each node.
    pub progress: Vec<Progress>,
    pub serial: u64,
    pub now: Instant,
    pub election_due: Instant,
    pub heartbeat_due: Instant,
    /// Lines that may be sent once `advance` has saved the state.
    pub outbox: Vec<(Link, String)>,
}

impl Raft {
    pub fn new(id: usize, nodes: usize, storage: Storage, snapshot_entries: u64) -> Self {
        let now = Instant::now();
        Self {
            id,
            nodes,
            role: Role::Follower,
            service: Service::new(&storage.snapshot, snapshot_entries),
            committed: storage.base(),
            storage,
            votes: Vec::new(),
            progress: Vec::new(),
            serial: 0,
            now,
            election_due: now + election_timeout(),
            heartbeat_due: now,
            outbox: Vec::new(),
        }
    }

    pub fn receive(&mut self, link: Link, Message { from, term, body }: Message) -> Result<()> {
        if from >= self.nodes {
            return Ok(());
        }
        if term > self.storage.term {
            (self.storage.term, self.storage.vote) = (term, None);
            if !(LeadsOnInNewerTerm.is_made() && matches!(body, Body::Appended { .. })) {
                self.become_follower();
            }
        }
        let current = term == self.storage.term;
        match body {
            Body::RequestVote { last } => {
                let granted = current && self.consider_candidate(from, last);
                self.send(link, Body::Vote { granted });
            }
            Body::Vote { granted } if current || OldVoteCounted.is_made() => {
                self.count_vote(from, granted)
            }
            Body::Append { serial, previous, committed, entries }
                if current || OldLeaderObeyed.is_made() =>
            {
                self.follow_leader();
                let (success, index) = self.append(previous, committed, entries);
                self.send(link, Body::Appended { serial, success, index });
            }
            Body::Install { serial, snapshot } if current => {
                self.follow_leader();
                let index = snapshot.last.index;
                self.install(snapshot)?;
                self.send(link, Body::Appended { serial, success: true, index });
            }
            // The sender may lead again by now, and must not take the old serial for a new one.
            Body::Append { .. } | Body::Install { .. } => {
                self.send(link, Body::Appended { serial: 0, success: false, index: 0 })
            }
            Body::Appended { serial, success, index } if current || OldReplyCounted.is_made() => {
                self.note_reply(from, serial, success, index)
            }
            Body::Vote { .. } | Body::Appended { .. } => {}
        }
        Ok(())
    }

    /// Does all that is due after a batch of input, or at the deadline.
    pub fn advance(&mut self) -> Result<()> {
        if self.role != Role::Leader && self.now >= self.election_due {
            self.start_election()?;
        }
        self.storage.sync()?;
        match self.role {
            Role::Follower => {}
            Role::Candidate => self.request_votes(),
            Role::Leader => {
                self.commit();
                self.replicate();
            }
        }
        self.apply()?;
        self.answer_reads();
        Ok(())
    }

    pub fn deadline(&self) -> Instant {
        match self.role {
            Role::Follower => self.election_due,
            Role::Candidate => self.election_due.min(self.heartbeat_due),
            Role::Leader => self.heartbeat_due,
        }
    }

    pub fn peers(&self) -> Vec<usize> {
        (0..self.nodes).filter(|&node| node != self.id).collect()
    }

    pub fn send(&mut self, link: Link, body: Body) {
        self.outbox.push((link, Message { from: self.id, term: self.storage.term, body }.encode()));
    }

    pub fn log(&self, text: &str) {
        crate::log(format!("term {}: {text}", self.storage.term));
    }
}

pub fn election_timeout() -> Duration {
    Duration::from_millis(150 + RandomState::new().hash_one(0) % 151)
}
