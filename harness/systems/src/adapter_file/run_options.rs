//! `[options]`: the options of `run` that hold for every command that tests this system.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use super::private_values::parse;
use super::sections::Scalar;

/// Values by the long name of their option. A list stands for values that are separated by commas.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(transparent)]
pub(super) struct RunOptions(BTreeMap<String, OptionValue>);

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "toml::Value")]
struct OptionValue(String);

impl TryFrom<toml::Value> for OptionValue {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<OptionValue, String> {
        let values = match value {
            toml::Value::Array(values) => values,
            value => vec![value],
        };
        let texts = values.into_iter().map(|value| Ok(Scalar::try_from(value)?.text));
        Ok(OptionValue(texts.collect::<Result<Vec<_>, String>>()?.join(",")))
    }
}

impl RunOptions {
    /// Each name, with its value as on a command line.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.0.as_str()))
    }
}

/// The name of the system in this adapter file, also if its programs are missing. `None` unless the file is TOML.
pub fn name_in(path: &Path) -> Option<String> {
    let table: toml::Table = parse(path)?;
    let name = table.get("name").and_then(toml::Value::as_str);
    name.or(path.file_stem()?.to_str()).map(str::to_owned)
}

/// The names and values in `[options]` of this adapter file, without reading the rest of the file.
///
/// The options of a run are merged before its system is known. The list is empty if the file is faulty,
/// because [`Adapter::read`](super::Adapter::read) reports the mistake later, with its line.
pub fn run_options_in(path: &Path) -> Vec<(String, String)> {
    #[derive(Deserialize)]
    struct File {
        options: RunOptions,
    }
    let file = parse::<File>(path);
    let options = file.iter().flat_map(|file| file.options.iter());
    options
        .filter(|(name, _)| super::field_check::RUN_OPTIONS.contains(name))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}
