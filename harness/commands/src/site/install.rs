//! Replaces an earlier site by a complete draft, and leaves all other files in its folder alone: a
//! site is often a git repository, with files such as `CNAME`. An exported file that the user has changed is
//! the user's too.
//!
//! The marker lists the files that were exported, with their checksums. It names both the old and the new ones while they
//! are exchanged, so a command that is killed leaves none behind that the next one would not know.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, FileType};
use std::path::{Path, PathBuf};

use anyhow::Context;
use campaign::executor::file_tree::{
    copy_file, create_folder, entries, files_below, is_below, remove_file, remove_folder,
    total_size,
};
use campaign::executor::folder::INDEX;
use platform::output;
use report::file_record::Checksum;
use report::files;
use runner::run::records::own_files;
use runner::usage::BadUsage;

const MARKER: &str = ".breakwater-site";
/// The first line of the marker file, which lists the files of a site.
const HEADING: &str = "The command `site` replaces these files:\n";

/// Paths below the folder of a site.
type Files = BTreeSet<PathBuf>;
/// The checksums of the contents that exports gave to each file. Version 0.4.0 recorded none.
type Exported = BTreeMap<PathBuf, BTreeSet<String>>;
/// The room for a tab and a checksum in a line of the marker.
const CHECKSUM_BYTES_MAX: u64 = 24;

/// Refuses a folder that is neither new, nor empty, nor a site.
pub(super) fn check_site(folder: &Path, results: &Path) -> Result<(), BadUsage> {
    let is_empty = fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none());
    let holds_results = results.canonicalize().is_ok_and(|results| results.starts_with(folder));
    if !folder.exists() || is_empty || (folder.join(MARKER).exists() && !holds_results) {
        return Ok(());
    }
    Err(BadUsage(format!(
        "{} contains files that are not from an earlier site\nhint: --out needs a new or empty folder",
        folder.display()
    )))
}

/// Empties the draft that a killed command may have left, and marks it.
pub(super) fn clear_draft(draft: &Path) -> anyhow::Result<()> {
    entries(draft, FileType::is_dir)?.iter().try_for_each(|folder| remove_folder(folder))?;
    entries(draft, FileType::is_file)?.iter().try_for_each(|file| remove_file(file))?;
    write_marker(draft, &Exported::new())
}

/// The size in bytes that a draft has once it is installed.
pub(super) fn size(draft: &Path) -> anyhow::Result<u64> {
    let mut files = files_below(draft, usize::MAX)?;
    files.retain(|file| *file != draft.join(MARKER));
    Ok(HEADING.len() as u64 + size_of(&files, draft)?)
}

/// The bytes that these files below `root` add to a site, with their lines in the marker.
pub(super) fn size_of(files: &[PathBuf], root: &Path) -> anyhow::Result<u64> {
    let lines = relative(files, root)
        .iter()
        .map(|file| file.as_os_str().len() as u64 + 1 + CHECKSUM_BYTES_MAX)
        .sum::<u64>();
    Ok(total_size(files)? + lines)
}

/// Moves the files of the draft into the site, and removes those of the export before.
pub(super) fn install(draft: &Path, site: &Path) -> anyhow::Result<()> {
    let mut new = relative(&files_below(draft, usize::MAX)?, draft);
    new.remove(Path::new(MARKER));
    create_folder(site)?;
    let old = exported(site)?;
    let is_taken = |file: &&PathBuf| {
        !is_reachable(site, file)
            || !old.contains_key(*file) && site.join(file).symlink_metadata().is_ok()
    };
    if let Some(file) = new.iter().find(is_taken) {
        let path = site.join(file);
        let reason = format!(
            "the site needs {}, but a file or link of yours is at that path\nhint: move it away",
            path.display()
        );
        return Err(BadUsage(reason).into());
    }
    let checksum = |path: PathBuf| Checksum::of_path(&path).map(|it| it.to_string());
    let (changed, old): (Exported, Exported) = old.into_iter().partition(|(file, known)| {
        let path = site.join(file);
        !known.is_empty()
            && path.symlink_metadata().is_ok()
            && checksum(path).is_none_or(|it| !known.contains(&it))
    });
    for file in changed.keys().filter(|file| new.remove(*file)) {
        output::note(&format!(
            "warning: {} has your changes, so it is not updated",
            site.join(file).display()
        ));
    }
    for (file, _) in old.iter().filter(|(file, known)| known.is_empty() && is_reachable(site, file))
    {
        if checksum(site.join(file)) != checksum(draft.join(file)) {
            own_files::save_beside(site, &site.join(file))?;
        }
    }
    let mut after = changed;
    after.extend(
        new.iter().map(|file| (file.clone(), checksum(draft.join(file)).into_iter().collect())),
    );
    let mut both = after.clone();
    for (file, known) in &old {
        let present = known.is_empty().then(|| checksum(site.join(file))).flatten();
        both.entry(file.clone()).or_default().extend(known.iter().cloned().chain(present));
    }
    write_marker(site, &both)?;
    // The start page comes last, so that all its links have targets.
    for file in new.iter().filter(|file| *file != Path::new(INDEX)).chain(new.get(Path::new(INDEX)))
    {
        let target = site.join(file);
        create_folder(target.parent().unwrap_or(site))?;
        if fs::rename(draft.join(file), &target).is_err() {
            // The site is on another file system.
            remove_file(&target)?;
            copy_file(&draft.join(file), &target)?;
        }
    }
    for file in old.keys().filter(|file| !new.contains(*file) && is_reachable(site, file)) {
        remove_file(&site.join(file))?;
        let folders = file.ancestors().skip(1).filter(|folder| !folder.is_empty());
        // The first folder that is not empty ends this.
        let _ = folders.into_iter().try_for_each(|folder| fs::remove_dir(site.join(folder)));
    }
    write_marker(site, &after)
}

