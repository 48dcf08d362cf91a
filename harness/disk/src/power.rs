//! Power loss: reverts the changes that are not durable, or a part of them that the model allows.
//!
//! ```text
//! 1. bytes that failed fsyncs dropped    2. each file (`tear`)    3. names, the latest first
//! ```
//!
//! Under `ext4` one cut through the journal decides on all names, and limits what the files keep.
//! Under `posix` all are independent, and the outcome is then compared with such cuts.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Range, RangeInclusive};

use nix::fcntl::{AtFlags, renameat};
use nix::unistd::linkat;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::inode::Inode;
use crate::model::{BeyondExt4, DiskModel};
use crate::names::{DirectoryEntry, NameChange, Needed};
use crate::report::{ByteRanges, FileLoss, LossReport, Paths};
use crate::tear::{FileOutcome, FileRevert};
use crate::tree::Tree;
use crate::undo::{FileQueue, Flush, UndoLog};

/// A file of the harness in the root of a disk. It loses all unsynced changes, and is in no report.
pub const PROBE: &str = "probe";
/// A name in the root of a disk that the harness creates and removes. It is in no report.
pub const ROOM: &str = "room";

/// What a power loss does to the changes that were not synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unsynced {
    /// All are lost.
    Lost,
    /// A random part survives, drawn from this seed, as far as the [`DiskModel`] allows.
    Torn(u64),
}

/// Result of a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PowerLoss {
    /// File changes that were reverted.
    pub writes_lost: u64,
    /// File changes of which a part survived.
    pub writes_torn: u64,
    /// File changes that survived without a sync.
    pub writes_kept: u64,
    /// New, moved and removed names that were reverted.
    pub names_lost: u64,
    /// Changes of names that survived without a sync.
    pub names_kept: u64,
}

/// The effect of a power loss on the names.
#[derive(Default)]
struct NamesOutcome {
    /// The lost changes, the latest first, each with the size of the file that it took away.
    lost: Vec<(NameChange, Option<u64>)>,
    first_lost: Option<u64>,
    last_kept: Option<u64>,
    /// Renames that left both names.
    halves: Vec<DirectoryEntry>,
}

impl Tree {
    /// Simulates the power loss. No file may be open. Afterwards everything is durable.
    ///
    /// # Errors
    /// Fails if the backing directory could not be changed. The disk is then in a state that no
    /// power loss leaves.
    pub fn lose_power(&mut self, unsynced: Unsynced) -> io::Result<PowerLoss> {
        let mut rng = match unsynced {
            Unsynced::Lost => None,
            Unsynced::Torn(seed) => Some(ChaCha8Rng::seed_from_u64(seed)),
        };
        let mut log = self.undo.take();
        self.truncated.clear();
        self.leave_out_probes(&mut log)?;
        let mut paths = Paths::default();
        paths.add(&self.root, &self.lost)?;
        let dropped = std::mem::take(&mut self.dropped).revert()?;
        let cut = rng.as_mut().map_or(0, |rng| draw_cut(&log, rng));

        let mut loss = PowerLoss::default();
        let mut files = BTreeMap::new();
        for (&number, queue) in &mut log.files {
            let count = queue.changes.len();
            let survivors = match log.model {
                DiskModel::Ext4 => survivors(queue, log.flushes.iter(), cut),
                DiskModel::Posix => 0..=count,
            };
            let outcome = match &mut rng {
                None => FileRevert::new(queue)?.lose_all()?,
                Some(rng) => FileRevert::new(queue)?.tear(survivors, log.model, rng)?,
            };
            loss.writes_kept += outcome.kept;
            loss.writes_torn += outcome.torn;
            loss.writes_lost += count as u64 - outcome.kept;
            files.insert(number, outcome);
        }
        let count = log.names.len() as u64;
        let names = self.undo_names(&mut log, cut, rng.as_mut())?;
        loss.names_lost = names.lost.len() as u64;
        loss.names_kept = count - loss.names_lost;
        self.empty_lost_folder()?;

        paths.add(&self.root, &self.lost)?;
        let mut beyond_ext4 = beyond_ext4(&log, &files, &names);
        let mut dropped_ranges: BTreeMap<u64, Vec<Range<u64>>> = BTreeMap::new();
        for part in dropped {
            beyond_ext4.extend(part.is_beyond_ext4.then_some(BeyondExt4::DroppedData));
            let unchanged = || FileOutcome { sizes: (part.size, part.size), ..Default::default() };
            files.entry(part.file).or_insert_with(unchanged);
            dropped_ranges.entry(part.file).or_default().push(part.range);
        }
        let file_loss = |(number, outcome): (u64, FileOutcome)| {
            let dropped = dropped_ranges.remove(&number);
            let path = paths.of_file(number)?;
            (outcome.first_lost.is_some() || dropped.is_some()).then(|| FileLoss {
                path,
                size_before: outcome.sizes.0,
                size_after: outcome.sizes.1,
                unsynced: ByteRanges::of(outcome.lost),
                dropped: ByteRanges::of(dropped.unwrap_or_default()),
            })
        };
        self.last_loss = LossReport {
            model: log.model,
            files: files.into_iter().filter_map(file_loss).collect(),
            names: names.words(&paths),
            beyond_ext4: beyond_ext4
                .iter()
                .map(|outcome| outcome.display_text().to_owned())
                .collect(),
            ..LossReport::default()
        };
        self.last_loss.shorten();
        Ok(loss)
    }

