//! The knowledge that a search has gathered from all its runs so far.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nemesis::fault::ClusterShape;
use nemesis::record::FaultOutcome;
use nemesis::sequence::{EPISODE_GAP, postponement};
use rand::RngExt;
use rand::seq::IndexedMutRandom;
use rand_chacha::ChaCha8Rng;
use report::recorded_run::RecordedRun;
use runner::failure::Failure;
use runner::run::World;
use runner::scenario::BegunStep;
use serde::{Deserialize, Serialize};
use tracer::events::Observed;

use super::basics::{self, Basic};
use super::chain::Survey;
use super::chain::faults::{self, Choice};
use super::coverage::Coverage;
use super::draw::{HEAVY_LOAD, MATURE};
use super::function_coverage::FunctionCoverage;
use super::load;
use super::measured::Measured;
use super::measured::Timeouts;
use super::sites::{Sites, Source};
use super::space::Space;
use super::steering::{Seen, Steering};
use super::strategy::Started;
use super::switches::{Kind, Pairs, Switch};
use crate::outcome::GeneratedCase;

/// The prefix of the coverage states that stand for a reached assertion.
pub(super) const REACHED: &str = "assertion ";
/// Maximum fraction of runs that are mutations of a run which reached a new assertion.
const VARIED_SHARE_MAX: f64 = 0.3;
/// Maximum number of parent runs (runs to mutate) that a merged search keeps.
const MERGED_PARENTS_MAX: usize = 1_000;
/// This many newly reached functions count as much as one new coverage state.
const FUNCTIONS_IN_BEHAVIOUR: usize = 10;

/// A run that was the first to reach an assertion, and from which further runs are derived.
#[derive(Debug, Serialize, Deserialize)]
struct Parent {
    trial: GeneratedCase,
    /// The weight with which this run is picked for mutation. It is halved each time.
    weight: f64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Corpus {
    pub(super) coverage: Coverage,
    parents: Vec<Parent>,
    pub(super) behaviours: BTreeSet<String>,
    /// Number of test cases that were generated.
    pub(super) trials: u64,

    /// Number of those test cases that had episodes and were no basic runs, and (below) of those with a long outage.
    pub(super) chains: u64,
    pub(super) outages: u64,
    /// The names of the basic runs whose faults have taken effect.
    #[serde(rename = "kinds_tried_alone")]
    pub(super) basics: BTreeSet<String>,
    /// The names of the basic runs that this command has started. The next command retries those without effect.
    #[serde(skip)]
    started_basics: BTreeSet<String>,
    /// How often each of them has failed before its first fault.
    #[serde(skip)]
    failed_basics: BTreeMap<String, u32>,
    pub(super) survey: Survey,
    /// Whether a cluster failed to start with more nodes than the other runs have. Not saved, because the binaries may
    /// change between commands.
    #[serde(skip)]
    pub(super) needs_few_nodes: bool,
    pub(super) pairs: Pairs,
    pub(super) steering: Steering,
    /// The classes of fault that most runs leave out.
    #[serde(skip)]
    pub(super) accepted_triggers: BTreeSet<nemesis::FaultClass>,
    pub(super) measured: Measured,
    #[serde(rename = "reach")]
    pub(super) function_coverage: FunctionCoverage,
    /// The known injection points. Earlier releases stored them in another form, so their searches learn them again.
    #[serde(rename = "windows")]
    pub(super) sites: Sites,
}

impl Corpus {
    /// The start of a search that aims at injection points as often as a long search does.
    pub(super) fn mature() -> Corpus {
        Corpus { chains: MATURE, ..Corpus::default() }
    }

    /// The next basic run in this execution mode; `None` once all have been started.
    pub(super) fn next_basic(&self, space: &Space, world: World) -> Option<Basic> {
        let is_open = |name| !self.basics.contains(&name) && !self.started_basics.contains(&name);
        basics::list(&space.faults(world), space.nodes_max())
            .into_iter()
            .find(|it| is_open(it.name()))
    }

    /// Adds the knowledge of another shard.
    pub(super) fn join(&mut self, other: Corpus) {
        self.coverage.join(other.coverage);
        self.behaviours.extend(other.behaviours);
        self.survey = self.survey.max(other.survey);
        self.basics.extend(other.basics);
        if other.trials > self.trials {
            self.trials = other.trials;
            self.measured = other.measured;
            self.chains = other.chains;
            self.outages = other.outages;
        }
        self.pairs.join(other.pairs);
        self.steering.join(other.steering);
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
        self.chains += u64::from(trial.spec.episodes && started.chain.basic.is_none());
        self.outages += u64::from(started.chain.has_outage);
        self.started_basics.extend(started.chain.basic.map(Basic::name));
        self.survey = started.chain.survey.unwrap_or(self.survey);
        self.pairs.add_planned(&started.freely_chosen_switches());
        for attempt in &started.chain.attempts {
            self.sites.count_try(&attempt.site, attempt.window);
        }
    }

    /// Notes that a run has failed before its first fault, as when its cluster did not start. A basic run is made again.
    pub(super) fn count_early_failure(&mut self, started: &Started) {
        const ATTEMPTS_MAX: u32 = 6;
        let Some(name) = started.chain.basic.map(Basic::name) else { return };
        let failures = self.failed_basics.entry(name.clone()).or_default();
        *failures += 1;
        if *failures < ATTEMPTS_MAX {
            self.started_basics.remove(&name);
        }
    }

