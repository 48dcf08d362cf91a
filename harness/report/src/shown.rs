//! Texts from histories as people see them: long values are shortened, and control characters
//! escaped. Evidence and `results.json` keep them as they are.

use std::hash::{DefaultHasher, Hash, Hasher};

use record::output::one_line;
use workloads::checker::{Anomaly, Check};
use workloads::history::Value;

use crate::{assertions, words};

/// Longest value in characters that is shown in full.
const VALUE_MAX: usize = 200;
/// Longest text in characters, however many values it has.
const TEXT_MAX: usize = 2_000;

/// Maximum number of violated assertions that are explained outside of the report.
const ASSERTIONS_MAX: usize = 10;

/// The anomalies that a terminal and JUnit explain. One is enough for a history, but each assertion
/// is a property of its own.
pub(crate) fn anomalies(check: &Check) -> impl Iterator<Item = &Anomaly> {
    check.anomalies.iter().take(if check.name == assertions::NAME { ASSERTIONS_MAX } else { 1 })
}

/// A text with shortened values, on one line.
pub fn shortened_line(text: &str) -> String {
    one_line(&shortened(text))
}

/// Shortens the long values in a text. A value ends at a space that is not in quotes.
fn shortened(text: &str) -> String {
    let mut short = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (word, after) = rest.split_at(word_length(rest));
        let value = word.trim_end_matches([' ', ',', '.', ';', ':', ')']);
        let bare = value.trim_start_matches('(');
        short.push_str(&value[..value.len() - bare.len()]);
        short.push_str(&without_middle(bare, VALUE_MAX, 60, 20));
        short.push_str(&word[value.len()..]);
        rest = after;
    }
    without_middle(&short, TEXT_MAX, TEXT_MAX / 2, TEXT_MAX / 4)
}

/// Length of the first word in bytes, with the space after it.
fn word_length(text: &str) -> usize {
    let mut is_quoted = false;
    let mut bytes = text.bytes().enumerate();
    while let Some((position, byte)) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted && text[position + 1..].contains('"'),
            b'\\' if is_quoted => drop(bytes.next()),
            b' ' if !is_quoted => return position + 1,
            _ => {}
        }
    }
    text.len()
}

/// Keeps the first and last characters of a text that is longer than `limit`. A checksum tells apart
/// texts that differ only in the middle.
fn without_middle(text: &str, limit: usize, first: usize, last: usize) -> String {
    let length = text.chars().count();
    if length <= limit {
        return text.to_owned();
    }
    let head: String = text.chars().take(first).collect();
    let tail = text.char_indices().nth_back(last - 1).map_or("", |(start, _)| &text[start..]);
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    let length = words::count(length as u64);
    let checksum = hasher.finish() & 0xff_ffff;
    format!("{head}…({length} characters, checksum {checksum:06x})…{tail}")
}

/// Shortens the values in the sentences of a check.
pub fn shorten(check: &mut Check) {
    change_texts(check, shortened);
}

/// A check for a terminal or a page: each text is a [`line()`], and long keys are shortened.
pub fn check(check: &Check) -> Check {
    let mut check = check.clone();
    change_texts(&mut check, shortened_line);
    let keys = check.counterexamples.iter_mut().map(|counterexample| &mut counterexample.key);
    let keys = keys.chain(check.anomalies.iter_mut().map(|anomaly| &mut anomaly.key)).flatten();
    for value in keys.chain(check.measurements.iter_mut().map(|measurement| &mut measurement.value))
    {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if text.chars().nth(VALUE_MAX).is_some() {
            *value = Value::from(without_middle(&text, VALUE_MAX, 60, 20));
        }
    }
    check
}

fn change_texts(check: &mut Check, change: fn(&str) -> String) {
    let mut texts = vec![&mut check.summary];
    texts.extend(&mut check.reason);
    let mut operations = Vec::new();
    for counterexample in &mut check.counterexamples {
        operations.extend(&mut counterexample.operations);
        texts.extend(counterexample.longest_prefix.iter_mut().map(|step| &mut step.state));
        texts.extend(counterexample.stuck.iter_mut().map(|stuck| &mut stuck.why));
        texts.extend(&mut counterexample.explanation);
    }
    for anomaly in &mut check.anomalies {
        operations.extend(&mut anomaly.operations);
        texts.extend(anomaly.edges.iter_mut().map(|edge| &mut edge.reason));
        texts.extend(&mut anomaly.explanation);
    }
    for operation in operations {
        texts.extend([&mut operation.f, &mut operation.text]);
        texts.extend(&mut operation.node);
    }
    for text in texts {
        *text = change(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_between_long_values_stay() {
        let value = |middle: &str| format!("\"{0}{middle}{0}\"", "é \\\" ".repeat(1_000));
        let one = value("1");
        let other = value("2");
        let text = shortened_line(&format!("A wrote {one}, but B read {other} (then {one})."));
        let one = shortened_line(&one);
        let other = shortened_line(&other);
        assert_eq!(text, format!("A wrote {one}, but B read {other} (then {one})."));
        assert!(one != other && one.contains("…(10,003 characters, "), "{one}");
        assert!(one.chars().count() < VALUE_MAX);
    }

    #[test]
    fn short_values_stay_and_many_words_are_cut() {
        let text = r#"A wrote "a b" and {"k":[1,2]}; 5" is (not) long."#;
        assert_eq!(shortened_line(text), text);
        assert!(shortened_line(&"word ".repeat(10_000)).len() < TEXT_MAX);
    }
}
