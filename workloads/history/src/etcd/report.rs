//! The records of a report of etcd's robustness tests.
//!
//! Names and meanings are those of `tests/robustness/model` and `tests/robustness/report` in
//! <https://github.com/etcd-io/etcd>, commit c34dc7e. Go writes an empty list as null, and leaves
//! some fields out if they are zero.

use serde::Deserialize;
use serde::de::IgnoredAny;
use smol_str::SmolStr;

use crate::Value;
use crate::objects::{Objects, Part};
use crate::source::{ReadError, too_long};
use crate::unpack::Source;

/// The records of all clients, each with its first line.
#[derive(Default)]
pub(super) struct Report {
    pub(super) calls: Vec<(u64, Call)>,
    pub(super) watches: Vec<(u64, Watch)>,
}

/// A record of `operations.json`. Times are nanoseconds.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Call {
    #[serde(alias = "ClientID")]
    pub(super) client_id: u32,
    pub(super) input: Request,
    #[serde(rename = "Call")]
    pub(super) start: i64,
    pub(super) output: Response,
    #[serde(rename = "Return")]
    pub(super) end: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Request {
    #[serde(rename = "Type")]
    pub(super) kind: SmolStr,
    pub(super) range: Option<Range>,
    pub(super) txn: Option<Txn>,
    pub(super) lease_revoke: Option<Lease>,
}

#[derive(Deserialize)]
pub(super) struct Lease {
    #[serde(rename = "LeaseID")]
    pub(super) id: i64,
}

/// The key `start`, or the keys from it up to `end`. Revision 0 is the latest.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Range {
    pub(super) start: SmolStr,
    #[serde(default)]
    pub(super) end: SmolStr,
    #[serde(default)]
    pub(super) revision: i64,
    #[serde(default)]
    pub(super) keys_only: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Txn {
    pub(super) conditions: Option<Vec<Condition>>,
    pub(super) operations_on_success: Option<Vec<Step>>,
    pub(super) operations_on_failure: Option<Vec<Step>>,
}

/// Compares the version of a key if one is expected, else the revision of its last change.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Condition {
    pub(super) key: SmolStr,
    pub(super) expected_revision: i64,
    pub(super) expected_version: i64,
}

#[derive(Deserialize)]
#[serde(tag = "Type")]
pub(super) enum Step {
    #[serde(rename = "range-operation", rename_all = "PascalCase")]
    Range { range: Range },
    #[serde(rename = "put-operation", rename_all = "PascalCase")]
    Put { put: Put },
    #[serde(rename = "delete-operation", rename_all = "PascalCase")]
    Delete { delete: Delete },
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Put {
    pub(super) key: SmolStr,
    pub(super) value: Content,
    #[serde(rename = "LeaseID", default)]
    pub(super) lease: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Delete {
    pub(super) key: SmolStr,
}

/// A value, or its hash.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Content {
    value: SmolStr,
    hash: u32,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Response {
    pub(super) txn: Option<TxnResponse>,
    pub(super) range: Option<Answer>,
    pub(super) revision: i64,
    /// The outcome is unknown.
    pub(super) error: SmolStr,
    /// The request was refused.
    pub(super) client_error: SmolStr,
    /// The request is in the log, but the client got no response.
    #[serde(alias = "PartialResponse")]
    pub(super) persisted: bool,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct TxnResponse {
    pub(super) failure: bool,
    pub(super) results: Option<Vec<Answer>>,
}

/// The answer to a range, or to a step of a transaction.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Answer {
    #[serde(rename = "KVs")]
    entries: Option<Vec<Entry>>,
    /// Number of keys in the range, which a limit may keep out of the entries.
    count: u64,
    pub(super) deleted: u64,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Entry {
    pub(super) key: SmolStr,
    pub(super) value: Content,
    pub(super) mod_revision: i64,
    pub(super) version: i64,
}

/// A record of `watch.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Watch {
    pub(super) request: WatchRequest,
    pub(super) responses: Option<Vec<WatchResponse>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct WatchRequest {
    pub(super) key: SmolStr,
    #[serde(default)]
    pub(super) revision: i64,
    #[serde(default)]
    pub(super) with_prefix: bool,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct WatchResponse {
    pub(super) events: Option<Vec<Change>>,
    pub(super) is_progress_notify: bool,
    pub(super) revision: i64,
    pub(super) time: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Change {
    #[serde(rename = "Type")]
    pub(super) kind: ChangeKind,
    pub(super) key: SmolStr,
    #[serde(default)]
    pub(super) value: Content,
    pub(super) revision: i64,
    pub(super) is_create: Option<bool>,
    pub(super) prev_value: Option<Entry>,
}

#[derive(Deserialize, PartialEq, Eq)]
pub(super) enum ChangeKind {
    #[serde(rename = "put-operation")]
    Put,
    #[serde(rename = "delete-operation")]
    Delete,
}

impl Content {
    /// The value as a text, or as `{"hash":n}` if it is long. Responses have only the hash of a long
    /// value (FNV-1a, 32 bits), but the puts of a transaction have the value itself.
    pub(super) fn value(&self) -> Value {
        const HASHED_FROM: usize = 20;
        let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        let hash = match self.hash {
            0 if self.value.len() < HASHED_FROM => return Value::Text(self.value.clone()),
            0 => self.value.bytes().fold(0x811c_9dc5, step),
            hash => hash,
        };
        Value::map(vec![("hash".into(), hash.into())])
    }
}

impl Answer {
    pub(super) fn entries(&self) -> &[Entry] {
        self.entries.as_deref().unwrap_or_default()
    }

    /// Whether a limit kept keys of the range out of the answer.
    pub(super) fn is_cut(&self) -> bool {
        self.count > self.entries().len() as u64
    }
}

/// Reads all records, which may be of both kinds.
pub(super) fn read(mut source: Source<'_>) -> Result<Report, ReadError> {
    #[derive(Deserialize)]
    struct Kind {
        #[serde(rename = "Request")]
        watch: Option<IgnoredAny>,
    }

    let mut objects = Objects::new(1);
    let mut report = Report::default();
    loop {
        let part = objects.next(&mut source);
        let line = objects.first_line;
        let malformed = |got| {
            let expected = "an operation or a watch of etcd's robustness tests".to_owned();
            ReadError::Malformed { line, column: 1, expected, got }
        };
        match part.map_err(|source| ReadError::Io { line, source })? {
            Part::Object => {}
            Part::End => return Ok(report),
            Part::Truncated => return Err(ReadError::Truncated { line, column: 1 }),
            Part::Other(byte) => return Err(malformed(format!("`{}`", char::from(byte)))),
            Part::TooLong => return Err(too_long(line)),
        }
        let text = &objects.object;
        let read = serde_json::from_slice(text).and_then(|Kind { watch }| match watch {
            Some(_) => serde_json::from_slice(text).map(|watch| report.watches.push((line, watch))),
            None => serde_json::from_slice(text).map(|call| report.calls.push((line, call))),
        });
        read.map_err(|error| malformed(crate::jsonl::message_without_position(&error)))?;
    }
}
