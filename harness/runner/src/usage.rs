//! Errors for invalid options.

use std::sync::OnceLock;

pub use check::usage::{BadUsage, bytes, duration, unknown_name_error};

/// Checks the value of `--bug`.
pub type BugCheck = fn(Option<&str>) -> Result<(), BadUsage>;

/// The function that checks `--bug`. Set by an executable that links the store.
pub static BUG_CHECK: OnceLock<BugCheck> = OnceLock::new();

/// Refuses `--bug` in a build without planted bugs, and unknown bugs.
pub fn check_bug(bug: Option<&str>) -> Result<(), BadUsage> {
    match BUG_CHECK.get() {
        Some(check) => check(bug),
        None => bug.map_or(Ok(()), |name| Err(check::usage::no_planted_bugs(name))),
    }
}

/// The options of a subcommand as they are with only its required arguments.
pub fn with_defaults<Options: clap::Args>(required: &[&str]) -> Options {
    let command = Options::augment_args(clap::Command::new("defaults").no_binary_name(true));
    let matches = command.try_get_matches_from(required);
    matches
        .and_then(|matches| Options::from_arg_matches(&matches))
        .expect("all other options have defaults")
}

/// Turns an error into a usage error with the same message, for a command all of whose errors are about its input.
pub fn bad_usage(error: impl Into<anyhow::Error>) -> anyhow::Error {
    BadUsage(platform::output::format_error_chain(error.into().as_ref())).into()
}

/// Parses a time in a run. Reports show one as `3.204 s`.
pub fn parse_run_time(text: &str) -> Result<std::time::Duration, String> {
    duration(&text.replace(' ', ""))
}
