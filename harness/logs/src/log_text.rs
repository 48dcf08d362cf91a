//! Turns a log line in JSON into text that begins with its message. Pure.

use std::borrow::Cow;

use serde_json::{Map, Value};

use crate::log_colours::without_colours;
use crate::log_level::LEVEL_FIELDS;

/// The fields that may hold the message, and (below) an error, and details that a reader does not need.
const MESSAGE_FIELDS: [&str; 4] = ["msg", "message", "@message", "event"];
const ERROR_FIELDS: [&str; 2] = ["error", "err"];
const OMITTED_FIELDS: [&str; 7] =
    ["t", "ts", "time", "timestamp", "@timestamp", "stack", "stacktrace"];

/// Formats a JSON line like `fatal: discovery failed: no peers; member=n2`. Any other line only loses its colours.
pub fn log_text(line: &str) -> Cow<'_, str> {
    let line = without_colours(line);
    let fields = line.starts_with('{').then(|| serde_json::from_str(&line).ok()).flatten();
    fields.and_then(in_words).map_or(line, Cow::Owned)
}

fn in_words(mut fields: Map<String, Value>) -> Option<String> {
    let mut take = |names: &[&str]| names.iter().find_map(|name| fields.remove(*name)).map(plain);
    let head = [take(&LEVEL_FIELDS), Some(take(&MESSAGE_FIELDS)?), take(&ERROR_FIELDS)];
    let head = Vec::from_iter(head.into_iter().flatten()).join(": ");
    let others = fields.into_iter().filter(|(name, _)| !OMITTED_FIELDS.contains(&name.as_str()));
    let others = others.map(|(name, value)| format!("{name}={}", plain(value)));
    let text = Vec::from_iter([head].into_iter().chain(others)).join("; ");
    Some(text.replace(char::is_control, " "))
}

fn plain(value: Value) -> String {
    match value {
        Value::String(text) => without_colours(&text).into_owned(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_and_the_error_come_first() {
        let line = r#"{"level":"fatal","ts":"13:05","index":7,"msg":"no start","error":"bad\nwal",
            "stacktrace":"main.main"}"#;
        assert_eq!(log_text(line), "fatal: no start: bad wal; index=7");
        for other in ["panic: {}", r#"{"level":"fatal"}"#, r#"{"msg":"cut off"#] {
            assert_eq!(log_text(other), other);
        }
    }
}
