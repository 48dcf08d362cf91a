//! Finds the values of an adapter file that results must not publish, without checking the rest of the file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::sections::Setting;

/// The values of the settings of an adapter file, each as `NAME=VALUE`.
#[derive(Default)]
pub struct SettingValues {
    /// Of the settings that have a single value.
    pub constant: BTreeSet<String>,
    /// Of the settings that have several.
    pub choices: BTreeSet<String>,
}

/// The settings of this adapter file. Empty if the file is faulty.
pub fn settings_in(path: &Path) -> SettingValues {
    #[derive(Deserialize)]
    struct File {
        settings: BTreeMap<String, Setting>,
    }
    let mut all = SettingValues::default();
    for (name, setting) in parse::<File>(path).into_iter().flat_map(|file| file.settings) {
        let values =
            BTreeSet::from_iter(setting.values.iter().map(|it| format!("{name}={}", it.text)));
        if values.len() == 1 { &mut all.constant } else { &mut all.choices }.extend(values);
    }
    all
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
