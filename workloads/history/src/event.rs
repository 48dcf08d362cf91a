//! Events: the lines of a history.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::Value;

/// Type of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// An operation starts.
    Invoke,
    /// The operation took effect.
    Ok,
    /// The operation provably had no effect.
    Fail,
    /// The operation may have taken effect, or may still do so.
    Info,
}

impl EventKind {
    /// The type with this name, in any spelling: `invoke`, `:invoke`, `Invoke`.
    pub(crate) fn from_name(name: &str) -> Option<EventKind> {
        const NAMES: &[(&str, EventKind)] = &[
            ("invoke", EventKind::Invoke),
            ("ok", EventKind::Ok),
            ("fail", EventKind::Fail),
            ("info", EventKind::Info),
        ];
        let name = name.trim_prefix(':');
        NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, kind)| *kind)
    }
}

/// The source of an event: a client process, or the nemesis.
///
/// Written as a number, or as the string `"nemesis"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Process {
    /// A client process, which is single-threaded.
    Client(u64),
    /// The part of the harness that injects faults.
    Nemesis,
}

/// One history line, for example
/// `{"index":3,"time":1200000,"process":4,"type":"ok","f":"read","key":7,"value":2,"node":"n1"}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Position in the history, from 0, without gaps.
    pub index: u64,
    /// Nanoseconds since the run began, from a monotonic clock.
    pub time: u64,
    /// Scheduled time of this invocation in an open-loop run, if it differs from `time`. Latency
    /// counts from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<u64>,
    /// The source.
    pub process: Process,
    /// The type: invocation, or a kind of completion.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// The function, such as `read`, `write` or `cas`.
    pub f: SmolStr,
    /// The object that the operation is on, if the workload has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// Argument (invocation) or result (completion); `cas` has `[expected, new]`.
    #[serde(default)]
    pub value: Value,
    /// Reason for a failure or an unknown outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<SmolStr>,
    /// The node to which the process was connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<SmolStr>,
}

impl Serialize for Process {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Process::Client(id) => serializer.serialize_u64(*id),
            Process::Nemesis => serializer.serialize_str("nemesis"),
        }
    }
}

impl<'de> Deserialize<'de> for Process {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        match (&value, value.as_u64()) {
            (_, Some(number)) => Ok(Process::Client(number)),
            (Value::Text(name), None) if name == "nemesis" => Ok(Process::Nemesis),
            (Value::Int(_) | Value::Float(_), None) => {
                Err(serde::de::Error::custom("process must be a non-negative integer"))
            }
            _ => Err(serde::de::Error::custom(format!(
                "process must be a non-negative integer or \"nemesis\", not {value}"
            ))),
        }
    }
}
