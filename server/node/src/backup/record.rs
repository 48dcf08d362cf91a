//! The format of a backup.
//!
//! ```text
//! file    "BWBACKUP" | format (4 bytes) | frame ...
//! frame   length (4 bytes) | record (protobuf) | CRC-32C of the file so far, without checksums
//! records Header (GroupStart Page... GroupEnd)... End
//! ```
//!
//! Numbers are little-endian. Each checksum covers all earlier frames too, so frames cannot be left
//! out, repeated or exchanged. `docs/store/backup.md` has the same messages for other programs.

use bytes::Bytes;
use prost::Message;

pub(super) const MAGIC: &[u8; 8] = b"BWBACKUP";
/// Version of the file format, which includes the ring that assigns keys to groups.
pub(super) const FORMAT: u32 = 1;

/// One record of a backup.
#[derive(Clone, PartialEq, Message)]
pub struct Record {
    #[prost(oneof = "Kind", tags = "1, 2, 3, 4, 5")]
    pub kind: Option<Kind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Kind {
    #[prost(message, tag = "1")]
    Header(Header),
    #[prost(message, tag = "2")]
    GroupStart(GroupStart),
    #[prost(message, tag = "3")]
    Page(Page),
    #[prost(message, tag = "4")]
    GroupEnd(Counts),
    #[prost(message, tag = "5")]
    End(End),
}

impl From<Kind> for Record {
    fn from(kind: Kind) -> Record {
        Record { kind: Some(kind) }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct Header {
    #[prost(string, tag = "1")]
    pub cluster: String,
    /// The start of the backup, in seconds since 1970.
    #[prost(uint64, tag = "2")]
    pub started: u64,
    /// The groups, in the order in which they follow.
    #[prost(uint32, repeated, tag = "3")]
    pub groups: Vec<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub struct GroupStart {
    #[prost(string, tag = "1")]
    pub cluster: String,
    #[prost(uint32, tag = "2")]
    pub group: u32,
    /// The revision of the snapshot.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// In the first group: the encoded shard map, if it was ever changed.
    #[prost(bytes = "bytes", tag = "4")]
    pub map: Bytes,
}

/// A part of a group. A lease comes before its locks and keys, and keys ascend.
#[derive(Clone, PartialEq, Message)]
pub struct Page {
    #[prost(message, repeated, tag = "1")]
    pub leases: Vec<Lease>,
    #[prost(message, repeated, tag = "2")]
    pub locks: Vec<Lock>,
    #[prost(message, repeated, tag = "3")]
    pub keys: Vec<Key>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct Lease {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, tag = "2")]
    pub ttl_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Lock {
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    #[prost(uint64, tag = "2")]
    pub lease: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Key {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    #[prost(uint64, tag = "4")]
    pub version: u64,
    /// The key's lease; 0 for none.
    #[prost(uint64, tag = "5")]
    pub lease: u64,
}

/// The size of a group.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Counts {
    #[prost(uint64, tag = "1")]
    pub leases: u64,
    #[prost(uint64, tag = "2")]
    pub locks: u64,
    #[prost(uint64, tag = "3")]
    pub keys: u64,
}

impl Counts {
    pub(super) fn add(&mut self, page: &Page) {
        self.leases += page.leases.len() as u64;
        self.locks += page.locks.len() as u64;
        self.keys += page.keys.len() as u64;
    }
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct End {}
