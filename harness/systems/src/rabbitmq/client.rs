//! A worker's connection to one node, and the operations on queues.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use super::connection::{AmqpError, Confirmation, Connection, Declaration};
use crate::access::Access;
use crate::outcome::{Change, Failure, answered};
use crate::{BoxFuture, Client, Completion};

/// Supported interfaces.
pub(super) const INTERFACES: &[Interface] = &[Interface::Queue];

/// Type of the queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueueKind {
    /// Replicated by Raft.
    Quorum,
    /// Classic, with mirrors on all nodes by a policy.
    Mirrored,
}

impl QueueKind {
    /// Arguments of the queue's declaration.
    pub(super) fn arguments(self) -> &'static [(&'static str, &'static str)] {
        match self {
            QueueKind::Quorum => &[("x-queue-type", "quorum")],
            QueueKind::Mirrored => &[("x-queue-type", "classic")],
        }
    }
}

pub(super) struct RabbitClient {
    connection: Option<Connection>,
    access: Access,
    address: SocketAddr,
    kind: QueueKind,
    /// Queues that were declared over this connection.
    declared: BTreeSet<String>,
    /// Queues that any client of the run has declared.
    all: Queues,
}

/// Names of queues, shared by the clients of a run.
pub(super) type Queues = Arc<Mutex<BTreeSet<String>>>;

impl RabbitClient {
    pub(super) fn new(access: Access, address: SocketAddr, kind: QueueKind, all: Queues) -> Self {
        RabbitClient { connection: None, access, address, kind, declared: BTreeSet::new(), all }
    }

    /// Applies an operation. After an error the server closes the channel, so the next operation
    /// opens a new connection.
    async fn apply(
        &mut self,
        invocation: &Invocation,
        change: Change,
    ) -> Result<Completion, Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                self.declared.clear();
                Connection::open(&self.access, self.address)
                    .await
                    .map_err(Failure::without_effect)?
            }
        };
        let value = self.run(&mut connection, invocation, &change).await?;
        self.connection = Some(connection);
        Ok(Completion { kind: EventKind::Ok, value, error: None })
    }

    async fn run(
        &mut self,
        connection: &mut Connection,
        invocation: &Invocation,
        change: &Change,
    ) -> Result<Value, Failure> {
        let prefix = self.access.prefix('.');
        let queue = format!("{prefix}queue-{}", invocation.key.clone().unwrap_or_default());
        if !self.declared.contains(&queue) {
            self.all.lock().insert(queue.clone());
            let declared =
                connection.declare(&queue, self.kind.arguments(), Declaration::Durable).await;
            declared.map_err(Failure::without_effect)?;
            self.declared.insert(queue.clone());
        }
        change.requested();
        match invocation.f {
            "enqueue" => {
                let message = invocation.value.to_string();
                match connection.publish(&queue, message.as_bytes()).await? {
                    Confirmation::Confirmed => Ok(invocation.value.clone()),
                    Confirmation::Refused => {
                        Err(Failure::in_doubt("the server refused the message"))
                    }
                    Confirmation::Unroutable => {
                        Err(Failure::without_effect("the queue does not exist"))
                    }
                }
            }
            "dequeue" => match connection.take(&queue).await? {
                None => Ok(Value::Null),
                Some(message) => {
                    let text = String::from_utf8_lossy(&message);
                    Ok(text.parse().unwrap_or_else(|_| Value::from(&*text)))
                }
            },
            _ => Err(Failure::unknown(invocation)),
        }
    }
}

/// A server that closes a channel may have executed the request before.
impl From<AmqpError> for Failure {
    fn from(error: AmqpError) -> Failure {
        Failure::in_doubt(error)
    }
}

impl Client for RabbitClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(answered(invocation, timeout, |change| self.apply(invocation, change)))
    }
}
