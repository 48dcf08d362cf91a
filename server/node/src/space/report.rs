//! A follower's report of its room, which travels on Raft messages.
//!
//! It is an additional protobuf field of the message, which earlier versions ignore. A node with
//! plenty of room sends none.

use prost::Message as _;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};

use super::room::{Room, SpaceLimit};

/// The protobuf field number of the report in a Raft message; raft-rs uses those up to 16.
const FIELD: u32 = 1_000;
/// Free space above which no report is needed, because no leader can use it up between two heartbeats.
const PLENTY_BYTES: u64 = 4 << 30;

/// A follower's report of its space left for writes, sent as an extra field of Raft messages.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Report {
    #[prost(uint64, tag = "1")]
    room_bytes: u64,
    #[prost(bool, tag = "2")]
    is_quota: bool,
    #[prost(uint64, tag = "3")]
    limit_bytes: u64,
    /// Does the sender need another entry in this group, to take a new snapshot?
    #[prost(bool, tag = "4")]
    pub(crate) awaits_entry: bool,
    #[prost(bool, tag = "5")]
    is_exhausted: bool,
}

impl Report {
    /// The report for this much space; `None` if none is needed.
    pub(crate) fn new(room: Room, awaits_entry: bool) -> Option<Report> {
        (room.bytes < PLENTY_BYTES || awaits_entry).then_some(Report {
            room_bytes: room.bytes,
            is_quota: room.limit == SpaceLimit::Quota,
            limit_bytes: room.limit_bytes,
            is_exhausted: room.is_exhausted,
            awaits_entry,
        })
    }

    /// Whether a message of this type carries its sender's report. Votes do, so that a new leader has the reports
    /// before its first write.
    pub(crate) fn travels_on(message: &Message) -> bool {
        matches!(
            message.get_msg_type(),
            MessageType::MsgHeartbeatResponse | MessageType::MsgRequestVoteResponse
        )
    }

    pub(crate) fn add_to(self, message: &mut Message) {
        message.mut_unknown_fields().add_length_delimited(FIELD, self.encode_to_vec());
    }

    /// The report in a message, if it has a readable one.
    pub(crate) fn of(message: &Message) -> Option<Report> {
        let bytes = message.get_unknown_fields().get(FIELD)?.length_delimited.last()?;
        Report::decode(&bytes[..]).ok()
    }

    pub(crate) fn room(self) -> Room {
        let limit = if self.is_quota { SpaceLimit::Quota } else { SpaceLimit::Disk };
        Room {
            bytes: self.room_bytes,
            limit,
            limit_bytes: self.limit_bytes,
            is_exhausted: self.is_exhausted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_survives_the_wire_and_leaves_the_message_as_it_is() {
        let room = Room { bytes: 0, limit: SpaceLimit::Quota, limit_bytes: 7, is_exhausted: true };
        let plain = Message { from: 2, to: 1, term: 7, ..Message::default() };
        let mut message = plain.clone();
        Report::new(room, true).unwrap().add_to(&mut message);
        let mut received = Message::parse_from_bytes(&message.write_to_bytes().unwrap()).unwrap();
        let report = Report::of(&received).unwrap();
        assert_eq!((report.room(), report.awaits_entry), (room, true));
        received.unknown_fields = Default::default();
        assert_eq!(received, plain);
        assert_eq!(Report::of(&plain), None);
        assert_eq!(Report::new(Room { bytes: PLENTY_BYTES, ..room }, false), None);
    }
}
