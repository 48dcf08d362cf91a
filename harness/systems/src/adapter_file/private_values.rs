//! Finds the values of an adapter file that results must not publish, without checking the rest of the file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::sections::Setting;

/// Each setting of this adapter file that has a single value, as `NAME=VALUE`. Empty if the file is faulty.
pub fn constant_settings_in(path: &Path) -> BTreeSet<String> {
    #[derive(Deserialize)]
    struct File {
        settings: BTreeMap<String, Setting>,
    }
    let constant = |(name, setting): (String, Setting)| {
        let first = &setting.values.first()?.text;
        setting.values.iter().all(|it| it.text == *first).then(|| format!("{name}={first}"))
    };
    parse::<File>(path).into_iter().flat_map(|file| file.settings).filter_map(constant).collect()
}

/// All strings in this adapter file, some of which name paths. Empty if the file is faulty.
pub fn strings_in(path: &Path) -> Vec<String> {
    let (mut strings, mut waiting) =
        (Vec::new(), Vec::from_iter(parse(path).map(toml::Value::Table)));
    while let Some(value) = waiting.pop() {
        match value {
            toml::Value::String(text) => strings.push(text),
            toml::Value::Array(values) => waiting.extend(values),
            toml::Value::Table(table) => waiting.extend(table.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    strings
}

/// `None` for a faulty file, and for a pipe, which can be read only once.
pub(super) fn parse<T: DeserializeOwned>(path: &Path) -> Option<T> {
    toml::from_str(&path.is_file().then(|| super::read_text(path).ok())??).ok()
}
