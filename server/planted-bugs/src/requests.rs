//! Bugs on the way of requests to the leader.

use std::sync::Arc;

use proto::client::{PipelineCut, PipelineSink};
use proto::kv::ReadMode;
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use server::layers::Forwarded;

/// Lets any node answer a read from its own state.
pub(crate) fn read_locally(request: &mut Request) {
    match request {
        Request::Get(get) => get.mode = ReadMode::Local.into(),
        Request::Scan(scan) => scan.mode = ReadMode::Local.into(),
        _ => {}
    }
}

/// Removes the session from a write, so that a repetition is not detected.
pub(crate) fn without_session(mut request: Request) -> Request {
    let context = match &mut request {
        Request::Put(put) => &mut put.context,
        Request::CompareAndSet(cas) => &mut cas.context,
        Request::Append(append) => &mut append.context,
        _ => return request,
    };
    if let Some(context) = context {
        (context.session, context.sequence) = (0, 0);
    }
    request
}

/// Makes a request that was lost with the connection count as not sent, so that the store resends it. It has no
/// session, so it counts as a new request.
pub(crate) fn again_if_lost(forwarded: Forwarded) -> Forwarded {
    Forwarded {
        request: without_session(forwarded.request),
        sink: Arc::new(NeverLost(forwarded.sink)),
        ..forwarded
    }
}

struct NeverLost(Arc<dyn PipelineSink>);

impl PipelineSink for NeverLost {
    fn answer(&self, tag: u64, answer: Result<Response, PipelineCut>) {
        let answer = answer.map_err(|cut| match cut {
            PipelineCut::Lost(reason) => PipelineCut::NotSent(reason),
            cut => cut,
        });
        self.0.answer(tag, answer);
    }
}
