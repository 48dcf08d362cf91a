//! The files that make up the programs of a system: what its commands run and name.
//!
//! A file too many only makes a command start anew, and a file too few lets old runs count for a new program. So
//! the rules here are wide.

use std::collections::{BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::Adapter;
use super::program_names::{without_code, words};
use super::scope::Scope;
use super::sections::Argument;
use crate::{Settings, installed};

/// Maximum number of entries that are looked at below one folder.
const ENTRIES_MAX: usize = 20_000;
/// Maximum number of files that are searched for the names of further files, and their maximum size.
const SCRIPTS_MAX: usize = 200;
const SCRIPT_BYTES_MAX: u64 = 256 << 10;
/// Maximum number of folders that one script may enter.
const FOLDERS_MAX: usize = 8;
/// The extensions of the files that interpreters run.
const SOURCE_EXTENSIONS: [&str; 13] =
    ["cjs", "class", "exs", "jar", "js", "lua", "mjs", "php", "pl", "py", "rb", "sh", "ts"];
/// The extensions of files of settings.
const SETTINGS_EXTENSIONS: [&str; 9] =
    ["cfg", "conf", "env", "ini", "json", "properties", "toml", "yaml", "yml"];
/// The folders of the distribution's tools. Such a tool counts only where a command begins with it, because the
/// machines of one CI system differ in them.
const OF_DISTRIBUTION: [&str; 4] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin"];

/// The files of a system's programs, as paths without links.
#[derive(Debug, Default)]
pub struct ProgramFiles {
    pub all: BTreeSet<PathBuf>,
    /// Those that the commands for starting a node name.
    pub of_nodes: BTreeSet<PathBuf>,
}

impl ProgramFiles {
    /// Whether `file` is code or settings, which no run writes. A command may also name a file that its runs do write.
    pub fn is_code(file: &Path) -> bool {
        let extension = file.extension().and_then(OsStr::to_str);
        extension.is_some_and(|it| SOURCE_EXTENSIONS.contains(&it))
            || is_settings(file)
            || platform::find_program(file.as_os_str()).is_ok()
    }
}

impl Adapter {
    /// The files that runs of this system use, with `programs` as the folder of `--programs`. Folders for which
    /// `is_output` holds are left out.
    pub fn program_files(
        &self,
        programs: Option<&Path>,
        is_output: &dyn Fn(&Path) -> bool,
    ) -> ProgramFiles {
        let scope = Scope::new(self).with_programs(programs).of_run(&self.sample_options());
        let finder = Finder { adapter: self, scope, programs };
        let (mut of_nodes, mut named) = (BTreeSet::new(), BTreeSet::new());
        for service in self.declared_services() {
            let node = &service.section;
            for command in [&node.start, &node.restart, &node.join] {
                of_nodes.extend(finder.program(command).filter(|_| node.image.is_none()));
                of_nodes.extend(templates(command).into_iter().flat_map(|it| finder.paths(it)));
            }
            let copies = node.mounts.iter().flat_map(|mount| &mount.copy);
            of_nodes.extend(copies.flat_map(|source| self.here.join(source).canonicalize()));
            named.extend(node.env.values().flat_map(|value| finder.paths(&value.text)));
        }
        if !self.has_node_image() {
            of_nodes.extend(finder.program(&self.version.command));
            of_nodes.extend(self.version.needs.chunks(1).flat_map(|it| finder.program(it)));
        }
        named.extend(finder.program(&self.client.run).filter(|_| self.client.image.is_none()));
        let of_client = self.client.env.values().map(|value| &value.text);
        named.extend(
            self.facts.command_words.iter().chain(of_client).flat_map(|it| finder.paths(it)),
        );
        named.extend(self.compose.iter().flat_map(|file| finder.paths(file)));
        if !self.is_built_in() {
            let called = self.program_names().into_iter().filter_map(|name| finder.on_path(&name));
            let is_own =
                |path: &PathBuf| !OF_DISTRIBUTION.map(Path::new).map(Some).contains(&path.parent());
            named.extend(called.filter(is_own).flat_map(|path| path.canonicalize()));
        }
        named.extend(of_nodes.iter().cloned());
        self.add_files_that_scripts_name(&mut named);
        let mut all = self.with_modules(named, is_output);
        // A module may name a file of settings too.
        self.add_files_that_scripts_name(&mut all);
        // The files of the kernel have no size.
        all.retain(|path| path.metadata().is_ok_and(|it| it.is_file() && it.len() > 0));
        ProgramFiles { all, of_nodes }
    }

    /// Adds the files that the scripts among `named` name, relative to themselves or to the project, such as the program
    /// that a start script runs, or a file of settings.
    fn add_files_that_scripts_name(&self, named: &mut BTreeSet<PathBuf>) {
        let mut open = VecDeque::from_iter(named.iter().cloned());
        for _ in 0..SCRIPTS_MAX {
            let Some(script) = open.pop_front() else { return };
            let Some((text, folder)) = script_text(&script).zip(script.parent()) else { continue };
            // `$(dirname $0)/server.py` has the word `/server.py`.
            let names = names_in_script(&text);
            // A script may enter a folder that it names, such as `$(dirname $0)/../src`.
            let entered = names
                .iter()
                .flat_map(|name| folder.join(name.trim_start_matches('/')).canonicalize());
            let around = folder.parent().filter(|it| it.parent().is_some()).unwrap_or(folder);
            let entered = entered
                .filter(|it| it.starts_with(around) && !folder.starts_with(it) && it.is_dir());
            let bases = BTreeSet::from_iter(
                entered.take(FOLDERS_MAX).chain([folder.to_owned(), self.here.clone()]),
            );
            let paths = names
                .iter()
                .flat_map(|name| bases.iter().map(|base| base.join(name.trim_start_matches('/'))));
            let files = paths.filter(|path| path.is_file()).flat_map(|path| path.canonicalize());
            open.extend(files.filter(|file| named.insert(file.clone())));
        }
    }

    /// The files among `named`, and for those in the project, the files that they may load: all below a named
    /// folder, and all with the extension of a named file that lie beside it or further down. A script outside of the
    /// project only brings those beside it, and those in the folders beside it that those name.
    fn with_modules(
        &self,
        named: BTreeSet<PathBuf>,
        is_output: &dyn Fn(&Path) -> bool,
    ) -> BTreeSet<PathBuf> {
        let project = self.here.canonicalize().ok();
        let mut folders: BTreeSet<(&Path, Option<&OsStr>)> = BTreeSet::new();
        let is_inside = |path: &&PathBuf| {
            project.as_ref().is_some_and(|project| path.starts_with(project) && *path != project)
        };
        // An adapter file in `tests/` may name `../src`.
        let is_folder_nearby = |path: &&PathBuf| {
            let parent =
                project.as_ref().and_then(|it| it.parent()).filter(|it| it.parent().is_some());
            path.is_dir()
                && parent.is_some_and(|parent| path.starts_with(parent))
                && project.as_ref().is_some_and(|project| !project.starts_with(path))
        };
        for path in named.iter().filter(|path| is_inside(path) || is_folder_nearby(path)) {
            match path.parent().zip(path.extension()) {
                _ if path.is_dir() => folders.insert((path, None)),
                Some((folder, extension)) if !is_settings(path) => {
                    folders.insert((folder, Some(extension)))
                }
                _ => continue,
            };
        }
        let below = folders.into_iter().flat_map(|(folder, extension)| {
            let files = files_below(folder, is_output).into_iter();
            files.filter(move |file| extension.is_none_or(|it| file.extension() == Some(it)))
        });
        let outside = named
            .iter()
            .filter(|path| !is_inside(path) && !is_settings(path) && script_text(path).is_some());
        let beside = outside.flat_map(|script| neighbours(script, is_output));
        below.chain(beside).chain(named.iter().cloned()).collect()
    }
}

/// The files with the extension of `script` that lie beside it, or below a folder there that one of them names, as in
/// `import store.core`.
fn neighbours(script: &Path, is_output: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    let Some((folder, extension)) = script.parent().zip(script.extension()) else {
        return Vec::new();
    };
    let entries = folder.read_dir().into_iter().flatten().flatten().take(ENTRIES_MAX);
    let (mut folders, mut files): (Vec<_>, Vec<_>) =
        entries.map(|it| it.path()).partition(|it| it.is_dir());
    files.retain(|file| file.extension() == Some(extension));
    files.sort();
    for position in 0..SCRIPTS_MAX {
        let Some(file) = files.get(position) else { break };
        let names = names_in_script(&script_text(file).unwrap_or_default());
        let parts =
            BTreeSet::from_iter(names.iter().flat_map(|it| it.split(['.', '/'])).map(OsStr::new));
        let named =
            folders.extract_if(.., |it| it.file_name().is_some_and(|name| parts.contains(name)));
        let below = BTreeSet::from_iter(named.flat_map(|it| files_below(&it, is_output)));
        files.extend(below.into_iter().filter(|file| file.extension() == Some(extension)));
    }
    files
}

/// Such a file names the files that it includes, so its neighbours need not count.
fn is_settings(file: &Path) -> bool {
    file.extension().and_then(OsStr::to_str).is_some_and(|it| SETTINGS_EXTENSIONS.contains(&it))
}

/// The text of a small file of the user. The tools and settings of the machine are no such files.
fn script_text(path: &Path) -> Option<String> {
    let is_of_machine = ["/usr", "/etc", "/bin", "/sbin"].iter().any(|it| path.starts_with(it));
    let is_small =
        path.metadata().is_ok_and(|it| it.is_file() && (1..=SCRIPT_BYTES_MAX).contains(&it.len()));
    (is_small && !is_of_machine).then(|| std::fs::read_to_string(path).ok())?
}

/// The words of a script outside of lines of comment, and the files of the modules that it runs with `-m`.
fn names_in_script(text: &str) -> BTreeSet<String> {
    let is_comment = |line: &str| line.starts_with("# ") || line.starts_with("// ");
    let code = || text.lines().map(str::trim_start).filter(|line| !is_comment(line));
    let modules =
        code().filter_map(|line| line.split_whitespace().skip_while(|word| *word != "-m").nth(1));
    code().flat_map(words).chain(modules.flat_map(files_of_module)).collect()
}

/// The files that `python -m srv.main` or `java srv.Main` may mean.
fn files_of_module(name: &str) -> Vec<String> {
    let module = name.replace('.', "/");
    let files = SOURCE_EXTENSIONS.map(|it| format!("{module}.{it}"));
    files.into_iter().chain([format!("{module}/__main__.py")]).collect()
}

struct Finder<'a> {
    adapter: &'a Adapter,
    scope: Scope<'a>,
    programs: Option<&'a Path>,
}

