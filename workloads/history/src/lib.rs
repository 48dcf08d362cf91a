//! Histories: the totally ordered events of a run, with Jepsen's semantics.
//!
//! ```text
//! JSON ───────── jsonl ──┐
//! EDN ────────── edn ────┼──> EventReader ──> Event ── Pairing ──> Operation ──> checkers
//! CSV ────────── table ──┤      (reader)         └──── record ────────┘
//! etcd's tests ─ etcd ───┤
//! other texts ── text ───┘
//! ```
//!
//! [`record`] is for histories of other programs: it repairs what they do differently.
//!
//! An operation is an invocation with its completion. An operation with `ok` took effect, one with
//! `fail` provably did not, and one with `info` may have, or may still do so; its process never
//! invokes again. Checkers only use the order of events; times are for people.
//!
//! Readers take one event at a time from a `BufRead`. Malformed input is an error with line, column
//! and the expected form. Size and nesting of events are limited.
//!
//! [`moments`] and [`plural`] format times and counts for people, in the same way everywhere.

#![warn(missing_docs)]

mod clients;
mod detect;
pub mod edn;
pub mod effect;
mod etcd;
mod event;
mod fields;
pub mod jsonl;
pub mod moments;
mod names;
pub mod notation;
mod objects;
mod operation;
pub mod plural;
mod reader;
mod recording;
mod shared;
mod source;
mod spans;
mod table;
pub mod text;
mod times;
mod unpack;
mod unread;
mod value;

#[cfg(test)]
mod tests;

pub use event::{Event, EventKind, Process};
pub use fields::SEEK_TO_BEGINNING;
pub use names::Names;
pub use operation::{
    HistoryError, OTHER_VALUE, Operation, Outcome, Pairing, ProcessReuse, operations,
};
pub use reader::{EventReader, FORMATS, Format, Keyed, ReadOptions};
pub use recording::{
    EventOrder, Recording, RecordingError, RecordingOptions, StreamPart, check_stream_part, record,
};
pub use shared::Shared;
pub use smol_str::SmolStr;
pub use source::{ReadError, TruncatedTail};
pub use times::rescale;
pub use unpack::decode_text;
pub use value::{Float, Value};
