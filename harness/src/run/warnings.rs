//! Options of a run that have no effect on its system.

use systems::Adapter;

use super::RunSpec;
use super::options::RunOptions;

/// Options that reach the nodes through the templates of a description only.
const OF_TEMPLATES: [&str; 6] = ["storage", "fsync", "shards", "snapshot_entries", "setup", "bug"];
/// Options of the nodes' network, which a running cluster has itself.
const OF_PLATFORMS: [&str; 2] = ["platform", "fabric"];

/// The options that a system ignores, by their names in `run.json`.
pub(super) fn ignored(description: &Adapter) -> Vec<&'static str> {
    let unused = OF_TEMPLATES.into_iter().filter(|option| !description.uses_option(option));
    unused.chain(OF_PLATFORMS.into_iter().filter(|_| description.external.is_some())).collect()
}

/// A sentence for each option that differs from its default, and that the system ignores.
pub(crate) fn without_effect(options: &RunOptions) -> Vec<String> {
    let (Ok(defaults), Ok(given)) =
        (serde_json::to_value(RunSpec::default().args), serde_json::to_value(&options.args))
    else {
        return Vec::new();
    };
    let description = options.description();
    let system = description.name();
    let changed = ignored(&description).into_iter().filter(|name| defaults[name] != given[name]);
    changed
        .map(|name| format!("--{} has no effect on the system {system}", name.replace('_', "-")))
        .collect()
}

#[cfg(all(test, feature = "store"))]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn only_options_that_the_system_ignores_are_named() {
        let warnings = |system: &str| {
            let given = ["--fsync=off", "--snapshot-entries=20", "--nodes=3", system];
            without_effect(&RunOptions::resolve(RunSpec::parse_from(given).args).unwrap())
        };
        assert_eq!(warnings("--system=store"), [""; 0]);
        assert_eq!(
            warnings("--system=omnipaxos"),
            ["--fsync has no effect on the system omnipaxos"]
        );
    }
}
