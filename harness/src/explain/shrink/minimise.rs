//! Generates candidates for a smaller scenario, those that save most time first.

use std::time::Duration;

use nemesis::plan::{LEAD_IN, MARGIN};

use super::ddmin::ddmin;
use crate::run::{RunSpec, combined};
use crate::scenario::{Step, with_steps_before};

/// Decides whether a scenario fails.
pub(super) trait Judge {
    /// Whether the candidate fails. False if no time is left to find out.
    fn fails(&mut self, what: &str, candidate: &RunSpec) -> bool;
}

/// Smaller values to try, in ascending order.
const NODES: [u16; 2] = [1, 3];
const KEYS: [u16; 2] = [1, 2];
/// Lowest rate; a lower one observes too little.
const RATE_MIN: f64 = 20.0;
/// Shortest fault; a shorter one hardly acts.
const LENGTH_MIN: Duration = Duration::from_secs(1);
/// Time that operations need in addition to the faults.
const TIME_MIN: Duration = Duration::from_secs(8);

/// The facts about the failure that suggest the first candidates.
#[derive(Debug, Default)]
pub(super) struct Clues {
    /// The time at which it was complete, if that is known.
    pub(super) time: Option<Duration>,
    /// The step that began last before it.
    pub(super) last_step: Option<Step>,
    /// The violated workload of a combined run; none if the failure is one of the whole run.
    pub(super) workload: Option<String>,
}

/// The smallest scenario that failed.
pub(super) fn minimise(start: RunSpec, failure: &Clues, judge: &mut dyn Judge) -> RunSpec {
    let mut best = start;
    fewer_workloads(&mut best, failure.workload.as_deref(), judge);
    if let Some(last) = failure.last_step.as_ref().filter(|_| best.steps.len() > 2) {
        try_change(&mut best, judge, "only the last step", |candidate| {
            candidate.steps = with_steps_before(&candidate.steps, std::slice::from_ref(last));
        });
    }
    // Milliseconds are easy to read. But with other times the event of a step may never come.
    let is_exact = best.steps.iter().any(Step::is_at_event);
    for step in best.steps.iter_mut().filter(|_| !is_exact) {
        step.at = whole_milliseconds(step.at);
        step.length = whole_milliseconds(step.length);
    }
    if let Some(failed_at) = failure.time {
        let before: Vec<Step> =
            best.steps.iter().filter(|step| step.at <= failed_at).cloned().collect();
        let before = with_steps_before(&best.steps, &before);
        let limit = (failed_at + MARGIN).max(end(&before));
        try_change(&mut best, judge, "nothing after the failure", |candidate| {
            candidate.steps.clone_from(&before);
            set_limit(candidate, limit);
        });
    }
    let needed = ddmin(best.steps.clone(), |steps| {
        let candidate = with_steps(&best, steps);
        let what = format!("{} of {} steps", candidate.steps.len(), best.steps.len());
        candidate == best || judge.fails(&what, &candidate)
    });
    best = with_steps(&best, &needed);
    try_change(&mut best, judge, "steps one after the other, from the start", closed_up);
    shorter(&mut best, judge);
    try_change(&mut best, judge, "the usual load", |candidate| candidate.vary_load = false);
    try_change(&mut best, judge, "no bursts", |candidate| candidate.bursts = false);
    for nodes in NODES {
        if nodes < best.nodes {
            try_fewer(&mut best, judge, &format!("nodes {nodes}"), |candidate| {
                candidate.nodes = nodes
            });
        }
    }
    for keys in KEYS {
        if keys < best.keys {
            try_fewer(&mut best, judge, &format!("keys {keys}"), |candidate| candidate.keys = keys);
        }
    }
    while best.rate / 2.0 >= RATE_MIN {
        let what = format!("rate {}", best.rate / 2.0);
        if !try_change(&mut best, judge, &what, |candidate| candidate.rate /= 2.0) {
            break;
        }
    }
    best
}

/// Tries the violated workload alone, and then leaves out as many others as possible.
fn fewer_workloads(best: &mut RunSpec, violated: Option<&str>, judge: &mut dyn Judge) {
    if let Some(alone) = violated {
        try_change(best, judge, &format!("only the workload {alone}"), |candidate| {
            alone.clone_into(&mut candidate.workload);
        });
    }
    let all = best.workload.clone();
    for name in combined::parts(&all).filter(|name| Some(*name) != violated) {
        let rest = Vec::from_iter(combined::parts(&best.workload).filter(|other| *other != name));
        let rest = rest.join("+");
        if !rest.is_empty() {
            try_change(best, judge, &format!("without the workload {name}"), |candidate| {
                candidate.workload = rest;
            });
        }
    }
}

/// Applies a change, and keeps it if the scenario still fails.
fn try_change(
    best: &mut RunSpec,
    judge: &mut dyn Judge,
    what: &str,
    change: impl FnOnce(&mut RunSpec),
) -> bool {
    let mut candidate = best.clone();
    change(&mut candidate);
    let kept = candidate != *best && judge.fails(what, &candidate);
    if kept {
        *best = candidate;
    }
    kept
}

/// Reduces the number of nodes or keys, and with it a given number of clients to the fewest that
/// are needed.
fn try_fewer(
    best: &mut RunSpec,
    judge: &mut dyn Judge,
    what: &str,
    change: impl FnOnce(&mut RunSpec),
) {
    try_change(best, judge, what, |candidate| {
        change(candidate);
        candidate.concurrency = 0;
    });
}

