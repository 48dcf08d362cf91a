//! The queue in front of a worker thread, and the result of one of its steps.

use std::sync::mpsc::{Receiver, Sender, channel};

use super::group::Completion;
use super::inbox::Urgency;

/// The tasks that wait for a worker thread, in their order.
#[derive(Debug)]
pub(super) struct Tasks<T> {
    receiver: Receiver<T>,
    next: Option<T>,
}

impl<T> Tasks<T> {
    pub(super) fn channel() -> (Sender<T>, Tasks<T>) {
        let (sender, receiver) = channel();
        (sender, Tasks { receiver, next: None })
    }

    /// Blocks until there is a task. Returns false if none is left and the sender is gone.
    pub(super) fn wait(&mut self) -> bool {
        self.next = self.next.take().or_else(|| self.receiver.recv().ok());
        self.next.is_some()
    }

    pub(super) fn peek(&mut self) -> Option<&T> {
        self.next = self.take();
        self.next.as_ref()
    }

    pub(super) fn take(&mut self) -> Option<T> {
        self.next.take().or_else(|| self.receiver.try_recv().ok())
    }
}

/// What a worker thread has completed in one step, for the core thread.
#[derive(Debug)]
#[must_use]
pub struct Report {
    pub(super) completions: Vec<Completion>,
    pub(super) urgency: Urgency,
}

impl Report {
    pub(super) fn urgent(completion: Option<Completion>) -> Report {
        Report { completions: completion.into_iter().collect(), urgency: Urgency::Now }
    }

    /// Whether the core thread must wake for it.
    pub fn is_urgent(&self) -> bool {
        self.urgency == Urgency::Now && !self.completions.is_empty()
    }
}
