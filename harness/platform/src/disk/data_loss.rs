//! The loss of data that a node has just written: of its last bytes, of a file, or of a folder.
//!
//! No file format is known here. The last bytes are found by comparing the files with their content
//! a moment earlier, which also works for files that are preallocated or reused.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use walkdir::os::unix::MetadataExt;

/// Maximum number of bytes that a baseline keeps. The files that changed last come first.
const BASELINE_BYTES_MAX: u64 = 256 << 20;
/// A bit is flipped within this many of the last written bytes.
const FLIP_BYTES: usize = 32;
/// Maximum number of bytes that are overwritten with zeros.
const ZEROS_MAX: usize = 1 << 20;
/// Files are compared in blocks of this size.
const BLOCK: usize = 4_096;
/// Share of the removals that take a file that was just written, or its folder.
const RECENT_SHARE: f64 = 0.75;

/// Kind of loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossKind {
    /// One bit of the last written bytes is flipped.
    Flip,
    /// The last written bytes are overwritten with zeros.
    Zeros,
    /// A file is removed.
    File,
    /// A folder is removed with its content; a file if there is no folder.
    Folder,
}

/// The content of a node's files at one moment.
pub struct Baseline {
    /// By inode, because a file may be renamed when it is reused. None for a file that did not fit.
    files: BTreeMap<u64, Option<Vec<u8>>>,
}

/// Data that a node has lost.
#[derive(Debug, Serialize)]
pub struct DataLoss {
    /// Path relative to the data directory.
    pub path: PathBuf,
    /// The damaged bytes of the file; none if the path was removed.
    pub bytes: Option<Range<u64>>,
    #[serde(skip)]
    original: Original,
}

#[derive(Debug)]
enum Original {
    /// The bytes before the damage, and after it.
    Bytes { offset: u64, before: Vec<u8>, after: Vec<u8> },
    /// The place to which a file or folder was moved.
    Moved(PathBuf),
}

/// A file or folder of a data directory.
struct Entry {
    path: PathBuf,
    metadata: walkdir::Metadata,
}

impl Baseline {
    /// Reads the files of a node, which may be running.
    pub(super) fn read(data: &Path) -> io::Result<Baseline> {
        let mut room = BASELINE_BYTES_MAX;
        let mut files = BTreeMap::new();
        for Entry { path, metadata } in list(data)?.iter().filter(|entry| entry.metadata.is_file())
        {
            let fits = metadata.len() <= room;
            let content = if fits { unless_gone(fs::read(path))? } else { None };
            room -= if fits { metadata.len() } else { 0 };
            files.insert(metadata.ino(), content);
        }
        Ok(Baseline { files })
    }

    /// The byte ranges that were written since the baseline. If there are none, the ranges of the file that changed
    /// last.
    fn written(&self, entries: &[Entry]) -> io::Result<Vec<(PathBuf, Range<usize>)>> {
        let mut written = Vec::new();
        let mut latest = Vec::new();
        for Entry { path, metadata } in entries.iter().filter(|entry| entry.metadata.is_file()) {
            let before = match self.files.get(&metadata.ino()) {
                Some(Some(before)) => &before[..],
                None if metadata.len() <= BASELINE_BYTES_MAX => &[],
                Some(None) | None => continue,
            };
            let now = fs::read(path)?;
            let place = |range| (path.clone(), range);
            written.extend(new_bytes(before, &now).into_iter().map(place));
            if written.is_empty() && latest.is_empty() {
                latest.extend(new_bytes(&[], &now).into_iter().map(place));
            }
        }
        Ok(if written.is_empty() { latest } else { written })
    }
}

