//! The links between the nodes: which packets they deliver, and with what delay.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::clock::SECOND;
use crate::requests::{
    Counters, Link, LinkConditions, Measured, PacketCounters, PacketFaults, Probed, link_key,
};
use crate::scheduler::schedule::rng_for;

/// Latency of a link between two nodes, in nanoseconds.
const LATENCY: std::ops::Range<u64> = 200_000..500_000;
/// Latency within a node.
const LATENCY_WITHIN: u64 = 20_000;
/// Retransmission timeout of a lost segment; it doubles after each attempt.
const SEND_AGAIN: u64 = SECOND / 5;
const SEND_AGAIN_MAX: u64 = 120 * SECOND;
/// Time for which a reordered packet is held back.
const HELD_BACK: u64 = SECOND / 50;
/// Longest time that a datagram waits for the bandwidth of a link.
const QUEUE: u64 = SECOND;

/// The retransmission timeout of a segment, given the number of earlier attempts.
pub(super) fn resend_delay(attempts: u32) -> u64 {
    (SEND_AGAIN << attempts.min(16)).min(SEND_AGAIN_MAX)
}

/// A link with conditions.
#[derive(Debug, Clone, Copy)]
struct ShapedLink {
    conditions: LinkConditions,
    faults: PacketFaults,
    /// The link drops the segments of connections that were opened before this time.
    knows_since: u64,
    /// The time until which the link's bandwidth is used up.
    busy: u64,
}

/// The fate of one packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Lost,
    Damaged,
    Arrives { at: u64, is_held_back: bool, is_duplicated: bool },
}

/// The links.
#[derive(Debug)]
pub(crate) struct Links {
    seed: u64,
    /// Each link has its own random numbers, so that a change on one link does not move the packets of others.
    random: BTreeMap<Link, ChaCha8Rng>,
    /// The number of trains of probes so far. Each train has its own random numbers.
    probe_trains: u64,
    cuts: BTreeSet<Link>,
    /// The cuts of each triggered fault. Probes do not see them, because they check other faults.
    pub(crate) triggered_cuts: BTreeMap<usize, BTreeSet<Link>>,
    /// The links whose data is held back until they are released.
    pub(super) held: BTreeSet<Link>,
    /// Nodes without power.
    pub(super) off: BTreeSet<u16>,
    shaped: BTreeMap<u32, ShapedLink>,
    pub(crate) counters: Counters,
    pub(crate) packets: PacketCounters,
    /// The messages of each node, and their bytes.
    pub(crate) sent: BTreeMap<u16, resources::Io>,
}

impl Links {
    pub(super) fn new(seed: u64) -> Links {
        Links {
            seed,
            random: BTreeMap::new(),
            probe_trains: 0,
            cuts: BTreeSet::new(),
            triggered_cuts: BTreeMap::new(),
            held: BTreeSet::new(),
            off: BTreeSet::new(),
            shaped: BTreeMap::new(),
            counters: Counters::default(),
            packets: PacketCounters::default(),
            sent: BTreeMap::new(),
        }
    }

