//! A worker's connection to one member.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tonic::Code;
use workloads::generator::Invocation;
use workloads::generator::revisions::NO_OLD_REVISIONS;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::locks;
use super::operations::{self, Connection};
use super::session::Session;
use super::watches::{self, Watch};
use super::wire::kv_client::KvClient;
use crate::access::Access;
use crate::outcome::{Change, Failure, answered};
use crate::{BoxFuture, Client, Completion, ReadMode, Settings};

/// Longest reply. The set of a long run is read in one reply.
pub(super) const REPLY_BYTES_MAX: usize = 64 << 20;

pub(super) struct EtcdClient {
    session: Option<Session>,
    /// The watch that stays open.
    watch: Option<Watch>,
    access: Access,
    address: SocketAddr,
    interface: Interface,
    read_mode: ReadMode,
    settings: Arc<Settings>,
}

impl EtcdClient {
    pub(super) fn new(
        access: Access,
        address: SocketAddr,
        interface: Interface,
        read_mode: ReadMode,
        settings: Arc<Settings>,
    ) -> Self {
        EtcdClient { session: None, watch: None, access, address, interface, read_mode, settings }
    }

    async fn connect(&mut self) -> Result<Session, Failure> {
        if let Some(session) = &self.session {
            return Ok(session.clone());
        }
        let session = Session::open(&self.access, self.address).await?;
        self.session = Some(session.clone());
        Ok(session)
    }

    async fn apply(
        &mut self,
        invocation: &Invocation,
        change: Change,
    ) -> Result<Completion, Failure> {
        // In a cluster that others use too, a compaction would end the history of their keys, and a
        // transaction at a missing revision can leave the members with different data.
        if self.access.namespace().is_some() && matches!(invocation.f, "compact" | "read-put") {
            return Err(Failure::Refused(NO_OLD_REVISIONS));
        }
        let session = self.connect().await?;
        let kv = KvClient::new(session.channel.clone()).max_decoding_message_size(REPLY_BYTES_MAX);
        let (read_mode, prefix) = (self.read_mode, self.access.prefix('/'));
        let settings = Arc::clone(&self.settings);
        let mut connection = Connection { session, kv, read_mode, prefix, settings, change };
        let value = match self.interface {
            Interface::LockSet => locks::apply(&mut connection, invocation).await?,
            Interface::Watch if matches!(invocation.f, "watch" | "poll") => {
                watches::apply(&mut connection, &mut self.watch, invocation).await?
            }
            interface => operations::apply(&mut connection, interface, invocation).await?,
        };
        Ok(Completion { kind: EventKind::Ok, value, error: None })
    }
}

impl Client for EtcdClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            let completion =
                answered(invocation, timeout, |change| self.apply(invocation, change)).await;
            if completion.error.as_deref().is_some_and(refuses_token) {
                self.session = None;
            }
            completion
        })
    }
}

/// Whether a new login may help. A member forgets its tokens in a restart, and they expire. The code
/// does not tell that: locks and elections send `Unknown`, and a watch is cancelled as not permitted.
fn refuses_token(error: &str) -> bool {
    let signs = ["invalid auth token", "auth store is old", "header is old", "permission denied"];
    signs.iter().any(|sign| error.contains(sign))
}

/// The only message of `ResourceExhausted` after which nothing was changed. `database space exceeded`
/// is also sent after a write was applied. etcd defines it with that code, but sends it as `Unknown`.
const TOO_MANY_REQUESTS: &str = "etcdserver: too many requests";

/// Errors that a member returns before it processes a request mean that the request had no effect;
/// after any other error it may have had one. A request was never sent if its connection failed.
impl From<tonic::Status> for Failure {
    fn from(status: tonic::Status) -> Failure {
        let reason = format!("{:?}: {}", status.code(), status.message());
        let has_no_effect = match status.code() {
            Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::NotFound
            | Code::Unimplemented
            | Code::PermissionDenied
            | Code::Unauthenticated => true,
            Code::ResourceExhausted | Code::Unknown if status.message() == TOO_MANY_REQUESTS => {
                true
            }
            // The client itself gives this code to a reply that is too large.
            Code::OutOfRange
                if status.message().starts_with("etcdserver: mvcc: required revision") =>
            {
                return Failure::answered_no(reason);
            }
            _ => is_connection_failure(&status),
        };
        if has_no_effect { Failure::without_effect(reason) } else { Failure::in_doubt(reason) }
    }
}

/// Whether the connection for the request could not be opened.
fn is_connection_failure(status: &tonic::Status) -> bool {
    std::iter::successors(status.source(), |&error| error.source())
        .any(|error| error.is::<tonic::ConnectError>())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::super::replies;
    use super::*;

    #[tokio::test]
    async fn a_session_whose_token_is_refused_is_not_used_again() {
        let member = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let played = replies::mock_server();
        let mut client = (played.client)(member.local_addr().unwrap(), Interface::Register);
        let write = Invocation { f: "write", key: Some(1.into()), value: 3.into() };
        let refusal = played.cases.iter().find(|case| case.reply.ends_with("auth token")).unwrap();
        let serve = async || {
            let (stream, _) = member.accept().await.unwrap();
            let (mut stream, frame) = (played.serve)(stream).await.unwrap();
            stream.write_all(&frame(refusal.bytes.clone())).await.unwrap();
            stream
        };
        let mut open_connections = Vec::new();
        for _ in 0..2 {
            let limit = Duration::from_secs(30);
            let (completion, stream) =
                tokio::join!(client.invoke(&write, limit), tokio::time::timeout(limit, serve()));
            open_connections.push(stream.expect("the client connects"));
            assert_eq!(completion.kind, EventKind::Fail);
        }
    }

    #[tokio::test]
    async fn a_cluster_of_others_gets_no_compaction_and_no_transaction_in_the_past() {
        let member = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        member.set_nonblocking(true).unwrap();
        let (access, address) = (Access::external(), member.local_addr().unwrap());
        let mut client = EtcdClient::new(
            access,
            address,
            Interface::Watch,
            ReadMode::Linearizable,
            Arc::default(),
        );
        for (f, value) in [("compact", "7"), ("read-put", r#"["0/a", 1, 7]"#)] {
            let invocation = Invocation { f, key: None, value: value.parse().unwrap() };
            let completion = client.invoke(&invocation, Duration::from_secs(1)).await;
            assert_eq!(completion.error.as_deref(), Some(NO_OLD_REVISIONS));
        }
        assert!(member.accept().is_err(), "the client has connected");
    }
}
