//! Formats numbers for people: durations, counts, shares. All renderers use these functions, so
//! that they agree.

use workloads::moments;
pub use workloads::moments::duration;

pub use workloads::plural::{count, format_count};

/// A time of the run: seconds with milliseconds, such as `12.034 s`.
pub fn format_time(ns: u64) -> String {
    moments::text(ns, 3)
}

/// `part` of `whole` as `99.2 %`; never rounds up to 100 or down to 0.
pub fn format_percent(part: u64, whole: u64) -> String {
    if whole == 0 {
        return "none".to_owned();
    }
    let percent = 100.0 * part as f64 / whole as f64;
    if part == whole || part == 0 {
        return format!("{percent:.0} %");
    }
    format!("{:.1} %", percent.clamp(0.1, 99.9))
}

/// Such as `512 B` or `1.5 MiB`.
pub fn format_bytes(bytes: f64) -> String {
    let unit = [(30, "GiB"), (20, "MiB"), (10, "KiB")]
        .into_iter()
        .map(|(bits, name)| (bytes / f64::from(1 << bits), name));
    match unit.into_iter().find(|(value, _)| *value >= 1.0) {
        Some((value @ ..100.0, name)) => format!("{value:.1} {name}"),
        Some((value, name)) => format!("{value:.0} {name}"),
        None => format!("{bytes:.0} B"),
    }
}

/// `a`, `a and b`, `a, b and c`.
pub fn join_with_and<S: AsRef<str>>(items: &[S]) -> String {
    match items {
        [] => String::new(),
        [only] => only.as_ref().to_owned(),
        [start @ .., last] => {
            let start: Vec<&str> = start.iter().map(AsRef::as_ref).collect();
            format!("{} and {}", start.join(", "), last.as_ref())
        }
    }
}

/// Cuts a text to at most `limit` characters, with an ellipsis.
pub fn shorten(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        None => text.to_owned(),
        Some(_) => text.chars().take(limit.saturating_sub(1)).chain(['…']).collect(),
    }
}

/// Capitalises the first letter of a sentence; names such as `n1` stay as they are.
pub fn capitalise(text: &str) -> String {
    let first_word = text.split([' ', ':', ',']).next().unwrap_or(text);
    if !first_word.chars().all(char::is_alphabetic) {
        return text.to_owned();
    }
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_begins_in_upper_case_but_names_do_not_change() {
        assert_eq!(capitalise("kill: 2 installed"), "Kill: 2 installed");
        assert_eq!(capitalise("n1 was not seen to stop"), "n1 was not seen to stop");
        assert_eq!(capitalise(""), "");
    }

    #[test]
    fn a_share_is_never_rounded_to_all_or_nothing() {
        assert_eq!(format_percent(99_999, 100_000), "99.9 %");
        assert_eq!(format_percent(1, 100_000), "0.1 %");
        assert_eq!(format_percent(5, 5), "100 %");
        assert_eq!(format_percent(0, 5), "0 %");
    }
}
