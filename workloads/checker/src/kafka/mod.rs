//! Kafka-like partitioned logs: producers send messages, and consumers poll them.
//!
//! ```text
//! operations ── traffic ──> sends, polls ── logs ──> offsets, positions ── judge ──> anomalies
//! ```
//!
//! Each key is a log. A send puts a message at an offset. A poll returns messages with their
//! offsets, in order, from the consumer's position on. Offsets may have gaps (transaction markers
//! take some), so the position of a message is its rank among all observed offsets.
//!
//! The anomalies are those of Jepsen's `tests.kafka`, and `polled-before-sent`. The sends of
//! transactions interleave by design, so `int-send-skip` and cycles through the order of sends are
//! left out.
//!
//! ```text
//! inconsistent-offsets    two messages at one offset
//! duplicate               one message at two offsets
//! lost-write              a message was acknowledged, later ones were polled, and it never was
//! G1a                     a message was polled whose send failed
//! G1c                     transactions polled each other's messages, in a cycle
//! polled-before-sent      a poll of a message ended before its send began
//! unexpected-message      a message was polled that was never sent
//! precommitted-read       a transaction polled what it sent itself
//! poll-skip               a consumer went on further than where it stood (int-: within one operation)
//! nonmonotonic-poll       a consumer went back, or stood still (int-)
//! nonmonotonic-send       a producer's later message is before its earlier one (int-)
//! unseen                  a message was acknowledged and never polled (only for `kafka-drained`)
//! ```
//!
//! A send with an unknown outcome took effect if any message of its operation was polled. A process
//! that uses `subscribe` may get other keys at any time, so its polls may skip and go back between
//! operations. Polls count whatever the outcome of their operation is, but after one that failed, a
//! consumer may have gone back to where it stood before. After an `assign` that seeks to the beginning,
//! the consumer's earlier polls do not count.

mod cycles;
mod judge;
mod logs;
mod order;
mod traffic;

#[cfg(test)]
mod tests;

pub(super) use judge::{check, check_drained};
