//! Chooses the rate of operations for a run on a user's system. A short fault-free run, the probe,
//! offers more operations than the default rate, and shows how many the system and its clients can
//! serve on this machine.

use std::time::Duration;

use platform::output;
use record::refusal;
use runner::run::RunSpec;
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::spec::SpareClients;
use runner::usage::BadUsage;
use workloads::history::{Event, EventKind};

use super::controls::SYSTEM_OPTIONS;
use super::pool::ChildRun;

/// The duration of the load in the probe run.
const LENGTH: Duration = Duration::from_secs(2);
/// The time at the start of the probe that is not measured, because clients are still connecting.
const WARM_UP: Duration = Duration::from_millis(500);
/// The rates that can be chosen, in operations per second. The steps are coarse, so that most runs
/// on one machine get the same rate.
const RATES: [f64; 10] = [1.0, 2.0, 5.0, 10.0, 15.0, 25.0, 50.0, 100.0, 150.0, 250.0];
/// The factor by which the rate of a real run stays below the measured capacity. Faults add work:
/// nodes catch up, and client programs restart.
const HEADROOM_REAL: f64 = 4.0;
/// The factor by which the rate of a simulated run stays below the measured capacity. Smaller than
/// [`HEADROOM_REAL`], because a simulation does not compete for processors.
const HEADROOM_SIMULATED: f64 = 2.0;
/// Up to this rate, a run uses half of the measured capacity whatever the headroom, because faults
/// must overlap with enough operations.
const LOW_RATE: f64 = 25.0;
/// The rate to use if the probe served no operation. The main run then reports what is wrong.
const FALLBACK_RATE: f64 = 10.0;
/// The options that the probe copies from the main run, beside [`SYSTEM_OPTIONS`].
const LOAD_OPTIONS: [&str; 9] = [
    "storage",
    "fsync",
    "shards",
    "snapshot-entries",
    "setup",
    "workload",
    "concurrency",
    "keys",
    "settle",
];

fn headroom(run: &ResolvedRun) -> f64 {
    if run.spec.is_simulated() { HEADROOM_SIMULATED } else { HEADROOM_REAL }
}

/// The probe for `run`.
pub(super) fn spec(run: &ResolvedRun) -> Result<RunSpec, BadUsage> {
    // Without spare clients, an overloaded system has no more open operations than there are
    // clients.
    let spec = RunSpec::default().faults("none").spares(SpareClients::None).rate_probe(true);
    let spec = spec.rate(RunSpec::default().rate * headroom(run)).duration(LENGTH).seed(run.seed);
    spec.with_options_from(&run.spec, &[&SYSTEM_OPTIONS[..], &LOAD_OPTIONS].concat())
}

/// Prints and returns the rate that its finished `probe` suggests for `run`.
pub(super) fn choose_rate(run: &ResolvedRun, probe: &ChildRun) -> f64 {
    let offered = RunSpec::default().rate * headroom(run);
    let recorded = probe.recorded.as_ref().and_then(|run| run.recorded().ok());
    // Each workload of a combined run has the whole rate.
    let served = recorded.map_or(0.0, |it| served_per_second(&it.events)) / run.parts.len() as f64;
    let rate = rate_for(served, offered, headroom(run));
    if !run.is_silent() {
        output::note(&format!(
            "rate {rate} operations per second: a probe of {LENGTH:?} served {served:.0} of \
             {offered} per second; --rate sets another"
        ));
    }
    rate
}

fn served_per_second(events: &[Event]) -> f64 {
    let is_served = |event: &&Event| {
        event.kind == EventKind::Ok || event.error.as_deref().is_some_and(refusal::is_correct)
    };
    let is_measured =
        |event: &&Event| (WARM_UP..LENGTH).contains(&Duration::from_nanos(event.time));
    let served = events.iter().filter(is_served).filter(is_measured).count();
    served as f64 / (LENGTH - WARM_UP).as_secs_f64()
}

/// Chooses the rate for a system that `served` this many of the `offered` operations per second,
/// staying below its capacity by the factor `headroom`.
fn rate_for(served: f64, offered: f64, headroom: f64) -> f64 {
    if served == 0.0 {
        return FALLBACK_RATE;
    }
    // The schedule is random, so even a system that keeps up may serve a little less than was
    // offered.
    let capacity = if served >= 0.9 * offered { offered } else { served };
    let wanted = (capacity / headroom).max(LOW_RATE.min(capacity / 2.0));
    RATES.into_iter().rfind(|rate| *rate <= wanted).unwrap_or(RATES[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_leaves_room_for_faults_and_never_exceeds_the_default() {
        let rates = [1_020.0, 950.0, 700.0, 210.0, 60.0, 12.0, 0.7, 0.0]
            .map(|served| rate_for(served, 1_000.0, HEADROOM_REAL));
        assert_eq!(rates, [250.0, 250.0, 150.0, 50.0, 25.0, 5.0, 1.0, FALLBACK_RATE]);
    }
}
