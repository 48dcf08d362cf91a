//! Proposes short runs with a few steps of a failed run, the most promising first. Pure.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use nemesis::sequence::EPISODE_GAP;

use super::variations::possible;
use crate::run::spec::SpareClients;
use crate::run::{RunSpec, World, combined};
use crate::scenario::Step;

/// The longest time before the first step, in the first and in the second attempt.
const LEADS: [Duration; 2] = [Duration::from_millis(1_200), Duration::from_secs(4)];
/// The same after the last step.
const TAILS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(5)];
/// A run with the same steps that takes more of the time than this saves too little.
const SHARE_MAX: f64 = 0.75;
/// Up to this number of steps, a run is cheap enough for a second attempt.
const FEW_STEPS: usize = 4;
/// Most proposals for one failed run, and most of them that move it to a sealed world.
const PROPOSALS_MAX: usize = 24;
const SEALED_MAX: usize = 5;
/// Operations cost more in a sealed world, so a moved run first gets this rate.
const SEALED_RATE: f64 = 40.0;

/// A step that had begun by the time of the failure.
pub(super) struct Suspect {
    pub(super) step: Step,
    /// The same step with the names of the nodes that it hit, if it can take names.
    pub(super) pinned: Step,
    /// A step at an event ends later than it says.
    pub(super) end: Duration,
}

/// A failed run. Its times are without postponements.
pub(super) struct Failed {
    pub(super) spec: RunSpec,
    pub(super) suspects: Vec<Suspect>,
    /// The workload that showed the failure, and the start of the first operation that shows it.
    pub(super) workload: Option<String>,
    pub(super) since: Option<Duration>,
    /// Whether the failure is a crash or a hang.
    pub(super) is_outage: bool,
}

/// Positions in [`Failed::suspects`].
type Selection = BTreeSet<usize>;

impl Failed {
    /// The runs to try. A sealed run counts as smaller than any real run, because it repeats.
    pub(super) fn proposals(&self, may_seal: bool) -> VecDeque<RunSpec> {
        let mut all: Vec<RunSpec> = Vec::new();
        for selection in self.selections() {
            let attempts = if selection.len() <= FEW_STEPS { LEADS.len() } else { 1 };
            for spec in (0..attempts).map(|attempt| self.with_only(&selection, attempt)) {
                if self.is_smaller(&spec) && !all.contains(&spec) && all.len() < PROPOSALS_MAX {
                    all.push(spec);
                }
            }
        }
        let mut sealed = Vec::new();
        if may_seal && !self.spec.is_sealed() {
            let rate = if self.spec.rate > 0.0 { self.spec.rate } else { f64::MAX };
            let whole = self.with_only(&(0..self.suspects.len()).collect(), 1);
            let light = all.iter().take(SEALED_MAX).chain([&whole]);
            sealed.extend(light.map(|spec| spec.clone().rate(rate.min(SEALED_RATE))));
            sealed.extend((self.spec.rate > SEALED_RATE).then_some(whole));
        }
        sealed.into_iter().map(|spec| spec.world(World::Sealed)).chain(all).collect()
    }

    fn is_smaller(&self, spec: &RunSpec) -> bool {
        spec.steps.len() < self.spec.steps.len()
            || spec.workload != self.spec.workload
            || spec.keys < self.spec.keys
            || spec.time_limit <= self.spec.time_limit.mul_f64(SHARE_MAX)
    }

    /// The failing episode, alone and with earlier steps; then ever smaller parts are left out.
    fn selections(&self) -> Vec<Selection> {
        let count = self.suspects.len();
        let episodes = self.episodes();
        let Some(last) = episodes.last() else { return vec![Selection::new()] };
        let mut all: Vec<Selection> = vec![last.clone().collect()];
        if let Some(since) = self.since {
            let next = episodes.partition_point(|it| self.suspects[it.start].step.at <= since);
            let around = episodes.iter().skip(next.saturating_sub(1)).take(2);
            all.extend(around.map(|episode| episode.clone().collect()));
        }
        // An earlier fault may have left damage that only the last episode brings to light.
        let class = |position: usize| self.suspects[position].step.class();
        for strong in BTreeSet::from_iter((0..last.start).map(class)).into_iter().rev().take(3) {
            all.push((0..count).filter(|it| class(*it) == strong || last.contains(it)).collect());
        }
        if count <= FEW_STEPS {
            all.extend((0..count).rev().map(|position| Selection::from([position])));
        }
        let mut size = count;
        while size > 1 {
            size = size.div_ceil(2);
            let without = |part| (0..count).filter(|position| position / size != part).collect();
            all.extend((0..count.div_ceil(size)).map(without));
        }
        all.push((0..count).collect());
        all
    }

