//! Refuses a damaged manifest that would make RocksDB loop for ever.
//!
//! `log::Reader::ReadPhysicalRecord` of RocksDB 11.8 (`db/log_reader.cc`) rejects a record of a recycled log in a file
//! that is none, but does not skip it, so it reads that record again and again. One flipped bit in a record's type is
//! enough, and so is the garbage at the end of a torn file.

use std::fs;
use std::path::Path;

use crate::state_machine::StateStoreError;

/// The sizes of a block and of a record's header, and the types of records in recycled logs; see `db/log_format.h`.
const BLOCK: usize = 32 << 10;
const HEADER: usize = 7;
const RECYCLED_TYPES: [u8; 6] = [5, 6, 7, 8, 11, 131];

/// Must be called before RocksDB opens this directory. RocksDB itself reports missing files and all other damage.
pub(super) fn check(directory: &Path) -> Result<(), StateStoreError> {
    let Ok(name) = fs::read_to_string(directory.join("CURRENT")) else { return Ok(()) };
    let path = directory.join(name.trim_end());
    for mut block in fs::read(&path).unwrap_or_default().chunks(BLOCK) {
        while let Some((&[.., low, high, kind], rest)) = block.split_first_chunk::<HEADER>() {
            if RECYCLED_TYPES.contains(&kind) {
                let reason = format!("{} has a record of the wrong type {kind}", path.display());
                return Err(StateStoreError::Corrupt(reason));
            }
            block = rest.get(u16::from_le_bytes([low, high]).into()..).unwrap_or_default();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rocksdb::DB;

    use super::super::DamagedState;
    use super::*;

    #[test]
    fn a_record_of_a_recycled_log_is_damage() {
        let directory = tempfile::tempdir().unwrap();
        drop(DB::open_default(directory.path()).unwrap());
        assert!(DamagedState::open(directory.path()).is_ok());

        let name = fs::read_to_string(directory.path().join("CURRENT")).unwrap();
        let path = directory.path().join(name.trim_end());
        let mut bytes = fs::read(&path).unwrap();
        let second = HEADER + usize::from(u16::from_le_bytes([bytes[4], bytes[5]]));
        bytes[second + HEADER - 1] ^= 4;
        fs::write(path, bytes).unwrap();
        assert!(matches!(DamagedState::open(directory.path()), Err(StateStoreError::Corrupt(_))));
    }
}
