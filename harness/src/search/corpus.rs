//! The knowledge of a search from all its runs so far.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::seq::{IndexedMutRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use report::recorded_run::RecordedRun;
use sealed::events::Observed;
use serde::{Deserialize, Serialize};

use super::chain::Survey;
use super::coverage::Coverage;
use super::function_coverage::FunctionCoverage;
use super::load::turn_cost;
use super::maps::join_maps;
use super::sites::{Sites, Source};
use super::space::Space;
use super::strategy::Started;
use super::trial::Trial;
use crate::run::combined;
use crate::scenario::BegunStep;

/// The beginning of the behaviours that are assertions.
pub(super) const REACHED: &str = "assertion ";
/// Most runs that are variations of those with a newly reached assertion.
const VARIED_SHARE_MAX: f64 = 0.3;
/// Most runs to vary that a merged search keeps.
const MERGED_PARENTS_MAX: usize = 1_000;
/// A dear workload begins with this share, so that the others have their first turns before it.
const DEAR_FIRST_SHARE: f64 = 0.6;
/// So many new functions count like one new behaviour.
const FUNCTIONS_IN_BEHAVIOUR: usize = 10;

/// A run that has reached an assertion first.
#[derive(Debug, Serialize, Deserialize)]
struct Parent {
    trial: Trial,
    /// Its share of the variations. It shrinks with each.
    weight: f64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Corpus {
    pub(super) coverage: Coverage,
    parents: Vec<Parent>,
    pub(super) behaviours: BTreeSet<String>,
    /// Number of trials that were drawn, and of those that belonged to the sweep.
    pub(super) trials: u64,
    pub(super) swept: usize,
    /// Number of chains of episodes among them, and of those with a long outage.
    pub(super) chains: u64,
    pub(super) outages: u64,
    pub(super) survey: Survey,
    /// Number of trials with each kind of fault.
    trials_with: BTreeMap<String, u64>,
    /// The turns that each workload had. One that shares its trial gets fewer operations, but all faults.
    shares: BTreeMap<String, f64>,
    #[serde(rename = "reach")]
    pub(super) function_coverage: FunctionCoverage,
    /// Searches of earlier releases have theirs in another form, and learn them again.
    #[serde(rename = "windows")]
    pub(super) sites: Sites,
}

impl Corpus {
    /// Adds the knowledge of another shard.
    pub(super) fn join(&mut self, other: Corpus) {
        self.coverage.join(other.coverage);
        self.behaviours.extend(other.behaviours);
        self.survey = self.survey.max(other.survey);
        if other.trials > self.trials {
            self.trials = other.trials;
            self.swept = other.swept;
            self.chains = other.chains;
            self.outages = other.outages;
        }
        join_maps(&mut self.trials_with, other.trials_with, |own, other| *own = other.max(*own));
        join_maps(&mut self.shares, other.shares, |own, other| *own = other.max(*own));
        self.function_coverage.join(other.function_coverage);
        self.sites.join(other.sites);
        for parent in other.parents {
            match self.parents.iter_mut().find(|known| known.trial == parent.trial) {
                Some(known) => known.weight = known.weight.min(parent.weight),
                None => self.parents.push(parent),
            }
        }
        self.parents.sort_by(|one, other| other.weight.total_cmp(&one.weight));
        self.parents.truncate(MERGED_PARENTS_MAX);
    }

    /// Counts the choices of a run that starts.
    pub(super) fn count(&mut self, started: &Started) {
        let trial = &started.trial;
        self.chains += u64::from(trial.spec.episodes);
        self.outages += u64::from(started.chain.has_outage);
        self.survey = started.chain.survey.unwrap_or(self.survey);
        for kind in trial.kinds() {
            *self.trials_with.entry(kind.to_owned()).or_default() += 1;
        }
        let workloads: Vec<&str> = combined::parts(&trial.spec.workload).collect();
        for &workload in &workloads {
            *self.shares.entry(workload.to_owned()).or_default() +=
                turn_cost(workload) / (workloads.len() as f64).sqrt();
        }
        for attempt in &started.chain.attempts {
            self.sites.count_try(&attempt.site, attempt.window);
        }
    }

