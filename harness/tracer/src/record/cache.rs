//! Facts about large files that take long to find, kept from run to run in `~/.cache/breakwater`.
//!
//! An entry holds while the size and the times of its file stay the same. Its name is one of a fixed
//! number, so the cache needs no cleaning. Without the folder everything is computed again.

use std::fs::{self, File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::record::log::hash;

/// Size from which a file is large.
pub(crate) const LARGE: u64 = 1 << 20;
/// Number of entries.
const ENTRIES: u64 = 1024;
/// Seconds after a change during which a file can change again without getting a new timestamp.
const SETTLING: i64 = 2;

/// The open cache folder, which stays usable after the tracer has left the host's file system.
pub(crate) struct Cache(Option<File>);

impl Cache {
    /// The cache of this user.
    pub(crate) fn open() -> Cache {
        let variable =
            |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let folder = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
        Cache(folder.and_then(|folder| open_own(&folder.join("breakwater/programs"))))
    }

    /// A cached fact about a file. `question` is its key, and must change if its meaning does.
    pub(crate) fn get<T: Serialize + DeserializeOwned>(
        &self,
        file: &Path,
        question: &str,
        compute: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        let metadata = fs::metadata(file).ok().filter(|metadata| metadata.len() >= LARGE);
        let (Some(folder), Some(metadata)) = (&self.0, metadata) else { return compute() };
        let subject = format!("{question} of {}", file.display());
        let name = (hash(0, subject.as_bytes()) % ENTRIES).to_string();
        let key = format!("{subject}: {:?}", stamp(&metadata));
        let open = |flags| {
            let mode = Mode::from_bits_truncate(0o644);
            openat(folder, name.as_str(), flags | OFlag::O_CLOEXEC, mode).map(File::from)
        };
        let mut text = Vec::new();
        if open(OFlag::O_RDONLY).is_ok_and(|mut entry| entry.read_to_end(&mut text).is_ok())
            && let Some((check, entry)) = text.split_first_chunk()
            && u64::from_le_bytes(*check) == hash(0, entry)
            && let Ok((known, answer)) = serde_json::from_slice::<(String, T)>(entry)
            && known == key
        {
            return Ok(answer);
        }
        let is_settled = metadata.ctime() + SETTLING < wall_seconds();
        let answer = compute()?;
        if is_settled
            && let Ok(entry) = serde_json::to_vec(&(key, &answer))
            && let Ok(mut file) = open(OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_TRUNC)
        {
            // The hash reveals an entry that is incomplete, or that two runs wrote at once.
            let _ = file.write_all(&[&hash(0, &entry).to_le_bytes()[..], &entry].concat());
        }
        Ok(answer)
    }
}

/// Opens a folder, unless it would be below one of another user, as it can under `sudo`.
fn open_own(folder: &Path) -> Option<File> {
    let existing = folder.ancestors().find_map(|folder| fs::metadata(folder).ok())?;
    if existing.uid() != nix::unistd::geteuid().as_raw() {
        return None;
    }
    fs::create_dir_all(folder).and_then(|()| File::open(folder)).ok()
}

/// The metadata that shows whether a file has changed. It uses ctime, which no program can set, and not the inode
/// number, which differs inside a simulation.
fn stamp(metadata: &Metadata) -> (u64, [i64; 4]) {
    let times = [metadata.mtime(), metadata.mtime_nsec(), metadata.ctime(), metadata.ctime_nsec()];
    (metadata.len(), times)
}

/// Seconds since 1970, from the coarse clock, because a tracer must not read the time-stamp counter.
fn wall_seconds() -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: writes the structure.
    unsafe { libc::clock_gettime(libc::CLOCK_REALTIME_COARSE, &raw mut time) };
    time.tv_sec
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn an_answer_is_kept_until_its_file_changes() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache(open_own(&folder.path().join("cache")));
        let path = folder.path().join("program");
        let file = File::create(&path).unwrap();
        file.set_len(LARGE).unwrap();
        let ask = |question, answer: u32| cache.get(&path, question, || Ok(answer)).unwrap();
        assert_eq!([ask("size", 1), ask("size", 2)], [1, 2], "a new file may still change");
        let deadline = Instant::now() + Duration::from_secs(30);
        while ask("size", 3) != ask("size", 4) {
            assert!(Instant::now() < deadline, "no answer is kept");
            std::thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(ask("other", 5), 5);
        let modified = file.metadata().unwrap().modified().unwrap();
        (&file).write_all(b"same size").unwrap();
        file.set_modified(modified).unwrap();
        assert_eq!(ask("size", 6), 6);
    }
}
