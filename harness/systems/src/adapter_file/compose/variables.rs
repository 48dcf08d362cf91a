//! Short hashes of the variables of a compose file. A run keeps these in place of the values, which may be
//! passwords, so that a replay can name a variable that has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::Adapter;

/// The hashes of one run.
#[derive(Debug, Serialize, Deserialize)]
pub struct VariableHashes {
    /// The hashes, by a phrase such as `the variable PASSWORD of db`. With 16 bits, many passwords fit each hash. A
    /// salt would reveal 16 other bits with each run.
    hashes: BTreeMap<String, u16>,
}

impl VariableHashes {
    /// None without a compose file.
    pub fn new(adapter: &Adapter) -> Option<VariableHashes> {
        let mut values = of_project(&super::files(&adapter.here.join(adapter.compose.as_ref()?)));
        for service in adapter.declared_services() {
            for (name, value) in &service.section.env {
                values
                    .insert(format!("the variable {name} of {}", service.name), value.text.clone());
            }
        }
        let hash = |(name, value): (String, String)| {
            let digest = ring::digest::digest(&ring::digest::SHA256, value.as_bytes());
            (name, u16::from_le_bytes([digest.as_ref()[0], digest.as_ref()[1]]))
        };
        Some(VariableHashes {
            hashes: values.into_iter().filter(|(_, value)| !value.is_empty()).map(hash).collect(),
        })
    }

    /// A sentence for each variable that is different in this adapter file.
    pub fn describe_changes(&self, adapter: &Adapter) -> Vec<String> {
        let now = VariableHashes::new(adapter).map(|now| now.hashes).unwrap_or_default();
        let change = |name: &String| match (self.hashes.get(name), now.get(name)) {
            (Some(_), None) => Some(format!("{name} is missing")),
            (None, Some(_)) => Some(format!("{name} is new")),
            (before, now) => (before != now).then(|| format!("{name} has changed")),
        };
        BTreeSet::from_iter(self.hashes.keys().chain(now.keys()))
            .into_iter()
            .filter_map(change)
            .collect()
    }
}

/// The variables that these files name, with their values in the environment or in `.env`.
fn of_project(files: &[PathBuf]) -> BTreeMap<String, String> {
    let texts =
        files.iter().filter(|file| !super::is_json(file)).filter_map(|file| super::read(file).ok());
    let text = Vec::from_iter(texts).join("\n").replace("$$", "");
    let defaults = files
        .first()
        .and_then(|file| super::read(&file.with_file_name(".env")).ok())
        .unwrap_or_default();
    let default = |name: &str| {
        let mut lines = defaults
            .lines()
            .filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        Some(
            lines
                .rfind(|(other, _)| other.trim() == name)?
                .1
                .trim()
                .trim_matches(['"', '\''])
                .to_owned(),
        )
    };
    let reference = Regex::new(r"\$\{?([A-Za-z_][A-Za-z0-9_]*)").expect("the pattern is valid");
    let with_value = |found: regex::Captures<'_>| {
        let name = &found[1];
        Some((format!("the variable {name}"), std::env::var(name).ok().or_else(|| default(name))?))
    };
    reference.captures_iter(&text).filter_map(with_value).collect()
}
