//! Transfers of leadership to another replica (Raft thesis §3.10).
//!
//! During a transfer raft-rs accepts no proposals, brings the new leader up to date, and tells it
//! to campaign at once. If it does not lead within an election timeout, this replica continues to
//! lead.

use super::change::TransferError;
use super::effects::{Rejection, Reply};
use crate::consensus::RaftEngine;
use crate::types::{NodeId, RequestId};

/// A transfer in progress.
#[derive(Debug, Clone, Copy, Hash)]
struct Pending {
    request: RequestId,
    to: NodeId,
    /// The tick at which it times out. That is later than in raft-rs, so that a new leader that
    /// campaigns late is still noticed.
    deadline: u64,
}

/// The transfer in progress, if there is one.
#[derive(Debug, Default, Hash)]
pub(super) struct Transfer {
    pending: Option<Pending>,
}

impl Transfer {
    /// Starts a transfer to `to`, which must have been checked by [`choose_transferee`].
    pub(super) fn start(
        &mut self,
        engine: &mut RaftEngine,
        request: RequestId,
        to: NodeId,
        deadline: u64,
    ) -> Result<(), TransferError> {
        if self.pending.is_some() || engine.transferee().is_some() {
            return Err(TransferError::InProgress);
        }
        engine.transfer_leader(to);
        self.pending = Some(Pending { request, to, deadline });
        Ok(())
    }

    /// The answer, once the transfer has succeeded or failed.
    pub(super) fn answer_if_finished(
        &mut self,
        engine: &RaftEngine,
        ticks: u64,
    ) -> Option<(RequestId, Reply)> {
        let Pending { request, to, deadline } = self.pending?;
        let id = engine.id();
        let reply = match engine.leader() {
            Some(leader) if leader == to => Reply::LeaderTransferred { leader },
            Some(leader) if leader != id => {
                Reply::Rejected(TransferError::Other { wanted: to, leader }.into())
            }
            Some(_) if ticks >= deadline => Reply::Rejected(TransferError::Aborted(to).into()),
            None if ticks >= deadline => Reply::Rejected(Rejection::Timeout),
            Some(_) | None => return None,
        };
        self.pending = None;
        Some((request, reply))
    }
}

/// The next leader: the requested one, or the active voter with the longest log.
pub(super) fn choose_transferee(
    engine: &RaftEngine,
    to: Option<NodeId>,
    is_active: impl Fn(NodeId) -> bool,
) -> Result<NodeId, TransferError> {
    let Some(to) = to else {
        return engine.furthest_voter(is_active).ok_or(TransferError::NoCandidate);
    };
    if engine.configuration().voters.contains(&to.0) {
        Ok(to)
    } else {
        Err(TransferError::NotAVoter(to))
    }
}
