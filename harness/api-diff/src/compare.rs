//! Finds the differences between two APIs that can break a program. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::api::{Api, DEFINITION, Item};

/// A sorted line for each break, such as `harness::cli::Cli::run: field changed`.
pub(crate) fn breaks(old: &Api, new: &Api) -> BTreeSet<String> {
    let moves = old.0.iter().filter_map(|(key, item)| {
        Some((item.definition.as_str(), new.0.get(key)?.definition.as_str()))
    });
    let mut comparison = Comparison { old, moves: moves.collect(), lines: BTreeSet::new() };
    for (key @ (path, _), item) in &old.0 {
        comparison.compare(path, item, new.0.get(key));
    }
    comparison.lines
}

struct Comparison<'a> {
    old: &'a Api,
    /// The old and the new definition behind each public path.
    moves: BTreeSet<(&'a str, &'a str)>,
    lines: BTreeSet<String>,
}

impl Comparison<'_> {
    fn compare(&mut self, path: &str, old: &Item, new: Option<&Item>) {
        let Some(new) = new else { return self.report(path, old, "removed") };
        if !self.is_same(&old.signature, &new.signature) {
            self.report(path, old, "changed");
        }
        if old.is_exhaustive && !new.is_exhaustive {
            self.report(path, old, "no longer exhaustive");
        }
        if new.is_required && !old.is_required {
            self.report(path, old, "lost its default");
        }
        for member in &old.members {
            let counterpart = new.members.iter().find(|other| self.corresponds(member, other));
            self.compare(&format!("{path}::{}", member.name), member, counterpart);
        }
        for member in new.members.iter().filter(|member| old.is_exhaustive && member.is_required) {
            if !old.members.iter().any(|other| self.corresponds(other, member)) {
                self.report(&format!("{path}::{}", member.name), member, "added");
            }
        }
    }

    /// A type can implement one trait several times, so the signature identifies an implementation.
    fn corresponds(&self, old: &Item, new: &Item) -> bool {
        old.kind == new.kind
            && match old.kind.as_str() {
                "impl" => self.is_same(&old.signature, &new.signature),
                _ => old.name == new.name,
            }
    }

    fn is_same(&self, old: &Value, new: &Value) -> bool {
        match (old, new) {
            (Value::Array(old), Value::Array(new)) => {
                old.len() == new.len()
                    && old.iter().zip(new).all(|(old, new)| self.is_same(old, new))
            }
            (Value::Object(fields), Value::Object(_)) => {
                fields.iter().all(|(key, old)| match (key.as_str(), old, &new[key]) {
                    (DEFINITION, Value::String(old), Value::String(new)) => {
                        self.is_same_type(old, new)
                    }
                    // A function may become `const`.
                    ("is_const", Value::Bool(false), _) => true,
                    (_, old, new) => self.is_same(old, new),
                })
            }
            _ => old == new,
        }
    }

    /// A type of the workspace without a public path is known by its name alone.
    fn is_same_type(&self, old: &str, new: &str) -> bool {
        let is_public =
            |definition: &str| self.old.0.values().any(|item| item.definition == definition);
        let is_unnameable = || old.split("::").next().is_some_and(is_public) && !is_public(old);
        old == new
            || self.moves.contains(&(old, new))
            || (old.rsplit("::").next() == new.rsplit("::").next() && is_unnameable())
    }

    fn report(&mut self, path: &str, item: &Item, change: &str) {
        self.lines.insert(format!("{path}: {} {change}", item.kind.trim_start_matches("struct_")));
    }
}
