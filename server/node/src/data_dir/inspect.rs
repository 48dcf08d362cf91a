//! Opens the data directory of any stopped node without changing it.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::Path;

use serde::Deserialize;
use server_core::types::NodeId;

use super::{DataDir, DataDirError, check_meta, io, read_if_there};

/// The owner of a directory, as `meta.json` names it.
#[derive(Default, Deserialize)]
struct Owner {
    cluster: String,
    node: u64,
}

impl DataDir {
    /// Locks the directory against its node, and returns it with the name of its cluster and its
    /// node. The caller only reads it.
    pub fn inspect(path: &Path) -> Result<(DataDir, String, NodeId), DataDirError> {
        let lock = share_lock(path)?;
        let meta_path = path.join("meta.json");
        let Some(bytes) = read_if_there(&meta_path)? else {
            return Err(io("read", &meta_path)(ErrorKind::NotFound.into()));
        };
        // `check_meta` refuses a file that is damaged or has another format.
        let Owner { cluster, node } = serde_json::from_slice(&bytes).unwrap_or_default();
        let incarnation = check_meta(path, &meta_path, &bytes, &cluster, NodeId(node))?;
        Ok((
            DataDir {
                path: path.to_owned(),
                node: NodeId(node),
                incarnation,
                _lock: super::Lock(lock),
            },
            cluster,
            NodeId(node),
        ))
    }

    /// Like [`Self::inspect`], but does not read `meta.json`. The node and the incarnation are 0.
    pub(crate) fn inspect_without_meta(path: &Path) -> Result<DataDir, DataDirError> {
        Ok(DataDir {
            path: path.to_owned(),
            node: NodeId(0),
            incarnation: 0,
            _lock: super::Lock(share_lock(path)?),
        })
    }
}

fn share_lock(directory: &Path) -> Result<File, DataDirError> {
    let path = directory.join("lock");
    let file = match File::open(&path) {
        // A running node has the file, so this directory is not in use.
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return File::open(directory).map_err(io("open", directory));
        }
        opened => opened.map_err(io("open", &path))?,
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DataDirError::Locked { path: directory.to_owned() }),
        Err(TryLockError::Error(error)) => Err(io("lock", &path)(error)),
    }
}
