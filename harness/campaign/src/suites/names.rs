//! Rejects a suite that uses an unknown name. Otherwise the case with that name would be skipped as unsupported by the
//! system, or be rejected only when it starts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use check::promise;
use nemesis::fault::{fault_kind, parse_faults, split_faults};
use nemesis::spec::FaultSpec;
use runner::run::RunSpec;
use runner::run::prepare::subject::Subject;
use runner::run::prepare::warnings::refuse_ignored_options;
use runner::usage::{BadUsage, check_bug, unknown_name_error};
use systems::{Adapter, MISSING_SYSTEMS, SYSTEMS, Settings};
use workloads::registry::WORKLOADS;

use super::definition::Suite;

/// Checks the names in all cases. `target` is the system of `--adapter`.
pub(super) fn check(suite: &Suite, target: Option<&Subject>, out: &Path) -> Result<(), BadUsage> {
    let mut files: BTreeMap<&Path, Option<Arc<Adapter>>> = BTreeMap::new();
    for case in &suite.cases {
        let spec = &case.spec;
        // A faulty adapter file is reported by the runs that use it.
        let read = |path| Subject::from_file(path, out).ok().map(|subject| subject.adapter_file);
        let own = match spec.adapter.as_deref() {
            Some(path) => files.entry(path).or_insert_with(|| read(path)).clone(),
            None => systems::adapter_file(&spec.system),
        };
        let adapter_files: Vec<&Adapter> = own
            .iter()
            .chain(target.map(|subject| &subject.adapter_file))
            .map(Arc::as_ref)
            .collect();
        let checked = check_common(spec).and_then(|()| check_described(spec, &adapter_files));
        // With `--adapter`, such a case is left out and counts as untested.
        let checked = checked.and_then(|()| match own.as_deref().filter(|_| target.is_none()) {
            Some(adapter_file) => refuse_ignored_options(spec, adapter_file),
            None => Ok(()),
        });
        checked.map_err(|BadUsage(reason)| {
            BadUsage(format!("the case {}: {reason}", case.record.id))
        })?;
    }
    Ok(())
}

/// Checks the names that are the same for all systems.
fn check_common(spec: &RunSpec) -> Result<(), BadUsage> {
    parse_faults(&spec.faults).map_err(|error| BadUsage(error.to_string()))?;
    for (name, variant) in split_faults(&spec.faults) {
        if let (Ok(kind), Some(variant)) = (fault_kind(name), variant) {
            FaultSpec::parse(kind, Some(&variant))
                .map_err(|reason| BadUsage(format!("faults: {name} {variant}: {reason}")))?;
        }
    }
    let systems = SYSTEMS.iter().map(|entry| entry.name);
    let mut missing = MISSING_SYSTEMS.iter().map(|(name, _)| *name);
    if systems::system(&spec.system).is_none() && !missing.any(|name| name == spec.system) {
        return Err(unknown_name_error("system", &spec.system, systems));
    }
    check_bug(spec.bug.as_deref())
}

/// Checks the names that must be built in, or defined by one of these adapter files.
fn check_described(spec: &RunSpec, adapter_files: &[&Adapter]) -> Result<(), BadUsage> {
    let Some(last) = adapter_files.last() else { return Ok(()) };
    for part in runner::run::combined::workload_names(&spec.workload) {
        let offered =
            adapter_files.iter().flat_map(|adapter_file| adapter_file.offered_workloads());
        let mut workloads = offered.chain(workloads::registry::workload(part));
        let Some(workload) = workloads.find(|workload| workload.name == part) else {
            let own = last.offered_workloads().into_iter().map(|workload| workload.name);
            let names: BTreeSet<&str> =
                own.chain(WORKLOADS.iter().map(|workload| workload.name)).collect();
            return Err(unknown_name_error("workload", part, names.into_iter()));
        };
        if let Some(name) = spec.property.as_deref()
            && !promise::checkable_properties(workload).any(|offered| offered == name)
        {
            return Err(unknown_name_error(
                "property",
                name,
                promise::checkable_properties(workload),
            ));
        }
    }
    let settings = spec.settings.as_deref().unwrap_or_default();
    let parse = |adapter_file: &Adapter| Settings::parse(settings, adapter_file.settings());
    if !adapter_files.iter().any(|adapter_file| parse(adapter_file).is_ok()) {
        parse(last).map_err(|error| BadUsage(format!("--settings: {error}")))?;
    }
    let check_setup = |adapter_file: &Adapter| spec.setup.check(adapter_file.parameters());
    if !adapter_files.iter().any(|adapter_file| check_setup(adapter_file).is_ok()) {
        check_setup(last).map_err(|error| BadUsage(format!("--setup: {error}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::definition::load;
    use super::*;

    #[test]
    fn a_name_that_exists_nowhere_is_refused_and_one_of_another_system_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let adapter = folder.path().join("mine.toml");
        let mine = "format = 2\nworkloads = ['set']\nsettings.w.values = ['1', '2']\n\
                    [node]\nstart = ['true']\n[client]\nrun = ['true']";
        std::fs::write(&adapter, mine).unwrap();
        let subject = Subject::from_file(&adapter, folder.path()).unwrap();
        let checked = |workload: &str, faults: &str, options: &str| {
            let file = folder.path().join("try.toml");
            let matrix =
                format!("[[matrix]]\nworkloads = ['{workload}']\nfaults = ['none', '{faults}']");
            std::fs::write(&file, format!("options = {{ {options} }}\n{matrix}")).unwrap();
            check(&load(file.to_str().unwrap()).unwrap(), Some(&subject), folder.path())
        };
        assert!(checked("bank", "wipe", "settings = 'w=2'").is_ok());
        for (refused, name) in [
            (checked("set", "partiton", ""), "partiton"),
            (checked("sett", "kill", ""), "sett"),
            (checked("set", "kill", "property = 'linearisable'"), "linearisable"),
            (checked("set", "kill", "settings = 'ww=2'"), "ww"),
            (checked("set", "kill", "setup = 'plain,sesions=5'"), "sesions"),
            (checked("set", "kill", "system = 'etdc'"), "etdc"),
            (checked("set", "delay 11s", ""), "1ms to 10s"),
        ] {
            let BadUsage(message) = refused.unwrap_err();
            assert!(message.starts_with("the case ") && message.contains(name), "{message}");
        }
        assert!(checked("set", "kill", "adapter = 'mine.toml', fsync = 'off'").is_ok());
        let suite = load(folder.path().join("try.toml").to_str().unwrap()).unwrap();
        let BadUsage(message) = check(&suite, None, folder.path()).unwrap_err();
        assert!(message.contains("--fsync has no effect"), "{message}");
    }
}
