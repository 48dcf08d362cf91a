//! A worker's connection to one server, which may be the primary or a standby.
//!
//! Every operation is one transaction, and a single statement where each key is written once, so
//! that its snapshot is as short as possible. A standby accepts no writes. It is read only in read
//! mode `local`, at repeatable read, the highest level that a standby supports. A server is asked
//! for its role when a connection is new, and before each write as long as it is a standby.

use std::net::SocketAddr;
use std::time::Duration;

use tokio_postgres::IsolationLevel;
use tokio_postgres::error::SqlState;
use workloads::generator::Invocation;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::errors::commit_failure;
use super::operations;
use super::session::Session;
use crate::access::Access;
use crate::outcome::{Change, Failure, answered, is_read};
use crate::{BoxFuture, Client, Completion, ReadMode, Settings};

/// The chosen isolation level.
pub(crate) fn isolation(settings: &Settings) -> IsolationLevel {
    match settings.get("isolation") {
        "repeatable-read" => IsolationLevel::RepeatableRead,
        "read-committed" => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::Serializable,
    }
}

/// Sets the level for statements outside a transaction.
fn set_default(level: IsolationLevel) -> &'static str {
    match level {
        IsolationLevel::Serializable => "SET default_transaction_isolation TO 'serializable'",
        IsolationLevel::RepeatableRead => "SET default_transaction_isolation TO 'repeatable read'",
        _ => "SET default_transaction_isolation TO 'read committed'",
    }
}

/// Options of the workers' connections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClientOptions {
    pub(crate) interface: Interface,
    pub(crate) isolation: IsolationLevel,
    pub(crate) read_mode: ReadMode,
}

pub(crate) struct PostgresClient {
    open: Option<Open>,
    access: Access,
    address: SocketAddr,
    options: ClientOptions,
}

struct Open {
    session: Session,
    /// Whether the server is a primary; `None` if it was not asked yet. A primary stays one until it exits, which also
    /// ends its connections.
    is_primary: Option<bool>,
}

impl PostgresClient {
    pub(crate) fn new(access: Access, address: SocketAddr, options: ClientOptions) -> Self {
        PostgresClient { open: None, access, address, options }
    }

    async fn apply(
        &mut self,
        invocation: &Invocation,
        change: Change,
    ) -> Result<Completion, Failure> {
        let mut open = match self.open.take().filter(|open| !open.session.is_closed()) {
            Some(open) => open,
            None => {
                Open { session: Session::open(&self.access, self.address).await?, is_primary: None }
            }
        };
        let result = self.transact(&mut open, invocation, &change).await;
        if !open.session.is_closed() {
            self.open = Some(open);
        }
        result
    }

    /// The server rolls a transaction back whose commit was not requested.
    async fn transact(
        &self,
        open: &mut Open,
        invocation: &Invocation,
        change: &Change,
    ) -> Result<Completion, Failure> {
        let ClientOptions { interface, isolation, read_mode } = self.options;
        let reads = is_read(invocation);
        let may_read = reads && read_mode == ReadMode::Local;
        let is_primary = match open.is_primary {
            Some(true) => true,
            Some(false) if may_read => false,
            _ => {
                let row = open.session.query_typed_one("SELECT pg_is_in_recovery()", &[]).await;
                let is_primary = match row {
                    // A server without the function has no standbys.
                    Err(error) if error.code() == Some(&SqlState::UNDEFINED_FUNCTION) => true,
                    row => !row?.try_get::<_, bool>(0)?,
                };
                if interface == Interface::WriteOnce {
                    let level = if is_primary { isolation } else { IsolationLevel::RepeatableRead };
                    open.session.batch_execute(set_default(level)).await?;
                }
                *open.is_primary.insert(is_primary)
            }
        };
        let isolation = match (is_primary, reads, read_mode) {
            (true, ..) => isolation,
            (false, false, _) => return Err(Failure::Refused("the server is a read-only standby")),
            (false, true, ReadMode::Linearizable) => {
                return Err(Failure::Refused("the server is a standby, which may be behind"));
            }
            (false, true, ReadMode::Local) => IsolationLevel::RepeatableRead,
        };
        let value = match interface {
            Interface::WriteOnce if reads => {
                operations::read_at_once(&open.session, invocation).await?
            }
            Interface::WriteOnce => {
                change.requested();
                operations::write_at_once(&open.session, invocation).await?
            }
            _ => {
                let begin = open.session.build_transaction();
                let begin = begin.isolation_level(isolation).read_only(reads);
                let transaction = begin.start().await?;
                let value = operations::apply(&transaction, interface, invocation).await?;
                change.requested();
                transaction.commit().await.map_err(|error| commit_failure(&error))?;
                value
            }
        };
        Ok(Completion { kind: EventKind::Ok, value, error: None })
    }
}

impl Client for PostgresClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(answered(invocation, timeout, |change| self.apply(invocation, change)))
    }
}
