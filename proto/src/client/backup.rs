//! Streams of backups.

use std::time::Duration;

use tonic::Streaming;

use super::attempts::Repeat;
use super::error::{ClientError, Failure};
use super::kv::Client;
use crate::admin::backup_client::BackupClient;
use crate::admin::{BackupChunk, ReadGroupRequest};

/// A chunk has about 1 MiB, or one value, which the server's settings limit to 32 MiB.
const CHUNK_BYTES_MAX: usize = 64 << 20;

/// The chunks of one group's backup.
#[derive(Debug)]
pub struct BackupStream {
    chunks: Streaming<BackupChunk>,
    address: String,
    /// The longest wait for one chunk.
    timeout: Duration,
}

impl Client {
    /// Starts to read a snapshot of a group, which has every write that was acknowledged before
    /// this call. The group's leader answers, so the client should follow leaders.
    pub async fn backup_group(&mut self, group: u32) -> Result<BackupStream, ClientError> {
        let timeout = self.options.attempt_timeout;
        self.operate(Repeat::Read, |attempt| async move {
            let request = attempt.connection.request(ReadGroupRequest { group });
            let mut client = BackupClient::new(attempt.connection.channel.clone())
                .max_decoding_message_size(CHUNK_BYTES_MAX);
            let chunks = attempt.within(client.read_group(request)).await?.into_inner();
            Ok(BackupStream { chunks, address: attempt.connection.address.clone(), timeout })
        })
        .await
    }
}

impl BackupStream {
    /// The next chunk; none after the last one. A stream that failed cannot be resumed.
    pub async fn chunk(&mut self) -> Result<Option<BackupChunk>, ClientError> {
        let failure = match tokio::time::timeout(self.timeout, self.chunks.message()).await {
            Ok(Ok(chunk)) => return Ok(chunk),
            Ok(Err(status)) => Failure::from_status(&self.address, &status),
            Err(_) => Failure::silent(&self.address),
        };
        Err(ClientError::Definite(failure))
    }
}
