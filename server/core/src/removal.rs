//! The rule for everything that removes, truncates or overwrites a file: **nothing that may be the
//! last copy is destroyed until its replacement is durable.**
//!
//! A caller names the [`RemovalReason`] on which its data is no last copy. Damage is no ground: a damaged
//! file may have the only copy of its intact parts, and the damage may pass. Such files are moved to
//! an [`Aside`], where a repair, `verify` and `recover` read them. They are discarded when all
//! replicas of the node are whole again (`driver/repairs.rs`).
//!
//! A test refuses the functions of the standard library that destroy data anywhere else in this
//! crate. Three writers change files in place, on these grounds:
//! - the journal reuses a file after the end of its last live entry is durable
//!   (`log_store/segments/store.rs`), and after a start has copied damaged files aside;
//! - the promises are overwritten after the journal has their new content;
//! - RocksDB deletes the tables that its manifest does not name. So a state is opened for writing
//!   only after it was read and found to fit its log (`driver/stores.rs`).

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::unsynced::{self, Part, sync};

/// The name of the folder in `log/` and in `state/` that has the files which are set aside.
pub const ASIDE: &str = "damaged";
/// Maximum number of folders in one [`Aside`]. Further damage before the end of a repair stops the node.
const FOLDERS_MAX: usize = 16;

/// The reason why it is safe to destroy some data, which must never be the last copy of anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovalReason {
    /// The data was never in use: a temporary file, or an unfinished copy.
    Unfinished,
    /// Other data with all of its content, or with a later state, is durable.
    Replaced,
    /// The group has left this node, by a decision that its other members have stored.
    Released,
}

/// Removes a file, or a directory with its content, if it is there.
pub fn remove(path: &Path, ground: RemovalReason) -> io::Result<()> {
    tracing::trace!(?ground, "remove {}", path.display());
    unsynced::forget(path);
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Cuts the end of a file off, or extends it with zeros.
pub(crate) fn resize(file: &File, size: u64, ground: RemovalReason) -> io::Result<()> {
    tracing::trace!(?ground, size, "resize a file");
    file.set_len(size)
}

/// Writes a new manifest for the tables in a directory, and moves damaged tables out of it.
#[cfg(feature = "rocksdb")]
pub(crate) fn rebuild_manifest(
    directory: &Path,
    ground: RemovalReason,
) -> Result<(), rocksdb::Error> {
    tracing::trace!(?ground, "rebuild the manifest in {}", directory.display());
    rocksdb::DB::repair(&rocksdb::Options::default(), directory)
}

/// Puts a file that the caller has synced in the place of its earlier version, if there is one.
pub fn replace(synced: &Path, path: &Path) -> io::Result<()> {
    unsynced::assert_complete("files", synced);
    move_file(synced, path)
}

/// Gives a file or a directory a name that is not in use.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    if to.symlink_metadata().is_ok() {
        return Err(ErrorKind::AlreadyExists.into());
    }
    move_file(from, to)
}

fn move_file(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    unsynced::forget(from);
    unsynced::mark(to, Part::Name);
    Ok(())
}

/// Copies a file to a name that is not in use. The copy is not synced.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    io::copy(&mut File::open(from)?, &mut File::create_new(to)?).map(drop)
}

/// Creates a temporary file. A leftover one is removed rather than truncated: a power loss during its rename may have
/// left it as a second name of the file in use.
pub fn create_unfinished(path: &Path) -> io::Result<File> {
    unsynced::mark(path, Part::Content);
    match File::create_new(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            fs::remove_file(path).and_then(|()| File::create_new(path))
        }
        created => created,
    }
}

/// A place for damaged files: one numbered folder for each time that damage was found.
#[derive(Debug)]
pub(crate) struct Aside(pub(crate) PathBuf);

impl Aside {
    /// The folders, oldest first.
    pub(crate) fn folders(&self) -> io::Result<Vec<PathBuf>> {
        Ok(self.numbers()?.into_iter().map(|number| self.0.join(number.to_string())).collect())
    }

