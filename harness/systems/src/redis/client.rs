//! A worker's connection to one server, which may be a primary or a replica.

use std::net::SocketAddr;
use std::time::Duration;

use record::refusal;
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use super::resp::{Connection, Reply};
use super::server::lacks_role;
use crate::access::Access;
use crate::outcome::{Change, Failure, answered, is_read};
use crate::{BoxFuture, Client, Completion, ReadMode};

/// Supported interfaces.
pub(super) const INTERFACES: &[Interface] =
    &[Interface::Register, Interface::SizedRegister, Interface::Set, Interface::Counter];

/// Sets a key if it has the expected value, atomically. The second `SET` changes nothing, but a replica refuses it.
/// Otherwise a replica would answer "no" from its old data, and refuse only the requests that would have succeeded.
const CAS: &str = "local found = redis.call('GET', KEYS[1]) \
                   if found == ARGV[1] then redis.call('SET', KEYS[1], ARGV[2]) return 1 end \
                   redis.call('SET', KEYS[1], '', found and 'NX' or 'XX') return 0";

/// Beginnings of the errors with which Redis refuses a command before it executes it.
const REFUSALS: &[&str] = &[
    "ASK ",
    "BUSY ",
    "ERR unknown command",
    "LOADING ",
    "MASTERDOWN ",
    "MISCONF ",
    "MOVED ",
    "NOAUTH ",
    "NOPERM ",
    "NOREPLICAS ",
    "OOM ",
    "READONLY ",
    "WRONGTYPE ",
];

/// The deployment that a server belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A primary and its replicas: every server has all keys, and reads from a replica may be old.
    Primary,
    /// A cluster: a server refuses keys of other primaries.
    Cluster,
    /// Any server that speaks the protocol. It may lack `ROLE`, and have errors of its own.
    Compatible,
}

pub(super) struct RedisClient {
    connection: Option<Connection>,
    access: Access,
    address: SocketAddr,
    interface: Interface,
    read_mode: ReadMode,
    kind: Kind,
}

impl RedisClient {
    pub(super) fn new(
        access: Access,
        address: SocketAddr,
        interface: Interface,
        read_mode: ReadMode,
        kind: Kind,
    ) -> Self {
        RedisClient { connection: None, access, address, interface, read_mode, kind }
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        let failed =
            |error| Failure::without_effect(format!("connect to {}: {error}", self.address));
        let mut connection = Connection::open(&self.access, self.address).await.map_err(failed)?;
        if (self.kind, self.read_mode) == (Kind::Cluster, ReadMode::Local) {
            // Lets a replica of a cluster answer reads.
            connection.command(&["READONLY"]).await.map_err(failed)?;
        }
        Ok(connection)
    }

    async fn apply(
        &mut self,
        invocation: &Invocation,
        change: Change,
    ) -> Result<Completion, Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let result = self.run(&mut connection, invocation, &change).await;
        // After a connection error a late reply could be taken for that of a later request.
        if !matches!(&result, Err(failure) if failure.is_in_doubt()) {
            self.connection = Some(connection);
        }
        let value = result?;
        Ok(Completion { kind: EventKind::Ok, value, error: None })
    }

    async fn run(
        &self,
        connection: &mut Connection,
        invocation: &Invocation,
        change: &Change,
    ) -> Result<Value, Failure> {
        let must_lead = self.kind != Kind::Cluster && self.read_mode == ReadMode::Linearizable;
        if must_lead && is_read(invocation) {
            self.check_primary(connection).await?;
        }
        let name = invocation.key.as_ref().map_or_else(|| "\"\"".to_owned(), Value::to_string);
        let name = format!("{}{name}", self.access.prefix(':'));
        let argument = invocation.value.to_string();
        // Every change is a single command.
        change.requested();
        match (self.interface, invocation.f, &invocation.value) {
            (Interface::Set, "add", _) => {
                self.ask(connection, &["SADD", &name, &argument]).await?;
            }
            (Interface::Set, "read", _) => {
                let found = self.ask(connection, &["SMEMBERS", &name]).await?;
                return Ok(Value::list(found.elements().iter().map(value)));
            }
            (Interface::Counter, "add", _) => {
                self.ask(connection, &["INCRBY", &name, &argument]).await?;
            }
            (Interface::Counter, "read", _) => {
                return match value(&self.ask(connection, &["GET", &name]).await?) {
                    Value::Null => Ok(Value::from(0_u64)),
                    sum => Ok(sum),
                };
            }
            (_, "read", _) => return Ok(value(&self.ask(connection, &["GET", &name]).await?)),
            (_, "write", _) => {
                self.ask(connection, &["SET", &name, &argument]).await?;
            }
            (_, "cas", Value::List(pair)) if pair.len() == 2 => {
                let (expected, new) = (pair[0].to_string(), pair[1].to_string());
                let words = match &pair[0] {
                    Value::Null => vec!["SET", &name, &new, "NX"],
                    _ => vec!["EVAL", CAS, "1", &name, &expected, &new],
                };
                match self.ask(connection, &words).await? {
                    Reply::Integer(0) | Reply::String(None) => {
                        return Err(Failure::Refused(refusal::OTHER_VALUE));
                    }
                    _ => {}
                }
            }
            _ => return Err(Failure::unknown(invocation)),
        }
        Ok(invocation.value.clone())
    }

    /// Refuses a replica. A compatible server without roles answers for its whole cluster.
    async fn check_primary(&self, connection: &mut Connection) -> Result<(), Failure> {
        let reply = connection.command(&["ROLE"]).await.map_err(Failure::in_doubt)?;
        if self.kind == Kind::Compatible && lacks_role(&reply) {
            return Ok(());
        }
        match self.checked(reply)?.elements().first().and_then(Reply::text).as_deref() {
            Some("master") => Ok(()),
            _ => Err(Failure::Refused("the server is not the primary")),
        }
    }

    async fn ask(&self, connection: &mut Connection, words: &[&str]) -> Result<Reply, Failure> {
        self.checked(connection.command(words).await.map_err(Failure::in_doubt)?)
    }

    /// Redis has not executed a command that it answers with an error. Another server may have, for
    /// instance if its replication timed out.
    fn checked(&self, reply: Reply) -> Result<Reply, Failure> {
        let Reply::Error(error) = reply else { return Ok(reply) };
        let is_refusal = REFUSALS.iter().any(|refusal| error.starts_with(refusal));
        if is_refusal || self.kind != Kind::Compatible {
            Err(Failure::without_effect(error))
        } else {
            Err(Failure::in_doubt(error))
        }
    }
}

impl Client for RedisClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(answered(invocation, timeout, |change| self.apply(invocation, change)))
    }
}

/// Values are stored as JSON.
fn value(reply: &Reply) -> Value {
    match reply.text() {
        Some(text) => text.parse().unwrap_or_else(|_| Value::from(text.as_str())),
        None => Value::Null,
    }
}
