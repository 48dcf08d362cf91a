//! The size of a data directory.

use std::path::Path;

use walkdir::os::unix::MetadataExt;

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
        // The node may remove anything meanwhile.
        for entry in walkdir::WalkDir::new(folder).min_depth(1).into_iter().flatten() {
            entries += 1;
            let file = entry.metadata().ok().filter(|metadata| !metadata.is_dir());
            self.bytes += file.map_or(0, |file| file.len().min(file.blocks() * BLOCK));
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
