//! Damage to a file that is not being written. It can be repaired until the file is written again.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

/// Minimum age of the last change. Damage to the last records of a log looks like a torn write, so
/// recently changed files are left alone.
const AT_REST: Duration = Duration::from_secs(2);
/// Number of bytes on either side of a flipped bit that must be unchanged for a repair.
const WINDOW: u64 = 32;
/// Attempts to find a place that is not surrounded by zeros.
const PLACES_MAX: usize = 64;

/// Kind of damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageKind {
    /// One bit is flipped.
    Flip,
    /// The end is cut off.
    Cut,
}

/// A damaged file.
#[derive(Debug, Serialize)]
pub struct Damage {
    /// Path relative to the data directory.
    pub file: PathBuf,
    /// Offset at which the damage begins.
    pub offset: u64,
    /// Size of the file after the damage.
    pub size: u64,
    /// The flipped bit, or none if the end was cut off.
    pub bit: Option<u8>,
    /// Original bytes: those around the flipped bit, or those that were cut off.
    #[serde(skip)]
    old: Vec<u8>,
    /// Kept open, because the node may remove this name of a file that has others: RocksDB's
    /// checkpoints are hard links to the files of the state.
    #[serde(skip)]
    open: File,
}

impl Damage {
    /// Damages a random old file, and every other time prefers large files. None if there is no
    /// such file.
    pub(super) fn inflict(
        data: &Path,
        kind: DamageKind,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Option<Damage>> {
        let mut files = Vec::new();
        collect(data, &mut files)?;
        files.sort_unstable();
        let chosen = choose(&files, rng);
        chosen.map(|(path, _)| Damage::inflict_on(data, path, kind, rng)).transpose()
    }

    /// Damages a file below `data`, which must not be empty.
    pub(super) fn inflict_on(
        data: &Path,
        path: &Path,
        kind: DamageKind,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<Damage> {
        let file = File::options().read(true).write(true).open(path)?;
        let size = file.metadata()?.len();
        if size == 0 {
            return Err(io::Error::other(format!("{} is empty", path.display())));
        }
        let offset = place(&file, size, rng)?;
        let (from, until) = match kind {
            DamageKind::Flip => range_around(offset, size),
            DamageKind::Cut => (offset, size),
        };
        let mut old = vec![0; usize::try_from(until - from).map_err(io::Error::other)?];
        file.read_exact_at(&mut old, from)?;
        let bit = match kind {
            DamageKind::Flip => Some(rng.random_range(0..8)),
            DamageKind::Cut => None,
        };
        match bit {
            Some(bit) => {
                file.write_all_at(&[old[(offset - from) as usize] ^ (1 << bit)], offset)?
            }
            None => file.set_len(offset)?,
        }
        let size = file.metadata()?.len();
        let name = path.trim_prefix(data).to_owned();
        Ok(Damage { file: name, offset, size, bit, old, open: file })
    }

    /// Repairs the damage. Returns false if the file is gone or was written again.
    pub(super) fn repair(&self) -> io::Result<bool> {
        let file = &self.open;
        let metadata = file.metadata()?;
        if metadata.nlink() == 0 || metadata.len() != self.size {
            return Ok(false);
        }
        let Some(bit) = self.bit else {
            file.write_all_at(&self.old, self.offset)?;
            return Ok(true);
        };
        let (from, _) = range_around(self.offset, self.size);
        let mut expected = self.old.clone();
        expected[(self.offset - from) as usize] ^= 1 << bit;
        let mut found = vec![0; expected.len()];
        file.read_exact_at(&mut found, from)?;
        if found == expected {
            file.write_all_at(&self.old, from)?;
        }
        Ok(found == expected)
    }
}

/// Chooses a file: with equal chance either by size, as a real disk fails, or with the same
/// probability for each file, because damage to small files is just as interesting.
pub(super) fn choose<'a>(
    files: &'a [(PathBuf, u64)],
    rng: &mut ChaCha8Rng,
) -> Option<&'a (PathBuf, u64)> {
    if rng.random_bool(0.5) {
        return files.choose(rng);
    }
    let bytes: u64 = files.iter().map(|(_, size)| size).sum();
    let mut byte = rng.random_range(0..bytes.max(1));
    files.iter().find(|(_, size)| {
        let is_here = byte < *size;
        byte = byte.saturating_sub(*size);
        is_here
    })
}

