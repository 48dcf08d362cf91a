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
//!
//! Every decision takes effect at a whole millisecond, and the network treats it like a listed one. So a storm that
//! follows the list of an earlier storm's decisions repeats that run exactly. Times count from the beginning of the run.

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
/// Maximum number of stalls on one link.
const STALLS_MAX: usize = 100_000;

const MILLISECOND: u64 = 1_000_000;

fn next_millisecond(time: u64) -> u64 {
    (time / MILLISECOND + 1) * MILLISECOND
}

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

/// A stall that a draw has decided on, and that has kept no message back yet.
#[derive(Debug)]
struct Fate {
    /// Number of messages that still pass.
    passes: u32,
    /// The start of the stall if no further message passes.
    from: u64,
    length: u64,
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
    /// The stalls to follow in place of fates.
    listed: Option<Vec<Stall>>,
    /// For each link, the stalls that have kept a message back, the oldest first.
    made: BTreeMap<Link, Vec<Stall>>,
}

impl Stalls {
    pub(crate) fn new(storm: &Storm, listed: Option<Vec<Stall>>, now: u64) -> Stalls {
        let mut random = ChaCha8Rng::seed_from_u64(storm.seed);
        Stalls {
            traffic: Traffic::new(storm, now),
            style: Style::draw(&mut random),
            random,
            next_cut: now,
            last_cut: None,
            fates: BTreeMap::new(),
            listed,
            made: BTreeMap::new(),
        }
    }

    /// Notes that a message was sent. Returns whether the ends of stalls may have moved.
    pub(super) fn note_message(&mut self, now: u64, link: Link) -> bool {
        if self.listed.is_some() {
            return false;
        }
        if self.traffic.begins_election(now, link) {
            self.draw(now);
        } else if now >= self.next_cut {
            self.cut_off_leader(now);
        } else {
            return false;
        }
        true
    }

    fn active(&mut self, now: u64, link: Link) -> Option<&mut Stall> {
        self.made.get_mut(&link)?.last_mut().filter(|stall| now < stall.until)
    }

    /// Gives links new fates: each opens, or stalls after a few more messages.
    fn draw(&mut self, now: u64) {
        let from = next_millisecond(now);
        for link in Vec::from_iter(self.traffic.sent.keys().copied()) {
            let is_cut = |(node, until)| now < until && [link.0, link.1].contains(&node);
            let has_fate = self.fates.contains_key(&link) || self.active(now, link).is_some();
            if self.last_cut.is_some_and(is_cut)
                || has_fate && self.random.random_bool(self.style.keep_chance)
            {
                continue;
            }
            self.fates.remove(&link);
            self.active(now, link).into_iter().for_each(|stall| stall.until = from);
            if self.random.random_bool(self.style.stall_chance) {
                let passes = self.random.random_range(0..=self.style.passes_max);
                let length = self.random.random_range(0.0..self.style.length_max);
                self.fates
                    .insert(link, Fate { passes, from, length: self.traffic.failovers(length) });
            }
        }
    }

    /// Stalls all links of the leader, because stalls of single links seldom depose it. If it has survived its last cut,
    /// background traffic has probably caused a draw too early, so this cut outlasts all draws.
    fn cut_off_leader(&mut self, now: u64) {
        let Some(leader) = self.traffic.leader() else { return };
        let has_survived = self.last_cut.is_some_and(|(node, _)| node == leader);
        let firm = self.traffic.failovers(if has_survived { CUT_MIN } else { 0.0 });
        let period =
            self.traffic.failovers(self.style.cut_period * self.random.random_range(0.5..1.5));
        self.last_cut = Some((leader, now + firm));
        self.next_cut = now + period.max(firm + period / 2);
        let length = self.traffic.failovers(self.style.length_max.max(CUT_MIN));
        let links = self.traffic.sent.keys().filter(|link| [link.0, link.1].contains(&leader));
        for link in Vec::from_iter(links.copied()) {
            self.fates.remove(&link);
            match self.active(now, link) {
                Some(stall) => stall.until = next_millisecond(now + length),
                None => drop(
                    self.fates
                        .insert(link, Fate { passes: 0, from: next_millisecond(now), length }),
                ),
            }
        }
    }

    /// Decides on a message that is about to arrive. Returns the time until which its link stalls, if it does.
    pub(super) fn stalled_until(&mut self, now: u64, link: Link) -> Option<u64> {
        if let Some(stall) = self.active(now, link) {
            return Some(stall.until);
        }
        let stall = match &self.listed {
            Some(listed) => {
                *listed.iter().find(|it| it.link == link && (it.from..it.until).contains(&now))?
            }
            None => self.meet_fate(now, link)?,
        };
        let made = self.made.entry(link).or_default();
        match made.last_mut() {
            Some(earlier) if earlier.until >= stall.from => earlier.until = stall.until,
            _ => made.push(stall),
        }
        Some(stall.until)
    }

    /// Lets a message pass, or begins the stall of its link.
    fn meet_fate(&mut self, now: u64, link: Link) -> Option<Stall> {
        let fate = self.fates.get_mut(&link)?;
        if fate.passes > 0 || now < fate.from {
            (fate.passes, fate.from) = (fate.passes.saturating_sub(1), next_millisecond(now));
            return None;
        }
        let Fate { from, length, .. } = self.fates.remove(&link)?;
        let has_room = self.made.get(&link).is_none_or(|made| made.len() < STALLS_MAX);
        has_room.then_some(Stall { link, from, until: next_millisecond(now + length) })
    }

