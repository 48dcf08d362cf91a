//! A worker's connection. All its writes belong to one session, so that a retried write is applied
//! once. A system that speaks a part of the store's API may lack sessions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use proto::client::{Client as KvClient, ClientError, ClientOptions, Travel};
use workloads::generator::Invocation;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::operations::{self, Connection, Memory};
use crate::outcome::{Change, Failure, answered, is_read};
use crate::setup::processes::FIRST_KEEP_ALIVE;
use crate::{BoxFuture, Client, Completion, ReadMode};

/// Time limit of one attempt. An operation may make several within its own limit.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(800);

pub(crate) struct StoreClient {
    kv: Option<(Duration, KvClient)>,
    address: SocketAddr,
    interface: Interface,
    read_mode: ReadMode,
    uses_sessions: bool,
    /// The time at which the current session was opened.
    session: Option<Instant>,
    memory: Memory,
    attempt_timeout: Duration,
    /// None if it has a connection of its own.
    shared: Option<SharedConnections>,
}

/// One connection for each node and timeout. Hundreds of idle connections would cost more in pings than
/// the load does.
pub(super) type SharedConnections = Arc<Mutex<BTreeMap<(SocketAddr, [Duration; 2]), KvClient>>>;

impl StoreClient {
    pub(crate) fn new(address: SocketAddr, interface: Interface, read_mode: ReadMode) -> Self {
        StoreClient {
            kv: None,
            address,
            interface,
            read_mode,
            uses_sessions: true,
            session: None,
            memory: Memory::default(),
            attempt_timeout: ATTEMPT_TIMEOUT,
            shared: None,
        }
    }

    /// A client with its own session on a shared connection.
    pub(super) fn with_shared_connections(self, shared: SharedConnections) -> StoreClient {
        StoreClient { shared: Some(shared), ..self }
    }

    /// A client that uses single calls only. It never repeats a write of unknown outcome.
    pub(crate) fn without_sessions(self) -> StoreClient {
        StoreClient { uses_sessions: false, ..self }
    }

    /// The connection to the node, with the state that the process remembers.
    fn connection(&mut self, timeout: Duration) -> Connection<'_> {
        let (address, read_mode) = (self.address, self.read_mode);
        let stale = self.kv.as_ref().is_some_and(|(current, _)| *current != timeout);
        if stale {
            self.kv = None;
            self.session = None;
        }
        let travel = if self.uses_sessions { Travel::Pipelined } else { Travel::Unary };
        let (_, kv) = self.kv.get_or_insert_with(|| {
            let options = ClientOptions {
                timeout,
                attempt_timeout: self.attempt_timeout.min(timeout),
                travel,
                ..ClientOptions::new()
            };
            let new = || KvClient::new(vec![address.to_string()], options);
            match &self.shared {
                Some(shared) => (
                    timeout,
                    shared
                        .lock()
                        .entry((address, [timeout, self.attempt_timeout]))
                        .or_insert_with(new)
                        .sibling(),
                ),
                None => (timeout, new()),
            }
        });
        Connection { kv, read_mode, memory: &mut self.memory }
    }

    async fn apply(
        &mut self,
        invocation: &Invocation,
        timeout: Duration,
        change: Change,
    ) -> Result<Completion, Failure> {
        // The hundreds of spare clients keep no session alive, or they would use up the store's limit.
        let is_spare = self.shared.is_some();
        self.session.take_if(|opened| is_spare && opened.elapsed() + timeout >= FIRST_KEEP_ALIVE);
        if self.uses_sessions && self.session.is_none() && !is_read(invocation) {
            let opened = Instant::now();
            self.connection(timeout).kv.open_session().await?;
            self.session = Some(opened);
        }
        change.requested();
        let interface = self.interface;
        let mut connection = self.connection(timeout);
        let value = operations::apply(&mut connection, interface, invocation).await?;
        Ok(Completion { kind: EventKind::Ok, value, error: None })
    }
}

impl Client for StoreClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            let spare_began = self.shared.is_some().then(Instant::now);
            // An operation with several requests has the same limit as one with a single request.
            let completion =
                answered(invocation, timeout, |change| self.apply(invocation, timeout, change))
                    .await;
            if self.attempt_timeout < timeout
                && spare_began.is_some_and(|it| it.elapsed() >= timeout)
            {
                // A node whose answers outlast an attempt still serves, so this spare stops retrying early.
                self.attempt_timeout = timeout;
                self.kv = None;
                self.session = None;
            }
            if completion.kind == EventKind::Info {
                // The next write needs a new session, so that it is not taken for a retry of this one.
                self.session = None;
            }
            completion
        })
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure::Request { doubt: error.is_indefinite(), reason: error.to_string() }
    }
}
