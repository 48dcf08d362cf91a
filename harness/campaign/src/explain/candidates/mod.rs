//! Generates the smaller runs that may still show the failure of a failed run. Pure.
//!
//! `shrink`, `isolate` and `seek` use the same candidates, with different budgets:
//!
//! ```text
//! complements          which steps to drop: each half, each quarter, ..., each single step
//! FailingPlan::packed  moves the remaining steps together, and ends the run soon after them
//!   ├─> promising_candidates  `isolate`: a few cheap runs, each with many reductions at once
//!   ├─> short_simulations     `seek`: no step or two steps, with many seeds
//!   └─> minimise              `shrink`: one reduction at a time, until none keeps the failure
//! ```

use std::collections::{BTreeSet, VecDeque};
use std::iter::successors;
use std::ops::Range;
use std::time::Duration;

use nemesis::fault::ClusterShape;
use nemesis::plan::{LEAD_IN, MARGIN};
use nemesis::sequence::EPISODE_GAP;
use runner::run::spec::SpareClients;
use runner::run::{RunSpec, World, combined};
use runner::scenario::{self, Setting, Step, with_steps_before};

/// The fault-free time around the steps of a compacted run; see [`FailingPlan::packed`].
struct Padding {
    /// Maximum time before the first step.
    before: Duration,
    /// Maximum pause between two episodes.
    between: Duration,
    /// Minimum and maximum time after the last step.
    after: (Duration, Duration),
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// The padding of the first and of the second attempt with a subset in the shortlist.
const SHORTLIST_PADDINGS: [Padding; 2] = [
    Padding {
        before: Duration::from_millis(1_200),
        between: Duration::MAX,
        after: (seconds(2), seconds(2)),
    },
    Padding { before: seconds(4), between: Duration::MAX, after: (seconds(2), seconds(5)) },
];
/// The padding of the scenario that [`minimise`] returns.
const SCENARIO_PADDING: Padding =
    Padding { before: LEAD_IN, between: seconds(3), after: (MARGIN, MARGIN) };
/// A candidate that only saves time must take at most this share of the failed run's time.
const TIME_SHARE_MAX: f64 = 0.75;
/// A run with at most this number of steps is cheap enough for extra candidates.
const FEW_STEPS: usize = 4;
/// Maximum number of shortlisted candidates that keep the execution mode (real or simulated) of the failed run.
const SHORTLIST_MAX: usize = 24;
/// Maximum number of shortlisted candidates of a real run that are also tried in a simulation.
const SIMULATED_MAX: usize = 5;
/// Number of runs without faults with which [`FailingPlan::short_simulations`] begins.
const FAULT_FREE_RUNS: usize = 6;
/// Operations per second for a real run that is converted to a simulated run, where operations cost more.
const SIMULATED_RATE: f64 = 40.0;
/// Minimum operations per second of a shrunk scenario. A lower rate observes too little.
const RATE_MIN: f64 = 20.0;
/// Minimum length of a shortened fault. A shorter fault hardly has an effect.
const FAULT_LENGTH_MIN: Duration = seconds(1);
/// Minimum time limit of a shrunk scenario, so that the clients get enough operations done.
const TIME_LIMIT_MIN: Duration = seconds(8);

/// Facts about a failure that suggest which candidates to try first.
#[derive(Debug, Default)]
pub(super) struct FailureHints {
    /// When the first operation that shows the failure began, on the time scale of [`Step::at`].
    pub(super) began: Option<Duration>,
    /// The time in the run by which the failure had certainly happened.
    pub(super) ended: Option<Duration>,
    /// The last step that began before the failure.
    pub(super) last_step: Option<Step>,
    /// The violated workload of a combined run. `None` for a failure of the whole run.
    pub(super) workload: Option<String>,
    /// Whether the failure is a crash or a hang.
    pub(super) is_outage: bool,
}

/// A step that may have caused the failure, because it had begun by then.
pub(super) struct SuspectStep {
    pub(super) step: Step,
    /// `step` with the nodes that it hit as its target (`kill n2` for `kill leader`), if possible.
    pub(super) pinned: Step,
    /// When the fault ended. Later than [`Step::end`] if the step waited for an event.
    pub(super) end: Duration,
}

/// The options and the suspect steps of a failed run, from which candidates are derived. Times
/// are as planned, without the delays by which the nemesis postponed steps.
pub(super) struct FailingPlan<'a> {
    pub(super) spec: &'a RunSpec,
    pub(super) suspects: Vec<SuspectStep>,
}

