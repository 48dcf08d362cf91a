//! The record of a workload that is not built in, with which its run can be checked again.

use std::path::Path;

use serde::{Deserialize, Serialize};
use workloads::workload::{Expectation, Workload};

use crate::files::{self, WriteError};

/// The file in the folder of a run.
pub(crate) const FILE: &str = "workload.json";
/// The copy of a model in jq. A program may need the files around it, so it stays in its place.
const MODEL: &str = "model.jq";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecordedWorkload {
    about: String,
    required: Vec<String>,
    /// Models with their properties.
    expectations: Vec<(String, String)>,
}

/// Writes the record into the folder of a run, unless the workload is built in.
pub fn write_record(folder: &Path, workload: &Workload) -> Result<(), WriteError> {
    if workload.is_built_in() {
        return Ok(());
    }
    std::fs::create_dir_all(folder)
        .map_err(|source| WriteError::CreateFolder { path: folder.to_owned(), source })?;
    let mut expectations = Vec::new();
    for &Expectation { model, property } in workload.expectations {
        let is_copied = model.ends_with(".jq")
            && expectations.is_empty()
            && std::fs::copy(model, folder.join(MODEL)).is_ok();
        expectations.push((if is_copied { MODEL } else { model }.to_owned(), property.to_owned()));
    }
    let required = workload.required.iter().map(|&f| f.to_owned()).collect();
    let recorded = RecordedWorkload { about: workload.about.to_owned(), required, expectations };
    files::write_json(&folder.join(FILE), &recorded)
}

impl RecordedWorkload {
    /// The workload, for the rest of this process.
    pub(crate) fn into_workload(self, name: &str, folder: &Path) -> &'static Workload {
        let expectation = |(model, property): (String, String)| {
            let model =
                if model == MODEL { folder.join(MODEL).display().to_string() } else { model };
            Expectation { model: model.leak(), property: property.leak() }
        };
        let expectations = Vec::from_iter(self.expectations.into_iter().map(expectation));
        let required = Vec::from_iter(self.required.into_iter().map(|f| &*f.leak()));
        let name = name.to_owned().leak();
        let about = self.about.leak();
        Box::leak(Box::new(Workload::of_adapter_file(
            name,
            about,
            required.leak(),
            expectations.leak(),
        )))
    }
}