impl DataLoss {
    /// Damages or removes something in `data`. A removed path is kept at `aside` until the loss is
    /// dropped. None if there is no file with any content.
    pub(super) fn inflict(
        data: &Path,
        aside: &Path,
        kind: LossKind,
        baseline: &Baseline,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<DataLoss>> {
        let entries = list(data)?;
        let written = baseline.written(&entries)?;
        // The records of a log outweigh a header that points to them, which still has a chance.
        let weight = |(_, range): &(PathBuf, Range<usize>)| range.len().isqrt();
        let Ok((recent, range)) = written.choose_weighted(rng, weight) else { return Ok(None) };
        let relative = |path: &Path| path.trim_prefix(data).to_owned();
        if matches!(kind, LossKind::File | LossKind::Folder) {
            let path = choose_removal(&entries, recent, kind, rng);
            // A power loss may have brought an earlier one back.
            let _ = remove(aside);
            fs::rename(path, aside)?;
            let original = Original::Moved(aside.to_owned());
            return Ok(Some(DataLoss { path: relative(path), bytes: None, original }));
        }
        let reach = if kind == LossKind::Flip { FLIP_BYTES } else { ZEROS_MAX };
        let start = rng.random_range(range.start.max(range.end.saturating_sub(reach))..range.end);
        let length = if kind == LossKind::Flip { 1 } else { range.end - start };
        let offset = start as u64;
        let file = File::options().read(true).write(true).open(recent)?;
        let mut before = vec![0; length];
        file.read_exact_at(&mut before, offset)?;
        let after = match kind {
            LossKind::Flip => vec![before[0] ^ (1 << rng.random_range(0..8))],
            _ => vec![0; length],
        };
        file.write_all_at(&after, offset)?;
        Ok(Some(DataLoss {
            path: relative(recent),
            bytes: Some(offset..offset + length as u64),
            original: Original::Bytes { offset, before, after },
        }))
    }

    /// Whether this data directory shows the loss.
    pub(super) fn is_in(&self, data: &Path) -> io::Result<bool> {
        let path = data.join(&self.path);
        let Original::Bytes { offset, after, .. } = &self.original else {
            return Ok(!fs::exists(path)?);
        };
        let Some(file) = unless_gone(File::open(path))? else { return Ok(false) };
        if file.metadata()?.len() < offset + after.len() as u64 {
            return Ok(false);
        }
        let mut found = vec![0; after.len()];
        file.read_exact_at(&mut found, *offset)?;
        Ok(found == *after)
    }

    /// Undoes the loss. Returns false if the node has written the place again.
    pub(super) fn undo(&self, data: &Path) -> io::Result<bool> {
        let path = data.join(&self.path);
        if !self.is_in(data)? {
            return Ok(false);
        }
        match &self.original {
            Original::Bytes { offset, before, .. } => {
                File::options().write(true).open(path)?.write_all_at(before, *offset)?;
                Ok(true)
            }
            // The node may have removed the folder around it.
            Original::Moved(aside) => Ok(unless_gone(fs::rename(aside, path))?.is_some()),
        }
    }

    /// Removes the file or folder that the node has made in the place of a removed one.
    pub(super) fn remove_substitute(&self, data: &Path) -> io::Result<()> {
        match self.original {
            Original::Bytes { .. } => Ok(()),
            Original::Moved(_) => remove(&data.join(&self.path)),
        }
    }
}

impl Drop for DataLoss {
    fn drop(&mut self) {
        if let Original::Moved(aside) = &self.original {
            // If this fails, a copy stays in the folder of the run.
            let _ = remove(aside);
        }
    }
}

fn choose_removal<'a>(
    entries: &'a [Entry],
    recent: &'a Path,
    kind: LossKind,
    rng: &mut ChaCha8Rng,
) -> &'a Path {
    let takes_folder =
        kind == LossKind::Folder && entries.iter().any(|entry| entry.metadata.is_dir());
    let fitting = entries.iter().filter(|entry| entry.metadata.is_dir() == takes_folder);
    let all: Vec<&Path> = fitting.map(|entry| entry.path.as_path()).collect();
    let near: Vec<&Path> = all.iter().copied().filter(|path| recent.starts_with(path)).collect();
    let among = if !near.is_empty() && rng.random_bool(RECENT_SHARE) { near } else { all };
    among.choose(rng).copied().unwrap_or(recent)
}

/// The ranges of bytes that have changed, one for each run of adjacent blocks. Changes to zero do
/// not count, because systems fill files with zeros in advance.
fn new_bytes(before: &[u8], now: &[u8]) -> Vec<Range<usize>> {
    let mut runs: Vec<Range<usize>> = Vec::new();
    for (number, bytes) in now.chunks(BLOCK).enumerate() {
        let block = number * BLOCK..number * BLOCK + bytes.len();
        if before.get(block.clone()) == Some(bytes) || bytes == &[0; BLOCK][..bytes.len()] {
            continue;
        }
        match runs.last_mut() {
            Some(run) if run.end == block.start => run.end = block.end,
            _ => runs.push(block),
        }
    }
    let is_new = |offset: &usize| now[*offset] != 0 && before.get(*offset) != Some(&now[*offset]);
    let trim = |mut run: Range<usize>| Some(run.clone().find(is_new)?..run.rfind(is_new)? + 1);
    runs.into_iter().filter_map(trim).collect()
}

/// The relative paths of the files below a folder that are not empty, ascending.
pub(super) fn file_names(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut entries = list(data)?;
    entries.retain(|entry| entry.metadata.is_file() && entry.metadata.len() > 0);
    let names = entries.iter().filter_map(|entry| entry.path.strip_prefix(data).ok());
    let mut names: Vec<PathBuf> = names.map(Path::to_owned).collect();
    names.sort();
    Ok(names)
}

