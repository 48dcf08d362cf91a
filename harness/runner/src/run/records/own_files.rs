//! The record of the files that Breakwater has written into a folder of results. Users keep notes and
//! copies among those files, so Breakwater deletes and exports only what a record lists.
//!
//! ```text
//! CAMPAIGN/breakwater-files.jsonl                "hunt.json", "findings/1.md", "runs/0001-set-7"
//! CAMPAIGN/runs/0001-set-7/breakwater-files.jsonl    "stdout.txt", "set-kill/20270104T021700Z-7"
//! …/20270104T021700Z-7/breakwater-files.jsonl            "history.jsonl", "nodes/n1/data"
//! ```
//!
//! A path is recorded before its file is written, so a kill leaves no unknown file behind. Only a run
//! writes its record when it ends. Until then, and for runs of version 0.3.0, `run_files` tells its files.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use anyhow::Context;
use platform::output;

use super::run_files;
use super::run_folder::CREATED;

/// The name of a record. Each line is a JSON string, so that a line which a full disk has cut short cannot
/// be mistaken for a shorter path.
pub const RECORD: &str = "breakwater-files.jsonl";

/// A file that Breakwater has written, or a folder that it treats as one piece, such as a node's data.
#[derive(Debug)]
pub struct OwnFile {
    /// The folder of the campaign, of the child process or of the run to which the file belongs.
    pub owner: PathBuf,
    /// The path below `owner`.
    pub name: PathBuf,
}

impl OwnFile {
    pub fn path(&self) -> PathBuf {
        self.owner.join(&self.name)
    }
}

/// Creates `folder` with a record of its own, which lists `names`. The enclosing record lists the folder.
pub fn create(folder: &Path, names: &[&str]) -> anyhow::Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    append(folder, names)?;
    enclosing_record(folder)?.map_or(Ok(()), |(owner, name)| append(&owner, &[name]))
}

/// Records that Breakwater is about to write `path`, and returns the path. A user's file at that path is
/// renamed. Outside of a folder with a record, this only creates the parent folder.
pub fn claim(path: PathBuf) -> anyhow::Result<PathBuf> {
    let Some((owner, name)) = enclosing_record(&path)? else { return Ok(path) };
    if is_listed(&owner, &name) {
        return Ok(path);
    }
    move_aside(&path)?;
    append(&owner, &[name])?;
    Ok(path)
}

/// Renames the user's file at `path`, if there is one, because Breakwater needs that name.
pub fn move_aside(path: &Path) -> anyhow::Result<()> {
    if path.symlink_metadata().is_ok() {
        let aside = path.with_added_extension(format!("yours-{}", crate::run::spec::random_seed()));
        fs::rename(path, &aside).with_context(|| format!("cannot rename {}", path.display()))?;
        output::note(&format!(
            "warning: Breakwater needs the name {}, so your file is now {}",
            path.display(),
            aside.display()
        ));
    }
    Ok(())
}

/// Lists `name`, a new path in `folder`, if that folder has a record.
pub fn add(folder: &Path, name: impl AsRef<Path>) -> anyhow::Result<()> {
    if has_record(folder) { append(folder, &[name]) } else { Ok(()) }
}

/// Gives a run that has ended a record of all its files. Files that appear later are the user's.
pub fn record_run(run: &Path) {
    if has_record(run) {
        return;
    }
    let mut files = Vec::new();
    walk(run, run, &mut files);
    let names = files.iter().flat_map(|file| file.path().strip_prefix(run).map(Path::to_owned));
    if append(run, &Vec::from_iter(names)).is_err() {
        // Without a record the names of the files count, which misses fewer than a part of the list.
        let _ = fs::remove_file(run.join(RECORD));
    }
}

/// Gives the folder of a campaign its record, if it has none yet.
pub fn adopt_campaign(folder: &Path) -> anyhow::Result<()> {
    if has_record(folder) { Ok(()) } else { append(folder, &of_released_campaign(folder)) }
}

fn has_record(folder: &Path) -> bool {
    folder.join(RECORD).is_file()
}

