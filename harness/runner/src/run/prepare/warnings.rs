//! Options of a run that have no effect on its system, or not the expected effect.

use systems::{Adapter, Settings};

use super::resolved::ResolvedRun;
use crate::run::RunSpec;
use crate::scenario::Scenario;
use crate::usage::BadUsage;

/// Options that reach the nodes through the templates of an adapter file only.
const OF_TEMPLATES: [&str; 6] = ["storage", "fsync", "shards", "snapshot_entries", "setup", "bug"];
/// Options of the nodes' network, which a running cluster has itself.
const OF_PLATFORMS: [&str; 2] = ["platform", "fabric"];

/// The options that a system ignores, by their names in `run.json`.
pub(in crate::run) fn ignored(adapter_file: &Adapter) -> Vec<&'static str> {
    let unused = OF_TEMPLATES.into_iter().filter(|option| !adapter_file.uses_option(option));
    unused.chain(OF_PLATFORMS.into_iter().filter(|_| adapter_file.external.is_some())).collect()
}

/// The long names of the options that differ from their defaults, and that the system ignores.
pub fn options_without_effect(run: &ResolvedRun) -> Vec<&'static str> {
    changed_and_ignored(&run.spec, &run.adapter_file())
}

fn changed_and_ignored(spec: &RunSpec, adapter_file: &Adapter) -> Vec<&'static str> {
    let ignored = ignored(adapter_file);
    let mut changed = spec.changed_options();
    changed.retain(|name| ignored.contains(&name.replace('-', "_").as_str()));
    changed
}

/// Refuses an option or a setting that the system ignores, unless it comes from a scenario, which may be that of another
/// system or of a recorded run.
pub fn refuse_ignored_options(spec: &RunSpec, adapter_file: &Adapter) -> Result<(), BadUsage> {
    let scenario = spec.scenario.as_deref().and_then(|it| Scenario::read(it).ok());
    let written = scenario.and_then(|it| RunSpec::with_steps_of(&it).ok()).unwrap_or_default();
    let is_of_scenario = |option: &str| written.text(option) == spec.text(option);
    let unused_setting = |spec: &RunSpec| {
        let text = spec.settings.as_deref().unwrap_or_default();
        adapter_file.unused_setting(&Settings::parse(text, adapter_file.settings()).ok()?)
    };
    let is_read_mode_ignored =
        adapter_file.protocol().is_none() && !adapter_file.uses_option("read_mode");
    if is_read_mode_ignored
        && spec.read_mode == systems::ReadMode::Local
        && !is_of_scenario("read-mode")
    {
        return Err(BadUsage(
            "--read-mode: no template of the adapter file uses it, so it would only weaken the check\n\
             hint: pass {{ options.read_mode }} to your client, or write --judge-as"
                .to_owned(),
        ));
    }
    if let Some(name) = unused_setting(spec).filter(|it| Some(*it) != unused_setting(&written)) {
        return Err(BadUsage(format!(
            "--settings: no template of the adapter file uses {name}, so its value would change nothing\n\
             hint: pass {{{{ settings.{} }}}} to your nodes or your client",
            name.replace('-', "_")
        )));
    }
    match changed_and_ignored(spec, adapter_file).into_iter().find(|it| !is_of_scenario(it)) {
        None => Ok(()),
        Some(option) => Err(BadUsage(format!(
            "--{option} has no effect on the system {}\n\
             hint: leave it out, or use it in a template of the adapter file",
            adapter_file.name()
        ))),
    }
}

/// The warning about an option that has no effect.
pub fn warning(run: &ResolvedRun, option: &str) -> String {
    format!("--{option} has no effect on the system {}", run.adapter_file().name())
}

/// A sentence if the replicas of a set may differ, and some of them have no client that would see it.
pub fn unread_replicas(run: &ResolvedRun) -> Option<String> {
    let nodes = run.adapter_file().served_nodes(run.spec.nodes);
    let clients = run.parts_with_late_elements().map(|part| part.clients.workers().len()).min()?;
    (clients < nodes).then(|| {
        format!("only {clients} of {nodes} nodes get a client, so the others may lose elements unnoticed; raise --concurrency")
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn a_set_with_late_elements_needs_a_client_on_each_node() {
        let is_warned = |clients: &str| {
            let given = ["--workload=set", "--property=set-full", "--nodes=7", "--keys=1", clients];
            unread_replicas(&ResolvedRun::resolve(RunSpec::parse_from(given)).unwrap()).is_some()
        };
        assert!(is_warned("--concurrency=6") && !is_warned("--concurrency=7"));
    }

    #[test]
    fn only_options_that_the_system_ignores_are_named() {
        let warnings = |system: &str| {
            let given = ["--fsync=off", "--snapshot-entries=20", "--nodes=3", system];
            let run = ResolvedRun::resolve(RunSpec::parse_from(given)).unwrap();
            options_without_effect(&run)
                .iter()
                .map(|option| warning(&run, option))
                .collect::<Vec<_>>()
        };
        assert_eq!(warnings("--system=store"), [""; 0]);
        assert_eq!(
            warnings("--system=omnipaxos"),
            ["--fsync has no effect on the system omnipaxos"]
        );
    }
}
