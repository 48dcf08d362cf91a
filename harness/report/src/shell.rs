//! Commands that are printed for the user to copy into a shell.

use std::ffi::OsStr;

/// A variable that replaces the name of this program in printed commands. Child runs get it.
pub const PROGRAM: &str = "BREAKWATER_COMMAND";

/// The shell command with which this program was called. Under `cargo run` it names these features.
pub fn program(features: &[&str]) -> String {
    if let Ok(given) = std::env::var(PROGRAM) {
        return given;
    }
    // Cargo sets this variable for the programs that it runs.
    if std::env::var_os("CARGO_PKG_NAME").is_none_or(|package| package != "harness") {
        return quoted(&std::env::args_os().next().unwrap_or_else(|| "harness".into()));
    }
    match features {
        [] => "cargo run -p harness --".to_owned(),
        _ => format!("cargo run -p harness --features {} --", features.join(",")),
    }
}

/// Quotes an argument for a shell. Bytes that are not UTF-8, which only a path can have, are lost.
pub fn quoted(argument: &OsStr) -> String {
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
    fn what_a_shell_would_change_is_quoted() {
        let shell = |text: &str| quoted(OsStr::new(text));
        assert_eq!(shell("--faults=partition,kill"), "--faults=partition,kill");
        assert_eq!(shell(""), "''");
        assert_eq!(shell("a b;$c"), "'a b;$c'");
        assert_eq!(shell("it's"), r"'it'\''s'");
    }
}
