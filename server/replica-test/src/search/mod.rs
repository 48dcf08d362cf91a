//! The guided search in simulated clusters.
//!
//! ```text
//!   draw ──> plan ──> run ──> behaviour ──> number of runs with each feature
//!    ^                                                 │
//!    └── corpus: plans whose runs had rare features <──┘
//! ```
//!
//! The search prefers plans with rare features, so that it spends its time in states that random
//! faults seldom reach. The same seed gives the same search.

mod command;
mod draw;
mod found;
#[cfg(test)]
mod tests;

use planted_bugs::Bug;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use workloads::checker::Verdict;

use super::behaviour::Feature;
use super::options::TraceMode;
use super::plan::Plan;
use super::report::SimulationReport;
use super::streams::rng_stream;
use super::world::{PlannedRun, run_plan};

pub(crate) use command::keep;
pub use command::{ExploreArgs, explore, repeat};
pub use found::Found;

/// Share of the plans that are drawn anew, and share of the others that are branches.
const NEW_PLANS: f64 = 0.25;
const BRANCHES: f64 = 0.3;
/// Minimum size of the corpus before plans are mutated, and its maximum size.
const CORPUS_MIN: usize = 8;
const CORPUS_MAX: usize = 48;
/// Maximum number of features remembered per run.
const RAREST_MAX: usize = 1_000;

/// The result of a run.
pub enum Attempt {
    /// Every check has passed.
    Valid,
    /// The checker gave up, or no operation was answered.
    Undecided,
    /// A check has failed.
    Violation(Box<Found>),
}

impl Attempt {
    /// `runs` is the number of runs that the search has made, including this one.
    fn new(plan: &Plan, report: SimulationReport, runs: u32) -> Attempt {
        match (report.verdict(), report.violation) {
            (Verdict::Invalid, Some(violation)) => {
                Attempt::Violation(Box::new(Found::new(plan.clone(), violation, runs)))
            }
            (Verdict::Valid, _) => Attempt::Valid,
            _ => Attempt::Undecided,
        }
    }

    /// The violation of the run, if it had one.
    pub fn violation(self) -> Option<Found> {
        match self {
            Attempt::Violation(found) => Some(*found),
            Attempt::Valid | Attempt::Undecided => None,
        }
    }
}

impl Plan {
    /// Makes the run.
    pub fn attempt(&self) -> Attempt {
        Attempt::new(self, run_plan(self, TraceMode::Hash).report, 1)
    }

    /// A similar plan with another schedule. Variation 0 is the plan itself.
    pub fn variation(&self, number: u64) -> Plan {
        if number == 0 { self.clone() } else { draw::variation(self, number) }
    }
}

/// The state of a search.
pub struct Search {
    rng: ChaCha8Rng,
    bug: Option<Bug>,
    runs: u32,
    /// For each feature the number of runs that had it.
    runs_with: Vec<u32>,
    corpus: Vec<Parent>,
}

/// A plan whose run had rare features.
struct Parent {
    plan: Plan,
    /// Its rarest features, each with the time at which it was first seen.
    rarest: Vec<(Feature, u64)>,
    /// Number of events in its run, as a measure of its run time.
    cost: u64,
    children: u32,
}

impl Parent {
    /// The weight with which this plan is chosen for mutation. It shrinks when other runs have its features too.
    fn weight(&self, runs_with: &[u32]) -> f64 {
        let rarity: f64 =
            self.rarest.iter().map(|(it, _)| 1.0 / f64::from(runs_with[it.index()])).sum();
        rarity.powi(2) / self.cost as f64 / f64::from(1 + self.children)
    }
}

impl Search {
    /// A search that has made no run yet.
    pub fn new(seed: u64, bug: Option<Bug>) -> Search {
        let rng = rng_stream(seed, "search");
        Search { rng, bug, runs: 0, runs_with: vec![0; Feature::COUNT], corpus: Vec::new() }
    }

    /// Makes one run. Returns its violation, if it has one.
    pub fn step(&mut self) -> Option<Found> {
        self.attempt().violation()
    }

    fn attempt(&mut self) -> Attempt {
        let plan = Plan { bug: self.bug, ..self.next_plan() };
        self.runs += 1;
        let PlannedRun { report, behaviour, events } = run_plan(&plan, TraceMode::Hash);
        let mut rarest = behaviour.features;
        rarest.iter().for_each(|(feature, _)| self.runs_with[feature.index()] += 1);
        match Attempt::new(&plan, report, self.runs) {
            Attempt::Valid => {}
            other => return other,
        }
        if rarest.len() > RAREST_MAX {
            rarest.select_nth_unstable_by_key(RAREST_MAX, |(it, _)| self.runs_with[it.index()]);
            rarest.truncate(RAREST_MAX);
        }
        self.corpus.push(Parent { plan, rarest, cost: events, children: 0 });
        if self.corpus.len() > CORPUS_MAX {
            let weights = self.corpus.iter().map(|it| it.weight(&self.runs_with)).enumerate();
            let worst = weights.min_by(|one, other| one.1.total_cmp(&other.1));
            self.corpus.swap_remove(worst.map_or(0, |(place, _)| place));
        }
        Attempt::Valid
    }

    /// Number of different features in all runs so far.
    pub(crate) fn features(&self) -> usize {
        self.runs_with.iter().filter(|runs| **runs > 0).count()
    }

    fn next_plan(&mut self) -> Plan {
        let Search { rng, runs_with, corpus, .. } = self;
        if corpus.len() < CORPUS_MIN || rng.random_bool(NEW_PLANS) {
            return draw::random_plan(rng);
        }
        let place = weighted(corpus.iter().map(|it| it.weight(runs_with)).collect(), rng);
        let mate = corpus.choose(rng).map(|it| it.plan.clone()).expect("the corpus has plans");
        let parent = &mut corpus[place];
        parent.children += 1;
        let rarity = |(it, _): &(Feature, u64)| f64::from(runs_with[it.index()]).powi(-2);
        let rare = parent.rarest.get(weighted(parent.rarest.iter().map(rarity).collect(), rng));
        match rare {
            Some(&rare)
                if parent.plan.rules.len() < draw::RULES_MAX && rng.random_bool(BRANCHES) =>
            {
                draw::branch(&parent.plan, rare, rng)
            }
            _ => draw::mutate_plan(&parent.plan, &mate, rng),
        }
    }
}

/// A random index, with a probability in proportion to its weight; 0 for an empty list.
fn weighted(weights: Vec<f64>, rng: &mut ChaCha8Rng) -> usize {
    let mut left = rng.random::<f64>() * weights.iter().sum::<f64>();
    let is_reached = |weight: f64| {
        left -= weight;
        left <= 0.0
    };
    weights.into_iter().position(is_reached).unwrap_or(0)
}
