//! The parts of the interface `Watch` that the clients of all systems share.

use std::time::Duration;

use bytes::Bytes;
use workloads::history::Value;

use crate::outcome::{Failure, map};

/// Duration of a watch that does not stay open.
pub(crate) const WATCH_TIME: Duration = Duration::from_millis(500);
/// Time that a poll waits for responses.
pub(crate) const POLL_TIME: Duration = Duration::from_millis(5);
/// Maximum number of pages in a scan. No range has that many keys, so the checker finds repeated ones.
pub(crate) const PAGES_MAX: usize = 32;
pub(crate) const NOT_OPEN: Failure = Failure::Refused(record::refusal::WATCH_ENDED);

/// The bytes of a value: its JSON, but no bytes at all for the empty text.
pub(crate) fn encode_value(value: &Value) -> Bytes {
    if value.as_str() == Some("") { Bytes::new() } else { value.to_string().into() }
}

/// A key as the history has it: without the prefix of the workload.
pub(crate) fn decode_key(stored: &[u8], prefix: &str) -> Value {
    let key = String::from_utf8_lossy(stored);
    Value::from(key.trim_prefix(prefix))
}

/// A page of a scan. Each entry is a revision, a key and a value.
pub(crate) fn page<R: Into<Value>>(
    revision: R,
    entries: impl Iterator<Item = (R, Value, Value)>,
) -> Value {
    let entries = entries.map(|(revision, key, value)| {
        map([("revision", revision.into()), ("key", key), ("value", value)])
    });
    map([("revision", revision.into()), ("entries", Value::list(entries))])
}
