//! Sends the answer of a request to the caller that waits for it.

use std::fmt;
use std::sync::Arc;
use std::task::Waker;

use tokio::sync::oneshot;

use super::messages::{Answered, NodeError};

/// Receives the answers to many requests. Must not block.
pub trait AnswerSink: Send + Sync {
    /// Receives the answer to the request with this tag. The returned waker is woken after the last
    /// answer of a round.
    fn answer(&self, tag: u64, answer: Result<Answered, NodeError>) -> Option<Waker>;

    /// Whether the receiver of the answers is gone. If so, writes that have not begun are skipped.
    fn is_closed(&self) -> bool {
        false
    }
}

/// The destination of one answer. If it is dropped without one, the answer is [`NodeError::Lost`].
pub(super) struct ReplyTo<T: Into<Answered>>(Option<Destination<T>>);

enum Destination<T> {
    Caller(oneshot::Sender<Result<T, NodeError>>),
    Sink { sink: Arc<dyn AnswerSink>, tag: u64 },
}

/// Wakers that are woken when this is dropped, after all answers of a round.
#[derive(Debug, Default)]
pub(super) struct WakeList(Vec<Waker>);

impl<T: Into<Answered>> ReplyTo<T> {
    /// For a caller that waits for this answer only.
    pub(super) fn caller(sender: oneshot::Sender<Result<T, NodeError>>) -> ReplyTo<T> {
        ReplyTo(Some(Destination::Caller(sender)))
    }

    /// For a sink that receives many answers.
    pub(super) fn sink(sink: Arc<dyn AnswerSink>, tag: u64) -> ReplyTo<T> {
        ReplyTo(Some(Destination::Sink { sink, tag }))
    }

    /// Is the caller known to be gone?
    pub(super) fn is_closed(&self) -> bool {
        match &self.0 {
            Some(Destination::Caller(sender)) => sender.is_closed(),
            Some(Destination::Sink { sink, .. }) => sink.is_closed(),
            None => true,
        }
    }

    /// Sends the answer. A sink is woken when `wake_list` is dropped.
    pub(super) fn send(mut self, answer: Result<T, NodeError>, wake_list: &mut WakeList) {
        self.give(answer, wake_list);
    }

    fn give(&mut self, answer: Result<T, NodeError>, wake_list: &mut WakeList) {
        match self.0.take() {
            // An error means that the caller is gone.
            Some(Destination::Caller(sender)) => drop(sender.send(answer)),
            Some(Destination::Sink { sink, tag }) => {
                wake_list.0.extend(sink.answer(tag, answer.map(T::into)));
            }
            None => {}
        }
    }
}

impl<T: Into<Answered>> Drop for ReplyTo<T> {
    fn drop(&mut self) {
        self.give(Err(NodeError::Lost), &mut WakeList::default());
    }
}

impl<T: Into<Answered>> fmt::Debug for ReplyTo<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.0 {
            Some(Destination::Caller(_)) => "ReplyTo::Caller",
            Some(Destination::Sink { .. }) => "ReplyTo::Sink",
            None => "ReplyTo::Answered",
        })
    }
}

impl Drop for WakeList {
    fn drop(&mut self) {
        for waker in self.0.drain(..) {
            waker.wake();
        }
    }
}
