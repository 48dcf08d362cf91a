//! Generates one run of a search at random: its purpose, and then its workloads, settings, load and faults. Pure.

use std::time::Duration;

use nemesis::FaultClass;
use nemesis::fault::ClusterShape;
use platform::disk::DiskModel;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use report::metrics::Limit;
use runner::run::spec::{Ending, FinalReads, SpareClients};
use runner::run::{RunSpec, World, combined};
use runner::scenario::Step;
use runner::scenario::mixed::EpisodeKind;
use systems::ReadMode;

use super::basics::Basic;
use super::chain::faults::{self, Choice};
use super::chain::{self, Purpose, ScheduleInputs};
use super::corpus::Corpus;
use super::load;
use super::measured::SLOW_FACTOR;
use super::mixed::{self, Mixed, RATE_MIN};
use super::plan::{Plan, Technique};
use super::sites::{Sites, Window};
use super::space::Space;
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
/// After the basics, nearly all runs are dense mixed runs, which find bugs soonest. Other runs grow to their full
/// shares within this many runs.
pub(super) const MATURE: u64 = 32;
/// The full share of the simulated runs that target injection points, and (below) of the others that are broad.
const AIMED_SHARE: f64 = 0.45;
const BROAD_SHARE: f64 = 0.45;
/// One in this many runs after the basics has a long outage. Below: the number of runs before the first one.
const OUTAGE_EVERY: u64 = 10;
const FIRST_OUTAGE: u64 = 11;
/// The lengths of the long outages in seconds, used in rotation. They outlast timeouts of 10, 15, 30 and 60 s.
const OUTAGES: [u64; 6] = [18, 35, 13, 18, 13, 65];
/// One in this many runs after the basics tests a failover limit, beginning with the first. Below: its number of faults.
const MINORITY_EVERY: u64 = 6;
const MINORITY_FAULTS: u32 = 5;
/// Maximum number of client processes for a run with extra clients. Starting more would take most of its CPU time.
const SPARED_PROCESSES_MAX: usize = 5;
/// The operation timeout of a run with many client processes. It outlasts most faults, because each timeout starts a
/// new process.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(6);

/// The time between two samples of the roles in the first simulated runs, which measure the failover for dense runs.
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

/// The failover limit that the next run after the basics is to test, if any.
pub(super) fn due_failover_limit<'a>(space: &'a Space, corpus: &Corpus) -> Option<&'a Limit> {
    let limit = space.failover_limits.iter().cycle().nth((corpus.chains / MINORITY_EVERY) as usize);
    limit.filter(|_| corpus.chains.is_multiple_of(MINORITY_EVERY))
}

