//! Turns an election storm into a few ordinary steps, which the other candidates can then reduce one by one.
//!
//! ```text
//! a long storm ── other seeds ──> a storm of half the length ── ... ──> its decisions as steps
//! ```
//!
//! Each decision of a storm changes all that follows, so dropping its early steps would lose the failure. But a bug
//! needs only a few elections, and a short storm with another seed finds it again.

use std::path::{Path, PathBuf};
use std::time::Duration;

use nemesis::faults::STORM_STEPS;
use nemesis::sequence::postponement;
use record::{EVENT, FaultRecord};
use report::recorded_run;
use runner::failure::Signature;
use runner::run::{RunSpec, detection};
use runner::scenario::{self, Step};
use workloads::plural::format_count;

use super::candidate_runner::CandidateRunner;

/// The shortest storm, in failovers.
const LENGTH_MIN: u32 = 4;
/// A storm fails with few seeds, so it gets this many times the tries of other candidates.
const TRIES_FACTOR: u32 = 12;
/// The step of a crash starts to wait for its message this long before the crash.
const LEAD: Duration = Duration::from_millis(3);

/// Replaces the storm of the failed `run` as far as the failure allows. Returns the folder of the last run that failed;
/// `None` if no smaller run has.
pub(super) fn reduce(
    tried: &mut CandidateRunner<'_>,
    spec: &RunSpec,
    run: &Path,
    failure: &Signature,
) -> anyhow::Result<Option<PathBuf>> {
    let smallest = |tried: &CandidateRunner<'_>| tried.smallest.as_ref().unwrap_or(spec).clone();
    let folder =
        |tried: &CandidateRunner<'_>| tried.last_failed.as_deref().unwrap_or(run).to_owned();
    while let Some((storm, failover)) = last_storm(&smallest(tried)) {
        let span = detection::find(&folder(tried), failure).and_then(|it| it.span);
        let end = span.map(|it| Duration::from_millis(it.end / 1_000_000) + failover / 2);
        if let Some(end) = end.filter(|end| (storm.at + failover..storm.end()).contains(end)) {
            tried.try_seeds("no storm after the failure", &ending_at(smallest(tried), end), 0);
        }
        let length = last_storm(&smallest(tried)).map_or(Duration::ZERO, |it| it.0.length);
        let length = Duration::from_millis(length.as_millis() as u64 / 2);
        let mut shorter = ending_at(smallest(tried), storm.at + length);
        // The seed of each try then decides the storm.
        shorter.steps.iter_mut().for_each(|step| step.seed = None);
        let what = format!("a storm of {}", humantime::format_duration(length));
        if length < failover * LENGTH_MIN || !tried.try_seeds(&what, &shorter, TRIES_FACTOR) {
            let steps = unrolled(smallest(tried), &recorded_run::faults(&folder(tried))?);
            let count = format_count(steps.steps.len() as u64, "step");
            tried.try_seeds(&format!("the storm as {count}"), &steps, TRIES_FACTOR);
            break;
        }
    }
    Ok(tried.last_failed.clone())
}

/// The storm that ends last, and its failover time.
fn last_storm(spec: &RunSpec) -> Option<(Step, Duration)> {
    let storms = spec.steps.iter().filter_map(|step| Some((step.clone(), step.fault.storm()?)));
    storms.max_by_key(|(step, _)| step.end())
}

/// The run without the time from `end` to the end of its last storm.
fn ending_at(mut spec: RunSpec, end: Duration) -> RunSpec {
    let old_end = last_storm(&spec).map_or(end, |(storm, _)| storm.end());
    let moved = |time: Duration| time - time.clamp(end.min(old_end), old_end).saturating_sub(end);
    for step in &mut spec.steps {
        (step.at, step.length) = (moved(step.at), moved(step.end()) - moved(step.at));
    }
    spec.steps.retain(|step| !step.length.is_zero());
    spec.time_limit = moved(spec.time_limit);
    spec
}

/// The run with the decisions that its storms made in place of the storms. `faults` are the records of that run.
fn unrolled(mut spec: RunSpec, faults: &[FaultRecord]) -> RunSpec {
    let holds = faults.iter().flat_map(|storm| {
        let texts = storm.parameters[STORM_STEPS].as_array().into_iter().flatten();
        let steps = texts.filter_map(|text| text.as_str()?.parse::<Step>().ok());
        steps.map(|step| Step { at: step.at.saturating_sub(postponement(storm)), ..step })
    });
    // The records of a storm's crashes follow those of the steps.
    let crashes = faults.iter().filter(|it| it.index >= spec.steps.len() as u64).filter_map(|it| {
        let [from, until] = [it.installed_time?, it.healed_time?].map(|time| time / 1_000_000);
        let at = scenario::time_in_steps(faults, Duration::from_millis(from));
        let step: Step =
            format!("0s for 1ms: {} {}", it.kind, it.parameters[EVENT].as_str()?).parse().ok()?;
        let length = Duration::from_millis((until - from).clamp(1, 2));
        Some(Step { at: at.saturating_sub(LEAD), length, ..step })
    });
    let decisions = Vec::from_iter(holds.chain(crashes).filter(|it| it.end() <= spec.time_limit));
    spec.steps.retain(|step| step.fault.storm().is_none());
    spec.steps.extend(decisions);
    scenario::sort(&mut spec.steps, |step| step);
    spec
}

#[cfg(test)]
mod tests {
    use report::fixtures;
    use serde_json::json;

    use super::*;

    fn texts(spec: &RunSpec) -> Vec<String> {
        spec.steps.iter().map(ToString::to_string).collect()
    }

    fn with_storm() -> RunSpec {
        let steps =
            ["1s for 9s: delay 5ms", "1s for 9s: hold storm, 200ms", "11s for 1s: kill all"];
        let steps = steps.map(|text| text.parse().unwrap());
        RunSpec::default().duration(Duration::from_secs(12)).steps(steps.into())
    }

    #[test]
    fn a_shorter_storm_keeps_what_follows_it() {
        let shorter = ending_at(with_storm(), Duration::from_secs(3));
        assert_eq!(
            texts(&shorter),
            ["1s for 2s: delay all, 5ms", "1s for 2s: hold storm, 200ms", "4s for 1s: kill all"]
        );
        assert_eq!(shorter.time_limit.as_secs(), 5);
    }

    #[test]
    fn the_decisions_of_a_storm_become_steps() {
        let record = |kind, index, parameters| FaultRecord {
            index,
            parameters,
            installed_time: Some(3_003_500_000),
            healed_time: Some(3_006_000_000),
            ..fixtures::fault(kind, record::FaultOutcome::Installed)
        };
        let faults = [
            record("hold", 1, json!({ STORM_STEPS: ["2000ms for 70ms: hold n1 to n2"] })),
            record("kill", 3, json!({ EVENT: "one, after message 1 of n2" })),
        ];
        assert_eq!(
            texts(&unrolled(with_storm(), &faults))[1..3],
            ["2s for 70ms: hold n1 to n2", "3s for 2ms: kill one, after message 1 of n2"]
        );
    }
}
