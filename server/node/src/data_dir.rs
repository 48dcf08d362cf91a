//! The data directory of one node: its layout, its identity, and the lock against a second process.
//!
//! ```text
//! DIR/meta.json   format version, cluster, node, incarnation; written once
//! DIR/founders    the data directories that the cluster began with, see `bootstrap`; JSON too
//! DIR/command-version  the newest commands that the node admits, see `command_version.rs`
//! DIR/lock        locked while a process uses the directory
//! DIR/log/        the Raft log: NUMBER-SEED.segment and a marker, see `log_store/segments`
//! DIR/log/cluster the cluster that the log belongs to, with a copy, see `log_owner.rs`
//! DIR/log/damaged/<number>/            files of the log that were set aside, see `removal`
//! DIR/met-addresses  the address at which each peer has answered, see `met_addresses.rs`
//! DIR/new-cluster, DIR/second-cluster  the age of the cluster, see `origin.rs`
//! DIR/old-addresses  addresses that a node which has moved does not dial, see `old_addresses.rs`
//! DIR/promises    a second copy of the votes, and the durable end of the log
//! DIR/shards      the shard map; written when all groups of the first start exist
//! DIR/state/      the state machines, one directory a group:
//!   <group>/CURRENT                    the directory that has the state, and the state's origin
//!   <group>/<number>/                  a RocksDB, and a file that names this directory
//!   <group>/snapshots/<index>-<term>/  snapshots that were taken on this node: META and files/
//!   <group>/incoming/                  a snapshot that is being received: OFFER and files/
//!   damaged/<group>/<number>/          the directory of a group that was set aside
//! ```
//!
//! `meta.json`, `founders` and `shards` have checksums (`checked.rs`). If one is wrong, the node
//! does not start.
//!
//! Formats: 1 had the log in RocksDB too, and one state; 2 has the log in segments; 3 has an
//! incarnation; 4 has checksums in `meta.json`, `founders` and `shards`.

mod checked;
#[cfg(feature = "rocksdb")]
mod command_version;
#[cfg(feature = "rocksdb")]
mod inspect;
mod log_owner;
mod met_addresses;
mod old_addresses;
mod origin;
#[cfg(feature = "rocksdb")]
mod scrub;

use std::fs::{self, File, TryLockError};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use server_core::bootstrap::{FoundersRecord, Keep};
use server_core::removal;
use server_core::shard::ShardMap;
use server_core::types::NodeId;
use server_core::unsynced;

pub use self::met_addresses::MetAddresses;
pub(crate) use self::origin::OriginFile;
pub use server_core::data_dir_error::{CheckedFileError, DATA_FORMAT, DataDirError};

const SHARDS_FILE: &str = "shards";
const FOUNDERS_FILE: &str = "founders";

/// A locked data directory. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    node: NodeId,
    incarnation: u64,
    /// Held for its lock, which ends with the process at the latest.
    _lock: Lock,
}

/// The content of `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Meta {
    format: u32,
    cluster: String,
    node: u64,
    /// A random id, never 0, that distinguishes this directory from all others.
    incarnation: u64,
}

impl DataDir {
    /// Takes the directory for this node of this cluster, and creates it if it is missing.
    pub fn open(path: &Path, cluster: &str, node: NodeId) -> Result<DataDir, DataDirError> {
        create_directory(path)?;
        let lock = lock(path)?;
        let meta_path = path.join("meta.json");
        let incarnation = match read_if_there(&meta_path)? {
            Some(bytes) => check_meta(path, &meta_path, &bytes, cluster, node)?,
            None => {
                check_unused(path)?;
                let incarnation = new_incarnation();
                let (cluster, node) = (cluster.to_owned(), node.0);
                let meta = Meta { format: DATA_FORMAT, cluster, node, incarnation };
                write_file(path, "meta.json", &checked::encode_json(&meta))?;
                incarnation
            }
        };
        let directory = DataDir { path: path.to_owned(), node, incarnation, _lock: lock };
        create_directory(&directory.log_path())?;
        create_directory(&directory.state_path())?;
        Ok(directory)
    }

    /// A random number that distinguishes this directory from all others that this node ever had.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The directory itself.
    #[cfg(feature = "rocksdb")]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of the Raft log.
    pub fn log_path(&self) -> PathBuf {
        self.path.join("log")
    }

    /// The directory of the state machines, with one directory for each.
    pub fn state_path(&self) -> PathBuf {
        self.path.join("state")
    }
}

impl DataDir {
    /// The shard map, if this node has ever had one.
    pub fn read_shards(&self) -> Result<Option<ShardMap>, DataDirError> {
        let path = self.path.join(SHARDS_FILE);
        let Some(bytes) = read_if_there(&path)? else { return Ok(None) };
        let encoded = checked::decode_bytes(&bytes).map_err(damaged(&path))?;
        match ShardMap::decode_map(encoded) {
            Ok(map) => Ok(Some(map)),
            Err(source) => Err(DataDirError::Shards { path, source }),
        }
    }

    /// Replaces the shard map. After a crash there is the old one or the new one.
    pub fn write_shards(&self, map: &ShardMap) -> Result<(), DataDirError> {
        write_file(&self.path, SHARDS_FILE, &checked::encode_bytes(&map.encode_map()))
    }