impl<'a> Draw<'a> {
    /// Generates a run. If it would probably end in a known failure, it is generated again with the same random
    /// numbers, but without one of the switches suspected of causing that failure.
    pub(super) fn run(&self, rng: &mut ChaCha8Rng) -> Started {
        let avoided = self.corpus.steering.switch_sets_to_avoid(rng);
        let mixed = Mixed::draw(
            self.plan,
            self.world,
            &self.corpus.measured,
            self.is_dense(rng),
            self.corpus.chains,
            rng,
        );
        let purpose = self.purpose(&mixed, rng);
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
        let dense = match purpose {
            Purpose::Mixed(mixed) if mixed.is_dense => Some(mixed),
            _ => None,
        };
        match purpose {
            Purpose::Basic(basic) if basic.kinds().iter().all(|kind| usable.contains(kind)) => {
                usable = basic.kinds();
            }
            // Few systems claim to survive damaged files, so they wait for their basic run, which is the last.
            _ if corpus.next_basic(space, world).is_some() => {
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
            Purpose::Mixed(_) if dense.is_none() => vec![LIGHT.offer(2.0), HEAVY.offer(1.0)],
            _ => vec![LIGHT.offer(1.0)],
        };
        let size = chooser.take(&sizes, rng).unwrap_or(LIGHT);
        let failover = match (dense, corpus.measured.timed_failover()) {
            (Some(_), Some(timed)) => timed,
            _ if space.nodes(&trial.spec) > 1 => corpus.measured.failover(),
            _ => super::measured::FAILOVER_MIN,
        };
        let start = if world == World::Real { corpus.measured.start() } else { Duration::ZERO };
        let length = match purpose {
            Purpose::Mixed(mixed) if mixed.is_dense => mixed.length(failover),
            Purpose::Minority(limit) => chain::minority::length(limit) * MINORITY_FAULTS,
            _ => size.length.max((failover + start) * SLOW_FACTOR),
        };
        if parent.is_none() {
            let outage =
                if let Purpose::Outage(outage) = purpose { outage } else { Duration::ZERO };
            self.set_load(&mut trial.spec, Size { length: length.max(outage), ..size });
            self.add_exposures(&mut trial.spec, dense, &usable, &chooser, rng);
        }
        match purpose {
            Purpose::Mixed(mixed) if mixed.is_dense => {
                mixed.set_load(&mut trial.spec, space, &corpus.measured, failover);
            }
            Purpose::Basic(_) => {
                trial.spec.ending = Ending::None;
                let times_failover =
                    matches!(purpose, Purpose::Basic(Basic::Outage("partition" | "pause")));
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
        if chain.is_dense {
            mixed::drop_unused_disks(&mut trial, space);
        }
        let storms = || trial.spec.steps.iter().filter(|step| step.fault.storm().is_some());
        let has_storm = storms().next().is_some();
        let is_crash = |step: &Step| step.class() >= Some(FaultClass::Restart);
        let techniques = [
            (Technique::Workloads, combined::workload_names(&trial.spec.workload).count() > 1),
            (Technique::Storms, has_storm),
            (Technique::Restarts, storms().any(is_crash)),
            (Technique::Backlog, has_storm && trial.spec.concurrency > 0),
            (Technique::Windows, !chain.attempts.is_empty()),
            (Technique::FiveNodes, has_storm && space.nodes(&trial.spec) > 3),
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
        let is_aimed = match purpose {
            Purpose::Mixed(mixed) => mixed.is_dense || mixed.has_smallest_limits,
            _ => matches!(purpose, Purpose::Survey(_) | Purpose::Windows(_)),
        };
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

    fn sites(&self) -> Option<&'a Sites> {
        let has_windows = self.world == World::Sealed && self.plan.has(Technique::Windows);
        has_windows.then_some(&self.corpus.sites)
    }

    fn can_be_dense(&self) -> bool {
        self.world == World::Sealed
            && self.parent.is_none()
            && self.corpus.measured.failover() <= mixed::FAILOVER_MAX
            // The short timeouts of a dense run replace its client processes all the time.
            && !self.has_costly_clients()
    }

    /// The part of their full shares that runs other than dense ones get by now.
    fn maturity(&self) -> f64 {
        if self.can_be_dense() {
            (self.corpus.chains as f64 / MATURE as f64).min(1.0).powi(2)
        } else {
            1.0
        }
    }

    fn is_dense(&self, rng: &mut ChaCha8Rng) -> bool {
        let Draw { plan: Plan { space, .. }, corpus, .. } = *self;
        // The search cannot pass without the faults that its command names, and dense runs lack most kinds. The runs
        // with even numbers are left to storms.
        let is_untried = |kind| corpus.pairs.is_untried(&Choice::Plain(kind).switch());
        let owes_fault = space.has_named_faults
            && corpus.chains < MATURE / 2
            && corpus.chains % 2 == 1
            && space.faults(self.world).into_iter().any(is_untried);
        self.can_be_dense() && !owes_fault && !rng.random_bool(BROAD_SHARE * self.maturity())
    }

    /// Picks the run's purpose. It depends on no failure, so no finding can hold up the search.
    fn purpose<'p>(&self, mixed: &'p Mixed, rng: &mut ChaCha8Rng) -> Purpose<'p>
    where
        'a: 'p,
    {
        let Draw { plan: Plan { space, .. }, corpus, .. } = *self;
        if self.unjudged.is_some() {
            return Purpose::Verdict;
        }
        if let Some(basic) = corpus.next_basic(space, self.world) {
            return Purpose::Basic(basic);
        }
        let limit = due_failover_limit(space, corpus)
            .filter(|limit| chain::minority::length(limit) < self.length_max);
        if let Some(limit) = limit {
            return Purpose::Minority(limit);
        }
        let outage = Duration::from_secs(OUTAGES[corpus.outages as usize % OUTAGES.len()]);
        let measures_failover = space.adapter_file.has_failover()
            && corpus.measured.lacks_failover()
            && corpus.outages < 2;
        let is_outage_due =
            measures_failover || corpus.chains >= FIRST_OUTAGE + corpus.outages * OUTAGE_EVERY;
        if is_outage_due && outage < self.length_max {
            return Purpose::Outage(outage.max(corpus.measured.failover() * 3 / 2));
        }
        let is_aimed = rng.random_bool(AIMED_SHARE * self.maturity());
        match self.sites().filter(|_| self.parent.is_none()) {
            Some(_) if !corpus.survey.is_complete && (is_aimed || self.maturity() == 1.0) => {
                Purpose::Survey(corpus.survey.episodes)
            }
            Some(sites) if is_aimed => sites
                .pick_targeted_fault(&Window::ALL, |_, _| true, rng)
                .map_or(Purpose::Mixed(mixed), Purpose::Windows),
            _ => Purpose::Mixed(mixed),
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
                Purpose::Mixed(_)
                    if space.adapter_file.has_process_per_client() && rng.random_ratio(1, 5) =>
                {
                    1
                }
                Purpose::Survey(_)
                | Purpose::Windows(_)
                | Purpose::Mixed(Mixed { is_dense: true, .. })
                | Purpose::Minority(_) => LEAN_WORKLOADS,
                _ => WORKLOADS_MAX,
            },
        };
        match purpose {
            Purpose::Windows(first) => wanted.needed.extend(first.cause.needed_workloads()),
            Purpose::Basic(
                Basic::AllNodes(_) | Basic::DuringOutage(..) | Basic::BeforePowerLoss(_),
            ) => wanted.needed.extend(load::collection(space)),
            _ => {}
        }
        let catches_up = matches!(purpose, Purpose::Mixed(it) if it.has_smallest_limits && it.mix.kinds.contains(&EpisodeKind::Lag));
        chooser.chosen.extend(catches_up.then(|| Choice::CatchUp.switch()));
        let mut spec = wanted.choose(RunSpec::default().world(world).faults("none"), chooser, rng);
        // More keys mean more clients on the node that catches up, but processes are costly.
        let has_few_clients = match space.adapter_file.has_process_per_client() {
            true => rng.random_ratio(7, 8) || self.has_costly_clients(),
            false if matches!(purpose, Purpose::Mixed(it) if it.is_dense) => true,
            false => rng.random_ratio(1, 3) && !catches_up,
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
            Purpose::Basic(_) | Purpose::Survey(_) => space.first_options(),
            Purpose::Windows(first) => first.cause.options.clone(),
            Purpose::Mixed(mixed) if mixed.has_smallest_limits => space.first_options(),
            Purpose::Mixed(Mixed { is_dense: false, .. }) | Purpose::Verdict => return trial,
            Purpose::Outage(_) | Purpose::Mixed(_) | Purpose::Minority(_) => Default::default(),
        };
        if matches!(purpose, Purpose::Mixed(it) if it.has_five_nodes) && !corpus.needs_few_nodes {
            return space.with_most_nodes(space.with_options(trial, &options));
        }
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
        dense: Option<&Mixed>,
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
        let ending = match dense {
            Some(mixed) if !mixed.mix.is_pure_storm() => endings.last(),
            _ => endings.choose(rng).filter(|_| rng.random()),
        };
        spec.ending = ending.copied().unwrap_or(Ending::None);
        // These reads can take more operations than the rest of the run.
        if rng.random_ratio(1, 8) && usable.contains(&"transfer") {
            spec.final_reads = FinalReads::EachLeader;
        }
        spec.read_only_nodes = rng.random_ratio(1, 4).into();
    }
}