impl Finder<'_> {
    /// The texts that a template gives with each value of a setting. If it needs a running node, its fixed parts.
    fn texts(&self, template: &str) -> Vec<String> {
        let declared = self.adapter.settings();
        let varied =
            declared.iter().filter(|_| template.contains("settings")).flat_map(|setting| {
                setting.values.iter().map(|value| format!("{}={value}", setting.name))
            });
        let scopes = varied
            .flat_map(|text| Settings::parse(&text, declared))
            .map(|settings| self.scope.clone().with_settings(&settings));
        let rendered = scopes.chain([self.scope.clone()]).flat_map(|it| it.text("", template));
        let texts = Vec::from_iter(rendered);
        if texts.is_empty() { vec![without_code(template).replace(" /", " ")] } else { texts }
    }

    /// The executables with which `command` may begin.
    fn program(&self, command: &[Argument]) -> impl Iterator<Item = PathBuf> {
        let first = templates(command).into_iter().take(1).flat_map(|it| self.texts(it));
        first.filter_map(|name| self.on_path(&name)?.canonicalize().ok())
    }

    fn on_path(&self, name: &str) -> Option<PathBuf> {
        let given = self.programs.and_then(|folder| installed::program_in(folder, name));
        given.or_else(|| platform::find_program(installed::locate(name).as_os_str()).ok())
    }

    /// The files and folders that a template names, as a whole or in one of its words.
    fn paths(&self, template: &str) -> Vec<PathBuf> {
        let names =
            self.texts(template).into_iter().flat_map(|it| words(&it).into_iter().chain([it]));
        let existing = |name: String| {
            let beside = self.adapter.here.join(&name);
            // Format 1 has paths relative to the working directory.
            let in_working_folder = Path::new(&name).is_file() && !self.adapter.is_built_in();
            match beside.is_absolute() && beside.exists() {
                true => beside.canonicalize().ok(),
                false => Path::new(&name).canonicalize().ok().filter(|_| in_working_folder),
            }
        };
        let with_modules = |name: String| {
            let files =
                if self.adapter.is_built_in() { Vec::new() } else { files_of_module(&name) };
            files.into_iter().chain([name])
        };
        names.filter(|name| !name.is_empty()).flat_map(with_modules).filter_map(existing).collect()
    }
}

