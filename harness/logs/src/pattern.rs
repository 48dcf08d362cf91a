//! Tells which lines of logs are alike, for coverage and for clues. No verdict depends on it. Pure.

/// Limits of a pattern.
const PATTERN_CHARACTERS_MAX: usize = 120;
const PATTERN_WORDS_MAX: usize = 24;

/// A text without its numbers, and without words that contain one, such as names of nodes.
pub fn strip_numbers(text: &str) -> String {
    let words =
        text.split([' ', '\t', ',']).filter(|word| !word.is_empty()).take(PATTERN_WORDS_MAX);
    let words = words
        .map(|word| if word.contains(|sign: char| sign.is_ascii_digit()) { "#" } else { word });
    words.collect::<Vec<_>>().join(" ").chars().take(PATTERN_CHARACTERS_MAX).collect()
}

/// A hash of the pattern (FNV-1a), which is the same in every build.
pub fn fingerprint(text: &str) -> u32 {
    strip_numbers(text)
        .bytes()
        .fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
