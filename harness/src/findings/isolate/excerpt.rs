//! Cuts a run in episodes down to those around its violation, so that experiments cost less. Pure.

use std::ops::RangeInclusive;
use std::time::Duration;

use nemesis::sequence::Sequence;

use super::variations::setting;
use crate::run::RunSpec;
use crate::scenario::{self, Step};

/// Time before the first episode of an excerpt, and after its last one.
const LEAD: Duration = Duration::from_millis(1_200);
const TAIL: Duration = Duration::from_secs(2);
/// An excerpt that has more of the run than this saves too little.
const SHARE_MAX: f64 = 0.75;

/// The run with only the episodes that were the latest ones at some time of `span`; none if that is
/// most of it. Its steps must be sorted.
pub(super) fn excerpt(spec: &RunSpec, span: &RangeInclusive<Duration>) -> Option<RunSpec> {
    let plan = scenario::planned(&spec.steps, &setting(spec)).ok().filter(|_| spec.episodes)?;
    let sequence = Sequence::in_episodes(&plan, None);
    let starts = || sequence.episodes().iter().map(|episode| episode.start);
    let start = starts().rfind(|start| start <= span.start()).or(starts().next())?;
    let next = starts().find(|next| next > span.end() && *next > start).unwrap_or(Duration::MAX);
    let kept = spec.steps.iter().filter(|step| (start..next).contains(&step.at));
    let mut steps: Vec<Step> = kept.cloned().collect();
    let end = steps.iter().map(|step| step.at + step.length).max()?;
    let shift = start.saturating_sub(LEAD);
    steps.iter_mut().for_each(|step| step.at -= shift);
    let time_limit = (end.max(*span.end()) + TAIL).min(spec.time_limit).saturating_sub(shift);
    let is_short = time_limit <= spec.time_limit.mul_f64(SHARE_MAX);
    is_short.then(|| spec.clone().steps(steps).duration(time_limit))
}

/// The run without the steps and most of the load after this time; none if that saves too little.
pub(super) fn until(spec: &RunSpec, time: Duration) -> Option<RunSpec> {
    let early = Vec::from_iter(spec.steps.iter().filter(|step| step.at <= time).cloned());
    let steps = scenario::with_steps_before(&spec.steps, &early);
    let time_limit = steps.iter().map(Step::end).fold(time, Duration::max) + TAIL;
    let time_limit = Duration::from_secs(time_limit.as_secs());
    (time_limit <= spec.time_limit.mul_f64(SHARE_MAX))
        .then(|| spec.clone().steps(steps).duration(time_limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(from: u64, to: u64) -> Option<String> {
        let steps = [
            "2s for 1s: kill one",
            "9s for 2s: pause one",
            "10s for 2s: partition one, both",
            "15s for 1s: kill all",
        ];
        let steps: Vec<Step> = steps.map(|text| text.parse().unwrap()).into();
        let mut spec = RunSpec::default().steps(steps).duration(Duration::from_secs(18));
        spec.episodes = true;
        let cut = excerpt(&spec, &(Duration::from_secs(from)..=Duration::from_secs(to)))?;
        let steps = cut.steps.iter().map(|step| format!("{} at {:?}", step.fault, step.at));
        Some(format!("{}; {:?}", steps.collect::<Vec<_>>().join(", "), cut.time_limit))
    }

    #[test]
    fn only_the_episodes_around_a_violation_stay() {
        assert_eq!(cut(11, 13).unwrap(), "pause at 1.2s, partition at 2.2s; 7.2s");
        assert_eq!(cut(1, 3).unwrap(), "kill at 1.2s; 4.2s");
        assert_eq!(cut(16, 19).unwrap(), "kill at 1.2s; 4.2s");
        assert_eq!(cut(1, 19), None);
    }
}
