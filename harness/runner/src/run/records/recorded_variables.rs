//! The variables of a compose file in the folder of a run: hashes, never their values.

use std::path::Path;

use platform::output;
use report::files::{self, WriteError};
use systems::{Adapter, VariableHashes};

pub const FILE: &str = "variables.json";

pub(in crate::run) fn record(run: &Path, adapter_file: &Adapter) -> Result<(), WriteError> {
    VariableHashes::new(adapter_file)
        .map_or(Ok(()), |hashes| files::write_json(&run.join(FILE), &hashes))
}

/// Names each variable that this adapter file has with another value than the run had.
pub fn warn_of_changes(run: &Path, adapter_file: &Path) {
    let recorded =
        || serde_json::from_slice::<VariableHashes>(&std::fs::read(run.join(FILE)).ok()?).ok();
    // The new run reports an adapter file that cannot be read.
    let changes = recorded()
        .and_then(|recorded| Some(recorded.describe_changes(&Adapter::read(adapter_file).ok()?)));
    for change in changes.unwrap_or_default() {
        output::note(&format!("warning: the run may not repeat: {}", output::one_line(&change)));
    }
}
