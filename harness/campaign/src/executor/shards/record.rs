//! `shard.json`: what `merge` must know about a shard, in addition to the shard's record of its
//! suite or search.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use report::exit_code::Tally;
use runner::run::records::own_files;
use serde::{Deserialize, Serialize};
use systems::Adapter;

use super::Shard;
use crate::executor::child_runs::ChildRuns;
use crate::executor::file_tree::is_below;
use crate::executor::folder::CampaignFolder;
use crate::executor::folder::CampaignFolders;
use crate::executor::programs::ProgramDigest;

pub const SHARD: &str = "shard.json";
const FORMAT: u32 = 1;
/// The subfolder of a folder of results that holds all shards.
pub(super) const FOLDER: &str = "shards";

/// The content of `shard.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShardRecord {
    format: u32,
    /// The name of the suite, or `hunt`.
    pub group: String,
    /// The name of the system under test. Empty if the shard is not about one named system.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) system: String,
    pub shard: Shard,
    /// A random number that distinguishes a copy of a shard's folder from a second execution of the
    /// same shard.
    pub(super) id: u64,
    /// The versions of the harness and of the system.
    pub version: String,
    /// The programs that the shard tests. Version 0.4.0 did not record them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) programs: Option<ProgramDigest>,
    /// A description of the work of all shards together. Shards belong to one campaign only if their plans are equal.
    pub(super) plan: String,
    /// The folder in which the shard was executed. The commands in its results contain this path.
    pub(super) folder: PathBuf,
    pub(super) seconds: f64,
    pub(super) is_finished: bool,
}

impl ShardRecord {
    pub fn new(group: &str, shard: Shard, plan: String, system: Option<&Adapter>) -> ShardRecord {
        let mut versions = vec![runner::host::version()];
        versions.extend(
            system.and_then(|system| system.version().ok()).filter(|version| !version.is_empty()),
        );
        versions.extend(images::loaded().iter().map(|image| image.digest().to_owned()));
        ShardRecord {
            format: FORMAT,
            group: group.to_owned(),
            system: system.map(Adapter::name).unwrap_or_default().to_owned(),
            shard,
            id: runner::run::spec::random_seed(),
            version: versions.join(", "),
            programs: None,
            plan,
            folder: PathBuf::new(),
            seconds: 0.0,
            is_finished: false,
        }
    }

    pub fn read(folder: &Path) -> anyhow::Result<ShardRecord> {
        #[derive(Deserialize)]
        struct Header {
            #[serde(default)]
            format: u32,
        }
        let bytes = std::fs::read(folder.join(SHARD))?;
        let Header { format } = serde_json::from_slice(&bytes)?;
        anyhow::ensure!(
            format == FORMAT,
            "it was written by another version of Breakwater, in format {format}"
        );
        let record: ShardRecord = serde_json::from_slice(&bytes)?;
        anyhow::ensure!(is_below(&record.group), "{:?} is not a valid suite name", record.group);
        Ok(record)
    }

    /// The folder below `out` that holds every execution of this shard, such as
    /// `shards/hunt-2-of-4`.
    pub(crate) fn executions_folder(&self, out: &Path) -> anyhow::Result<CampaignFolders> {
        CampaignFolders::new(&out.join(FOLDER), &self.shard.home_name(&self.group))
    }

    /// The folder of the newest execution of this shard in `home`, if that execution can be
    /// resumed: it is unfinished, and has the same version, programs and plan.
    pub fn resumable_folder(&self, home: &CampaignFolders) -> Option<CampaignFolder> {
        let read =
            |campaign: CampaignFolder| Some((ShardRecord::read(&campaign.path).ok()?, campaign));
        let (newest, campaign) = home.with_dated_names().find_map(read)?;
        (!newest.is_finished
            && newest.version == self.version
            && newest.programs == self.programs
            && newest.plan == self.plan)
            .then_some(campaign)
    }
}

/// A shard that is being executed. Keeps its `shard.json` up to date.
pub(crate) struct ShardRun {
    record: ShardRecord,
    /// The time that earlier, interrupted commands have already spent on this shard.
    earlier: Duration,
    began: Instant,
}

impl ShardRun {
    /// Resumes the shard in `folder`, or begins the shard `new` there. The caller must have locked
    /// the folder.
    pub(crate) fn resume_or_begin(folder: &Path, new: ShardRecord) -> anyhow::Result<ShardRun> {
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

    /// The part of `budget` that earlier commands on this shard have not used.
    pub(crate) fn remaining_budget(&self, budget: Duration) -> Duration {
        budget.saturating_sub(self.earlier)
    }

    pub(crate) fn save(&self, is_finished: bool) -> anyhow::Result<()> {
        let seconds = (self.earlier + self.began.elapsed()).as_secs_f64();
        let record = ShardRecord { seconds, is_finished, ..self.record.clone() };
        own_files::write_state(&record.folder.join(SHARD), &record)
    }

    /// Saves the shard as finished. If the command was stopped, saves the shard as unfinished
    /// instead, and notes the stop in `tally`.
    pub(crate) fn save_final_state(
        &self,
        runs: &ChildRuns,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        if runs.is_stopped() {
            tally.stop_shard();
        }
        self.save(!runs.is_stopped())
    }
}
