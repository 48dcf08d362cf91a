//! How texts for people name this program, which is installed under another name than it is built.
//!
//! Messages and hints use [`command`]. Static texts, and those from inside of a simulation or an
//! image, name only the subcommand: "see `doctor`".

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::sync::{LazyLock, OnceLock};

/// A variable that replaces the name of this program in printed commands. Child runs get it.
pub const VARIABLE: &str = "BREAKWATER_COMMAND";

/// The package of the program, and its name if it has no usable one.
const PACKAGE: &str = "harness";

static REPLACED: OnceLock<String> = OnceLock::new();

/// The shell command with which this program was called.
pub fn command() -> String {
    if let Some(command) = REPLACED.get() {
        return command.clone();
    }
    let Some(called) = called() else { return PACKAGE.to_owned() };
    if let Ok(given) = std::env::var(VARIABLE) {
        return given;
    }
    // Cargo sets this variable for the programs that it runs.
    if std::env::var_os("CARGO_PKG_NAME").is_some_and(|package| package == PACKAGE) {
        return cargo_run(Path::new(&called));
    }
    quoted(&called)
}

/// `command` as a page prints it, which is read on other machines too: paths below the working directory are
/// relative, and this program is called by its name if it is installed elsewhere.
pub fn portable(command: &str) -> String {
    portable_in(&std::env::current_dir().unwrap_or_else(|_| "/".into()), &self::command(), command)
}

fn portable_in(folder: &Path, program: &str, command: &str) -> String {
    let relative = |text: &str| {
        let replace = |text: String, before| {
            text.replace(&format!("{before}{}/", folder.display()), &format!("{before}./"))
        };
        [' ', '=', '\'', ':'].into_iter().fold(format!(" {text}"), replace).split_off(1)
    };
    let (program, command) = (relative(program), relative(command));
    let path = Some(Path::new(program.trim_matches('\''))).filter(|path| path.is_absolute());
    match path.and_then(Path::file_name).zip(command.strip_prefix(&program)) {
        Some((name, arguments)) => quoted(name) + arguments,
        None => command,
    }
}

/// The [`portable`] form of the command of a run. `None` if it needs a scenario file, which may be gone, or
/// still has an absolute path.
pub fn for_any_checkout(command: &str) -> Option<String> {
    let command = portable(command);
    let is_local = |word: &str| word == "--scenario" || word.starts_with('/');
    Some(command).filter(|command| !command.split([' ', '=', '\'']).any(is_local))
}

/// The command of cargo that builds and runs the program at this path, in the same profile.
fn cargo_run(program: &Path) -> String {
    let folder = program.parent().and_then(Path::file_name).and_then(OsStr::to_str);
    match folder {
        Some(profile @ ("release" | "checked")) => {
            format!("cargo run --profile {profile} -p {PACKAGE} --")
        }
        _ => format!("cargo run -p {PACKAGE} --"),
    }
}

/// Sets the [`command`] of a program that its path alone does not start. Only the first call counts.
pub fn set_command(command: String) {
    let _ = REPLACED.set(command);
}

/// The file name by which this program was called, if it can stand in a shell script as it is. For
/// the help, completions and man pages, which need a single word.
pub fn name() -> &'static str {
    static NAME: LazyLock<String> = LazyLock::new(|| {
        let called = called().unwrap_or_default();
        let is_plain = |name: &&str| {
            name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
        };
        let name = Path::new(&called).file_name().and_then(|name| name.to_str());
        name.filter(is_plain).unwrap_or(PACKAGE).to_owned()
    });
    &NAME
}

/// The first word of the command line. None in a test program, which has no subcommands.
fn called() -> Option<OsString> {
    std::env::args_os().next().filter(|called| !is_test_program(called))
}

/// Whether `path` is a test executable. Cargo ends the names of those with a hash.
fn is_test_program(path: &OsStr) -> bool {
    path.to_string_lossy().rsplit_once('-').is_some_and(|(_, hash)| {
        hash.len() == 16 && hash.chars().all(|digit| digit.is_ascii_hexdigit())
    })
}

/// The first word of a user's command, as a message may name it. Messages are published with the results, and a
/// user may have put a whole command line or a variable in place of the program: `./db --password x`, `TOKEN=x`.
pub fn shown(program: &str) -> String {
    match program.find(|sign: char| sign.is_whitespace() || sign == '=') {
        Some(end) if !Path::new(program).exists() => {
            format!("{}…", &program[..program.ceil_char_boundary(end + 1)])
        }
        _ => program.to_owned(),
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
    fn a_test_program_is_called_harness() {
        assert_eq!(command(), "harness");
        assert_eq!(name(), "harness");
        for installed in ["breakwater", "/opt/breakwater-0.1.0/breakwater", "breakwater-2"] {
            assert!(!is_test_program(OsStr::new(installed)), "{installed}");
        }
    }

    #[test]
    fn a_command_of_cargo_keeps_its_profile() {
        let command = |path: &str| cargo_run(Path::new(path));
        assert_eq!(command("target/debug/harness"), "cargo run -p harness --");
        assert_eq!(command("target/checked/harness"), "cargo run --profile checked -p harness --");
    }

    #[test]
    fn a_page_has_no_path_of_the_checkout_or_of_the_program() {
        let portable = |program, command| portable_in("/ci/db".as_ref(), program, command);
        let command =
            "/ci/db/bw --adapter=/ci/db/a.toml '--programs=/ci/db/a b' /old/ci/db/x /ci/db2/x";
        assert_eq!(
            portable("/ci/db/bw", command),
            "./bw --adapter=./a.toml '--programs=./a b' /old/ci/db/x /ci/db2/x"
        );
        assert_eq!(portable("'/my tools/bw'", "'/my tools/bw' --seed 1"), "bw --seed 1");
        assert_eq!(for_any_checkout("bw --seed 1").as_deref(), Some("bw --seed 1"));
        assert_eq!(for_any_checkout("bw --scenario=a.toml"), None);
        assert_eq!(for_any_checkout("bw --programs /opt/db"), None);
    }

    #[test]
    fn a_message_names_no_argument_that_stands_in_place_of_a_program() {
        assert_eq!(
            ["./db --password x", "TOKEN=x", "./db"].map(shown),
            ["./db …", "TOKEN=…", "./db"]
        );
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
