//! The gRPC service `Backup`: streams a snapshot of a group that this node leads.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message;
use proto::admin::backup_server::{Backup, BackupServer};
use proto::admin::{BackupChunk, ReadGroupRequest};
use proto::kv::ErrorKind;
use server_core::state_machine::{Query, StateStoreError};
use server_core::types::GroupId;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::refusal::{Access, Refusal};
use super::revocable::revocable;
use super::router::Api;
use crate::backup::{Record, SnapshotExport};
use crate::driver::Administer;
use crate::security::{Credential, Right};

/// Maximum number of concurrent backup streams on one port.
const STREAMS_MAX: usize = 4;
/// Maximum number of chunks buffered for a slow client.
const CHUNKS_MAX: usize = 2;
/// A stream ends if its client reads nothing for this long, because the stream keeps a snapshot on disk.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of attempts to get a fresh snapshot. A request may be answered by a snapshot that began earlier, but not
/// twice.
const SNAPSHOT_ATTEMPTS: usize = 3;

type Chunks = mpsc::Sender<BackupChunk>;
type BoxedChunks = stream::BoxStream<'static, Result<BackupChunk, Refusal>>;

/// The gRPC service `Backup`.
#[derive(Debug)]
pub(crate) struct BackupService {
    api: Api,
    streams: Arc<Semaphore>,
}

impl BackupService {
    /// The service for a gRPC server.
    pub(crate) fn server(api: Api) -> BackupServer<BackupService> {
        BackupServer::new(BackupService { api, streams: Arc::new(Semaphore::new(STREAMS_MAX)) })
    }
}

#[tonic::async_trait]
impl Backup for BackupService {
    type ReadGroupStream = BoxStream<BackupChunk>;

    async fn read_group(
        &self,
        request: Request<ReadGroupRequest>,
    ) -> Result<Response<Self::ReadGroupStream>, Status> {
        let api = self.api.clone();
        let credential = request.extensions().get::<Credential>().cloned();
        let group = GroupId(request.into_inner().group);
        let Ok(permit) = Arc::clone(&self.streams).try_acquire_owned() else {
            let message = format!("this node sends {STREAMS_MAX} backups already");
            return Err(api.status_of(Refusal::definite(ErrorKind::Busy, message)));
        };
        let export = open(&api, group).await.map_err(|refusal| api.status_of(refusal))?;
        tracing::info!(group = group.0, revision = export.revision(), "sending a backup");
        let stopping = api.clone();
        let stream = spawn_stream(move |chunks| async move {
            let _permit = permit;
            tokio::select! {
                sent = send(export, chunks, STALL_TIMEOUT) => sent,
                () = stopping.streams_close() => Err(shutting_down()),
            }
        });
        let stream = stream.map_err(move |refusal| api.status_of(refusal));
        Ok(Response::new(revocable(stream, credential, Right::Admin)))
    }
}

/// Streams the chunks that a task sends, and then its error. The error bypasses the chunk buffer, so a stream ends
/// without an error only if it is complete.
fn spawn_stream<F: Future<Output = Result<(), Refusal>> + Send + 'static>(
    task: impl FnOnce(Chunks) -> F,
) -> BoxedChunks {
    let (chunks, received) = mpsc::channel(CHUNKS_MAX);
    let end = stream::once(tokio::spawn(task(chunks)))
        .filter_map(async |ended| ended.unwrap_or_else(|_| Err(shutting_down())).err().map(Err));
    ReceiverStream::new(received).map(Ok).chain(end).boxed()
}

fn shutting_down() -> Refusal {
    Refusal::definite(ErrorKind::Stopping, "the node is shutting down")
}

