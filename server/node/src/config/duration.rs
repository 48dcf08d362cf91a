//! Durations in settings: `50ms`, `2s`, `10m`, `24h`.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A duration in a settings file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span(pub(super) Duration);

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&humantime::format_duration(self.0))
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Span, D::Error> {
        let text = String::deserialize(deserializer)?;
        parse(&text).map(Span).map_err(de::Error::custom)
    }
}

/// Reads a duration. The store counts in milliseconds, so it must be a whole number of them.
pub fn parse(text: &str) -> Result<Duration, String> {
    let is_exact = |it: &Duration| Duration::from_millis(it.as_millis() as u64) == *it;
    let duration = humantime::parse_duration(text).ok().filter(is_exact);
    duration.ok_or_else(|| "durations look like 50ms, 2s, 10m or 24h".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_settings_can_be_read() {
        for (text, millis) in
            [("0ms", 0), ("1500ms", 1_500), ("2s", 2_000), ("90s", 90_000), ("24h", 86_400_000)]
        {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
            let span = Span(Duration::from_millis(millis));
            assert_eq!(serde_json::from_value::<Span>(serde_json::json!(span)).unwrap(), span);
        }
        assert_eq!(parse("10m"), Ok(Duration::from_secs(600)));
    }

    #[test]
    fn nonsense_is_no_duration() {
        for text in ["", "5", "s", "-1s", "500us", "18446744073709551615s"] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert!(parse("18446744073709551615h").is_err());
    }
}
