//! Client programs with `concurrent = true`: one process for each node and workload serves all their
//! clients and the status. Replies carry the id of their request, so a timeout ends no process.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::Shared;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use workloads::generator::Invocation;

use super::failure::ANSWERED;
use super::program::{Program, Reply, Request, RunContext, program_ended_error, read_reply};
use super::{completion_of, start};
use crate::outcome::{Change, Failure, completion_by};
use crate::{BoxFuture, Client, Completion};

/// Maximum number of requests that a program has not read yet.
const UNREAD_MAX: usize = 4096;

/// A request with the fields that only concurrent programs get.
#[derive(Serialize)]
struct Envelope<'a> {
    #[serde(flatten)]
    request: &'a Request<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout_ms: Option<u128>,
}

type Start = Shared<BoxFuture<'static, Result<Arc<ConcurrentProgram>, String>>>;

/// The programs of a run.
pub(super) struct ConcurrentPrograms {
    context: Arc<RunContext>,
    /// The latest start for each node and workload.
    starts: Mutex<HashMap<(SocketAddr, &'static str), Start>>,
    /// Number of clients so far.
    clients: AtomicU64,
}

impl ConcurrentPrograms {
    pub(super) fn new(context: Arc<RunContext>) -> Arc<ConcurrentPrograms> {
        Arc::new(ConcurrentPrograms { context, starts: Mutex::default(), clients: 0.into() })
    }

    pub(super) fn client(
        self: &Arc<Self>,
        address: SocketAddr,
        workload: &'static str,
    ) -> Box<dyn Client> {
        Box::new(ConcurrentClient { programs: self.clone(), address, workload, session: None })
    }

    /// Ends the programs, so that later requests get new programs.
    pub(super) fn end_programs(&self) {
        let starts = std::mem::take(&mut *self.starts.lock());
        starts.values().filter_map(Shared::peek).flatten().for_each(|program| program.task.abort());
    }

    /// Waits for a running program. Its start goes on if the caller gives up.
    pub(super) async fn wait_for_program(
        &self,
        address: SocketAddr,
        workload: &'static str,
    ) -> Result<Arc<ConcurrentProgram>, String> {
        let is_usable = |start: &&Start| {
            start.peek().is_none_or(|started| started.as_ref().is_ok_and(|it| it.is_running()))
        };
        let start = {
            let mut starts = self.starts.lock();
            let usable = starts.get(&(address, workload)).filter(is_usable).cloned();
            let start = usable.unwrap_or_else(|| self.start(address, workload));
            starts.insert((address, workload), start.clone());
            start
        };
        start.await
    }

    fn start(&self, address: SocketAddr, workload: &'static str) -> Start {
        let started =
            start(self.context.clone(), format!("client of {address}"), address, workload);
        let running =
            async { started.await.map(ConcurrentProgram::new).map_err(|it| it.to_string()) };
        let start = running.boxed().shared();
        tokio::spawn(start.clone().map(drop));
        start
    }
}

/// The requests without a reply, by their ids.
#[derive(Default)]
struct Awaited {
    last_id: u64,
    callers: BTreeMap<u64, oneshot::Sender<Result<Reply, String>>>,
}

/// A running program. Dropping this value ends it.
pub(super) struct ConcurrentProgram {
    lines: mpsc::Sender<String>,
    awaited: Arc<Mutex<Awaited>>,
    task: AbortHandle,
}

impl ConcurrentProgram {
    fn new(program: Program) -> Arc<ConcurrentProgram> {
        let (lines, unsent) = mpsc::channel(UNREAD_MAX);
        let awaited = Arc::<Mutex<Awaited>>::default();
        let task = tokio::spawn(serve(program, unsent, awaited.clone())).abort_handle();
        Arc::new(ConcurrentProgram { lines, awaited, task })
    }

    fn is_running(&self) -> bool {
        !self.lines.is_closed()
    }

