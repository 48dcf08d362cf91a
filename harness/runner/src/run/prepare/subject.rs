//! The system under test of a command: a built-in one, or one that a file describes.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use systems::{Adapter, MISSING_SYSTEMS, SYSTEMS, SystemEntry};
use workloads::registry;
use workloads::workload::Workload;

use crate::bundled;
use crate::run::RunSpec;
use crate::run::spec::DEFAULT_SYSTEM;
use crate::usage::{BadUsage, unknown_name_error};

/// A system with its adapter file.
#[derive(Clone)]
pub struct Subject {
    pub entry: &'static SystemEntry,
    pub adapter_file: Arc<Adapter>,
    /// The absolute path of the adapter file, unless it is built in.
    pub adapter: Option<PathBuf>,
}

impl Subject {
    /// Finds the system of `--system` and `--adapter`. The bundled example is written to `out`.
    pub fn resolve(system: &str, adapter: Option<&Path>, out: &Path) -> Result<Subject, BadUsage> {
        match adapter {
            Some(path) => Subject::read(system, path, out),
            None => Subject::built_in(system),
        }
    }

    /// The system that this file describes.
    pub fn from_file(path: &Path, out: &Path) -> Result<Subject, BadUsage> {
        Subject::read(DEFAULT_SYSTEM, path, out)
    }

    fn built_in(name: &str) -> Result<Subject, BadUsage> {
        let entry = entry(name)?;
        let adapter_file = systems::adapter_file(name).ok_or_else(|| {
            BadUsage(format!(
                "--system {name} needs --adapter\nhint: docs/reference/adapter-file.md"
            ))
        })?;
        Ok(Subject { entry, adapter_file, adapter: None })
    }

    fn read(system: &str, given: &Path, out: &Path) -> Result<Subject, BadUsage> {
        let shown = given.display();
        if given.starts_with(systems::HIDDEN) {
            return Err(BadUsage(format!(
                "the folder of the adapter file {shown} was left out for privacy\n\
                 hint: pass --adapter FILE, or write the path into the scenario or the accepted entry"
            )));
        }
        let path = bundled::resolve_adapter_path(given, out)
            .map_err(|error| BadUsage(format!("cannot write {shown}: {error}")))?;
        let adapter_file = Adapter::read(&path).map_err(|error| BadUsage(error.to_string()))?;
        let implied = adapter_file.entry();
        if system != DEFAULT_SYSTEM && entry(system)?.name != implied.name {
            return Err(BadUsage(format!(
                "--system {system} with --adapter: {shown} does not describe a system of this kind\n\
                 hint: leave --system out; the file implies --system {}",
                implied.name
            )));
        }
        for text in adapter_file.limits() {
            crate::run::spec::limit(text)
                .map_err(|error| BadUsage(format!("{shown}: limit {text:?}: {error}")))?;
        }
        for (name, value) in adapter_file.run_options() {
            crate::run::spec::Given::from_words([format!("--{name}={value}")])
                .map_err(|error| BadUsage(format!("{shown}: options.{name}: {error}")))?;
        }
        adapter_file.images().map_err(|error| BadUsage(error.to_string()))?;
        adapter_file
            .keep_out_of_mounts(out)
            .map_err(|error| BadUsage(format!("--out {}: {error}", out.display())))?;
        let adapter = Some(std::path::absolute(&path).unwrap_or(path));
        Ok(Subject { entry: implied, adapter_file: Arc::new(adapter_file), adapter })
    }

    /// The same run on this system, from any working directory.
    pub fn applied_to(&self, spec: RunSpec) -> RunSpec {
        let mut spec = spec.system(self.entry.name);
        spec.adapter.clone_from(&self.adapter);
        // An option without a default, such as `waive`, has the value in the adapter file unless the run sets it.
        for (name, value) in self.adapter_file.run_options().filter(|_| self.adapter.is_some()) {
            if spec.text(name).is_none() {
                spec.set_from_text(name, value).expect("the file's options were checked");
            }
        }
        spec
    }

    /// The name of the system, for people.
    pub fn name(&self) -> &'static str {
        self.adapter_file.name()
    }

    /// Finds a workload that the system offers.
    pub fn workload(&self, name: &str) -> Result<&'static Workload, BadUsage> {
        let offered = self.adapter_file.offered_workloads();
        if let Some(workload) = offered.iter().find(|workload| workload.name == name) {
            return Ok(workload);
        }
        let names = offered.iter().map(|workload| workload.name);
        if registry::workload(name).is_none() {
            return Err(unknown_name_error("workload", name, names));
        }
        Err(BadUsage(format!(
            "the system {} does not offer the workload {name}\nhint: it offers {}",
            self.name(),
            names.collect::<Vec<_>>().join(", ")
        )))
    }
}

fn entry(name: &str) -> Result<&'static SystemEntry, BadUsage> {
    if let Some((_, feature)) = MISSING_SYSTEMS.iter().find(|(left_out, _)| *left_out == name) {
        return Err(BadUsage(format!(
            "this harness was built without the system {name}\n\
             hint: cargo run -p harness --features {feature} -- --system {name}"
        )));
    }
    let known = SYSTEMS.iter().map(|entry| entry.name);
    systems::system(name).ok_or_else(|| unknown_name_error("system", name, known))
}
