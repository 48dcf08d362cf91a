//! Records that a shard ended with an error. Without this record, `merge` could not know that a search was planned if
//! none of the search's shards started.

use std::path::{Path, PathBuf};

use platform::output;
use report::words;

use super::{Part, ShardArgs, record};
use crate::executor::redaction::Redactor;

/// The name of the file with the error, in the shard's home folder. `.ci/nightly` writes the same file for
/// a command that hangs or crashes.
const FILE: &str = "error.txt";
/// Maximum length of the quoted error, in characters.
const ERROR_MAX: usize = 400;

/// A shard whose command ended with an error, as `merge` has found it.
pub struct FailedStart {
    /// The name of the shard's home folder, such as `hunt-2-of-4`.
    name: String,
    pub file: PathBuf,
    error: String,
}

impl FailedStart {
    /// With `--shard`, stores `error` below `out`. `group` is the name of the suite, or `hunt`.
    pub fn write(args: &ShardArgs, group: &str, out: &Path, error: &anyhow::Error) {
        let Some(shard) = args.shard else { return };
        let home = out.join(record::FOLDER).join(shard.home_name(group));
        // The file is published, and the further lines of an error may quote the user's adapter file.
        let error = format!("{error:#}");
        let mut lines = error.lines();
        let first = lines.next().unwrap_or_default();
        let more = lines.next().map_or("", |_| "\nThe output of the shard has the whole message.");
        // The command reports the error itself, also if this folder is the reason for it.
        let _ = Redactor::of_results(&home).and_then(|redactor| {
            std::fs::create_dir_all(&home)?;
            Ok(std::fs::write(home.join(FILE), redactor.text(first) + more)?)
        });
    }

    /// The error in `folder`, if that is the home folder of a shard and has one.
    pub fn read(folder: &Path) -> Option<FailedStart> {
        let name = folder.file_name()?.to_str().filter(|name| name.contains("-of-"))?.to_owned();
        let file = folder.join(FILE);
        let error = String::from_utf8_lossy_owned(std::fs::read(&file).ok()?);
        Some(FailedStart { name, file, error })
    }

    /// The problem for the merged result. `None` if the shard is among `parts`, because another attempt has
    /// started.
    pub fn problem(&self, parts: &[Part]) -> Option<String> {
        let is_same = |part: &Part| part.record.shard.home_name(&part.record.group) == self.name;
        let error = output::one_line(&words::shorten(self.error.trim(), ERROR_MAX));
        (!parts.iter().any(is_same)).then(|| {
            format!("the shard {} did not start: {error} (from {})", self.name, self.file.display())
        })
    }
}
