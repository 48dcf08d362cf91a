//! Tells which lines of logs are alike, for coverage and for clues. No verdict depends on it. Pure.

/// Limits of a pattern.
const PATTERN_CHARACTERS_MAX: usize = 120;
const PATTERN_WORDS_MAX: usize = 24;

/// A text without its numbers, and without words that contain one, such as names of nodes.
pub(crate) fn pattern(text: &str) -> String {
    let words =
        text.split([' ', '\t', ',']).filter(|word| !word.is_empty()).take(PATTERN_WORDS_MAX);
    let words = words
        .map(|word| if word.contains(|sign: char| sign.is_ascii_digit()) { "#" } else { word });
    words.collect::<Vec<_>>().join(" ").chars().take(PATTERN_CHARACTERS_MAX).collect()
}