    /// Learns from a run: its combinations, and its functions and sites if it was `observed`. One
    /// with a violation gives no sites, because their causes would lead to the violation again.
    /// Returns the worth of what was new, in behaviours.
    pub(super) fn learn_faults(
        &mut self,
        started: &Started,
        run: &RecordedRun,
        observed: Option<&Observed>,
        space: &Space,
        has_violation: bool,
    ) -> usize {
        let trial = &started.trial;
        let begun = BegunStep::all(&trial.spec.steps, &run.faults);
        for attempt in &started.chain.attempts {
            let has_opened = begun.iter().any(|begun| begun.step == attempt.step);
            self.sites.count_result(attempt, has_opened);
            if has_opened {
                self.coverage.add_window(attempt.window, &trial.spec.workload);
            }
        }
        let Some(observed) = observed else { return 0 };
        let mut new = 0;
        if started.watches_functions {
            new += self.function_coverage.add(observed).div_ceil(FUNCTIONS_IN_BEHAVIOUR);
        }
        if trial.spec.episodes && !has_violation {
            let options = space.system_options(&with_setup_of(trial, run).spec);
            let source =
                Source { trial, options, begun: &begun, roles: &run.facts.roles, observed };

            new += self.sites.add(&source, &self.function_coverage);
        }
        new
    }

    /// Adds the behaviours of a run of this trial. Returns the number of new ones.
    pub(super) fn learn_behaviour(&mut self, trial: Trial, behaviour: BTreeSet<String>) -> usize {
        let new: Vec<String> = behaviour.difference(&self.behaviours).cloned().collect();
        if new.iter().any(|text| text.starts_with(REACHED)) {
            self.parents.push(Parent { trial, weight: 1.0 });
        }
        let count = new.len();
        self.behaviours.extend(new);
        count
    }

    /// These kinds of fault, those that the fewest trials had first.
    pub(super) fn kinds_in_turn(
        &self,
        kinds: &[&'static str],
        rng: &mut ChaCha8Rng,
    ) -> Vec<&'static str> {
        let mut kinds = kinds.to_vec();
        kinds.shuffle(rng);
        kinds.sort_by_key(|kind| self.trials_with(kind));
        kinds
    }

    pub(super) fn trials_with(&self, kind: &str) -> u64 {
        self.trials_with.get(kind).copied().unwrap_or(0)
    }

    /// These workloads, those with the least share so far first. Untried ones keep their order.
    pub(super) fn workloads_in_turn(
        &self,
        workloads: &[&'static str],
        rng: &mut ChaCha8Rng,
    ) -> Vec<&'static str> {
        let mut workloads = workloads.to_vec();
        // With some chance, so that the same ones do not stay together.
        let mut thousandths = |share: &f64| ((share + rng.random_range(0.0..0.6)) * 1e3) as u64;
        workloads.sort_by_cached_key(|name| {
            let unless_tried = (turn_cost(name) > 1.0).then_some(&DEAR_FIRST_SHARE);
            self.shares.get(*name).or(unless_tried).map(&mut thousandths)
        });
        workloads
    }

    pub(super) fn has_tried(&self, workload: &str) -> bool {
        self.shares.contains_key(workload)
    }

    /// Now and then, one of the runs with an assertion that fit.
    pub(super) fn parent(
        &mut self,
        fits: impl Fn(&Trial) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<Trial> {
        let mut fitting: Vec<_> =
            self.parents.iter_mut().filter(|parent| fits(&parent.trial)).collect();
        let all: f64 = fitting.iter().map(|parent| parent.weight).sum();
        if !rng.random_bool(all.clamp(0.0, VARIED_SHARE_MAX)) {
            return None;
        }
        let parent = fitting.choose_weighted_mut(rng, |parent| parent.weight).ok()?;
        parent.weight /= 2.0;
        Some(parent.trial.clone())
    }
}

/// The trial with the setup that its run drew, which another seed would not draw.
pub(super) fn with_setup_of(trial: &Trial, run: &RecordedRun) -> Trial {
    let mut trial = trial.clone();
    if let Some(setup) = run.info.setup.as_ref().and_then(|setup| setup.parse().ok()) {
        trial.spec.setup = setup;
    }
    trial
}
