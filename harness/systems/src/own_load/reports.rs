//! Follows the files of the SDKs while the programs write them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Maximum number of bytes that one poll reads from a file.
const BYTES_MAX: u64 = 4 << 20;

/// What the programs of a run have reported.
#[derive(Debug, Default)]
pub(super) struct Reports {
    /// The number of bytes that were read of each file.
    positions: BTreeMap<PathBuf, u64>,
    pub(super) is_set_up: bool,
    /// Number of evaluations of assertions since it was last reset.
    pub(super) evaluations: u64,
    /// The evaluations in each file; none once it has repeated one.
    distinct: BTreeMap<PathBuf, Option<BTreeSet<String>>>,
}

impl Reports {
    /// Whether a file has evaluations, and none twice. That is how an SDK reports, so its silence does not
    /// mean that the evaluations have ceased.
    pub(super) fn has_only_first_evaluations(&self, file: &Path) -> bool {
        self.distinct.get(file).is_some_and(Option::is_some)
    }

    /// Reads the new lines of the files in this folder, and in its folders.
    pub(super) fn update(&mut self, folder: &Path) {
        let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
        let mut files = Vec::new();
        for entry in entries(folder) {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => files.push(entry.path().join("sdk.jsonl")),
                _ => files.push(entry.path()),
            }
        }
        files.sort();
        for file in files {
            // The check of the assertions reports a file that cannot be read.
            let _ = self.read(file);
        }
    }

    fn read(&mut self, path: PathBuf) -> std::io::Result<()> {
        let metadata = path.symlink_metadata()?;
        let position = self.positions.get(&path).copied().unwrap_or(0);
        if !metadata.is_file() || metadata.len() == position {
            return Ok(());
        }
        // An SDK may have truncated it.
        let position = if metadata.len() < position { 0 } else { position };
        let mut file = File::open(&path)?;
        file.seek(SeekFrom::Start(position))?;
        let mut bytes = Vec::new();
        file.take(BYTES_MAX).read_to_end(&mut bytes)?;
        let is_too_long = bytes.len() as u64 == BYTES_MAX;
        let end = bytes
            .iter()
            .rposition(|&byte| byte == b'\n')
            .map_or(if is_too_long { bytes.len() } else { 0 }, |last| last + 1);
        for line in bytes[..end].split(|&byte| byte == b'\n') {
            let report: Value = serde_json::from_slice(line).unwrap_or_default();
            self.is_set_up |= report["antithesis_setup"]["status"] == "complete";
            let assertion = &report["antithesis_assert"];
            if assertion["hit"] == true {
                self.evaluations += 1;
                let evaluation = format!("{} {}", assertion["message"], assertion["condition"]);
                let distinct = self.distinct.entry(path.clone()).or_insert(Some(BTreeSet::new()));
                distinct.take_if(|known| !known.insert(evaluation));
            }
        }
        self.positions.insert(path, position + end as u64);
        Ok(())
    }
}
