//! Client programs in any language, for a system whose protocol the harness does not speak.
//! `docs/reference/adapter-file.md` is the manual.
//!
//! ```text
//! program.rs   the program: one JSON object a line, a request and its reply
//! concurrent.rs  a program that serves many clients
//! messages.rs  what programs write to stderr
//! failure.rs   the errors for a program that breaks the protocol
//! idle_programs.rs  programs that wait until their node leads again
//! start_slots.rs  the limit on programs that start at the same time
//! status.rs    status requests
//! ```

mod concurrent;
mod failure;
mod idle_programs;
mod messages;
mod program;
mod start_slots;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::generator::Invocation;
use workloads::history::EventKind;
use workloads::workload::{Interface, Workload};

use self::concurrent::ConcurrentPrograms;
use self::failure::ANSWERED;
pub use self::failure::ClientFailure;
pub(crate) use self::program::shortened;
use self::program::{Program, Reply, ReplyKind, Request, RunContext};
use self::status::StatusPrograms;
use super::outcome::{Change, Failure, completion_by};
use super::{
    Adapter, BoxFuture, Client, Completion, NodeStatus, Nodes, System, SystemEntry, SystemOptions,
    adapted,
};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "command",
    about: "Any system that --adapter FILE describes: the command that starts a node, and a client \
            program in any language; see docs/reference/adapter-file.md.",
    interfaces: Interface::ALL,
    has_own_ports: true,
    version: || Ok("by an adapter".to_owned()),
    install: "nothing",
    build,
    ..SystemEntry::PLAIN
};

/// Creates the system that the adapter file describes.
pub(super) fn build(options: SystemOptions) -> Box<dyn System> {
    adapted::build(options.adapter.clone().unwrap_or_default(), options)
}

/// The clients and the status of a system, by a client program.
pub(crate) struct ClientPrograms {
    context: Arc<RunContext>,
    status: Arc<StatusPrograms>,
    /// None if each client has its own program.
    concurrent: Option<Arc<ConcurrentPrograms>>,
}

/// Time for a client program to connect, before it is started again. An interpreter may take
/// seconds on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(30);
const STILL_STARTING: &str = "the client program is still starting";
/// The number of status requests to each node that a cluster's start has time for, with one to spare.
const STATUSES_OF_A_START: u32 = 4;

impl ClientPrograms {
    pub(crate) fn new(adapter: &Adapter, options: &SystemOptions) -> ClientPrograms {
        let context = Arc::new(RunContext::new(adapter, options));
        let concurrent = context.is_concurrent().then(|| ConcurrentPrograms::new(context.clone()));
        let status = StatusPrograms::new(context.clone(), concurrent.clone());
        ClientPrograms { status, context, concurrent }
    }

    fn adapted(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static str,
    ) -> Box<dyn Client> {
        if let Some(programs) = &self.concurrent {
            return programs.client(address, workload);
        }
        let context = self.context.clone();
        let is_reusable = context.follows_leader();
        Box::new(AdaptedClient {
            context,
            node,
            address,
            workload,
            state: ClientState::Idle,
            is_reusable,
        })
    }
}

/// Starts a client program and waits until it has connected to its node.
async fn start(
    context: Arc<RunContext>,
    name: String,
    address: SocketAddr,
    workload: &str,
) -> io::Result<Program> {
    let start = Program::start(&context, &name, address, workload);
    tokio::time::timeout(START_LIMIT, start).await.unwrap_or_else(|_| {
        let reason = format!("the client program did not answer `open` within {START_LIMIT:?}");
        Err(io::Error::new(io::ErrorKind::TimedOut, reason))
    })
}

impl Nodes for ClientPrograms {
    fn name(&self) -> &'static str {
        ENTRY.name
    }

    fn initialize(
        &self,
        nodes: &BTreeMap<NodeId, SocketAddr>,
    ) -> BoxFuture<'_, Result<(), String>> {
        self.context.set_nodes(nodes);
        Box::pin(async { Ok(()) })
    }

    fn set_init_output(&self, output: &str) {
        *self.context.init.lock() = (!output.is_empty()).then(|| output.into());
        self.concurrent.iter().for_each(|programs| programs.end_programs());
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            tokio::time::timeout(patience, self.status.ask(address)).await.ok().flatten()
        })
    }

    fn status_patience(&self) -> Duration {
        self.status.caller_wait_time()
    }

    fn status_failure(&self) -> Option<String> {
        self.status.failure()
    }

    /// Enough for several statuses one after the other.
    fn start_limit(&self) -> Duration {
        super::START_LIMIT.max(self.context.status_timeout * STATUSES_OF_A_START)
    }
}

impl System for ClientPrograms {
    fn client(&self, node: NodeId, address: SocketAddr, _interface: Interface) -> Box<dyn Client> {
        self.adapted(node, address, self.context.first_workload())
    }

