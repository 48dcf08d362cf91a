//! The choices for one run, and the ranges from which they are drawn.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cli::World;
use crate::commands::suite::Case;

/// Options that change no promise of a system: the name, the values, and the systems that have the
/// option, unless all do. A value that stands twice is drawn twice as often.
const OPTIONS: &[(&str, &[&str], &[&str])] = &[
    ("program", &["mix", "swarm"], &[]),
    ("faults-at-once", &["2", "3"], &[]),
    ("keys", &["1", "3"], &[]),
    ("nodes", &["3", "3", "3", "5"], &["store", "omnipaxos", "etcd", "nats"]),
    ("snapshot-entries", &["20", "200", "10000"], &["store", "omnipaxos", "etcd"]),
    ("setup", &["plain", "drawn"], &["store"]),
    ("settings", &["progress=on", "progress=off"], &["etcd"]),
];
/// Intervals between faults, each with a time limit that has room for four of them.
const PACES: [(&str, &str); 5] =
    [("2s", "10s"), ("2s", "10s"), ("3s", "14s"), ("4s", "18s"), ("7s", "30s")];
/// An operation costs several times as much in a sealed world, so most high rates are left to the
/// real one.
const SEALED_RATES: [&str; 5] = ["40", "40", "80", "80", "200"];
const REAL_RATES: [&str; 3] = ["150", "300", "500"];
/// Every run has one of these faults, if the system has them. Most others only slow a cluster down.
const STRONG: &[&str] = &[
    "partition",
    "kill",
    "pause",
    "restart",
    "power-loss",
    "transfer",
    "membership",
    "wipe",
    "snapshot",
];
/// The same for workloads whose promises depend on a certain event: leases on a change of the leader,
/// and watches on a node that falls behind.
const STRONG_FOR: [(&[&str], &[&str]); 2] = [
    (&["lease", "lock", "lock-set"], &["transfer"]),
    (&["watch", "revisions"], &["partition", "kill", "pause", "wipe"]),
];
/// Most kinds of fault in a run. With few kinds each occurs often, and together with the others.
const KINDS_MAX: usize = 4;

/// The choices for one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trial {
    pub(super) workload: String,
    pub(super) faults: Vec<String>,
    pub(super) options: BTreeMap<String, String>,
}

/// The ranges from which a trial is drawn.
pub(super) struct Ranges<'a> {
    pub(super) system: &'a str,
    pub(super) world: World,
    pub(super) workload: &'a str,
    pub(super) faults: &'a [&'static str],
    /// Whether the run must be one of the shortest.
    pub(super) is_short: bool,
}

impl Ranges<'_> {
    fn draw_faults(&self, rng: &mut ChaCha8Rng) -> Vec<String> {
        let own = STRONG_FOR.iter().find(|(workloads, _)| workloads.contains(&self.workload));
        let mut strong = own.map_or(STRONG, |(_, faults)| faults).to_vec();
        strong.retain(|kind| self.faults.contains(kind));
        let first = strong.choose(rng);
        let count = rng.random_range(2..=KINDS_MAX);
        let others = self.faults.sample(rng, count).filter(|&kind| Some(kind) != first);
        first.into_iter().chain(others).take(count).map(|&kind| kind.to_owned()).collect()
    }
}

impl Trial {
    pub(super) fn draw(rng: &mut ChaCha8Rng, ranges: &Ranges<'_>) -> Trial {
        let faults = ranges.draw_faults(rng);
        let pace = if ranges.is_short { 0 } else { rng.random_range(0..PACES.len()) };
        let (interval, time_limit) = PACES[pace];
        let rates = if ranges.world == World::Sealed { &SEALED_RATES[..] } else { &REAL_RATES };
        let offered =
            OPTIONS.iter().filter(|(_, _, of)| of.is_empty() || of.contains(&ranges.system));
        let options = offered
            .map(|&(name, values, _)| (name, values))
            .chain([("rate", rates)])
            .filter_map(|(name, values)| Some((name, values.choose(rng)?.to_string())))
            .chain([("interval", interval.to_owned()), ("time-limit", time_limit.to_owned())])
            .chain([("world", ranges.world.to_string())])
            .map(|(name, value)| (name.to_owned(), value));
        Trial { workload: ranges.workload.to_owned(), faults, options: options.collect() }
    }

    pub(super) fn is_in(&self, world: World) -> bool {
        self.options.get("world") == Some(&world.to_string())
    }

    /// This trial with one part of another: its workload, one of its faults, or its options.
    pub(super) fn mixed_with(mut self, other: Trial, rng: &mut ChaCha8Rng) -> Trial {
        match rng.random_range(0..3) {
            0 => {
                // The first fault belongs to the workload.
                self.faults.retain(|kind| Some(kind) != other.faults.first());
                self.faults.splice(..0, other.faults.into_iter().take(1));
                self.faults.truncate(KINDS_MAX);
                self.workload = other.workload;
            }
            1 => {
                self.faults.truncate(KINDS_MAX - 1);
                let new = other.faults.into_iter().rfind(|kind| !self.faults.contains(kind));
                self.faults.extend(new);
            }
            _ => self.options = other.options,
        }
        self
    }

    /// The run, with the arguments that all runs have. They replace drawn options of the same name.
    pub(super) fn case(&self, common: &[String]) -> Case {
        let is_fixed = |name| common.iter().any(|it| it.starts_with(&format!("--{name}=")));
        let own = self.options.iter().filter(|(name, _)| !is_fixed(*name));
        let own = own.map(|(name, value)| format!("--{name}={value}"));
        let arguments = own.chain(common.to_vec()).collect();
        Case::new(&self.workload, &self.faults.join(","), &[], arguments, 1)
    }
}
