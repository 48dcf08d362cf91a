//! The options that select the binaries of a search and narrow its choices. A continued search keeps them.

use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Args, Serialize, Deserialize)]
#[serde(default)]
pub struct Scope {
    /// Use only these workloads, separated by commas [default: those of the adapter file]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(super) workload: Option<Vec<String>>,
    /// Use only these faults, separated by commas, or `none` [default: those of the adapter file]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(super) faults: Option<Vec<String>>,
    /// Folder with the programs of the system [default: the installed programs]
    #[arg(long, value_name = "FOLDER")]
    pub(super) programs: Option<PathBuf>,
    /// Restart nodes with the programs in this folder, to test an upgrade
    #[arg(long, value_name = "FOLDER")]
    pub(super) upgrade_to: Option<PathBuf>,
}

impl Scope {
    /// These options, and the options of `earlier` where none is given. Paths become absolute.
    pub(super) fn or(&self, earlier: &Scope) -> Scope {
        // The name of an image is no path.
        let absolute = |path: &PathBuf| {
            std::path::absolute(path)
                .ok()
                .filter(|path| path.exists())
                .unwrap_or_else(|| path.clone())
        };
        Scope {
            workload: self.workload.as_ref().or(earlier.workload.as_ref()).cloned(),
            faults: self.faults.as_ref().or(earlier.faults.as_ref()).cloned(),
            programs: self.programs.as_ref().or(earlier.programs.as_ref()).map(absolute),
            upgrade_to: self.upgrade_to.as_ref().or(earlier.upgrade_to.as_ref()).map(absolute),
        }
    }
}
