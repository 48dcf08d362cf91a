//! Decides how much of a search goes to election storms, and the options of such runs. Pure.

use std::time::Duration;

use runner::run::watchers::role_watch;
use runner::run::{RunSpec, World, combined};

use super::measured::Measured;
use super::space::Space;
use crate::outcome::GeneratedCase;

/// Election storms run first, for this much CPU time, because they find the common mistakes soonest. After that they
/// get the total CPU time divided by `PARTS`.
const FIRST: Duration = Duration::from_secs(30);
const PARTS: u32 = 8;
/// The length of a storm in failovers. It is shorter if it would exceed `LENGTH_MAX`, but not below `FAILOVERS_MIN`.
const FAILOVERS: u32 = 75;
const FAILOVERS_MIN: u32 = 30;
const LENGTH_MAX: Duration = Duration::from_secs(16);
/// Operations in each failover time. They cost more than the elections do, and a few make the logs differ.
const OPERATIONS: f64 = 4.0;
/// The number of clients in a run with a backlog, and of their operations in each failover time.
const BACKLOG: u16 = 48;
/// Minimum operations per second. At a lower rate, faults would overlap with no operation.
pub(super) const RATE_MIN: f64 = 10.0;
/// The slowest failover with which election storms are run. With a slower one, a single storm takes minutes.
const FAILOVER_MAX: Duration = Duration::from_secs(5);
/// The time between two samples of the roles, in failovers, so that clients reach a new leader before it is cut off.
const ROLE_INTERVAL: f64 = 0.7;
/// The operation timeout in failovers, and (below) its minimum as a multiple of the usual latency.
const TIMEOUT_FAILOVERS: u32 = 3;
const TIMEOUT_OPERATIONS: f64 = 20.0;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Storms {
    cpu: Duration,
    cpu_of_all_runs: Duration,
    /// Whether a cluster failed to start with more nodes than the other runs have.
    pub(super) needs_few_nodes: bool,
}

impl Storms {
    pub(super) fn add_run(&mut self, is_storm: bool, cpu: Duration) {
        self.cpu += cpu * u32::from(is_storm);
        self.cpu_of_all_runs += cpu;
    }

    pub(super) fn are_due(&self, measured: &Measured) -> bool {
        measured.timed_failover().is_some_and(|failover| failover <= FAILOVER_MAX)
            && self.cpu < FIRST.max(self.cpu_of_all_runs / PARTS)
    }
}

pub(super) fn storm_duration(failover: Duration) -> Duration {
    (failover * FAILOVERS).min(LENGTH_MAX.max(failover * FAILOVERS_MIN))
}

/// Gives a storm a light and steady load, whose clients keep up with the elections. With `has_backlog`, many clients
/// write so fast that a leader gets more entries during a cut than fit into one message.
pub(super) fn set_load(spec: &mut RunSpec, space: &Space, measured: &Measured, has_backlog: bool) {
    let Some(failover) = measured.timed_failover() else { return };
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
    let mut operations = OPERATIONS;
    if has_backlog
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

/// Gives a storm without a power loss plain disks, which are faster.
pub(super) fn drop_unused_disks(trial: &mut GeneratedCase, space: &Space) {
    let has_power_loss = trial.all_steps().iter().any(|step| step.kind() == "power-loss");
    if !has_power_loss && !space.has_values_for("disk-model") {
        trial.spec.disk_model = None;
    }
}
