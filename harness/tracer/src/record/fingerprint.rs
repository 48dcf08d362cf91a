//! The inputs of a world besides its seed: the processor, the kernel, and the code that ran.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::record::cache::Cache;
use crate::record::log::hash_file;

/// The machine and the programs of a world.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Fingerprint {
    /// The model of the processor. C libraries choose their code by it.
    pub processor: String,
    /// The release of the kernel.
    pub kernel: String,
    /// Each program and library that ran, with a hash of its content.
    pub code: BTreeMap<String, String>,
}

impl Fingerprint {
    /// A fingerprint that only names these files, until [`Fingerprint::capture`] looks at them.
    pub(crate) fn from_file_names(files: impl IntoIterator<Item = String>) -> Fingerprint {
        let code = files.into_iter().map(|path| (path, String::new())).collect();
        Fingerprint { code, ..Fingerprint::default() }
    }

    /// The fingerprint of this machine and these files, as they are now.
    pub(crate) fn capture<'a>(
        files: impl IntoIterator<Item = &'a String>,
        cache: &Cache,
    ) -> Fingerprint {
        let processor = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let processor =
            processor.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Fingerprint {
            processor: processor.map_or_default(|(_, name)| name.to_owned()),
            kernel: kernel.trim().to_owned(),
            code: files
                .into_iter()
                .map(|path| (path.clone(), content_hash(path.as_ref(), cache)))
                .collect(),
        }
    }

    /// The hash of each of these files, as a fingerprint has it. The hashes of large files are cached.
    pub fn content_hashes(files: impl IntoIterator<Item = PathBuf>) -> BTreeMap<PathBuf, String> {
        let cache = Cache::open();
        files.into_iter().map(|path| (path.clone(), content_hash(&path, &cache))).collect()
    }

    /// Replaces the paths of its files.
    pub fn move_files(&mut self, new_path: impl Fn(&Path) -> PathBuf) {
        let new_name = |path: String| new_path(path.as_ref()).to_string_lossy().into_owned();
        self.code = std::mem::take(&mut self.code)
            .into_iter()
            .map(|(path, hash)| (new_name(path), hash))
            .collect();
    }

    /// Whether a program with the bytes of this file ran.
    pub fn includes(&self, program: &Path) -> bool {
        let content = content_hash(program, &Cache::open());
        self.code.values().any(|ran| *ran == content)
    }

    /// The changes since the fingerprint was taken, one sentence each.
    pub fn describe_changes(&self) -> Vec<String> {
        let now = Fingerprint::capture(self.code.keys(), &Cache::open());
        let mut changes = Vec::new();
        for (what, before, now) in
            [("processor", &self.processor, &now.processor), ("kernel", &self.kernel, &now.kernel)]
        {
            if before != now {
                changes.push(format!("the {what} is {now}, and was {before}"));
            }
        }
        let changed = self.code.iter().filter(|(path, before)| now.code.get(*path) != Some(before));
        changes.extend(changed.map(|(path, _)| match Path::new(path).exists() {
            true => format!("{path} has changed"),
            false => format!("{path} is gone"),
        }));
        changes
    }
}

/// The hash of a file as a fingerprint has it, or the reason why there is none.
pub(crate) fn content_hash(path: &Path, cache: &Cache) -> String {
    match cache.get(path, "hash", || hash_file(path)) {
        Ok(hash) => format!("{hash:016x}"),
        Err(error) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_program_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("program").to_string_lossy().into_owned();
        fs::write(&path, "1").unwrap();
        let before = Fingerprint::capture([&path], &Cache::open());
        assert_eq!(before.describe_changes(), [""; 0]);
        fs::write(&path, "2").unwrap();
        assert_eq!(before.describe_changes(), [format!("{path} has changed")]);
        let other = Fingerprint { kernel: "5.0".to_owned(), ..before };
        assert!(
            other.describe_changes()[0].ends_with("and was 5.0"),
            "{:?}",
            other.describe_changes()
        );
    }
}