    /// Draws all further choices from another seed.
    pub(crate) fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        self.random.clear();
    }

    fn random(&mut self, link: Link) -> &mut ChaCha8Rng {
        self.random.entry(link).or_insert_with(|| rng_for(self.seed, &format!("link {link:?}")))
    }

    pub(crate) fn cut(&mut self, links: BTreeSet<Link>) {
        self.cuts = links;
    }

    pub(super) fn set_conditions(
        &mut self,
        now: u64,
        links: BTreeMap<u32, (LinkConditions, PacketFaults)>,
    ) {
        let shaped = links.into_iter().map(|(key, (conditions, faults))| {
            let before = self.shaped.get(&key).filter(|before| before.faults.forgets_connections);
            let forgot = before.map_or(now, |before| before.knows_since);
            let knows_since = if faults.forgets_connections { forgot } else { 0 };
            (key, ShapedLink { conditions, faults, knows_since, busy: 0 })
        });
        self.shaped = shaped.collect();
    }

    pub(super) fn is_shaped(&self, link: Link) -> bool {
        self.shaped.contains_key(&link_key(link))
    }

    /// Whether a packet arrives that belongs to a connection which was opened at this time. Counts
    /// those that do not.
    pub(super) fn admit_packet(&mut self, link: Link, opened: u64) -> bool {
        let is_cut = self.cuts.contains(&link);
        let is_forgotten =
            self.shaped.get(&link_key(link)).is_some_and(|link| opened < link.knows_since);
        self.counters.cut += u64::from(is_cut);
        if is_forgotten && !is_cut {
            self.counters.shaped += 1;
            self.packets.forgotten += 1;
        }
        let has_triggered_cut = self.triggered_cuts.values().any(|cuts| cuts.contains(&link));
        !is_cut && !has_triggered_cut && !is_forgotten && !self.off.contains(&link.1)
    }

    pub(super) fn latency(&mut self, link: Link) -> u64 {
        if link.0 == link.1 {
            return LATENCY_WITHIN;
        }
        let usual = self.random(link).random_range(LATENCY);
        let Some(&ShapedLink { conditions, .. }) = self.shaped.get(&link_key(link)) else {
            return usual;
        };
        let jitter = self.random(link).random_range(0..=2 * conditions.jitter);
        (usual + conditions.delay + jitter).saturating_sub(conditions.jitter)
    }

    fn count_message(&mut self, (from, to): Link, size: usize) {
        if from != to && size > 0 {
            let counts = self.sent.entry(from).or_default();
            counts.messages += 1;
            counts.sent += size as u64;
        }
    }

    fn happens(&mut self, link: Link, probability: f64) -> bool {
        probability > 0.0 && self.random(link).random_bool(probability.min(1.0))
    }

    /// Draws the fate of a packet that is sent now.
    fn fate(&mut self, now: u64, link: Link, size: usize) -> Fate {
        let mut at = now + self.latency(link);
        let Some(mut shaped) = self.shaped.get(&link_key(link)).copied() else {
            return Fate::Arrives { at, is_held_back: false, is_duplicated: false };
        };
        if self.happens(link, shaped.conditions.loss) {
            return Fate::Lost;
        }
        if self.happens(link, shaped.faults.corruption) {
            return Fate::Damaged;
        }
        if let Some(rate) = shaped.conditions.rate {
            shaped.busy = shaped.busy.max(now) + size as u64 * 8 * SECOND / rate.max(1);
            at = at.max(shaped.busy);
            self.shaped.insert(link_key(link), shaped);
        }
        let is_held_back = self.happens(link, shaped.faults.reordering);
        let is_duplicated = self.happens(link, shaped.faults.duplication);
        Fate::Arrives {
            at: at + if is_held_back { HELD_BACK } else { 0 },
            is_held_back,
            is_duplicated,
        }
    }

    /// Like `fate`, but for a program's packet, which is counted. Returns its arrival time, and whether it arrives
    /// twice.
    fn counted_fate(&mut self, now: u64, link: Link, size: usize) -> Option<(u64, bool)> {
        self.counters.shaped += u64::from(self.shaped.contains_key(&link_key(link)));
        match self.fate(now, link, size) {
            Fate::Lost => self.counters.lost += 1,
            Fate::Damaged => self.packets.corrupted += 1,
            Fate::Arrives { at, is_held_back, is_duplicated } => {
                self.packets.reordered += u64::from(is_held_back);
                self.packets.duplicated += u64::from(is_duplicated);
                return Some((at, is_duplicated));
            }
        }
        None
    }

    /// The arrival time of a segment sent now, including retransmissions. `None` if the link answers it with resets.
    pub(super) fn schedule_segment(&mut self, now: u64, link: Link, size: usize) -> Option<u64> {
        self.count_message(link, size);
        let resets = self.shaped.get(&link_key(link)).map_or(0.0, |shaped| shaped.faults.resets);
        if !self.cuts.contains(&link) && self.happens(link, resets) {
            self.counters.shaped += 1;
            self.packets.reset += 1;
            return None;
        }
        let mut sent = now;
        for attempts in 0.. {
            if let Some((at, _)) = self.counted_fate(sent, link, size) {
                return Some(at);
            }
            sent += resend_delay(attempts);
            if resend_delay(attempts) == SEND_AGAIN_MAX {
                break;
            }
        }
        Some(sent)
    }

    /// The times at which a datagram that is sent now arrives.
    pub(super) fn schedule_datagram(&mut self, now: u64, link: Link, size: usize) -> Vec<u64> {
        self.count_message(link, size);
        if !self.admit_packet(link, now) {
            return Vec::new();
        }
        if self.shaped.get(&link_key(link)).is_some_and(|shaped| shaped.busy > now + QUEUE) {
            self.packets.overflowed += 1;
            return Vec::new();
        }
        let fate = self.counted_fate(now, link, size);
        fate.map_or(Vec::new(), |(at, is_duplicated)| vec![at; 1 + usize::from(is_duplicated)])
    }

    /// Sends probe packets.
    pub(crate) fn probe(
        &mut self,
        now: u64,
        link: Link,
        packets: u32,
        size: usize,
        spacing: u64,
    ) -> Measured {
        let before = self.shaped.get(&link_key(link)).copied();
        self.probe_trains += 1;
        let own = rng_for(self.seed, &format!("probes {}", self.probe_trains));
        let random = std::mem::replace(self.random(link), own);
        let mut delays = Vec::new();
        let mut arrivals = Vec::new();
        let mut duplicates = 0;
        for number in 0..u64::from(packets) {
            let sent = now + number * spacing;
            if self.cuts.contains(&link) {
                self.counters.cut += 1;
            } else if !self.held.contains(&link)
                && let Fate::Arrives { at, is_duplicated, .. } = self.fate(sent, link, size)
            {
                delays.push(at - sent);
                arrivals.push(at);
                duplicates += u32::from(is_duplicated);
            }
        }
        // Probes must not hold up or move the traffic of the nodes.
        self.random.insert(link, random);
        self.shaped.extend(before.map(|before| (link_key(link), before)));
        delays.sort_unstable();
        let overtaken = arrivals.windows(2).filter(|pair| pair[0] > pair[1]).count() as u32;
        let span = arrivals
            .iter()
            .max()
            .zip(arrivals.iter().min())
            .map_or(0, |(last, first)| last - first);
        let delay = delays.get(delays.len() / 2).copied();
        Measured {
            probed: Probed { arrived: arrivals.len() as u32, delay, span },
            duplicates,
            overtaken,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_train_of_probes_is_a_new_sample_and_moves_no_traffic() {
        let [mut probed, mut unprobed] = [1, 1].map(Links::new);
        let delays = [(); 2].map(|()| probed.probe(0, (1, 2), 1, 100, 0).probed.delay);
        assert_ne!(delays[0], delays[1]);
        assert_eq!(probed.latency((1, 2)), unprobed.latency((1, 2)));
    }
}
