//! Builds commands that repeat a run in a fresh checkout, which is in another folder and has no results.

use record::program;
use runner::run::command_line::{quoted, with_arguments};
use runner::scenario::Scenario;

use crate::explain::kept_test;

/// The file to which a command writes its scenario.
const FILE: &str = "breakwater-finding.toml";

/// A command that contains all of `scenario`, and runs it.
pub(crate) fn of_scenario(mut scenario: Scenario) -> String {
    scenario.about.clear();
    kept_test::make_relative(&mut scenario, &std::env::current_dir().unwrap_or_default());
    with_file("--scenario", &scenario.text())
}

/// A command that writes the TOML `text` to a file, and runs the harness with `arguments` and that file.
pub fn with_file(arguments: &str, text: &str) -> String {
    let lines =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines = Vec::from_iter(lines.map(|line| quoted(line.as_ref()))).join(" ");
    let run = program::portable(&with_arguments(&[format!("{arguments} {FILE}")]));
    format!("printf '%s\\n' {lines} >{FILE} && {run}")
}
