//! The policy of election storms. Pure.
//!
//! ```text
//! a silent link carries data ──> an election may begin ─┬─> Stalls: each directed link gets a new fate
//!                                                       └─> Crashes: a node that syncs and sends may crash
//! ```
//!
//! Bugs of consensus need messages that outlive an election, leaders that reach only some followers with only some
//! entries, and nodes that forget a promise. Independent links produce the first two far more often than partitions
//! do. The policy sees only which node sends to which, and when a node has synced, so it needs no knowledge of a
//! protocol. Background traffic on an idle link only causes a further draw.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::requests::Link;
use crate::storms::{Stall, Storm};
use crate::triggers::Effect;

/// A message may begin an election if its link was silent for this many failovers, and the last election is at least
/// half as long ago. The promises of an election come within the same time.
const SILENCE: f64 = 0.5;
/// The probability that a node crashes after its first promise in an election.
const CRASH_CHANCE: f64 = 0.3;
/// The shortest time for which the leader is cut off, in failovers, unless a draw opens its links.
const CUT_MIN: f64 = 1.75;
/// Maximum number of stalls that a storm remembers.
const STALLS_MAX: usize = 10_000;

/// Guesses from the traffic when an election begins, and which node leads.
#[derive(Debug)]
struct Traffic {
    failover: u64,
    nodes: Vec<u16>,
    /// For each link between the nodes, the time of its latest message.
    sent: BTreeMap<Link, u64>,
    latest_election: u64,
}

impl Traffic {
    fn new(storm: &Storm, now: u64) -> Traffic {
        let nodes = storm.nodes.clone();
        let links = nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| (from, to)));
        let sent = links.filter(|(from, to)| from != to).map(|link| (link, now)).collect();
        Traffic { failover: storm.failover.as_nanos() as u64, nodes, sent, latest_election: 0 }
    }

    fn failovers(&self, count: f64) -> u64 {
        (self.failover as f64 * count) as u64
    }

    /// Notes a message. Returns whether an election may begin with it, because its link was silent.
    fn begins_election(&mut self, now: u64, link: Link) -> bool {
        let Some(sent) = self.sent.get_mut(&link) else { return false };
        let silence = now - std::mem::replace(sent, now);
        let begins = silence >= self.failovers(SILENCE)
            && now - self.latest_election >= self.failovers(SILENCE / 2.0);
        if begins {
            self.latest_election = now;
        }
        begins
    }

    /// The node that has most recently sent to all others.
    fn leader(&self) -> Option<u16> {
        let oldest = |node: &u16| {
            self.sent.range((*node, 0)..=(*node, u16::MAX)).map(|(_, time)| *time).min()
        };
        self.nodes.iter().copied().max_by_key(oldest)
    }
}

/// The fate of one link until the next draw.
#[derive(Debug)]
struct Fate {
    /// Number of messages that still pass.
    passes: u32,
    length: u64,
    /// The time of the draw, or of the last message that passed.
    open_at: u64,
    /// The time at which the first message was kept back.
    stalled_at: Option<u64>,
}

/// The parameters of one storm. Each storm draws its own, because different bugs need different ones.
#[derive(Debug)]
struct Style {
    /// The probability that a link keeps its fate in a draw, so that its messages can outlive several elections.
    keep_chance: f64,
    /// The probability that any other link stalls.
    stall_chance: f64,
    /// Maximum number of messages that pass before a stall.
    passes_max: u32,
    /// The longest stall, and the mean time between two cuts of the leader, in failovers.
    length_max: f64,
    cut_period: f64,
}

impl Style {
    fn draw(random: &mut ChaCha8Rng) -> Style {
        Style {
            keep_chance: random.random_range(0.2..0.6),
            stall_chance: random.random_range(0.3..0.55),
            passes_max: random.random_range(3..=6),
            length_max: f64::from(1 << random.random_range(0..3)),
            cut_period: random.random_range(1.0..2.0),
        }
    }
}

/// The part of a storm that stalls links.
#[derive(Debug)]
pub(crate) struct Stalls {
    traffic: Traffic,
    random: ChaCha8Rng,
    style: Style,
    next_cut: u64,
    /// The node that was cut off last, and the time until which no draw opens its links.
    last_cut: Option<(u16, u64)>,
    fates: BTreeMap<Link, Fate>,
    ended: Vec<Stall>,
}

