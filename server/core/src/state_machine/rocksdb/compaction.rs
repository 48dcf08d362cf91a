//! Measures a state in RocksDB, and compacts it in parts, so that little free space is enough.

use std::collections::BTreeMap;

use bytes::Bytes;
use rocksdb::properties::{
    CUR_SIZE_ALL_MEM_TABLES, ESTIMATE_NUM_KEYS, LIVE_SST_FILES_SIZE, PropName,
};
use rocksdb::{DB, LiveFile};

use crate::state_machine::{Compacted, StateSize};

/// Size of the files that make a part, in the largest level.
const PART_BYTES: u64 = 256 << 20;
/// Free space that a flush or a compaction must leave.
const MARGIN_BYTES: u64 = 1 << 20;

/// The size of a state, as far as RocksDB knows it.
pub(super) fn size(db: &DB) -> StateSize {
    StateSize {
        file_bytes: property(db, LIVE_SST_FILES_SIZE),
        memory_bytes: property(db, CUR_SIZE_ALL_MEM_TABLES),
        keys: property(db, ESTIMATE_NUM_KEYS),
        ..StateSize::default()
    }
}

fn property(db: &DB, name: &PropName) -> u64 {
    db.property_int_value(name).ok().flatten().unwrap_or(0)
}

/// Flushes the state, and compacts the part that begins at `from`, as far as `free_bytes` allow.
pub(super) fn compact(db: &DB, from: Option<&[u8]>, free_bytes: u64) -> Compacted {
    let before = size(db);
    if free_bytes < before.memory_bytes + MARGIN_BYTES {
        return Compacted::Nothing;
    }
    let files = match db.flush().and_then(|()| db.live_files()) {
        Ok(files) => files,
        Err(error) => {
            tracing::warn!("flush the state to free space: {error}");
            return Compacted::Nothing;
        }
    };
    let flushed = size(db).file_bytes.saturating_sub(before.file_bytes);
    let until = part_end(&files, from, PART_BYTES);
    if free_bytes < flushed + output_bytes(&files, from, until) + MARGIN_BYTES {
        return Compacted::OnlyFlushed;
    }
    db.compact_range(from, until);
    until.map_or(Compacted::All, |until| Compacted::Until(Bytes::copy_from_slice(until)))
}

/// The end of the part that begins at `from`; none if it is the last one.
fn part_end<'a>(files: &'a [LiveFile], from: Option<&[u8]>, part_bytes: u64) -> Option<&'a [u8]> {
    let mut levels: BTreeMap<i32, usize> = BTreeMap::new();
    for file in files {
        *levels.entry(file.level).or_default() += file.size;
    }
    let (largest, _) = levels.into_iter().max_by_key(|(_, bytes)| *bytes)?;
    let level = files.iter().filter(|file| file.level == largest);
    let mut ends: Vec<(&[u8], u64)> = level
        .filter_map(|file| Some((file.end_key.as_deref()?, file.size as u64)))
        .filter(|(end, _)| from.is_none_or(|from| *end > from))
        .collect();
    ends.sort_unstable();
    ends.pop();
    let mut bytes = 0;
    ends.into_iter().find_map(|(end, size)| {
        bytes += size;
        (bytes >= part_bytes).then_some(end)
    })
}

/// An estimate of the files that the compaction of a part writes. It assumes that each deletion
/// removes one value of average size.
fn output_bytes(files: &[LiveFile], from: Option<&[u8]>, until: Option<&[u8]>) -> u64 {
    let overlaps = |file: &&LiveFile| {
        from.is_none_or(|from| file.end_key.as_deref() >= Some(from))
            && until.is_none_or(|until| file.start_key.as_deref() <= Some(until))
    };
    let input: u64 = files.iter().filter(overlaps).map(|file| file.size as u64).sum();
    let deletions: u64 = files.iter().map(|file| file.num_deletions).sum();
    let entries: u64 = files.iter().map(|file| file.num_entries).sum();
    let values = entries.saturating_sub(deletions);
    input / values.max(1) * values.saturating_sub(deletions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(level: i32, keys: &str, size: usize) -> LiveFile {
        LiveFile {
            column_family_name: String::new(),
            name: String::new(),
            size,
            level,
            start_key: Some(keys[..1].into()),
            end_key: Some(keys[1..].into()),
            num_entries: 0,
            num_deletions: 0,
        }
    }

    #[test]
    fn parts_follow_the_files_of_the_largest_level() {
        let mut files = vec![file(0, "az", 15)];
        files.extend(["ij", "ab", "cd", "ef", "gh"].map(|keys| file(6, keys, 10)));
        let end = |from: Option<&str>| part_end(&files, from.map(str::as_bytes), 20);
        assert_eq!(end(None), Some(&b"d"[..]));
        assert_eq!(end(Some("d")), Some(&b"h"[..]));
        assert_eq!(end(Some("h")), None);
        assert_eq!(part_end(&[], None, 20), None);
    }

    #[test]
    fn deleted_values_are_freed_with_little_free_space() {
        let directory = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.set_compression_type(rocksdb::DBCompressionType::None);
        let db = DB::open(&options, directory.path()).unwrap();
        for key in 0..100_u8 {
            db.put([key], vec![key; 100 << 10]).unwrap();
        }
        assert_eq!(compact(&db, None, 5 << 20), Compacted::Nothing);
        assert_eq!(compact(&db, None, 15 << 20), Compacted::OnlyFlushed);
        for key in 10..100_u8 {
            db.delete([key]).unwrap();
        }
        assert!(size(&db).bytes() > 9 << 20);
        assert_eq!(compact(&db, None, 4 << 20), Compacted::All);
        assert!(size(&db).bytes() < 2 << 20);
    }
}
