//! The size of a data directory.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// A directory with more entries is measured less often, so that a sample costs at most this on average.
const ENTRIES_PER_SAMPLE: usize = 200;
/// The unit of `st_blocks`.
const BLOCK: u64 = 512;

/// Measures the data directory of one node.
#[derive(Debug, Default)]
pub struct DataMeter {
    bytes: u64,
    samples_to_skip: usize,
}

impl DataMeter {
    /// The bytes of all files below `folder`, without holes. Links are not followed.
    pub fn sample(&mut self, folder: &Path) -> u64 {
        if let Some(left) = self.samples_to_skip.checked_sub(1) {
            self.samples_to_skip = left;
            return self.bytes;
        }
        self.bytes = 0;
        let mut entries = 0;
        let mut folders = vec![folder.to_owned()];
        while let Some(folder) = folders.pop() {
            // The node may remove anything meanwhile.
            for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
                entries += 1;
                match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => folders.push(entry.path()),
                    Ok(metadata) => self.bytes += metadata.len().min(metadata.blocks() * BLOCK),
                    Err(_) => {}
                }
            }
        }
        self.samples_to_skip = entries / ENTRIES_PER_SAMPLE;
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inner_folders_count_and_holes_do_not() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("log")).unwrap();
        std::fs::write(folder.path().join("log/1"), [1; 5_000]).unwrap();
        std::fs::File::create(folder.path().join("sparse")).unwrap().set_len(1 << 30).unwrap();
        assert_eq!(DataMeter::default().sample(folder.path()), 5_000);
    }
}
