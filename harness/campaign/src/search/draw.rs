//! Generates one run of a search at random: its purpose, and then its workloads, settings, load and faults. Pure.

use std::time::Duration;

use nemesis::FaultClass;
use nemesis::fault::ClusterShape;
use platform::disk::DiskModel;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use runner::run::spec::{Ending, FinalReads, SpareClients};
use runner::run::{RunSpec, World, combined};
use runner::scenario::Step;
use systems::ReadMode;

use super::basics::{self, Basic};
use super::chain::faults::{self, Choice};
use super::chain::{self, Purpose, ScheduleInputs};
use super::corpus::Corpus;
use super::load;
use super::measured::SLOW_FACTOR;
use super::plan::{Plan, Technique};
use super::sites::{Sites, Window};
use super::storms::{self, RATE_MIN};
use super::strategy::Started;
use super::switches::{Chooser, Kind, Offer, Switch, Switches};
use crate::outcome::GeneratedCase;

/// Maximum number of switches that a run leaves out, or tries to leave out, because of known failures.
const LEFT_OUT_MAX: usize = 24;
/// The share of the runs that leave out the trigger of an accepted finding.
const WITHOUT_TRIGGER: f64 = 0.75;
/// Maximum number of workloads in a run, and (below) in a run that targets injection points.
const WORKLOADS_MAX: usize = 4;
const LEAN_WORKLOADS: usize = 2;
/// One in this many runs has a long outage, beginning with the third run.
const OUTAGE_EVERY: u64 = 10;
const FIRST_OUTAGE: u64 = 2;
/// The lengths of the long outages in seconds, used in rotation. They outlast timeouts of 10, 15, 30 and 60 s.
const OUTAGES: [u64; 6] = [18, 35, 13, 18, 13, 65];
/// One in this many runs tests a failover limit, beginning with the second run. Below: its number of faults.
const MINORITY_EVERY: u64 = 4;
const MINORITY_FAULTS: u32 = 5;
/// Maximum number of client processes for a run with extra clients. Starting more would take most of its CPU time.
const SPARED_PROCESSES_MAX: usize = 5;
/// The operation timeout of a run with many client processes. It outlasts most faults, because each timeout starts a
/// new process.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(6);

/// The time between two samples of the roles in the first simulated runs, which measure the failover for storms.
const FINE_ROLE_INTERVAL: Duration = Duration::from_millis(60);

pub(super) const HEAVY_LOAD: &str = "heavy";

/// The planned size of a run.
#[derive(Debug, Clone, Copy)]
struct Size {
    length: Duration,
    /// Number of operations on three nodes. A simulated operation takes about 3 ms of CPU time, and a real one half of
    /// that.
    operations: f64,
    is_heavy: bool,
}

/// A light load makes faults cheap. Only under a heavy load do queues fill and readers fall behind.
const LIGHT: Size = Size { length: Duration::from_secs(16), operations: 600.0, is_heavy: false };
const SHORT: Size = Size { length: Duration::from_secs(8), operations: 300.0, is_heavy: false };
const TINY: Size = Size { length: Duration::from_secs(5), operations: 200.0, is_heavy: false };
const HEAVY: Size = Size { length: Duration::from_secs(6), operations: 1_500.0, is_heavy: true };
const REAL: Size = Size { length: Duration::from_secs(14), operations: 5_000.0, is_heavy: true };

impl Size {
    fn offer(self, weight: f64) -> Offer<Size> {
        Offer {
            value: self,
            switch: Kind::Load.named(if self.is_heavy { HEAVY_LOAD } else { "light" }),
            weight,
        }
    }
}

/// The inputs for generating a run.
pub(super) struct Draw<'a> {
    pub(super) plan: &'a Plan,
    pub(super) corpus: &'a Corpus,
    pub(super) world: World,
    /// An earlier run from which the new run takes its options, workloads and kinds of fault.
    pub(super) parent: Option<&'a GeneratedCase>,
    /// A workload that has had no conclusive run yet. It gets a short run of its own.
    pub(super) unjudged: Option<&'a str>,
    /// The longest run that fits into the budget.
    pub(super) length_max: Duration,
}