    fn workload_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.adapted(node, address, workload.name)
    }

    fn has_cheap_clients(&self) -> bool {
        self.concurrent.is_some()
    }

    fn running_version(&self, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move { self.status.ask_full_reply(address).await?.version })
    }

    fn serves(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.status.ask(address).await.is_some() })
    }

    fn refusal(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move { self.status.last_refusal(address) })
    }

    fn abandon_probes(&self) {
        self.status.abandon_requests();
    }

    fn end_client_programs(&self) {
        self.concurrent.iter().for_each(|programs| programs.end_programs());
        self.status.end_programs();
        self.context.idle.clear();
    }
}

struct AdaptedClient {
    context: Arc<RunContext>,
    node: NodeId,
    address: SocketAddr,
    workload: &'static str,
    state: ClientState,
    /// Whether another client may reuse this client's program afterwards.
    is_reusable: bool,
}

impl Drop for AdaptedClient {
    fn drop(&mut self) {
        if let ClientState::Runs(program) = std::mem::replace(&mut self.state, ClientState::Idle)
            && self.is_reusable
        {
            self.context.idle.keep((self.address, self.workload), program);
        }
    }
}

enum ClientState {
    /// No program; the next operation starts one.
    Idle,
    /// A program is starting. It continues to start even if an operation gives up waiting for it, but
    /// not after its client is dropped.
    Starts(JoinSet<io::Result<Program>>),
    Runs(Program),
}

impl AdaptedClient {
    /// Waits for a running program. Otherwise the worker is left in `Idle` or `Starts`.
    async fn ready(&mut self) -> Result<(), Failure> {
        if matches!(&self.state, ClientState::Runs(program) if !program.is_current(&self.context)) {
            self.state = ClientState::Idle;
        }
        if let ClientState::Idle = self.state {
            let name = format!("client of {}", self.node);
            let (context, address) = (self.context.clone(), self.address);
            let start = start(context.clone(), name, address, self.workload);
            let workload = self.workload;
            let start = async move {
                match context.idle.take((address, workload), &context).await {
                    Some(program) => Ok(program),
                    None => context.start_slots.run(address, start).await,
                }
            };
            self.state = ClientState::Starts(JoinSet::from_iter([start]));
        }
        let ClientState::Starts(start) = &mut self.state else {
            return Ok(());
        };
        let started = start.join_next().await.expect("the set has the one start");
        let started = started.unwrap_or_else(|error| Err(io::Error::other(error)));
        self.state = ClientState::Idle;
        self.state = ClientState::Runs(started.map_err(Failure::without_effect)?);
        Ok(())
    }

    /// Applies an operation. A program that fails or does not answer in time is ended, so that its
    /// late reply is not taken for that of a later operation.
    async fn apply(
        &mut self,
        invocation: &Invocation,
        until: Instant,
        change: &Change,
    ) -> Result<Completion, Failure> {
        let Ok(ready) = tokio::time::timeout_at(until, self.ready()).await else {
            return Err(Failure::without_effect(STILL_STARTING));
        };
        ready?;
        let ClientState::Runs(mut program) = std::mem::replace(&mut self.state, ClientState::Idle)
        else {
            return Err(Failure::without_effect("the client program is not running"));
        };
        let f = invocation.f;
        let request = Request::of(invocation);
        change.requested();
        let Ok(reply) = tokio::time::timeout_at(until, program.ask(&request)).await else {
            program.end_after_timeout(&format!("no answer to `{f}` in time"));
            return Err(Failure::in_doubt("no answer in time, so the client program was ended"));
        };
        let completion = completion_of(invocation, reply.map_err(Failure::in_doubt)?)?;
        // After an `info` the program is replaced, because its connection may be in any state.
        self.is_reusable &=
            completion.kind != EventKind::Info && idle_programs::STATELESS.contains(&f);
        self.state = ClientState::Runs(program);
        Ok(completion)
    }
}

/// Fails if the reply breaks the protocol.
fn completion_of(invocation: &Invocation, reply: Reply) -> Result<Completion, Failure> {
    let value = match (reply.kind, reply.value) {
        (ReplyKind::Ok, Some(value)) => value,
        (ReplyKind::Ok, None) => {
            let f = invocation.f;
            return Err(Failure::in_doubt(format!("{ANSWERED} {f} by `ok` without `value`")));
        }
        _ if reply.unexpected == Some(true) => {
            let (f, error) = (invocation.f, reply.error.unwrap_or_default());
            return Err(Failure::in_doubt(format!("{ANSWERED} {f} as unexpected: {error}")));
        }
        (ReplyKind::Fail | ReplyKind::Info, _) => invocation.value.clone(),
    };
    if reply.kind == ReplyKind::Fail && reply.served == Some(true) {
        return Ok(Completion::answered_no(invocation, reply.error.unwrap_or_default()));
    }
    Ok(Completion { kind: reply.kind.into(), value, error: reply.error })
}

impl Client for AdaptedClient {
    fn open(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.ready().await.map_err(|failure| failure.to_string()) })
    }

    /// An operation has no effect if no program was ready in time.
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            let change = Change::default();
            let applied = self.apply(invocation, Instant::now() + timeout, &change).await;
            let effects = self.context.effects(self.workload);
            applied.unwrap_or_else(|failure| completion_by(effects, invocation, &failure, &change))
        })
    }
}
