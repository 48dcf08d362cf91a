//! The PATH of a simulation.
//!
//! The whole PATH of the user would make the same seed give another run in every shell. So a world
//! gets the usual folders, and before them only those in which the user's PATH has a program that
//! the adapter file names. The run records them as `--search-path`.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use systems::short_command;

use crate::run::World;

const USUAL: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Version managers that have a command `which`.
const SHIM_MANAGERS: [&str; 6] = ["asdf", "jenv", "mise", "nodenv", "pyenv", "rbenv"];
/// The timeout for a version manager to name a program.
const SHIM_TIMEOUT: Duration = Duration::from_secs(10);

/// The PATH of a simulation with this `--search-path`.
pub(in crate::run) fn with_usual(folders: &str) -> String {
    if folders.is_empty() { USUAL.to_owned() } else { format!("{folders}:{USUAL}") }
}

/// Checks the value of `--search-path`, and makes its folders absolute.
pub fn parse(text: &str) -> Result<String, String> {
    let absolute = |folder: &str| {
        let path = std::path::absolute(folder).map_err(|error| format!("{folder}: {error}"))?;
        let text = path.to_str().filter(|text| !text.contains(':'));
        text.map(str::to_owned).ok_or_else(|| format!("{} cannot be on a PATH", path.display()))
    };
    let folders = text.split(':').filter(|folder| !folder.is_empty()).map(absolute);
    Ok(folders.collect::<Result<Vec<_>, _>>()?.join(":"))
}

/// Lets this process find the programs that the nodes will. Must be called while it has one thread.
pub fn apply(folders: &str, world: World) {
    let path = match world {
        World::Sealed => with_usual(folders),
        World::Real if folders.is_empty() => return,
        World::Real => format!("{folders}:{}", env::var("PATH").as_deref().unwrap_or(USUAL)),
    };
    // SAFETY: no other thread can read the environment.
    unsafe { env::set_var("PATH", path) };
}

/// The default of `--search-path`: the folders in which `path` finds these programs, in its order.
/// Empty if the usual folders find the same.
pub(in crate::run) fn needed(names: &BTreeSet<String>, path: &OsStr) -> String {
    let folders: Vec<PathBuf> = env::split_paths(path).flat_map(std::path::absolute).collect();
    let usual: Vec<PathBuf> = env::split_paths(USUAL).collect();
    let mut needed = BTreeSet::new();
    let mut is_usual = true;
    for name in names {
        let Some((place, folder)) = find(&folders, name) else { continue };
        // By the folder, because Python finds its environment by the path of a link to it.
        let real = |folder: &Path| folder.canonicalize().ok();
        is_usual &= find(&usual, name).is_some_and(|(_, other)| real(&other) == real(&folder));
        needed.insert((place, folder));
    }
    let needed = needed.iter().filter(|_| !is_usual).filter_map(|(_, folder)| folder.to_str());
    needed.filter(|folder| !folder.contains(':')).collect::<Vec<_>>().join(":")
}

/// The place of the first of these folders that has a program, and the folder of that program.
fn find(folders: &[PathBuf], name: &str) -> Option<(usize, PathBuf)> {
    let place = folders.iter().position(|folder| is_executable(&folder.join(name)))?;
    let folder = &folders[place];
    Some((place, behind_shim(folder, name).unwrap_or_else(|| folder.clone())))
}

/// The folder of the program that a version manager's shim would run. A shim chooses by the environment and the current
/// folder, which differ in a simulation.
fn behind_shim(folder: &Path, name: &str) -> Option<PathBuf> {
    let root = folder.parent().filter(|_| folder.ends_with("shims"))?;
    let manager = root.file_name()?.to_str()?.trim_start_matches('.');
    if !SHIM_MANAGERS.contains(&manager) {
        return None;
    }
    let own = root.join("bin").join(manager);
    let manager = own.to_str().filter(|_| own.exists()).unwrap_or(manager);
    let command = [manager, "which", name].map(str::to_owned);
    let program = short_command::run(&command, SHIM_TIMEOUT).ok()?.into_stdout().ok()?;
    Path::new(&program).parent().filter(|folder| folder.is_absolute()).map(Path::to_owned)
}

fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_folders_with_named_programs_are_kept() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().to_str().unwrap();
        for (folder, program) in
            [("tools", "editor"), ("db", "server"), ("db", "sh"), (".pyenv/shims", "python3")]
        {
            std::fs::create_dir_all(format!("{root}/{folder}")).unwrap();
            std::os::unix::fs::symlink("/bin/sh", format!("{root}/{folder}/{program}")).unwrap();
        }
        let manager = Path::new(root).join(".pyenv/bin/pyenv");
        std::fs::create_dir_all(manager.parent().unwrap()).unwrap();
        // This manager prints `which python3`, which is no path.
        std::os::unix::fs::symlink("/bin/echo", &manager).unwrap();
        let needed = |names: &[&str], path: &str| {
            let names = names.iter().map(ToString::to_string).collect();
            needed(&names, path.replace('~', root).as_ref()).replace(root, "~")
        };
        assert_eq!(needed(&["sh", "absent"], "~/tools:/bin:~/db"), "");
        assert_eq!(needed(&["server"], "~/tools:/bin:~/db"), "~/db");
        assert_eq!(needed(&["server", "sh"], "~/tools:/bin:~/db"), "/bin:~/db");
        assert_eq!(needed(&["sh"], "~/db:/bin"), "~/db");
        assert_eq!(needed(&["python3"], "~/.pyenv/shims"), "~/.pyenv/shims");
    }
}