impl Stalls {
    pub(crate) fn new(storm: &Storm, now: u64) -> Stalls {
        let mut random = ChaCha8Rng::seed_from_u64(storm.seed);
        Stalls {
            traffic: Traffic::new(storm, now),
            style: Style::draw(&mut random),
            random,
            next_cut: now,
            last_cut: None,
            fates: BTreeMap::new(),
            ended: Vec::new(),
        }
    }

    /// Notes that a message was sent. Returns whether stalled links may have opened.
    pub(super) fn note_message(&mut self, now: u64, link: Link) -> bool {
        let begins_election = self.traffic.begins_election(now, link);
        if begins_election {
            self.draw(now);
        } else if now >= self.next_cut {
            self.cut_off_leader(now);
        }
        begins_election
    }

    /// Gives links new fates: each opens, or stalls after a few more messages.
    fn draw(&mut self, now: u64) {
        for link in Vec::from_iter(self.traffic.sent.keys().copied()) {
            let is_cut = |(node, until)| now < until && [link.0, link.1].contains(&node);
            if self.last_cut.is_some_and(is_cut) || self.fates.contains_key(&link) && self.random.random_bool(self.style.keep_chance) {
                continue;
            }
            self.open(link, now);
            if self.random.random_bool(self.style.stall_chance) {
                let passes = self.random.random_range(0..=self.style.passes_max);
                let length =
                    self.traffic.failovers(self.random.random_range(0.0..self.style.length_max));
                self.fates.insert(link, Fate { passes, length, open_at: now, stalled_at: None });
            }
        }
    }

    /// Stalls all links of the leader, because stalls of single links seldom depose it. If it has survived its last cut,
    /// background traffic has probably caused a draw too early, so this cut outlasts all draws.
    fn cut_off_leader(&mut self, now: u64) {
        let Some(leader) = self.traffic.leader() else { return };
        let has_survived = self.last_cut.is_some_and(|(node, _)| node == leader);
        let firm = self.traffic.failovers(if has_survived { CUT_MIN } else { 0.0 });
        let period = self.traffic.failovers(self.style.cut_period * self.random.random_range(0.5..1.5));
        self.last_cut = Some((leader, now + firm));
        self.next_cut = now + period.max(firm + period / 2);
        let length = self.traffic.failovers(self.style.length_max.max(CUT_MIN));
        for &link in self.traffic.sent.keys().filter(|(from, to)| [from, to].contains(&&leader)) {
            let fate = Fate { passes: 0, length, open_at: now, stalled_at: None };
            match self.fates.get_mut(&link) {
                Some(Fate { stalled_at: Some(since), length: own, .. }) if *since + *own > now => {
                    *own = now - *since + length;
                }
                _ => {
                    let old = self.fates.insert(link, fate);
                    remember(&mut self.ended, link, old, now);
                }
            }
        }
    }

    /// Decides on a message that is about to arrive. Returns the time until which its link stalls, if it does.
    pub(super) fn stalled_until(&mut self, now: u64, link: Link) -> Option<u64> {
        let fate = self.fates.get_mut(&link)?;
        if let Some(passes) = fate.passes.checked_sub(1) {
            (fate.passes, fate.open_at) = (passes, now);
            return None;
        }
        let until = *fate.stalled_at.get_or_insert(now) + fate.length;
        if until <= now {
            self.open(link, now);
        }
        (until > now).then_some(until)
    }

    fn open(&mut self, link: Link, now: u64) {
        remember(&mut self.ended, link, self.fates.remove(&link), now);
    }

    /// Ends the storm. Returns the stalls that have kept a message back, in the order of their starts.
    pub(crate) fn end(mut self, now: u64) -> Vec<Stall> {
        for (link, fate) in std::mem::take(&mut self.fates) {
            remember(&mut self.ended, link, Some(fate), now);
        }
        self.ended.sort_by_key(|stall| stall.from);
        self.ended
    }
}

/// Adds a fate that has ended to the stalls, if it has kept a message back.
fn remember(stalls: &mut Vec<Stall>, link: Link, fate: Option<Fate>, now: u64) {
    let Some(Fate { length, open_at, stalled_at: Some(stalled_at), .. }) = fate else { return };
    let (from, until) = (open_at.midpoint(stalled_at), now.min(stalled_at + length));
    let has_room = stalls.len() < STALLS_MAX;
    match stalls.iter_mut().rfind(|stall| stall.link == link) {
        Some(earlier) if earlier.until >= from => earlier.until = until,
        _ if has_room => stalls.push(Stall { link, from, until }),
        _ => {}
    }
}

