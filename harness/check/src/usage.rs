//! Parsers for option values, and errors for invalid options.

use std::time::Duration;

/// Invalid options, or an invalid combination.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct BadUsage(pub String);

/// The error for an unknown name, with the known ones.
pub fn unknown_name_error<'a>(
    what: &str,
    name: &str,
    known: impl Iterator<Item = &'a str>,
) -> BadUsage {
    let known: Vec<&str> = known.collect();
    let hint = if known.is_empty() {
        format!("this build has no {what}; build with the default features")
    } else {
        format!("one of {}", known.join(", "))
    };
    BadUsage(format!("unknown {what} {name:?}\nhint: {hint}"))
}

/// The error for `--bug` in a build without planted bugs.
pub fn no_planted_bugs(name: &str) -> BadUsage {
    BadUsage(format!(
        "--bug {name}: this build has no planted bugs\n\
         hint: in a checkout, cargo run -p harness -- --bug {name}; at full speed with --profile checked"
    ))
}

/// Longest duration. A longer one is a typing error, and might exceed the range of a clock.
const DURATION_MAX: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Parses `500ms`, `30s`, `3m`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text)
        .map_err(|error| format!("{error}; hint: a duration is written as 500ms, 30s or 3m"))?;
    if duration <= DURATION_MAX {
        Ok(duration)
    } else {
        Err("too long; hint: at most 30days".to_owned())
    }
}

/// Parses `17`, `64KiB`, `512MiB`, `2GiB`.
pub fn bytes(text: &str) -> Result<usize, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" | "B" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1_usize << 30,
        other => return Err(format!("unknown unit {other:?}; hint: use KiB, MiB or GiB")),
    };
    let number: usize = digits.parse().map_err(|_| format!("{digits:?} is not a whole number"))?;
    number.checked_mul(unit).ok_or_else(|| "too large".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_fit_on_a_clock() {
        assert_eq!(duration("30days"), Ok(DURATION_MAX));
        assert!(duration("31days").is_err());
        assert!(duration("999999999999999999s").is_err());
        assert!(duration("5").is_err());
    }

    #[test]
    fn a_build_without_planted_bugs_names_those_with_them() {
        let BadUsage(message) = no_planted_bugs("local-reads");
        for part in ["no planted bugs", "cargo run -p harness -- --bug", "--profile checked"] {
            assert!(message.contains(part), "{message}");
        }
    }

    #[test]
    fn sizes_have_binary_units() {
        assert_eq!(bytes("2GiB"), Ok(2 << 30));
        assert_eq!(bytes("17"), Ok(17));
        assert!(bytes("3 GB").is_err());
    }
}
