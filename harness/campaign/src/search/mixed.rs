//! The options of the mixed runs of a search. Pure.
//!
//! Most mixed runs are dense: three nodes with the smallest limits, a steady load, and short episodes without a
//! recovery between them. A broad run trades that for more workloads, settings and kinds of fault. A system that
//! cannot have dense runs gets only broad ones.

use std::time::Duration;

use nemesis::fault::ClusterShape;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use runner::run::prepare::mixed::maintenance_commands;
use runner::run::watchers::role_watch;
use runner::run::{RunSpec, World, combined};
use runner::scenario::mixed::{EpisodeKind, Mix, Mixer};

use super::measured::Measured;
use super::plan::{Plan, Technique};
use super::space::Space;
use crate::outcome::GeneratedCase;

/// The length of a dense run in failovers, and (below) of one that has only storms, which are cheap. It is shorter if
/// it would exceed `LENGTH_MAX`, but has at least half as many.
const FAILOVERS: u32 = 32;
const STORM_FAILOVERS: u32 = 70;
const LENGTH_MAX: Duration = Duration::from_secs(16);
/// Operations in each failover time: enough for snapshots, and for messages that overtake a sync. Below: in a run that
/// has only storms, where a few make the logs differ.
const OPERATIONS: f64 = 20.0;
const STORM_OPERATIONS: f64 = 4.0;
/// Number of runs after the basics in which storms have every second turn.
const EARLY_RUNS: u64 = 16;
/// The number of clients in a run with a backlog, and of their operations in each failover time.
const BACKLOG: u16 = 48;
/// Minimum operations per second. At a lower rate, faults would overlap with no operation.
pub(super) const RATE_MIN: f64 = 10.0;
/// The slowest failover with which dense runs are made. With a slower one, a single run takes minutes.
pub(super) const FAILOVER_MAX: Duration = Duration::from_secs(5);
/// The time between two samples of the roles, in failovers, so that clients reach a new leader before it is cut off.
const ROLE_INTERVAL: f64 = 0.7;
/// The operation timeout in failovers, and (below) its minimum as a multiple of the usual latency.
const TIMEOUT_FAILOVERS: u32 = 3;
const TIMEOUT_OPERATIONS: f64 = 20.0;

/// The choices that make one mixed run differ from another.
#[derive(Debug, Clone, Default)]
pub(super) struct Mixed {
    pub(super) mix: Mix,
    pub(super) is_dense: bool,
    /// Whether each option and setting has the first of its values, which makes snapshots frequent.
    pub(super) has_smallest_limits: bool,
    pub(super) has_five_nodes: bool,
    pub(super) has_storm_crashes: bool,
    /// Whether many clients write so fast that a leader gets more entries during a cut than fit into one message.
    pub(super) has_backlog: bool,
    /// The share of the episodes that target an injection point.
    pub(super) aimed_share: f64,
    /// The share of the other episodes that overlap any kinds of fault.
    pub(super) blind_share: f64,
}