/// The existing files of the campaign in `folder`, with those of its runs, oldest first.
pub fn of_campaign(folder: &Path) -> Vec<OwnFile> {
    let mut files = Vec::new();
    list(folder, read(folder).unwrap_or_else(|| of_released_campaign(folder)), &mut files);
    files
}

/// The existing files in a `folder` that Breakwater is known to have created, such as that of a run.
pub fn list_below(folder: &Path) -> Vec<OwnFile> {
    let mut files = Vec::new();
    match read(folder) {
        Some(names) => list(folder, names, &mut files),
        None => walk(folder, folder, &mut files),
    }
    files
}

/// Deletes `files`, newest first, and the folders up to `folder` that are empty afterwards.
pub fn remove(folder: &Path, files: &[OwnFile]) -> anyhow::Result<()> {
    let mut parents = BTreeSet::from([folder.to_owned()]);
    for file in files.iter().rev() {
        let path = file.path();
        match if is_folder(&path) { fs::remove_dir_all(&path) } else { fs::remove_file(&path) } {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.with_context(|| format!("cannot remove {}", path.display()))?,
        }
        let inside = path.ancestors().skip(1).take_while(|it| it.starts_with(folder));
        parents.extend(inside.map(Path::to_owned));
    }
    // A folder stays if the user has files in it.
    parents.iter().rev().for_each(|parent| drop(fs::remove_dir(parent)));
    Ok(())
}

/// Deletes the file at `path`, if it exists and is recorded.
pub fn remove_file(path: &Path) -> anyhow::Result<()> {
    match enclosing_record(path)? {
        Some((owner, name)) if is_listed(&owner, &name) => remove(path, &[OwnFile { owner, name }]),
        _ => Ok(()),
    }
}

/// Deletes the recorded files in `folder`. If it has no record, as the parent of several runs has not,
/// does so in each of its subfolders.
pub fn delete_recorded_files(folder: &Path) -> anyhow::Result<()> {
    if has_record(folder) {
        return remove(folder, &list_below(folder));
    }
    children(folder)
        .iter()
        .filter(|it| is_folder(it))
        .try_for_each(|it| delete_recorded_files(it))?;
    remove(folder, &[])
}

/// The nearest folder above `path` that has a record, and the path below it. Creates the parent of `path`.
fn enclosing_record(path: &Path) -> anyhow::Result<Option<(PathBuf, PathBuf)>> {
    let resolve = || -> io::Result<PathBuf> {
        let path = std::path::absolute(path)?;
        let parent = path.parent().unwrap_or(&path);
        fs::create_dir_all(parent)?;
        Ok(parent.canonicalize()?.join(path.file_name().unwrap_or_default()))
    };
    let path = resolve().with_context(|| format!("cannot create {}", path.display()))?;
    let owner = path.ancestors().skip(1).find(|folder| has_record(folder));
    Ok(owner.and_then(|owner| Some((owner.to_owned(), path.strip_prefix(owner).ok()?.to_owned()))))
}

fn is_listed(owner: &Path, name: &Path) -> bool {
    read(owner).iter().flatten().any(|listed| name.starts_with(listed))
}

fn append(folder: &Path, names: &[impl AsRef<Path>]) -> anyhow::Result<()> {
    // The line break comes first, in case the previous line was cut short.
    let line = |name: &Path| format!("\n{}", serde_json::Value::from(name.to_string_lossy()));
    let lines: String = names.iter().map(|name| line(name.as_ref())).collect();
    let path = folder.join(RECORD);
    let opened = File::options().append(true).create(true).open(&path);
    opened
        .and_then(|mut file| file.write_all(lines.as_bytes()))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// The paths in the record of `folder`, each once. `None` if there is no record.
fn read(folder: &Path) -> Option<Vec<PathBuf>> {
    let bytes = has_record(folder).then(|| fs::read(folder.join(RECORD)).unwrap_or_default())?;
    let lines = bytes.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice::<PathBuf>);
    let mut seen = BTreeSet::new();
    let names = [RECORD.into()].into_iter().chain(lines);
    Some(names.filter(|name| seen.insert(name.clone())).collect())
}

