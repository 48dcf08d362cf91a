//! Status requests to client programs. Each node has a program of its own for them, unless the
//! programs are concurrent.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::concurrent::ConcurrentPrograms;
use super::failure::NOT_OK;
use super::program::{Program, Reply, ReplyKind, Request, RunContext};
use super::{ClientFailure, start};
use crate::{NodeStatus, STATUS_PATIENCE};

/// The status timeout is this many times the usual response time of the slowest node.
const TIMES_SLOWEST: u32 = 4;
/// The usual response time is the median of this many responses, because one may have waited for a paused node.
const ANSWERS_KEPT: usize = 3;
const LIMIT_HINT: &str = "`status-timeout` of [client] sets the limit";

/// The status program of one node, or `None` if none runs. Locked during a request.
type Place = Arc<AsyncMutex<Option<Program>>>;

/// The programs that report the status of nodes.
pub(super) struct StatusPrograms {
    context: Arc<RunContext>,
    concurrent: Option<Arc<ConcurrentPrograms>>,
    /// By the address of the node.
    programs: Mutex<HashMap<SocketAddr, Place>>,
    /// The programs whose requests no caller waits for any more. One that answers may be back before a new program has
    /// started.
    abandoned: Mutex<HashMap<SocketAddr, Place>>,
    /// The times that the latest answers of each node took.
    answers: Mutex<HashMap<SocketAddr, VecDeque<Duration>>>,
    /// The reason why the last request failed.
    failure: Mutex<Option<String>>,
    /// The reason why the last request to each node failed, unless a later request succeeded.
    errors: Mutex<HashMap<SocketAddr, String>>,
}

impl StatusPrograms {
    pub(super) fn new(
        context: Arc<RunContext>,
        concurrent: Option<Arc<ConcurrentPrograms>>,
    ) -> Arc<StatusPrograms> {
        Arc::new(StatusPrograms {
            context,
            concurrent,
            programs: Mutex::default(),
            abandoned: Mutex::default(),
            answers: Mutex::default(),
            failure: Mutex::default(),
            errors: Mutex::default(),
        })
    }

    /// Time for which callers should wait: generous for slow programs, so that their answers are
    /// not missed, and short for fast ones, so that a silent node delays nothing.
    pub(super) fn caller_wait_time(&self) -> Duration {
        let usual = |times: &VecDeque<Duration>| {
            let mut times = Vec::from(times.clone());
            times.sort_unstable();
            times[(times.len() - 1) / 2]
        };
        let slowest = self.answers.lock().values().map(usual).max().unwrap_or_default();
        (slowest * TIMES_SLOWEST).min(self.context.status_timeout).max(STATUS_PATIENCE)
    }

    /// Lets no later request wait for one that is open.
    pub(super) fn abandon_requests(&self) {
        self.errors.lock().clear();
        let mut programs = self.programs.lock();
        self.abandoned.lock().extend(programs.extract_if(|_, program| program.try_lock().is_err()));
    }

    pub(super) fn end_programs(&self) {
        self.programs.lock().clear();
        self.abandoned.lock().clear();
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// The words with which a node last refused its status.
    pub(super) fn last_refusal(&self, address: SocketAddr) -> Option<String> {
        let said = ClientFailure::words_of_system(self.errors.lock().get(&address)?).to_owned();
        (!said.is_empty()).then_some(said)
    }

    fn note(&self, address: SocketAddr, reason: &str) {
        self.errors.lock().insert(address, reason.to_owned());
        let mut failure = self.failure.lock();
        *failure = Some(format!("status request to {address}: {reason}"));
    }

    /// Asks a node for its status; none if it does not answer. A caller that gives up does not end
    /// the program, which has its own time limit.
    pub(super) async fn ask(self: &Arc<Self>, address: SocketAddr) -> Option<NodeStatus> {
        let Reply { leads, term, committed, wall_clock, .. } = self.ask_full_reply(address).await?;
        Some(NodeStatus { committed, wall_clock, ..NodeStatus::leading(leads, term) })
    }

    /// Like `ask`, but returns the whole reply.
    pub(super) async fn ask_full_reply(self: &Arc<Self>, address: SocketAddr) -> Option<Reply> {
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
        place: OwnedMutexGuard<Option<Program>>,
        address: SocketAddr,
    ) -> Result<Reply, String> {
        let (reply, took) = match &self.concurrent {
            Some(programs) => self.ask_concurrent(programs, address).await?,
            None => self.ask_own(place, address).await?,
        };
        let mut answers = self.answers.lock();
        let times = answers.entry(address).or_default();
        times.push_front(took);
        times.truncate(ANSWERS_KEPT);
        if reply.kind == ReplyKind::Ok {
            self.errors.lock().remove(&address);
            return Ok(reply);
        }
        let reason = reply.error.as_deref().unwrap_or("gave no error");
        Err(format!("{NOT_OK}: {reason}"))
    }

    /// The reply, and the time that it took.
    async fn ask_concurrent(
        &self,
        programs: &ConcurrentPrograms,
        address: SocketAddr,
    ) -> Result<(Reply, Duration), String> {
        let program = programs.wait_for_program(address, self.context.first_workload()).await?;
        let began = Instant::now();
        let limit = self.context.status_timeout;
        let reply = program.ask(&Request::Status, None, limit).await;
        let reply = reply.map_err(|failure| failure.to_string())?;
        let reply =
            reply.ok_or_else(|| format!("no answer to `status` within {limit:?}; {LIMIT_HINT}"))?;
        Ok((reply, began.elapsed()))
    }

    /// Asks the node's own status program. Returns the reply, and the time that it took.
    async fn ask_own(
        &self,
        mut place: OwnedMutexGuard<Option<Program>>,
        address: SocketAddr,
    ) -> Result<(Reply, Duration), String> {
        let mut program = match place.take().filter(|program| program.is_current(&self.context)) {
            Some(program) => program,
            None => self.next_program(address).await?,
        };
        let began = Instant::now();
        let limit = self.context.status_timeout;
        let Ok(reply) = tokio::time::timeout(limit, program.ask(&Request::Status)).await else {
            let reason = format!("no answer to `status` within {limit:?}");
            program.end_after_timeout(&reason);
            return Err(format!("{reason}, so the client program was ended; {LIMIT_HINT}"));
        };
        let reply = reply.map_err(|error| error.to_string())?;
        *place = Some(program);
        Ok((reply, began.elapsed()))
    }

    /// A new program or the abandoned program, whichever is ready first.
    async fn next_program(&self, address: SocketAddr) -> Result<Program, String> {
        let abandoned = self.abandoned.lock().remove(&address);
        let returned = async { abandoned?.lock().await.take() };
        let name = format!("status of {address}");
        let started = start(self.context.clone(), name, address, self.context.first_workload());
        tokio::select! {
            biased;
            Some(program) = returned => Ok(program),
            started = started => started.map_err(|error| error.to_string()),
        }
    }
}
