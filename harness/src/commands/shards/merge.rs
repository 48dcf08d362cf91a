//! The subcommand `merge`.

use std::collections::BTreeMap;
use std::fs::FileType;
use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::{exit_code, files};

use super::record::FILE;
use super::round::{Round, rounds, without_earlier};
use super::{Merged, Part, ShardRecord};
use crate::commands::archive::{entries, remove_folder};
use crate::commands::suite::SuiteFolder;
use crate::commands::{hunt, suite};
use crate::usage::BadUsage;

/// Levels of folders below a given one in which shards are searched.
const DEPTH_MAX: usize = 8;
/// A copy of [`Merged`] in a merged night, which is quicker to read than its record.
const MERGED: &str = "merged.json";

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// Folders with shards: the --out of each, or one that holds them all
    #[arg(required = true, value_name = "FOLDER")]
    folders: Vec<PathBuf>,
    /// Folder for results, with those of earlier nights
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    out: PathBuf,
}

/// The result of merging one suite or search.
pub(crate) struct Outcome {
    pub(crate) merged: Merged,
    pub(crate) exit_code: i32,
    /// Lines for the terminal.
    pub(crate) text: String,
}

/// The shards in some folders, and the reasons why others cannot be read.
#[derive(Default)]
struct Found {
    parts: Vec<Part>,
    problems: Vec<String>,
}

impl Found {
    fn search(&mut self, folder: &Path, depth: usize) {
        if folder.join(FILE).exists() {
            match ShardRecord::read(folder) {
                Ok(record) => {
                    self.parts.push(Part { folder: folder.to_owned(), record, number: 0 })
                }
                Err(error) => self
                    .problems
                    .push(format!("the shard in {} cannot be read: {error}", folder.display())),
            }
        } else if depth < DEPTH_MAX
            && !["record.json", "hunt.json", "run.json"]
                .iter()
                .any(|file| folder.join(file).exists())
        {
            // A folder that cannot be read, such as lost+found, matters only if a shard is missing.
            for inner in entries(folder, FileType::is_dir).unwrap_or_default() {
                self.search(&inner, depth + 1);
            }
        }
    }
}

/// Merges each suite and search of which there are shards. Returns the worst exit code.
pub(crate) fn merge(args: &MergeArgs) -> anyhow::Result<i32> {
    let mut found = Found::default();
    for folder in &args.folders {
        let before = found.parts.len() + found.problems.len();
        found.search(folder, 0);
        if before == found.parts.len() + found.problems.len() {
            let reason = if folder.is_dir() { "has no shard" } else { "is no folder" };
            found.problems.push(format!("{} {reason}", folder.display()));
        }
    }
    if found.parts.is_empty() {
        let problems =
            Vec::from_iter(found.problems.iter().map(|problem| output::one_line(problem)))
                .join("\n");
        return Err(BadUsage(format!(
            "{problems}\nhint: `suite --shard I/N` and `hunt --shard I/N` make shards"
        ))
        .into());
    }
    let mut groups: BTreeMap<String, Vec<Part>> = BTreeMap::new();
    for part in found.parts {
        groups.entry(part.record.group.clone()).or_default().push(part);
    }
    let mut codes = Vec::new();
    for (group, parts) in groups {
        let folder = SuiteFolder::new(&args.out, &group)?;
        for mut round in rounds(without_earlier(parts, &merged_nights(&folder))) {
            round.problems.extend(found.problems.iter().cloned());
            codes.push(merge_round(&group, round, &folder)?);
        }
    }
    let code = exit_code::worst(codes);
    output::result(&format!("exit code {code}\n"));
    Ok(code)
}

/// Newest first.
fn merged_nights(folder: &SuiteFolder) -> Vec<Merged> {
    let read = |name: String| {
        serde_json::from_slice(&std::fs::read(folder.run(&name).path.join(MERGED)).ok()?).ok()
    };
    folder.names().into_iter().filter_map(read).collect()
}

fn merge_round(
    group: &str,
    Round { parts, problems }: Round,
    folder: &SuiteFolder,
) -> anyhow::Result<i32> {
    let night = folder.create_today()?;
    let merged =
        Merged { shards: parts.iter().map(|part| part.record.clone()).collect(), problems };
    let outcome = match group {
        hunt::GROUP => hunt::merge(&parts, merged, folder, &night.path),
        _ => suite::merge(&parts, merged, folder, &night),
    };
    let Outcome { merged, exit_code, text } = outcome.inspect_err(|_| {
        // The shards are unchanged, and a folder that stays behind must not hide the first error.
        let _ = remove_folder(&night.path);
    })?;
    files::write_json(&night.path.join(MERGED), &merged)?;
    let problems: String = merged
        .problems
        .iter()
        .map(|problem| format!("incomplete  {}\n", output::one_line(problem)))
        .collect();
    output::result(&format!(
        "{}: {}\n{text}{problems}index       {}\n",
        output::one_line(group),
        report::words::counted(parts.len() as u64, "shard"),
        night.path.join("index.html").display()
    ));
    Ok(exit_code)
}
