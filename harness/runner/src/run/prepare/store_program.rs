//! Programs with another version of the store, for `--programs` and `--upgrade-to`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use systems::Adapter;

use super::upgrade::NodeProgram;
use crate::run::spec::RunSpec;
use crate::usage::BadUsage;

/// Stands for the store in this harness, in place of a path.
const BUILT_IN: &str = "built-in";

/// A program that contains the store, with the subcommand that runs a node.
struct StoreProgram {
    name: &'static str,
    subcommand: &'static str,
}

/// The programs that contain the store, in the order in which a folder is searched for them.
const PROGRAMS: [StoreProgram; 4] = [
    StoreProgram { name: "breakwater-server", subcommand: SERVE },
    StoreProgram { name: "server", subcommand: SERVE },
    StoreProgram { name: "breakwater", subcommand: NODE },
    StoreProgram { name: "harness", subcommand: NODE },
];
const SERVE: &str = "serve";
const NODE: &str = "node";

/// Whether the nodes of a system are builds of the store, by the program of its upgrades.
pub(in crate::run) fn is_run_by(adapter_file: &Adapter) -> bool {
    adapter_file.upgrade_program() == Some(PROGRAMS[0].name)
}

/// The program that the value of an option names: a file, a folder with one, or `built-in`.
pub(in crate::run) fn find(
    spec: &RunSpec,
    option: &str,
    given: &Path,
) -> Result<NodeProgram, BadUsage> {
    if given == Path::new(BUILT_IN) {
        let path = platform::own_process::own_binary();
        return Ok(NodeProgram { path, subcommand: NODE });
    }
    let refuse = |reason: &str, hint: &str| {
        BadUsage(format!("{option} {}: {reason}\nhint: {hint}", given.display()))
    };
    let expected = "a breakwater-server or breakwater program, its folder, or `built-in`";
    let path = file(given)
        .ok_or_else(|| refuse("no program of the built-in store was found", expected))?;
    let version = record::stop::output(Command::new(&path).arg("--version").stdin(Stdio::null()));
    let version = version.map_err(|error| refuse(&format!("cannot run it: {error}"), expected))?;
    let subcommand = subcommand(&String::from_utf8_lossy(&version.stdout)).ok_or_else(|| {
        refuse("its --version output is not that of the built-in store", expected)
    })?;
    if subcommand == SERVE && spec.bug.is_some() {
        return Err(refuse(
            "breakwater-server has no planted bugs",
            "leave --bug out, or give the path of a breakwater program",
        ));
    }
    Ok(NodeProgram { path, subcommand })
}

/// The same value of an option, in a form that works from any folder.
pub(in crate::run) fn absolute(given: &Path) -> PathBuf {
    let found = if given == Path::new(BUILT_IN) { None } else { file(given) };
    found.unwrap_or_else(|| given.to_owned())
}

/// The file that `given` names in place of this program, if the nodes of the system are builds of the store.
pub fn other_build(adapter_file: &Adapter, given: &Path) -> Option<PathBuf> {
    file(given).filter(|_| is_run_by(adapter_file) && given != Path::new(BUILT_IN))
}

fn file(given: &Path) -> Option<PathBuf> {
    if given.is_file() {
        return std::path::absolute(given).ok();
    }
    PROGRAMS.iter().find_map(|program| systems::program_in(given, program.name))
}

/// The subcommand that runs a node. The file may have been renamed, so the program is identified by a version such as
/// `server 0.1.0`.
fn subcommand(version: &str) -> Option<&'static str> {
    let reported = version.split_whitespace().next()?;
    PROGRAMS.iter().find(|program| program.name == reported).map(|program| program.subcommand)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_and_harnesses_are_told_apart_by_their_versions() {
        assert_eq!(subcommand("server 0.1.0\n"), Some("serve"));
        assert_eq!(subcommand("harness 0.1.0\n"), Some("node"));
        assert_eq!(subcommand("etcd Version: 3.5.30\n"), None);
        assert_eq!(subcommand(""), None);
    }
}
