//! Decides when steps may begin that depend on others: those with `same`, and those of episodes.
//!
//! ```text
//! episode 1              recovery   episode 2   recovery ...............   episode 4
//! ███ pause at a sync    ░░░░░░     ████ kill   ░░░░░░░░░░░░░░░░░░░░░░░░   ███
//!  ██ partition same                                 episode 3: skipped
//! ```
//!
//! A timed step asks for its permission in its own thread. The tracer holds a step at an event until it
//! is armed from here. The run measures the recoveries, and says when the time of an episode has come.
//! With `--await-recovery` it postpones a late episode and all later episodes, and skips none.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use platform::NodeId;
use tokio::sync::watch;
use tracer::requests::{self, Request};
use tracer::triggers::Whose;

use crate::faults::{event_triggered_fault, names_same};
use crate::plan::PlannedFault;
use crate::quiet::{self, QuietPeriods};
use crate::record::{FaultOutcome, FaultRecord, OPTIONAL};

/// The usual minimum time between the planned end of an episode and the start of the next one.
pub const EPISODE_GAP: Duration = Duration::from_millis(500);

/// The parameter of a record with the nanoseconds by which its episode was postponed.
const POSTPONED: &str = "postponed";

/// The reason in the record of a step whose run ended before its episode.
pub const NEVER_DUE: &str = "its episode never began";

/// The time by which a fault was postponed from the time in its step.
pub fn postponement(record: &FaultRecord) -> Duration {
    Duration::from_nanos(record.parameters[POSTPONED].as_u64().unwrap_or(0))
}

/// Whether a step waits for an event of the leader.
pub fn awaits_leader(plan: &[PlannedFault]) -> bool {
    plan.iter()
        .filter_map(event_triggered_fault)
        .any(|strike| strike.trigger.whose == Some(Whose::Leader))
}

/// Steps whose planned times overlap, or nearly so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Episode {
    /// The planned start of the episode's first step.
    pub start: Duration,
    /// The names of the episode's kinds of fault.
    pub kinds: Vec<&'static str>,
}

/// Marks the moment at which all faults that have begun so far were healed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Healed {
    /// The time of the last heal.
    pub time: Duration,
}

/// The dependencies between the steps of a run. The default has none.
#[derive(Debug, Default)]
pub struct Sequence {
    /// The steps, by the index of their records: first the timed steps, and then the event-triggered ones.
    steps: Vec<Step>,
    /// Empty for a run without episodes.
    episodes: Vec<Episode>,
    state: Mutex<State>,
    changed: Condvar,
    unconfirmed: watch::Sender<Option<Healed>>,
    /// Like `changed`, but wakes async tasks.
    changes: watch::Sender<()>,
    pub(crate) quiet: QuietPeriods,
}

#[derive(Debug, Clone, Copy)]
struct Step {
    start: Duration,
    episode: usize,
    /// The previous step, if this step targets that step's node.
    before: Option<usize>,
    /// The step's index in the tracer, if it waits for an event.
    strike: Option<usize>,
}

#[derive(Debug, Default)]
struct State {
    progress: Vec<Progress>,
    /// For each episode whose time has come, whether it has begun.
    admitted: Vec<bool>,
    /// For each of those episodes, the time by which it was postponed.
    delays: Vec<Duration>,
    /// In a run with adaptive timing, the time by which each step that has begun was postponed.
    paced: BTreeMap<usize, Duration>,
    /// The last heal, until the recovery from it is confirmed.
    unconfirmed: Option<Healed>,
    has_ended: bool,
}

impl State {
    /// The time by which an episode is postponed. One that is not decided yet has the delay so far.
    fn delay(&self, episode: usize) -> Duration {
        self.delays.get(episode).or(self.delays.last()).copied().unwrap_or_default()
    }

    /// The time by which a step is postponed. One that has not begun has the delay so far.
    fn pace(&self, index: usize) -> Duration {
        self.paced.get(&index).or(self.paced.values().max()).copied().unwrap_or_default()
    }
}

#[derive(Debug, Default, Clone, Copy)]
struct Progress {
    is_armed: bool,
    has_begun: bool,
    is_over: bool,
    /// The first node that the step hit.
    node: Option<NodeId>,
}