fn list(owner: &Path, names: Vec<PathBuf>, files: &mut Vec<OwnFile>) {
    // A record may come from another machine, and must lead out of its folder neither by `..` nor by a link.
    let is_inside =
        |name: &&PathBuf| name.components().all(|it| matches!(it, Component::Normal(_)));
    let is_of_run = is_run(owner);
    for name in names.iter().filter(is_inside).filter(|name| name.file_name().is_some()) {
        let mut parents = Vec::from_iter(name.ancestors().skip(1).filter(|it| !it.is_empty()));
        parents.reverse();
        let reached = parents.iter().take_while(|it| is_folder(&owner.join(it))).count();
        let path = owner.join(name);
        if reached < parents.len() || path.symlink_metadata().is_err() {
            // The file is gone, and may have left an empty folder behind.
            let left = parents[..reached].last().filter(|it| is_empty(&owner.join(it)));
            files.extend(left.map(|name| OwnFile { owner: owner.into(), name: name.into() }));
        } else if is_of_run && is_plain_folder(owner, name) && !has_record(&path) && !is_run(&path)
        {
            // A run lists such a folder only if it was empty, so whatever it has now is the user's.
        } else {
            visit(owner, name.clone(), files);
        }
    }
}

/// Finds the files in a `folder` that has no record. In a run, only the names that runs use count, because
/// the user may have saved notes there while it ran.
fn walk(owner: &Path, folder: &Path, files: &mut Vec<OwnFile>) {
    let is_run = is_run(owner);
    for child in children(folder) {
        let name = child.trim_prefix(owner);
        if !is_run || run_files::kind(name).is_some() {
            visit(owner, name.to_owned(), files);
        }
    }
}

fn visit(owner: &Path, name: PathBuf, files: &mut Vec<OwnFile>) {
    let path = owner.join(&name);
    if !is_plain_folder(owner, &name) {
        files.push(OwnFile { owner: owner.into(), name });
    } else if has_record(&path) || is_run(&path) {
        files.append(&mut list_below(&path));
    } else {
        walk(owner, &path, files);
    }
}

/// Whether `name` is a folder with entries that are listed one by one.
fn is_plain_folder(owner: &Path, name: &Path) -> bool {
    // The names of kept files are hashes of their content, and a node may give its files any name.
    let is_one_piece = name.ends_with(super::KEPT_FILES)
        || name.ends_with(super::KEPT_FILES_POOL)
        || name.iter().nth_back(2).is_some_and(|part| part == "nodes");
    let path = owner.join(name);
    !is_one_piece && is_folder(&path) && !is_empty(&path)
}

fn is_empty(folder: &Path) -> bool {
    fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none())
}

pub fn is_run(folder: &Path) -> bool {
    folder.join("run.json").exists()
}

/// The files of a campaign whose release kept no record, as far as its other files tell.
fn of_released_campaign(folder: &Path) -> Vec<PathBuf> {
    let mut names = Vec::from(
        [
            CREATED,
            "record.json",
            "hunt.json",
            "shard.json",
            "merged.json",
            "findings.json",
            "functions.txt",
            "ordinary-functions.json",
            "index.html",
            "junit.xml",
            "summary.md",
            "sample/report.html",
            super::KEPT_FILES_POOL,
        ]
        .map(PathBuf::from),
    );
    let pages = (1..).map(|number| PathBuf::from(format!("findings/{number}.html")));
    for page in pages.take_while(|page| folder.join(page).exists()) {
        names.extend(["html", "md", "toml"].map(|extension| page.with_extension(extension)));
    }
    let search = fs::read_to_string(folder.join("hunt.json")).unwrap_or_default();
    for path in [children(folder), children(&folder.join("runs"))].concat() {
        let name = path.trim_prefix(folder);
        // A search stores the command `explore --plan FOLDER/NAME.toml` for each fault plan that it wrote.
        let end = format!("/{}", name.display());
        let mut commands = search.split("--plan ").skip(1).flat_map(|rest| rest.split('"').next());
        let is_plan = end.ends_with(".toml") && commands.any(|it| it.contains(&end));
        // The folder of a child process has its output, and that of negative controls has their options.
        let is_of_process = name.starts_with("runs") && path.join("stderr.txt").exists();
        let is_of_controls = end.starts_with("/controls") && path.join("specs.json").exists();
        if is_plan || is_of_process || is_of_controls {
            names.push(name.to_owned());
        }
    }
    // Runs create the pool when they need it.
    names.retain(|name| name == super::KEPT_FILES_POOL || folder.join(name).exists());
    names
}

