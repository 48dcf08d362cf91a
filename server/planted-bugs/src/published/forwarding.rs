//! The bug `txn-retried-blindly`.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use proto::client::{Pipeline, PipelineCut, PipelineSink};
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use server::layers::{Forwarded, Layers, NoLayers};

use super::Switch;
use crate::benchmark::TXN_RETRIED_BLINDLY;
use crate::planted::lock;

/// Failed attempts that are remembered.
const FAILED_MAX: usize = 4096;

/// Forwards only the writes of a transaction whose earlier attempt met a broken connection.
#[derive(Debug, Clone)]
pub(super) struct BlindRetries {
    switch: Arc<Switch>,
    failed: Arc<Mutex<BTreeSet<TxnId>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TxnId {
    session: u64,
    sequence: u64,
}

impl BlindRetries {
    pub(super) fn new(switch: Arc<Switch>) -> BlindRetries {
        BlindRetries { switch, failed: Arc::default() }
    }

    pub(super) fn forward(
        &self,
        pipeline: &Pipeline,
        mut forwarded: Forwarded,
    ) -> Result<(), PipelineCut> {
        let Request::Txn(txn) = &mut forwarded.request else {
            return NoLayers.forward(pipeline, forwarded);
        };
        let context = txn.context.as_ref().filter(|context| context.session != 0);
        let Some(context) = context.filter(|_| !txn.compare.is_empty()) else {
            return NoLayers.forward(pipeline, forwarded);
        };
        let id = TxnId { session: context.session, sequence: context.sequence };
        let is_retry = lock(&self.failed).contains(&id);
        if is_retry && self.switch.is_on(TXN_RETRIED_BLINDLY) {
            txn.compare.clear();
        }
        let sink = Arc::new(Attempt { retries: self.clone(), id, is_retry, sink: forwarded.sink });
        let sent = NoLayers.forward(pipeline, Forwarded { sink, ..forwarded });
        sent.inspect_err(|cut| self.record(id, cut))
    }

    fn record(&self, id: TxnId, cut: &PipelineCut) {
        if matches!(cut, PipelineCut::Lost(_) | PipelineCut::NotSent(_)) {
            let mut failed = lock(&self.failed);
            if failed.len() >= FAILED_MAX {
                failed.pop_first();
            }
            failed.insert(id);
        }
    }
}

/// Sees the answer to one attempt.
struct Attempt {
    retries: BlindRetries,
    id: TxnId,
    is_retry: bool,
    sink: Arc<dyn PipelineSink>,
}

impl PipelineSink for Attempt {
    fn answer(&self, tag: u64, answer: Result<Response, PipelineCut>) {
        let is_harmless = match &answer {
            Ok(Response::Txn(txn)) => txn.held,
            Err(PipelineCut::NotSent(_)) => true,
            Ok(_) | Err(_) => false,
        };
        if self.is_retry && !is_harmless {
            self.retries.switch.announce(TXN_RETRIED_BLINDLY);
        }
        if let Err(cut) = &answer {
            self.retries.record(self.id, cut);
        }
        self.sink.answer(tag, answer);
    }
}
