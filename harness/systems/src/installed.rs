//! Detects whether third-party programs are installed.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, OnceLock};

/// The folder with the programs of another version, if one is used.
static FOLDER: OnceLock<PathBuf> = OnceLock::new();
/// The folder that [`VARIABLE`] names.
static DEFAULT_FOLDER: LazyLock<Option<PathBuf>> =
    LazyLock::new(|| Some(absolute(Path::new(&std::env::var_os(VARIABLE)?))));
/// Whether something was found there.
static IS_IN_USE: AtomicBool = AtomicBool::new(false);
/// Names the folder for commands without the option.
const VARIABLE: &str = "BREAKWATER_PROGRAMS";

/// Folders with programs, below the root of an unpacked package or archive.
const PLACES: &[&str] = &["", "bin", "sbin", "usr/bin", "usr/sbin"];

/// Uses the programs of another version: those in this folder, which may be the root of an unpacked
/// package or archive. Programs that it lacks are the installed ones. Must be called before a
/// version is first asked for; a second call has no effect.
pub fn use_programs(folder: &Path) {
    FOLDER.get_or_init(|| absolute(folder));
}

/// The folder with the programs of another version, if something was found there.
pub fn programs_in_use() -> Option<&'static Path> {
    folder().filter(|_| IS_IN_USE.load(Ordering::Relaxed))
}

fn absolute(folder: &Path) -> PathBuf {
    std::path::absolute(folder).unwrap_or_else(|_| folder.to_path_buf())
}

fn folder() -> Option<&'static Path> {
    FOLDER.get().or(DEFAULT_FOLDER.as_ref()).map(PathBuf::as_path)
}

/// The first of these paths that exists in the folder with the programs of another version. A
/// part `*` stands for the greatest version there.
pub(super) fn find(paths: &[&str]) -> Option<PathBuf> {
    let folder = folder()?;
    let found = paths.iter().find_map(|path| find_in(folder, path))?;
    IS_IN_USE.store(true, Ordering::Relaxed);
    Some(found)
}

/// Finds a path below a folder. A part `*` stands for the greatest version there.
pub(super) fn find_in(folder: &Path, path: &str) -> Option<PathBuf> {
    let Some((before, after)) = path.split_once('*') else {
        return Some(folder.join(path)).filter(|path| path.exists());
    };
    let after = after.trim_start_matches('/');
    let entries = folder.join(before).read_dir().ok()?.flatten().map(|entry| entry.path());
    entries
        .filter(|entry| entry.join(after).exists())
        .max_by_key(|entry| numbers(&entry.file_name().unwrap_or_default().to_string_lossy()))
        .map(|entry| entry.join(after))
}

/// The path of a program, or its name if it must be searched on the PATH.
pub(super) fn program(name: &str) -> PathBuf {
    let places: Vec<String> = PLACES.iter().map(|place| format!("{place}/{name}")).collect();
    let places: Vec<&str> = places.iter().map(|place| place.trim_start_matches('/')).collect();
    find(&places).unwrap_or_else(|| name.into())
}

/// Like [`program`], for a name that may not be that of a program.
pub(super) fn locate(name: &str) -> PathBuf {
    folder().and_then(|folder| program_in(folder, name)).unwrap_or_else(|| name.into())
}

/// Finds a program in a folder, which may be the root of an unpacked package or archive.
pub fn program_in(folder: &Path, name: &str) -> Option<PathBuf> {
    PLACES.iter().map(|place| absolute(folder).join(place).join(name)).find(|path| path.is_file())
}

/// A PATH on which scripts find the programs of another version first.
pub(super) fn search_path() -> OsString {
    let mut path = OsString::new();
    for place in
        folder().into_iter().flat_map(|folder| PLACES.iter().map(|place| folder.join(place)))
    {
        path.push(place);
        path.push(":");
    }
    path.push(std::env::var_os("PATH").unwrap_or_default());
    path
}

/// A program that is not installed, or does not run.
#[derive(Debug, thiserror::Error)]
#[error("cannot {what}: {source}")]
pub struct NotInstalled {
    what: String,
    source: std::io::Error,
}

impl NotInstalled {
    /// The action that needs the program, and the error.
    pub(super) fn new(what: impl Into<String>, source: std::io::Error) -> NotInstalled {
        NotInstalled { what: what.into(), source }
    }
}

/// The first line of a program's version output.
pub(super) fn version_line(
    program: impl AsRef<OsStr>,
    arguments: &[&str],
) -> Result<String, NotInstalled> {
    let program = program.as_ref();
    let output = record::stop::output(Command::new(program).args(arguments).stdin(Stdio::null()))
        .map_err(|source| {
        let what = format!("run {} {}", program.display(), arguments.join(" "));
        NotInstalled { what, source }
    })?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().next().unwrap_or_default().to_owned())
}

/// Refuses a path at which there is nothing, or the name of a program that is not on the PATH.
pub(super) fn require(needed: &str) -> Result<(), NotInstalled> {
    let found = if needed.contains('/') {
        Path::new(needed).metadata().map(drop)
    } else {
        platform::find_program(needed.as_ref()).map(drop).map_err(std::io::Error::other)
    };
    found.map_err(|source| NotInstalled::new(format!("look for {needed}"), source))
}

/// Whether a version such as `10.11.19-MariaDB` is older than another one. A version without a number
/// is not.
pub(super) fn is_older(version: &str, than: &str) -> bool {
    let version = numbers(version);
    !version.is_empty() && version < numbers(than)
}

/// The numbers of a version, for comparisons: `3.13.7-rc.2` has 3, 13 and 7.
pub(super) fn numbers(version: &str) -> Vec<u32> {
    let start = version.find(|it: char| it.is_ascii_digit()).unwrap_or(version.len());
    let parts = version[start..].split('.').map(|part| {
        let end = part.find(|it: char| !it.is_ascii_digit()).unwrap_or(part.len());
        (part[..end].parse::<u32>().ok(), end == part.len())
    });
    let mut numbers = Vec::new();
    for (number, is_whole) in parts {
        numbers.extend(number);
        if !is_whole {
            break;
        }
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greatest_version_in_a_folder_is_found() {
        let folder = tempfile::tempdir().unwrap();
        for version in ["server-3.9.13", "server-3.13.7", "server-4.0"] {
            std::fs::create_dir_all(folder.path().join("lib").join(version)).unwrap();
        }
        for version in ["server-3.9.13", "server-3.13.7"] {
            std::fs::write(folder.path().join("lib").join(version).join("program"), "").unwrap();
        }
        let found = find_in(folder.path(), "lib/*/program").unwrap();
        assert_eq!(found, folder.path().join("lib/server-3.13.7/program"));
        assert_eq!(find_in(folder.path(), "bin/program"), None);
        assert_eq!(find_in(folder.path(), "bin/*/program"), None);
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert_eq!(numbers("10.11.19-MariaDB-0+deb12u1"), [10, 11, 19]);
        assert_eq!(numbers("v2.9.10"), [2, 9, 10]);
        assert!(is_older("3.9.13", "3.13.7") && !is_older("3.13.7", "3.9.13"));
        assert!(is_older("6.2.14", "7.0") && !is_older("7.0.15", "7.0") && !is_older("7.0", "7.0"));
        assert!(!is_older("of unknown version", "1.0") && !is_older("7.0.15", ""));
    }
}
