//! The one list of the files that may leave the machine. `site` and `export` use it, and the scripts for CI
//! upload only what those commands write.
//!
//! A file leaves only if Breakwater has written it (see `own_files`) and [`kind`] names it. By default that
//! is text which Breakwater or the system has printed. The list names what may leave, and not what must
//! stay, so that a new kind of file stays until someone adds it here.

use std::fs;
use std::path::Path;

use clap::Args;
use runner::run::records::own_files::{self, OwnFile};
use runner::run::records::run_files::{self, Private, RunFile};
use runner::run::records::run_folder::CREATED;
use runner::run::simulation::{WORLD, repetition};

use super::file_tree::{copy_file, files_below, link_or_copy};
use super::folder::{INDEX, JUNIT, SUMMARY};
use super::pool::{STDERR, STDOUT};
use super::shards::{MERGED, SHARD};

/// The kinds of file that may be exported from a folder of results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// A page of a campaign, or a scenario that such a page links to.
    Page,
    /// A file that `merge`, `prune` or the next campaign reads.
    Record,
    /// A report, history, scenario or printed log of a run.
    Run,
    /// A file that is exported only on request.
    Private(Private),
}

/// The options that add private files to an export, or link its files.
#[derive(Debug, Default, Args)]
pub struct ExportOptions {
    /// Also copy these kinds of file, which may contain secrets; separated by commas
    #[arg(long, value_enum, value_delimiter = ',', value_name = "KINDS")]
    include: Vec<Private>,
    /// Make hard links instead of copies where that is possible, to save space
    #[arg(long)]
    link: bool,
}

/// The kind of `file`. `None` for a file that is never exported.
pub fn kind(file: &OwnFile) -> Option<FileKind> {
    let parts = Vec::from_iter(file.name.iter().map(|part| part.to_str().unwrap_or_default()));
    Some(match parts[..] {
        [own_files::RECORD] => FileKind::Record,
        _ if own_files::is_run(&file.owner) => match run_files::kind(&file.name)? {
            RunFile::Printed => FileKind::Run,
            RunFile::Private(private) => FileKind::Private(private),
            RunFile::Internal => return None,
        },
        [runner::run::records::KEPT_FILES_POOL] => FileKind::Private(Private::MachineFiles),
        [INDEX | "findings.json" | "functions.txt"] | ["findings", _] => FileKind::Page,
        [STDOUT | STDERR | runner::scenario::FILE] => FileKind::Record,
        // The fault plans of the store's simulation.
        [name] if name.ends_with(".toml") => FileKind::Page,
        [CREATED | JUNIT | SUMMARY | MERGED | SHARD | "record.json" | "hunt.json"]
        | ["sample", "report.html"] => FileKind::Record,
        _ => return None,
    })
}

/// The files of the kind [`FileKind::Page`] of the campaign in `folder`.
pub(crate) fn pages(folder: &Path) -> Vec<OwnFile> {
    let mut files = own_files::of_campaign(folder);
    files.retain(|file| file.owner == folder && kind(file) == Some(FileKind::Page));
    files
}

/// Copies `file`, which lies below `from`, to the same path below `to`, unless its kind is private and not
/// included. Symbolic links are left out, because they may lead to any file.
pub fn copy(
    file: &OwnFile,
    from: &Path,
    to: &Path,
    ExportOptions { include, link }: &ExportOptions,
) -> anyhow::Result<()> {
    let transfer = if *link { link_or_copy } else { copy_file };
    let path = file.path();
    let kind_of_entry = fs::symlink_metadata(&path)?.file_type();
    match kind(file) {
        Some(FileKind::Private(private)) if include.contains(&private) => {
            let files = match kind_of_entry.is_dir() {
                true => files_below(&path, usize::MAX)?,
                false => Vec::from_iter(kind_of_entry.is_file().then_some(path)),
            };
            files.iter().try_for_each(|file| transfer(file, from, to))
        }
        None | Some(FileKind::Private(_)) => Ok(()),
        _ if !kind_of_entry.is_file() => Ok(()),
        _ if file.name == Path::new(WORLD) && !include.contains(&Private::MachineFiles) => {
            let run = to.join(file.owner.strip_prefix(from)?);
            repetition::copy_without_hashes(&file.owner, &run)
        }
        // A record grows in place, so a hard link would change the export later.
        _ if file.name == Path::new(own_files::RECORD) => copy_file(&path, from, to),
        _ => transfer(&path, from, to),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, files: &[&str]) {
        for file in files.iter().map(|file| root.join(file)) {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
    }

    #[test]
    fn private_files_leave_only_on_request() {
        let run = tempfile::tempdir().unwrap();
        let private = ["calls.log", "nodes/n1/data/run.json", "trace.pcap", "world-files/ab12"];
        write(run.path(), &private);
        write(run.path(), &["run.json", "nodes/n1/log", "inside-compose.toml", "new-kind.bin"]);
        std::os::unix::fs::symlink("trace.pcap", run.path().join("why.txt")).unwrap();
        let exported = |included: &[Private]| {
            let out = tempfile::tempdir().unwrap();
            let options = ExportOptions { include: included.to_vec(), link: false };
            for file in own_files::list_below(run.path()) {
                copy(&file, run.path(), out.path(), &options).unwrap();
            }
            let files = files_below(out.path(), usize::MAX).unwrap();
            let names = files.iter().map(|it| it.strip_prefix(&out).unwrap().to_str().unwrap());
            Vec::from_iter(names).join(" ")
        };
        assert_eq!(exported(&[]), "run.json nodes/n1/log");
        assert_eq!(exported(&[Private::Packets]), "run.json trace.pcap nodes/n1/log");
        assert_eq!(
            exported(&[Private::MachineFiles, Private::NodeData]),
            "calls.log run.json nodes/n1/log nodes/n1/data/run.json world-files/ab12"
        );
    }
}
