//! The API for clients: the operations on single keys of the store's API.

use std::future::Future;
use std::pin::Pin;
use std::sync::mpsc::SyncSender;
use std::time::Duration;

use proto::admin::admin_server::{Admin, AdminServer};
use proto::kv::kv_server::{Kv, KvServer};
use proto::{admin, kv};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use crate::members::Change;
use crate::replica::{self, Input};
use crate::table::{Answer, Operation, Stored};

/// Timeout of a request. Its command may still be decided afterwards.
const PATIENCE: Duration = Duration::from_secs(5);
/// Interval at which the leader is polled.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub(crate) struct Api {
    node: u64,
    replica: SyncSender<Input>,
}

impl Api {
    pub(crate) fn new(node: u64, replica: SyncSender<Input>) -> Api {
        Api { node, replica }
    }

    pub(crate) async fn serve(self, listener: TcpListener) -> Result<(), tonic::transport::Error> {
        Server::builder()
            .add_service(KvServer::new(self.clone()))
            .add_service(AdminServer::new(self))
            .serve_with_incoming(TcpListenerStream::new(listener))
            .await
    }

    /// Asks the replica. Without an answer in time, a write may have had an effect.
    async fn ask<A>(&self, input: impl FnOnce(oneshot::Sender<A>) -> Input) -> Result<A, Status> {
        let (client, answer) = oneshot::channel();
        self.replica
            .try_send(input(client))
            .map_err(|_| error(kv::ErrorKind::Busy, false, "too many requests wait"))?;
        match timeout(PATIENCE, answer).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) | Err(_) => Err(error(kv::ErrorKind::Timeout, true, "no decision in time")),
        }
    }

    async fn command(&self, operation: Operation) -> Result<Answer, Status> {
        self.ask(|client| Input::Request(operation, client)).await
    }

    fn header(&self, revision: u64) -> Option<kv::ResponseHeader> {
        Some(kv::ResponseHeader { revision, node: self.node, ..kv::ResponseHeader::default() })
    }
}

fn error(kind: kv::ErrorKind, indefinite: bool, message: &str) -> Status {
    let detail = kv::ErrorDetail { kind: kind.into(), indefinite, ..kv::ErrorDetail::default() };
    let code = if indefinite { tonic::Code::DeadlineExceeded } else { tonic::Code::Unavailable };
    Status::with_details(code, message, prost::Message::encode_to_vec(&detail).into())
}

fn found(key: &[u8], stored: Option<Stored>) -> Option<kv::KeyValue> {
    let Stored { value, revision, version } = stored?;
    Some(kv::KeyValue {
        key: key.to_vec().into(),
        value: value.into(),
        revision,
        version,
        lease: 0,
    })
}

/// Methods of the store's API that this example lacks.
macro_rules! missing {
    ($($method:ident: $request:ty => $reply:ty),* $(,)?) => {
        $(fn $method<'a, 'b>(
            &'a self,
            _: Request<$request>,
        ) -> Pin<Box<dyn Future<Output = Result<Response<$reply>, Status>> + Send + 'b>>
        where
            'a: 'b,
            Self: 'b,
        {
            Box::pin(async { Err(Status::unimplemented("this example has single keys only")) })
        })*
    };
}

type NoStream<T> = tokio_stream::Empty<Result<T, Status>>;

#[tonic::async_trait]
impl Kv for Api {
    async fn get(
        &self,
        request: Request<kv::GetRequest>,
    ) -> Result<Response<kv::GetResponse>, Status> {
        let request = request.into_inner();
        let key = request.key.to_vec();
        let (revision, stored) = if request.mode() == kv::ReadMode::Local {
            self.ask(|client| Input::LocalRead(key.clone(), client)).await?
        } else {
            let answer = self.command(Operation::Get { key: key.clone() }).await?;
            (answer.revision, answer.before)
        };
        let header = self.header(revision);
        Ok(Response::new(kv::GetResponse { header, found: found(&key, stored) }))
    }

    async fn put(
        &self,
        request: Request<kv::PutRequest>,
    ) -> Result<Response<kv::PutResponse>, Status> {
        let kv::PutRequest { key, value, .. } = request.into_inner();
        let (key, value) = (key.to_vec(), value.to_vec());
        let answer = self.command(Operation::Put { key: key.clone(), value }).await?;
        let previous = found(&key, answer.before);
        Ok(Response::new(kv::PutResponse { header: self.header(answer.revision), previous }))
    }

    async fn delete(
        &self,
        request: Request<kv::DeleteRequest>,
    ) -> Result<Response<kv::DeleteResponse>, Status> {
        let key = request.into_inner().key.to_vec();
        let answer = self.command(Operation::Delete { key: key.clone() }).await?;
        let previous = found(&key, answer.before);
        Ok(Response::new(kv::DeleteResponse { header: self.header(answer.revision), previous }))
    }

