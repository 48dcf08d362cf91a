//! `shard.json`: what `merge` must know about a shard, beside its record of a suite or a search.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use report::exit_code::Tally;
use report::files;
use serde::{Deserialize, Serialize};
use systems::Adapter;

use super::Shard;
use crate::executor::file_tree::is_below;

use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::CampaignFolder;
use crate::executor::folder::CampaignFolders;

pub(crate) const SHARD: &str = "shard.json";
const FORMAT: u32 = 1;
/// The folder with all shards, in that of the results.
const FOLDER: &str = "shards";

/// The content of the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ShardRecord {
    format: u32,
    /// The name of the suite, or `hunt`.
    pub(crate) group: String,
    /// The name of the system, if the shard names one beside its group.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) system: String,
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
            system: system.map(Adapter::name).unwrap_or_default().to_owned(),
            shard,
            id: crate::run::random_seed(),
            version: versions.join(", "),
            plan,
            folder: PathBuf::new(),
            seconds: 0.0,
            is_finished: false,
        }
    }

    pub(crate) fn read(folder: &Path) -> anyhow::Result<ShardRecord> {
        let value: serde_json::Value = serde_json::from_slice(&std::fs::read(folder.join(SHARD))?)?;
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
    pub(crate) fn home(&self, out: &Path) -> anyhow::Result<CampaignFolders> {
        let Shard { index, count } = self.shard;
        CampaignFolders::new(&out.join(FOLDER), &format!("{}-{index}-of-{count}", self.group))
    }

    /// The folder of the newest run of this shard, if that has the same inputs and has not finished.
    pub(crate) fn unfinished(&self, home: &CampaignFolders) -> Option<CampaignFolder> {
        let read = |night: CampaignFolder| Some((ShardRecord::read(&night.path).ok()?, night));
        let (newest, night) = home.dated().find_map(read)?;
        (!newest.is_finished && newest.version == self.version && newest.plan == self.plan)
            .then_some(night)
    }
}

/// A shard that is running.
pub(crate) struct ShardRun {
    record: ShardRecord,
    /// The time of earlier commands.
    earlier: Duration,
    began: Instant,
}

impl ShardRun {
    /// Continues the shard in this folder, or begins `new` there. The caller has locked the folder.
    pub(crate) fn begin(folder: &Path, new: ShardRecord) -> anyhow::Result<ShardRun> {
        let record =
            ShardRecord { folder: folder.to_owned(), ..ShardRecord::read(folder).unwrap_or(new) };
        let earlier = Duration::try_from_secs_f64(record.seconds).unwrap_or_default();
        let run = ShardRun { record, earlier, began: Instant::now() };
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
        files::write_json(&record.folder.join(SHARD), &record)
    }

    /// Records the end of the command, and adds a stop to the tally of its runs.
    pub(crate) fn end(&self, runs: &ChildRuns, tally: &mut Tally) -> Result<(), files::WriteError> {
        if runs.is_stopped() {
            tally.stop_shard();
        }
        self.save(!runs.is_stopped())
    }
}
