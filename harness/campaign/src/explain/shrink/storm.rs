//! Shortens an election storm, and lists its decisions as steps, which the other candidates can then reduce one by one.
//!
//! ```text
//! a long storm ── other seeds ──> a storm of half the length ── ... ──> its decisions as steps
//! ```
//!
//! Each decision of a storm changes all that follows, so dropping its early steps would lose the failure. But a bug
//! needs only a few elections, and a short storm with another seed finds it again.

use std::path::{Path, PathBuf};
use std::time::Duration;

use nemesis::fault::fault_kind;
use nemesis::faults::STORM_STEPS;
use nemesis::spec::{FaultSpec, Target};
use record::FaultRecord;
use runner::failure::Signature;
use runner::run::Run;
use runner::run::RunSpec;
use runner::scenario::{self, Step};
use tracer::storms::DOWN;
use workloads::plural::format_count;

use super::candidate_runner::CandidateRunner;
use crate::explain::candidates::whole_milliseconds;

/// The shortest storm, in failovers.
const LENGTH_MIN: u32 = 4;
/// A storm fails with few seeds, so it gets this many times the tries of other candidates.
const TRIES_FACTOR: u32 = 12;

/// Replaces the storm of the failed `run` as far as the failure allows. Returns the folder of the last run that failed;
/// `None` if no smaller run has.
pub(super) fn reduce(
    tried: &mut CandidateRunner<'_>,
    spec: &RunSpec,
    run: &Path,
    failure: &Signature,
) -> anyhow::Result<Option<PathBuf>> {
    let (mut spec, mut run) = (spec.clone(), run.to_owned());
    while let Some((storm, failover)) = last_storm(&spec) {
        let recorded = Run::read(&run)?;
        let span = recorded.find(failure).and_then(|it| it.span.exact());
        let end = span.map(|it| whole_milliseconds(Duration::from_nanos(it.end) + failover / 2));
        if let Some(end) = end
            .filter(|end| (storm.at + failover..storm.end().saturating_sub(failover)).contains(end))
            && let Some(failed) =
                attempt(tried, "no storm after the failure", ending_at(spec.clone(), end), 0)?
        {
            (spec, run) = failed;
            continue;
        }
        // The time may run out during the next tries, and a reader needs the decisions.
        let steps = unrolled(spec.clone(), &recorded.faults);
        let count = format_count(steps.steps.len() as u64, "step");
        tried.try_seeds(&format!("the storm as {count}"), &steps, 0);

        let length = whole_milliseconds(storm.length / 2);
        if length < failover * LENGTH_MIN {
            break;
        }
        let what = format!("a storm of {}", humantime::format_duration(length));
        let mut shorter = ending_at(spec, storm.at + length);
        let mut failed = attempt(tried, &what, shorter.clone(), 0)?;
        if failed.is_none() {
            // The seed of each try then decides the storm.
            shorter.steps.iter_mut().for_each(|step| step.seed = None);
            failed = attempt(tried, &format!("{what}, with other seeds"), shorter, TRIES_FACTOR)?;
        }
        let Some(failed) = failed else { break };
        (spec, run) = failed;
    }
    Ok(tried.last_failed.clone())
}

/// Tries a candidate. Returns the run that has failed, with the seeds that its steps had, and its folder.
fn attempt(
    tried: &mut CandidateRunner<'_>,
    what: &str,
    candidate: RunSpec,
    factor: u32,
) -> anyhow::Result<Option<(RunSpec, PathBuf)>> {
    let has_failed = tried.try_seeds(what, &candidate, factor);
    let Some(run) = tried.last_failed.clone().filter(|_| has_failed) else { return Ok(None) };
    let RunSpec { steps, seed, .. } = RunSpec::from_run(&run)?;
    Ok(Some((RunSpec { steps, seed, ..candidate }, run)))
}

/// The storm that ends last among those that decide by themselves, and its failover time.
fn last_storm(spec: &RunSpec) -> Option<(Step, Duration)> {
    let storms = spec.steps.iter().filter(|step| !step.fault.is_listed_storm());
    let storms = storms.filter_map(|step| Some((step.clone(), step.fault.storm()?)));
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

/// The same run with the decisions of its storms as steps. `faults` are the records of that run.
fn unrolled(mut spec: RunSpec, faults: &[FaultRecord]) -> RunSpec {
    let texts =
        faults.iter().filter_map(|storm| storm.parameters[STORM_STEPS].as_array()).flatten();
    let holds = texts.filter_map(|text| text.as_str()?.parse::<Step>().ok());
    // The records of a storm's crashes follow those of the steps.
    let crashes = faults.iter().filter(|it| it.index >= spec.steps.len() as u64).filter_map(|it| {
        let fault =
            FaultSpec::new(fault_kind(&it.kind).ok()?, Target::Nodes(vec![it.targets.clone()]));
        let at = Duration::from_millis(it.installed_time? / 1_000_000);
        Some(Step { at, length: DOWN, fault, seed: None })
    });
    let decisions = Vec::from_iter(holds.chain(crashes));
    let storms = spec.steps.iter_mut().filter(|step| step.fault.storm().is_some());
    storms.for_each(|storm| storm.fault.set_listed(true));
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
            targets: vec![platform::NodeId(2)],
            installed_time: Some(3_003_500_000),
            healed_time: Some(3_006_000_000),
            ..fixtures::fault(kind, record::FaultOutcome::Installed)
        };
        let faults = [
            record("hold", 1, json!({ STORM_STEPS: ["2000ms for 70ms: hold n1 to n2"] })),
            record("kill", 3, json!({})),
        ];
        assert_eq!(
            texts(&unrolled(with_storm(), &faults))[1..4],
            [
                "1s for 9s: hold storm, 200ms, listed",
                "2s for 70ms: hold n1 to n2",
                "3s 3ms for 2ms: kill n2"
            ]
        );
    }
}
