//! The errors of a data directory. The bootstrap reports them too, because it stores its record there.

use std::io;
use std::path::PathBuf;

use crate::shard::ShardMapError;

/// Version of the layout of a data directory and of everything in it.
pub const DATA_FORMAT: u32 = 4;

/// A data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// A file operation failed.
    #[error("{what} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The file on which the operation failed.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another process has locked the directory.
    #[error("use data directory {}: another process is using it\n\
             hint: stop that process, or give each node its own --data directory", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// A file is not what this program writes.
    #[error("read {}: {source}\n\
             hint: this is not a data directory of this store, or it was damaged; in a cluster, \
             replace the node by one with an empty data directory", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The error in the file.
        source: CheckedFileError,
    },
    /// The shard map is not what this program writes.
    #[error("read {}: {source}\n\
             hint: use the version of the server that wrote it; if it is damaged, start this node \
             with an empty directory", path.display())]
    Shards {
        /// The file.
        path: PathBuf,
        /// The error in the map.
        source: ShardMapError,
    },
    /// Another version of the store wrote the directory.
    #[error("use data directory {}: it has format {found}, and this build reads format \
             {DATA_FORMAT}\nhint: use the version of the server that wrote it, or replace the node by \
             one with an empty data directory", path.display())]
    Format {
        /// The directory.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The directory belongs to another cluster or node.
    #[error("use data directory {}: it belongs to node {node} of cluster {cluster:?}\n\
             hint: check --node, --cluster and --data", path.display())]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// The node in it.
        node: u64,
        /// The cluster in it.
        cluster: String,
    },
    /// The directory has files, but no `meta.json` that names its owner.
    #[error("use data directory {}: it is not empty, and has no meta.json\n\
             hint: choose an empty or a new directory", path.display())]
    NotOurs {
        /// The directory.
        path: PathBuf,
    },
}

/// The content of a file was changed, or is incomplete.
#[derive(Debug, thiserror::Error)]
pub enum CheckedFileError {
    /// The checksum does not match: part of the content has changed or is missing.
    #[error("its checksum is missing or wrong")]
    Checksum,
    /// The checksum is right, and the content is not what this program writes.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}
