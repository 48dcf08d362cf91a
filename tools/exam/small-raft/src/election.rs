//! Votes and changes of role.

use std::io::Result;
use std::time::Instant;

use crate::machine::NOOP;
use crate::message::Body;
use crate::mistake::Mistake::*;
use crate::net::Link;
use crate::raft::{HEARTBEAT, Raft, Role, election_timeout};
use crate::replication::Progress;
use crate::storage::{Entry, Position};

impl Raft {
    pub fn start_election(&mut self) -> Result<()> {
        if !(VotesCarriedOver.is_made() && self.role == Role::Candidate) {
            self.votes.clear();
        }
        self.role = Role::Candidate;
        self.storage.term += 1;
        self.storage.vote = Some(self.id);
        self.log("became candidate");
        self.storage.sync()?;
        self.election_due = Instant::now() + election_timeout();
        self.heartbeat_due = self.now;
        self.lead_if_elected();
        Ok(())
    }

    /// Asks again and again, until a peer has given its vote.
    pub fn request_votes(&mut self) {
        if self.now < self.heartbeat_due {
            return;
        }
        self.heartbeat_due = Instant::now() + HEARTBEAT;
        for peer in self.peers() {
            if !self.votes.contains(&peer) {
                self.send(Link::To(peer), Body::RequestVote { last: self.storage.last() });
            }
        }
    }

    pub fn consider_candidate(&mut self, candidate: usize, last: Position) -> bool {
        let up_to_date = match self.storage.last() {
            own if VoteByLength.is_made() => last.index >= own.index,
            own if VoteByLastTerm.is_made() => last.term >= own.term,
            own => last >= own,
        };
        let granted = up_to_date && self.storage.vote.is_none_or(|vote| vote == candidate);
        if granted {
            self.storage.vote = Some(candidate);
            self.election_due = self.now + election_timeout();
            self.log(&format!("voted for n{}", candidate + 1));
        }
        granted
    }

    pub fn count_vote(&mut self, voter: usize, granted: bool) {
        let new = !self.votes.contains(&voter) || VoteCountedTwice.is_made();
        if self.role == Role::Candidate && granted && new {
            self.votes.push(voter);
            self.lead_if_elected();
        }
    }

    fn lead_if_elected(&mut self) {
        if self.votes.len() + 1 > self.nodes / 2 {
            self.role = Role::Leader;
            self.log(&format!("became leader at term {}", self.storage.term));
            self.serial = 0;
            self.progress = vec![Progress::new(self.storage.last_index() + 1); self.nodes];
            self.storage.entries.push(Entry { term: self.storage.term, command: [NOOP, 0, 0, 0] });
        }
    }

    pub fn follow_leader(&mut self) {
        self.become_follower();
        self.election_due = self.now + election_timeout();
    }

    pub fn become_follower(&mut self) {
        if self.role == Role::Leader {
            self.election_due = self.now + election_timeout();
            self.dismiss_clients();
        }
        if self.role != Role::Follower {
            self.role = Role::Follower;
            self.log("became follower");
        }
        if VoteClearedInTerm.is_made() {
            self.storage.vote = None;
        }
    }
}
