//! Warnings about options of a run that have no effect on its system.

use clap::Parser;
use report::results::ignores_option;
use serde_json::Value;

use super::options::RunOptions;
use crate::cli::Cli;

/// A sentence for each option that differs from its default, and that the system ignores.
pub(crate) fn without_effect(options: &RunOptions) -> Vec<String> {
    let defaults = Cli::try_parse_from(["harness"]).map(|cli| serde_json::to_value(cli.run));
    let (Ok(Ok(defaults)), Ok(Value::Object(given))) =
        (defaults, serde_json::to_value(&options.args))
    else {
        return Vec::new();
    };
    let system = options.system.name;
    let ignored = given
        .iter()
        .filter(|(name, value)| defaults[name.as_str()] != **value && ignores_option(system, name));
    ignored
        .map(|(name, _)| {
            format!("--{} has no effect on the system {system}", name.replace('_', "-"))
        })
        .collect()
}

#[cfg(all(test, feature = "store"))]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_the_system_ignores_are_named() {
        let warnings = |system: &str| {
            let given = ["harness", "--fsync=off", "--snapshot-entries=20", "--nodes=3", system];
            without_effect(&RunOptions::resolve(Cli::try_parse_from(given).unwrap().run).unwrap())
        };
        assert_eq!(warnings("--system=store"), [""; 0]);
        assert_eq!(
            warnings("--system=omnipaxos"),
            ["--fsync has no effect on the system omnipaxos"]
        );
    }
}