    /// The report of the latest power loss.
    pub fn last_loss(&self) -> &LossReport {
        &self.last_loss
    }

    /// Removes the changes from the log that no program can notice: those of the harness, and those of unlinked files.
    fn leave_out_probes(&self, log: &mut UndoLog) -> io::Result<()> {
        let probe = Inode::find(&self.root, PROBE.as_ref()).ok();
        if let Some(mut queue) = probe.and_then(|probe| log.files.remove(&probe.number)) {
            FileRevert::new(&mut queue)?.lose_all()?;
        }
        log.files.retain(|_, queue| !queue.inode.is_nameless().unwrap_or(true));
        let is_room = |entry: &DirectoryEntry| {
            entry.directory.number == self.root.number && entry.name == ROOM
        };
        log.names.retain(|(_, change)| !change.entries().all(is_room));
        Ok(())
    }

    fn undo_names(
        &mut self,
        log: &mut UndoLog,
        cut: u64,
        rng: Option<&mut ChaCha8Rng>,
    ) -> io::Result<NamesOutcome> {
        let mut unordered = rng
            .filter(|_| log.model == DiskModel::Posix)
            .and_then(|rng| rng.random_ratio(2, 3).then_some(rng));
        let mut outcome = NamesOutcome::default();
        let mut needed = Needed::default();
        while let Some((sequence, change)) = log.names.pop_back() {
            let survives = unordered.as_mut().map_or(sequence < cut, |rng| rng.random());
            if !survives && !needed.includes(&change) {
                let size = self.undo_name(&change)?;
                outcome.first_lost = Some(sequence);
                outcome.lost.push((change, size));
                continue;
            }
            if let NameChange::Renamed { from, to, is_directory: false, .. } = &change
                && !needed.includes(&change)
                && unordered.as_mut().is_some_and(|rng| rng.random_ratio(1, 4))
            {
                let (old, new) = (from.name.as_os_str(), to.name.as_os_str());
                linkat(&to.directory, new, &from.directory, old, AtFlags::empty())?;
                outcome.halves.push(from.clone());
            }
            needed.add(&change);
            outcome.last_kept.get_or_insert(sequence);
        }
        Ok(outcome)
    }

