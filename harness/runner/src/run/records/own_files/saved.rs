//! Saves a document that has no checksum, before it is replaced or deleted. Releases up to 0.4.0 recorded no
//! checksums, so such a document may have edits that nothing reveals.
//!
//! ```text
//! results/hunt/2027-01-04/findings/1.md  ->  results/hunt/breakwater-saved/2027-01-04/findings/1.md
//! ```
//!
//! The copies lie outside of every campaign, run and site, so no command prunes or exports them.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use platform::output;
use report::file_record::{self, Checksum};

use super::is_run;
use crate::run::records::run_files::{self, RunFile};

/// The name of the folder with the copies.
pub const SAVED: &str = "breakwater-saved";

/// Whether `path` names a scenario or a page, which users read and edit.
pub(super) fn is_document(path: &Path) -> bool {
    let kind = path.file_name().and_then(|name| run_files::kind(name.as_ref()));
    path.extension().is_some_and(|it| it == "toml" || it == "md" || it == "html")
        && kind != Some(RunFile::Internal)
}

/// Saves the file at `path`, if it is a document, beside the campaign or the run that has it.
pub(super) fn save(path: &Path) -> io::Result<()> {
    let parent = std::path::absolute(path)?.with_file_name("").canonicalize()?;
    let path = parent.join(path.file_name().unwrap_or_default());
    let is_of_results = |folder: &&Path| {
        let is_campaign = ["record.json", "hunt.json"].iter().any(|it| folder.join(it).is_file());
        is_campaign || is_run(folder) || file_record::exists(folder)
    };
    save_beside(parent.ancestors().filter(is_of_results).last().unwrap_or(&path), &path)
}

/// Saves the file at `path`, if it is a document, beside `whole`, which is that file or a folder above it.
pub fn save_beside(whole: &Path, path: &Path) -> io::Result<()> {
    if !is_document(path) || !path.symlink_metadata().is_ok_and(|it| it.is_file()) {
        return Ok(());
    }
    let below = path.trim_prefix(whole);
    let whole = whole.canonicalize()?;
    let folder = whole.with_file_name(SAVED);
    let mut copy = folder.join(whole.file_name().unwrap_or_default());
    copy.extend(below);
    let checksum = Checksum::of_path(path).unwrap_or(Checksum::UNKNOWN);
    if copy.exists() && Checksum::of_path(&copy) != Some(checksum) {
        let extension = path.extension().unwrap_or_default();
        copy = copy.with_extension(checksum.to_string()).with_added_extension(extension);
    }
    link_or_copy(path, &copy).map_err(|error| {
        let [path, copy] = [path, &copy].map(crate::run::relative_to_cwd);
        io::Error::new(error.kind(), format!("cannot save {path} as {copy}: {error}"))
    })?;
    static ANNOUNCED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    if ANNOUNCED.lock().insert(folder.clone()) {
        output::note(&format!(
            "pages and scenarios without a checksum may have your changes, so {} keeps their old content",
            crate::run::relative_to_cwd(&folder)
        ));
    }
    Ok(())
}

/// A link needs no space, which matters to `prune` on a full disk. Breakwater never rewrites a document in place.
fn link_or_copy(path: &Path, copy: &Path) -> io::Result<()> {
    if Checksum::of_path(copy).is_some_and(|it| Some(it) == Checksum::of_path(path)) {
        return Ok(());
    }
    fs::create_dir_all(copy.with_file_name(""))?;
    fs::hard_link(path, copy).or_else(|_| {
        report::files::write_atomically(copy, &fs::read(path)?).map_err(io::Error::other)
    })
}