/// The scenario with only these of its steps, and those whose node they take. Its end moves to shortly
/// after the last one, because the length of a candidate determines how many can be tried.
fn with_steps(scenario: &RunSpec, steps: &[Step]) -> RunSpec {
    let mut candidate = scenario.clone();
    let steps = with_steps_before(&scenario.steps, steps);
    if steps.len() < scenario.steps.len() {
        set_limit(&mut candidate, (end(&steps) + 2 * MARGIN).max(TIME_MIN));
        candidate.steps = steps;
    }
    candidate
}

/// Removes needless pauses between the steps.
fn closed_up(candidate: &mut RunSpec) {
    const WAIT: Duration = Duration::from_secs(3);
    let mut shift = Duration::ZERO;
    let mut busy_until = LEAD_IN.saturating_sub(WAIT);
    for step in &mut candidate.steps {
        let at = step.at.saturating_sub(shift);
        let wanted = at.min(busy_until + WAIT);
        shift += at.saturating_sub(wanted);
        step.at = wanted;
        busy_until = busy_until.max(step.end());
    }
    set_limit(candidate, (end(&candidate.steps) + MARGIN).max(TIME_MIN));
}

/// Halves the length of each fault as often as possible.
fn shorter(best: &mut RunSpec, judge: &mut dyn Judge) {
    for position in 0..best.steps.len() {
        while best.steps[position].length / 2 >= LENGTH_MIN {
            let what = format!("step {} half as long", position + 1);
            let kept = try_change(best, judge, &what, |candidate| {
                let step = &mut candidate.steps[position];
                step.length = whole_milliseconds(step.length / 2);
            });
            if !kept {
                break;
            }
        }
    }
    try_change(best, judge, "no waits", closed_up);
}

fn end(steps: &[Step]) -> Duration {
    steps.iter().map(Step::end).max().unwrap_or_default()
}

fn whole_milliseconds(duration: Duration) -> Duration {
    Duration::from_millis(duration.as_millis() as u64)
}

/// Sets the time limit, but never to more than it was.
fn set_limit(candidate: &mut RunSpec, limit: Duration) {
    // Whole seconds, which are easy to read.
    let limit = Duration::from_secs(limit.as_secs_f64().ceil() as u64);
    candidate.time_limit = limit.min(candidate.time_limit);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::StepSeed;

    /// Fails if all of these kinds of fault are present, and at least three nodes.
    struct Needs {
        kinds: Vec<&'static str>,
        asked: Vec<String>,
    }

    impl Judge for Needs {
        fn fails(&mut self, what: &str, candidate: &RunSpec) -> bool {
            self.asked.push(what.to_owned());
            let has = |kind: &&str| candidate.steps.iter().any(|step| step.fault == *kind);
            self.kinds.iter().all(has) && candidate.nodes >= 3
        }
    }

    fn scenario() -> RunSpec {
        let step = |(position, fault): (u64, &str)| Step {
            at: Duration::from_secs(3 + 9 * position),
            length: Duration::from_secs(4),
            fault: fault.to_owned(),
            variant: None,
            seed: Some(StepSeed(position)),
        };
        let kinds = ["kill", "pause", "partition", "kill", "clock", "pause"];
        RunSpec::default().concurrency(15).steps((0..).zip(kinds).map(step).collect())
    }

    #[test]
    fn everything_that_is_not_needed_goes() {
        let mut judge = Needs { kinds: vec!["partition", "clock"], asked: Vec::new() };
        let smallest = minimise(scenario(), &Clues::default(), &mut judge);
        let steps: Vec<(u64, u64, &str)> = smallest
            .steps
            .iter()
            .map(|step| (step.at.as_secs(), step.length.as_secs(), step.fault.as_str()))
            .collect();
        assert_eq!(steps, [(3, 1, "partition"), (7, 1, "clock")]);
        assert_eq!((smallest.nodes, smallest.keys, smallest.concurrency), (3, 1, 0));
        assert_eq!(smallest.time_limit, Duration::from_secs(13));
        assert!(smallest.rate < 40.0);
        // The seeds are kept, so that each step does the same as before.
        assert_eq!(smallest.steps[0].seed, Some(StepSeed(2)));
    }

    #[test]
    fn what_comes_after_the_failure_goes_first() {
        let mut judge = Needs { kinds: vec!["kill"], asked: Vec::new() };
        let smallest = minimise(
            scenario(),
            &Clues { time: Some(Duration::from_secs(10)), ..Clues::default() },
            &mut judge,
        );
        assert_eq!(judge.asked[0], "nothing after the failure");
        assert_eq!(smallest.steps.len(), 1);
    }

    #[test]
    fn the_violated_workload_is_tried_alone_first() {
        let mut judge = Needs { kinds: vec!["kill"], asked: Vec::new() };
        let start = scenario().workload("set+lease+watch").vary_load(true);
        let failure = Clues { workload: Some("lease".to_owned()), ..Clues::default() };
        let smallest = minimise(start.clone(), &failure, &mut judge);
        assert_eq!(judge.asked[0], "only the workload lease");
        assert_eq!((smallest.workload.as_str(), smallest.vary_load), ("lease", false));
        assert_eq!(minimise(start, &Clues::default(), &mut judge).args.workload, "watch");
    }

    #[test]
    fn nothing_is_changed_where_nothing_fails_again() {
        let mut judge = Needs { kinds: vec!["earthquake"], asked: Vec::new() };
        assert_eq!(minimise(scenario(), &Clues::default(), &mut judge), scenario());
    }
}