    /// Sends a request and waits for its reply; none if that does not come in time.
    pub(super) async fn ask(
        &self,
        request: &Request<'_>,
        client: Option<u64>,
        timeout: Duration,
    ) -> Result<Option<Reply>, Failure> {
        let (caller, reply) = oneshot::channel();
        {
            let mut awaited = self.awaited.lock();
            awaited.callers.retain(|_, caller| !caller.is_closed());
            awaited.last_id += 1;
            let id = awaited.last_id;
            let timeout_ms = Some(timeout.as_millis());
            self.send(&Envelope { request, id: Some(id), client, timeout_ms })?;
            awaited.callers.insert(id, caller);
        }
        let Ok(reply) = tokio::time::timeout(timeout, reply).await else { return Ok(None) };
        reply.map_err(Failure::in_doubt)?.map(Some).map_err(Failure::in_doubt)
    }

    fn send(&self, envelope: &Envelope<'_>) -> Result<(), Failure> {
        let line = serde_json::to_string(envelope).map_err(Failure::without_effect)? + "\n";
        let sent = self.lines.try_send(line);
        sent.map_err(|_| Failure::without_effect("the client program takes no requests"))
    }
}

impl Drop for ConcurrentProgram {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Passes requests and replies on, until the program ends or breaks the protocol.
async fn serve(
    mut program: Program,
    mut unsent: mpsc::Receiver<String>,
    awaited: Arc<Mutex<Awaited>>,
) {
    let (reader, mut writer) = tokio::io::split(&mut program.stream);
    let mut reader = BufReader::new(reader);
    let write = async {
        while let Some(line) = unsent.recv().await {
            writer.write_all(line.as_bytes()).await.map_err(program_ended_error)?;
        }
        std::future::pending::<io::Result<Infallible>>().await
    };
    let read = async {
        loop {
            let reply = read_reply(&mut reader).await?;
            let mut awaited = awaited.lock();
            let id = reply.id.filter(|id| (1..=awaited.last_id).contains(id));
            let id = id.ok_or_else(|| {
                io::Error::other(format!(
                    "{ANSWERED} without the `id` of a request, which `concurrent = true` requires"
                ))
            })?;
            // The caller of a late reply has gone.
            if let Some(caller) = awaited.callers.remove(&id) {
                let _ = caller.send(Ok(reply));
            }
        }
    };
    let Err(error) = tokio::select! { biased; end = read => end, end = write => end };
    unsent.close();
    for caller in std::mem::take(&mut awaited.lock().callers).into_values() {
        let _ = caller.send(Err(error.to_string()));
    }
    program.end(&error.to_string());
}

struct ConcurrentClient {
    programs: Arc<ConcurrentPrograms>,
    address: SocketAddr,
    workload: &'static str,
    session: Option<Session>,
}

/// A client as its program knows it. It has one open operation at a time.
struct Session {
    program: Arc<ConcurrentProgram>,
    number: u64,
}

impl Drop for Session {
    fn drop(&mut self) {
        let client = Some(self.number);
        // A program that takes no requests has nothing to close.
        let _ = self.program.send(&Envelope {
            request: &Request::Close,
            id: None,
            client,
            timeout_ms: None,
        });
    }
}

impl ConcurrentClient {
    /// Takes the session out, so that it ends with an operation that is cancelled or not answered.
    async fn take_session(&mut self) -> Result<Session, String> {
        if let Some(session) = self.session.take().filter(|it| it.program.is_running()) {
            return Ok(session);
        }
        let program = self.programs.wait_for_program(self.address, self.workload).await?;
        Ok(Session { program, number: self.programs.clients.fetch_add(1, Ordering::Relaxed) })
    }

    async fn apply(
        &mut self,
        invocation: &Invocation,
        timeout: Duration,
        change: &Change,
    ) -> Result<Completion, Failure> {
        let session = tokio::time::timeout(timeout, self.take_session()).await;
        let session = session.unwrap_or_else(|_| Err(super::STILL_STARTING.to_owned()));
        let session = session.map_err(Failure::without_effect)?;
        change.requested();
        let request = Request::of(invocation);
        let reply = session.program.ask(&request, Some(session.number), timeout).await?;
        let reply = reply.ok_or_else(|| Failure::in_doubt("no answer in time"))?;
        self.session = Some(session);
        completion_of(invocation, reply)
    }
}

impl Client for ConcurrentClient {
    fn open(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            self.session = Some(self.take_session().await?);
            Ok(())
        })
    }

    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            let change = Change::default();
            let applied = self.apply(invocation, timeout, &change).await;
            let effects = self.programs.context.effects(self.workload);
            applied.unwrap_or_else(|failure| completion_by(effects, invocation, &failure, &change))
        })
    }
}
