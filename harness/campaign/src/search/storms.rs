//! Decides how much of a search goes to election storms, and the options of such runs. Pure.

use std::time::Duration;

use runner::run::RunSpec;
use runner::run::watchers::role_watch;

use super::measured::Measured;
use super::space::Space;

/// Election storms run first, for this much CPU time, because they find the common mistakes soonest. After that they
/// get the total CPU time divided by `PARTS`.
const FIRST: Duration = Duration::from_secs(30);
const PARTS: u32 = 8;
/// The length of an election storm run, in failovers, and (below) its upper limit.
const FAILOVERS: u32 = 50;
const LENGTH_MAX: Duration = Duration::from_secs(16);
/// The slowest failover with which election storms are run. With a slower one, a single storm takes minutes.
const FAILOVER_MAX: Duration = Duration::from_secs(10);
/// Number of role samples per failover time, so that faults and clients reach a new leader early in its term.
const SAMPLES: u32 = 6;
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
    (failover * FAILOVERS).min(LENGTH_MAX)
}

/// Sets the client timeout and the role sampling interval, so that both keep up with the elections.
pub(super) fn set_times(spec: &mut RunSpec, space: &Space, measured: &Measured) {
    let Some(failover) = measured.timed_failover() else { return };
    let whole = |time: Duration| Duration::from_millis(time.as_millis() as u64);
    spec.role_interval = Some(whole(failover / SAMPLES).min(role_watch::INTERVAL));
    if let Some(rate) =
        measured.rate_of_client().filter(|_| !space.has_values_for("operation-timeout"))
    {
        let least = Duration::from_secs_f64(TIMEOUT_OPERATIONS / rate);
        spec.operation_timeout = whole(least.max(failover * TIMEOUT_FAILOVERS));
    }
}