    /// Reverts one change. If a file disappears with its name, returns the size of that file.
    fn undo_name(&mut self, change: &NameChange) -> io::Result<Option<u64>> {
        match change {
            // A directory takes its content with it, even durable files.
            NameChange::Created { at } => match self.move_to_lost(&at.directory, &at.name) {
                Ok(saved) => {
                    let metadata = saved.inode.metadata()?;
                    return Ok(metadata.is_file().then_some(metadata.len()));
                }
                // The call that was about to create it has failed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            },
            NameChange::Removed { at, saved } => {
                renameat(&self.lost, saved.name.as_os_str(), &at.directory, at.name.as_os_str())?;
            }
            NameChange::Renamed { from, to, replaced, .. } => {
                let (old, new) = (from.name.as_os_str(), to.name.as_os_str());
                renameat(&to.directory, new, &from.directory, old)?;
                if let Some(saved) = replaced {
                    renameat(&self.lost, saved.name.as_os_str(), &to.directory, new)?;
                }
            }
        }
        Ok(None)
    }

    fn empty_lost_folder(&self) -> io::Result<()> {
        for entry in std::fs::read_dir(self.lost.path())? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())?;
            } else {
                std::fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

impl NamesOutcome {
    fn words(&self, paths: &Paths) -> Vec<String> {
        let lost = self.lost.iter().map(|(change, size)| match change {
            NameChange::Created { at } => {
                let size = size.map(|size| format!(" (size {size})")).unwrap_or_default();
                format!("the creation of {}{size}", paths.of_entry(at))
            }
            NameChange::Removed { at, .. } => format!("the removal of {}", paths.of_entry(at)),
            NameChange::Renamed { from, to, .. } => {
                format!("the rename of {} to {}", paths.of_entry(from), paths.of_entry(to))
            }
        });
        let halves = self.halves.iter().map(|from| {
            format!(
                "half of the rename of {}: the file has both its old and its new name",
                paths.of_entry(from)
            )
        });
        halves.chain(lost).collect()
    }
}

/// Picks the random position up to which the journal has reached the disk.
fn draw_cut(log: &UndoLog, rng: &mut ChaCha8Rng) -> u64 {
    let names = log.names.iter().map(|(sequence, _)| *sequence);
    let flushes = log.flushes.iter().filter(|flush| log.files.contains_key(&flush.file));
    let entries: Vec<u64> = names.chain(flushes.map(|flush| flush.sequence)).collect();
    let cut = entries.choose(rng).copied();
    cut.filter(|_| rng.random_ratio(2, 3)).unwrap_or(u64::MAX)
}

/// The range for the number of changes that a file may keep on ext4, if the journal ends before `cut`.
fn survivors<'a>(
    queue: &FileQueue,
    flushes: impl Iterator<Item = &'a Flush>,
    cut: u64,
) -> RangeInclusive<usize> {
    let before = |position| queue.changes.partition_point(|change| change.sequence < position);
    before(flushed(queue, flushes, cut))..=before(cut)
}

/// The position before which ext4 has written a file, if its journal ends before `cut`.
fn flushed<'a>(queue: &FileQueue, flushes: impl Iterator<Item = &'a Flush>, cut: u64) -> u64 {
    let own = flushes.filter(|flush| flush.file == queue.inode.number && flush.sequence < cut);
    own.map(|flush| flush.sequence + 1).fold(queue.flushed, u64::max)
}

/// The parts of an outcome that ext4 does not allow, judged by the shortest journal prefix with all surviving changes.
fn beyond_ext4(
    log: &UndoLog,
    files: &BTreeMap<u64, FileOutcome>,
    names: &NamesOutcome,
) -> BTreeSet<BeyondExt4> {
    let kept = files.values().filter_map(|file| file.last_kept).chain(names.last_kept);
    let cut = kept.map(|sequence| sequence + 1).fold(log.committed, u64::max);
    let mut found = BTreeSet::new();
    found.extend(match names.first_lost {
        Some(lost) if lost < log.committed => Some(BeyondExt4::CommittedName),
        Some(lost) if lost < cut => Some(BeyondExt4::ReorderedNames),
        _ => None,
    });
    found.extend(names.halves.first().map(|_| BeyondExt4::HalfRename));
    for (queue, file) in log.files.values().zip(files.values()) {
        found.extend(&file.beyond_ext4);
        if file.first_lost.is_some_and(|lost| lost < flushed(queue, log.flushes.iter(), cut)) {
            found.insert(BeyondExt4::FlushedData);
        }
    }
    found
}
