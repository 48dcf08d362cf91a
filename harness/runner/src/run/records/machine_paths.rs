//! The file `paths.json` of a run or campaign: the folders of this machine and the constant settings that its
//! other files may name. An export replaces them, wherever and whenever it is made.

mod unrecorded;

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};

use report::files::WriteError;
use serde::{Deserialize, Serialize};

use super::own_files;

pub const FILE: &str = "paths.json";
/// The environment variable with a shell command that downloads a CI job's program and results.
pub const FETCH_COMMAND: &str = "BREAKWATER_FETCH_COMMAND";
/// The environment variable with the folder in which [`FETCH_COMMAND`] puts the content of `--out`.
pub const FETCHED_RESULTS: &str = "BREAKWATER_FETCHED_RESULTS";

/// Absolute paths, as text. A path that is not UTF-8 has the form in which Breakwater prints it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachinePaths {
    /// The working directories.
    pub working: BTreeSet<String>,
    /// The executables of Breakwater.
    pub executables: BTreeSet<String>,
    pub adapter_files: BTreeSet<String>,
    /// All other folders.
    pub folders: BTreeSet<String>,
    /// The folders of earlier campaigns, whose findings this campaign may quote.
    pub earlier: BTreeSet<String>,
    /// The settings of the adapter files that have a single value, as `NAME=VALUE`.
    pub settings: BTreeSet<String>,
    /// The commands and paths that a CI job has given for the readers of its results. They stay as they are.
    pub published: BTreeSet<String>,
}

impl MachinePaths {
    /// The paths that this process got from its environment and its command line.
    pub fn of_command() -> MachinePaths {
        let mut paths = MachinePaths::of_environment();
        env::args_os().skip(1).for_each(|word| paths.add_all(&word.to_string_lossy(), "=:"));
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        if variable(FETCH_COMMAND).is_some() {
            let names = [FETCH_COMMAND, FETCHED_RESULTS, record::program::VARIABLE];
            paths.published.extend(names.into_iter().filter_map(variable));
        }
        paths
    }

    /// The paths of this process, and those of the adapter files that it tests.
    pub fn of_campaign<'a>(adapter_files: impl IntoIterator<Item = &'a Path>) -> MachinePaths {
        let mut paths = MachinePaths::of_command();
        adapter_files.into_iter().for_each(|file| paths.add_adapter_file(file));
        paths
    }

    fn of_environment() -> MachinePaths {
        let mut paths = MachinePaths::default();
        paths.working.extend(env::current_dir().as_deref().map(text));
        let called = env::args_os().next().map(PathBuf::from).filter(|it| it.is_absolute());
        for executable in called.into_iter().chain([platform::own_process::own_binary()]) {
            paths.executables.insert(text(&executable));
            paths.add(&executable);
        }
        for name in ["HOME", "PWD", "PATH", "TMPDIR", "XDG_CACHE_HOME", "BREAKWATER_PROGRAMS"] {
            paths.add_all(&env::var_os(name).unwrap_or_default().to_string_lossy(), ":");
        }
        paths.folders.extend(images::cache_folder().as_deref().map(text));
        paths
    }

    /// The recorded paths of the run or campaign in `folder`.
    pub fn read(folder: &Path) -> MachinePaths {
        let recorded = std::fs::read(folder.join(FILE)).ok();
        let recorded = recorded.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        recorded.unwrap_or_else(|| unrecorded::read(folder))
    }

    /// Adds the paths to the record in `folder`.
    pub fn record(mut self, folder: &Path) -> Result<(), WriteError> {
        self.join(MachinePaths::read(folder));
        own_files::write_json(&folder.join(FILE), &self).map(drop)
    }

    pub fn join(&mut self, other: MachinePaths) {
        self.working.extend(other.working);
        self.executables.extend(other.executables);
        self.adapter_files.extend(other.adapter_files);
        self.folders.extend(other.folders);
        self.earlier.extend(other.earlier);
        self.settings.extend(other.settings);
        self.published.extend(other.published);
    }

    /// Adds the private texts of the earlier campaign in `folder`. The folders that this one has inherited are
    /// left out, so that the record does not grow with every night.
    pub fn inherit(&mut self, folder: &Path) {
        let MachinePaths { working, folders, settings, .. } = MachinePaths::read(folder);
        self.earlier.extend(working.into_iter().chain(folders));
        self.settings.extend(settings);
    }

    /// Adds a folder, or the folder of a file, also as it is spelt without symbolic links.
    pub fn add(&mut self, path: &Path) {
        for path in [std::path::absolute(path), path.canonicalize()].into_iter().flatten() {
            let folder = if path.is_file() { path.parent().unwrap_or(&path) } else { &path };
            self.folders.insert(text(&PathBuf::from_iter(folder)));
        }
    }

    /// Adds an adapter file, its constant settings, and each existing path that it names.
    fn add_adapter_file(&mut self, path: &Path) {
        self.add(if path.exists() { path } else { path.parent().unwrap_or(path) });
        self.adapter_files.extend(std::path::absolute(path).as_deref().map(text));
        self.settings.extend(systems::settings_in(path).constant);
        for string in systems::strings_in(path) {
            self.add_all(&string, "");
            self.add_all(&string, " \t\n\"'=:,;()");
        }
    }

    /// Adds the paths among the `options` of `run.json`.
    pub fn add_options(&mut self, options: &serde_json::Value) {
        let absolute = |name: &str| options[name].as_str().filter(|it| it.starts_with('/'));
        absolute("adapter").into_iter().for_each(|path| self.add_adapter_file(path.as_ref()));
        // The value of `--upgrade-to` may be an image instead.
        for name in ["programs", "upgrade_to", "search_path"] {
            absolute(name).iter().flat_map(|it| it.split(':')).for_each(|it| self.add(it.as_ref()));
        }
    }

    /// Adds each existing absolute path among the parts of `list`.
    fn add_all(&mut self, list: &str, separators: &str) {
        let parts = list.split(|sign| separators.contains(sign));
        // A short option may be joined to its value, as in `-I/opt/include`.
        let parts = parts
            .map(|it| Path::new(it.strip_prefix('-').and_then(|it| it.get(1..)).unwrap_or(it)));
        // An output may not exist yet.
        let existing = parts
            .filter(|it| it.is_absolute())
            .filter_map(|path| path.ancestors().find(|it| it.exists()));
        existing.for_each(|path| self.add(path));
    }
}

/// Records the paths of the run in the folder `run`, which has its `run.json`. `results` is its `--out`.
pub(in crate::run) fn record_run(run: &Path, results: &Path) -> Result<(), WriteError> {
    // The parent of a child process has recorded the results, and the paths on the user's command line.
    if report::file_record::exists(results) {
        return MachinePaths::of_environment().record(run);
    }
    let mut paths = MachinePaths::of_command();
    paths.add(results);
    paths.record(run)
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
