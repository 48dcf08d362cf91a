//! The queue of answers for a stream. An answer counts against the memory for unread replies from its arrival, or is
//! dropped at once if that is full.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Waker};

use proto::client::{PipelineCut, PipelineSink};
use proto::kv::pipelined_response::Response;

use super::super::answers::{size_of_answer, size_of_response};
use super::super::refusal::{Access, Refusal};
use super::super::unread::{Account, Charge};
use crate::driver::{AnswerSink, Answered, NodeError};

/// The answer to a request of the stream.
#[derive(Debug)]
pub(super) enum Arrived {
    /// The answer of this node.
    Here(Result<Answered, NodeError>),
    /// The answer of the leader to a forwarded request.
    Leader(Result<Response, PipelineCut>),
    /// The answer of all groups.
    Everywhere(Result<Response, Refusal>),
    /// The answer, of this many bytes, was dropped for lack of memory.
    NoRoom { bytes: usize },
}

/// The answers that have arrived, with the tags of their requests. There are at most as many as
/// pending requests.
#[derive(Debug)]
pub(super) struct Replies {
    queue: Mutex<Queue>,
    pub(super) account: Account,
}

#[derive(Debug, Default)]
struct Queue {
    arrived: Vec<Arrival>,
    /// The memory reserved for the answers of repeated reads, by tag.
    reserved: BTreeMap<u64, Charge>,
    /// Wakes the stream's task if it waits.
    waker: Option<Waker>,
}

/// An answer, with its charge against the memory for unread replies. An error has no charge.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) tag: u64,
    pub(super) arrived: Arrived,
    pub(super) charge: Option<Charge>,
}

impl Replies {
    pub(super) fn new(account: Account) -> Replies {
        Replies { queue: Mutex::default(), account }
    }

    /// Takes all answers. If there are none, `cx` is woken when the next one arrives.
    pub(super) fn take(&self, cx: Option<&Context<'_>>) -> Vec<Arrival> {
        let mut queue = self.lock();
        if let Some(cx) = cx
            && queue.arrived.is_empty()
        {
            queue.waker = Some(cx.waker().clone());
        }
        std::mem::take(&mut queue.arrived)
    }

    /// Reserves memory for the answer to a repeated read. Returns false if none is available.
    pub(super) fn reserve(&self, tag: u64, bytes: usize) -> bool {
        let Some(charge) = self.account.admit((Access::Read, bytes), None) else { return false };
        self.lock().reserved.insert(tag, charge);
        true
    }

    /// Frees the memory reserved for a request that has ended without its answer.
    pub(super) fn release(&self, tag: u64) {
        self.lock().reserved.remove(&tag);
    }

    /// Adds the answer of all groups.
    pub(super) fn answer_of_all(&self, tag: u64, answer: Result<Response, Refusal>) {
        if let Some(waker) = self.put(tag, Arrived::Everywhere(answer)) {
            waker.wake();
        }
    }

    fn put(&self, tag: u64, mut arrived: Arrived) -> Option<Waker> {
        let size = match &arrived {
            Arrived::Leader(Ok(Response::Error(_))) => None,
            Arrived::Here(Ok(answered)) => Some(size_of_answer(answered)),
            Arrived::Leader(Ok(response)) | Arrived::Everywhere(Ok(response)) => {
                Some(size_of_response(response))
            }
            _ => None,
        };
        let mut queue = self.lock();
        let reserved = queue.reserved.remove(&tag);
        let charge = size.and_then(|size| self.account.admit(size, reserved));
        if let (Some((_, bytes)), None) = (size, &charge) {
            arrived = Arrived::NoRoom { bytes };
        }
        queue.arrived.push(Arrival { tag, arrived, charge });
        queue.waker.take()
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        // No code panics between two changes that belong together.
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AnswerSink for Replies {
    fn answer(&self, tag: u64, answer: Result<Answered, NodeError>) -> Option<Waker> {
        self.put(tag, Arrived::Here(answer))
    }
}

impl PipelineSink for Replies {
    fn answer(&self, tag: u64, answer: Result<Response, PipelineCut>) {
        if let Some(waker) = self.put(tag, Arrived::Leader(answer)) {
            waker.wake();
        }
    }
}