    async fn compare_and_set(
        &self,
        request: Request<kv::CompareAndSetRequest>,
    ) -> Result<Response<kv::CompareAndSetResponse>, Status> {
        let kv::CompareAndSetRequest { key, expected, value, .. } = request.into_inner();
        let (key, value) = (key.to_vec(), value.to_vec());
        let expected = expected.map(|expected| expected.to_vec());
        let operation = Operation::CompareAndSet { key: key.clone(), expected, value };
        let answer = self.command(operation).await?;
        Ok(Response::new(kv::CompareAndSetResponse {
            header: self.header(answer.revision),
            swapped: answer.changed,
            previous: found(&key, answer.before),
        }))
    }

    type WatchStream = NoStream<kv::WatchResponse>;
    type PipelineStream = NoStream<kv::PipelineResponse>;

    missing! {
        open_session: kv::OpenSessionRequest => kv::OpenSessionResponse,
        append: kv::AppendRequest => kv::AppendResponse,
        txn: kv::TxnRequest => kv::TxnResponse,
        scan: kv::ScanRequest => kv::ScanResponse,
        watch: kv::WatchRequest => Self::WatchStream,
        grant_lease: kv::GrantLeaseRequest => kv::GrantLeaseResponse,
        keep_alive: kv::KeepAliveRequest => kv::KeepAliveResponse,
        revoke_lease: kv::RevokeLeaseRequest => kv::RevokeLeaseResponse,
        lock: kv::LockRequest => kv::LockResponse,
        unlock: kv::UnlockRequest => kv::UnlockResponse,
        pipeline: tonic::Streaming<kv::PipelineRequest> => Self::PipelineStream,
    }
}

#[tonic::async_trait]
impl Admin for Api {
    async fn status(
        &self,
        _: Request<admin::StatusRequest>,
    ) -> Result<Response<admin::StatusResponse>, Status> {
        let replica::Status { leader, term, applied, is_member, .. } =
            self.ask(Input::Status).await?;
        let role = if !is_member {
            "removed"
        } else if leader == self.node {
            "leader"
        } else {
            "follower"
        };
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        Ok(Response::new(admin::StatusResponse {
            node: self.node,
            role: role.to_owned(),
            term,
            leader,
            committed: applied,
            applied,
            wall_clock: now.map_or(0, |now| now.as_nanos() as i64),
            ..admin::StatusResponse::default()
        }))
    }

    async fn list_members(
        &self,
        _: Request<admin::ListMembersRequest>,
    ) -> Result<Response<admin::ListMembersResponse>, Status> {
        let status = self.ask(Input::Status).await?;
        let members = status.members.iter().map(|&node| {
            let role = if node == status.leader { "leader" } else { "voter" }.to_owned();
            admin::Member { node, role, ..admin::Member::default() }
        });
        Ok(Response::new(admin::ListMembersResponse {
            leader: status.leader,
            term: status.term,
            members: members.collect(),
            ..admin::ListMembersResponse::default()
        }))
    }

    async fn change_members(
        &self,
        request: Request<admin::ChangeMembersRequest>,
    ) -> Result<Response<admin::ChangeMembersResponse>, Status> {
        use admin::change_members_request::Change as Asked;
        let change = match request.into_inner().change {
            Some(Asked::Add(add)) => Change::Add(add.node),
            Some(Asked::Remove(remove)) => Change::Remove(remove.node),
            _ => return Err(Status::unimplemented("members can be added and removed only")),
        };
        let changed = self.ask(|operator| Input::Change(change, operator)).await?;
        changed.map_err(Status::failed_precondition)?;
        let listed = self.list_members(Request::new(admin::ListMembersRequest::default())).await?;
        let members = listed.into_inner().members;
        Ok(Response::new(admin::ChangeMembersResponse { members }))
    }

    async fn transfer_leader(
        &self,
        request: Request<admin::TransferLeaderRequest>,
    ) -> Result<Response<admin::TransferLeaderResponse>, Status> {
        let to = request.into_inner().to;
        let leader = self.ask(|operator| Input::Transfer(to, operator)).await?;
        let waits = async {
            while self.ask(Input::Status).await?.leader != leader {
                tokio::time::sleep(PAUSE).await;
            }
            Ok(Response::new(admin::TransferLeaderResponse { leader }))
        };
        let late = |_| Err(error(kv::ErrorKind::Timeout, true, "the leader did not change"));
        timeout(PATIENCE, waits).await.unwrap_or_else(late)
    }

    async fn snapshot(
        &self,
        _: Request<admin::SnapshotRequest>,
    ) -> Result<Response<admin::SnapshotResponse>, Status> {
        let index = self.ask(Input::Snapshot).await?;
        Ok(Response::new(admin::SnapshotResponse { index }))
    }

    missing! {
        init: admin::InitRequest => admin::InitResponse,
        add_group: admin::AddGroupRequest => admin::AddGroupResponse,
        abort_group: admin::AbortGroupRequest => admin::AbortGroupResponse,
        rebalance: admin::RebalanceRequest => admin::RebalanceResponse,
        list_groups: admin::ListGroupsRequest => admin::ListGroupsResponse,
        die: admin::DieRequest => admin::DieResponse,
    }
}
