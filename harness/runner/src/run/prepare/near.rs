//! `--near`: if the event of a fault never comes, tries the fault at another event near its old time. That
//! may still find the bug. It cannot show that the bug is gone, so such a run is unknown at best.

use std::time::Duration;

use nemesis::spec::{FaultSpec, Target};
use record::FaultRecord;
use report::checklist::{self, EVENTS};
use report::words;
use tracer::events::Kind;
use tracer::triggers::Trigger;
use workloads::checker::{Check, Verdict};

use crate::run::prepare::resolved::ResolvedRun;
use crate::run::spec::{Ending, RunSpec};
use crate::scenario::{self, Step, triggered_at};
use crate::usage::{BadUsage, duration};

const MISSED: &str = "the fault may have missed the bug; name an event that the system has now";
/// A replaced step starts to wait this long before the time at which it once began.
const LEAD: Duration = Duration::from_millis(20);

/// A step, with its time of `--near` if it waits for an event.
struct Placed {
    step: Step,
    near: Option<Duration>,
}

fn times(text: &str) -> Result<Vec<Duration>, String> {
    text.split(',').map(|time| duration(time.trim())).collect()
}

/// The value of the option for these times.
pub fn text(times: impl Iterator<Item = Duration>) -> String {
    times.map(|time| format!("{}ms", time.as_millis())).collect::<Vec<_>>().join(",")
}

/// Refuses a value that does not have one time for each step at an event.
pub fn check(run: &ResolvedRun) -> Result<(), BadUsage> {
    let Some(text) = &run.spec.near else { return Ok(()) };
    let given = times(text).map_err(|reason| BadUsage(format!("--near: {reason}")))?.len();
    let steps = scenario::steps(&run.plan).iter().filter(|step| step.is_at_event()).count();
    if given == steps {
        return Ok(());
    }
    Err(BadUsage(format!(
        "--near has {}, and the run has {} at events\nhint: give one time for each such step, in their order",
        words::format_count(given as u64, "time"),
        words::format_count(steps as u64, "step"),
    )))
}

/// The check `events` of a run that had these faults: whether the event of each step came.
pub(in crate::run) fn check_events(run: &ResolvedRun, faults: &[FaultRecord]) -> Check {
    let steps = scenario::steps(&run.plan);
    let never_came = |position: &usize| {
        steps[*position].is_at_event() && triggered_at(&steps, *position, faults).is_none()
    };
    match (0..steps.len()).find(never_came) {
        None => Check::new(EVENTS, Verdict::Valid, "the event of each step came".to_owned()),
        Some(position) => {
            let summary = format!("the event of `{}` never came", steps[position]);
            checklist::unknown_check(EVENTS, summary, MISSED)
        }
    }
}

/// The run to make instead of one that had these faults; none if no event can be replaced.
pub(in crate::run) fn replacement(
    run: &ResolvedRun,
    faults: &[FaultRecord],
) -> Option<ResolvedRun> {
    let mut times = times(run.spec.near.as_deref()?).ok()?.into_iter();
    let steps = scenario::steps(&run.plan);
    let mut sentences = Vec::new();
    let mut placed = Vec::new();
    for (position, step) in steps.iter().enumerate() {
        let near = step.is_at_event().then(|| times.next()).flatten();
        let missed = near.filter(|_| triggered_at(&steps, position, faults).is_none());
        let other = missed.and_then(|near| at_other_event(step, near, run.spec.time_limit));
        sentences.extend(other.iter().map(|other| {
            format!("the event of `{step}` never came, so the fault was injected at a nearby event: `{other}`")
        }));
        placed.push(Placed { step: other.unwrap_or_else(|| step.clone()), near });
    }
    if sentences.is_empty() {
        return None;
    }
    scenario::sort(&mut placed, |placed| &placed.step);
    let mut spec = RunSpec {
        near: Some(text(placed.iter().filter_map(|placed| placed.near))),
        steps: placed.into_iter().map(|placed| placed.step).collect(),
        ending: Ending::None,
        ..run.spec.clone().faults("none").seed(run.seed)
    };
    spec.scenario = None;
    let mut earlier_checks = run.earlier_checks.clone();
    earlier_checks.push(checklist::unknown_check(EVENTS, sentences.join("; "), MISSED));
    Some(ResolvedRun { earlier_checks, ..ResolvedRun::resolve(spec).ok()? })
}

/// The step at the next sync of its node in place of a file operation, and else at the next answer of
/// any node. None if it waits for that already.
fn at_other_event(step: &Step, near: Duration, time_limit: Duration) -> Option<Step> {
    let missed = step.fault.trigger()?;
    let is_any_sync = missed.kind == Kind::Sync && missed.name.is_empty() && missed.number == 1;
    let mut other = Trigger::after(Kind::Answer);
    if missed.kind.is_of_file() && !is_any_sync {
        other = Trigger::after(Kind::Sync);
        other.node = missed.node;
        other.whose = missed.whose;
        other.is_after = step.kind() == "pause";
    }
    other.scope = missed.scope;
    other.is_torn = missed.is_torn;
    let at = near.saturating_sub(LEAD).min(time_limit.saturating_sub(step.length));
    let is_new = other != *missed;
    is_new.then(|| Step {
        at,
        fault: FaultSpec::new(step.fault.kind, Target::Event(other)),
        ..*step
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_operation_gives_way_to_a_sync_and_that_to_an_answer() {
        let first: Step = "1s for 300ms: kill one, after truncate of n2: log".parse().unwrap();
        let next = |step: &Step| at_other_event(step, Duration::from_secs(2), Duration::MAX);
        let chain = std::iter::successors(next(&first), next).map(|step| step.to_string());
        assert_eq!(
            chain.collect::<Vec<_>>(),
            [
                "1s 980ms for 300ms: kill one, before sync 1 of n2",
                "1s 980ms for 300ms: kill one, after answer 1"
            ]
        );
    }
}
