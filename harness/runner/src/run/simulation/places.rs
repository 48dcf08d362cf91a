//! Chooses the files that a simulation shows at fixed paths, so that a run is the same in every checkout.

use std::path::{Component, Path, PathBuf};

use platform::own_process::own_binary;
use tracer::FixedPlaces;

use crate::scenario::{Options, PATHS};

/// The folders with the libraries of the machine.
const LIBRARY_FOLDERS: [&str; 2] = ["/lib", "/usr/"];

/// The places of a run with this adapter file, which may be built in.
pub fn of(adapter_file: Option<&Path>) -> FixedPlaces {
    FixedPlaces {
        project: adapter_file.and_then(project),
        program: Some(own_binary())
            .filter(|path| !path.starts_with("/proc") && !has_own_libraries()),
    }
}

/// The folder of an adapter file, or the highest one that it names with `..`.
fn project(adapter_file: &Path) -> Option<PathBuf> {
    let text = String::from_utf8_lossy(&std::fs::read(adapter_file).ok()?).replace('\0', "");
    let folder = std::path::absolute(adapter_file).ok()?.parent()?.canonicalize().ok()?;
    let project = folder.ancestors().nth(levels_up(&text))?;
    project.parent().map(|_| project.to_owned())
}

/// The maximum number of `..` levels in any path in this text.
fn levels_up(text: &str) -> usize {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !"/._+-".contains(letter));
    let levels = |word: &str| {
        Path::new(word).components().filter(|part| *part == Component::ParentDir).count()
    };
    words.map(levels).max().unwrap_or(0)
}

/// Whether this program has libraries that it may find relative to its own path.
fn has_own_libraries() -> bool {
    libraries().iter().any(|file| !LIBRARY_FOLDERS.iter().any(|folder| file.starts_with(folder)))
}

/// The paths of the libraries that this program has loaded.
pub(super) fn libraries() -> Vec<String> {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let files = maps.lines().filter_map(|line| Some(&line[line.find('/')?..]));
    files.filter(|file| file.ends_with(".so") || file.contains(".so.")).map(str::to_owned).collect()
}

/// The path in a simulation for a path of the machine, which may lead through symbolic links.
pub(super) fn simulated_path(places: &FixedPlaces, path: &Path) -> PathBuf {
    let resolved = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    let forms = [Some(path.to_owned()), resolved(), path.canonicalize().ok()];
    let mut forms = forms.into_iter().flatten().filter(|_| path.is_absolute());
    forms
        .find_map(|form| Some(places.simulated_path(&form)).filter(|inside| *inside != form))
        .unwrap_or_else(|| path.to_owned())
}

/// Like `inside`, for a list of folders that are separated by colons.
pub(super) fn folders_inside(places: &FixedPlaces, folders: &str) -> String {
    let folders = folders.split(':').map(|folder| simulated_path(places, folder.as_ref()));
    folders.map(|folder| folder.display().to_string()).collect::<Vec<_>>().join(":")
}

/// Gives the options of a run the paths that their files have in the simulation.
pub(super) fn move_inside(places: &FixedPlaces, options: &mut Options) {
    for name in PATHS {
        if let Some(path) = options.get(name) {
            options.set(name, simulated_path(places, path.as_ref()).display().to_string());
        }
    }
    if let Some(folders) = options.get("search-path") {
        options.set("search-path", folders_inside(places, &folders));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_project_reaches_as_high_as_the_adapter_file_names() {
        assert_eq!(levels_up("start = ['{{ here }}/db', '0..5', 'wait...']"), 0);
        assert_eq!(levels_up("a = '../x'\nb = \"{{ here }}/../../target/db\""), 2);
    }
}