    /// Learns from a run: its timings, and its functions and injection points if it was `observed`. A run in which a
    /// node failed gives no injection points, because many would belong to that failure. Returns the amount of new
    /// coverage, counted in coverage states.
    pub(super) fn learn_faults(
        &mut self,
        started: &Started,
        run: &RecordedRun,
        observed: Option<&Observed>,
        space: &Space,
        has_failed_node: bool,
    ) -> usize {
        let trial = &started.trial;
        self.measured.select(Timeouts::of(space, &trial.spec));
        // Slow links, and nodes that are still behind, would distort the times.
        if !started.chain.is_dense {
            self.measured.add_history(run);
        }
        let has_acted = |kind: &&str| {
            run.faults.iter().any(|it| it.kind == *kind && it.outcome == FaultOutcome::Installed)
        };
        let basic = started.chain.basic.filter(|basic| basic.kinds().iter().all(has_acted));
        self.basics.extend(basic.map(Basic::name));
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
        // Windows have a light load, under which the regular sites of a heavy load would stay away.
        let is_heavy = started.switches.contains(&Kind::Load.named(HEAVY_LOAD))
            && !space.has_values_for("rate");
        if trial.spec.episodes && !has_failed_node && !is_heavy {
            let options = space.system_options(&with_setup_of(trial, run).spec);
            let delay = run.faults.iter().map(postponement).max().unwrap_or_default();
            let source = Source {
                length: trial.spec.time_limit + delay,
                failover: self.measured.failover(),
                trial,
                options,
                begun: &begun,
                roles: &run.facts.roles,
                observed,
            };

            new += self.sites.add(&source, &self.function_coverage);
        }
        new
    }

    /// Counts the switches that took effect in a run, and notes the failures that later runs should avoid.
    pub(super) fn learn_switches(
        &mut self,
        started: &Started,
        run: &RecordedRun,
        space: &Space,
        failures: &[Failure],
        tolerated: Vec<Seen>,
        has_installed_snapshot: bool,
    ) {
        let Started { trial, switches, .. } = started;
        // A run that was not drawn by this search has no switches.
        if switches.is_empty() {
            return;
        }
        let begun = BegunStep::all(&trial.all_steps(), &run.faults);
        let shape =
            ClusterShape { nodes: space.nodes(&trial.spec), keep_quorum: trial.spec.keep_quorum };
        let mut had = faults::switches(begun.iter().map(|begun| &begun.step), shape);
        let catch_up = Choice::CatchUp.switch();
        had.extend(
            switches
                .iter()
                .filter(|switch| {
                    !matches!(switch.kind, Kind::Variant | Kind::Fault | Kind::Class)
                        || **switch == catch_up
                })
                .cloned(),
        );
        let seen = failures.iter().map(|failure| {
            let shown = load::shown_operations(space, &trial.spec, &run.events, failure);
            let seen = Seen::new(failure.signature.clone(), shown, &had);
            seen.or_trigger(likely_trigger(failure, &begun))
        });
        // An operation that was refused may still cause a failure.
        self.steering.add_run(&had, &Vec::from_iter(seen.chain(tolerated)));
        // A failure may hide what the other switches have caused.
        if !failures.is_empty() {
            return;
        }
        let mut acted = &(&had & &started.freely_chosen_switches())
            - &load::idle_operations(space, &trial.spec, &run.events);
        // The logs of most systems do not tell.
        if !has_installed_snapshot && self.coverage.has_seen_installation {
            acted.remove(&catch_up);
        }
        self.pairs.add_acted(&acted);
    }

    /// Adds the coverage states of a run of this test case. Returns the number of new ones.
    pub(super) fn learn_behaviour(
        &mut self,
        trial: GeneratedCase,
        behaviour: BTreeSet<String>,
    ) -> usize {
        let new: Vec<String> = behaviour.difference(&self.behaviours).cloned().collect();
        if new.iter().any(|text| text.starts_with(REACHED)) {
            self.parents.push(Parent { trial, weight: 1.0 });
        }
        let count = new.len();
        self.behaviours.extend(new);
        count
    }

    /// Occasionally picks a run to mutate, among those that reached a new assertion and satisfy `fits`.
    pub(super) fn pick_case_to_mutate(
        &mut self,
        fits: impl Fn(&GeneratedCase) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<GeneratedCase> {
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

/// The fault that has most likely caused a failure: the last one of the strongest class in the episode before
/// the failure.
fn likely_trigger(failure: &Failure, begun: &[BegunStep]) -> Option<Switch> {
    let end = failure.span.exact().map_or(Duration::MAX, |span| Duration::from_nanos(span.end));
    let before = || begun.iter().filter(|it| it.time <= end);
    let last = before().max_by_key(|it| it.time)?;
    let episode = before().filter(|it| it.time + it.step.length + EPISODE_GAP > last.time);
    Some(faults::exact(&episode.max_by_key(|it| (it.step.class(), it.time))?.step))
}

/// The test case with the random configuration that its run had, because another seed would choose another one.
pub(super) fn with_setup_of(trial: &GeneratedCase, run: &RecordedRun) -> GeneratedCase {
    let mut trial = trial.clone();
    if let Some(setup) = run.info.setup.as_ref().and_then(|setup| setup.parse().ok()) {
        trial.spec.setup = setup;
    }
    trial
}
