//! Finds the entries of the machine's /tmp and /dev/shm that the start of a node names: in its
//! command, its environment, the files in its folder, and the scripts and links that these lead to.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::FileTypeExt;
use std::path::{Component, Path, PathBuf};

use super::{SHM, TMP, node_folder, own_tmp};
use crate::{NodeCommand, find_program};

/// Folders whose files name nothing temporary that a node needs, except for those in /usr/local.
const OF_THE_SYSTEM: [&str; 8] =
    ["/bin", "/dev", "/lib", "/lib64", "/proc", "/sbin", "/sys", "/usr"];
/// Maximum number of files that are read for one start, and (below) of bytes that are read from each.
const FILES_MAX: usize = 200;
const BYTES_MAX: u64 = 64 << 10;
/// Maximum number of files and folders that are examined in the folder of a node.
const OF_A_NODE_MAX: usize = 64;
/// Maximum number of symbolic links in one path, and (below) of bytes in a name, as in Linux.
const LINKS_MAX: usize = 40;
const NAME_MAX: usize = 255;

/// The entries that have been named. Each path is looked at once, so a file that appears on the
/// machine during the run changes nothing for a node that is started again.
#[derive(Debug, Default)]
pub(super) struct NamedEntries {
    /// The working directory of the nodes, and the folders on their PATH beside those of the system.
    here: PathBuf,
    search_path: Vec<PathBuf>,
    entries: BTreeSet<PathBuf>,
    seen: BTreeSet<PathBuf>,
    unread: Vec<PathBuf>,
}

impl NamedEntries {
    pub(super) fn new(environment: &[(OsString, OsString)], here: PathBuf) -> NamedEntries {
        let paths = environment.iter().filter(|(name, _)| name == "PATH");
        let folders = paths.flat_map(|(_, value)| env::split_paths(value));
        let search_path =
            Vec::from_iter(folders.filter(|folder| folder.is_absolute() && !is_of_system(folder)));
        let mut named = NamedEntries::default();
        for folder in search_path.iter().chain([&here]) {
            named.follow(folder);
        }
        // A node gets another value of that one.
        for (_, value) in environment.iter().filter(|(name, _)| name != "TMPDIR") {
            named.add_mentioned(&value.to_string_lossy());
        }
        NamedEntries { here, search_path, unread: Vec::new(), ..named }
    }

    /// The names of the named entries in the folder `place`.
    pub(super) fn names_in(&self, place: &str) -> Vec<OsString> {
        let names = self.entries.iter().filter_map(|entry| entry.strip_prefix(place).ok());
        names.map(|name| name.as_os_str().to_owned()).collect()
    }

    pub(super) fn add(&mut self, command: &NodeCommand) {
        let here = self.here.clone();
        self.follow(&here.join(&command.log));
        if let Some(program) = command.argv.first().and_then(|name| find_program(name).ok()) {
            self.visit(here.join(program));
        }
        for argument in &command.argv {
            // A path may have spaces.
            self.visit(here.join(argument));
            self.add_script(&argument.to_string_lossy(), &here);
        }
        self.add_node_folder(&here.join(&command.log));
        for _ in 0..FILES_MAX {
            let Some(file) = self.unread.pop() else { break };
            self.add_file(&file);
        }
    }

    /// Scans the folder of a node. Before the first start, it has only the files that were written for the node.
    fn add_node_folder(&mut self, log: &Path) {
        let folder = node_folder(log).filter(|_| !log.exists());
        let mut folders = Vec::from_iter(folder.map(Path::to_owned));
        let mut left = OF_A_NODE_MAX;
        while let Some(folder) = folders.pop() {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            let paths = BTreeSet::from_iter(entries.map(|entry| entry.path()));
            for path in paths.into_iter().take(left) {
                left -= 1;
                if path.is_dir() {
                    folders.push(path);
                } else if !path.starts_with(own_tmp(log)) {
                    self.visit(path);
                }
            }
        }
    }

    fn add_file(&mut self, file: &Path) {
        let mut bytes = Vec::new();
        // The node reports a file that cannot be read.
        let _ = File::open(file).map(|opened| opened.take(BYTES_MAX).read_to_end(&mut bytes));
        if bytes.contains(&0) {
            return;
        }
        let text = String::from_utf8_lossy(&bytes);
        let folder = file.parent().unwrap_or(file);
        if is_place(folder) {
            // Its neighbours, also those that it imports without their extension.
            for word in words(&text).flat_map(|word| word.split('/')) {
                self.visit(folder.join(word));
                self.visit(folder.join(word).with_extension(file.extension().unwrap_or_default()));
            }
        }
        self.add_mentioned(&text);
        let interpreter = text.lines().next().and_then(|line| line.strip_prefix("#!"));
        let interpreter = interpreter.unwrap_or_default();
        self.add_script(interpreter, folder);
        if file.extension().is_some_and(|extension| extension == "sh")
            || words(interpreter).any(|word| word.ends_with("sh"))
        {
            for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
                self.add_script(line, folder);
            }
        }
    }

    /// Scans a script, and tries each word as a path, as a program on the PATH, and as a file in `folder`.
    fn add_script(&mut self, text: &str, folder: &Path) {
        self.add_mentioned(text);
        let mut folders = self.search_path.clone();
        folders.push(folder.to_owned());
        folders.extend(words(text).map(PathBuf::from).filter(|word| is_place(word)));
        for word in words(text) {
            if word.starts_with('/') {
                self.visit(word.into());
                // As in `$(dirname $0)/server`.
                self.visit(folder.join(word.trim_start_matches('/')));
            } else {
                folders.iter().for_each(|folder| self.visit(folder.join(word)));
            }
        }
    }

    fn add_mentioned(&mut self, text: &str) {
        for path in [TMP, SHM].into_iter().flat_map(|place| mentioned(text, place)) {
            if self.seen.insert(path.into()) {
                self.add_found(path.as_ref());
            }
        }
    }

    fn visit(&mut self, path: PathBuf) {
        if !is_of_system(&path) && self.seen.insert(path.clone()) {
            self.add_found(&path);
        }
    }

    fn add_found(&mut self, path: &Path) {
        let Ok(found) = path.metadata() else { return };
        self.follow(path);
        if found.is_file() {
            self.unread.push(path.to_owned());
        }
    }

    /// Notes the entries on the way to a path.
    fn follow(&mut self, path: &Path) {
        let mut path = path.to_owned();
        for _ in 0..LINKS_MAX {
            self.note(&path);
            let Some(next) = behind_link(&path) else { break };
            path = next;
        }
        if path.components().any(|part| part == Component::ParentDir) {
            self.note(&path.canonicalize().unwrap_or_default());
        }
    }

    /// Records an entry. A socket is left out, because a server could not replace a stale one.
    fn note(&mut self, path: &Path) {
        let entry = path.ancestors().find(|step| step.parent().is_some_and(is_place));
        let entry = entry.filter(|entry| entry.file_name().is_some());
        if let Some(entry) = entry
            && entry.metadata().is_ok_and(|found| !found.file_type().is_socket())
        {
            self.entries.insert(entry.components().collect());
        }
    }
}