    /// Creates the folder durably, to record a loss that left no files.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn create(&self) -> io::Result<()> {
        create_directory(&self.0)
    }

    /// Moves a whole directory aside as the next numbered folder, durably.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn take_directory(&self, directory: &Path) -> io::Result<()> {
        rename(directory, &self.next_folder()?)?;
        sync(&self.0)?;
        directory.parent().map_or(Ok(()), sync)
    }

    /// Moves files of a directory into a new folder, durably.
    pub(crate) fn take_files(&self, directory: &Path, names: &[String]) -> io::Result<()> {
        let folder = self.create_folder()?;
        names.iter().try_for_each(|name| rename(&directory.join(name), &folder.join(name)))?;
        sync(&folder)?;
        sync(directory)
    }

    /// Copies files of a directory into a new folder, durably. A failure leaves no folder, so that
    /// starts on a full disk do not use up the limit.
    pub(crate) fn copy_files(&self, directory: &Path, names: &[String]) -> io::Result<()> {
        let folder = self.create_folder()?;
        let copied = names.iter().try_for_each(|name| {
            copy(&directory.join(name), &folder.join(name)).and_then(|()| sync(&folder.join(name)))
        });
        if copied.is_err() {
            remove(&folder, RemovalReason::Unfinished)?;
        }
        copied.and_then(|()| sync(&folder))
    }

    /// Deletes all folders. Files that stay because of an error only take space.
    pub(crate) fn discard(&self, ground: RemovalReason) {
        if !self.0.exists() {
            return;
        }
        match remove(&self.0, ground) {
            Ok(()) => tracing::info!("{} is not needed any more, and is deleted", self.0.display()),
            Err(error) => tracing::warn!("delete {}: {error}", self.0.display()),
        }
    }

    fn create_folder(&self) -> io::Result<PathBuf> {
        let folder = self.next_folder()?;
        create_directory(&folder).map(|()| folder)
    }

    /// The path of a folder that does not exist yet.
    fn next_folder(&self) -> io::Result<PathBuf> {
        let numbers = self.numbers()?;
        if numbers.len() >= FOLDERS_MAX {
            return Err(io::Error::other(format!(
                "{} has the files of {FOLDERS_MAX} cases of damage already; move it to another disk",
                self.0.display()
            )));
        }
        create_directory(&self.0)?;
        Ok(self.0.join(numbers.last().map_or(1, |last| u64::from(*last) + 1).to_string()))
    }

    fn numbers(&self) -> io::Result<Vec<u32>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut numbers = Vec::new();
        for entry in entries {
            numbers.extend(entry?.file_name().to_str().and_then(|name| name.parse::<u32>().ok()));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }
}

/// Creates a directory and its missing parents, durably.
fn create_directory(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.is_dir()) else { return Ok(()) };
    create_directory(parent)?;
    fs::create_dir(path)?;
    sync(parent)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DESTRUCTIVE: &[&str] = &[
        "remove_file",
        "remove_dir",
        "fs::rename",
        "fs::write",
        "fs::copy",
        "File::create(",
        ".set_len(",
        ".truncate(true)",
        "DB::destroy",
        "DB::repair",
        "libc::unlink",
        "libc::ftruncate",
        "libc::fallocate",
    ];

    /// The source files below a directory, without those of tests.
    fn sources(directory: &Path) -> Vec<PathBuf> {
        let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        let is_exempt = |path: &PathBuf| {
            let name = path.file_stem().unwrap().to_str().unwrap();
            name.ends_with("tests") || ["fuse", "removal"].contains(&name)
        };
        let paths = paths.filter(|path| !is_exempt(path));
        paths.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
    }

    #[test]
    fn no_other_module_destroys_files() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let sources = ["src", "../node/src", "../src"].map(|it| sources(&root.join(it))).concat();
        assert!(sources.len() > 100);
        let mut found = Vec::new();
        for path in sources {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.split("\nmod tests {").next().unwrap();
            let calls = DESTRUCTIVE.iter().filter(|call| code.contains(**call));
            found.extend(calls.map(|call| format!("{}: {call}", path.display())));
        }
        assert_eq!(found, [""; 0], "use the functions of `removal`");
    }

    #[test]
    fn a_rename_or_a_copy_overwrites_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| directory.path().join(name));
        fs::write(&one, "one").unwrap();
        fs::write(&other, "other").unwrap();
        assert!(rename(&one, &other).is_err() && copy(&one, &other).is_err());
        assert_eq!(fs::read(other).unwrap(), b"other");
    }

    #[test]
    fn a_full_aside_refuses_further_files_and_drops_none() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let aside = Aside(directory.join(ASIDE));
        let names = ["file".to_owned()];
        for round in 0..=FOLDERS_MAX {
            fs::write(directory.join("file"), round.to_string()).unwrap();
            assert_eq!(aside.take_files(directory, &names).is_ok(), round < FOLDERS_MAX);
        }
        assert!(directory.join("file").exists());
        for (round, folder) in aside.folders().unwrap().iter().enumerate() {
            assert_eq!(fs::read_to_string(folder.join("file")).unwrap(), round.to_string());
        }
        aside.discard(RemovalReason::Replaced);
        assert!(!aside.0.exists());
    }
}
