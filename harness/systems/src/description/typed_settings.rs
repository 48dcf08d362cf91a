//! Gives a setting that was declared as a number or a boolean that type where it is tested.
//!
//! Templates get every setting as text, which is what they print, join and filter. In Jinja no value
//! equals both `64` and `"64"`, and no operator can be replaced. So a filter is put behind the setting
//! where its type matters:
//!
//! ```text
//! not settings.sync       not settings.sync|_typed
//! settings.size > nodes   settings.size|_typed(nodes) > nodes      stays text if the other side is text
//! ```

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use minijinja::Value;
use regex::Regex;

/// The name of [`typed`] in templates.
pub(super) const FILTER: &str = "_typed";

const COMPARISONS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];
/// The words that take an operand for its truth.
const LOGIC: [&str; 5] = ["if", "elif", "not", "and", "or"];
/// The other tokens at which an operand ends.
const SEPARATORS: [&str; 5] = ["else", "in", ",", ":", "="];
const OF_NUMBERS: [&str; 5] = ["-", "*", "/", "//", "**"];
const OF_NUMBERS_OR_TEXTS: [&str; 2] = ["+", "%"];
/// Filters and tests that make no sense for a text.
const NOT_FOR_TEXTS: [&str; 13] = [
    "bool",
    "abs",
    "round",
    "true",
    "false",
    "boolean",
    "number",
    "integer",
    "float",
    "sameas",
    "odd",
    "even",
    "divisibleby",
];
const COMPARING_TESTS: [&str; 7] = ["eq", "ne", "lt", "le", "gt", "ge", "in"];

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// A comment, a raw block, or the beginning of code.
static OPENING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?s)\{#.*?#\}|\{%[-+]?\s*raw\s*[-+]?%\}.*?\{%[-+]?\s*endraw|(\{[{%][-+]?)")
});
static TOKEN: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"(?s)"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|[=!<>]=|//|\*\*|\S"#));

/// The number or boolean that a text stands for, unless it is about to meet `other` as a text.
pub(super) fn typed(value: Value, other: Option<Value>) -> Value {
    let meets_text = other.is_some_and(|other| {
        other.as_str().is_some()
            || other.try_iter().is_ok_and(|mut elements| elements.any(|element| element == value))
    });
    let Some(text) = value.as_str().filter(|_| !meets_text) else { return value };
    let boolean = text.parse::<bool>().ok().map(Value::from);
    let integer = || text.parse::<i64>().ok().map(Value::from);
    let float = || text.parse::<f64>().ok().map(Value::from);
    boolean.or_else(integer).or_else(float).unwrap_or(value)
}

/// The template in which the settings with these names have their type.
pub(super) fn in_template<'t>(source: &'t str, names: &BTreeSet<String>) -> Cow<'t, str> {
    if names.is_empty() {
        return source.into();
    }
    let mut rewriter = Rewriter { source, names, aliases: BTreeSet::new() };
    let mut result = String::new();
    let mut copied = 0;
    let mut position = 0;
    while let Some(opening) = OPENING.captures_at(source, position) {
        position = opening.get(0).map_or(source.len(), |whole| whole.end());
        let code = if opening.get(1).is_some() { tokens(source, position) } else { Vec::new() };
        let (Some(first), Some(last)) = (code.first(), code.last()) else { continue };
        result += &source[copied..first.place.start];
        result += &rewriter.rewrite(&code, false);
        rewriter.note_alias(&code);
        copied = last.place.end;
        position = copied;
    }
    (result + &source[copied..]).into()
}

/// The same for an expression. The value of a condition is taken for its truth.
pub(super) fn in_expression(source: &str, names: &BTreeSet<String>, is_condition: bool) -> String {
    if names.is_empty() {
        return source.to_owned();
    }
    Rewriter { source, names, aliases: BTreeSet::new() }.rewrite(&tokens(source, 0), is_condition)
}

struct Token<'t> {
    text: &'t str,
    place: Range<usize>,
    /// The brackets around it. A bracket is not within itself.
    depth: usize,
}

/// The tokens from `start` to the end of their block.
fn tokens(source: &str, mut start: usize) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut depth = 0_usize;
    while let Some(found) = TOKEN.find_at(source, start) {
        let rest = &source[found.start()..];
        let rest = rest.strip_prefix(['-', '+']).unwrap_or(rest);
        if depth == 0 && (rest.starts_with("}}") || rest.starts_with("%}")) {
            break;
        }
        let text = found.as_str();
        depth = depth.saturating_sub(matches!(text, ")" | "]" | "}").into());
        tokens.push(Token { text, place: found.range(), depth });
        depth += usize::from(matches!(text, "(" | "[" | "{"));
        start = found.end();
    }
    tokens
}

/// The text of a token; empty beyond the end.
fn word<'t>(code: &[Token<'t>], index: usize) -> &'t str {
    code.get(index).map_or("", |token| token.text)
}

/// The text of the token before `index`.
fn word_before<'t>(code: &[Token<'t>], index: usize) -> &'t str {
    index.checked_sub(1).map_or("", |before| word(code, before))
}

fn ends_operand(text: &str) -> bool {
    COMPARISONS.contains(&text) || LOGIC.contains(&text) || SEPARATORS.contains(&text)
}