    /// Ends the storm. Returns the stalls that have kept a message back, in the order of their starts.
    pub(super) fn end(self, now: u64) -> Vec<Stall> {
        let mut all = Vec::from_iter(self.made.into_values().flatten());
        all.iter_mut().for_each(|stall| stall.until = stall.until.min(next_millisecond(now)));
        all.sort_by_key(|stall| stall.from);
        all
    }
}

/// A crash that is due in a storm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Crash {
    pub(crate) effect: Effect,
    pub(crate) node: u16,
    /// The node to which it has made its promise; none for a listed crash.
    pub(crate) peer: Option<u16>,
    pub(crate) seed: u64,
}

/// The part of a storm that crashes nodes right after a promise, such as a vote: a message that follows a sync.
#[derive(Debug)]
pub(crate) struct Crashes {
    traffic: Traffic,
    seed: u64,
    /// None if the crashes are listed.
    random: Option<ChaCha8Rng>,
    effect: Effect,
    /// The nodes that have synced since their last message.
    synced: BTreeSet<u16>,
    /// The nodes that have made a promise since the latest election began.
    promised: BTreeSet<u16>,
    /// The times and nodes of the next crashes, with the peers of their promises.
    planned: BTreeMap<(u64, u16), Option<u16>>,
    pub(crate) count: u64,
}

impl Crashes {
    pub(crate) fn new(
        storm: &Storm,
        effect: Effect,
        listed: Option<Vec<(u64, u16)>>,
        now: u64,
    ) -> Crashes {
        Crashes {
            traffic: Traffic::new(storm, now),
            seed: storm.seed,
            random: listed.is_none().then(|| ChaCha8Rng::seed_from_u64(storm.seed)),
            effect,
            synced: BTreeSet::new(),
            promised: BTreeSet::new(),
            planned: listed.into_iter().flatten().map(|crash| (crash, None)).collect(),
            count: 0,
        }
    }

    pub(crate) fn note_sync(&mut self, node: u16) {
        self.synced.insert(node);
    }

    pub(super) fn note_message(&mut self, now: u64, link @ (node, peer): Link) {
        let Some(random) = self.random.as_mut().filter(|_| self.traffic.sent.contains_key(&link))
        else {
            return;
        };
        if self.traffic.begins_election(now, link) {
            self.promised.clear();
        }
        if self.synced.remove(&node)
            && self.promised.insert(node)
            && now - self.traffic.latest_election < self.traffic.failovers(SILENCE)
            && random.random_bool(CRASH_CHANCE)
        {
            self.planned.insert((next_millisecond(now), node), Some(peer));
        }
    }

    /// The time of the next crash.
    pub(super) fn next_time(&self) -> Option<u64> {
        self.planned.first_key_value().map(|((time, _), _)| *time)
    }

    pub(crate) fn take_due(&mut self, now: u64) -> Option<Crash> {
        let ((time, node), peer) =
            self.planned.first_entry().filter(|it| it.key().0 <= now)?.remove_entry();
        Some(Crash { effect: self.effect, node, peer, seed: self.seed ^ (time / MILLISECOND) })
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
        let mut stalls = Stalls::new(&storm(1), None, 0);
        stalls.next_cut = 20 * MS;
        for (time, link) in [(10, (2, 1)), (10, (2, 3)), (20, (1, 2))] {
            stalls.note_message(time * MS, link);
        }
        assert_eq!(stalls.stalled_until(30 * MS, (1, 3)), None);
        assert_eq!(stalls.stalled_until(30 * MS, (2, 0)), None, "clients are never stalled");
        assert!(stalls.stalled_until(30 * MS, (2, 3)).is_some_and(|until| until >= 180 * MS));
        assert_eq!(stalls.end(40 * MS), [Stall { link: (2, 3), from: 21 * MS, until: 41 * MS }]);
    }

    #[test]
    fn the_two_directions_of_a_link_have_independent_fates() {
        let fates = |seed| {
            let mut stalls = Stalls::new(&storm(seed), None, 0);
            assert!(stalls.note_message(50 * MS, (1, 2)));
            [(1, 2), (2, 1)]
                .map(|link| (51..60).any(|time| stalls.stalled_until(time * MS, link).is_some()))
        };
        assert_eq!(BTreeSet::from_iter((0..40).map(fates)).len(), 4);
    }

    #[test]
    fn only_a_message_after_a_sync_in_an_election_leads_to_a_crash() {
        let crashes = |has_synced: bool, delay: u64| {
            let crashes_with = |seed: &u64| {
                let mut crashes = Crashes::new(&storm(*seed), Effect::Kill, None, 0);
                crashes.note_message(50 * MS, (1, 2));
                // The link stays busy, so that it begins no election itself.
                (0..delay).for_each(|time| crashes.note_message((51 + time) * MS, (2, 1)));
                if has_synced {
                    crashes.note_sync(2);
                }
                crashes.note_message((51 + delay) * MS, (2, 1));
                crashes.take_due(u64::MAX).is_some_and(|crash| crash.node == 2)
            };
            (0..100).filter(crashes_with).count()
        };
        assert!((15..45).contains(&crashes(true, 1)));
        assert_eq!([crashes(false, 1), crashes(true, 60)], [0, 0]);
    }
}
