//! The command line that repeats a run.

use std::ffi::{OsStr, OsString};

/// A variable that replaces the name of this program in printed commands. Child runs get it.
pub(crate) const PROGRAM: &str = "BREAKWATER_COMMAND";
/// A variable that turns a program with `embed!` into the harness.
pub(crate) const EMBEDDED: &str = "BREAKWATER_EMBEDDED";

/// The arguments of this process without `--seed` and `--runs`.
pub fn arguments() -> Vec<OsString> {
    without_seed_and_runs(std::env::args_os().skip(1))
}

/// The shell command that repeats a run with this seed.
pub fn command(seed: u64) -> String {
    let mut words: Vec<String> = arguments().iter().map(|argument| quoted(argument)).collect();
    words.push(format!("--seed {seed}"));
    with_arguments(&words)
}

/// The shell command that runs this build with these arguments.
pub(crate) fn with_arguments(arguments: &[String]) -> String {
    format!("{} {}", program(), arguments.join(" "))
}

/// The shell command with which this program was called.
pub(crate) fn program() -> String {
    if let Ok(given) = std::env::var(PROGRAM) {
        return given;
    }
    // Cargo sets this variable for the programs that it runs.
    if std::env::var_os("CARGO_PKG_NAME").is_none_or(|package| package != env!("CARGO_PKG_NAME")) {
        return quoted(&std::env::args_os().next().unwrap_or_else(|| "harness".into()));
    }
    let mut words = vec!["cargo run -p harness"];
    let features = match (cfg!(feature = "planted-bugs"), cfg!(feature = "postgres")) {
        (false, false) => None,
        (true, false) => Some("--features planted-bugs"),
        (false, true) => Some("--features postgres"),
        (true, true) => Some("--features planted-bugs,postgres"),
    };
    words.extend(features);
    words.push("--");
    words.join(" ")
}

fn without_seed_and_runs(mut given: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut kept = Vec::new();
    while let Some(argument) = given.next() {
        let text = argument.to_string_lossy();
        if text == "--seed" || text == "--runs" {
            given.next();
        } else if !text.starts_with("--seed=") && !text.starts_with("--runs=") {
            kept.push(argument);
        }
    }
    kept
}

/// Quotes an argument for a shell. Bytes that are not UTF-8, which only a path can have, are lost.
pub(crate) fn quoted(argument: &OsStr) -> String {
    let text = argument.to_string_lossy();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./,:=+@%".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        text.into_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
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

    #[test]
    fn what_a_shell_would_change_is_quoted() {
        let shell = |text: &str| quoted(OsStr::new(text));
        assert_eq!(shell("--faults=partition,kill"), "--faults=partition,kill");
        assert_eq!(shell(""), "''");
        assert_eq!(shell("a b;$c"), "'a b;$c'");
        assert_eq!(shell("it's"), r"'it'\''s'");
    }
}
