//! The command line that repeats a run.

use std::ffi::OsString;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

pub use record::program::{VARIABLE as PROGRAM, quoted};

/// A variable that turns a program with `embed!` into the harness.
pub const EMBEDDED: &str = "BREAKWATER_EMBEDDED";
/// Whether this process was started with that variable.
pub static IS_EMBEDDED: AtomicBool = AtomicBool::new(false);

/// The variable that another process of this program needs to be the harness too.
pub fn embedding_env_var() -> Option<(&'static str, &'static str)> {
    IS_EMBEDDED.load(Ordering::Relaxed).then_some((EMBEDDED, "1"))
}

static CHOSEN_RATE: OnceLock<f64> = OnceLock::new();

/// Adds the rate that this process has chosen to its [`repeat_command`], so that a repetition has it too.
pub fn add_rate(rate: f64) {
    CHOSEN_RATE.get_or_init(|| rate);
}

/// The arguments of this process without `--seed` and `--runs`.
fn arguments() -> Vec<OsString> {
    let mut arguments = without_seed_and_runs(std::env::args_os().skip(1));
    let rate = CHOSEN_RATE.get().map(|rate| ["--rate".into(), rate.to_string().into()]);
    arguments.extend(rate.into_iter().flatten());
    arguments
}

/// The shell command that repeats a run with this seed.
pub fn repeat_command(seed: u64) -> String {
    let mut words: Vec<String> = arguments().iter().map(|argument| quoted(argument)).collect();
    words.push(format!("--seed {seed}"));
    with_arguments(&words)
}

/// The shell command that runs the scenario of the run in this folder.
pub fn scenario_command(folder: &std::path::Path) -> String {
    let scenario = quoted(folder.join(crate::scenario::FILE).as_os_str());
    with_arguments(&[format!("--scenario {scenario}")])
}

/// The shell command that runs this build with these arguments.
pub fn with_arguments(arguments: &[String]) -> String {
    format!("{} {}", program(), arguments.join(" "))
}

/// The shell command with which this program was called.
pub fn program() -> String {
    if let Some((name, value)) = embedding_env_var() {
        return format!(
            "{name}={value} {}",
            quoted(platform::own_process::own_binary().as_os_str())
        );
    }
    record::program::command()
}

fn without_seed_and_runs(mut given: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut kept = Vec::new();
    while let Some(argument) = given.next() {
        let text = argument.to_string_lossy();
        if text == "--seed" || text == "--runs" {
            given.next();
        } else if !["--seed=", "--runs="].iter().any(|name| text.starts_with(name)) {
            kept.push(argument);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_and_runs_are_left_out_with_their_values() {
        let given = ["--nodes", "3", "--seed", "7", "--runs=2", "--out", "x", "--seed=9"];
        let kept = without_seed_and_runs(given.into_iter().map(OsString::from));
        assert_eq!(kept, ["--nodes", "3", "--out", "x"]);
    }
}