    /// The record of the cluster's founders; none before the first start of this node.
    pub fn read_founders(&self) -> Result<Option<FoundersRecord>, DataDirError> {
        read_json(&self.path.join(FOUNDERS_FILE))
    }

    /// A function that stores the record, also after this is dropped. After a crash the old record
    /// or the new one is there.
    pub fn keep_founders(&self) -> Keep {
        let directory = self.path.clone();
        let copy = self.log_owner_file();
        Box::new(move |record| {
            write_file(&directory, FOUNDERS_FILE, &checked::encode_json(record))?;
            copy.write(record)
        })
    }
}

/// A random incarnation for a new data directory, or for a process without one.
pub(crate) fn new_incarnation() -> u64 {
    // The standard library draws the keys of its hashers from the operating system.
    RandomState::new().hash_one(std::process::id()).max(1)
}

fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DataDirError {
    let path = path.to_owned();
    move |source| DataDirError::Io { what, path, source }
}

fn damaged(path: &Path) -> impl FnOnce(CheckedFileError) -> DataDirError {
    let path = path.to_owned();
    move |source| DataDirError::Damaged { path, source }
}

/// The content of a file; none if there is none.
fn read_if_there(path: &Path) -> Result<Option<Vec<u8>>, DataDirError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io("read", path)(error)),
    }
}

/// The fields of a JSON file with a checksum; none if there is no file.
fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, DataDirError> {
    let Some(bytes) = read_if_there(path)? else { return Ok(None) };
    checked::decode_json(&bytes).map(Some).map_err(damaged(path))
}

/// Creates a directory for its owner only, such that it is still there after a power loss.
fn create_directory(path: &Path) -> Result<(), DataDirError> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        Some(_) | None => Path::new("."),
    };
    create_directory(parent)?;
    // Another node may create a shared parent at the same moment, which `create_dir` refuses.
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(io("create directory", path))?;
    sync_directory(parent)
}

fn sync_directory(path: &Path) -> Result<(), DataDirError> {
    unsynced::sync(path).map_err(io("sync directory", path))
}

/// A locked file. Closing it is not enough to free it: a child that another thread is starting has a
/// copy of the descriptor until it executes its program.
#[derive(Debug)]
struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // The last close frees it in any case.
        let _ = self.0.unlock();
    }
}

fn lock(directory: &Path) -> Result<Lock, DataDirError> {
    let path = directory.join("lock");
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(io("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(TryLockError::WouldBlock) => Err(DataDirError::Locked { path: directory.to_owned() }),
        Err(TryLockError::Error(error)) => Err(io("lock", &path)(error)),
    }
}

/// A directory without `meta.json` may contain only files that a crash during the first start left.
fn check_unused(directory: &Path) -> Result<(), DataDirError> {
    for file in fs::read_dir(directory).map_err(io("list", directory))? {
        let name = file.map_err(io("list", directory))?.file_name();
        if name != "lock" && name != "meta.json.new" && name != "lost+found" {
            return Err(DataDirError::NotOurs { path: directory.to_owned() });
        }
    }
    Ok(())
}

fn check_meta(
    directory: &Path,
    path: &Path,
    bytes: &[u8],
    cluster: &str,
    node: NodeId,
) -> Result<u64, DataDirError> {
    // The format is checked first, because other fields may have another meaning in another format.
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let found = match serde_json::from_slice::<Format>(bytes) {
        Ok(Format { format }) if checked::is_unchecked_json(bytes) => format,
        Ok(_) | Err(_) => checked::decode_json::<Format>(bytes).map_err(damaged(path))?.format,
    };
    if found != DATA_FORMAT {
        return Err(DataDirError::Format { path: directory.to_owned(), found });
    }
    let meta: Meta = checked::decode_json(bytes).map_err(damaged(path))?;
    if meta.cluster != cluster || meta.node != node.0 {
        let path = directory.to_owned();
        return Err(DataDirError::Foreign { path, node: meta.node, cluster: meta.cluster });
    }
    Ok(meta.incarnation)
}

/// Writes a new file, syncs it, moves it in place and syncs the directory, so that after a power
/// loss there is either the old file (or none) or the whole new one.
fn write_file(directory: &Path, name: &str, content: &[u8]) -> Result<(), DataDirError> {
    let new = directory.join(format!("{name}.new"));
    let path = directory.join(name);
    let mut file = removal::create_unfinished(&new).map_err(io("create", &new))?;
    file.write_all(content).map_err(io("write", &new))?;
    unsynced::sync_open(&file, &new).map_err(io("sync", &new))?;
    removal::replace(&new, &path).map_err(io("create", &path))?;
    sync_directory(directory)?;
    unsynced::assert_durable("data directory", &path);
    Ok(())
}

/// Like [`write_file`], unless the file has this content already.
fn write_if_changed(directory: &Path, name: &str, content: &[u8]) -> Result<(), DataDirError> {
    if read_if_there(&directory.join(name))?.as_deref() == Some(content) {
        return Ok(());
    }
    write_file(directory, name, content)
}

#[cfg(test)]
mod tests;