impl<'a> Draw<'a> {
    /// Generates a run. If it would probably end in a known failure, it is generated again with the same random
    /// numbers, but without one of the switches suspected of causing that failure.
    pub(super) fn run(&self, rng: &mut ChaCha8Rng) -> Started {
        let avoided = self.corpus.steering.switch_sets_to_avoid(rng);
        let purpose = self.purpose(rng);
        let numbers: u64 = rng.random();
        let without = |left_out: &Switches| {
            self.without(purpose, left_out, &mut rand::SeedableRng::seed_from_u64(numbers))
        };
        let mut left_out = Switches::new();
        let mut tried = Switches::new();
        let mut started = without(&left_out);
        if matches!(purpose, Purpose::Basic(_)) {
            return started;
        }
        for trigger in self.accepted_triggers(rng) {
            let other = without(&(&left_out | &trigger));
            if other.trial.spec.episodes == started.trial.spec.episodes {
                started = other;
                left_out.extend(trigger);
            }
        }
        while tried.len() < LEFT_OUT_MAX {
            let risks = avoided.iter().filter(|suspects| suspects.is_subset(&started.switches));
            let mut suspects: Vec<&Switch> =
                risks.flat_map(|suspects| suspects.difference(&tried)).collect();
            // Only a documented failure is avoided by its class, which is then its whole trigger.
            suspects.retain(|it| {
                it.kind != Kind::Class
                    || avoided
                        .iter()
                        .any(|own| own.contains(*it) && own.iter().all(|it| it.kind == Kind::Class))
            });
            suspects.shuffle(rng);
            let Some(suspect) = suspects.into_iter().min_by_key(|switch| switch.kind).cloned()
            else {
                break;
            };
            left_out.insert(suspect.clone());
            let other = without(&left_out);
            let has_faults = other.trial.spec.episodes == started.trial.spec.episodes;
            if has_faults && !other.switches.contains(&suspect) {
                started = other;
            } else {
                left_out.remove(&suspect);
            }
            tried.insert(suspect);
        }
        started
    }

    /// The faults of each accepted trigger that this run should leave out.
    fn accepted_triggers(&self, rng: &mut ChaCha8Rng) -> Vec<Switches> {
        let kinds = self.plan.space.faults(self.world);
        let switches = |class: &FaultClass| {
            let own = kinds.iter().filter(|kind| FaultClass::of(kind) == Some(*class));
            own.map(|kind| Choice::Plain(kind).switch()).collect()
        };
        let classes = self.corpus.accepted_triggers.iter();
        let mut all =
            Vec::from_iter(classes.filter(|_| rng.random_bool(WITHOUT_TRIGGER)).map(switches));
        all.shuffle(rng);
        all
    }

