//! Applies the `[options]` of an adapter file to the command line of a run.
//!
//! Later sources override earlier ones: defaults, the adapter file, a scenario, the command line.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::RunSpec;
use crate::scenario::{self, Scenario, ScenarioError};
use crate::usage::BadUsage;

/// Inserts the options of the scenario and of the adapter file that the command line of a run names.
/// The command line of another subcommand does not change.
pub fn expand(given: Vec<OsString>) -> Result<Vec<OsString>, ScenarioError> {
    let mut words = scenario::expand(given)?;
    let first_option = match words.get(1).map(|word| word.to_string_lossy()) {
        Some(word) if word == "run" => 2,
        Some(word) if word.starts_with('-') => 1,
        _ => return Ok(words),
    };
    let scenario = value_of("--scenario", &words);
    // The scenario of a recorded run must repeat that run, whatever the adapter file says by now.
    let is_recorded = || {
        value_of("--check-time-budget", &words).is_some()
            && scenario.as_ref().is_some_and(|path| {
                Scenario::read(path).is_ok_and(|scenario| scenario.options.is_recorded())
            })
    };
    if let Some(adapter) = value_of("--adapter", &words).filter(|_| !is_recorded()) {
        let mut options = arguments(&adapter);
        // A scenario replaces the faults.
        options.retain(|it| scenario.is_none() || !it.to_string_lossy().starts_with("--faults="));
        words.splice(first_option..first_option, options);
    }
    Ok(words)
}

/// The last value of an option that names a file.
fn value_of(option: &str, words: &[OsString]) -> Option<PathBuf> {
    (0..words.len()).rev().find_map(|position| {
        match words[position].to_str()?.strip_prefix(option)? {
            "" => words.get(position + 1).map(PathBuf::from),
            rest => rest.strip_prefix('=').map(PathBuf::from),
        }
    })
}

/// The `[options]` of an adapter file as arguments. An invalid value is left out here, so that its
/// error comes from [`check`] and names the file.
pub(super) fn arguments(adapter: &Path) -> Vec<OsString> {
    let options = systems::run_options_in(adapter);
    options.iter().filter_map(|(name, value)| check(name, value).ok()).collect()
}

/// The argument for an entry of `[options]`, if a run takes its value.
pub fn check(name: &str, value: &str) -> Result<OsString, BadUsage> {
    let argument = OsString::from(format!("--{name}={value}"));
    RunSpec::from_arguments(std::slice::from_ref(&argument)).map(|_| argument)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_overrides_the_file_also_in_a_child() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("mine.toml");
        let options = "nodes = 3\nwithout-operations = ['cas', 'delete']\nkeys = 0";
        std::fs::write(&path, format!("\u{feff}[options]\r\n{options}")).unwrap();
        let adapter = format!("--adapter={}", path.display());

        let plain = RunSpec::from_words([&adapter]).unwrap();
        assert_eq!((plain.nodes, plain.without_operations.as_deref()), (3, Some("cas,delete")));
        assert_eq!(plain, RunSpec::new(&path));

        // Five nodes and this rate are the defaults, which a child must be told all the same.
        let given = RunSpec::from_words([&adapter, "--nodes=5"]).unwrap();
        let arguments = given.child_arguments().unwrap();
        assert!(arguments.contains(&"--rate=250".into()), "{arguments:?}");
        assert_eq!(RunSpec::from_words(arguments).unwrap().nodes, 5);

        let recorded = folder.path().join("scenario.toml");
        RunSpec::default().adapter(&path).to_scenario(String::new()).write(&recorded).unwrap();
        let repeated = RunSpec::from_words(["--scenario".into(), recorded]).unwrap();
        assert_eq!((repeated.nodes, repeated.without_operations), (5, None));
    }
}
