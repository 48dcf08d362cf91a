//! A mistake in an adapter file, and its line.

use toml::de::{DeTable, DeValue};

/// A faulty field.
#[derive(Debug)]
pub(crate) struct Mistake {
    /// The path of the field, such as `node.start[2]`.
    field: String,
    reason: String,
}

impl Mistake {
    pub(crate) fn new(field: impl Into<String>, reason: impl ToString) -> Mistake {
        Mistake { field: field.into(), reason: reason.to_string() }
    }

    /// The mistake with the line of its field in the text of the file, or that of the closest table.
    pub(super) fn message_with_line(&self, text: &str) -> String {
        match offset(&self.field, text) {
            Some(offset) => format!("line {}, {self}", text[..offset].matches('\n').count() + 1),
            None => self.to_string(),
        }
    }
}

impl std::fmt::Display for Mistake {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.field, self.reason)
    }
}

fn offset(field: &str, text: &str) -> Option<usize> {
    let root = DeValue::Table(DeTable::parse(text).ok()?.into_inner());
    let mut value = &root;
    let mut found = None;
    for part in field.split(['.', '[']) {
        let inner = match part.strip_suffix(']').and_then(|index| index.parse::<usize>().ok()) {
            Some(index) => value.get(index),
            None => value.get(part),
        };
        let Some(inner) = inner else { break };
        found = Some(inner.span().start);
        value = inner.get_ref();
    }
    found
}
