//! Host files that appear at the same path in every simulation, wherever they are on the host.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::places::is_of_host;

/// The project folder inside a simulation. The three folders above it link to the project's neighbours on the host, so
/// that a relative path which leaves the project still resolves.
pub(crate) const PROJECT: &str = "/mnt/home/user/src/project";
/// Number of folders above `PROJECT` that have links to the project's neighbours.
const LINKED_LEVELS: usize = 3;
/// The path of the first program inside a simulation.
pub(crate) const PROGRAM: &str = "/mnt/bin/harness";

/// The host paths of the project and the first program. A simulation shows the files at these paths too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FixedPlaces {
    /// The folder with the user's files, without symbolic links.
    pub project: Option<PathBuf>,
    /// The first program.
    pub program: Option<PathBuf>,
}

impl FixedPlaces {
    /// Translates an absolute host path to its path inside a simulation.
    pub fn simulated_path(&self, path: &Path) -> PathBuf {
        if self.program.as_deref() == Some(path) {
            return PROGRAM.into();
        }
        let below = self.project.as_ref().and_then(|project| path.strip_prefix(project).ok());
        below.map_or_else(|| path.to_owned(), |below| joined(PROJECT.as_ref(), below))
    }

    /// Translates a path inside a simulation to its host path.
    pub fn outside(&self, path: &Path) -> PathBuf {
        let program = self.program.clone().filter(|_| path == Path::new(PROGRAM));
        let mut folders =
            self.project.iter().flat_map(|project| project.ancestors()).zip(project_folders());
        let of_project =
            folders.find_map(|(real, fixed)| Some(joined(real, path.strip_prefix(fixed).ok()?)));
        program.or(of_project).unwrap_or_else(|| path.to_owned())
    }
}

/// [`PROJECT`], and the folders above it that have links.
pub(crate) fn project_folders() -> impl Iterator<Item = &'static Path> {
    Path::new(PROJECT).ancestors().take(1 + LINKED_LEVELS)
}

/// Appends a relative path, which may be empty.
pub(crate) fn joined(folder: &Path, below: &Path) -> PathBuf {
    folder.components().chain(below.components()).collect()
}

/// Whether a path inside a simulation leads to a host file.
pub(crate) fn is_input(path: &Path) -> bool {
    let is_neighbour = || {
        project_folders().last().is_some_and(|top| path.starts_with(top))
            && !Path::new(PROJECT).starts_with(path)
    };
    is_of_host(path) || is_of_project(path) || path == Path::new(PROGRAM) || is_neighbour()
}

pub(crate) fn is_of_project(path: &Path) -> bool {
    path.starts_with(PROJECT)
}

/// Whether the path holds Python bytecode of the project's own sources. A simulation hides it, because one checkout has
/// it and another does not. Installed packages keep theirs.
pub(crate) fn is_own_bytecode(path: &Path) -> bool {
    let is_installation = |name: &str| name == "site-packages" || name.starts_with("python3.");
    let mut names = path.iter().filter_map(|name| name.to_str());
    is_of_project(path)
        && names.find(|name| *name == "__pycache__" || is_installation(name)) == Some("__pycache__")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_into_a_world_and_out_again() {
        let places =
            FixedPlaces { project: Some("/ci/db".into()), program: Some("/ci/db/tool".into()) };
        for (outside, inside) in [
            ("/ci/db", PROJECT.to_owned()),
            ("/ci/db/tests/a.toml", format!("{PROJECT}/tests/a.toml")),
            ("/ci/db/tool", PROGRAM.to_owned()),
            ("/ci/db2/server", "/ci/db2/server".to_owned()),
        ] {
            assert_eq!(places.simulated_path(outside.as_ref()), Path::new(&inside));
            assert_eq!(places.outside(inside.as_ref()), Path::new(outside));
        }
    }

    #[test]
    fn only_the_bytecode_of_the_project_itself_is_hidden() {
        let is_hidden = |path: &str| is_own_bytecode(&Path::new(PROJECT).join(path));
        assert!(is_hidden("__pycache__") && is_hidden("db/__pycache__/log.pyc"));
        assert!(!is_hidden("db/log.py") && !is_hidden("env/lib/python3.11/__pycache__/os.pyc"));
        assert!(!is_hidden("/usr/share/tool/__pycache__"));
    }
}
