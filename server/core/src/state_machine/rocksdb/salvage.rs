//! Reads the intact records of a damaged state, and copies them into another state.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use rocksdb::{DB, Options, ReadOptions};

use super::damage::open_error;
use super::inspect::OPEN_FILES_MAX;
use super::{RecentKeys, RocksdbStateStore, engine, get};
use crate::removal::{self, RemovalReason};
use crate::shard::Sharding;
use crate::state_machine::rocksdb_records::{
    APPLIED, KIND_KEY, SHARDING, decode, decode_applied, split_versioned, versioned_from_parts,
};
use crate::state_machine::{Changes, StateStore, StateStoreError};
use crate::types::LogIndex;

/// Limit for the length of the key that is searched behind a bad block.
const SEARCHED_BYTES_MAX: usize = 64 << 10;

/// The records from `start` up to, but without, `end`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordRange {
    start: Vec<u8>,
    end: Vec<u8>,
}

/// A state that may have unreadable blocks. Its files are not changed.
pub struct DamagedState(DB);

impl RecordRange {
    pub fn all() -> RecordRange {
        RecordRange { start: Vec::new(), end: vec![u8::MAX] }
    }

    /// The records that are in both lists. All lists are ascending.
    pub fn intersection(one: &[RecordRange], other: &[RecordRange]) -> Vec<RecordRange> {
        let pairs = one.iter().flat_map(|one| other.iter().map(move |other| (one, other)));
        let common = pairs.map(|(one, other)| RecordRange {
            start: (&one.start).max(&other.start).clone(),
            end: (&one.end).min(&other.end).clone(),
        });
        common.filter(|range| range.start < range.end).collect()
    }

    /// The records that are not in an ascending list.
    pub fn complement(ranges: &[RecordRange]) -> Vec<RecordRange> {
        let all = RecordRange::all();
        let starts = [all.start].into_iter().chain(ranges.iter().map(|range| range.end.clone()));
        let ends = ranges.iter().map(|range| range.start.clone()).chain([all.end]);
        let between = starts.zip(ends).map(|(start, end)| RecordRange { start, end });
        between.filter(|range| range.start < range.end).collect()
    }
}

/// For example: `the keys after "a" up to "c"`.
impl fmt::Display for RecordRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const AFTER_KEYS: &str = "some leases, locks or sessions";
        if self.start.first() > Some(&KIND_KEY) {
            return f.write_str(AFTER_KEYS);
        }
        if self.end.first() < Some(&KIND_KEY) {
            return f.write_str("the records of members and shards");
        }
        f.write_str("the keys")?;
        for (bound, before_key, behind_key) in
            [(&self.start, "from", "after"), (&self.end, "before", "up to")]
        {
            match &bound[..] {
                [KIND_KEY, key @ .., 0] => write!(f, " {behind_key} \"{}\"", key.escape_ascii())?,
                [KIND_KEY, key @ ..] => write!(f, " {before_key} \"{}\"", key.escape_ascii())?,
                _ => {}
            }
        }
        if self.end.first() > Some(&KIND_KEY) {
            write!(f, ", and perhaps {AFTER_KEYS}")?;
        }
        Ok(())
    }
}

impl DamagedState {
    /// Opens a RocksDB directory with a readable manifest.
    pub fn open(files: &Path) -> Result<DamagedState, StateStoreError> {
        let mut options = Options::default();
        options.set_max_open_files(OPEN_FILES_MAX);
        super::manifest::check(files)?;
        let opened = DB::open_for_read_only(&options, files, false);
        opened.map(DamagedState).map_err(|error| open_error(&error))
    }

    /// Makes a state in the new directory `scratch` from links to the intact tables in `files`,
    /// whatever their manifest says. It may show values that a missing table had replaced. Returns the
    /// damaged tables, which are left out.
    pub fn link_intact_tables(
        files: &Path,
        scratch: &Path,
    ) -> Result<Vec<PathBuf>, StateStoreError> {
        let mut names = Vec::new();
        let mut link = || -> io::Result<()> {
            fs::create_dir_all(scratch)?;
            for file in fs::read_dir(files.canonicalize()?)? {
                let file = file?;
                if file.path().extension().is_some_and(|extension| extension == "sst") {
                    symlink(file.path(), scratch.join(file.file_name()))?;
                    names.push(file.file_name());
                }
            }
            Ok(())
        };
        let what = "list the intact tables";
        link().map_err(|error| StateStoreError::Engine { what, reason: error.to_string() })?;
        removal::rebuild_manifest(scratch, RemovalReason::Unfinished)
            .map_err(|error| engine(what, &error))?;
        names.retain(|name| !scratch.join(name).exists());
        names.sort();
        Ok(names.iter().map(|name| files.join(name)).collect())
    }

