//! Cuts a run in episodes down to those around its violation, so that experiments cost less. Pure.

use std::ops::RangeInclusive;
use std::time::Duration;

use nemesis::sequence::EPISODE_GAP;

use crate::run::RunSpec;
use crate::scenario::Step;

/// Time before the first episode of an excerpt, and after its last one.
const LEAD: Duration = Duration::from_millis(1_200);
const TAIL: Duration = Duration::from_secs(2);
/// An excerpt that has more of the run than this saves too little.
const SHARE_MAX: f64 = 0.75;

/// The run with only the episodes that were the latest ones at some time of `span`; none if that is
/// most of it. Its steps must be sorted.
pub(super) fn excerpt(spec: &RunSpec, span: &RangeInclusive<Duration>) -> Option<RunSpec> {
    let mut start = spec.steps.first().filter(|_| spec.episodes)?.at;
    let mut end = start;
    let mut steps: Vec<Step> = Vec::new();
    for step in &spec.steps {
        if step.at >= end + EPISODE_GAP && !step.names_same() {
            if step.at > *span.end() {
                break;
            }
            if step.at <= *span.start() {
                steps.clear();
                start = step.at;
            }
        }
        end = end.max(step.at + step.length);
        steps.push(step.clone());
    }
    let shift = start.saturating_sub(LEAD);
    steps.iter_mut().for_each(|step| step.at -= shift);
    let time_limit = (end.max(*span.end()) + TAIL).min(spec.time_limit).saturating_sub(shift);
    let is_short = time_limit <= spec.time_limit.mul_f64(SHARE_MAX);
    is_short.then(|| spec.clone().steps(steps).duration(time_limit))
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