/// A crash that a storm has decided on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Crash {
    pub(crate) effect: Effect,
    /// The link of the node's last message.
    pub(crate) link: Link,
    /// Number of messages that the node has just sent.
    pub(crate) messages: u64,
    pub(crate) seed: u64,
}

/// The part of a storm that crashes nodes right after a promise, such as a vote: a message that follows a sync.
#[derive(Debug)]
pub(crate) struct Crashes {
    traffic: Traffic,
    random: ChaCha8Rng,
    effect: Effect,
    /// The nodes that have synced since their last message.
    synced: BTreeSet<u16>,
    /// The nodes that have made a promise since the latest election began.
    promised: BTreeSet<u16>,
    pub(crate) due: Option<Crash>,
    pub(crate) count: u64,
}

impl Crashes {
    pub(crate) fn new(storm: &Storm, effect: Effect, now: u64) -> Crashes {
        Crashes {
            traffic: Traffic::new(storm, now),
            random: ChaCha8Rng::seed_from_u64(storm.seed),
            effect,
            synced: BTreeSet::new(),
            promised: BTreeSet::new(),
            due: None,
            count: 0,
        }
    }

    pub(crate) fn note_sync(&mut self, node: u16) {
        self.synced.insert(node);
    }

    pub(super) fn note_message(&mut self, now: u64, link: Link) {
        if !self.traffic.sent.contains_key(&link) {
            return;
        }
        if self.traffic.begins_election(now, link) {
            self.promised.clear();
        }
        if let Some(crash) = self.due.as_mut().filter(|crash| crash.link.0 == link.0) {
            (crash.link, crash.messages) = (link, crash.messages + 1);
        } else if self.synced.remove(&link.0) {
            let is_of_election = self.promised.insert(link.0)
                && now - self.traffic.latest_election < self.traffic.failovers(SILENCE);
            if is_of_election && self.random.random_bool(CRASH_CHANCE) {
                let seed = self.random.random();
                self.due = Some(Crash { effect: self.effect, link, messages: 1, seed });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const MS: u64 = 1_000_000;

    fn storm(seed: u64) -> Storm {
        Storm { failover: Duration::from_millis(100), nodes: vec![1, 2, 3], seed }
    }

    #[test]
    fn the_node_that_sends_to_all_is_cut_off_and_its_stalls_are_listed() {
        let mut stalls = Stalls::new(&storm(1), 0);
        stalls.next_cut = 20 * MS;
        for (time, link) in [(10, (2, 1)), (10, (2, 3)), (20, (1, 2))] {
            assert!(!stalls.note_message(time * MS, link));
        }
        assert_eq!(stalls.stalled_until(30 * MS, (1, 3)), None);
        assert_eq!(stalls.stalled_until(30 * MS, (2, 0)), None, "clients are never stalled");
        assert!(stalls.stalled_until(30 * MS, (2, 3)).is_some_and(|until| until >= 180 * MS));
        assert_eq!(stalls.end(40 * MS), [Stall { link: (2, 3), from: 25 * MS, until: 40 * MS }]);
    }

    #[test]
    fn the_two_directions_of_a_link_have_independent_fates() {
        let fates = |seed| {
            let mut stalls = Stalls::new(&storm(seed), 0);
            assert!(stalls.note_message(50 * MS, (1, 2)));
            [(1, 2), (2, 1)]
                .map(|link| (0..8).any(|_| stalls.stalled_until(51 * MS, link).is_some()))
        };
        assert_eq!(BTreeSet::from_iter((0..40).map(fates)).len(), 4);
    }

    #[test]
    fn only_a_message_after_a_sync_in_an_election_leads_to_a_crash() {
        let crashes = |has_synced: bool, delay: u64| {
            let crashes_with = |seed: &u64| {
                let mut crashes = Crashes::new(&storm(*seed), Effect::Kill, 0);
                crashes.note_message(50 * MS, (1, 2));
                // The link stays busy, so that it begins no election itself.
                (0..delay).for_each(|time| crashes.note_message((51 + time) * MS, (2, 1)));
                if has_synced {
                    crashes.note_sync(2);
                }
                crashes.note_message((51 + delay) * MS, (2, 1));
                crashes.due.is_some_and(|crash| crash.link == (2, 1))
            };
            (0..100).filter(crashes_with).count()
        };
        assert!((15..45).contains(&crashes(true, 1)));
        assert_eq!([crashes(false, 1), crashes(true, 60)], [0, 0]);
    }
}
