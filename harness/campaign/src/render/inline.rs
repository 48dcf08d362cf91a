//! Splits a sentence into text, code and links, for Markdown and HTML alike. Pure.

use std::sync::LazyLock;

use regex::Regex;

/// Code between backticks, or the address of a web page without the punctuation after it.
static MARKED: LazyLock<Regex> = LazyLock::new(|| {
    let of_address = r#"[[:graph:]&&[^<>`|\\"]]"#;
    let pattern = format!(r"`[^`\p{{Cc}}]+`|https?://{of_address}*[{of_address}&&[^):;,.']]");
    Regex::new(&pattern).expect("the pattern is valid")
});

pub(super) enum Part<'a> {
    Text(&'a str),
    Code(&'a str),
    Link(&'a str),
}

pub(super) fn parts(text: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut end = 0;
    for found in MARKED.find_iter(text) {
        parts.push(Part::Text(&text[end..found.start()]));
        parts.push(match found.as_str() {
            code if code.starts_with('`') => Part::Code(code.trim_matches('`')),
            address => Part::Link(address),
        });
        end = found.end();
    }
    parts.push(Part::Text(&text[end..]));
    parts
}