/// The number of these tokens that belong to one operand of a comparison at this depth.
fn operand_length<'a>(tokens: impl Iterator<Item = &'a Token<'a>>, depth: usize) -> usize {
    let belongs = |token: &&Token<'_>| {
        token.depth > depth || token.depth == depth && !ends_operand(token.text)
    };
    tokens.take_while(belongs).count()
}

/// Adds what leaves the value of these tokens as it is: parentheses, and `| default(...)`.
fn widened(code: &[Token<'_>], Range { mut start, mut end }: Range<usize>) -> Range<usize> {
    loop {
        let is_call = || {
            let callee = word_before(code, start - 1);
            callee.ends_with(char::is_alphanumeric) && !ends_operand(callee)
        };
        if word_before(code, start) == "(" && word(code, end) == ")" && !is_call() {
            start -= 1;
            end += 1;
        } else if [0, 1, 2].map(|offset| word(code, end + offset)) == ["|", "default", "("] {
            let inside = code[end + 3..].iter().take_while(|token| token.depth > code[end].depth);
            end += inside.count() + 4;
        } else {
            return start..end;
        }
    }
}

/// The form in which an expression needs a setting.
enum Need {
    Text,
    Type,
    /// That of the operand with these tokens.
    Like(Range<usize>),
}

/// Judges the use of the setting with these tokens, from the operator that binds most tightly.
fn need(code: &[Token<'_>], setting: Range<usize>, is_condition: bool) -> Need {
    let Range { start, end } = widened(code, setting);
    let depth = code[start].depth;
    let before = word_before(code, start);
    let after = word(code, end);
    let is_beside = |words: &[&str]| words.contains(&before) || words.contains(&after);
    let left =
        || Need::Like(start - 1 - operand_length(code[..start - 1].iter().rev(), depth)..start - 1);
    let right = |first| Need::Like(first..first + operand_length(code.iter().skip(first), depth));
    // The name of a filter or a test.
    let name = end + 1 + usize::from(word(code, end + 1) == "not");
    match after {
        "|" | "is" if NOT_FOR_TEXTS.contains(&word(code, name)) => Need::Type,
        "is" if COMPARING_TESTS.contains(&word(code, name)) => right(name + 1),
        "|" | "is" | "." | "[" | "(" | "=" => Need::Text,
        _ if is_beside(&OF_NUMBERS) => Need::Type,
        _ if is_beside(&["~"]) => Need::Text,
        _ if OF_NUMBERS_OR_TEXTS.contains(&before) => left(),
        _ if OF_NUMBERS_OR_TEXTS.contains(&after) => right(end + 1),
        _ if COMPARISONS.contains(&before) => left(),
        _ if COMPARISONS.contains(&after) => right(end + 1),
        "in" if before != "for" && before != "," => right(end + 1),
        "not" => right(end + 2),
        _ if before == "in" => Need::Text,
        _ if before == "(" && word_before(code, start - 1) == "range" => Need::Type,
        "and" | "or" => Need::Type,
        _ if LOGIC.contains(&before) || is_condition && depth == code[0].depth => Need::Type,
        _ => Need::Text,
    }
}

struct Rewriter<'t> {
    source: &'t str,
    names: &'t BTreeSet<String>,
    /// The variables that `{% set NAME = settings.x %}` has defined.
    aliases: BTreeSet<&'t str>,
}

impl<'t> Rewriter<'t> {
    /// The number of tokens of a typed setting that begins at `start`.
    fn setting_at(&self, code: &[Token<'t>], start: usize) -> Option<usize> {
        let is_typed = |name: &str| self.names.contains(name.trim_matches(['"', '\'']));
        match [0, 1, 2, 3].map(|offset| word(code, start + offset)) {
            _ if matches!(word_before(code, start), "." | "|" | "is" | "set" | "for") => None,
            ["settings", ".", name, _] if is_typed(name) => Some(3),
            ["settings", "[", name, "]"] if name.starts_with(['"', '\'']) && is_typed(name) => {
                Some(4)
            }
            [name, ..] => self.aliases.contains(name).then_some(1),
        }
    }

    fn note_alias(&mut self, code: &[Token<'t>]) {
        if word(code, 0) != "set" || word(code, 2) != "=" {
            return;
        }
        if self.setting_at(code, 3) == Some(code.len() - 3) {
            self.aliases.insert(word(code, 1));
        } else {
            self.aliases.remove(word(code, 1));
        }
    }

    /// The source of these tokens, with the filters.
    fn rewrite(&self, code: &[Token<'t>], is_condition: bool) -> String {
        let (Some(first), Some(last)) = (code.first(), code.last()) else { return String::new() };
        let mut result = String::new();
        let mut copied = first.place.start;
        for start in 0..code.len() {
            let Some(length) = self.setting_at(code, start) else { continue };
            let other = match need(code, start..start + length, is_condition) {
                Need::Text => continue,
                Need::Type => String::new(),
                Need::Like(other) => self.rewrite(code.get(other).unwrap_or_default(), true),
            };
            let end = code[start + length - 1].place.end;
            result += &format!("{}|{FILTER}({other})", &self.source[copied..end]);
            copied = end;
        }
        result + &self.source[copied..last.place.end]
    }
}
