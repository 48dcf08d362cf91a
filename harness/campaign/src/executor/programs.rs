//! The digest by which a result names the programs that it has tested.
//!
//! Only runs with equal digests are continued or merged into one verdict. The digest depends on the contents of
//! files and not on their paths, so two checkouts of one build have the same digest.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use runner::run::prepare::store_program;
use runner::run::prepare::subject::Subject;
use runner::run::records::own_files;
use serde::{Deserialize, Serialize};
use systems::ProgramFiles;
use systems::seed::stream_seed;
use tracer::Fingerprint;

/// Identifies the executables, scripts, images and adapter files of a campaign. It detects edits, and is no defence
/// against forgery. It is short because it is published, and the files may hold secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ProgramDigest(pub(crate) u32);

/// The programs of one or more systems, as they were when they were read.
#[derive(Debug, Default)]
pub(crate) struct Programs {
    /// The hash of each file.
    files: BTreeMap<PathBuf, String>,
    /// The built-in adapter files, and the digests of images.
    texts: BTreeSet<String>,
    /// The paths from which nodes start.
    of_nodes: BTreeSet<PathBuf>,
}

impl Programs {
    /// Adds the programs of `subject`, in the version of the option `--programs`.
    pub(crate) fn add(&mut self, subject: &Subject, version: Option<&Path>) {
        let adapter = &subject.adapter_file;
        let mut found = adapter.program_files(version, &|it| it.join(own_files::RECORD).exists());
        if let Some(store) = version.and_then(|it| store_program::other_build(adapter, it)) {
            found.of_nodes = [store.canonicalize().unwrap_or(store)].into();
            found.all.clone_from(&found.of_nodes);
        }
        found.all.extend(subject.adapter.iter().flat_map(|file| file.canonicalize()));
        found.all.retain(|file| !self.files.contains_key(file));
        self.files.extend(Fingerprint::content_hashes(found.all));
        self.of_nodes.extend(found.of_nodes);
        let built_in = systems::adapter_file_text(subject.name()).filter(|_| adapter.is_built_in());
        self.texts.extend(built_in.map(str::to_owned));
        // The runs report an image that cannot be read.
        self.texts.extend(adapter.images().iter().flatten().map(|it| it.digest().to_owned()));
    }

    /// The programs of a run of `subject` with the options `--programs` and `--upgrade-to`.
    pub(crate) fn of(subject: &Subject, first: Option<&Path>, upgrade: Option<&Path>) -> Programs {
        let mut programs = Programs::default();
        programs.add(subject, first);
        upgrade.into_iter().for_each(|newer| programs.add(subject, Some(newer)));
        programs
    }

    pub(crate) fn digest(&self) -> ProgramDigest {
        let mut parts = Vec::from_iter(self.files.values().chain(&self.texts));
        parts.sort();
        let hash = parts.into_iter().fold(0, |hash, part| stream_seed(hash, part));
        ProgramDigest((hash ^ hash >> 32) as u32)
    }

    /// Whether the nodes of both start from the very same files, and not only from equal ones.
    pub(crate) fn has_nodes_of(&self, other: &Programs) -> bool {
        let files = |it: &Programs| {
            let is_of_nodes =
                |file: &&PathBuf| file.ancestors().any(|path| it.of_nodes.contains(path));
            Vec::from_iter(it.files.keys().filter(is_of_nodes).cloned())
        };
        files(self) == files(other)
    }

    /// The names of the executables, scripts and files of settings that have changed since they were read.
    pub(crate) fn changed_code(&self) -> BTreeSet<String> {
        let code = self.files.keys().filter(|it| ProgramFiles::is_code(it));
        let now = Fingerprint::content_hashes(code.cloned());
        let changed = now.iter().filter(|(file, hash)| self.files[*file] != **hash);
        changed.filter_map(|(file, _)| Some(file.file_name()?.display().to_string())).collect()
    }
}

impl fmt::Display for ProgramDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:08x}", self.0)
    }
}

impl From<ProgramDigest> for String {
    fn from(digest: ProgramDigest) -> String {
        digest.to_string()
    }
}

