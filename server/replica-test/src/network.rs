//! The simulated network: partitions, and the fate of each message.

use std::ops::Range;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::coverage::{Counter, Coverage};
use super::options::FaultIntensity;

/// Quality of the network. It is drawn once for a run, and reduced while the network is unreliable.
#[derive(Debug, Clone, Copy)]
struct Quality {
    loss: f64,
    duplication: f64,
    /// Probability of a delay from the long tail, in which messages overtake each other.
    tail: f64,
    /// Probability that a message is held back for longer than an election takes.
    stuck: f64,
}

/// A copy of a message in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Flight {
    /// Time of its arrival (virtual microseconds).
    pub(super) arrival: u64,
    /// Position among the messages of its link.
    pub(super) position: u64,
}

/// All links between nodes, which are numbered from 0 here.
#[derive(Debug)]
pub(super) struct Network {
    nodes: usize,
    rng: ChaCha8Rng,
    quality: Quality,
    storms: u32,
    /// Whether each directed link is cut, indexed by `from * nodes + to`.
    cut: Vec<bool>,
    /// Whether the current cut also drops messages in flight.
    cut_loses_flights: bool,
    /// For each node the period in which messages to it get slower and slower.
    congested: Vec<Range<u64>>,
    /// For each link the time before which no new message arrives.
    held_until: Vec<u64>,
    sent: Vec<u64>,
    arrived: Vec<u64>,
}

impl Network {
    pub(super) fn new(nodes: usize, mut rng: ChaCha8Rng, faults: FaultIntensity) -> Network {
        let quality = match faults {
            FaultIntensity::None => Quality { loss: 0.0, duplication: 0.0, tail: 0.0, stuck: 0.0 },
            // Some runs have a reliable network, so that other faults act alone (swarm testing).
            FaultIntensity::Storm => Quality {
                loss: [0.0, 0.005, 0.03][rng.random_range(0..3)],
                duplication: [0.0, 0.01, 0.05][rng.random_range(0..3)],
                tail: [0.01, 0.05, 0.2][rng.random_range(0..3)],
                stuck: [0.0, 0.005, 0.02][rng.random_range(0..3)],
            },
        };
        Network {
            nodes,
            rng,
            quality,
            storms: 0,
            cut: vec![false; nodes * nodes],
            cut_loses_flights: true,
            congested: vec![0..0; nodes],
            held_until: vec![0; nodes * nodes],
            sent: vec![0; nodes * nodes],
            arrived: vec![0; nodes * nodes],
        }
    }

    /// Decides the fate of a message: the copies that will arrive, or none if it is lost.
    pub(super) fn send(
        &mut self,
        now: u64,
        from: usize,
        to: usize,
        coverage: &mut Coverage,
    ) -> [Option<Flight>; 2] {
        coverage.count(Counter::MessagesSent);
        let link = from * self.nodes + to;
        self.sent[link] += 1;
        let position = self.sent[link];
        let quality = self.effective();
        if self.cut[link] || self.rng.random_bool(quality.loss) {
            coverage.count(Counter::MessagesDropped);
            return [None, None];
        }
        let congested = &self.congested[to];
        let slower = if congested.contains(&now) { (now - congested.start) * 2 / 3 } else { 0 };
        let now = (now + slower).max(self.held_until[link]);
        let first = Flight { arrival: now + self.delay(quality, coverage), position };
        let mut second = None;
        if self.rng.random_bool(quality.duplication) {
            coverage.count(Counter::MessagesDuplicated);
            second = Some(Flight { arrival: now + self.delay(quality, coverage), position });
        }
        [Some(first), second]
    }

    /// Whether a copy that is due really arrives.
    pub(super) fn admit_arrival(
        &mut self,
        flight: Flight,
        from: usize,
        to: usize,
        coverage: &mut Coverage,
    ) -> bool {
        let link = from * self.nodes + to;
        if self.cut[link] && self.cut_loses_flights {
            coverage.count(Counter::MessagesDropped);
            return false;
        }
        if flight.position < self.arrived[link] {
            coverage.count(Counter::MessagesReordered);
        }
        self.arrived[link] = self.arrived[link].max(flight.position);
        true
    }

    /// Whether two nodes can talk to each other.
    pub(super) fn are_connected(&self, one: usize, other: usize) -> bool {
        !self.cut[one * self.nodes + other] && !self.cut[other * self.nodes + one]
    }

    /// Delay between a client and a node. None if the message is lost.
    pub(super) fn client_delay(&mut self) -> Option<u64> {
        let quality = self.effective();
        if self.rng.random_bool(quality.loss / 2.0) {
            return None;
        }
        Some(if self.rng.random_bool(quality.tail / 2.0) {
            self.rng.random_range(1_000..40_000)
        } else {
            self.rng.random_range(100..1_000)
        })
    }

    /// Cuts exactly these directed links (from, to), and heals all others.
    pub(super) fn cut(&mut self, links: &[(usize, usize)]) {
        self.cut.fill(false);
        for (from, to) in links {
            self.cut[from * self.nodes + to] = true;
        }
        self.cut_loses_flights = self.rng.random_bool(0.5);
    }

    /// Like [`Self::cut`], but messages in flight still arrive.
    pub(super) fn cut_behind_flights(&mut self, links: &[(usize, usize)]) {
        self.cut(links);
        self.cut_loses_flights = false;
    }

    /// Lets messages to `node` take longer and longer, without a gap that would make a leader
    /// notice the loss of its followers.
    pub(super) fn congest(&mut self, node: usize, during: Range<u64>) {
        self.congested[node] = during;
    }

    /// Holds new messages on these directed links (from, to) back until this time.
    pub(super) fn hold_messages(
        &mut self,
        links: impl Iterator<Item = (usize, usize)>,
        until: u64,
    ) {
        for (from, to) in links {
            self.held_until[from * self.nodes + to] = until;
        }
    }

    pub(super) fn heal(&mut self) {
        self.cut.fill(false);
    }

    pub(super) fn storm_begins(&mut self) {
        self.storms += 1;
    }

    pub(super) fn storm_ends(&mut self) {
        self.storms = self.storms.saturating_sub(1);
    }

    /// Removes all cuts and losses, for the final phase.
    pub(super) fn become_calm(&mut self) {
        self.heal();
        self.congested.fill(0..0);
        self.held_until.fill(0);
        self.storms = 0;
        self.quality = Quality { loss: 0.0, duplication: 0.0, tail: 0.01, stuck: 0.0 };
    }

    fn effective(&self) -> Quality {
        match self.storms {
            0 => self.quality,
            _ => Quality {
                loss: self.quality.loss + 0.1,
                duplication: self.quality.duplication + 0.1,
                tail: self.quality.tail + 0.3,
                stuck: self.quality.stuck + 0.02,
            },
        }
    }

    fn delay(&mut self, quality: Quality, coverage: &mut Coverage) -> u64 {
        if self.rng.random_bool(quality.stuck) {
            coverage.count(Counter::MessagesStuck);
            return self.rng.random_range(100_000..600_000);
        }
        if self.rng.random_bool(quality.tail) {
            self.rng.random_range(1_000..30_000)
        } else {
            self.rng.random_range(100..1_000)
        }
    }
}
