//! The parts of a merged night, and the files that it takes over from them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use report::exit_code::Tally;
use serde::{Deserialize, Serialize};

use super::ShardRecord;
use crate::executor::file_tree::{copy_file, create_folder, entries, is_below};
use crate::executor::folder::RUNS;
use crate::run::sealed_world::kept_files;

/// A copy of [`Merged`] in a merged night, which is quicker to read than its record.
pub(crate) const MERGED: &str = "merged.json";

/// A shard that is being merged.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    pub(crate) folder: PathBuf,
    pub(crate) record: ShardRecord,
    /// A number that no other part of its night has.
    pub(crate) number: usize,
}

impl Part {
    /// Such as `shard 2/4 (results/shards/hunt-2-of-4/2026-11-22)`.
    pub(crate) fn name(&self) -> String {
        format!("shard {} ({})", self.record.shard, self.folder.display())
    }

    /// The folder that one of its runs gets in the merged night; none for a path outside of its runs.
    pub(crate) fn merged_folder(&self, run: &str) -> Option<String> {
        let slot = run.strip_prefix(RUNS)?.strip_prefix('/').filter(|slot| is_below(slot))?;
        Some(format!("{RUNS}/{}-{slot}", self.number))
    }

    /// A command of its results, with the paths that its files get in the merged night.
    pub(crate) fn merged_command(&self, command: &str, night: &Path) -> String {
        let [from, to] =
            [&self.record.folder, night].map(|folder| format!("{}/", folder.display()));
        let command =
            command.replace(&format!("{from}{RUNS}/"), &format!("{to}{RUNS}/{}-", self.number));
        command.replace(&from, &to)
    }

    /// Gives the merged night the files of a run, given its [`Part::merged_folder`]. Returns false if the
    /// shard has lost them.
    pub(crate) fn take_over(&self, merged_folder: &str, night: &Path) -> anyhow::Result<bool> {
        let own = merged_folder.strip_prefix(&format!("{RUNS}/{}-", self.number));
        let Some(slot) = own.and_then(|own| own.split('/').next()) else { return Ok(false) };
        let from = self.folder.join(RUNS).join(slot);
        let to = night.join(RUNS).join(format!("{}-{slot}", self.number));
        if !to.exists() && from.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
            link_tree(&from, &to)?;
        }
        Ok(to.exists())
    }
}

/// Copies a folder, with hard links where that is possible. Symbolic links are left out.
fn link_tree(from: &Path, to: &Path) -> anyhow::Result<()> {
    create_folder(to)?;
    let place =
        |path: &Path| path.strip_prefix(from).map(|name| to.join(name)).context("find a file");
    for file in entries(from, fs::FileType::is_file)? {
        if kept_files::is_content(&file) {
            kept_files::store(&file, &place(&file)?, to)?;
        } else {
            fs::hard_link(&file, place(&file)?).or_else(|_| copy_file(&file, from, to))?;
        }
    }
    entries(from, fs::FileType::is_dir)?
        .iter()
        .try_for_each(|inner| link_tree(inner, &place(inner)?))
}

/// The origin of a merged night, in its record.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Merged {
    pub(crate) shards: Vec<ShardRecord>,
    /// The reasons why it is incomplete, one sentence each.
    pub(crate) problems: Vec<String>,
}

/// The result of merging one suite or search.
pub(crate) struct MergedNight {
    pub(crate) merged: Merged,
    pub(crate) tally: Tally,
    /// The end of the first line on the terminal.
    pub(crate) headline: Option<String>,
    /// The other lines.
    pub(crate) text: String,
}
