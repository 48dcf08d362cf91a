//! The two models of a file system: the states that a power loss may leave.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The smallest unit that a disk writes.
pub const SECTOR: u64 = 512;
/// The unit in which the kernel writes files back.
pub const PAGE: u64 = 4096;

/// The guarantees of a file system for changes that were not synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskModel {
    /// Like ext4 with its default options. Names and truncations are in one journal, which the
    /// sync of any changed file commits. Appends survive in their order, overwritten pages in any order.
    #[default]
    Ext4,
    /// Only what POSIX promises: a sync saves its own file or directory, and nothing else is
    /// ordered.
    Posix,
}

impl fmt::Display for DiskModel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            DiskModel::Ext4 => "ext4",
            DiskModel::Posix => "posix",
        })
    }
}

impl FromStr for DiskModel {
    type Err = String;

    fn from_str(name: &str) -> Result<DiskModel, String> {
        let found =
            [DiskModel::Ext4, DiskModel::Posix].into_iter().find(|model| model.to_string() == name);
        found.ok_or_else(|| "the disk models are ext4 and posix".to_owned())
    }
}

/// The kind of fsync that makes new, moved and removed names durable. It selects a [`DiskModel`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NameRule {
    /// An fsync of any changed file: one journal holds all names, as in ext4 and XFS.
    Journal,
    /// Only an fsync of the directory that holds the name. POSIX promises no more.
    Directory,
}

impl From<NameRule> for DiskModel {
    fn from(rule: NameRule) -> DiskModel {
        match rule {
            NameRule::Journal => DiskModel::Ext4,
            NameRule::Directory => DiskModel::Posix,
        }
    }
}

/// An outcome of a power loss that only [`DiskModel::Posix`] allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BeyondExt4 {
    Zeros,
    Garbage,
    PartOfPage,
    CommittedName,
    ReorderedNames,
    HalfRename,
    FlushedData,
    DroppedData,
}

impl BeyondExt4 {
    pub(crate) fn display_text(self) -> &'static str {
        match self {
            BeyondExt4::Zeros => "an append left zeros",
            BeyondExt4::Garbage => "an append left garbage",
            BeyondExt4::PartOfPage => "a part of a page survived",
            BeyondExt4::CommittedName => {
                "a file name was lost because its directory was not synced"
            }
            BeyondExt4::ReorderedNames => "a name was lost although a later change survived",
            BeyondExt4::HalfRename => "a rename left both names",
            BeyondExt4::FlushedData => "data was lost that ext4 would have written by itself",
            BeyondExt4::DroppedData => {
                "data that a failed fsync dropped stayed lost after a write to its page"
            }
        }
    }
}
