//! Divides the machine between real and simulated runs. Pure.
//!
//! A simulated run keeps a core busy. A real run mostly waits, so several real runs share a core, as far
//! as their measured use allows.

use std::time::Duration;

use runner::run::World;

use super::measured::Measured;

/// Maximum number of real runs per core, because each run also takes memory.
const REAL_RUNS_PER_CORE: usize = 4;
/// The part of their cores that real runs may use on average. The rest is for their peaks.
const UTILISATION: f64 = 0.8;
/// With one run at a time, simulated runs get this many times the time of real runs. For a costly system it is the
/// other way round, because its simulation is no faster than real time.
const SIMULATED_TIME_FACTOR: u32 = 2;

/// The limit of concurrent runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Places {
    Jobs(usize),
    /// As many runs as fit on this number of cores.
    Cores(usize),
}

/// Counts the runs of one execution mode (real or simulated).
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) running: usize,
    /// The total duration of the runs that have ended.
    pub(super) spent: Duration,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Occupancy {
    pub(super) real: Usage,
    pub(super) simulated: Usage,
    /// Whether the store's in-process simulation occupies the job slot of one simulated run.
    pub(super) explores: bool,
    /// Time since the latest start of a real run.
    pub(super) since_real_start: Duration,
}

impl Places {
    pub(super) fn jobs_max(self, world: Option<World>) -> usize {
        match self {
            Places::Jobs(jobs) => jobs,
            Places::Cores(cores) if world == Some(World::Sealed) => cores,
            Places::Cores(cores) => cores * (REAL_RUNS_PER_CORE + 1),
        }
    }

    /// The number of runs that can all be busy at the same time.
    pub(super) fn max_busy_runs(self) -> usize {
        let (Places::Jobs(count) | Places::Cores(count)) = self;
        count
    }

    /// The execution mode of the next run; `None` while the machine is full. `only` fixes the mode of all runs.
    pub(super) fn next_world(
        self,
        only: Option<World>,
        now: Occupancy,
        measured: &Measured,
    ) -> Option<World> {
        let Occupancy { real, simulated, explores, since_real_start } = now;
        let cores = match self {
            Places::Cores(cores) => cores,
            Places::Jobs(jobs) => {
                let is_real = match jobs {
                    1 if measured.is_costly() => {
                        real.spent < simulated.spent * SIMULATED_TIME_FACTOR
                    }
                    1 => real.spent * SIMULATED_TIME_FACTOR < simulated.spent,
                    _ => simulated.running > 0 && real.running < jobs / 2,
                };
                return only.or(Some(if is_real { World::Real } else { World::Sealed }));
            }
        };
        // A slow system may keep its simulated runs busy for minutes, which must not starve the real runs.
        let simulated_cores = if only.is_none() && simulated.spent.is_zero() {
            cores / 2
        } else {
            cores - usize::from(explores)
        };
        if only != Some(World::Real) && simulated.running < simulated_cores.max(1) {
            return Some(World::Sealed);
        }
        let own_cores = cores as f64 * if only.is_some() { UTILISATION } else { 0.5 };
        let fitting = measured.real_runs_on(own_cores);
        // A start takes the most CPU time, so further runs do not start together.
        let has_room = real.running < fitting.min(cores * REAL_RUNS_PER_CORE)
            && since_real_start >= measured.start() / 2;
        // Beside simulated runs, costly real runs would only hold each other up.
        let least = if only.is_some() { cores } else { cores.div_ceil(2) };
        (only != Some(World::Sealed) && (real.running < least || has_room)).then_some(World::Real)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn real_runs(cores_of_each: &[f64], seconds_between_starts: u64) -> usize {
        let measured =
            serde_json::from_value(serde_json::json!({ "starts": [10], "cores": cores_of_each }))
                .unwrap();
        let mut now = Occupancy {
            since_real_start: Duration::from_secs(seconds_between_starts),
            ..Occupancy::default()
        };
        while Places::Cores(2).next_world(Some(World::Real), now, &measured).is_some() {
            now.real.running += 1;
        }
        now.real.running
    }

    #[test]
    fn real_runs_fill_the_cores_by_their_measured_use() {
        assert_eq!([1.5, 0.3, 0.01].map(|used| real_runs(&[used; 4], 9)), [2, 5, 8]);
        assert_eq!([&[][..], &[0.01], &[0.01; 2]].map(|used| real_runs(used, 9)), [2, 2, 4]);
        assert_eq!(real_runs(&[0.3; 4], 1), 2);
    }
}
