//! Finds the level of a log line in the usual formats: words, `level=`, JSON and glog. Pure.

use crate::log_colours::without_colours;

/// The level that a line gives itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Information or less.
    Info,
    /// A warning.
    Warn,
    /// An error that the program expects to outlive.
    Error,
    /// Fatal, critical or panic.
    Fatal,
}

/// The fields of a JSON line that may hold its level; `s` is that of MongoDB.
pub(crate) const LEVEL_FIELDS: [&str; 6] = ["level", "@level", "levelname", "lvl", "severity", "s"];
/// A level that begins later in a line is part of the message.
const HEAD_MAX: usize = 120;

/// The level of a line; none if it names none.
pub fn log_level(line: &str) -> Option<LogLevel> {
    let line = &*without_colours(line);
    if line.starts_with('{') {
        let fields: serde_json::Value = serde_json::from_str(line).ok()?;
        if let Some(number) = fields["level"].as_u64() {
            return by_number(number);
        }
        let name = without_colours(LEVEL_FIELDS.iter().find_map(|field| fields[field].as_str())?);
        return by_letter(&name).or_else(|| by_name(&name.to_ascii_uppercase()));
    }
    let first = line.split(' ').next().unwrap_or_default();
    let is_date = |date: &str| date.len() >= 4 && date.bytes().all(|byte| byte.is_ascii_digit());
    let glog = first.split_at_checked(1).filter(|(_, date)| is_date(date));
    glog.and_then(|(letter, _)| by_letter(letter)).or_else(|| by_word(line))
}

/// The first word in capitals, in brackets or after `level=` that names a level.
fn by_word(line: &str) -> Option<LogLevel> {
    let mut start = 0;
    for piece in line.split_inclusive(|character: char| !character.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|character: char| !character.is_ascii_alphanumeric());
        let before = &line[..start];
        let after = &line[start + word.len()..];
        start += piece.len();
        if before.len() > HEAD_MAX {
            return None;
        }
        let is_marked = before.trim_end_matches('"').ends_with("level=")
            || (before.ends_with('[') && after.trim_start().starts_with(']'));
        match if is_marked { by_name(&word.to_ascii_uppercase()) } else { by_name(word) } {
            None => {}
            // A name such as `ERROR_LOG` is no level.
            Some(_) if before.ends_with('_') || after.starts_with(['_', '=']) => {}
            Some(_) if is_prose(before) => return None,
            // PostgreSQL refuses a client's statement or session in this way.
            Some(_) if ["ERROR", "FATAL"].contains(&word) && is_after_level_of_postgres(after) => {
                return Some(LogLevel::Warn);
            }
            level => return level,
        }
    }
    None
}

/// PostgreSQL writes a colon and exactly two spaces after a level.
fn is_after_level_of_postgres(text: &str) -> bool {
    text.strip_prefix(":  ").is_some_and(|message| !message.starts_with(' '))
}

/// Whether this start of a line is a sentence, and not a time with the name of a thread or logger.
pub(crate) fn is_prose(head: &str) -> bool {
    let is_word = |word: &&str| word.bytes().all(|byte| byte.is_ascii_lowercase());
    let has_time = head.bytes().any(|byte| byte.is_ascii_digit());
    head.split_whitespace().filter(is_word).count() > usize::from(has_time)
}

fn by_name(name: &str) -> Option<LogLevel> {
    match name {
        "TRACE" | "DEBUG" | "DBG" | "INFO" | "INF" | "NOTICE" | "NOTE" | "LOG" | "DETAIL"
        | "HINT" | "STATEMENT" => Some(LogLevel::Info),
        "WARN" | "WARNING" | "WRN" => Some(LogLevel::Warn),
        "ERROR" | "ERR" | "SEVERE" => Some(LogLevel::Error),
        "FATAL" | "FTL" | "CRITICAL" | "CRIT" | "PANIC" | "EMERG" => Some(LogLevel::Fatal),
        // logrus cuts the names to four letters when it writes colours.
        "TRAC" | "DEBU" => Some(LogLevel::Info),
        "ERRO" => Some(LogLevel::Error),
        "FATA" | "PANI" => Some(LogLevel::Fatal),
        _ => None,
    }
}

/// The levels of pino and Bunyan.
fn by_number(number: u64) -> Option<LogLevel> {
    match number {
        10..40 => Some(LogLevel::Info),
        40..50 => Some(LogLevel::Warn),
        50..60 => Some(LogLevel::Error),
        60 => Some(LogLevel::Fatal),
        _ => None,
    }
}

fn by_letter(letter: &str) -> Option<LogLevel> {
    match letter {
        "I" => Some(LogLevel::Info),
        "W" => Some(LogLevel::Warn),
        "E" => Some(LogLevel::Error),
        "F" => Some(LogLevel::Fatal),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::LogLevel::{Error, Fatal, Info, Warn};
    use super::*;

    #[test]
    fn the_level_is_found_in_each_format_and_not_in_the_message() {
        for (line, level) in [
            ("2026-11-22T13:05:01.1Z  INFO server: the peer answered FATAL", Some(Info)),
            ("CRITICAL:root:the log is corrupt", Some(Fatal)),
            ("2026-11-22 13:05:01,660 - raft - CRITICAL - lost entry", Some(Fatal)),
            ("13:05:01.660 [pool-1-thread-2] FATAL o.a.Server - gone", Some(Fatal)),
            (r#"time="2026-11-22T13:05:01Z" level=panic msg="index 5""#, Some(Fatal)),
            (r#"{"level":"fatal","msg":"no wal"}"#, Some(Fatal)),
            (r#"{"t":{},"s":"F","msg":"Invariant failure"}"#, Some(Fatal)),
            (r#"{"level":"warn","msg":"FATAL"}"#, Some(Warn)),
            ("F1122 13:05:01.660 7 raft.cc:12] Check failed: a == b", Some(Fatal)),
            ("[7] 2026/11/22 13:05:01.66 [ERR] no route", Some(Error)),
            ("2026-11-22 13:05:01 [error] <0.7.0> closing", Some(Error)),
            ("2026-11-22 13:05:01.660 UTC FATAL:  the database system is starting up", Some(Warn)),
            ("2026-11-22 13:05:01.660 UTC ERROR:  could not serialize access", Some(Warn)),
            ("ERROR:    Exception in ASGI application", Some(Error)),
            ("2026-11-22T13:05:01.1Z [ERROR] locks: missing lock", Some(Error)),
            (r#"{"level":60,"msg":"no wal"}"#, Some(Fatal)),
            (r#"{"level":50,"msg":"no peer"}"#, Some(Error)),
            (r#"{"level":30,"msg":"FATAL"}"#, Some(Info)),
            ("2026-11-22 13:05:01.660 UTC PANIC:  could not write", Some(Fatal)),
            ("13:05:01 the peer answered FATAL", None),
            ("wrote CRITICAL", None),
            ("13:05:01 FATAL_COUNT=0 ON_ERROR=stop", None),
            ("2026-01-01T00:00:00Z \x1b[31mFATAL\x1b[0m replicas differ", Some(Fatal)),
            ("\x1b[32mINFO\x1b[0m FATAL is a key", Some(Info)),
            ("\x1b[31mFATA\x1b[0m[0003] no wal", Some(Fatal)),
            (r#"{"level":"\u001b[31mFATAL\u001b[0m","msg":"no wal"}"#, Some(Fatal)),
            ("é fatal mistakes are rare", None),
        ] {
            assert_eq!(log_level(line), level, "{line}");
        }
    }
}