/// The steps that a candidate keeps, as positions in [`FailingPlan::suspects`].
type Subset = BTreeSet<usize>;

impl FailingPlan<'_> {
    /// Treats every step of `spec` as a suspect.
    fn of(spec: &RunSpec) -> FailingPlan<'_> {
        let suspect =
            |step: &Step| SuspectStep { step: step.clone(), pinned: step.clone(), end: step.end() };
        FailingPlan { spec, suspects: spec.steps.iter().map(suspect).collect() }
    }

    fn all(&self) -> Subset {
        (0..self.suspects.len()).collect()
    }

    /// The subsets of steps to try: the last episode, the episodes around the time when the failure
    /// `began`, further guesses, the [`complements`], and finally all steps.
    fn subsets(&self, began: Option<Duration>) -> Vec<Subset> {
        let count = self.suspects.len();
        let episodes = self.episodes(Step::names_same);
        let Some(last) = episodes.last() else { return vec![Subset::new()] };
        let mut all: Vec<Subset> = vec![last.clone().collect()];
        if let Some(began) = began {
            let next = episodes.partition_point(|it| self.suspects[it.start].step.at <= began);
            let around = episodes.iter().skip(next.saturating_sub(1)).take(2);
            all.extend(around.map(|episode| episode.clone().collect()));
        }
        // An earlier fault may have left damage that only the last episode brings to light.
        let class = |position: usize| self.suspects[position].step.class();
        for strong in BTreeSet::from_iter((0..last.start).map(class)).into_iter().rev().take(3) {
            all.push((0..count).filter(|it| class(*it) == strong || last.contains(it)).collect());
        }
        if count <= FEW_STEPS {
            all.extend((0..count).rev().map(|position| Subset::from([position])));
        }
        all.extend(complements(count));
        all.push(self.all());
        all
    }

    /// Splits the suspects into groups of steps that overlap, or nearly so. A step for which
    /// `joins_previous` holds never begins a group.
    fn episodes(&self, joins_previous: fn(&Step) -> bool) -> Vec<Range<usize>> {
        let mut episodes: Vec<Range<usize>> = Vec::new();
        let mut next_from = Duration::ZERO;
        for (position, SuspectStep { step, .. }) in self.suspects.iter().enumerate() {
            match episodes.last_mut().filter(|_| step.at < next_from || joins_previous(step)) {
                Some(episode) => episode.end += 1,
                None => episodes.push(position..position + 1),
            }
            next_from = next_from.max(step.end() + EPISODE_GAP);
        }
        episodes
    }

    /// The run with only the steps of `subset`, without the time that the other steps took.
    /// Overlapping steps keep their distances. With `pins_nodes`, steps target the nodes that they
    /// hit in the failed run instead of roles.
    fn packed(&self, subset: &Subset, padding: &Padding, pins_nodes: bool) -> RunSpec {
        let (after_min, after_max) = padding.after;
        let mut steps = Vec::new();
        let mut free_from = padding.before;
        let mut time_limit = (free_from + after_min).min(self.spec.time_limit);
        for episode in self.episodes(|_| false) {
            let kept = || subset.range(episode.clone()).map(|it| (*it, &self.suspects[*it]));
            let Some(start) = kept().map(|(_, it)| it.step.at).min() else { continue };
            let shift = start.saturating_sub(free_from);
            for (position, SuspectStep { step, pinned, .. }) in kept() {
                // The target `same` has no meaning without the step before it.
                let is_orphan = step.names_same() && !subset.contains(&position.wrapping_sub(1));
                let form = if is_orphan || pins_nodes { pinned } else { step };
                steps.push(Step { at: step.at - shift, ..form.clone() });
            }
            let ends = self.suspects[episode.clone()].iter().map(|it| it.end);
            let next = self.suspects.get(episode.end).map_or(self.spec.time_limit, |it| it.step.at);
            let pause = next.saturating_sub(ends.max().unwrap_or_default());
            let end = kept().map(|(_, it)| it.end).fold(start, Duration::max) - shift;
            free_from = end + pause.clamp(EPISODE_GAP, padding.between);
            time_limit = end + pause.clamp(after_min, after_max);
        }
        self.spec.clone().steps(steps).duration(whole_milliseconds(time_limit))
    }

    /// A few short runs, the most promising first. With `may_simulate`, a real run is first tried
    /// in a simulation, which counts as smaller because a simulated run repeats exactly.
    pub(super) fn promising_candidates(
        &self,
        hints: &FailureHints,
        may_simulate: bool,
    ) -> VecDeque<RunSpec> {
        let mut all: Vec<RunSpec> = Vec::new();
        for subset in self.subsets(hints.began) {
            let attempts = if subset.len() <= FEW_STEPS { SHORTLIST_PADDINGS.len() } else { 1 };
            for spec in (0..attempts).map(|attempt| self.short_run(&subset, hints, attempt)) {
                if self.is_smaller(&spec) && !all.contains(&spec) && all.len() < SHORTLIST_MAX {
                    all.push(spec);
                }
            }
        }
        let mut simulated = Vec::new();
        if may_simulate && !self.spec.is_simulated() {
            let whole = self.short_run(&self.all(), hints, 1);
            let light = all.iter().take(SIMULATED_MAX).chain([&whole]);
            simulated.extend(light.map(|spec| spec.clone().rate(self.simulated_rate())));
            simulated.extend((self.spec.rate > SIMULATED_RATE).then_some(whole));
        }
        simulated.into_iter().map(|spec| spec.world(World::Sealed)).chain(all).collect()
    }

    fn simulated_rate(&self) -> f64 {
        // A rate of 0 means no limit.
        if self.spec.rate > 0.0 { self.spec.rate.min(SIMULATED_RATE) } else { SIMULATED_RATE }
    }

    /// Simulated runs without an end, each with a seed of its own: first without faults, and then in rounds with each of
    /// the [`pairs`](Self::pairs). Every second round has more time around its steps, and the load of the failed run.
    pub(super) fn short_simulations(&self, hints: &FailureHints) -> impl Iterator<Item = RunSpec> {
        let fault_free = (0..FAULT_FREE_RUNS).map(|round| (round, Subset::new()));
        let subsets = [self.pairs(), vec![Subset::new()]].concat();
        let rounds =
            (0..).flat_map(move |round| subsets.clone().into_iter().map(move |it| (round, it)));
        (1..).zip(fault_free.chain(rounds)).map(move |(number, (round, subset))| {
            let attempt = round % SHORTLIST_PADDINGS.len();
            let mut spec = self.short_run(&subset, hints, attempt).world(World::Sealed);
            if attempt == 0 || spec.rate == 0.0 {
                spec.rate = self.simulated_rate();
            }
            if subset.is_empty() {
                spec.time_limit = TIME_LIMIT_MIN;
            }
            spec.steps.iter_mut().for_each(|step| step.seed = None);
            spec.seed(self.spec.seed.unwrap_or_default().wrapping_add(number))
        })
    }

    /// For each order of two kinds of fault, the two steps that are nearest to the failure; those pairs first.
    fn pairs(&self) -> Vec<Subset> {
        let count = self.suspects.len();
        let kind = |position: usize| self.suspects[position].step.kind();
        let mut seen = BTreeSet::new();
        let all = (0..count).rev().flat_map(|last| (0..last).rev().map(move |first| (first, last)));
        let distinct = all.filter(|(first, last)| seen.insert((kind(*first), kind(*last))));
        let single = (count == 1).then(|| self.all());
        distinct.map(|(first, last)| Subset::from([first, last])).chain(single).collect()
    }

    /// The shortlisted run for `subset`, with only the violated workload. The second attempt has
    /// another seed and more padding, and pins its steps to nodes if it has several.
    fn short_run(&self, subset: &Subset, hints: &FailureHints, attempt: usize) -> RunSpec {
        let seed = self.spec.seed.unwrap_or_default().wrapping_add(attempt as u64);
        let workload = hints.workload.as_deref().unwrap_or(&self.spec.workload);
        let pins_nodes = attempt > 0 && subset.len() > 1;
        let mut spec = self.packed(subset, &SHORTLIST_PADDINGS[attempt], pins_nodes);
        spec = spec.workload(workload).seed(seed);
        // Clients that wait for a dead cluster cost most of the time of a run with an outage.
        if hints.is_outage && attempt == 0 && subset.len() <= FEW_STEPS {
            spec = spec.workload(combined::workload_names(workload).next().unwrap_or(workload));
            spec.keys = 1;
            spec.spares = SpareClients::None;
        }
        spec.steps = possible_steps(spec.steps.clone(), &spec);
        spec
    }

    fn is_smaller(&self, spec: &RunSpec) -> bool {
        spec.steps.len() < self.spec.steps.len()
            || spec.workload != self.spec.workload
            || spec.keys < self.spec.keys
            || spec.time_limit <= self.spec.time_limit.mul_f64(TIME_SHARE_MAX)
    }
}

