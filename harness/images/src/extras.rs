//! The facts about an image that neither its unpacked files nor its OCI configuration keep.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The file in the folder of an image. Earlier releases did not write it.
pub(crate) const FILE: &str = "extras.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Extras {
    /// The files that do not belong to root, by their paths below the root.
    pub(crate) owners: BTreeMap<PathBuf, Owner>,
    pub(crate) health_check: Option<HealthCheck>,
}

/// The user and the group of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

/// `HealthConfig` of Docker's engine API. Times are in nanoseconds, and 0 means the default.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct HealthCheck {
    /// `CMD` with a command, `CMD-SHELL` with a script, or `NONE`.
    pub test: Vec<String>,
    /// The time limit of one check.
    pub timeout: u64,
}

impl Extras {
    /// Reads the extras of the image in this folder. Empty if an earlier release has unpacked the image.
    pub(crate) fn read(folder: &Path) -> Extras {
        let json = std::fs::read(folder.join(FILE)).unwrap_or_default();
        serde_json::from_slice(&json).unwrap_or_default()
    }
}

impl HealthCheck {
    /// The check in the JSON of an image's configuration.
    pub(crate) fn of_configuration(json: &[u8]) -> Option<HealthCheck> {
        let whole: serde_json::Value = serde_json::from_slice(json).ok()?;
        HealthCheck::deserialize(&whole["config"]["Healthcheck"]).ok()
    }

    /// The command of a `test`; empty for `NONE`, and none if it has no known form.
    pub fn command(test: &[String]) -> Option<Vec<String>> {
        let (form, rest) = test.split_first()?;
        match form.as_str() {
            "NONE" => Some(Vec::new()),
            "CMD" => Some(rest.to_vec()),
            "CMD-SHELL" => Some(vec!["/bin/sh".to_owned(), "-c".to_owned(), rest.join(" ")]),
            _ => None,
        }
    }
}