/// The words of a command, under all conditions.
fn templates(command: &[Argument]) -> Vec<&str> {
    let words = command.iter().flat_map(|argument| match argument {
        Argument::One(text) | Argument::Literal(text) => vec![text.as_str()],
        Argument::Group(group) => templates(&group.args),
    });
    words.collect()
}

/// The files below `folder`, the nearest first, without hidden folders and caches such as `__pycache__`.
fn files_below(folder: &Path, is_output: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    let (mut files, mut open, mut left) =
        (Vec::new(), VecDeque::from([folder.to_owned()]), ENTRIES_MAX);
    // A link may lead to a folder that was seen, or to one that contains the project.
    let start = folder.canonicalize().unwrap_or_default();
    let mut seen = BTreeSet::new();
    let mut is_new = |path: &Path| {
        path.canonicalize().is_ok_and(|it| !start.starts_with(&it) && seen.insert(it))
    };
    while let Some(folder) = open.pop_front().filter(|_| left > 0) {
        let entries = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        for path in BTreeSet::from_iter(entries).into_iter().take(left) {
            left -= 1;
            let name = path.file_name().unwrap_or_default().as_encoded_bytes();
            let is_hidden = name.starts_with(b".") || name.starts_with(b"__");
            if !path.is_dir() {
                files.push(path);
            } else if !is_hidden && !is_output(&path) && is_new(&path) {
                open.push_back(path);
            }
        }
    }
    files
}