/// The positions `0..count` without each half, then without each quarter, and so on down to single
/// positions, as in delta debugging (`ddmin`; Zeller and Hildebrandt 2002).
fn complements(count: usize) -> impl Iterator<Item = Subset> {
    let sizes = successors(Some(count), |size| (*size > 1).then(|| size.div_ceil(2))).skip(1);
    sizes.flat_map(move |size| {
        let without = move |part| (0..count).filter(|position| position / size != part).collect();
        (0..count.div_ceil(size)).map(without)
    })
}

/// Drops the steps that a run with `spec` would refuse, such as overlapping steps of one kind.
pub(super) fn possible_steps(steps: Vec<Step>, spec: &RunSpec) -> Vec<Step> {
    let cluster = ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum };
    scenario::possible(steps, &Setting { cluster, time_limit: spec.time_limit, seed: 0 }, |_| true)
}

/// Tells [`minimise`] whether a candidate still has the failure.
pub(super) trait CandidateTest {
    /// Whether `candidate` fails; false if no time is left to find out. `change` describes the
    /// candidate for the user, for example "keys 1".
    fn fails(&mut self, change: &str, candidate: &RunSpec) -> bool;
}

/// Reduces `start` one change at a time, and returns the smallest scenario that failed `test`.
/// The changes that save the most time come first, because they make later candidates cheaper.
pub(super) fn minimise(
    start: RunSpec,
    hints: &FailureHints,
    test: &mut dyn CandidateTest,
) -> RunSpec {
    let mut search = Minimiser { best: start, test };
    search.drop_workloads(hints.workload.as_deref());
    if let Some(last) = hints.last_step.as_ref().filter(|_| search.best.steps.len() > 2) {
        search.try_change("only the last step", |it| {
            it.steps = with_steps_before(&it.steps, std::slice::from_ref(last));
        });
    }
    // Milliseconds are easy to read. But with other times the event of a step may never come.
    let is_exact = search.best.steps.iter().any(Step::is_at_event);
    for step in search.best.steps.iter_mut().filter(|_| !is_exact) {
        step.at = whole_milliseconds(step.at);
        step.length = whole_milliseconds(step.length);
    }
    if let Some(ended) = hints.ended {
        search.try_change("nothing after the failure", |it| {
            let before = Vec::from_iter(it.steps.iter().filter(|step| step.at <= ended).cloned());
            it.steps = with_steps_before(&it.steps, &before);
            lower_time_limit(it, (ended + MARGIN).max(end_of_steps(it)));
        });
    }
    search.drop_steps();
    search.try_change("steps moved to run back to back from the start of the run", close_pauses);
    search.shorten_steps();
    search.try_change("no waits", close_pauses);
    search.reduce_load();
    search.best
}