fn children(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.sort();
    paths
}

/// False for a symbolic link to a folder.
fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, files: &[&str]) {
        for file in files.iter().map(|file| root.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
    }

    /// Removes the campaign in `root`, and returns the files that are left.
    fn left_after_removal(root: &Path) -> Vec<String> {
        remove(root, &of_campaign(root)).unwrap();
        let (mut left, mut waiting) = (Vec::new(), children(root));
        while let Some(path) = waiting.pop() {
            match is_folder(&path) {
                true => waiting.extend(children(&path)),
                false => left.insert(0, path.strip_prefix(root).unwrap().display().to_string()),
            }
        }
        left
    }

    #[test]
    fn only_recorded_files_are_removed() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path();
        adopt_campaign(root).unwrap();
        fs::write(claim(root.join("findings/1.md")).unwrap(), "").unwrap();
        for slot in ["runs/ended", "runs/killed"].map(|slot| root.join(slot)) {
            create(&slot, &["stdout.txt"]).unwrap();
            add(&slot, "set/1").unwrap();
            write(&slot, &["stdout.txt", "set/1/run.json", "set/1/nodes/n1/data/wal"]);
        }
        let ended = root.join("runs/ended/set/1");
        fs::create_dir_all(ended.join("assertions/n1")).unwrap();
        write(&ended, &["nodes/n1/saved-during-the-run"]);
        record_run(&ended);
        let own = [
            "adapter-2.toml",
            "findings/2.md",
            "runs/ended/set/1/assertions/n1/notes",
            "runs/ended/set/1/nodes/n1/saved-during-the-run",
            "runs/ended/set/1/why.txt",
            "runs/killed/set/1/notes",
            "runs/notes",
        ];
        write(root, &own);
        assert_eq!(left_after_removal(root), own);
    }

    #[test]
    fn a_campaign_without_a_record_loses_only_the_files_that_it_names() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path();
        write(root, &["findings/1.html", "findings/1.md", "terms-7.toml", "runs/a/stderr.txt"]);
        let search = r#"{"command": "explore --plan /x/terms-7.toml", "adapter": "/a-2.toml"}"#;
        fs::write(root.join("hunt.json"), search).unwrap();
        let own =
            ["a-2.toml", "findings/3.html", "mine/specs.json", "mine/stderr.txt", "runs/copy/log"];
        write(root, &own);
        assert_eq!(left_after_removal(root), own);
    }

    #[test]
    fn a_file_of_the_user_is_not_overwritten() {
        let root = tempfile::tempdir().unwrap();
        adopt_campaign(root.path()).unwrap();
        fs::write(root.path().join("summary.md"), "mine").unwrap();
        for _ in 0..2 {
            fs::write(claim(root.path().join("summary.md")).unwrap(), "new").unwrap();
        }
        let [left] = &left_after_removal(root.path())[..] else { panic!("one file is left") };
        assert_eq!(fs::read_to_string(root.path().join(left)).unwrap(), "mine");
    }

    #[test]
    fn a_damaged_record_leads_to_no_other_file() {
        let outer = tempfile::tempdir().unwrap();
        let root = outer.path().join("campaign");
        write(outer.path(), &["mine/file", "campaign/runs/notes"]);
        std::os::unix::fs::symlink("../mine", root.join("link")).unwrap();
        fs::write(root.join(RECORD), "\"../mine\"\n\"link/file\"\n\"\"\n\".\"\n\"runs").unwrap();
        assert_eq!(left_after_removal(&root), ["link", "runs/notes"]);
        assert!(outer.path().join("mine/file").exists());
    }
}
