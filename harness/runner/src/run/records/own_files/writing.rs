//! Writes files among the results. If the user has changed or created a file with the wanted name, that file
//! stays, and the new one is written beside it: `findings/1.new.md`, then `findings/1.new2.md`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use platform::output;
use report::file_record::{self, Checksum};
use report::files::{self, WriteError};
use serde::Serialize;

use super::changes::{self, Contents};
use super::{OwnFile, enclosing_record, is_run, saved};
use crate::usage::BadUsage;
use crate::user_file;

/// Marks a file that stands beside the user's.
const NEW: &str = "new";
/// Maximum number of such files for one name.
const VERSIONS_MAX: usize = 100;

/// The owner of an existing file in a folder that has no record.
#[derive(Clone, Copy, PartialEq)]
enum Unrecorded {
    Breakwater,
    User,
}

/// Writes a file atomically, and returns its path. Outside of a folder with a record, as in a run that is under
/// way, an existing file is replaced, unless it is a document that the user has changed.
pub fn write(path: &Path, bytes: &[u8]) -> Result<PathBuf, WriteError> {
    write_as(path, bytes, Unrecorded::Breakwater)
}

/// Like [`write`], for a file that users edit, such as a shrunk scenario. Outside of a folder with a record, an
/// existing file with another content stays too.
pub fn write_new(path: &Path, bytes: &[u8]) -> Result<PathBuf, WriteError> {
    write_as(path, bytes, Unrecorded::User)
}

pub fn write_json(path: &Path, value: &impl Serialize) -> Result<PathBuf, WriteError> {
    write(path, files::json_text(path, value)?.as_bytes())
}

/// Writes a file that later commands read, such as `hunt.json`. They would miss a file beside the user's, so
/// this fails if the user has changed the file.
pub fn write_state(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    check_unchanged(path)?;
    Ok(write_json(path, value).map(drop)?)
}

/// Refuses to go on if Breakwater will have to replace the file at `path`, and the user has changed it.
pub fn check_unchanged(path: &Path) -> Result<(), BadUsage> {
    if !is_users(path, None, Unrecorded::Breakwater) {
        return Ok(());
    }
    Err(BadUsage(format!(
        "{} has been changed since Breakwater wrote it, and this command would replace it\n\
         hint: undo the change, or start anew: `suite --fresh`, or `hunt` without --continue",
        path.display()
    )))
}

