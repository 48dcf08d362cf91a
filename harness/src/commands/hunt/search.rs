//! Chooses the runs: first each workload once, then variations of runs that behaved in a new way,
//! mixed with random ones.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use systems::SystemEntry;
use workloads::registry::WORKLOADS;

use crate::commands::suite::{Case, Job, SEEDS};

/// Workloads that found most of the known defects come first.
const FIRST: [&str; 6] = ["watch", "append", "lock", "lease", "kv-append", "set-full"];
/// Every run draws its faults from all of them.
const ALL_FAULTS: &str = "all";

/// A run that behaved in a new way.
#[derive(Debug, Clone)]
struct Parent {
    workload: &'static str,
    faults: String,
    /// Its further arguments, with those that the seed had drawn.
    arguments: Vec<String>,
    /// Number of behaviours that no earlier run had.
    novelty: usize,
}

/// The search for runs with new behaviour.
pub(super) struct Search {
    rng: ChaCha8Rng,
    system: &'static SystemEntry,
    /// Arguments of every run.
    arguments: Vec<String>,
    workloads: Vec<&'static str>,
    /// Workloads that no run had yet, the next one last.
    untried: Vec<&'static str>,
    parents: Vec<Parent>,
    seen: BTreeSet<String>,
    runs: u64,
}

impl Search {
    pub(super) fn new(seed: u64, system: &'static SystemEntry, arguments: Vec<String>) -> Search {
        let offered = WORKLOADS.iter().filter(|it| system.interfaces.contains(&it.interface));
        let mut workloads: Vec<&str> = offered.map(|workload| workload.name).collect();
        let rank = |name: &&str| FIRST.iter().position(|first| first == name);
        workloads.sort_by_key(|name| rank(name).unwrap_or(FIRST.len()));
        Search {
            rng: ChaCha8Rng::seed_from_u64(seed),
            system,
            arguments,
            untried: workloads.iter().rev().copied().collect(),
            workloads,
            parents: Vec::new(),
            seen: BTreeSet::new(),
            runs: 0,
        }
    }

    /// The next run.
    pub(super) fn next(&mut self) -> Job {
        let random = Parent {
            workload: self.workloads.choose(&mut self.rng).expect("a system has workloads"),
            faults: ALL_FAULTS.to_owned(),
            arguments: self.drawn_arguments(),
            novelty: 0,
        };
        let chosen = match self.untried.pop() {
            Some(workload) => Parent { workload, ..random },
            None if self.rng.random_bool(0.5) => self.variation(random),
            None => random,
        };
        self.runs += 1;
        let Parent { workload, faults, arguments, .. } = chosen;
        let seed = self.rng.random_range(0..SEEDS);
        let case = Case::new(workload, &faults, &arguments, arguments.clone(), 1);
        Job { case, seed, repetition: false, slot: format!("{:04}-{workload}-{seed}", self.runs) }
    }

    /// Settings of the system and the way in which it is used.
    fn drawn_arguments(&mut self) -> Vec<String> {
        let mut arguments = self.arguments.clone();
        if self.system.name == "store" {
            arguments.push("--setup=drawn".to_owned());
        }
        arguments
    }

    /// A run with new behaviour, with another workload or other times of its faults.
    fn variation(&mut self, random: Parent) -> Parent {
        let all: usize = self.parents.iter().map(|parent| parent.novelty).sum();
        let mut chosen = self.rng.random_range(0..all.max(1));
        let parent = self.parents.iter().find(|parent| {
            let is_it = chosen < parent.novelty;
            chosen = chosen.saturating_sub(parent.novelty);
            is_it
        });
        let Some(parent) = parent.cloned() else { return random };
        if self.rng.random_bool(0.3) {
            Parent { workload: random.workload, ..parent }
        } else {
            parent
        }
    }

    /// Learns from a run with these faults. Returns the number of behaviours that were new.
    pub(super) fn learn(
        &mut self,
        workload: &str,
        faults: Vec<String>,
        setup: Option<&str>,
        behaviour: BTreeSet<String>,
    ) -> usize {
        let before = self.seen.len();
        self.seen.extend(behaviour);
        let novelty = self.seen.len() - before;
        let workload = self.workloads.iter().find(|name| **name == workload);
        if let Some(workload) = workload
            && novelty > 0
            && !faults.is_empty()
        {
            let mut arguments = self.arguments.clone();
            arguments.extend(setup.map(|setup| format!("--setup={setup}")));
            let faults = faults.join(",");
            self.parents.push(Parent { workload, faults, arguments, novelty });
        }
        novelty
    }

    pub(super) fn behaviours(&self) -> usize {
        self.seen.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_workload_comes_once_and_then_variations_of_what_was_new() {
        let system = systems::system("etcd").unwrap();
        let mut search = Search::new(1, system, vec!["--system=etcd".to_owned()]);
        let workloads = search.workloads.clone();
        let first: Vec<String> = workloads.iter().map(|_| search.next().case.workload).collect();
        assert_eq!(first, workloads);
        assert_eq!(first[0], "watch", "the one that finds most");

        let seen = |text: &str| BTreeSet::from([text.to_owned()]);
        let faults = || vec!["kill".to_owned(), "pause".to_owned()];
        assert_eq!(search.learn("append", faults(), None, seen("a")), 1);
        assert_eq!(search.learn("lock", faults(), None, seen("a")), 0);
        let later: Vec<Job> = (0..50).map(|_| search.next()).collect();
        let varied = later.iter().filter(|job| job.case.faults == "kill,pause");
        assert!((10..40).contains(&varied.count()));
    }
}
