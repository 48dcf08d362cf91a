//! Finds conditions on settings that have the same result for all declared values. Such a condition has
//! a misspelt value or a wrong type, and a run would silently test another configuration than it names.
//!
//! The template engine does not publish its syntax tree. So this module only splits a condition at its
//! logical operators, and lets the engine evaluate each part.

use std::sync::LazyLock;

use regex::Regex;

use super::scope::Scope;
use crate::{Setting, Settings};

/// Maximum number of combinations of values with which one condition is evaluated.
const COMBINATIONS_MAX: usize = 1024;
/// Maximum depth to which the parts of a condition are examined.
const DEPTH_MAX: usize = 16;
const STRING: &str = r#""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'"#;

/// The tags of a template. The first or the second group has the code, unless the tag is a comment or raw text.
static TAG: LazyLock<Regex> = LazyLock::new(|| {
    let code = format!(r#"[-+]?((?:{STRING}|[^"'])*?)[-+]?"#);
    let raw = r"\{%[-+]?\s*raw\s*[-+]?%\}.*?endraw";
    let pattern = format!(r"(?s){raw}|\{{#.*?#\}}|\{{%{code}%\}}|\{{\{{{code}\}}\}}");
    Regex::new(&pattern).expect("the pattern is valid")
});
static TOKEN: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!(r"(?s){STRING}|\w+|\S")).expect("the pattern is valid"));

/// Refuses the conditions of `if` and `elif` in a template that can never change.
pub(super) fn check_template(scope: &Scope<'_>, template: &str) -> Result<(), String> {
    let mut codes = TAG.captures_iter(template).filter_map(|tag| tag.get(1).or(tag.get(2)));
    codes.try_for_each(|code| check_code(scope, code.as_str()))
}

/// Refuses an expression if it, or a part of it, can never change.
pub(super) fn check_condition(scope: &Scope<'_>, condition: &str) -> Result<(), String> {
    check_parts(scope, condition, 0)?;
    check_code(scope, condition)
}

/// Checks the condition after each `if` and `elif` in the code of a tag.
fn check_code(scope: &Scope<'_>, code: &str) -> Result<(), String> {
    for keyword in TOKEN.find_iter(code).filter(|it| matches!(it.as_str(), "if" | "elif")) {
        let rest = &code[keyword.end()..];
        check_parts(scope, split(rest, &["if", "else", ","])[0], 0)?;
    }
    Ok(())
}

/// Splits code at the `separators` outside of brackets. A bracket that closes without having opened ends
/// the last part.
fn split<'a>(code: &'a str, separators: &[&str]) -> Vec<&'a str> {
    let (mut parts, mut start, mut end, mut depth) = (Vec::new(), 0, code.len(), 0_usize);
    for token in TOKEN.find_iter(code) {
        match token.as_str() {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" if depth == 0 => {
                end = token.start();
                break;
            }
            ")" | "]" | "}" => depth -= 1,
            word if depth == 0 && separators.contains(&word) => {
                parts.push(&code[start..token.start()]);
                start = token.end();
            }
            _ => {}
        }
    }
    parts.push(&code[start..end]);
    parts
}

fn check_parts(scope: &Scope<'_>, condition: &str, depth: usize) -> Result<(), String> {
    let condition = condition.trim();
    let mut parts = split(condition, &["and", "or"]);
    if parts.len() == 1 {
        let first = TOKEN.find(condition).map_or("", |token| token.as_str());
        let rest = &condition[first.len()..];
        let is_enclosed = first == "(" && split(rest, &[])[0].len() + 1 == rest.len();
        parts = if first == "not" || is_enclosed { vec![split(rest, &[])[0]] } else { Vec::new() };
    }
    if depth < DEPTH_MAX {
        parts.into_iter().try_for_each(|part| check_parts(scope, part, depth + 1))?;
    }
    let named = named_settings(scope, condition);
    let Some(result) = constant_result(scope, condition, &named) else { return Ok(()) };
    let values = named.iter().map(|setting| {
        let values =
            setting.values.iter().map(|value| scope.typed(setting.name, value).to_string());
        format!("{} is one of {}", setting.name, Vec::from_iter(values).join(", "))
    });
    Err(format!(
        "`{condition}` is always {result}, because {}\n\
         hint: compare the setting with one of these values; a text is true unless it is empty",
        Vec::from_iter(values).join(", and ")
    ))
}

/// The settings of a condition that have several values. Empty if it also names another variable.
fn named_settings(scope: &Scope<'_>, condition: &str) -> Vec<Setting> {
    let paths = Scope::named_in_expression(condition).unwrap_or_default();
    if paths.is_empty() || paths.iter().any(|path| path.split('.').next() != Some("settings")) {
        return Vec::new();
    }
    let tokens = Vec::from_iter(TOKEN.find_iter(condition).map(|token| token.as_str()));
    let is_named = |setting: &Setting| {
        tokens.windows(3).any(|it| {
            it[0] == "settings"
                && it[2].trim_matches(['"', '\'']).replace('-', "_")
                    == setting.name.replace('-', "_")
        })
    };
    scope
        .declared_settings()
        .iter()
        .copied()
        .filter(|it| !it.is_constant() && is_named(it))
        .collect()
}

/// The result of a condition, if it is the same for all values of these settings.
fn constant_result(scope: &Scope<'_>, condition: &str, named: &[Setting]) -> Option<bool> {
    let count = named.iter().try_fold(1_usize, |count, it| count.checked_mul(it.values.len()))?;
    if named.is_empty() || count > COMBINATIONS_MAX {
        return None;
    }
    let result = |mut number: usize| {
        let mut chosen = Vec::new();
        for setting in named {
            chosen.push((setting.name, setting.values[number % setting.values.len()]));
            number /= setting.values.len();
        }
        let settings = Settings::with_values(scope.declared_settings(), chosen);
        Some(scope.clone().with_settings(&settings).evaluate("", condition).ok()?.is_true())
    };
    let first = result(0)?;
    (1..count).all(|number| result(number) == Some(first)).then_some(first)
}
