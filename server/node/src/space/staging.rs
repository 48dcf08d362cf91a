//! Refuses a leader's snapshot that would fill the disk.

use std::sync::Arc;

use server_core::snapshot::{SnapshotError, SnapshotMeta, SnapshotSink, SnapshotStaging};

use super::SpaceConfig;

/// A staging area that takes a snapshot only if half of the disk's reserve stays free. The leader
/// offers it again later.
#[derive(Debug)]
pub(crate) struct SpaceCheckedStaging {
    pub(crate) staging: Arc<dyn SnapshotStaging>,
    pub space: SpaceConfig,
}

impl SnapshotStaging for SpaceCheckedStaging {
    fn begin(&self, meta: SnapshotMeta) -> Result<Box<dyn SnapshotSink>, SnapshotError> {
        let sizes: Vec<u64> = meta.files.iter().map(|file| file.bytes).collect();
        let sink = self.staging.begin(meta)?;
        // An earlier transfer may have brought a part.
        let at = sink.position();
        let missing = sizes.iter().skip(at.file).sum::<u64>().saturating_sub(at.offset);
        let reserve = self.space.limits.disk_reserve_bytes;
        match self.space.disk.free_bytes() {
            Some(free) if reserve > 0 && missing > free.saturating_sub(reserve / 2) => {
                Err(SnapshotError::Refused(format!(
                    "it needs {missing} bytes, and the disk has {free} free, with its reserve"
                )))
            }
            Some(_) | None => Ok(sink),
        }
    }
}

#[cfg(all(test, feature = "rocksdb"))]
mod tests {
    use super::*;
    use crate::space::{Disk, SpaceLimits};
    use server_core::log_store::LogPosition;
    use server_core::snapshot::{DirectoryOptions, GroupDirectory, SnapshotFile, SnapshotLimits};
    use server_core::types::{LogIndex, Term};

    #[test]
    fn a_snapshot_that_would_use_up_the_reserve_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let options = DirectoryOptions { limits: SnapshotLimits::STANDARD, landmark: "file" };
        let group = GroupDirectory::open(path, options).unwrap();
        let disk = Disk::watch(path.into(), path.into(), Arc::default()).unwrap();
        let begin = |disk_reserve_bytes| {
            let limits = SpaceLimits { disk_reserve_bytes, ..SpaceLimits::STANDARD };
            let space = SpaceConfig {
                limits,
                disk: disk.clone(),
                snapshots_retained: 1,
                addition: Default::default(),
            };
            let meta = SnapshotMeta {
                position: LogPosition { index: LogIndex(1), term: Term(1) },
                configuration: Default::default(),
                files: vec![SnapshotFile { name: "file".to_owned(), bytes: 10, crc32c: 0 }],
            };
            SpaceCheckedStaging { staging: group.staging(), space }.begin(meta).map(drop)
        };
        assert!(begin(u64::MAX).unwrap_err().to_string().contains("it needs 10 bytes"));
        begin(1).unwrap();
    }
}