    fn without(&self, purpose: Purpose<'_>, left_out: &Switches, rng: &mut ChaCha8Rng) -> Started {
        let Draw { plan, corpus, world, parent, .. } = *self;
        let space = &plan.space;
        let mut chooser = Chooser { pairs: &corpus.pairs, left_out, chosen: Switches::new() };
        let mut trial = parent.cloned().unwrap_or_else(|| self.trial(purpose, &mut chooser, rng));
        chooser.chosen = &load::switches(space, &trial.spec) | &space.switches(&trial.spec);

        let mut usable = space.faults_of_run(&trial.spec);
        usable.retain(|kind| {
            corpus.coverage.is_usable(kind)
                && faults::classes(kind)
                    .chain([Choice::Plain(kind).switch()])
                    .all(|switch| chooser.allows(&switch))
                && parent.is_none_or(|parent| parent.kinds().contains(kind))
        });
        match purpose {
            Purpose::Basic(basic) if usable.contains(&basic.kind()) => usable = vec![basic.kind()],
            Purpose::Storm if !plan.has(Technique::Restarts) => {
                usable.retain(|kind| FaultClass::of(kind) == Some(FaultClass::Outage));
            }
            // Few systems claim to survive damaged files, so they wait for their basic run, which is the last.
            _ if self.next_basic(&basics::FURTHER).is_some() => {
                usable.retain(|kind| FaultClass::of(kind) != Some(FaultClass::DamagedFile));
            }
            _ => {}
        }
        let sizes = match purpose {
            Purpose::Basic(_) if world == World::Sealed => vec![TINY.offer(1.0)],
            Purpose::Basic(_) => vec![SHORT.offer(1.0)],
            _ if self.has_costly_clients() => vec![SHORT.offer(1.0)],
            // Client programs make a heavy load cost about as much as in a simulated run.
            _ if world == World::Real && space.has_client_program() => {
                vec![LIGHT.offer(3.0), REAL.offer(1.0)]
            }
            _ if world == World::Real => vec![REAL.offer(1.0)],
            Purpose::Broad => vec![LIGHT.offer(2.0), HEAVY.offer(1.0)],
            _ => vec![LIGHT.offer(1.0)],
        };
        let size = chooser.take(&sizes, rng).unwrap_or(LIGHT);
        let failover = match (purpose, corpus.measured.timed_failover()) {
            (Purpose::Storm, Some(timed)) => timed,
            _ if space.nodes(&trial.spec) > 1 => corpus.measured.failover(),
            _ => super::measured::FAILOVER_MIN,
        };
        let start = if world == World::Real { corpus.measured.start() } else { Duration::ZERO };
        let length = match purpose {
            Purpose::Storm => storms::storm_duration(failover),
            Purpose::Minority(limit) => chain::minority::length(limit) * MINORITY_FAULTS,
            _ => size.length.max((failover + start) * SLOW_FACTOR),
        };
        if parent.is_none() {
            let outage =
                if let Purpose::Outage(outage) = purpose { outage } else { Duration::ZERO };
            self.set_load(&mut trial.spec, Size { length: length.max(outage), ..size });
            self.add_exposures(&mut trial.spec, &usable, &chooser, rng);
        }
        match purpose {
            Purpose::Storm => {
                let has_backlog = plan.has(Technique::Backlog) && rng.random_ratio(1, 6);
                storms::set_load(&mut trial.spec, space, &corpus.measured, has_backlog);
            }
            Purpose::Basic(_) => {
                trial.spec.ending = Ending::None;
                let times_failover =
                    matches!(purpose, Purpose::Basic(Basic::OneKind("partition" | "pause")));
                trial.spec.role_interval =
                    (times_failover && world == World::Sealed).then_some(FINE_ROLE_INTERVAL);
            }
            // Only steady operations prove an outage.
            Purpose::Minority(_) => {
                trial.spec.bursts = false;
                trial.spec.spares = SpareClients::Auto;
            }
            _ => {}
        }
        trial.remove_unfit_choices(space);

        let outline = ScheduleInputs {
            space,
            purpose,
            chooser: &chooser,
            usable: &usable,
            sites: self.sites(),
            failover,
            length: if plan.has(Technique::Episodes) { length } else { Duration::ZERO },
            length_max: self.length_max,
            upgrades: plan.common.upgrade_to.is_some(),
        };
        let mut chain = chain::draw(&mut trial, &outline, rng);
        if chain.is_storm {
            storms::drop_unused_disks(&mut trial, space);
        }
        let is_crash = |step: &Step| step.class() >= Some(FaultClass::Restart);
        let techniques = [
            (Technique::Workloads, combined::workload_names(&trial.spec.workload).count() > 1),
            (Technique::Storms, chain.is_storm),
            (Technique::Restarts, chain.is_storm && trial.spec.steps.iter().any(is_crash)),
            (Technique::Backlog, chain.is_storm && trial.spec.concurrency > 0),
            (Technique::Windows, !chain.attempts.is_empty()),
            (Technique::FiveNodes, chain.is_storm && space.nodes(&trial.spec) > 3),
        ];
        chain
            .techniques
            .extend(techniques.iter().filter_map(|(it, is_used)| is_used.then_some(*it)));
        if !space.has_values_for("recovery-limit") {
            trial.spec.recovery_limit = self.recovery_limit(&trial.spec);
            trial.spec.election_limit =
                self.corpus.measured.election_limit(trial.spec.recovery_limit);
        }
        let shape =
            ClusterShape { nodes: space.nodes(&trial.spec), keep_quorum: trial.spec.keep_quorum };
        let mut switches = &chooser.chosen | &faults::switches(trial.all_steps().iter(), shape);
        switches.extend(chain.has_catch_up.then(|| Choice::CatchUp.switch()));
        let is_aimed = matches!(
            purpose,
            Purpose::Survey(_) | Purpose::Windows(_) | Purpose::CatchUp | Purpose::Storm
        );
        Started { trial, chain, switches, is_aimed, ..Started::default() }
    }

    /// Whether each client is a process that takes long to start. Runs then have as few clients as
    /// possible, because otherwise their starts would take most of the budget.
    fn has_costly_clients(&self) -> bool {
        self.plan.space.adapter_file.has_process_per_client() && self.corpus.measured.is_costly()
    }

    /// The recovery limit for a run. TCP and many systems use exponential backoff, so after an outage of 65 s the next
    /// retry can be 65 s away, and the recovery begins only then.
    fn recovery_limit(&self, spec: &RunSpec) -> Duration {
        let longest_fault = spec.steps.iter().map(|step| step.length).max().unwrap_or_default();
        let after_backoff = Duration::from_secs((longest_fault * 2).as_secs());
        spec.recovery_limit.max(self.corpus.measured.recovery_limit()).max(after_backoff)
    }

