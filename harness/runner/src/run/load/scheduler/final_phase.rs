//! The phases without a schedule, in which each worker sends a given list of operations.

use std::time::Duration;

use workloads::generator::Invocation;

use super::{Decision, Phase, Scheduler, Source};

impl Scheduler {
    /// Starts the final phase: the generator's last operations, in sequence on each worker.
    pub(crate) fn begin_final(&mut self) {
        let operations = self.final_operations();
        self.begin_operations(operations);
    }

    /// Draws the last operations of each worker.
    pub(crate) fn final_operations(&mut self) -> Vec<Vec<Invocation>> {
        let mut operations = Vec::new();
        for Source { generator, workers, .. } in &mut self.sources {
            operations.extend((0..workers.len()).map(|worker| generator.final_operations(worker)));
        }
        operations
    }

    /// Starts a final phase with these operations for each worker.
    pub(crate) fn begin_operations(&mut self, operations: Vec<Vec<Invocation>>) {
        self.phase = Phase::Final(self.now);
        for (state, operations) in self.workers.iter_mut().zip(operations) {
            state.last = operations.into();
            state.failures = 0;
        }
    }

    /// The earliest time from which a workload needs further operations to complete its test.
    pub(crate) fn unfinished_until(&self) -> Option<Duration> {
        self.sources.iter().filter_map(|source| source.generator.unfinished_until()).min()
    }

    /// Draws one operation for each ready worker of such a workload.
    pub(crate) fn unfinished_operations(&mut self) -> Vec<Vec<Invocation>> {
        let mut operations = Vec::new();
        for Source { generator, workers, .. } in &mut self.sources {
            let is_unfinished = generator.unfinished_until().is_some();
            operations.extend((0..workers.len()).map(|worker| {
                let is_due = is_unfinished && generator.is_ready(worker);
                Vec::from_iter(is_due.then(|| generator.next(worker)))
            }));
        }
        operations
    }

    pub(super) fn next_final(&mut self, since: Duration, now: Duration) -> Decision {
        for worker in 0..self.workers.len() {
            let state = &mut self.workers[worker];
            if !state.slots.is_busy()
                && let Some(position) = state.slots.usable(since)
                && let Some(invocation) = state.last.pop_front()
            {
                return self.invoke(worker, position, invocation, now, now);
            }
        }
        if self.workers.iter().any(|worker| worker.slots.is_busy() || !worker.last.is_empty()) {
            Decision::Pending
        } else {
            Decision::Done
        }
    }
}