fn relative(files: &[PathBuf], root: &Path) -> Files {
    files.iter().filter_map(|file| Some(file.strip_prefix(root).ok()?.to_owned())).collect()
}

/// Whether the path to a file of the site has only real folders, and no symbolic link that leads out of the site.
fn is_reachable(site: &Path, file: &Path) -> bool {
    let mut folders = file.ancestors().skip(1).filter(|folder| !folder.is_empty());
    folders
        .all(|folder| site.join(folder).symlink_metadata().ok().is_none_or(|found| found.is_dir()))
}

fn write_marker(site: &Path, files: &Exported) -> anyhow::Result<()> {
    let line = |(file, checksums): (&PathBuf, &BTreeSet<String>)| {
        // A name with a separator would read as another name.
        let name = file.to_str().filter(|name| !name.contains(['\n', '\r', '\t']))?;
        Some(checksums.iter().fold(name.to_owned(), |line, it| format!("{line}\t{it}")) + "\n")
    };
    let lines: String = files.iter().filter_map(line).collect();
    Ok(files::write_atomically(&site.join(MARKER), format!("{HEADING}{lines}").as_bytes())?)
}

/// The files that earlier exports wrote.
fn exported(site: &Path) -> anyhow::Result<Exported> {
    let marker = site.join(MARKER);
    if !marker.exists() {
        return Ok(Exported::new());
    }
    let text =
        fs::read_to_string(&marker).with_context(|| format!("cannot read {}", marker.display()))?;
    let file = |line: &str| {
        let mut fields = line.split('\t');
        Some((
            fields.next().filter(|name| is_below(name))?.into(),
            fields.map(str::to_owned).collect(),
        ))
    };
    Ok(text.lines().skip(1).filter_map(file).collect())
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

    /// Exports these files, and returns those of the site without its marker.
    fn export(site: &Path, files: &[&str]) -> anyhow::Result<Vec<String>> {
        let draft = tempfile::tempdir().unwrap();
        write(draft.path(), files);
        install(draft.path(), site)?;
        let found = relative(&files_below(site, usize::MAX)?, site);
        Ok(found
            .iter()
            .map(|file| file.display().to_string())
            .filter(|name| name != MARKER)
            .collect())
    }

    #[test]
    fn only_exported_files_are_replaced() {
        let site = tempfile::tempdir().unwrap();
        export(site.path(), &["index.html", "hunt/1/index.html", "hunt/2/runs/a/log"]).unwrap();
        write(site.path(), &[".git/HEAD", "CNAME", "hunt/1/notes.md"]);
        let after = export(site.path(), &["index.html", "hunt/3/index.html"]).unwrap();
        assert_eq!(
            after,
            [".git/HEAD", "CNAME", "hunt/1/notes.md", "hunt/3/index.html", "index.html"]
        );
        assert!(!site.path().join("hunt/2").exists());
        assert!(
            export(site.path(), &["CNAME"]).unwrap_err().to_string().contains("CNAME, but a file")
        );
    }

    #[test]
    fn a_file_that_the_user_has_changed_is_neither_replaced_nor_removed() {
        let site = tempfile::tempdir().unwrap();
        export(site.path(), &["index.html", "1.md", "2.md"]).unwrap();
        let changed = ["index.html", "1.md"].map(|name| site.path().join(name));
        changed.iter().for_each(|file| fs::write(file, "mine").unwrap());
        for _ in 0..2 {
            assert_eq!(export(site.path(), &["index.html"]).unwrap(), ["1.md", "index.html"]);
        }
        assert_eq!(changed.map(|file| fs::read_to_string(file).unwrap()), ["mine"; 2]);
    }

    #[test]
    fn a_page_without_a_checksum_is_saved_outside_of_the_site() {
        let outer = tempfile::tempdir().unwrap();
        let site = outer.path().join("site");
        let pages = ["hunt/1.md", "index.html"];
        write(&site, &pages);
        pages.iter().for_each(|page| fs::write(site.join(page), "mine").unwrap());
        fs::write(site.join(MARKER), format!("{HEADING}hunt/1.md\nindex.html\n")).unwrap();
        assert_eq!(export(&site, &["index.html"]).unwrap(), ["index.html"]);
        let saved = outer.path().join(own_files::SAVED).join("site");
        assert_eq!(pages.map(|page| fs::read_to_string(saved.join(page)).unwrap()), ["mine"; 2]);
    }

    #[test]
    fn no_path_leads_out_of_the_site() {
        let outer = tempfile::tempdir().unwrap();
        let site = outer.path().join("site");
        write(outer.path(), &["mine/index.html"]);
        export(&site, &["index.html"]).unwrap();
        std::os::unix::fs::symlink("../mine", site.join("hunt")).unwrap();
        fs::write(
            site.join(MARKER),
            format!("{HEADING}index.html\n../mine/index.html\nhunt/index.html\n"),
        )
        .unwrap();
        assert!(export(&site, &["hunt/index.html"]).is_err());
        export(&site, &["index.html"]).unwrap();
        assert!(outer.path().join("mine/index.html").exists());
    }
}