enum Permission {
    Pending,
    Granted,
    Refused(&'static str),
}

impl Sequence {
    /// The sequence of a plan without episodes. The plan includes the steps at events.
    pub fn new(plan: &[PlannedFault]) -> Sequence {
        let sequence = Sequence::of(plan, &vec![0; plan.len()], Vec::new());
        sequence.state.lock().admitted.push(true);
        sequence
    }

    /// The sequence of a plan in episodes. Steps less than `gap` apart share one, but the step at the position
    /// `ending` begins one of its own.
    pub fn in_episodes(plan: &[PlannedFault], gap: Duration, ending: Option<usize>) -> Sequence {
        let mut starts: Vec<Duration> = Vec::new();
        for planned in plan {
            let before = starts.last().copied().filter(|_| names_same(&planned.fault.variant()));
            starts.push(planned.start.max(before.unwrap_or_default()));
        }
        let mut positions = Vec::from_iter(0..plan.len());
        positions.sort_by_key(|&position| starts[position]);
        let mut episodes: Vec<Episode> = Vec::new();
        let mut episode_of = vec![0; plan.len()];
        let mut next_from = Duration::ZERO;
        for position in positions {
            let planned = &plan[position];
            let start = starts[position];
            if start >= next_from || ending == Some(position) {
                episodes.push(Episode { start, kinds: Vec::new() });
            }
            next_from = next_from.max((start + (planned.stop - planned.start)).saturating_add(gap));
            let latest = episodes.len() - 1;
            episode_of[position] = latest;
            if !episodes[latest].kinds.contains(&planned.kind.name) {
                episodes[latest].kinds.push(planned.kind.name);
            }
        }
        Sequence::of(plan, &episode_of, episodes)
    }

    fn of(plan: &[PlannedFault], episode_of: &[usize], episodes: Vec<Episode>) -> Sequence {
        let (mut positions, at_events): (Vec<usize>, Vec<usize>) =
            (0..plan.len()).partition(|&position| event_triggered_fault(&plan[position]).is_none());
        let timed = positions.len();
        positions.extend(at_events);
        let step = |(index, &position): (usize, &usize)| Step {
            start: plan[position].start,
            episode: episode_of[position],
            before: names_same(&plan[position].fault.variant())
                .then(|| positions.iter().position(|other| other + 1 == position))
                .flatten(),
            strike: index.checked_sub(timed),
        };
        let state = State { progress: vec![Progress::default(); plan.len()], ..State::default() };
        Sequence {
            steps: positions.iter().enumerate().map(step).collect(),
            episodes,
            state: Mutex::new(state),
            ..Sequence::default()
        }
    }

    /// The episodes, in the order of their times.
    pub fn episodes(&self) -> &[Episode] {
        &self.episodes
    }

    /// The position of the last episode in which a fault has begun.
    pub fn latest_episode(&self) -> Option<usize> {
        let state = self.state.lock();
        let begun =
            self.steps.iter().zip(&state.progress).filter(|(_, progress)| progress.has_begun);
        begun.map(|(step, _)| step.episode).max()
    }

    /// Ends the wait for the events of earlier episodes. Begins the next one if the cluster has
    /// recovered from all faults, and skips it otherwise.
    /// The episode is due `delay` after its planned start.
    pub fn decide_next_episode(&self, delay: Duration) {
        let mut state = self.state.lock();
        let is_ready = self.give_up_events(&mut state) && self.has_recovered(&state);
        let further = delay.saturating_sub(state.delays.last().copied().unwrap_or_default());
        if !further.is_zero() && self.steps.iter().any(|step| step.strike.is_some()) {
            // A world that does not answer has ended.
            let _ = requests::send::<()>(&Request::PostponeStrikes(further));
        }
        state.admitted.push(is_ready);
        state.delays.push(delay);
        self.advance(&mut state);
    }

    /// Waits until the next episode can begin. A recovery causes events too, so the steps of earlier
    /// episodes wait for their events until then.
    pub async fn wait_until_ready(&self) {
        let mut changes = self.changes.subscribe();
        loop {
            {
                let mut state = self.state.lock();
                if state.has_ended || self.has_recovered(&state) && self.give_up_events(&mut state)
                {
                    return;
                }
            }
            // The sender is a part of `self`.
            let _ = changes.changed().await;
        }
    }

    /// The time by which an episode was postponed.
    pub fn delay_of_episode(&self, position: usize) -> Duration {
        self.state.lock().delay(position)
    }

