//! Joins the append messages of one turn.
//!
//! raft-rs makes one message for each proposal and follower, and the follower answers each. A joined
//! message is the one that raft-rs would have made if the entries had been proposed together. Its
//! own `batch_append` is not safe to use; see `consensus/raft_engine.rs`.

use std::collections::BTreeMap;

use raft::eraftpb::{Message, MessageType};

use super::inbox::message_bytes;

/// Size up to which messages are joined, far below the limit of a frame.
const JOINED_BYTES_MAX: usize = 256 << 10;

/// Joins each append with the previous message to its peer, if it continues that one. The order of
/// the messages to each peer is kept.
pub(super) fn merge_appends(messages: Vec<Message>) -> Vec<Message> {
    if messages.len() < 2 {
        return messages;
    }
    let entries = messages.iter().map(|message| message.entries.len()).sum();
    let mut joined: Vec<Message> = Vec::new();
    // The position and the size of the last message to each peer.
    let mut last: BTreeMap<u64, (usize, usize)> = BTreeMap::new();
    for mut message in messages {
        let bytes = message_bytes(&message);
        if let Some((position, joined_bytes)) = last.get_mut(&message.to)
            && *joined_bytes + bytes <= JOINED_BYTES_MAX
            && continues(&joined[*position], &message)
        {
            let previous = &mut joined[*position];
            previous.commit = message.commit;
            for entry in message.take_entries() {
                previous.entries.push(entry);
            }
            *joined_bytes += bytes;
        } else {
            last.insert(message.to, (joined.len(), bytes));
            joined.push(message);
        }
    }
    assert_whole(&joined, entries);
    joined
}

/// Asserts that the messages still have so many entries, and that no append has a gap.
fn assert_whole(joined: &[Message], entries: usize) {
    let found: usize = joined.iter().map(|message| message.entries.len()).sum();
    assert!(found == entries, "appends: {found} of {entries} entries are left after joining");
    for append in joined.iter().filter(|it| it.get_msg_type() == MessageType::MsgAppend) {
        for (entry, place) in append.entries.iter().zip(append.index + 1..) {
            assert!(entry.index == place, "appends: entry {} is sent as {place}", entry.index);
        }
    }
}

/// Whether both are appends of one leader, and `next` begins behind the last entry of `previous`.
fn continues(previous: &Message, next: &Message) -> bool {
    let is_append = |message: &Message| message.get_msg_type() == MessageType::MsgAppend;
    let end = previous.entries.last().map(|entry| (entry.index, entry.term));
    is_append(previous)
        && is_append(next)
        && end == Some((next.index, next.log_term))
        // The priority holds the command version; see `replica/versions.rs`.
        && (previous.term, previous.priority) == (next.term, next.priority)
}

#[cfg(test)]
mod tests {
    use raft::eraftpb::Entry;

    use super::*;

    /// An append in term 2 with the entries behind `index`.
    fn append(to: u64, index: u64, entries: u64) -> Message {
        let entry = |index| Entry { index, term: 2, ..Entry::default() };
        Message {
            msg_type: MessageType::MsgAppend,
            to,
            term: 2,
            index,
            log_term: 2,
            entries: (index + 1..=index + entries).map(entry).collect(),
            ..Message::default()
        }
    }

    #[test]
    fn consecutive_appends_become_one_for_each_peer_with_the_last_commit_index() {
        let last = Message { commit: 4, ..append(2, 6, 2) };
        let messages =
            vec![append(2, 4, 1), append(3, 4, 1), append(2, 5, 1), append(3, 5, 1), last];
        assert_eq!(
            merge_appends(messages),
            [Message { commit: 4, ..append(2, 4, 4) }, append(3, 4, 2)]
        );
    }

    #[test]
    fn an_append_that_does_not_continue_the_previous_message_stays_apart() {
        let first = || append(2, 4, 1);
        let next = || append(2, 5, 1);
        let heartbeat = Message { msg_type: MessageType::MsgHeartbeat, ..append(2, 5, 0) };
        for messages in [
            vec![first(), append(2, 6, 1)],
            vec![first(), first()],
            vec![append(2, 5, 0), next()],
            vec![first(), append(3, 5, 1)],
            vec![first(), Message { term: 3, ..next() }],
            vec![first(), Message { log_term: 1, ..next() }],
            vec![first(), Message { priority: 1, ..next() }],
            vec![first(), heartbeat, next()],
        ] {
            assert_eq!(merge_appends(messages.clone()), messages);
        }
    }

    #[test]
    #[should_panic(expected = "entry 5 is sent as 4")]
    fn an_append_with_a_gap_is_never_sent() {
        assert_whole(&[Message { index: 3, ..append(2, 4, 1) }], 1);
    }

    #[test]
    fn a_joined_message_is_limited_in_size() {
        let large = |index| {
            let mut message = append(2, index, 1);
            message.entries[0].data = vec![0; JOINED_BYTES_MAX * 2 / 5].into();
            message
        };
        let joined = merge_appends((0..5).map(large).collect());
        let shape: Vec<_> =
            joined.iter().map(|message| (message.index, message.entries.len())).collect();
        assert_eq!(shape, [(0, 2), (2, 2), (4, 1)]);
    }
}
