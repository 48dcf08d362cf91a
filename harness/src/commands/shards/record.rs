//! `shard.json`: what `merge` must know about a shard, beside its record of a suite or a search.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use report::{exit_code, files};
use serde::{Deserialize, Serialize};
use systems::Adapter;

use super::Shard;
use crate::commands::archive::is_below;
use crate::commands::suite::{End, SuiteFolder};
use crate::usage::BadUsage;

pub(super) const FILE: &str = "shard.json";
const FORMAT: u32 = 1;
/// The folder with all shards, in that of the results.
const FOLDER: &str = "shards";

/// The content of the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ShardRecord {
    format: u32,
    /// The name of the suite, or `hunt`.
    pub(crate) group: String,
    pub(crate) shard: Shard,
    /// Tells a copy of a shard from a second run of it.
    pub(super) id: u64,
    /// The versions of the harness and of the system.
    pub(crate) version: String,
    /// The work of all shards together, as a text that is the same in each.
    pub(super) plan: String,
    /// The folder in which it was made, as the commands in its results have it.
    pub(super) folder: PathBuf,
    pub(super) seconds: f64,
    pub(super) is_finished: bool,
}

impl ShardRecord {
    pub(crate) fn new(
        group: &str,
        shard: Shard,
        plan: String,
        system: Option<&Adapter>,
    ) -> ShardRecord {
        let mut versions = vec![crate::host::version()];
        versions.extend(
            system.and_then(|system| system.version().ok()).filter(|version| !version.is_empty()),
        );
        versions.extend(images::loaded().iter().map(|image| image.digest().to_owned()));
        ShardRecord {
            format: FORMAT,
            group: group.to_owned(),
            shard,
            id: crate::run::options::random_seed(),
            version: versions.join(", "),
            plan,
            folder: PathBuf::new(),
            seconds: 0.0,
            is_finished: false,
        }
    }

    pub(super) fn read(folder: &Path) -> anyhow::Result<ShardRecord> {
        let value: serde_json::Value = serde_json::from_slice(&std::fs::read(folder.join(FILE))?)?;
        anyhow::ensure!(
            value["format"] == FORMAT,
            "another version has made it, in the format {}",
            value["format"]
        );
        let record = ShardRecord::deserialize(value)?;
        anyhow::ensure!(is_below(&record.group), "{:?} is no name of a suite", record.group);
        Ok(record)
    }

    /// The folder with all runs of this shard, in a folder of results.
    pub(crate) fn home(&self, out: &Path) -> anyhow::Result<SuiteFolder> {
        let Shard { index, count } = self.shard;
        Ok(SuiteFolder::new(&out.join(FOLDER), &format!("{}-{index}-of-{count}", self.group))?)
    }

    /// The folder of the newest run of this shard, if that has the same inputs and has not finished.
    pub(crate) fn unfinished(&self, home: &SuiteFolder) -> Option<PathBuf> {
        let mut folders = home.names().into_iter().map(|name| home.run(&name).path);
        let (folder, newest) = folders
            .find_map(|folder| ShardRecord::read(&folder).ok().map(|record| (folder, record)))?;
        (!newest.is_finished && newest.version == self.version && newest.plan == self.plan)
            .then_some(folder)
    }
}

/// A shard that is running.
pub(crate) struct ShardRun {
    record: ShardRecord,
    /// The time of earlier commands.
    earlier: Duration,
    began: Instant,
    _lock: File,
}

impl ShardRun {
    /// Continues the shard in this folder, or begins `new` there.
    pub(crate) fn begin(folder: &Path, new: ShardRecord) -> anyhow::Result<ShardRun> {
        let lock = File::open(folder).with_context(|| format!("open {}", folder.display()))?;
        // Some shared file systems have no locks.
        if matches!(lock.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
            return Err(BadUsage(format!(
                "shard {} is running already in {}",
                new.shard,
                folder.display()
            ))
            .into());
        }
        let record =
            ShardRecord { folder: folder.to_owned(), ..ShardRecord::read(folder).unwrap_or(new) };
        let earlier = Duration::try_from_secs_f64(record.seconds).unwrap_or_default();
        let run = ShardRun { record, earlier, began: Instant::now(), _lock: lock };
        run.save(false)?;
        Ok(run)
    }

    pub(crate) fn shard(&self) -> Shard {
        self.record.shard
    }

    /// The part of a budget that earlier commands have left.
    pub(crate) fn left_of(&self, budget: Duration) -> Duration {
        budget.saturating_sub(self.earlier)
    }

    pub(crate) fn save(&self, is_finished: bool) -> Result<(), files::WriteError> {
        let seconds = (self.earlier + self.began.elapsed()).as_secs_f64();
        let record = ShardRecord { seconds, is_finished, ..self.record.clone() };
        files::write_json(&record.folder.join(FILE), &record)
    }

    /// Records the end, and returns the exit code of a shard whose runs have this one. A scheduler must
    /// not take a stopped shard for done.
    pub(crate) fn end(&self, end: End, code: i32) -> anyhow::Result<i32> {
        self.save(end == End::Finished)?;
        Ok(if end == End::Finished { code } else { exit_code::INTERRUPTED_TWICE })
    }
}
