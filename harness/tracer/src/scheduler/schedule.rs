//! The choices of the scheduler, all drawn from the seed.
//!
//! Computing takes no time, so two threads are rarely ready at once, and changing between them
//! would show few races. Therefore syncs take time, and a single thread sometimes stalls before a
//! system call, as if the kernel had preempted it. Each world draws its own rates for all this.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::record::log::hash;

/// The processor counts that programs may see; the seed picks one.
const PROCESSORS: [u32; 4] = [1, 1, 2, 4];
/// Choices for the maximum number of system calls that a node's thread makes before another may run.
const TURNS: [u32; 3] = [8, 32, 128];
/// Maximum number of system calls in a turn of the first program, which is not under test.
const FIRST_PROGRAM_TURN: u32 = 200;
/// Maximum number of system calls in a turn when a stall is due. Most threads block after fewer calls.
const TURN_BEFORE_STALL: u32 = 12;
/// Time between two stalls of a node, as a multiple of the second one's length.
const STALL_GAPS: [u64; 3] = [10, 20, 50];
/// The length of a stall: 50 µs to 51 ms.
const STALL: TimeRange = TimeRange { least: 50_000, doublings: 10 };
/// The typical sync of a node's disk: 0.25 to 2 ms.
const SYNC: TimeRange = TimeRange { least: 250_000, doublings: 3 };
/// One in this many syncs takes ten times as long.
const SLOW_SYNC_ODDS: u32 = 100;

/// The times from `least` to `least << doublings`, in nanoseconds.
#[derive(Clone, Copy)]
struct TimeRange {
    least: u64,
    doublings: u32,
}

/// An independent random source for one purpose.
pub(crate) fn rng_for(seed: u64, purpose: &str) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(hash(seed, purpose.as_bytes()))
}

/// Draws a log-uniform time from a range: each doubling is equally likely.
fn spread(random: &mut ChaCha8Rng, range: TimeRange) -> u64 {
    let from = range.least << random.random_range(0..range.doublings);
    random.random_range(from..2 * from)
}

fn one_of<T: Copy>(random: &mut ChaCha8Rng, values: &[T]) -> T {
    values[random.random_range(0..values.len())]
}

/// A time slice: one thread runs until another may be scheduled.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn {
    /// Number of system calls that it may begin.
    pub(crate) calls: u32,
    /// Whether the thread stalls before the first call beyond `calls`.
    pub(crate) ends_in_stall: bool,
    /// Number of extra polls that the thread may make, which take no time.
    pub(crate) free_polls: u32,
    /// Whether it has stopped at a write, as it must for a write to its log.
    pub(crate) has_written: bool,
}

impl Turn {
    fn new(calls: u32, ends_in_stall: bool) -> Turn {
        Turn { calls, ends_in_stall, free_polls: 0, has_written: false }
    }
}

struct NodeSchedule {
    typical_sync: u64,
    /// The earliest time of the next stall, and its length.
    stall: (u64, u64),
    random: NodeRandom,
}

/// The random numbers of one node. They are separate for each purpose, so that a run with one fault fewer stays close
/// to the original run, which lets `shrink` keep a failure.
struct NodeRandom {
    turns: ChaCha8Rng,
    stalls: ChaCha8Rng,
    syncs: ChaCha8Rng,
}

impl NodeRandom {
    fn new(seed: u64, node: u16) -> NodeRandom {
        let [turns, stalls, syncs] =
            ["turns", "stalls", "syncs"].map(|it| rng_for(seed, &format!("{it} of node {node}")));
        NodeRandom { turns, stalls, syncs }
    }
}

/// The choices of the scheduler.
pub(crate) struct Schedule {
    seed: u64,
    random: ChaCha8Rng,
    processors: u32,
    longest_turn: u32,
    stall_gap: u64,
    nodes: BTreeMap<u16, NodeSchedule>,
}

impl Schedule {
    pub(crate) fn new(seed: u64, processors: Option<u32>) -> Schedule {
        let mut random = rng_for(seed, "schedule");
        Schedule {
            processors: processors.unwrap_or(one_of(&mut random, &PROCESSORS)).clamp(1, u64::BITS),
            longest_turn: one_of(&mut random, &TURNS),
            stall_gap: one_of(&mut random, &STALL_GAPS),
            nodes: BTreeMap::new(),
            seed,
            random,
        }
    }

    /// Draws all further choices from another seed. The rates of the world stay.
    pub(crate) fn reseed(&mut self, seed: u64) {
        (self.seed, self.random) = (seed, rng_for(seed, "schedule"));
        for (number, node) in &mut self.nodes {
            node.random = NodeRandom::new(seed, *number);
        }
    }

    /// The number of processors that programs see.
    pub(crate) fn processors(&self) -> u32 {
        self.processors
    }

    /// Chooses one of `count` threads.
    pub(crate) fn choose(&mut self, count: usize) -> usize {
        if count == 1 { 0 } else { self.random.random_range(0..count) }
    }

    fn node(&mut self, node: u16) -> &mut NodeSchedule {
        self.nodes.entry(node).or_insert_with(|| {
            let mut random = NodeRandom::new(self.seed, node);
            let typical_sync = spread(&mut random.syncs, SYNC);
            NodeSchedule { typical_sync, stall: (0, spread(&mut random.stalls, STALL)), random }
        })
    }

    pub(crate) fn draw_turn(&mut self, node: u16, now: u64) -> Turn {
        if node == 0 {
            return Turn::new(FIRST_PROGRAM_TURN, false);
        }
        let ends_in_stall = self.node(node).stall.0 <= now;
        let most = if ends_in_stall { TURN_BEFORE_STALL } else { self.longest_turn };
        Turn::new(self.node(node).random.turns.random_range(0..most), ends_in_stall)
    }

    /// Begins the stall that is due. Returns the time of its end.
    pub(crate) fn begin_stall(&mut self, node: u16, now: u64) -> u64 {
        let stall_gap = self.stall_gap;
        let NodeSchedule { stall, random, .. } = self.node(node);
        let next = spread(&mut random.stalls, STALL);
        let gap = random.stalls.random_range(0..2 * stall_gap * next);
        let end = now + stall.1;
        *stall = (end + gap, next);
        end
    }

    /// The duration of one sync of a healthy disk.
    pub(crate) fn sync_time(&mut self, node: u16) -> u64 {
        let NodeSchedule { typical_sync, random, .. } = self.node(node);
        let time = random.syncs.random_range(*typical_sync / 2..*typical_sync * 3 / 2);
        if random.syncs.random_ratio(1, SLOW_SYNC_ODDS) { 10 * time } else { time }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn seeds_give_other_numbers_of_processors() {
        let seen: BTreeSet<u32> =
            (0..30).map(|seed| Schedule::new(seed, None).processors).collect();
        assert_eq!(seen, BTreeSet::from(PROCESSORS));
        assert_eq!(Schedule::new(1, Some(3)).processors(), 3);
    }

    #[test]
    fn stalls_take_a_small_share_of_the_time() {
        for seed in 0..10 {
            let mut schedule = Schedule::new(seed, None);
            let mut now = 0;
            let mut stalled = 0;
            while now < 100_000_000_000 {
                if schedule.draw_turn(1, now).ends_in_stall {
                    stalled += schedule.begin_stall(1, now) - now;
                }
                assert!(!schedule.draw_turn(0, now).ends_in_stall);
                now += 1_000_000;
            }
            assert!((now / 100..now / 8).contains(&stalled), "{stalled} of {now}");
        }
    }
}
