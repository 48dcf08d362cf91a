//! Parses a line of JSON into the fields of an event.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use smol_str::SmolStr;

use super::clients::client_number;
use super::names::Names;
use super::times::Times;
use super::unread::{self, Known, Unread};
use super::{EventKind, Float, Value};

/// The names of the fields of an event.
const FIELDS: [&str; 10] =
    ["index", "time", "scheduled", "process", "type", "f", "key", "value", "error", "node"];

/// The field of Jepsen's `assign` operations which says that the consumer starts again at the
/// beginning. Events have no further fields, so it moves into the value, beside `keys`.
pub const SEEK_TO_BEGINNING: &str = "seek-to-beginning?";

/// The value of an event of the function `f`, with the field [`SEEK_TO_BEGINNING`] if that `seeks`.
pub(crate) fn with_seek(f: &str, value: Value, seeks: bool) -> Value {
    if !seeks || f != "assign" {
        return value;
    }
    let fields = [("keys", value), (SEEK_TO_BEGINNING, Value::Bool(true))];
    Value::Map(fields.into_iter().map(|(name, value)| (Value::from(name), value)).collect())
}

/// The fields of a line; a missing one is none.
pub(super) struct Line {
    pub(super) index: Option<i64>,
    pub(super) time: Option<u64>,
    pub(super) scheduled: Option<u64>,
    pub(super) process: Who,
    pub(super) kind: EventKind,
    pub(super) f: SmolStr,
    pub(super) key: Option<Value>,
    pub(super) value: Value,
    pub(super) error: Option<SmolStr>,
    pub(super) node: Option<SmolStr>,
}

/// The process field of a line.
pub(super) enum Who {
    /// A client with a number.
    Number(u64),
    /// The nemesis, or a client with a name.
    Name(SmolStr),
}

/// The error for a line that is not an event.
pub(super) enum Unfit {
    /// It is no JSON object.
    Json(serde_json::Error),
    /// A field has another form than expected; its name, and the difference.
    Field(&'static str, String),
}

/// The fields of an object, in their order.
struct Object(Vec<(SmolStr, Value)>);

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fields;

        impl<'de> Visitor<'de> for Fields {
            type Value = Object;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Object, A::Error> {
                let mut fields = Vec::with_capacity(FIELDS.len());
                while let Some(field) = map.next_entry()? {
                    fields.push(field);
                }
                Ok(Object(fields))
            }
        }

        deserializer.deserialize_map(Fields)
    }
}

/// Parses a line whose fields may have other names.
pub(super) fn parse_line(
    line: &[u8],
    names: &Names,
    times: &mut Times,
    unread: &mut Unread,
) -> Result<Line, Unfit> {
    let Object(fields) = serde_json::from_slice(&with_exact_numbers(line)).map_err(Unfit::Json)?;
    let mut known: [Option<Value>; FIELDS.len()] = Default::default();
    let mut others = Vec::new();
    for (name, value) in names.rename_fields(fields) {
        let Some(position) = FIELDS.iter().position(|field| *field == name.as_str()) else {
            others.push((name, value));
            continue;
        };
        if known[position].replace(value).is_some() {
            return Err(Unfit::Field(FIELDS[position], format!("a second `{name}`")));
        }
    }
    let [position, time, scheduled, process, kind, f, key, value, error, node] = known;
    let index = position.as_ref().map(index).transpose()?.flatten();
    let scheduled = scheduled.and_then(|time| time.as_u64());
    let missing = |name| {
        let names = others.iter().map(|(name, value)| (name.as_str(), value));
        Unfit::Field(
            name,
            format!("missing field `{name}`{}", unread::missing_field_hint(name, names)),
        )
    };
    let process = who(&process.ok_or_else(|| missing("process"))?)?;
    let kind = kind.ok_or_else(|| missing("type"))?;
    let kind = kind.as_str().and_then(EventKind::from_name).ok_or_else(|| {
        let got = format!("the type {kind}, which must be `invoke`, `ok`, `fail` or `info`");
        Unfit::Field("type", got)
    })?;
    // Faults need no function.
    let is_fault = kind == EventKind::Info && matches!(process, Who::Name(_));
    let f = f.or_else(|| is_fault.then(|| "fault".into()));
    let f = match f.ok_or_else(|| missing("f"))? {
        Value::Text(f) => f,
        other => return Err(Unfit::Field("f", format!("the function {other}"))),
    };
    let is_there = |field: &Option<Value>| field.as_ref().is_some_and(|it| !it.is_null());
    let (has_value, has_key, has_time) = (is_there(&value), is_there(&key), time.is_some());
    let known = Known { kind, f: &f, has_value, has_key, has_time };
    unread.check(&known, &others, names).map_err(|why| Unfit::Field("value", why))?;
    let seeks =
        others.iter().any(|(name, it)| name == SEEK_TO_BEGINNING && *it == Value::Bool(true));
    let value = with_seek(&f, value.unwrap_or_default(), seeks);
    Ok(Line {
        index,
        time: times.read(time.as_ref()),
        scheduled,
        process,
        kind,
        f,
        key: key.filter(|key| !key.is_null()),
        value,
        error: error.filter(|it| !it.is_null()).map(text),
        node: node.filter(|it| !it.is_null()).map(text),
    })
}