fn is_place(folder: &Path) -> bool {
    [TMP, SHM].map(Path::new).contains(&folder)
}

fn is_of_system(path: &Path) -> bool {
    let is_in = |folders: &[&str]| folders.iter().any(|folder| path.starts_with(folder));
    is_in(&OF_THE_SYSTEM) && !is_in(&["/usr/local", SHM])
}

/// The same path with its first symbolic link replaced by the target; none if it has no link.
fn behind_link(path: &Path) -> Option<PathBuf> {
    let steps = Vec::from_iter(path.ancestors());
    steps.into_iter().rev().find_map(|step| {
        let target = step.parent()?.join(step.read_link().ok()?);
        Some(target.iter().chain(path.strip_prefix(step).ok()?).collect())
    })
}

fn is_of_path(letter: char) -> bool {
    letter.is_alphanumeric() || "/._+-".contains(letter)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter| !is_of_path(letter));
    words.filter(|word| word.contains(char::is_alphanumeric) && !word.starts_with('-'))
}

/// The paths in `place` that a text may mean. A name may contain any character, so each character that is unusual in
/// paths gives another possible end.
fn mentioned<'a>(text: &'a str, place: &str) -> Vec<&'a str> {
    let mut paths = Vec::new();
    for (start, prefix) in text.match_indices(&format!("{place}/")) {
        let before = text[..start].rsplit(|letter| !is_of_path(letter)).next().unwrap_or_default();
        if before.trim_end_matches('/').contains('/') {
            continue;
        }
        let line = text[start..].lines().next().unwrap_or_default();
        let name_end = line[prefix.len()..].find('/').map(|length| prefix.len() + length);
        let ends = line.match_indices(|letter| !is_of_path(letter)).map(|(end, _)| end);
        let ends = BTreeSet::from_iter(ends.chain(name_end).chain([line.len()]));
        let word_end = name_end.and_then(|name_end| ends.range(name_end + 1..).next().copied());
        let last = word_end.or(name_end).unwrap_or(prefix.len() + NAME_MAX);
        paths.extend(
            ends.range(..=last).filter(|&&end| end > prefix.len()).map(|&end| &line[..end]),
        );
    }
    paths
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_path_is_found_within_other_text() {
        let found = |text| mentioned(text, TMP);
        assert_eq!(found("--data=/tmp/a/b,c"), ["/tmp/a", "/tmp/a/b"]);
        assert_eq!(found("'/tmp/my db/x'"), ["/tmp/my", "/tmp/my db", "/tmp/my db/x"]);
        assert_eq!(found("--in=/tmp/my db"), ["/tmp/my", "/tmp/my db"]);
        assert_eq!(found("-I/tmp/a\nfile:///tmp/b"), ["/tmp/a", "/tmp/b"]);
        assert_eq!(found("/var/tmp/a /tmp/"), [""; 0]);
    }

    #[test]
    fn scripts_links_and_settings_lead_to_entries() {
        let folders = [(); 5].map(|()| tempfile::tempdir_in(TMP).unwrap());
        let [of_script, of_link, of_settings, of_run, unnamed] =
            folders.each_ref().map(|folder| folder.path());
        let write = |path: PathBuf, text: &str| fs::write(path, text).unwrap();
        write(of_script.join("start.sh"), "exec $(dirname $0)/server\n");
        write(of_link.join("server"), "");
        symlink(of_link.join("server"), of_script.join("server")).unwrap();
        write(of_run.join("conf"), &format!("keys = \"{}/keys\"\n", of_settings.display()));
        let argv = vec!["sh".into(), of_script.join("start.sh").into()];
        let mut named = NamedEntries::new(&[], "/".into());
        named.add(&NodeCommand { argv, log: of_run.join("log") });
        for folder in [of_script, of_link, of_settings, of_run] {
            assert!(named.entries.contains(folder), "{folder:?} in {:?}", named.entries);
        }
        assert!(!named.entries.contains(unnamed));
    }
}
