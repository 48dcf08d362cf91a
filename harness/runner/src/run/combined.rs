//! Several workloads in one run, such as `register+lease+watch`, and the rules for which go together.
//!
//! Each is a [`Part`] with clients and keys of its own, and is judged on its own operations as if it
//! were alone. A run of one workload has one part.

use std::path::Path;

use check::promise::Part;
use report::combined::{PARTS, RecordedPart, folder_of};
use report::files::WriteError;
use systems::Adapter;
use workloads::registry;
use workloads::workload::{REVISIONS, Workload};

use crate::run::load_source;

/// The names of the workloads in a value of `--workload`.
pub fn workload_names(workload: &str) -> impl Iterator<Item = &str> {
    // A program may have added a workload with such a name.
    let is_one = registry::workload(workload).is_some();
    workload.splitn(if is_one { 1 } else { usize::MAX }, '+')
}

/// Whether a search may give one run all these workloads. The read mode is one option of a run, so
/// either all of them or none must be among `hunt.local-reads`.
pub fn can_combine(adapter_file: &Adapter, workloads: &[&str]) -> bool {
    let offered = adapter_file.offered_workloads();
    let find = |name: &&str| offered.iter().copied().find(|workload| workload.name == *name);
    let found: Option<Vec<&Workload>> = workloads.iter().map(find).collect();
    let is_local = |name: &&str| adapter_file.hunt().local_reads.iter().any(|local| local == name);
    found.is_some_and(|found| !found.is_empty() && refusal_reason(adapter_file, &found).is_none())
        && (workloads.iter().all(is_local) || !workloads.iter().any(is_local))
}

/// The reason why one run cannot have all these workloads, if there is one.
pub(super) fn refusal_reason(adapter_file: &Adapter, workloads: &[&Workload]) -> Option<String> {
    if workloads.len() < 2 {
        return None;
    }
    workloads.iter().enumerate().find_map(|(position, workload)| {
        let name = workload.name;
        if workloads[..position].iter().any(|earlier| earlier.name == name) {
            return Some(format!("the workload {name} is named twice"));
        }
        let reason = reason_to_run_alone(adapter_file, workload)?;
        let other = workloads.iter().find(|other| other.name != name)?.name;
        Some(format!("the workload {name} cannot run together with {other}: {reason}"))
    })
}

/// The reason why a workload must run alone, if there is one. Such a workload also cannot be moved to other keys.
pub(super) fn reason_to_run_alone(
    adapter_file: &Adapter,
    workload: &Workload,
) -> Option<&'static str> {
    if let Some(reason) =
        load_source::of(adapter_file).reason_for_fixed_keys(adapter_file, workload)
    {
        Some(reason)
    } else if adapter_file.uses_option("workload") {
        Some(
            "the adapter file starts its nodes for a single workload, chosen by `options.workload`",
        )
    } else if workload.name == REVISIONS.name {
        Some("it compacts the history of all keys, and reads the revision of the whole store")
    } else {
        None
    }
}

/// Adds the parts of a combined run to the options of its `run.json`.
pub(super) fn record(options: &mut serde_json::Value, parts: &[Part]) {
    let recorded = |part: &Part| RecordedPart {
        name: part.workload.name.to_owned(),
        clients: part.clients.workers().len(),
        property: part.promise.property.map(str::to_owned),
    };
    if parts.len() > 1 {
        options[PARTS] = serde_json::json!(parts.iter().map(recorded).collect::<Vec<_>>());
    }
}

/// Records the workloads that are not built in, so that the run can be checked again.
pub(super) fn keep_own_workloads(run: &Path, parts: &[Part]) -> Result<(), WriteError> {
    parts.iter().try_for_each(|part| {
        let folder = part.label().map_or_else(|| run.to_owned(), |name| folder_of(run, name));
        report::own_workload::write_record(&folder, part.workload)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSpec;
    use crate::run::prepare::resolved::ResolvedRun;

    #[test]
    fn each_workload_gets_the_clients_that_it_needs() {
        let run = ResolvedRun::resolve(RunSpec::default().workload("register+append")).unwrap();
        let workers: Vec<_> = run.parts.iter().map(|part| part.clients.workers()).collect();
        assert_eq!((workers, run.concurrency), (vec![0..15, 15..21], 21));
    }

    #[test]
    fn combinations_that_are_not_sound_are_refused_by_name() {
        let error = |name| ResolvedRun::resolve(RunSpec::default().workload(name)).err().unwrap().0;
        assert!(error("watch+revisions").contains("revisions cannot run together with watch"));
        assert!(error("set+kv+set").contains("set is named twice"));
        assert!(error("set+").contains("unknown workload"));
    }

    #[test]
    fn a_search_does_not_mix_read_modes() {
        let store = systems::adapter_file("store").unwrap();
        assert!(can_combine(&store, &["register", "lease", "watch"]));
        assert!(can_combine(&store, &["session", "long-fork"]));
        assert!(!can_combine(&store, &["session", "lease"]));
    }
}
