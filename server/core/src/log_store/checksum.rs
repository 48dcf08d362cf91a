//! The checksum that an entry gets when it is proposed, and keeps on every node.
//!
//! It is a CRC-32C of the entry's index, term, data and context, stored at the start of the context as
//! a protobuf field. Earlier versions ignore the field and pass it on. Their own entries have no
//! checksum, and neither has the empty entry of a new leader.

use protobuf::Message as _;
use raft::eraftpb::Entry;

use super::LogPosition;

/// The protobuf tag of field 262143 with the type `fixed32`.
const TAG: [u8; 3] = [0xfd, 0xff, 0x7f];

/// The field of a label (`segments/label.rs`), which an earlier version may pass on with an entry.
const LABEL_FIELD: u32 = 100;

/// The context to propose with `data` at this position: the checksum, and then `context`.
pub fn context_with_checksum(position: LogPosition, data: &[u8], context: &[u8]) -> Vec<u8> {
    [&TAG[..], &checksum(position.index.0, position.term.0, data, context), context].concat()
}

/// Has the position or the content of an entry changed since it was proposed?
pub fn fails_checksum(entry: &Entry) -> bool {
    match entry.context.strip_prefix(&TAG).and_then(<[u8]>::split_first_chunk) {
        Some((stored, context)) => {
            *stored != checksum(entry.index, entry.term, &entry.data, context)
        }
        // A flip in a protobuf tag or length can turn the checksum into data, or into another field.
        None => {
            entry.data.starts_with(&TAG)
                || entry.get_unknown_fields().iter().any(|(field, _)| field != LABEL_FIELD)
        }
    }
}

fn checksum(index: u64, term: u64, data: &[u8], context: &[u8]) -> [u8; 4] {
    let position = [index.to_le_bytes(), term.to_le_bytes()];
    [position.as_flattened(), data, context]
        .into_iter()
        .fold(0, crc32c::crc32c_append)
        .to_le_bytes()
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::membership::Configuration;

    #[test]
    fn a_configuration_with_a_checksum_is_decoded_as_before() {
        let configuration = Configuration { voters: vec![1, 2], ..Configuration::default() };
        let context = context_with_checksum(
            LogPosition::default(),
            b"change",
            &configuration.encode_to_vec(),
        );
        assert_eq!(Configuration::decode(&context[..]), Ok(configuration));
    }
}