impl TryFrom<String> for ProgramDigest {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<ProgramDigest, Self::Error> {
        u32::from_str_radix(&text, 16).map(ProgramDigest)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const ADAPTER: &str = r#"
        format = 2
        workloads = ["register"]
        settings.engine.values = ["a", "b"]
        node.start = ["sh", "-c", "exec {{ here }}/bin/{{ settings.engine }}", "{{ here }}/conf/{{ node }} main.py"]
        client.run = ["sh", "client.sh"]
    "#;
    const USED: [&str; 8] = [
        "bin/a",
        "bin/b",
        "main.py",
        "lib/module.py",
        "client.sh",
        "adapter.toml",
        "js/client.js",
        "js/pool.js",
    ];
    const UNUSED: [&str; 4] = ["notes.txt", "bin/c", ".git/hook.py", "results/1/copy.py"];

    fn project() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let record = format!("results/1/{}", own_files::RECORD);
        for name in USED.into_iter().chain(UNUSED).chain([record.as_str()]) {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, if name == "adapter.toml" { ADAPTER } else { name }).unwrap();
        }
        fs::write(folder.path().join("client.sh"), "exec node $(dirname $0)/js/client.js").unwrap();
        folder
    }

    fn read(project: &Path) -> Programs {
        let subject = Subject::from_file(&project.join("adapter.toml"), &project.join("results"));
        Programs::of(&subject.unwrap(), None, None)
    }

    fn edit(file: &Path) {
        fs::write(file, fs::read_to_string(file).unwrap() + "\n# edited").unwrap();
    }

    #[test]
    fn the_digest_changes_with_each_file_that_runs_use_and_with_no_other() {
        let folder = project();
        for name in USED.into_iter().chain(UNUSED) {
            let before = read(folder.path()).digest();
            edit(&folder.path().join(name));
            assert_eq!(read(folder.path()).digest() != before, USED.contains(&name), "{name}");
        }
    }

    #[test]
    fn the_digest_follows_modules_links_and_neighbours() {
        let folder = tempfile::tempdir().unwrap();
        let adapter = r#"format = 2
            workloads = ["register"]
            node.start = ["sh", "-m", "srv.main"]
            node.env.LIBRARY = "{{ here }}/../library"
            node.restart = ["sh", "restart.sh"]
            client.run = ["sh", "{{ here }}/../clients/client.js"]"#;
        let files = [
            ("test/adapter.toml", adapter),
            ("test/srv/main.py", "import log"),
            ("test/srv/log.py", "open('tuning.json')"),
            ("test/srv/tuning.json", "{}"),
            ("test/restart.sh", "# See ci.log\ncd $(dirname $0)/../src; exec python3 -m repair"),
            ("src/repair.py", "pass"),
            ("linked/wal.py", "pass"),
            ("library/data.bin", "1"),
            ("clients/client.js", "require('./wire')"),
            ("clients/wire/index.js", "require('../codec')"),
            ("clients/codec/index.js", "3"),
            ("clients/pool.js", "2"),
        ];
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let project = folder.path().join("test");
        std::os::unix::fs::symlink("../../linked", project.join("srv/wal")).unwrap();
        std::os::unix::fs::symlink("..", project.join("srv/up")).unwrap();
        for (name, _) in files {
            let before = read(&project).digest();
            edit(&folder.path().join(name));
            assert_ne!(read(&project).digest(), before, "{name}");
        }
        let before = read(&project).digest();
        fs::write(project.join("ci.log"), "only a comment names it").unwrap();
        assert_eq!(read(&project).digest(), before);
    }

    #[test]
    fn two_checkouts_have_one_digest_but_their_own_nodes() {
        let folders = [project(), project()];
        let [one, again, other] = [0, 0, 1].map(|it| read(folders[it].path()));
        assert_eq!(one.digest(), other.digest());
        assert!(one.has_nodes_of(&again) && !one.has_nodes_of(&other));
    }

    #[test]
    fn a_rebuilt_executable_and_an_edited_script_are_named() {
        let folder = project();
        let server = folder.path().join("bin/a");
        fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).unwrap();
        let programs = read(folder.path());
        assert!(programs.changed_code().is_empty());
        for name in ["bin/a", "bin/b", "lib/module.py"] {
            edit(&folder.path().join(name));
        }
        assert_eq!(programs.changed_code(), ["a", "module.py"].map(str::to_owned).into());
    }
}
