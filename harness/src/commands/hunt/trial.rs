//! The choices for one run, and the ranges from which they are drawn.

use std::collections::BTreeMap;

use nemesis::fault::FaultKind;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::commands::suite::Case;

/// Options that change no promise of a system: the name, the values, and the systems that have the
/// option, unless all do. A value that stands twice is drawn twice as often.
const OPTIONS: &[(&str, &[&str], &[&str])] = &[
    ("interval", &["2s", "3s", "4s", "7s"], &[]),
    ("program", &["mix", "swarm"], &[]),
    ("faults-at-once", &["2", "3"], &[]),
    ("rate", &["60", "150", "150", "500"], &[]),
    ("keys", &["1", "3"], &[]),
    ("nodes", &["3", "3", "5"], &["store", "omnipaxos", "etcd", "nats"]),
    ("snapshot-entries", &["20", "200", "10000"], &["store", "omnipaxos", "etcd"]),
    ("setup", &["plain", "drawn"], &["store"]),
    ("settings", &["progress=on", "progress=off"], &["etcd"]),
];
/// Most kinds of fault in a run. With few kinds each occurs often, and together with the others.
const KINDS_MAX: usize = 4;

/// The choices for one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Trial {
    pub(super) workload: &'static str,
    pub(super) faults: Vec<&'static FaultKind>,
    pub(super) options: BTreeMap<&'static str, String>,
}

impl Trial {
    pub(super) fn draw(
        rng: &mut ChaCha8Rng,
        system: &str,
        workload: &'static str,
        kinds: &[&'static FaultKind],
    ) -> Trial {
        let mut faults = Vec::new();
        for _ in 0..rng.random_range(2..=KINDS_MAX) {
            faults.extend(kinds.choose(rng).copied().filter(|kind| !faults.contains(kind)));
        }
        let offered = OPTIONS.iter().filter(|(_, _, of)| of.is_empty() || of.contains(&system));
        let options =
            offered.filter_map(|(name, all, _)| Some((*name, all.choose(rng)?.to_string())));
        Trial { workload, faults, options: options.collect() }
    }

    /// This trial with one part of another: its workload, one of its faults, or its options.
    pub(super) fn mixed_with(mut self, other: Trial, rng: &mut ChaCha8Rng) -> Trial {
        match rng.random_range(0..3) {
            0 => self.workload = other.workload,
            1 => {
                self.faults.truncate(KINDS_MAX - 1);
                let new = other.faults.into_iter().find(|kind| !self.faults.contains(kind));
                self.faults.extend(new);
            }
            _ => self.options = other.options,
        }
        self
    }

    /// The run, with the arguments that all runs have. They replace drawn options of the same name.
    pub(super) fn case(&self, common: &[String]) -> Case {
        let faults: Vec<&str> = self.faults.iter().map(|kind| kind.name).collect();
        let is_fixed = |name| common.iter().any(|it| it.starts_with(&format!("--{name}=")));
        let own = self.options.iter().filter(|(name, _)| !is_fixed(**name));
        let own = own.map(|(name, value)| format!("--{name}={value}"));
        Case::new(self.workload, &faults.join(","), &[], own.chain(common.to_vec()).collect(), 1)
    }
}