    /// The positions of steps that overlap, or nearly so.
    fn episodes(&self) -> Vec<Range<usize>> {
        let mut episodes: Vec<Range<usize>> = Vec::new();
        let mut next_from = Duration::ZERO;
        for (position, Suspect { step, .. }) in self.suspects.iter().enumerate() {
            match episodes.last_mut().filter(|_| step.at < next_from || step.names_same()) {
                Some(episode) => episode.end += 1,
                None => episodes.push(position..position + 1),
            }
            next_from = next_from.max(step.end() + EPISODE_GAP);
        }
        episodes
    }

    /// The run without the other steps and their time. The second attempt has another seed, and keeps
    /// several steps on their nodes instead of their roles.
    fn with_only(&self, selection: &Selection, attempt: usize) -> RunSpec {
        let mut steps = Vec::new();
        let mut free_from = LEADS[attempt];
        let mut time_limit = (free_from + TAILS[0]).min(self.spec.time_limit);
        for episode in self.episodes() {
            let kept = || selection.range(episode.clone()).map(|it| (*it, &self.suspects[*it]));
            let Some(start) = kept().map(|(_, it)| it.step.at).min() else { continue };
            let shift = start.saturating_sub(free_from);
            for (position, Suspect { step, pinned, .. }) in kept() {
                let is_orphan = step.names_same() && !selection.contains(&position.wrapping_sub(1));
                let is_pinned = is_orphan || attempt > 0 && selection.len() > 1;
                let form = if is_pinned { pinned } else { step };
                steps.push(Step { at: step.at - shift, ..form.clone() });
            }
            let ends = self.suspects[episode.clone()].iter().map(|it| it.end);
            let next = self.suspects.get(episode.end).map_or(self.spec.time_limit, |it| it.step.at);
            let pause = next.saturating_sub(ends.max().unwrap_or_default());
            let end = kept().map(|(_, it)| it.end).fold(start, Duration::max) - shift;
            free_from = end + pause.max(EPISODE_GAP);
            time_limit = end + pause.clamp(TAILS[0], TAILS[attempt]);
        }
        let seed = self.spec.seed.unwrap_or_default().wrapping_add(attempt as u64);
        let workload = self.workload.as_deref().unwrap_or(&self.spec.workload);
        let time_limit = Duration::from_millis(time_limit.as_millis() as u64);
        let mut spec = self.spec.clone().workload(workload).seed(seed).duration(time_limit);
        // Clients that wait for a dead cluster cost most of such a run.
        if self.is_outage && attempt == 0 && selection.len() <= FEW_STEPS {
            spec = spec.workload(combined::parts(workload).next().unwrap_or(workload));
            spec.keys = 1;
            spec.spares = SpareClients::None;
        }
        let steps = possible(steps, &spec);
        spec.steps(steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(spec: RunSpec) -> Failed {
        let suspect =
            |step: &Step| Suspect { step: step.clone(), pinned: step.clone(), end: step.end() };
        let suspects = spec.steps.iter().map(suspect).collect();
        Failed { spec, suspects, workload: None, since: None, is_outage: false }
    }

    fn long_run() -> RunSpec {
        let step = |number: usize| {
            let fault = match number {
                5 => "disk-full n2",
                27 => "kill n2",
                _ => ["pause n1", "kill n3", "clock-jump"][number % 3],
            };
            format!("{}s for 1s: {fault}", 2 + 2 * number).parse().unwrap()
        };
        RunSpec::default().steps((0..28).map(step).collect()).duration(Duration::from_secs(60))
    }

    /// The steps that are left if a failure needs these, and the number of runs.
    fn shrunk(needed: &[&str]) -> (Vec<String>, usize) {
        let texts = |spec: &RunSpec| Vec::from_iter(spec.steps.iter().map(Step::to_string));
        let mut spec = long_run();
        let mut runs = 0;
        while let Some(smaller) = failed(spec.clone()).proposals(false).into_iter().find(|it| {
            runs += 1;
            needed.iter().all(|fault| texts(it).iter().any(|step| step.ends_with(fault)))
        }) {
            spec = smaller;
        }
        (texts(&spec), runs)
    }

    #[test]
    fn the_failing_episode_is_tried_first() {
        assert_eq!(shrunk(&["kill n2"]), (vec!["1s 200ms for 1s: kill n2".to_owned()], 1));
    }

    #[test]
    fn a_few_runs_find_the_earlier_step_that_is_needed_too() {
        let (steps, runs) = shrunk(&["disk-full n2", "kill n2"]);
        assert_eq!(steps, ["1s 200ms for 1s: disk-full n2", "3s 200ms for 1s: kill n2"]);
        assert!(runs <= 7, "{runs}");
        assert_eq!(shrunk(&["pause n1", "kill n3", "disk-full n2"]).0.len(), 3);
    }

    #[test]
    fn a_real_run_is_first_tried_in_a_sealed_world() {
        let proposals = failed(long_run()).proposals(true);
        assert!(proposals[0].is_sealed() && proposals[0].steps.len() == 1);
        assert!(proposals.iter().any(|spec| !spec.is_sealed()));
        assert!(!failed(long_run()).proposals(false).iter().any(RunSpec::is_sealed));
    }
}