/// The state of [`minimise`].
struct Minimiser<'a> {
    /// The smallest scenario that has failed so far.
    best: RunSpec,
    test: &'a mut dyn CandidateTest,
}

impl Minimiser<'_> {
    /// Applies `change` to the best scenario if the result still fails. Returns whether it did.
    fn try_change(&mut self, description: &str, change: impl FnOnce(&mut RunSpec)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        let is_kept = candidate != self.best && self.test.fails(description, &candidate);
        if is_kept {
            self.best = candidate;
        }
        is_kept
    }

    /// Tries the `violated` workload alone, and then drops as many other workloads as possible.
    fn drop_workloads(&mut self, violated: Option<&str>) {
        if let Some(alone) = violated {
            self.try_change(&format!("only the workload {alone}"), |it| it.workload = alone.into());
        }
        let all = self.best.workload.clone();
        for name in combined::workload_names(&all).filter(|name| Some(*name) != violated) {
            let rest = combined::workload_names(&self.best.workload).filter(|other| *other != name);
            let rest = Vec::from_iter(rest).join("+");
            if !rest.is_empty() {
                self.try_change(&format!("without the workload {name}"), |it| it.workload = rest);
            }
        }
    }

    /// Continues with the first of the [`complements`] that fails, until none does. The steps keep
    /// their times, so that a simulated run stays the same up to the first dropped step.
    fn drop_steps(&mut self) {
        let steps = self.best.steps.clone();
        let mut left: Vec<usize> = (0..steps.len()).collect();
        let mut dropped_max = steps.len();
        let mut passed: Vec<Subset> = Vec::new();
        'reduce: loop {
            // Even the last step may not be needed.
            let none = (left.len() == 1).then(Subset::new);
            for subset in complements(left.len()).chain(none) {
                let kept = Subset::from_iter(subset.iter().map(|position| left[*position]));
                let dropped = left.len() - kept.len();
                // A part of a subset that has passed is unlikely to fail. Dropping a single step is
                // tried nevertheless, so that each step of the result is known to be needed.
                let is_futile = dropped > 1 && passed.iter().any(|other| kept.is_subset(other));
                if dropped > dropped_max || is_futile {
                    continue;
                }
                let chosen = Vec::from_iter(kept.iter().map(|position| steps[*position].clone()));
                let chosen = with_steps_before(&steps, &chosen);
                // Nothing changes if the dropped steps stay for a step with the target `same`.
                if chosen == self.best.steps
                    || self.try_change(
                        &format!("{} of {} steps", chosen.len(), steps.len()),
                        |it| {
                            it.steps = chosen;
                            // Shorter candidates let more candidates fit into the budget.
                            lower_time_limit(it, end_of_steps(it) + 2 * MARGIN);
                        },
                    )
                {
                    (left, dropped_max) = (Vec::from_iter(kept), dropped);
                    continue 'reduce;
                }
                passed.push(kept);
            }
            return;
        }
    }

    /// Halves the length of each fault as often as the failure allows.
    fn shorten_steps(&mut self) {
        for position in 0..self.best.steps.len() {
            while self.best.steps[position].length / 2 >= FAULT_LENGTH_MIN
                && self.try_change(&format!("step {} half as long", position + 1), |it| {
                    it.steps[position].length = whole_milliseconds(it.steps[position].length / 2);
                })
            {}
        }
    }

    /// Tries a steady load, fewer nodes, fewer keys and a lower rate.
    fn reduce_load(&mut self) {
        self.try_change("the default load", |it| it.vary_load = false);
        self.try_change("no bursts", |it| it.bursts = false);
        // A concurrency of 0 stands for as many clients as the remaining nodes and keys need.
        for n in [1, 3] {
            if n < self.best.nodes {
                self.try_change(&format!("nodes {n}"), |it| (it.nodes, it.concurrency) = (n, 0));
            }
        }
        for n in [1, 2] {
            if n < self.best.keys {
                self.try_change(&format!("keys {n}"), |it| (it.keys, it.concurrency) = (n, 0));
            }
        }
        while self.best.rate / 2.0 >= RATE_MIN
            && self.try_change(&format!("rate {}", self.best.rate / 2.0), |it| it.rate /= 2.0)
        {
        }
    }
}

/// Shortens the time before, between and after the steps to [`SCENARIO_PADDING`].
fn close_pauses(spec: &mut RunSpec) {
    let plan = FailingPlan::of(spec);
    let packed = plan.packed(&plan.all(), &SCENARIO_PADDING, false);
    lower_time_limit(spec, packed.time_limit.max(TIME_LIMIT_MIN));
    spec.steps = packed.steps;
}

fn end_of_steps(spec: &RunSpec) -> Duration {
    spec.steps.iter().map(Step::end).max().unwrap_or_default()
}

pub(super) fn whole_milliseconds(duration: Duration) -> Duration {
    Duration::from_millis(duration.as_millis() as u64)
}

/// Lowers the time limit of `spec` to `limit`, rounded up to whole seconds for the reader's sake.
fn lower_time_limit(spec: &mut RunSpec, limit: Duration) {
    spec.time_limit = seconds(limit.as_secs_f64().ceil() as u64).min(spec.time_limit);
}

#[cfg(test)]
mod tests;