    /// Records that a run with adaptive timing begins a timed step `delay` later than planned.
    pub fn postpone_step(&self, index: usize, delay: Duration) {
        self.state.lock().paced.insert(index, delay);
    }

    pub(crate) fn pace_of_step(&self, index: usize) -> Duration {
        self.state.lock().pace(index)
    }

    pub(crate) fn delay_of_step(&self, index: usize) -> Duration {
        let of_episode = |step: &Step| self.delay_of_episode(step.episode);
        self.steps.get(index).map_or(Duration::ZERO, of_episode) + self.pace_of_step(index)
    }

    /// Ends the wait for the events of earlier episodes. False if an event has just come.
    fn give_up_events(&self, state: &mut State) -> bool {
        let next = state.admitted.len();
        let mut has_just_struck = false;
        for (step, progress) in self.steps.iter().zip(&mut state.progress) {
            let waits = step.episode < next && !progress.has_begun && !progress.is_over;
            if let Some(index) = step.strike.filter(|_| waits) {
                progress.is_over = give_up(index, None);
                has_just_struck |= !progress.is_over;
            }
        }
        !has_just_struck
    }

    fn has_recovered(&self, state: &State) -> bool {
        state.unconfirmed.is_none() && self.is_calm(state)
    }

    /// A channel that has a value while no fault is active or pending, and the recovery is not confirmed yet.
    pub fn watch_unconfirmed_recovery(&self) -> watch::Receiver<Option<Healed>> {
        self.unconfirmed.subscribe()
    }

    /// Lets the next episode begin, unless another fault has begun since this heal.
    pub fn confirm_recovery(&self, healed: Healed) {
        let mut state = self.state.lock();
        state.unconfirmed.take_if(|latest| *latest == healed);
        self.advance(&mut state);
    }

    /// Heals all faults of a run that `began` at this time, and skips those scheduled before `until`. Returns whether
    /// the heal came in time.
    pub fn stop_faults(&self, began: Instant, until: Instant) -> bool {
        let due = self
            .steps
            .iter()
            .filter(|step| began + step.start + self.delay_of_episode(step.episode) < until);
        for index in due.filter_map(|step| step.strike) {
            give_up(index, Some(quiet::REASON));
        }
        self.quiet.begin(until)
    }

    /// Whether a step targets the node of the previous step, so that its times are not the planned ones.
    pub(crate) fn follows_another(&self, index: usize) -> bool {
        self.steps.get(index).is_some_and(|step| step.before.is_some())
    }

    /// The node that `same` means in a step.
    pub(crate) fn same_node(&self, index: usize) -> Option<NodeId> {
        self.node_before(&self.state.lock(), self.steps.get(index)?)
    }

    /// Waits until a timed step may begin, at most until [`Self::stop_starting_steps`]. Fails with the reason why it is
    /// skipped.
    pub(crate) fn wait_for_permission(&self, index: usize) -> Result<(), &'static str> {
        let Some(step) = self.steps.get(index) else { return Ok(()) };
        let mut state = self.state.lock();
        loop {
            match self.permission(&state, step) {
                Permission::Pending => self.changed.wait(&mut state),
                Permission::Granted => return Ok(()),
                Permission::Refused(reason) => return Err(reason),
            }
        }
    }

    /// Notes the latest record of a step, and marks it if the run is valid without its effect.
    pub(crate) fn record_step(&self, record: &mut FaultRecord) {
        let index = record.index as usize;
        let Some(step) = self.steps.get(index) else { return };
        let mut state = self.state.lock();
        if record.outcome != FaultOutcome::Skipped && !state.progress[index].has_begun {
            state.progress[index].has_begun = true;
            state.progress[index].node = record.targets.first().copied();
            self.advance(&mut state);
        }
        let paced = state.paced.get(&index).copied().unwrap_or_default();
        let delay = (state.delay(step.episode) + paced).as_nanos() as u64;
        if delay > 0 {
            record.parameters[POSTPONED] = delay.into();
            // A fault at an event is planned for the time of its event.
            if step.strike.is_none() || record.installed_time.is_none() {
                record.planned_time += delay;
            }
        }
        if record.reason.as_deref() == Some(quiet::REASON) {
            record.parameters[OPTIONAL] = true.into();
        }
        if self.episodes.is_empty() || record.outcome == FaultOutcome::Installed {
            return;
        }
        let is_disturbed = self.steps.iter().enumerate().any(|(other, of_other)| {
            other != index && of_other.episode == step.episode && state.progress[other].has_begun
        });
        let is_refused = matches!(self.permission(&state, step), Permission::Refused(_));
        if is_disturbed || is_refused || step.strike.is_some() {
            record.parameters[OPTIONAL] = true.into();
        }
    }