    /// The ranges that cannot be read, ascending.
    pub fn unreadable_ranges(&self) -> Result<Vec<RecordRange>, StateStoreError> {
        self.visit(&RecordRange::all(), |_, _| Ok(()))
    }

    /// The last applied entry, or else the last entry that wrote a readable key.
    pub fn last_entry(&self) -> Result<LogIndex, StateStoreError> {
        let mut applied = None;
        let mut sharding = Sharding::default();
        let mut revision = 0;
        self.visit(&RecordRange::all(), |key, value| {
            match key {
                APPLIED => applied = Some(decode_applied(value)?.index),
                SHARDING => sharding = decode(value, "record of shards")?,
                [KIND_KEY, ..] => revision = revision.max(revision_of(value)?),
                _ => {}
            }
            Ok(())
        })?;
        Ok(applied.unwrap_or(LogIndex(revision.saturating_sub(sharding.revision(0)))))
    }

    /// Visits the readable records of a range, and returns the parts that cannot be read.
    fn visit(
        &self,
        range: &RecordRange,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StateStoreError>,
    ) -> Result<Vec<RecordRange>, StateStoreError> {
        let mut holes: Vec<RecordRange> = Vec::new();
        let mut next = range.start.clone();
        while next < range.end {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(range.end.clone());
            let mut iterator = self.0.raw_iterator_opt(options);
            iterator.seek(&next);
            while let Some((key, value)) = iterator.item() {
                visit(key, value)?;
                next = [key, &[0]].concat();
                iterator.next();
            }
            if iterator.status().is_ok() {
                break;
            }
            let end = self.end_of_hole(&next).min(range.end.clone());
            let start = holes.pop_if(|hole| hole.end == next).map_or(next, |hole| hole.start);
            next = end.clone();
            holes.push(RecordRange { start, end });
        }
        Ok(holes)
    }

    /// The first key behind the bad block that a seek to `start` meets.
    ///
    /// RocksDB does not tell the keys of a block. But its error names the block, so a binary search
    /// for each byte finds the greatest key with the same error.
    fn end_of_hole(&self, start: &[u8]) -> Vec<u8> {
        let error_at = |key: &[u8]| {
            let mut iterator = self.0.raw_iterator();
            iterator.seek(key);
            iterator.status().err()
        };
        let end_of_all = RecordRange::all().end;
        let Some(error) = error_at(start) else { return end_of_all };
        let bytes = Vec::from_iter(0..=u8::MAX);
        let mut greatest = Vec::new();
        while greatest.len() < SEARCHED_BYTES_MAX && greatest < end_of_all {
            let inside = bytes.partition_point(|byte| {
                let key = [&greatest[..], &[*byte]].concat();
                key[..] <= *start || error_at(&key).as_ref() == Some(&error)
            });
            greatest.push(bytes[inside.saturating_sub(1)]);
            if inside == 0 {
                return greatest;
            }
        }
        end_of_all
    }
}

impl RocksdbStateStore {
    /// Writes all changes to files. Closing does the same, but reports no error.
    pub fn flush(&self) -> Result<(), StateStoreError> {
        self.db.flush().map_err(|error| engine("write the state", &error))
    }

    /// Replaces all records in these ranges by those of `source`. The applied position stays.
    pub fn replace_records(
        &mut self,
        source: &DamagedState,
        ranges: &[RecordRange],
    ) -> Result<(), StateStoreError> {
        for RecordRange { start, end } in ranges {
            self.visit(start.clone(), end.clone(), |key, _| {
                let deleted = self.db.delete_opt(key, &self.write_options);
                deleted.map(|()| true).map_err(|error| engine("write the state", &error))
            })?;
        }
        self.merge_records(source, ranges).map(drop)
    }

    /// Adds the readable records of `source` in these ranges, but replaces a key only by a later
    /// revision. The applied position stays. Returns the number of keys that were written.
    pub fn merge_records(
        &mut self,
        source: &DamagedState,
        ranges: &[RecordRange],
    ) -> Result<u64, StateStoreError> {
        let mut keys = 0;
        for range in ranges {
            source.visit(range, |key, value| {
                if key.first() == Some(&KIND_KEY) {
                    if let Some(present) = get(&self.db, key)?
                        && revision_of(&present)? >= revision_of(value)?
                    {
                        return Ok(());
                    }
                    keys += 1;
                }
                let written = self.db.put_opt(key, value, &self.write_options);
                written.map_err(|error| engine("write the state", &error))
            })?;
        }
        self.recent_keys = RecentKeys::new(0);
        if let Some(bytes) = get(&self.db, SHARDING)? {
            self.sharding = decode(&bytes, "record of shards")?;
        }
        self.write(Changes { applied: self.applied, ..Changes::default() })?;
        Ok(keys)
    }
}

fn revision_of(record: &[u8]) -> Result<u64, StateStoreError> {
    split_versioned(record).map(|(header, _)| versioned_from_parts(header, &[]).revision)
}
