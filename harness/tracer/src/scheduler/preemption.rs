//! Threads that compute for seconds without a system call, in a loop whose state never repeats.
//!
//! Such a thread may wait for another one, do honest work, or never end. Only running the others
//! tells these apart, so the thread is preempted. From then on long computations take virtual time,
//! as on a real machine.
//!
//! The place of a preemption depends on the machine, because user programs cannot count instructions
//! everywhere. So the first preemption ends the promise that a run repeats, and the outcome says so.

use std::collections::BTreeMap;
use std::time::Duration;

use stacks::{Frame, Stack};

use crate::tracer::tables::{Id, State, Wait};
use crate::tracer::world::World;
use crate::{Spin, WorldError};

/// The default of [`Setup::computation_limit`](crate::Setup::computation_limit). A loop must count as endless before
/// a search aborts its run as a hang, which it does after 10 CPU seconds.
const LIMIT: Duration = Duration::from_secs(4);
/// After the first preemption there is no repetition to protect, and the limit is divided by this.
const SLICES: u32 = 50;
/// During the final stop of the nodes, the limit is divided by this.
const FINAL_DIVISOR: u32 = 5;
/// A loop is endless once it has lasted this many limits without a system call.
const ENDLESS_FACTOR: u32 = 2;
/// The world ends once all preempted turns together have taken this many limits.
const TOTAL_FACTOR: u32 = 3;

/// The preemptions of a world. All durations are CPU time.
pub(crate) struct Preemptions {
    limit: Duration,
    total: Duration,
    /// The threads that have made no system call since their last preemption.
    loops: BTreeMap<Id, Loop>,
    pub(crate) first: Option<Spin>,
    /// See [`Request::End`](crate::requests::Request::End).
    pub(crate) is_run_over: bool,
}

struct Loop {
    /// The virtual time of its first preemption.
    since: u64,
    computed: Duration,
    /// The frames that the thread has not left meanwhile. The innermost one has the loop.
    frames: Vec<Frame>,
}

impl Preemptions {
    pub(crate) fn new(limit: Option<Duration>) -> Preemptions {
        Preemptions {
            limit: limit.unwrap_or(LIMIT),
            total: Duration::ZERO,
            loops: BTreeMap::new(),
            first: None,
            is_run_over: false,
        }
    }

    pub(crate) fn note_call(&mut self, id: Id) {
        self.loops.remove(&id);
    }

    /// The preempted thread that has computed longest since its last system call.
    pub(super) fn longest_loop(&self) -> Option<Id> {
        self.loops.iter().max_by_key(|(_, it)| it.computed).map(|(id, _)| *id)
    }

    fn is_endless(&self, id: Id) -> bool {
        self.loops.get(&id).is_some_and(|it| it.computed >= self.limit * ENDLESS_FACTOR)
    }
}

impl World {
    /// The CPU time without a stop after which a thread is preempted. `None` for the first program, which has no
    /// busy waits.
    pub(super) fn computation_limit(&self, id: Id) -> Option<Duration> {
        let thread = self.threads.get(&id)?;
        let Preemptions { limit, first, is_run_over, .. } = &self.preemptions;
        match first {
            _ if self.nodes.get(&0)?.main == Some(thread.process) => None,
            Some(_) => Some(*limit / SLICES),
            None if *is_run_over && thread.node > 0 => Some(*limit / FINAL_DIVISOR),
            None => Some(*limit),
        }
    }

    /// Lets the other threads run, after this one has `computed` without a stop.
    pub(super) fn preempt(&mut self, id: Id, computed: Duration) -> Result<(), WorldError> {
        let node = self.threads.get(&id).ok_or(WorldError::Lost)?.node;
        if self.preemptions.is_run_over && node > 0 {
            // No other thread sees how far the loop came, so the run still repeats.
            return self.kill_node(node);
        }
        let frames = self.frames_of(id, false).unwrap_or_default();
        let now = self.clock.now;
        let preemptions = &mut self.preemptions;
        let new = || Loop { since: now, computed: Duration::ZERO, frames: frames.clone() };
        let known = preemptions.loops.entry(id).or_insert_with(new);
        let is_kept = |old: &Frame| {
            frames.iter().any(|new| new.function == old.function && new.file == old.file)
        };
        known.frames.drain(..known.frames.iter().position(is_kept).unwrap_or(0));
        known.computed += computed;
        preemptions.total += computed;
        if preemptions.is_endless(id) || preemptions.total >= preemptions.limit * TOTAL_FACTOR {
            let seconds = preemptions.total.as_secs();
            return Err(WorldError::Spins { program: self.program_of(id), thread: id, seconds });
        }
        let pause = computed.min(preemptions.limit / SLICES);
        if preemptions.first.is_none() {
            self.preemptions.first = Some(self.describe_spin(node, id));
        }
        self.threads.set_state(id, State::Waiting(Wait::Busy, now + pause.as_nanos() as u64));
        Ok(())
    }

    /// Describes the loop of a thread. Its stack is empty unless the thread is stopped or was preempted.
    pub(super) fn describe_spin(&mut self, node: u16, id: Id) -> Spin {
        let (since, frames) = match self.preemptions.loops.get(&id) {
            Some(known) => (known.since, known.frames.clone()),
            None => (self.clock.now, self.frames_of(id, false).unwrap_or_default()),
        };
        Spin {
            node,
            program: self.program_of(id),
            stack: Stack::new(&frames),
            since: Duration::from_nanos(since),
            is_endless: self.preemptions.is_endless(id),
        }
    }
}
