//! An episode, and the faults that a cluster can have in one.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use nemesis::fault::{ClusterShape, Fault, fault_kind};
use nemesis::spec::{FaultSpec, Target};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use runner::run::RunSpec;
use runner::run::prepare::mixed::maintenance_commands;
use runner::scenario::mixed::{EpisodeKind, Mixer};
use runner::scenario::{self, Setting, Step};
use tracer::events::Kind;
use tracer::triggers::{Effect, Scope, Trigger};

use super::faults::{COMMAND, Choice, exact};
use super::{Attempt, Purpose, ScheduleInputs};
use crate::search::measured::FAILOVER_MIN;
use crate::search::sites::Sites;
use crate::search::switches::Switches;

/// Minimum length of a shortened step. A shorter one has hardly any effect.
const STEP_MIN: Duration = Duration::from_millis(100);

/// The length of a short crash, and the gap between two faults that follow each other closely.
pub(super) const MOMENT: Duration = Duration::from_millis(300);
/// Maximum time between the crash of a leader and the end of its episode, in milliseconds.
const LEADER_EARLIER_MAX: u64 = 900;

/// A group of faults that overlap or follow each other closely. Times count from the start of the episode.
#[derive(Debug, Default)]
pub(super) struct Episode {
    pub(super) steps: Vec<Step>,
    /// The time by which the awaited events have probably occurred, and all faults are healed.
    pub(super) length: Duration,
    pub(super) attempts: Vec<Attempt>,
    pub(super) is_catch_up: bool,
}

impl Episode {
    pub(super) fn from_steps(steps: Vec<Step>) -> Episode {
        let length = steps.iter().map(Step::end).max().unwrap_or_default();
        Episode { length, steps, ..Episode::default() }
    }

    pub(super) fn from_step(step: Step) -> Episode {
        Episode { length: step.end(), steps: vec![step], ..Episode::default() }
    }

    /// Adds a step that is expected to begin at `start`, which is later than its `at` if it waits for an event.
    pub(super) fn add(&mut self, step: Step, start: Duration) {
        self.length = self.length.max(start.max(step.at) + step.length);
        self.steps.push(step);
    }

    /// Adds a short crash of the leader or of all nodes, around the time at which the episode's faults heal.
    pub(super) fn end_with_crash(&mut self, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) {
        let Some(kind) = cluster.crash_of_all(rng) else { return };
        let (variant, at) = match rng.random_bool(0.6) {
            true => ("all", self.length + random_millis(rng, 0..=400)),
            false => {
                ("leader", self.length.saturating_sub(random_millis(rng, 0..=LEADER_EARLIER_MAX)))
            }
        };
        self.add(step(at, MOMENT, kind, variant), at);
    }

    /// Shortens the episode to at most `time`. A step of which too little is left gets the length zero.
    pub(super) fn shortened_to(mut self, time: Duration) -> Episode {
        self.length = self.length.min(time);
        self.each_step(|step| {
            let left = time.saturating_sub(step.at);
            if left < step.length {
                step.length = if left < STEP_MIN { Duration::ZERO } else { left };
            }
        });
        self
    }

    /// Sorts the steps, and drops those that have no length or that conflict with earlier steps.
    pub(super) fn retain_possible_steps(mut self, cluster: &Cluster<'_>) -> Episode {
        let setting = Setting { cluster: cluster.shape, time_limit: Duration::MAX, seed: 0 };
        self.steps = scenario::possible(self.steps, &setting, |step| cluster.allows(step));
        self.attempts.retain(|attempt| self.steps.contains(&attempt.step));
        self
    }

    pub(super) fn moved_by(mut self, time: Duration) -> Episode {
        self.each_step(|step| step.at += time);
        self
    }

    fn each_step(&mut self, change: impl Fn(&mut Step)) {
        let of_attempts = self.attempts.iter_mut().map(|attempt| &mut attempt.step);
        self.steps.iter_mut().chain(of_attempts).for_each(change);
    }
}

/// The cluster of a run, and the faults that may be injected into it.
pub(super) struct Cluster<'a> {
    pub(super) shape: ClusterShape,
    pub(super) is_simulated: bool,
    pub(super) usable: &'a [&'static str],
    /// The names of the `[[fault]]`s that may be injected.
    pub(super) commands: Vec<String>,
    /// Those of the commands that need no heal.
    maintenance: Vec<String>,
    /// The usable kinds of fault, without `hold` if the run has no storms.
    mixable: Vec<&'static str>,
    pub(super) failover: Duration,
    has_syncs: bool,
    left_out: &'a Switches,
}