/// Puts integers with more than 64 bits in quotes, as in EDN. As fractions they would be rounded, so
/// that different ones would be equal.
pub(super) fn with_exact_numbers(line: &[u8]) -> Cow<'_, [u8]> {
    /// Number of digits from which on an integer may be too large.
    const DIGITS: usize = 19;
    if !line
        .chunk_by(|one, next| one.is_ascii_digit() && next.is_ascii_digit())
        .any(|run| run.len() >= DIGITS)
    {
        return Cow::Borrowed(line);
    }
    let (mut exact, mut rest, mut is_text) = (Vec::with_capacity(line.len() + 8), line, false);
    while let [byte, after @ ..] = rest {
        let is_number = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
        let length = rest.iter().take_while(|byte| is_number(byte)).count();
        if is_text || length == 0 {
            let length = if is_text && *byte == b'\\' { rest.len().min(2) } else { 1 };
            is_text ^= *byte == b'"';
            exact.extend_from_slice(&rest[..length]);
            rest = if length == 1 { after } else { &rest[length..] };
            continue;
        }
        let number = &rest[..length];
        let digits = number.trim_prefix(b"-");
        let fits = std::str::from_utf8(number)
            .is_ok_and(|text| text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok());
        let is_large = !fits && digits.len() >= DIGITS && digits.iter().all(u8::is_ascii_digit);
        exact.extend(is_large.then_some(b'"'));
        exact.extend_from_slice(number);
        exact.extend(is_large.then_some(b'"'));
        rest = &rest[length..];
    }
    Cow::Owned(exact)
}

/// An index, which may be a text or a fraction such as 3.0. Negative ones are none.
fn index(value: &Value) -> Result<Option<i64>, Unfit> {
    match value {
        Value::Null => Ok(None),
        Value::Int(index) => Ok(Some(*index)),
        Value::Float(Float(index)) if *index < 0.0 => Ok(None),
        Value::Text(text) if text.parse::<i64>().is_ok() => Ok(text.parse().ok()),
        other => match client_number(other).and_then(|index| i64::try_from(index).ok()) {
            Some(index) => Ok(Some(index)),
            None => Err(Unfit::Field("index", format!("the index {other}"))),
        },
    }
}

fn who(value: &Value) -> Result<Who, Unfit> {
    match (client_number(value), value) {
        (Some(number), _) => Ok(Who::Number(number)),
        (None, Value::Text(name)) => Ok(Who::Name(name.clone())),
        (None, other) => Err(Unfit::Field(
            "process",
            format!("the process {other}, which must be a name or a number from 0"),
        )),
    }
}

/// A name or a message: texts unchanged, everything else as JSON.
pub(super) fn text(value: Value) -> SmolStr {
    match value {
        Value::Text(text) => text,
        other => other.to_string().into(),
    }
}
