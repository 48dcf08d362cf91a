//! The header of a `Meet` request, by which a node that missed a change of members finds its peers.
//!
//! A node learns new members and addresses from the log, but it gets the log only from a leader
//! that it admits and can answer. If the missed change concerns that leader, the header supplies
//! both the proof that the leader belongs to this cluster, and its address.
//!
//! The answer, and the requests that open streams, have the header with the cluster only. Older
//! versions send it with a `Meet` request at most.

use std::collections::BTreeMap;

use prost::Message;
use server_core::cluster_id::ClusterId;
use tonic::metadata::{MetadataMap, MetadataValue};

const NAME: &str = "breakwater-meet-bin";

/// The sender's knowledge of its cluster.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct MeetHeader {
    /// See [`ClusterId`].
    #[prost(btree_map = "uint64, fixed64", tag = "1")]
    pub(super) founders: BTreeMap<u64, u64>,
    /// The sender's address in the configurations of its groups; empty until a group has added it.
    #[prost(string, tag = "2")]
    pub(super) sender_address: String,
    /// The receiver's address in those configurations.
    #[prost(string, tag = "3")]
    pub(super) receiver_address: String,
    /// The sender's address in its own `--peers`.
    #[prost(string, tag = "4")]
    pub(super) present_address: String,
    /// Stored addresses that the sender does not dial; see `stored_addresses.rs`.
    #[prost(string, repeated, tag = "5")]
    pub(super) old_addresses: Vec<String>,
    /// Is the receiver's id a voter in one of the sender's groups, and has that voter answered at the
    /// address which the sender dials? See `origin.rs`.
    #[prost(bool, tag = "6")]
    pub(super) had_voter_here: bool,
}

impl MeetHeader {
    /// A header without addresses.
    pub(super) fn of(cluster: ClusterId) -> MeetHeader {
        MeetHeader { founders: cluster.founders, ..MeetHeader::default() }
    }

    pub(super) fn cluster_id(&self) -> ClusterId {
        ClusterId { founders: self.founders.clone() }
    }

    /// The header of a request; an empty one if it is missing or cannot be decoded.
    pub(super) fn read(metadata: &MetadataMap) -> MeetHeader {
        let bytes = metadata.get_bin(NAME).and_then(|value| value.to_bytes().ok());
        bytes.and_then(|bytes| MeetHeader::decode(bytes).ok()).unwrap_or_default()
    }

    pub(super) fn write(&self, metadata: &mut MetadataMap) {
        metadata.insert_bin(NAME, MetadataValue::from_bytes(&self.encode_to_vec()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_invalid_header_is_empty() {
        let mut metadata = MetadataMap::new();
        assert_eq!(MeetHeader::read(&metadata), MeetHeader::default());
        let header = MeetHeader { founders: [(1, u64::MAX)].into(), ..MeetHeader::default() };
        header.write(&mut metadata);
        assert_eq!(MeetHeader::read(&metadata), header);
        metadata.insert_bin(NAME, MetadataValue::from_bytes(&[0xff; 3]));
        assert_eq!(MeetHeader::read(&metadata), MeetHeader::default());
    }
}