/// Chooses a random place, if possible not in a part that was only ever filled with zeros.
fn place(file: &File, size: u64, rng: &mut ChaCha8Rng) -> io::Result<u64> {
    let mut offset = 0;
    for _ in 0..PLACES_MAX {
        offset = rng.random_range(0..size);
        let (from, until) = range_around(offset, size);
        let mut around = [0; 2 * WINDOW as usize];
        let around = &mut around[..(until - from) as usize];
        file.read_exact_at(around, from)?;
        if around.iter().any(|byte| *byte != 0) {
            break;
        }
    }
    Ok(offset)
}

pub(super) fn range_around(offset: u64, size: u64) -> (u64, u64) {
    (offset.saturating_sub(WINDOW), (offset + WINDOW).min(size))
}

/// Collects old files that are not empty, with their sizes.
fn collect(directory: &Path, files: &mut Vec<(PathBuf, u64)>) -> io::Result<()> {
    let now = SystemTime::now();
    for entry in walkdir::WalkDir::new(directory) {
        let entry = entry?;
        let metadata = entry.metadata()?;
        let age = now.duration_since(metadata.modified()?).unwrap_or_default();
        if metadata.is_file() && metadata.len() > 0 && age >= AT_REST {
            files.push((entry.into_path(), metadata.len()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rand::SeedableRng;

    use super::*;

    /// A folder with one old file, which is zero in its first half.
    fn folder() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        fs::write(&path, [[0; 4096], [0x5a; 4096]].concat()).unwrap();
        let file = File::options().write(true).open(path).unwrap();
        file.set_modified(SystemTime::now() - 2 * AT_REST).unwrap();
        folder
    }

    #[test]
    fn zeros_that_nobody_wrote_are_spared_and_damage_is_repaired() {
        for (seed, kind) in
            (0..50).flat_map(|seed| [(seed, DamageKind::Flip), (seed, DamageKind::Cut)])
        {
            let folder = folder();
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let good = fs::read(folder.path().join("log")).unwrap();
            let damage = Damage::inflict(folder.path(), kind, rng).unwrap().unwrap();
            assert!(damage.offset + WINDOW > 4096, "{damage:?}");
            assert_ne!(fs::read(folder.path().join("log")).unwrap(), good);
            assert!(damage.repair().unwrap());
            assert_eq!(fs::read(folder.path().join("log")).unwrap(), good);
        }
    }

    #[test]
    fn a_file_is_repaired_under_its_other_name_and_not_if_it_has_none() {
        for has_other in [true, false] {
            let folder = folder();
            let (name, other) = (folder.path().join("log"), folder.path().join("other"));
            let good = fs::read(&name).unwrap();
            let rng = &mut ChaCha8Rng::seed_from_u64(1);
            let damage = Damage::inflict(folder.path(), DamageKind::Flip, rng).unwrap().unwrap();
            if has_other {
                fs::hard_link(&name, &other).unwrap();
            }
            fs::remove_file(&name).unwrap();
            assert_eq!(damage.repair().unwrap(), has_other);
            if has_other {
                assert_eq!(fs::read(&other).unwrap(), good);
            }
        }
    }

    #[test]
    fn what_was_just_written_is_left_alone() {
        let folder = folder();
        fs::write(folder.path().join("log"), [1; 9]).unwrap();
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        assert!(Damage::inflict(folder.path(), DamageKind::Flip, rng).unwrap().is_none());
    }
}
