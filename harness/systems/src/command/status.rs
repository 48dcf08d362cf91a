//! Status requests to client programs. Each node has a program of its own for them.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::failure::NOT_OK;
use super::program::{Program, Reply, ReplyKind, Request, RunContext};
use super::start;
use crate::{NodeStatus, STATUS_PATIENCE};

/// Callers wait for this many times the slowest answer so far.
const TIMES_SLOWEST: u32 = 4;

/// The programs that report the status of nodes.
pub(super) struct StatusPrograms {
    context: Arc<RunContext>,
    /// By the address of the node; locked during a request, and none if no program runs.
    programs: Mutex<HashMap<SocketAddr, Arc<AsyncMutex<Option<Program>>>>>,
    /// Milliseconds of the slowest answer so far.
    slowest: AtomicU64,
    /// The reason why the last request failed.
    failure: Mutex<Option<String>>,
}

impl StatusPrograms {
    pub(super) fn new(context: Arc<RunContext>) -> Arc<StatusPrograms> {
        Arc::new(StatusPrograms {
            context,
            programs: Mutex::default(),
            slowest: AtomicU64::new(0),
            failure: Mutex::default(),
        })
    }

    /// Time for which callers should wait: generous for slow programs, so that their answers are
    /// not missed, and short for fast ones, so that a silent node delays nothing.
    pub(super) fn patience(&self) -> Duration {
        let slowest = Duration::from_millis(self.slowest.load(Ordering::Relaxed));
        (slowest * TIMES_SLOWEST).min(self.context.status_timeout).max(STATUS_PATIENCE)
    }

    /// Gives each node with an open request a new program. The old one ends with that request.
    pub(super) fn abandon_requests(&self) {
        self.programs.lock().retain(|_, program| program.try_lock().is_ok());
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    fn note(&self, address: SocketAddr, reason: &str) {
        let mut failure = self.failure.lock();
        *failure = Some(format!("status request to {address}: {reason}"));
    }

    /// Asks a node for its status; none if it does not answer. A caller that gives up does not end
    /// the program, which has its own time limit.
    pub(super) async fn ask(self: &Arc<Self>, address: SocketAddr) -> Option<NodeStatus> {
        let Reply { leads, term, committed, wall_clock, .. } = self.reply(address).await?;
        Some(NodeStatus { committed, wall_clock, ..NodeStatus::leading(leads, term) })
    }

    /// The same with the whole reply.
    pub(super) async fn reply(self: &Arc<Self>, address: SocketAddr) -> Option<Reply> {
        let program = {
            let mut programs = self.programs.lock();
            programs.entry(address).or_default().clone()
        };
        let program = program.lock_owned().await;
        let programs = self.clone();
        // The task notes a failure itself, because the caller may have given up by then.
        let asked = tokio::spawn(async move {
            let reply = programs.ask_program(program, address).await;
            reply.map_err(|reason| programs.note(address, &reason)).ok()
        });
        asked.await.ok()?
    }

    async fn ask_program(
        &self,
        mut place: OwnedMutexGuard<Option<Program>>,
        address: SocketAddr,
    ) -> Result<Reply, String> {
        let mut program = match place.take() {
            Some(program) => program,
            None => {
                let name = format!("status of {address}");
                let started =
                    start(self.context.clone(), name, address, self.context.first_workload());
                started.await.map_err(|error| error.to_string())?
            }
        };
        let began = Instant::now();
        let limit = self.context.status_timeout;
        let Ok(reply) = tokio::time::timeout(limit, program.ask(&Request::Status)).await else {
            let reason = format!("no answer to `status` within {limit:?}");
            program.end(&reason);
            return Err(format!(
                "{reason}, so the client program was ended; `status-timeout` of [client] sets the limit"
            ));
        };
        let reply = reply.map_err(|error| error.to_string())?;
        let took = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.slowest.fetch_max(took, Ordering::Relaxed);
        *place = Some(program);
        if reply.kind == ReplyKind::Ok {
            return Ok(reply);
        }
        let reason = reply.error.as_deref().unwrap_or("gave no error");
        Err(format!("{NOT_OK}: {reason}"))
    }
}
