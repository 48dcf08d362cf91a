//! Fields that are not read, although they may have what an event lacks.
//!
//! A program may call the value `result`, and the key `register`. Without a look at these, each read
//! would return null, or all keys would be one object: the verdict would be wrong without a word.

use smol_str::SmolStr;

use super::names::Names;
use super::{EventKind, Value};

/// Usual fields, with names that other programs give them: in lower case, without `_` and `-`.
const OTHERS: &[(&str, &[&str])] = &[
    ("process", &["client", "clientid", "thread", "threadid", "worker", "workerid", "session"]),
    ("type", &["kind", "event", "phase", "status", "state"]),
    ("f", &["op", "operation", "function", "method", "command", "cmd", "action", "opcode"]),
    (
        "value",
        &[
            "val", "v", "result", "output", "response", "answer", "returned", "ret", "arg", "args",
            "argument", "input",
        ],
    ),
    ("key", &["k", "object", "register"]),
    ("time", &["timestamp", "ts", "at", "date"]),
];

/// Functions whose completion needs no value.
const WITHOUT_RESULT: &[&str] =
    &["write", "cas", "delete", "add", "remove", "enqueue", "push", "insert", "transfer"];
/// Functions that need neither a key nor a value.
const WITHOUT_VALUE: &[&str] = &["acquire", "release"];

/// The fields of an event that were not read.
pub(super) type Others = Vec<(SmolStr, Value)>;

/// The usual field that another program may call so.
pub(super) fn canonical_field(name: &str) -> Option<&'static str> {
    let plain: String =
        name.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase();
    OTHERS.iter().find(|(_, others)| others.contains(&plain.as_str())).map(|(usual, _)| *usual)
}

/// A hint for an event without the field `missing`, which has these others. A line of its own.
pub(super) fn missing_field_hint<'n>(
    missing: &str,
    fields: impl IntoIterator<Item = (&'n str, &'n Value)>,
) -> String {
    let fields: Vec<(&str, &Value)> = fields.into_iter().collect();
    let has =
        |some: &[&str]| fields.iter().any(|(name, _)| some.contains(&name.to_lowercase().as_str()));
    if has(&["start", "call", "begin", "invoked"]) && has(&["end", "return", "finish", "completed"])
    {
        return "\nhint: this looks like a whole operation, with its start and end; \
            docs/guides/check-history.md shows how to make two events of it"
            .to_owned();
    }
    let is_list = |value: &Value| {
        value.as_list().is_some_and(|list| matches!(list.first(), Some(Value::Map(_))))
    };
    if let Some((name, _)) = fields.iter().find(|(_, value)| is_list(value)) {
        return format!(
            "\nhint: for the list {name}, pipe `jq -c '.{name}[]' FILE` into `check -`"
        );
    }
    match fields.iter().find(|(name, _)| canonical_field(name) == Some(missing)) {
        Some((theirs, _)) => format!("\nhint: --field {missing}={theirs}, if that is its name"),
        None if fields.is_empty() => String::new(),
        None => {
            let names: Vec<&str> = fields.iter().take(12).map(|(name, _)| *name).collect();
            format!("\nhint: --field {missing}=NAME, if it is one of {}", names.join(", "))
        }
    }
}

/// Tracks unrecognised fields that may hold an event's key or time.
#[derive(Debug, Default)]
pub(super) struct Unread {
    /// The first value of a field that may be the key.
    key: Option<(SmolStr, Value)>,
    /// A field that may be the time.
    time: Option<SmolStr>,
}

/// An event, as far as it was read.
pub(super) struct Known<'e> {
    pub(super) kind: EventKind,
    pub(super) f: &'e str,
    pub(super) has_value: bool,
    pub(super) has_key: bool,
    pub(super) has_time: bool,
}

impl Unread {
    /// Looks for the value and the key of an event among its other fields. The error names the field.
    pub(super) fn check(
        &mut self,
        event: &Known<'_>,
        others: &Others,
        names: &Names,
    ) -> Result<(), String> {
        if others.is_empty() || WITHOUT_VALUE.contains(&event.f) {
            return Ok(());
        }
        let find = |field: &str| {
            let is_named = names.fields.iter().any(|(usual, _)| usual == field);
            let mut others = others.iter().filter(|(_, value)| !value.is_null());
            others.find(|(name, _)| !is_named && canonical_field(name) == Some(field))
        };
        if !event.has_time
            && self.time.is_none()
            && let Some((name, _)) = find("time")
        {
            self.time = Some(name.clone());
        }
        let needs_value = match event.kind {
            EventKind::Invoke => true,
            EventKind::Ok => !WITHOUT_RESULT.contains(&event.f),
            EventKind::Fail | EventKind::Info => false,
        };
        if !event.has_value
            && needs_value
            && let Some((name, value)) = find("value")
        {
            return Err(format!(
                "no `value`, but `{name}` {value}\nhint: --field value={name} reads it where there \
                is one, --field value=value leaves it out"
            ));
        }
        if !event.has_key
            && event.f != "txn"
            && let Some((name, value)) = find("key")
        {
            let (first_name, first) = self.key.get_or_insert_with(|| (name.clone(), value.clone()));
            if first_name == name && first != value {
                return Err(format!(
                    "no `key`, but `{name}` {value}, and {first} before\nhint: --field key={name} \
                    if it names the object, else --field key=key"
                ));
            }
        }
        Ok(())
    }

    /// A note about a field that may be the time.
    pub(super) fn note(&self) -> Option<String> {
        let name = self.time.as_ref()?;
        Some(format!(
            "the events have no `time`, so the order of the lines counts (--field time={name} reads \
            `{name}`)"
        ))
    }
}