/// Opens a snapshot that has every write that was acknowledged before the call.
async fn open(api: &Api, group: GroupId) -> Result<SnapshotExport, Refusal> {
    if api.leaders.local_leadership(group).is_none() {
        let member = api.leaders.node_to_ask(group);
        if let Some(member) = member {
            // If that member is down, the client's next attempt hears of another one.
            api.leaders.not_leader(group, member, None);
        }
        return Err(Refusal::not_leader(member));
    }
    let refused = |error| Refusal::from_node(Access::Read, error);
    // Any linearizable read has the revision that the snapshot must reach.
    let read = api.node.read(group, Query::Lease { id: 0 }).await.map_err(refused)?;
    for _ in 0..SNAPSHOT_ATTEMPTS {
        api.node.administer(group, Administer::TakeSnapshot).await.map_err(refused)?;
        let Some(snapshot) = api.node.newest_snapshot(group) else { continue };
        let cluster = api.config.cluster.clone();
        let export = blocking(move || SnapshotExport::open(cluster, group, snapshot)).await?;
        if export.revision() >= read.revision.0 {
            return Ok(export);
        }
    }
    Err(Refusal::definite(ErrorKind::Busy, "the node has no recent snapshot"))
}

/// Sends chunks until the snapshot ends, or the client reads nothing for `stall_timeout`.
async fn send(
    mut export: SnapshotExport,
    chunks: Chunks,
    stall_timeout: Duration,
) -> Result<(), Refusal> {
    loop {
        let (next, rest) = blocking(move || Ok((export.next_record()?.map(chunk), export))).await?;
        let Some(chunk) = next else { return Ok(()) };
        export = rest;
        if let Err(error) = chunks.send_timeout(chunk, stall_timeout).await {
            tracing::warn!("the client of a backup does not read it: {error}");
            let message =
                format!("the backup is incomplete: it was not read for {stall_timeout:?}");
            return Err(Refusal::definite(ErrorKind::Timeout, message));
        }
    }
}

fn chunk(record: Record) -> BackupChunk {
    let record = record.encode_to_vec();
    BackupChunk { crc32c: crc32c::crc32c(&record), record: record.into() }
}

/// Reads from a snapshot on a thread that may block.
async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, StateStoreError> + Send + 'static,
) -> Result<T, Refusal> {
    let reason = match tokio::task::spawn_blocking(read).await {
        Ok(Ok(found)) => return Ok(found),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    let message = format!(
        "read a snapshot for a backup: {reason}\n\
         hint: after `ctl transfer-leader` another node is read"
    );
    tracing::error!("{message}");
    Err(Refusal::definite(ErrorKind::Unspecified, message))
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;
    use server_core::command::Versioned;
    use server_core::log_store::LogPosition;
    use server_core::membership::Configuration;
    use server_core::state_machine::{Changes, MemoryStateStore, SnapshotStore, StateStore};
    use server_core::types::{LogIndex, Term};

    /// Three records: the start, a page and the end.
    fn export() -> SnapshotExport {
        let mut state = MemoryStateStore::default();
        let applied = LogPosition { index: LogIndex(1), term: Term(1) };
        let mut changes = Changes { applied, ..Changes::default() };
        changes.keys.insert("key".into(), Some(Versioned::default()));
        state.write(changes).unwrap();
        let snapshot = state.take_snapshot(&Configuration::default()).unwrap();
        SnapshotExport::open("test".to_owned(), GroupId(0), snapshot).unwrap()
    }

    #[tokio::test]
    async fn a_stream_ends_with_an_error_unless_it_is_complete() {
        let whole = spawn_stream(|chunks| send(export(), chunks, STALL_TIMEOUT));
        assert_eq!(whole.try_collect::<Vec<_>>().await.unwrap().len(), 3);

        let (gave_up, has_given_up) = oneshot::channel();
        let stalled = spawn_stream(|chunks| async move {
            let sent = send(export(), chunks, Duration::from_millis(1)).await;
            gave_up.send(()).unwrap();
            sent
        });
        has_given_up.await.unwrap();
        assert_eq!(stalled.try_collect::<Vec<_>>().await.unwrap_err().kind, ErrorKind::Timeout);
    }
}
