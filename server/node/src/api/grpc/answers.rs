//! Computes the sizes of answers, and passes a call's answer from the node's threads to the call.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use prost::Message as _;
use proto::kv::pipelined_response::Response;
use server_core::state_machine::QueryReply;
use server_core::types::GroupId;
use tokio::sync::oneshot;

use super::refusal::Access;
use super::unread::{Account, Charge};
use crate::driver::{AnswerSink, Answered, Ask, NodeError, NodeHandle};

/// Memory of a key in a page, besides its bytes and those of its value.
const KEY_OVERHEAD_BYTES: usize = 192;

/// An answer with its charge against the memory for unread replies, or the size of an answer that was dropped for lack
/// of it.
pub(super) type Counted = Result<(Answered, Charge), usize>;

struct Call {
    account: Account,
    /// The waiting caller; `None` once it is answered.
    waiting: Mutex<Option<Waiting>>,
}

struct Waiting {
    caller: oneshot::Sender<Result<Counted, NodeError>>,
    reserved: Option<Charge>,
}

/// Like [`NodeHandle::ask`], but the answer is counted or dropped before the next one is made.
pub(super) async fn ask(
    node: &NodeHandle,
    (group, ask): (GroupId, Ask),
    account: &Account,
    reserved: Option<Charge>,
) -> Result<Counted, NodeError> {
    let (caller, answer) = oneshot::channel();
    let waiting = Mutex::new(Some(Waiting { caller, reserved }));
    node.submit_one(group, ask, Arc::new(Call { account: account.clone(), waiting })).await?;
    answer.await.unwrap_or(Err(NodeError::Lost))
}

impl Call {
    fn lock(&self) -> MutexGuard<'_, Option<Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AnswerSink for Call {
    fn answer(&self, _tag: u64, answer: Result<Answered, NodeError>) -> Option<Waker> {
        let Waiting { caller, reserved } = self.lock().take()?;
        // An error means that the caller is gone.
        let _ = caller.send(answer.map(|answered| {
            let size = size_of_answer(&answered);
            Ok((answered, self.account.admit(size, reserved).ok_or(size.1)?))
        }));
        None
    }

    fn is_closed(&self) -> bool {
        self.lock().as_ref().is_none_or(|waiting| waiting.caller.is_closed())
    }
}

/// The kind of access of an answer's request, and the size of its keys and values in memory.
pub(super) fn size_of_answer(answered: &Answered) -> (Access, usize) {
    match answered {
        Answered::Read(read) => match &read.reply {
            QueryReply::Get(Some(found)) => (Access::Read, found.value.len()),
            QueryReply::Scan { found, .. } => {
                let bytes = found.iter().map(|(key, found)| key.len() + found.value.len());
                (Access::Read, bytes.sum::<usize>() + found.len() * KEY_OVERHEAD_BYTES)
            }
            _ => (Access::Read, 0),
        },
        Answered::Write(write) => (Access::Write, write.outcome.encoded_len()),
        Answered::KeptAlive(_) => (Access::Write, 0),
    }
}

/// Like `size_of_answer`, for the response of another node, or of all groups.
pub(super) fn size_of_response(response: &Response) -> (Access, usize) {
    let bytes = response.encoded_len();
    match response {
        Response::Get(_) => (Access::Read, bytes),
        Response::Scan(page) => (Access::Read, bytes + page.found.len() * KEY_OVERHEAD_BYTES),
        _ => (Access::Write, bytes),
    }
}
