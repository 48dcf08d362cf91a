//! Parses watches with their responses, scans with their pages, and the results of writes.

use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use crate::findings::format_truncated;
use crate::model::UnsuitableOperation;

/// A change of a key, as an operation reported it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Change<'a> {
    /// Position of that operation.
    pub(super) witness: usize,
    pub(super) revision: i64,
    pub(super) key: &'a Value,
    /// The new value; none for a deletion.
    pub(super) value: Option<&'a Value>,
    /// The previous value, if it was reported; the inner one is none if there was none.
    pub(super) previous: Option<Option<&'a Value>>,
    /// The revision of the previous value, if it was reported.
    pub(super) previous_revision: Option<i64>,
    /// Whether it created the key, if that was reported.
    pub(super) creates: Option<bool>,
}

/// One response of a watch.
#[derive(Debug)]
pub(super) struct Response<'a> {
    pub(super) changes: Vec<Change<'a>>,
    pub(super) progress: Option<i64>,
}

/// The keys that a watch or a scan requests.
#[derive(Debug, Clone, Copy)]
pub(super) enum Range<'a> {
    All,
    Key(&'a Value),
    Prefix(&'a str),
}

impl Range<'_> {
    /// Whether the range contains a key.
    pub(super) fn contains(&self, key: &Value) -> bool {
        match self {
            Range::All => true,
            Range::Key(wanted) => *wanted == key,
            Range::Prefix(prefix) => key.as_str().is_some_and(|key| key.starts_with(prefix)),
        }
    }
}

/// One watch.
#[derive(Debug)]
pub(super) struct Watch<'a> {
    /// Position of the operation that opened it.
    pub(super) position: usize,
    pub(super) range: Range<'a>,
    /// The first requested revision. None to start with the next change.
    pub(super) from: Option<i64>,
    pub(super) responses: Vec<Response<'a>>,
}

impl<'a> Watch<'a> {
    /// All changes, in the order of the responses.
    pub(super) fn changes(&self) -> impl Iterator<Item = &Change<'a>> {
        self.responses.iter().flat_map(|response| &response.changes)
    }

    /// The revisions of all bookmarks, in the order of the responses.
    pub(super) fn bookmarks(&self) -> impl Iterator<Item = i64> {
        self.responses.iter().filter_map(|response| response.progress)
    }

    /// The revision from which it must get all changes. Unless it asked for one, that is the revision
    /// of its first change, or the one after a bookmark that came earlier.
    pub(super) fn start(&self) -> Option<i64> {
        let start = |response: &Response<'_>| match response.changes.first() {
            Some(change) => Some(change.revision),
            None => response.progress.map(|bookmark| bookmark.saturating_add(1)),
        };
        self.from.or_else(|| self.responses.iter().find_map(start))
    }
}

/// The keys of a range, in order.
#[derive(Debug)]
pub(super) struct Scan<'a> {
    /// Position of the operation.
    pub(super) position: usize,
    pub(super) range: Range<'a>,
    /// Whether it asked for the latest state, and not for a certain revision.
    pub(super) is_latest: bool,
    pub(super) pages: Vec<Page<'a>>,
}

/// A part of a scan that was read at one revision. An entry is the last change of its key.
#[derive(Debug)]
pub(super) struct Page<'a> {
    pub(super) revision: i64,
    pub(super) entries: Vec<Change<'a>>,
}

