//! A worker's connection to one node, and the operations of each workload interface. Values are
//! stored as JSON. A register is a path, and so is each element of a set.

use std::net::SocketAddr;
use std::time::Duration;

use record::refusal;
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use super::session::{Refusal, Session};
use crate::access::Access;
use crate::outcome::{Change, Failure, answered};
use crate::{BoxFuture, Client, Completion};

/// Supported interfaces.
pub(super) const INTERFACES: &[Interface] = &[Interface::Register, Interface::Set];

/// Matches any version in a write.
const ANY_VERSION: i32 = -1;

/// Consistency of reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reads {
    /// The node answers from its own state, which may be old.
    AsTheNodeHas,
    /// The node first catches up with the leader.
    Synced,
    /// The node first applies a write of its own, and with it all earlier ones.
    AfterWrite,
}

pub(super) struct ZooKeeperClient {
    session: Option<Session>,
    /// The highest transaction id (zxid) seen so far. The next session must not start from an older state.
    seen: i64,
    access: Access,
    address: SocketAddr,
    interface: Interface,
    reads: Reads,
}

impl ZooKeeperClient {
    pub(super) fn new(
        access: Access,
        address: SocketAddr,
        interface: Interface,
        reads: Reads,
    ) -> Self {
        ZooKeeperClient { session: None, seen: 0, access, address, interface, reads }
    }

    async fn apply(
        &mut self,
        invocation: &Invocation,
        change: Change,
    ) -> Result<Completion, Failure> {
        let mut session = match self.session.take() {
            Some(session) if session.is_fresh() => session,
            _ => Session::open(&self.access, self.address, self.seen).await.map_err(|error| {
                Failure::without_effect(format!("connect to {}: {error}", self.address))
            })?,
        };
        let result = self.run(&mut session, invocation, &change).await;
        self.seen = session.last_seen_zxid();
        // After a connection error a late reply could be taken for that of a later request.
        if !matches!(&result, Err(failure) if failure.is_in_doubt()) {
            self.session = Some(session);
        }
        Ok(Completion { kind: EventKind::Ok, value: result?, error: None })
    }

    async fn run(
        &self,
        session: &mut Session,
        invocation: &Invocation,
        change: &Change,
    ) -> Result<Value, Failure> {
        let name = invocation.key.as_ref().map_or_else(|| "\"\"".to_owned(), Value::to_string);
        let root = root(&self.access);
        if invocation.f == "read" {
            match self.reads {
                Reads::AsTheNodeHas => {}
                Reads::Synced => session.sync("/").await?,
                Reads::AfterWrite => write(session, &format!("{root}/before-reads"), "").await?,
            }
        }
        match (self.interface, invocation.f, &invocation.value) {
            (Interface::Set, "add", element) => {
                change.requested();
                add(session, &format!("{root}/set-{name}"), &element.to_string()).await?;
            }
            (Interface::Set, "read", _) => {
                return match session.children(&format!("{root}/set-{name}")).await {
                    Ok(names) => Ok(Value::list(names.iter().map(|name| value(name.as_bytes())))),
                    Err(Refusal::NoNode) => Ok(Value::list([])),
                    Err(refusal) => Err(refusal.into()),
                };
            }
            (Interface::Register, "read", _) => {
                return match session.get(&format!("{root}/register-{name}")).await {
                    Ok((data, _)) => Ok(value(&data)),
                    Err(Refusal::NoNode) => Ok(Value::Null),
                    Err(refusal) => Err(refusal.into()),
                };
            }
            (Interface::Register, "write", value) => {
                change.requested();
                write(session, &format!("{root}/register-{name}"), &value.to_string()).await?;
            }
            (Interface::Register, "cas", Value::List(pair)) if pair.len() == 2 => {
                cas(session, &format!("{root}/register-{name}"), &pair[0], &pair[1], change)
                    .await?;
            }
            _ => return Err(Failure::unknown(invocation)),
        }
        Ok(invocation.value.clone())
    }
}

impl Client for ZooKeeperClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(answered(invocation, timeout, |change| self.apply(invocation, change)))
    }
}

/// The path prefix of the run's data; empty if the harness started the cluster.
pub(super) fn root(access: &Access) -> String {
    access.namespace().map_or(String::new(), |space| format!("/{space}"))
}

/// Writes a path, creating it if needed. Paths are never removed, so a `set` after `NodeExists` finds the path.
async fn write(session: &mut Session, path: &str, text: &str) -> Result<(), Refusal> {
    let result = session.set(path, text.as_bytes(), ANY_VERSION).await;
    let Err(Refusal::NoNode) = result else { return result };
    match session.create(path, text.as_bytes()).await {
        Err(Refusal::NodeExists) => session.set(path, text.as_bytes(), ANY_VERSION).await,
        result => result,
    }
}

/// Writes on the condition that the version is still the one that was read.
async fn cas(
    session: &mut Session,
    path: &str,
    expected: &Value,
    new: &Value,
    change: &Change,
) -> Result<(), Failure> {
    let new = new.to_string();
    let refused = Failure::Refused(refusal::OTHER_VALUE);
    let result = match session.get(path).await {
        Ok((data, version)) if value(&data) == *expected => {
            change.requested();
            session.set(path, new.as_bytes(), version).await
        }
        Ok(_) => return Err(refused),
        Err(Refusal::NoNode) if *expected == Value::Null => {
            change.requested();
            session.create(path, new.as_bytes()).await
        }
        Err(Refusal::NoNode) => return Err(refused),
        Err(refusal) => return Err(refusal.into()),
    };
    match result {
        Err(Refusal::BadVersion | Refusal::NodeExists) => Err(refused),
        result => Ok(result?),
    }
}

async fn add(session: &mut Session, set: &str, element: &str) -> Result<(), Refusal> {
    let path = format!("{set}/{element}");
    let result = session.create(&path, b"").await;
    let Err(Refusal::NoNode) = result else { return result };
    match session.create(set, b"").await {
        Ok(()) | Err(Refusal::NodeExists) => session.create(&path, b"").await,
        refusal => refusal,
    }
}

/// Values are stored as JSON.
fn value(bytes: &[u8]) -> Value {
    let text = String::from_utf8_lossy(bytes);
    text.parse().unwrap_or_else(|_| Value::from(&*text))
}