/// All files and folders below a folder, those that changed last first.
fn list(data: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for entry in walkdir::WalkDir::new(data).min_depth(1) {
        let entry =
            entry.and_then(|it| Ok(Entry { metadata: it.metadata()?, path: it.into_path() }));
        entries.extend(unless_gone(entry.map_err(io::Error::from))?);
    }
    entries.sort_by_cached_key(|entry| {
        let changed = entry.metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
        (std::cmp::Reverse(changed), entry.path.clone())
    });
    Ok(entries)
}

fn remove(path: &Path) -> io::Result<()> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    unless_gone(removed).map(drop)
}

/// Turns the error that a path does not exist into `None`.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    const WRITTEN: Range<u64> = 5_000..5_100;

    /// A data directory with a reused file, which was renamed and written since the baseline.
    fn written() -> (tempfile::TempDir, PathBuf, Baseline) {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        fs::create_dir_all(data.join("log")).unwrap();
        fs::write(data.join("meta"), "identity").unwrap();
        fs::write(data.join("log/old"), [[0x5a; 8_192], [0; 8_192]].concat()).unwrap();
        let baseline = Baseline::read(&data).unwrap();
        fs::rename(data.join("log/old"), data.join("log/new")).unwrap();
        let file = File::options().write(true).open(data.join("log/new")).unwrap();
        file.write_all_at(&[7; 100], WRITTEN.start).unwrap();
        fs::write(data.join("log/spare"), [0; 8_192]).unwrap();
        (folder, data, baseline)
    }

    fn inflict(data: &Path, kind: LossKind, baseline: &Baseline, seed: u64) -> DataLoss {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let aside = data.with_file_name("aside");
        DataLoss::inflict(data, &aside, kind, baseline, rng).unwrap().unwrap()
    }

    #[test]
    fn the_last_written_bytes_of_a_reused_file_are_damaged_and_restored() {
        for seed in 0..20 {
            for kind in [LossKind::Flip, LossKind::Zeros] {
                let (_folder, data, baseline) = written();
                let content = || fs::read(data.join("log/new")).unwrap();
                let good = content();
                let loss = inflict(&data, kind, &baseline, seed);
                let bytes = loss.bytes.clone().unwrap();
                assert_eq!(loss.path, Path::new("log/new"));
                assert!(WRITTEN.contains(&bytes.start), "{loss:?}");
                assert!((WRITTEN.end - 32..=WRITTEN.end).contains(&bytes.end), "{loss:?}");
                assert!(loss.is_in(&data).unwrap() && content() != good);
                assert!(loss.undo(&data).unwrap() && content() == good);
                assert!(!loss.undo(&data).unwrap());
            }
        }
    }

    #[test]
    fn places_that_are_far_apart_are_separate() {
        let mut now = vec![0; 5 * BLOCK];
        now[4_000..4_200].fill(1);
        now[20_000..20_010].fill(1);
        assert_eq!(new_bytes(&[], &now), [4_000..4_200, 20_000..20_010]);
        assert!(new_bytes(&now, &now).is_empty());
    }

    #[test]
    fn an_idle_node_loses_the_end_of_a_file() {
        let (_folder, data, _) = written();
        fs::remove_file(data.join("meta")).unwrap();
        let loss = inflict(&data, LossKind::Zeros, &Baseline::read(&data).unwrap(), 1);
        assert_eq!(loss.bytes.as_ref().unwrap().end, 8_192);
    }

    #[test]
    fn a_removed_folder_returns_only_in_place_of_its_substitute() {
        let (_folder, data, baseline) = written();
        let loss = inflict(&data, LossKind::Folder, &baseline, 1);
        assert_eq!(loss.path, Path::new("log"));
        assert!(loss.is_in(&data).unwrap());
        fs::create_dir(data.join("log")).unwrap();
        assert!(!loss.undo(&data).unwrap());
        loss.remove_substitute(&data).unwrap();
        assert!(loss.undo(&data).unwrap() && data.join("log/new").exists());
    }

    #[test]
    fn any_file_can_be_removed_and_no_copy_stays() {
        let mut removed = BTreeMap::new();
        for seed in 0..100 {
            let (folder, data, baseline) = written();
            let path = inflict(&data, LossKind::File, &baseline, seed).path.clone();
            assert!(!data.join(&path).exists() && !folder.path().join("aside").exists());
            *removed.entry(path).or_insert(0) += 1;
        }
        assert_eq!(removed.len(), 3);
        assert!(removed[Path::new("log/new")] > 60, "{removed:?}");
    }
}