impl Mixed {
    /// Draws the run with this `number` after the basics. A short search has few runs, so the choices that matter most
    /// take turns: at first, every second dense run has only storms, which are cheap, and find many mistakes in
    /// elections. A system that has survived those gets fewer, because its bugs are probably elsewhere.
    pub(super) fn draw(
        plan: &Plan,
        world: World,
        measured: &Measured,
        is_dense: bool,
        number: u64,
        rng: &mut ChaCha8Rng,
    ) -> Mixed {
        let space = &plan.space;
        let mut faults = space.faults(world);
        // A storm must know how long an election takes.
        let has_storms =
            is_dense && plan.has(Technique::Storms) && measured.timed_failover().is_some();
        faults.retain(|kind| has_storms || *kind != "hold");
        let mixer = Mixer {
            cluster: ClusterShape { nodes: space.nodes_max(), keep_quorum: false },
            failover: measured.failover(),
            faults: &faults,
            commands: &maintenance_commands(&space.adapter_file, world == World::Sealed),
            is_simulated: world == World::Sealed,
            has_syncs: true,
        };
        let mut mix = mixer.mix(rng);
        let is_turn_of_storms =
            if number < EARLY_RUNS { number.is_multiple_of(2) } else { number % 8 == 6 };
        if is_turn_of_storms && mixer.possible_kinds().contains(&EpisodeKind::Storm) {
            mix = Mix { kinds: vec![EpisodeKind::Storm], waits: false };
        } else if mix.is_pure_storm() {
            mix.kinds = mixer.possible_kinds();
            mix.kinds.retain(|kind| *kind != EpisodeKind::Members);
        }
        let has_storms = mix.kinds.contains(&EpisodeKind::Storm);
        if !is_dense || mix.kinds.is_empty() {
            let has_smallest_limits = mix.kinds.contains(&EpisodeKind::Lag) && rng.random();
            return Mixed {
                mix: Mix { waits: true, ..mix },
                has_smallest_limits,
                aimed_share: 0.25,
                blind_share: if has_smallest_limits { 0.4 } else { 0.8 },
                ..Mixed::default()
            };
        }
        Mixed {
            is_dense,
            has_smallest_limits: rng.random_bool(if mix.is_pure_storm() { 0.7 } else { 0.9 }),
            has_five_nodes: (has_storms || space.added_nodes.is_none())
                && plan.has(Technique::FiveNodes)
                && [2, 8, 11].contains(&(number % 14)),
            has_storm_crashes: plan.has(Technique::Restarts),
            has_backlog: has_storms
                && plan.has(Technique::Backlog)
                && [6, 13].contains(&(number % 16)),
            aimed_share: if mix.kinds.contains(&EpisodeKind::Crashes) { 0.12 } else { 0.0 },
            blind_share: 0.0,
            mix,
        }
    }

    /// The length of a dense run.
    pub(super) fn length(&self, failover: Duration) -> Duration {
        let is_cheap = self.mix.is_pure_storm() && !self.has_backlog;
        let length = failover * if is_cheap { STORM_FAILOVERS } else { FAILOVERS };
        length.min(LENGTH_MAX.max(length / 2))
    }

    /// Gives a dense run a steady load, whose clients keep up with the elections.
    pub(super) fn set_load(
        &self,
        spec: &mut RunSpec,
        space: &Space,
        measured: &Measured,
        failover: Duration,
    ) {
        let whole = |time: Duration| Duration::from_millis(time.as_millis() as u64);
        spec.role_interval = Some(whole(failover.mul_f64(ROLE_INTERVAL)).min(role_watch::INTERVAL));
        spec.bursts = false;
        spec.compare_every = None;
        if let Some(rate) =
            measured.rate_of_client().filter(|_| !space.has_values_for("operation-timeout"))
        {
            let least = Duration::from_secs_f64(TIMEOUT_OPERATIONS / rate);
            spec.operation_timeout = whole(least.max(failover * TIMEOUT_FAILOVERS));
        }
        if space.has_values_for("rate") {
            return;
        }
        let workloads = combined::workload_names(&spec.workload).count() as f64;
        let mut operations = if self.mix.is_pure_storm() { STORM_OPERATIONS } else { OPERATIONS };
        if self.has_backlog
            && !space.adapter_file.has_process_per_client()
            && !space.has_values_for("concurrency")
        {
            spec.concurrency = BACKLOG / workloads as u16;
            operations = BACKLOG.into();
        }
        let capacity = measured.capacity(World::Sealed).unwrap_or(f64::MAX) / 2.0;
        let rate = (operations / failover.as_secs_f64()).max(RATE_MIN);
        spec.rate = (rate.min(capacity) / workloads).ceil();
    }
}

/// Gives a run without a power loss plain disks, which are faster.
pub(super) fn drop_unused_disks(trial: &mut GeneratedCase, space: &Space) {
    let has_power_loss = trial.all_steps().iter().any(|step| step.kind() == "power-loss");
    if !has_power_loss && !space.has_values_for("disk-model") {
        trial.spec.disk_model = None;
    }
}