impl<'a> Cluster<'a> {
    pub(super) fn new(outline: &ScheduleInputs<'a>, spec: &RunSpec) -> Cluster<'a> {
        let ScheduleInputs { space, usable, failover, chooser, sites, .. } = *outline;
        let commands = space.adapter_file.own_faults().iter().filter(|fault| {
            usable.contains(&COMMAND) && (!spec.is_simulated() || fault.is_drawn_simulated())
        });
        let avoids_storms =
            !chooser.allows(&exact(&step(Duration::ZERO, MOMENT, "hold", "storm, 1s")));
        let has_storms = matches!(outline.purpose, Purpose::Mixed(it) if it.mix.kinds.contains(&EpisodeKind::Storm))
            && !avoids_storms;
        Cluster {
            maintenance: maintenance_commands(&space.adapter_file, spec.is_simulated()),
            mixable: usable.iter().copied().filter(|kind| has_storms || *kind != "hold").collect(),
            shape: ClusterShape { nodes: space.nodes(spec), keep_quorum: spec.keep_quorum },
            is_simulated: spec.is_simulated(),
            usable,
            commands: commands.map(|fault| fault.name.clone()).collect(),
            failover,
            has_syncs: sites.is_none_or(Sites::has_busy_sync),
            left_out: chooser.left_out,
        }
    }

    /// The source of the episodes of a mixed run.
    pub(super) fn mixer(&self) -> Mixer<'_> {
        Mixer {
            cluster: self.shape,
            failover: self.failover,
            faults: &self.mixable,
            commands: &self.maintenance,
            is_simulated: self.is_simulated,
            has_syncs: self.has_syncs,
        }
    }

    /// Scales a length that outlasts the quickest failover to this system's failover time. Shorter lengths stay as they
    /// are.
    pub(super) fn past_failover(&self, length: Duration) -> Duration {
        if length > FAILOVER_MIN { length - FAILOVER_MIN + self.failover } else { length }
    }

    /// Whether events of this kind occur regularly in this cluster.
    pub(super) fn has_events(&self, kind: Kind) -> bool {
        match kind {
            Kind::Sync => self.has_syncs,
            Kind::Message => self.shape.nodes > 1,
            _ => true,
        }
    }

    pub(super) fn has(&self, kind: &str) -> bool {
        self.usable.contains(&kind) && !self.variants(kind).is_empty()
    }

    /// Whether the run may have this step.
    pub(super) fn allows(&self, step: &Step) -> bool {
        let switches = Choice::of(step, self.shape).map(|choice| choice.switch());
        self.has(step.kind())
            && !switches.iter().chain([&exact(step)]).any(|it| self.left_out.contains(it))
    }

    pub(super) fn variants(&self, kind: &str) -> Vec<Arc<dyn Fault>> {
        let kind = fault_kind(kind).ok().filter(|kind| kind.nodes_min <= self.shape.nodes);
        kind.map_or_default(|kind| nemesis::faults::step_variants(kind, self.shape))
    }

    /// Picks a kind of crash that may hit all nodes at once. `None` if there is none.
    pub(super) fn crash_of_all(&self, rng: &mut ChaCha8Rng) -> Option<&'static str> {
        let mut kinds = vec!["kill", "power-loss"];
        kinds.retain(|kind| self.has(kind) && !self.shape.keep_quorum);
        kinds.choose(rng).copied()
    }

    /// A step that waits for an event from the time `at` on. `None` if this cluster does not allow the step.
    pub(super) fn step_at_event(
        &self,
        effect: Effect,
        trigger: &Trigger,
        at: Duration,
        length: Duration,
    ) -> Option<Step> {
        let kind = nemesis::faults::kind_of(effect);
        let fault = FaultSpec::new(kind, Target::Event(trigger.clone()));
        let takes_quorum = matches!(trigger.scope, Scope::All | Scope::Majority | Scope::Others);
        let is_possible = self.is_simulated
            && self.has(kind.name)
            && !(takes_quorum && self.shape.keep_quorum)
            && fault.resolve_fault(self.shape, 0).is_ok();
        is_possible.then_some(Step { at, length, fault, seed: None })
    }
}

pub(super) fn step(at: Duration, length: Duration, fault: &str, variant: &str) -> Step {
    let fault = FaultSpec::named(fault, Some(variant)).expect("the search names only known faults");
    Step { at, length, fault, seed: None }
}

pub(super) fn random_millis(rng: &mut ChaCha8Rng, range: RangeInclusive<u64>) -> Duration {
    Duration::from_millis(rng.random_range(range))
}

/// Adjusts the trigger of a power loss, so that it usually fires before a sync, when data can be lost, and tears
/// writes.
pub(super) fn for_power_loss(trigger: &mut Trigger, rng: &mut ChaCha8Rng) {
    trigger.is_after &= trigger.kind != Kind::Sync || rng.random_bool(0.3);
    trigger.is_torn = rng.random_bool(0.7);
}
