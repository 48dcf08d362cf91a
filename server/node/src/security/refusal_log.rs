//! The log of refused connections and requests.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Maximum number of distinct refusals logged within [`QUIET_TIME`]. A misconfigured client repeats a few of them for
/// ever.
const LINES_MAX: usize = 64;
/// Time after logging a refusal during which its repetitions are only counted.
const QUIET_TIME: Duration = Duration::from_secs(600);
/// Maximum number of characters of a reason that are logged. Unauthenticated clients can influence the text.
const REASON_LENGTH_MAX: usize = 200;

/// Logs each kind of refusal once in a while, so that a flood of requests does not flood the log.
#[derive(Debug, Default)]
pub struct RefusalLog {
    seen: Mutex<BTreeMap<String, Seen>>,
}

#[derive(Debug)]
struct Seen {
    logged: Instant,
    /// Repetitions since it was logged.
    repeated: u64,
}

impl RefusalLog {
    /// Logs a refusal, unless the same was logged a short while ago or there are too many others.
    /// The metrics count them all.
    pub fn warn(&self, what: &str, reason: &str) {
        for line in self.note(what, reason, Instant::now()) {
            tracing::warn!("{line}");
        }
    }

    /// Returns the lines to be logged now.
    fn note(&self, what: &str, reason: &str, now: Instant) -> Vec<String> {
        let reason = match reason.char_indices().nth(REASON_LENGTH_MAX) {
            Some((end, _)) => format!("{}...", &reason[..end]),
            None => reason.to_owned(),
        };
        let line = format!("refused a {what}: {reason}");
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let is_known = seen.get_mut(&line).map(|seen| seen.repeated += 1).is_some();
        // A linear scan is enough for so few entries.
        let is_old = |_: &String, seen: &mut Seen| now.duration_since(seen.logged) >= QUIET_TIME;
        let mut lines: Vec<String> = seen
            .extract_if(.., is_old)
            .filter(|(_, seen)| seen.repeated > 0)
            .map(|(line, seen)| format!("{line} ({} times more)", seen.repeated))
            .collect();
        if seen.len() < LINES_MAX && !seen.contains_key(&line) {
            if !is_known {
                lines.push(line.clone());
            }
            seen.insert(line, Seen { logged: now, repeated: 0 });
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_refusal_is_logged_once_in_a_while_and_few_in_all() {
        let (log, start) = (RefusalLog::default(), Instant::now());
        let mut lines = Vec::new();
        for number in 0..1_000 {
            lines.extend(log.note("request", &number.to_string(), start));
            lines.extend(log.note("request", "the same", start));
        }
        assert_eq!(lines.len(), LINES_MAX);
        assert_eq!(lines.iter().filter(|it| it.contains("the same")).count(), 1);
    }

    #[test]
    fn a_flood_hides_what_comes_later_for_a_while_only() {
        let (log, start) = (RefusalLog::default(), Instant::now());
        for number in 0..1_000 {
            log.note("request", &number.to_string(), start);
            log.note("request", "the same", start);
        }
        let soon = log.note("request", "something new", start + QUIET_TIME / 2);
        assert!(soon.is_empty(), "{soon:?}");
        let later = log.note("request", "something new", start + QUIET_TIME);
        let expected =
            ["refused a request: the same (999 times more)", "refused a request: something new"];
        assert_eq!(later, expected);
    }

    #[test]
    fn long_reasons_are_cut() {
        let lines = RefusalLog::default().note("peer", &"\u{e9}".repeat(1 << 20), Instant::now());
        assert_eq!(lines[0].chars().count(), "refused a peer: ...".len() + REASON_LENGTH_MAX);
    }
}