/// The relevant content of an operation.
#[derive(Debug)]
pub(super) enum Stream<'a> {
    Watch(Watch<'a>),
    Scan(Scan<'a>),
    Write(Change<'a>),
}

const WATCH_FORM: &str = r#"watch {"prefix":"a","from":1} with a list of responses such as {"events":[{"revision":1,"key":"a","value":1}],"progress":1}"#;

/// Parses the operations that tell of changes. The responses of a `poll` join the last watch of its
/// process.
pub(super) fn parse_streams(
    operations: &[Operation],
) -> Result<Vec<Stream<'_>>, UnsuitableOperation> {
    let mut streams = Vec::new();
    let mut open: FxHashMap<u64, usize> = FxHashMap::default();
    for (position, operation) in operations.iter().enumerate() {
        let unsuitable = || UnsuitableOperation {
            index: operation.invoke_index,
            expected: WATCH_FORM,
            got: format!(
                "{} -> {}",
                format_truncated(&operation.invoked),
                format_truncated(&operation.result)
            ),
        };
        match (operation.f.as_str(), operation.outcome) {
            ("watch", _) => {
                open.insert(operation.process, streams.len());
                streams.push(Stream::Watch(watch(position, operation).ok_or_else(unsuitable)?));
            }
            ("poll", Outcome::Ok) => {
                let continued = open.get(&operation.process).map(|&it| &mut streams[it]);
                if let Some(Stream::Watch(watch)) = continued {
                    watch.responses.extend(responses(position, operation).ok_or_else(unsuitable)?);
                }
            }
            // The client may have lost responses.
            ("poll", _) => drop(open.remove(&operation.process)),
            ("scan", Outcome::Ok) => {
                streams.extend(parse_scan(position, operation).map(Stream::Scan))
            }
            (_, Outcome::Ok) => streams.extend(write(position, operation).map(Stream::Write)),
            _ => {}
        }
    }
    if !operations
        .iter()
        .any(|operation| matches!(intended_write(operation), Some((_, Some(Value::Null)))))
    {
        streams.iter_mut().for_each(take_null_as_deletion);
    }
    Ok(streams)
}

/// Treats a change to null as a deletion, for histories in which no operation writes null.
fn take_null_as_deletion(stream: &mut Stream<'_>) {
    let Stream::Watch(watch) = stream else { return };
    for change in watch.responses.iter_mut().flat_map(|response| &mut response.changes) {
        change.value.take_if(|value| value.is_null());
    }
}

fn range(asked: &Value) -> Option<Range<'_>> {
    Some(match (asked.get("key"), asked.get("prefix")) {
        (Some(key), _) => Range::Key(key),
        (None, Some(prefix)) => Range::Prefix(prefix.as_str()?),
        (None, None) => Range::All,
    })
}

fn watch(position: usize, operation: &Operation) -> Option<Watch<'_>> {
    let asked = &operation.invoked;
    let from = asked.get("from").and_then(Value::as_i64);
    Some(Watch { position, range: range(asked)?, from, responses: responses(position, operation)? })
}

fn responses<'a>(position: usize, operation: &'a Operation) -> Option<Vec<Response<'a>>> {
    let response = |value: &'a Value| {
        value.as_map()?;
        let changes = value.get("events").map_or(Some(Vec::new()), |it| changes(position, it))?;
        Some(Response { changes, progress: value.get("progress").and_then(Value::as_i64) })
    };
    match &operation.result {
        Value::List(list) => list.iter().map(response).collect(),
        // A watch without a known end, or without responses.
        _ => Some(Vec::new()),
    }
}

/// None if the operation does not have the form of a scan.
pub(super) fn parse_scan<'a>(position: usize, operation: &'a Operation) -> Option<Scan<'a>> {
    let at = operation.invoked.get("at");
    let page = |value: &'a Value| {
        let revision = at.or(value.get("revision"))?.as_i64()?;
        Some(Page { revision, entries: changes(position, value.get("entries")?)? })
    };
    let pages = operation.result.as_list()?.iter().map(page).collect::<Option<_>>()?;
    Some(Scan { position, range: range(&operation.invoked)?, is_latest: at.is_none(), pages })
}

fn changes(witness: usize, list: &Value) -> Option<Vec<Change<'_>>> {
    list.as_list()?.iter().map(|value| change(witness, value)).collect()
}

fn change(witness: usize, value: &Value) -> Option<Change<'_>> {
    let deleted = value.get("deleted").and_then(Value::as_bool).unwrap_or(false);
    let some = |value: &'_ Value| !value.is_null();
    Some(Change {
        witness,
        revision: value.get("revision")?.as_i64()?,
        key: value.get("key")?,
        value: if deleted { None } else { value.get("value") },
        previous: value.get("prev").map(|previous| Some(previous).filter(|it| some(it))),
        previous_revision: value.get("prev-revision").and_then(Value::as_i64),
        creates: value.get("create").and_then(Value::as_bool),
    })
}

/// The key that an operation wants to change, and the new value; no value for a deletion.
pub(super) fn intended_write(operation: &Operation) -> Option<(&Value, Option<&Value>)> {
    match (operation.f.as_str(), operation.invoked.as_list()) {
        ("put", Some([key, value])) | ("read-put", Some([key, value, _])) => {
            Some((key, Some(value)))
        }
        ("delete", _) => Some((&operation.invoked, None)),
        _ => None,
    }
}

fn write(witness: usize, operation: &Operation) -> Option<Change<'_>> {
    let (key, value) = intended_write(operation)?;
    let revision = operation.result.get("revision")?.as_i64()?;
    Some(Change {
        witness,
        revision,
        key,
        value,
        previous: None,
        previous_revision: None,
        creates: None,
    })
}

/// A change in words.
pub(super) fn name(change: &Change<'_>) -> String {
    match change.value {
        Some(value) => {
            format!(
                "{} = {} at revision {}",
                format_truncated(change.key),
                format_truncated(value),
                change.revision
            )
        }
        None => format!(
            "the deletion of {} at revision {}",
            format_truncated(change.key),
            change.revision
        ),
    }
}
