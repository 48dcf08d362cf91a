//! Clients that watch all keys of the first group, on one node after the other.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use rand::RngExt;
use server::state_machine::KeyRange;
use server::types::GroupId;
use server::watch::{Watch, WatchError};

use super::coverage::Counter;
use super::event::Event;
use super::invariants::WatchedWhole;
use super::node::ReplicaId;
use super::world::World;

/// A client that watches.
#[derive(Debug, Default)]
pub(super) struct Watcher {
    /// The process where it watches, and its watch.
    watch: Option<(ReplicaId, u64, Watch)>,
    /// The first revision that was not reported yet; 0 to start with new changes.
    next: u64,
    seen: WatchedWhole,
}

impl World {
    /// The watcher reads all available changes, and schedules its next step.
    pub(super) fn watcher_looks(&mut self, watcher: usize) {
        let pause = self.client_rng.random_range(5_000..80_000);
        self.schedule(pause, Event::Watch { watcher });
        let mut own = std::mem::take(&mut self.watchers[watcher]);
        let lives = |world: &World, at: ReplicaId, boot| {
            let node = &world.nodes[at.node];
            node.is_up && node.boot == boot && node.paused_until <= world.now
        };
        if own.watch.as_ref().is_some_and(|(at, boot, _)| !lives(self, *at, *boot)) {
            own.watch = None;
        }
        match &mut own.watch {
            None => self.watch_somewhere(&mut own),
            Some((at, _, watch)) => {
                while let Some(result) = look(watch) {
                    match result {
                        Ok(batch) => {
                            own.next = batch.revision + 1;
                            self.coverage.add(Counter::ChangesWatched, batch.events.len() as u64);
                            for event in &batch.events {
                                let result = own.seen.on_reported(at.node as u64 + 1, event);
                                self.must_hold(result);
                            }
                        }
                        Err(error) => {
                            self.watch_ended(&mut own, error);
                            break;
                        }
                    }
                }
            }
        }
        self.watchers[watcher] = own;
    }

    fn watch_somewhere(&mut self, own: &mut Watcher) {
        let at = ReplicaId {
            node: self.client_rng.random_range(0..self.nodes.len()),
            group: GroupId(0),
        };
        let boot = self.nodes[at.node].boot;
        let Some(process) = self.process(at.node) else { return };
        match process.driver.handle().watch(at.group, KeyRange::all(), own.next) {
            Ok(watch) => own.watch = Some((at, boot, watch)),
            Err(error) => self.watch_ended(own, error),
        }
    }

    /// The missed changes cannot be read any more, so the watcher starts again.
    fn watch_ended(&mut self, own: &mut Watcher, error: WatchError) {
        if let WatchError::Compacted { .. } | WatchError::Scattered { .. } = error {
            self.coverage.count(Counter::WatchesTooLate);
            *own = Watcher::default();
        }
        own.watch = None;
    }
}

/// The next changes, if there are any.
fn look(watch: &mut Watch) -> Option<Result<server::watch::WatchBatch, WatchError>> {
    let next = pin!(watch.next());
    match next.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}
