//! Builds commands that repeat a run in a fresh checkout, which is in another folder and has no results.

use std::path::Path;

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

/// Replaces the working directory in all paths of `command` with `./`.
pub fn relativize_paths(command: &str) -> String {
    relative_to(&std::env::current_dir().unwrap_or_else(|_| "/".into()), command)
}

fn relative_to(folder: &Path, command: &str) -> String {
    let replace = |text: String, before| {
        text.replace(&format!("{before}{}/", folder.display()), &format!("{before}./"))
    };
    [' ', '=', '\'', ':'].into_iter().fold(format!(" {command}"), replace).split_off(1)
}

/// A command that writes the TOML `text` to a file, and runs the harness with `arguments` and that file.
pub fn with_file(arguments: &str, text: &str) -> String {
    let lines =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines = Vec::from_iter(lines.map(|line| quoted(line.as_ref()))).join(" ");
    let run = relativize_paths(&with_arguments(&[format!("{arguments} {FILE}")]));
    format!("printf '%s\\n' {lines} >{FILE} && {run}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_below_the_checkout_change() {
        let command =
            "/ci/db/bw --adapter=/ci/db/a.toml '--programs=/ci/db/a b' /old/ci/db/x /ci/db2/x";
        assert_eq!(
            relative_to("/ci/db".as_ref(), command),
            "./bw --adapter=./a.toml '--programs=./a b' /old/ci/db/x /ci/db2/x"
        );
    }
}
