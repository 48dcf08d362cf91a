//! Decodes the Raft messages of peers.

use protobuf::Message as _;
use raft::eraftpb;
use server_core::log_store::fails_checksum;
use server_core::types::NodeId;

/// Decodes a message, and checks its sender, receiver and entries. The error says what is wrong.
pub(super) fn read_message(
    from: NodeId,
    to: NodeId,
    bytes: &[u8],
) -> Result<eraftpb::Message, String> {
    let message =
        eraftpb::Message::parse_from_bytes(bytes).map_err(|error| format!("garbage: {error}"))?;
    if message.from != from.0 || message.to != to.0 {
        return Err(format!("a message from {} to {}", message.from, message.to));
    }
    if let Some(entry) = message.entries.iter().find(|entry| fails_checksum(entry)) {
        return Err(format!("entry {} with a wrong checksum", entry.index));
    }
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use server_core::log_store::{LogPosition, context_with_checksum};
    use server_core::types::{LogIndex, Term};

    #[test]
    fn a_message_is_taken_from_its_sender_only() {
        let message = eraftpb::Message { from: 2, to: 1, term: 7, ..Default::default() };
        let bytes = message.write_to_bytes().unwrap();
        let read = |from, to, bytes: &[u8]| read_message(NodeId(from), NodeId(to), bytes);
        assert_eq!(read(2, 1, &bytes), Ok(message));
        assert_eq!(read(3, 1, &bytes).unwrap_err(), "a message from 2 to 1");
        assert_eq!(read(2, 3, &bytes).unwrap_err(), "a message from 2 to 1");
        assert!(read(2, 1, &bytes[..1]).unwrap_err().starts_with("garbage: "));
    }

    #[test]
    fn no_flipped_bit_changes_the_data_of_an_entry() {
        let data = &b"balance=1000"[..];
        let position = LogPosition { index: LogIndex(3), term: Term(2) };
        let context = context_with_checksum(position, data, &[]).into();
        let entry =
            eraftpb::Entry { index: 3, term: 2, data: data.into(), context, ..Default::default() };
        let entries = vec![entry].into();
        let message = eraftpb::Message { from: 2, to: 1, entries, ..Default::default() };
        let good = message.write_to_bytes().unwrap();
        assert_eq!(read_message(NodeId(2), NodeId(1), &good), Ok(message));
        for bit in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let read = read_message(NodeId(2), NodeId(1), &bytes).unwrap_or_default();
            for entry in read.entries.iter() {
                assert_eq!((entry.index, entry.term, &entry.data[..]), (3, 2, data), "bit {bit}");
            }
        }
    }

    #[test]
    fn deep_nesting_costs_no_stack() {
        // Nested protobuf groups, which the decoder must not follow recursively.
        let bytes = vec![0x7b; 1 << 20];
        assert!(read_message(NodeId(2), NodeId(1), &bytes).is_err());
    }
}
