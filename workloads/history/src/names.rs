//! Other names for the fields and functions of a history.

use smol_str::SmolStr;

use super::{Event, Value};

/// Names that a history uses in place of those of docs/reference/histories.md.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    /// Fields, each as (usual name, name in the history).
    pub fields: Vec<(SmolStr, SmolStr)>,
    /// Functions, each as (usual name, name in the history).
    pub functions: Vec<(SmolStr, SmolStr)>,
}

impl Names {
    /// The usual name of a field, and whether it has another one in the history.
    pub(super) fn canonical_field<'a>(&'a self, name: &'a str) -> (&'a str, bool) {
        match self.fields.iter().find(|(_, theirs)| theirs == name) {
            Some((usual, _)) => (usual, true),
            None => (name, false),
        }
    }

    /// Gives the fields of an event their usual names. Of two with the same one, that from the
    /// command line counts, unless it is null.
    pub(super) fn rename_fields(&self, mut fields: Vec<(SmolStr, Value)>) -> Vec<(SmolStr, Value)> {
        if self.fields.is_empty() {
            return fields;
        }
        let renamed: Vec<SmolStr> = fields
            .iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(name, _)| self.canonical_field(name))
            .filter(|(_, is_renamed)| *is_renamed)
            .map(|(usual, _)| usual.into())
            .collect();
        fields.retain(|(name, value)| match self.canonical_field(name) {
            (_, true) => !value.is_null(),
            (usual, false) => !renamed.iter().any(|name| name == usual),
        });
        for (name, _) in &mut fields {
            *name = self.canonical_field(name).0.into();
        }
        fields
    }

    /// The usual name of a function.
    fn function(&self, name: &str) -> Option<&SmolStr> {
        self.functions.iter().find(|(_, theirs)| theirs == name).map(|(usual, _)| usual)
    }

    /// The name that a function has after `translate`.
    pub(super) fn usual_function<'a>(&'a self, name: &'a str) -> &'a str {
        self.function(plain(name)).map_or(plain(name), SmolStr::as_str)
    }

    /// Gives the function of an event, and those in the steps of a transaction, their usual names.
    /// A colon at their beginning is left out: it is that of a keyword which was written as text.
    pub(super) fn rename_functions(&self, event: &mut Event) {
        let first = match &event.value {
            Value::List(steps) => steps.first().and_then(function_of),
            _ => None,
        };
        let has_colons = |name: &str| plain(name) != name;
        if self.functions.is_empty()
            && !has_colons(&event.f)
            && !(event.f.ends_with("txn") && first.is_some_and(has_colons))
        {
            return;
        }
        let usual = |name: &str| -> Option<SmolStr> {
            let plain = plain(name);
            let usual = self.function(plain).cloned().unwrap_or_else(|| plain.into());
            (usual != name).then_some(usual)
        };
        if let Some(usual) = usual(&event.f) {
            event.f = usual;
        }
        let Value::List(steps) = &event.value else { return };
        let usual = |step: &Value| usual(function_of(step)?);
        if steps.iter().any(|step| usual(step).is_some()) {
            event.value = Value::list(steps.iter().map(|step| match (usual(step), step) {
                (Some(f), Value::List(parts)) => {
                    Value::list([Value::Text(f)].into_iter().chain(parts[1..].iter().cloned()))
                }
                _ => step.clone(),
            }));
        }
    }
}

/// The function of a step of a transaction, such as `r` of `["r", 1, null]`.
fn function_of(step: &Value) -> Option<&str> {
    step.as_list()?.first()?.as_str()
}

/// The name of a keyword without its colon.
fn plain(name: &str) -> &str {
    let is_word = |rest: &&str| rest.starts_with(|it: char| it.is_ascii_alphabetic());
    name.strip_prefix(':').filter(is_word).unwrap_or(name)
}