    /// Notes that a step was healed or skipped.
    pub(crate) fn finish(&self, index: usize, now: impl FnOnce() -> Duration) {
        let mut state = self.state.lock();
        let Some(progress) = state.progress.get_mut(index) else { return };
        progress.is_over = true;
        // Reading the clock would move the times of a simulated run without episodes.
        if progress.has_begun && !self.episodes.is_empty() {
            state.unconfirmed = Some(Healed { time: now() });
        }
        self.advance(&mut state);
    }

    /// Lets no further step begin.
    pub(crate) fn stop_starting_steps(&self) {
        let mut state = self.state.lock();
        state.has_ended = true;
        self.advance(&mut state);
    }

    fn node_before(&self, state: &State, step: &Step) -> Option<NodeId> {
        state.progress[step.before?].node
    }

    fn permission(&self, state: &State, step: &Step) -> Permission {
        match state.admitted.get(step.episode) {
            None if state.has_ended => return Permission::Refused(NEVER_DUE),
            None => return Permission::Pending,
            Some(false) => {
                return Permission::Refused(
                    "the cluster had not recovered from an earlier episode",
                );
            }
            Some(true) => {}
        }
        match step.before.map(|before| state.progress[before]) {
            None | Some(Progress { node: Some(_), .. }) => Permission::Granted,
            Some(before) if before.has_begun => {
                Permission::Refused("the previous step hit no node")
            }
            Some(before) if before.is_over || state.has_ended => {
                Permission::Refused("the step before never began")
            }
            Some(_) => Permission::Pending,
        }
    }

    /// Arms or cancels the event-triggered steps whose permission is now decided, and wakes all waiters.
    fn advance(&self, state: &mut State) {
        for (position, step) in self.steps.iter().enumerate() {
            let Progress { is_armed, is_over, .. } = state.progress[position];
            let is_held = !self.episodes.is_empty() || step.before.is_some();
            let Some(index) = step.strike.filter(|_| is_held && !is_armed && !is_over) else {
                continue;
            };
            match self.permission(state, step) {
                Permission::Pending => {}
                Permission::Granted => {
                    let node = self.node_before(state, step).map(|node| node.0);
                    // A world that does not answer has ended.
                    let _ = requests::send::<()>(&Request::ArmStrike { index, node });
                    state.progress[position].is_armed = true;
                }
                Permission::Refused(reason) => {
                    state.progress[position].is_over = give_up(index, Some(reason));
                }
            }
        }
        let unconfirmed = state.unconfirmed.filter(|_| self.is_calm(state));
        self.unconfirmed
            .send_if_modified(|told| std::mem::replace(told, unconfirmed) != unconfirmed);
        self.changed.notify_all();
        self.changes.send_replace(());
    }

    /// Whether each step of the episodes that have begun is over, or depends on an event.
    fn is_calm(&self, state: &State) -> bool {
        let is_admitted =
            |index: &usize| state.admitted.get(self.steps[*index].episode) == Some(&true);
        (0..self.steps.len()).filter(is_admitted).all(|index| self.is_at_rest(state, index))
    }

    fn is_at_rest(&self, state: &State, index: usize) -> bool {
        let step = &self.steps[index];
        let progress = state.progress[index];
        let waits_in_vain =
            |before: usize| !state.progress[before].has_begun && self.is_at_rest(state, before);
        progress.is_over
            || !progress.has_begun
                && (step.strike.is_some() || step.before.is_some_and(waits_in_vain))
    }
}

/// Cancels an event-triggered step. Returns false if the event has already come.
fn give_up(index: usize, reason: Option<&str>) -> bool {
    let request = Request::GiveUpStrike { index, reason: reason.map(str::to_owned) };
    // A world that does not answer has ended.
    requests::send(&request).unwrap_or(true)
}

#[cfg(test)]
mod tests;