    /// The first of these basic runs that is still missing, unless this run has another task.
    fn next_basic(&self, runs: &[&[Basic]]) -> Option<Basic> {
        let is_free = self.unjudged.is_none() && self.parent.is_none();
        basics::next(runs, &self.plan.space.faults(self.world), &self.corpus.basics)
            .filter(|_| is_free)
    }

    fn sites(&self) -> Option<&'a Sites> {
        let has_windows = self.world == World::Sealed && self.plan.has(Technique::Windows);
        has_windows.then_some(&self.corpus.sites)
    }

    /// Picks the run's purpose. Of the simulated runs without an election storm, about half target injection points,
    /// and a fifth make nodes catch up.
    fn purpose(&self, rng: &mut ChaCha8Rng) -> Purpose<'a> {
        let corpus = self.corpus;
        let outage = Duration::from_secs(OUTAGES[corpus.outages as usize % OUTAGES.len()]);
        let measures_failover = self.plan.space.adapter_file.has_failover()
            && corpus.measured.lacks_failover()
            && corpus.outages < 2;
        let is_outage_due =
            measures_failover || corpus.chains >= FIRST_OUTAGE + corpus.outages * OUTAGE_EVERY;
        let is_storm_due = self.world == World::Sealed
            && self.parent.is_none()
            && self.plan.has(Technique::Storms)
            && self.plan.space.faults(self.world).contains(&"hold")
            // The short timeouts of a storm replace its client processes all the time.
            && !self.has_costly_clients()
            && corpus.storms.are_due(&corpus.measured);
        let mut limits = self.plan.space.failover_limits.iter().cycle();
        let limit = limits.nth((corpus.chains / MINORITY_EVERY) as usize).filter(|limit| {
            corpus.chains % MINORITY_EVERY == 1 && chain::minority::length(limit) < self.length_max
        });
        if let Some(limit) = limit.filter(|_| self.unjudged.is_none()) {
            return Purpose::Minority(limit);
        }
        if let Some(basic) = self.next_basic(&basics::FIRST) {
            return Purpose::Basic(basic);
        }
        match self.sites().filter(|_| self.parent.is_none()) {
            _ if self.unjudged.is_some() => Purpose::Verdict,
            _ if is_storm_due && rng.random_ratio(5, 6) => Purpose::Storm,
            _ if is_outage_due && outage < self.length_max => {
                Purpose::Outage(outage.max(corpus.measured.failover() * 3 / 2))
            }
            _ if let Some(basic) = self.next_basic(&basics::FURTHER) => Purpose::Basic(basic),
            Some(_) if !corpus.survey.is_complete => Purpose::Survey(corpus.survey.episodes),
            Some(_) if self.plan.space.nodes_max() >= 3 && rng.random_ratio(1, 5) => {
                Purpose::CatchUp
            }
            Some(sites) if rng.random_ratio(2, 3) => sites
                .pick_targeted_fault(&Window::ALL, |_, _| true, rng)
                .map_or(Purpose::Broad, Purpose::Windows),
            _ => Purpose::Broad,
        }
    }

    /// Picks the workloads, options and settings of the run.
    fn trial(
        &self,
        purpose: Purpose<'_>,
        chooser: &mut Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) -> GeneratedCase {
        let Draw { plan, corpus, world, .. } = *self;
        let space = &plan.space;
        let mut wanted = load::Wanted {
            space,
            steering: &corpus.steering,
            needed: Vec::from_iter(self.unjudged),
            count_max: match purpose {
                _ if self.unjudged.is_some() || !plan.has(Technique::Workloads) => 1,
                Purpose::Basic(_) => 1,
                _ if self.has_costly_clients() => 1,
                // Only the clients of a single workload are few enough to have spares.
                Purpose::Broad | Purpose::Storm
                    if space.adapter_file.has_process_per_client() && rng.random_ratio(1, 5) =>
                {
                    1
                }
                Purpose::Survey(_)
                | Purpose::Windows(_)
                | Purpose::Storm
                | Purpose::Minority(_) => LEAN_WORKLOADS,
                _ => WORKLOADS_MAX,
            },
        };
        match purpose {
            Purpose::Windows(first) => wanted.needed.extend(first.cause.needed_workloads()),
            Purpose::Basic(Basic::AllNodes(_)) => wanted.needed.extend(load::collection(space)),
            _ => {}
        }
        chooser
            .chosen
            .extend(matches!(purpose, Purpose::CatchUp).then(|| Choice::CatchUp.switch()));
        let mut spec = wanted.choose(RunSpec::default().world(world).faults("none"), chooser, rng);
        // More keys mean more clients on the node that catches up, but processes are costly.
        let has_few_clients = match space.adapter_file.has_process_per_client() {
            true => rng.random_ratio(7, 8) || self.has_costly_clients(),
            false if matches!(purpose, Purpose::Storm) => true,
            false => rng.random_ratio(1, 3) && !matches!(purpose, Purpose::CatchUp),
        };
        spec.keys = if has_few_clients { 1 } else { 3 };
        spec.vary_load = rng.random_ratio(1, 3)
            && plan.has(Technique::Workloads)
            && !matches!(purpose, Purpose::Basic(_) | Purpose::Survey(_) | Purpose::Verdict);
        let local_reads = &space.adapter_file.hunt().local_reads;
        if combined::workload_names(&spec.workload)
            .any(|part| local_reads.iter().any(|name| name == part))
        {
            spec.read_mode = ReadMode::Local;
        }
        if world == World::Sealed && space.faults(world).contains(&"power-loss") {
            // With disks that can fail, a triggered fault can take the power.
            spec.disk_model = Some(DiskModel::Ext4);
        }

        let trial = GeneratedCase::from_spec(space.choose(&spec, chooser, rng), space);
        let options = match purpose {
            Purpose::Basic(_) | Purpose::Survey(_) | Purpose::CatchUp => space.first_options(),
            Purpose::Windows(first) => first.cause.options.clone(),
            Purpose::Storm
                if plan.has(Technique::FiveNodes)
                    && !corpus.storms.needs_few_nodes
                    && corpus.trials.is_multiple_of(3) =>
            {
                return space.with_most_nodes(trial);
            }
            Purpose::Storm if rng.random() => space.first_options(),
            Purpose::Outage(_) | Purpose::Storm | Purpose::Minority(_) => Default::default(),
            Purpose::Broad | Purpose::Verdict => return trial,
        };
        space.with_options(space.with_fewest_nodes(trial), &options)
    }

    /// Sets the load. The rate option applies to each workload, so the total rate is divided between the workloads.
    fn set_load(&self, spec: &mut RunSpec, size: Size) {
        let space = &self.plan.space;
        let workloads = load::workloads_of(space, spec);
        let count = workloads.len().max(1) as f64;
        spec.bursts = !size.is_heavy && spec.is_simulated() && self.plan.has(Technique::Workloads);
        let clients = workloads.iter().map(|workload| workload.clients_per_key).sum::<usize>()
            * usize::from(spec.keys);
        let has_many =
            space.adapter_file.has_process_per_client() && clients > SPARED_PROCESSES_MAX;
        if has_many || self.has_costly_clients() {
            spec.spares = SpareClients::None;
            if !space.has_values_for("operation-timeout") && !space.has_values_for("recovery-limit")
            {
                spec.operation_timeout = PROCESS_TIMEOUT;
            }
        }
        if space.has_values_for("rate") {
            spec.rate = if count > 1.0 { (spec.rate / count).ceil() } else { spec.rate };
            return;
        }
        // The clients cost about as much as a node.
        let cost = f64::from(space.nodes(spec) + 1) / 4.0;
        let wanted = size.operations / cost / size.length.as_secs_f64();
        let served = self.corpus.measured.rate_of_client().map(|rate| rate * clients as f64);
        // A cluster needs spare capacity to catch up.
        let whole = served.map_or(wanted, |served| wanted.min(served / 2.0)).max(RATE_MIN);
        let capacity = self.corpus.measured.capacity(self.world).unwrap_or(f64::MAX);
        spec.rate = (whole.min(capacity / 2.0) / count).ceil();
    }

    /// Picks options that expose hidden damage, such as replica comparisons, a final crash and extra final reads.
    fn add_exposures(
        &self,
        spec: &mut RunSpec,
        usable: &[&str],
        chooser: &Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) {
        spec.compare_every = Some(Duration::from_millis(if rng.random() { 500 } else { 2_000 }));
        if self.unjudged.is_some() {
            return;
        }
        let may_hit_all = |kind| {
            usable.contains(&kind) && chooser.allows(&Kind::Variant.named(format!("{kind} all")))
        };
        let endings = [
            may_hit_all("kill").then_some(Ending::Restart),
            may_hit_all("power-loss").then_some(Ending::PowerLoss),
        ];
        let endings = Vec::from_iter(endings.into_iter().flatten());
        spec.ending = endings.choose(rng).copied().filter(|_| rng.random()).unwrap_or(Ending::None);
        // These reads can take more operations than the rest of the run.
        if rng.random_ratio(1, 8) && usable.contains(&"transfer") {
            spec.final_reads = FinalReads::EachLeader;
        }
        spec.read_only_nodes = rng.random_ratio(1, 4).into();
    }
}
