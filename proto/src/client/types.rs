//! Results of operations.

use bytes::Bytes;

use crate::kv;

/// The revision of an operation, and the node that answered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Header {
    /// The log index at which a write took effect, or as of which a read was answered.
    pub revision: u64,
    /// The term of the node that answered.
    pub term: u64,
    /// The node that answered.
    pub node: u64,
    /// The group that answered. Revisions of different groups cannot be compared.
    pub group: u32,
}

/// The value of a key, and its metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyValue {
    /// The value.
    pub value: Bytes,
    /// Log index of the last write of the key.
    pub revision: u64,
    /// Writes of the key since it was created, from 1.
    pub version: u64,
    /// The lease whose end deletes the key; 0 for none.
    pub lease: u64,
}

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// The revision, and the node that answered.
    pub header: Header,
    /// The value, if the key exists.
    pub found: Option<KeyValue>,
}

/// The result of a put, append or delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The revision, and the node that answered.
    pub header: Header,
    /// The previous value.
    pub previous: Option<KeyValue>,
}

/// The result of a compare-and-set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Swapped {
    /// The revision, and the node that answered.
    pub header: Header,
    /// Whether the comparison matched, so that the key was set.
    pub swapped: bool,
    /// The previous value.
    pub previous: Option<KeyValue>,
}

impl From<kv::ResponseHeader> for Header {
    fn from(header: kv::ResponseHeader) -> Header {
        let kv::ResponseHeader { revision, term, node, group } = header;
        Header { revision, term, node, group }
    }
}

impl From<kv::KeyValue> for KeyValue {
    fn from(found: kv::KeyValue) -> KeyValue {
        let kv::KeyValue { key: _, value, revision, version, lease } = found;
        KeyValue { value, revision, version, lease }
    }
}

pub(super) fn header(header: Option<kv::ResponseHeader>) -> Header {
    header.unwrap_or_default().into()
}

pub(super) fn key_value(found: Option<kv::KeyValue>) -> Option<KeyValue> {
    found.map(KeyValue::from)
}
