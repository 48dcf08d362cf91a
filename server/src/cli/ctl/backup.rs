//! The command that writes a backup.
//!
//! The groups are read one after the other, and the first group last. Its snapshot has the shard
//! map. If that map still has the groups that were listed at the start, and none is being added,
//! then no key has moved to another group meanwhile. Otherwise the backup starts again.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use prost::Message;
use proto::admin::BackupChunk;
use proto::client::{Client, ClientError, ErrorKind};
use serde_json::json;

use super::connect::ConnectArgs;
use super::output::Output;
use super::{Answer, CtlError};
use crate::backup::{BackupError, BackupWriter, GroupStart, Header, Kind, Record, Summary};
use crate::shard::ShardMap;

/// Maximum number of attempts of a backup.
const ATTEMPTS_MAX: usize = 3;
/// Interval at which the addition of a group is checked for its end.
const POLL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Args)]
pub(super) struct BackupArgs {
    /// The file. An existing one is replaced when the new backup is complete.
    file: PathBuf,
}

/// The reason why a backup was not completed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Incomplete {
    #[error(transparent)]
    File(#[from] BackupError),
    #[error(
        "a group is being added: {0}\n\
         hint: try again when `ctl group list` shows that it is done, or give a longer --timeout"
    )]
    Adding(String),
    #[error("a group was added during the backup\nhint: try again")]
    GroupsChanged,
    #[error("read group {group}: {reason}")]
    Stream { group: u32, reason: String },
    #[error(
        "read group {group}: {source}\n\
         hint: a leader with an older version of the server cannot send backups"
    )]
    Unsupported { group: u32, source: ClientError },
}

pub(super) async fn backup(
    connect: &ConnectArgs,
    args: BackupArgs,
    output: &mut Output<'_>,
) -> Result<Answer, CtlError> {
    let mut attempts = 1;
    let summary = loop {
        match attempt(connect, &args.file).await {
            Err(CtlError::Backup(Incomplete::GroupsChanged | Incomplete::Stream { .. }))
                if attempts < ATTEMPTS_MAX =>
            {
                attempts += 1;
            }
            ended => break ended?,
        }
    };
    let groups = summary.groups.iter().map(|group| {
        json!({
            "group": group.group,
            "revision": group.revision,
            "keys": group.counts.keys,
            "leases": group.counts.leases,
            "locks": group.counts.locks,
        })
    });
    let json = json!({
        "file": args.file.to_string_lossy(),
        "cluster": summary.header.cluster,
        "groups": groups.collect::<Vec<_>>(),
    });
    output.write_answer(&json, |out| {
        writeln!(out, "{}", summary.describe_groups().join("\n"))?;
        writeln!(out, "wrote {}", args.file.display())
    })?;
    Ok(Answer::Yes)
}

async fn attempt(connect: &ConnectArgs, file: &Path) -> Result<Summary, CtlError> {
    let mut client = connect.admin_client()?;
    let mut writer = BackupWriter::create(file).map_err(Incomplete::File)?;
    let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let cluster = client.status().await?.cluster;
    let groups = settled_groups(&mut client, connect.operator_timeout()).await?;
    let order: Vec<u32> = groups.iter().rev().copied().collect();
    let header = Header { cluster, started, groups: order.clone() };
    writer.append(Kind::Header(header)).map_err(Incomplete::File)?;
    for group in order {
        writer = copy_group(&mut client, writer, group, &groups).await?;
    }
    Ok(blocking(move || writer.finish()).await?)
}

/// The groups, ascending, once none is being added.
async fn settled_groups(client: &mut Client, timeout: Duration) -> Result<Vec<u32>, CtlError> {
    let start = Instant::now();
    loop {
        let list = client.list_groups().await?;
        if list.groups.iter().all(|group| group.state == "active") {
            return Ok(list.groups.iter().map(|group| group.id).collect());
        }
        if start.elapsed() >= timeout {
            return Err(Incomplete::Adding(list.migration).into());
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn copy_group(
    client: &mut Client,
    mut writer: BackupWriter,
    group: u32,
    groups: &[u32],
) -> Result<BackupWriter, CtlError> {
    let mut stream = client.backup_group(group).await.map_err(|source| {
        // The error of gRPC for an unknown service has no text of the store.
        let failure = source.failure();
        if failure.kind == Some(ErrorKind::Unspecified) && !failure.message.contains("hint:") {
            Incomplete::Unsupported { group, source }.into()
        } else {
            CtlError::Client(source)
        }
    })?;
    let broken = |reason: String| Incomplete::Stream { group, reason };
    loop {
        let chunk = stream.chunk().await.map_err(|error| broken(error.to_string()))?;
        let record = decode(chunk).map_err(broken)?;
        if matches!(&record, Kind::GroupStart(start) if !has_groups(start, groups)) {
            return Err(Incomplete::GroupsChanged.into());
        }
        let is_last = matches!(record, Kind::GroupEnd(_));
        writer = blocking(move || writer.append(record).map(|()| writer)).await?;
        if is_last {
            return Ok(writer);
        }
    }
}

fn decode(chunk: Option<BackupChunk>) -> Result<Kind, String> {
    let chunk = chunk.ok_or("the stream ended early")?;
    if crc32c::crc32c(&chunk.record) != chunk.crc32c {
        return Err("a chunk has a wrong checksum".to_owned());
    }
    let record = Record::decode(chunk.record).map_err(|error| error.to_string())?;
    record.kind.ok_or_else(|| "a chunk has a record of a later version".to_owned())
}

/// Does the shard map in a snapshot, if there is one, have exactly these groups?
fn has_groups(start: &GroupStart, groups: &[u32]) -> bool {
    start.map.is_empty()
        || ShardMap::decode_map(&start.map).is_ok_and(|map| {
            map.migration.is_none() && map.groups.iter().map(|group| &group.id).eq(groups)
        })
}

/// Writes on another thread, so that a slow disk does not delay the pings of the connection.
async fn blocking<T: Send + 'static>(
    write: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, Incomplete> {
    let written = tokio::task::spawn_blocking(write).await;
    Ok(written.map_err(|error| BackupError::Refused(format!("write the backup: {error}")))??)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::shard::Placement;
    use crate::types::NodeId;

    #[test]
    fn a_group_that_was_added_or_begun_after_the_listing_is_noticed() {
        let nodes = BTreeSet::from([NodeId(1)]);
        let first = ShardMap::initial(&nodes, 2);
        let begun =
            first.with_migration_started(&Placement::new(), &nodes, |_| String::new()).unwrap();
        let start =
            |map: &ShardMap| GroupStart { map: map.encode_map().into(), ..Default::default() };
        assert!(has_groups(&GroupStart::default(), &[0, 1]));
        assert!(!has_groups(&start(&begun), &[0, 1]));
        assert!(!has_groups(&start(&begun.with_migration_complete()), &[0, 1]));
        assert!(has_groups(&start(&begun.with_migration_complete()), &[0, 1, 2]));
        assert!(has_groups(&start(&begun.give_back().unwrap()), &[0, 1]));
    }

    #[test]
    fn a_chunk_that_is_changed_or_missing_is_refused() {
        let record = Record::from(Kind::GroupStart(GroupStart::default())).encode_to_vec();
        let chunk = BackupChunk { crc32c: crc32c::crc32c(&record), record: record.into() };
        assert!(decode(Some(chunk.clone())).is_ok());
        assert!(decode(Some(BackupChunk { crc32c: !chunk.crc32c, ..chunk })).is_err());
        assert!(decode(None).is_err());
    }
}