/// Edits a file on the user's request, as [`user_file::edit`] does. An unchanged file among the results stays
/// Breakwater's.
pub fn edit(path: &Path, change: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<()> {
    user_file::edit(path, || {
        let text = change()?;
        if path.exists() && !is_users(path, None, Unrecorded::User) {
            reserve(path, Checksum::of(text.as_bytes()), Unrecorded::User)?;
        }
        Ok(text)
    })
}

/// Creates an empty file for the output of a child process at the listed `path`, or beside the user's file there.
pub fn create_output(path: &Path) -> io::Result<File> {
    let free = first_free(&mut versions(path), None, Unrecorded::Breakwater)?;
    if free != path {
        super::add_to_enclosing(&free).map_err(io::Error::other)?;
    }
    File::create(free)
}

/// Moves a finished file from `source` to `path`, or beside the user's file there.
pub fn move_in(source: &Path, path: &Path) -> io::Result<()> {
    let checksum = Checksum::of_path(source).ok_or(io::ErrorKind::NotFound)?;
    fs::rename(source, reserve(path, checksum, Unrecorded::Breakwater)?)
}

/// Deletes the file that Breakwater wrote for `path`. The user's files stay.
pub fn remove_file(path: &Path) -> io::Result<()> {
    remove_own(versions(path))
}

/// The name that a file would have if the user had no file with that name: `1.md` for `1.new.md`.
pub fn usual_name(name: &Path) -> PathBuf {
    let stem = name.with_extension("");
    let number = stem.extension().and_then(|it| it.to_str()?.strip_prefix(NEW));
    match name
        .extension()
        .filter(|_| number.is_some_and(|it| it.bytes().all(|it| it.is_ascii_digit())))
    {
        Some(extension) => stem.with_extension(extension),
        None => name.to_owned(),
    }
}

fn write_as(path: &Path, bytes: &[u8], unrecorded: Unrecorded) -> Result<PathBuf, WriteError> {
    let free = reserve(path, Checksum::of(bytes), unrecorded)
        .map_err(|source| WriteError::Write { path: path.to_owned(), source })?;
    files::write_atomically(&free, bytes).map(|()| free)
}

/// Chooses the first version of `path` that is not the user's, and records that it will have this content.
fn reserve(path: &Path, checksum: Checksum, unrecorded: Unrecorded) -> io::Result<PathBuf> {
    let mut later = versions(path);
    let free = first_free(&mut later, Some(checksum), unrecorded)?;
    let recorded = enclosing_record(&free)?;
    let early = if recorded.is_none() { document_of_unrecorded_run(&free) } else { None };
    if Checksum::of_path(&free).is_some_and(|old| old != checksum) {
        match recorded.as_ref().or(early.as_ref()) {
            Some(file) => changes::save_unverified(&[file])?,
            None => saved::save(&free)?,
        }
    }
    if let Some(OwnFile { owner, name }) = early {
        file_record::append_early(&owner, &name, checksum)?;
    }
    if let Some(OwnFile { owner, name }) = recorded {
        changes::adopt(&owner)?;
        if !Contents::read(&owner).has(&name, checksum) {
            let names = Vec::from_iter((!is_listed(&owner, &name)).then_some(&name));
            file_record::append(&owner, &names, &[(name.clone(), checksum)])?;
        }
        // The user has given up a file, beside which an older content stands.
        remove_own(later)?;
    }
    static ANNOUNCED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    if free != path && ANNOUNCED.lock().insert(free.clone()) {
        let [path, free] = [path, &free].map(crate::run::relative_to_cwd);
        output::note(&format!("warning: {path} has your changes, so the new version is {free}"));
    }
    Ok(free)
}

fn first_free(
    versions: &mut impl Iterator<Item = PathBuf>,
    new: Option<Checksum>,
    unrecorded: Unrecorded,
) -> io::Result<PathBuf> {
    let free = versions.find(|it| !is_users(it, new, unrecorded));
    free.ok_or_else(|| io::Error::other("you have too many files with that name"))
}

/// `path`, and then the names beside it.
fn versions(path: &Path) -> impl Iterator<Item = PathBuf> {
    let beside = (1..VERSIONS_MAX).map(|number| {
        let mark = if number == 1 { NEW.to_owned() } else { format!("{NEW}{number}") };
        path.with_extension(mark).with_added_extension(path.extension().unwrap_or_default())
    });
    [path.to_owned()].into_iter().chain(beside)
}

fn remove_own(paths: impl Iterator<Item = PathBuf>) -> io::Result<()> {
    let existing = paths.take_while(|it| it.symlink_metadata().is_ok());
    for path in existing.filter(|it| !is_users(it, None, Unrecorded::User)) {
        let file = enclosing_record(&path)?;
        changes::save_unverified(&Vec::from_iter(&file))?;
        fs::remove_file(path)?;
    }
    Ok(())
}

/// `path` as a file of its folder, if it is a document and that folder is a run without a record.
fn document_of_unrecorded_run(path: &Path) -> Option<OwnFile> {
    let (run, name) = (path.parent()?, path.file_name()?);
    (saved::is_document(path) && is_run(run) && !file_record::exists(run))
        .then(|| OwnFile { owner: run.into(), name: name.into() })
}

/// Whether the user has a file at `path`. Without a record, a file that has the `new` content already is no loss.
fn is_users(path: &Path, new: Option<Checksum>, unrecorded: Unrecorded) -> bool {
    path.symlink_metadata().is_ok()
        && match enclosing_record(path) {
            Ok(Some(file)) => {
                !is_listed(&file.owner, &file.name) || Contents::read(&file.owner).is_changed(&file)
            }
            _ if unrecorded == Unrecorded::User => new.is_none() || Checksum::of_path(path) != new,
            _ => document_of_unrecorded_run(path)
                .is_some_and(|file| Contents::read(&file.owner).is_changed(&file)),
        }
}

fn is_listed(owner: &Path, name: &Path) -> bool {
    file_record::names(owner).iter().flatten().any(|listed| name.starts_with(listed))
}
