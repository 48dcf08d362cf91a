//! The subcommand `site`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use campaign::executor::exported::{self, Export, ExportOptions, FileKind};
use campaign::executor::file_tree::{create_folder, no_results, remove_folder};
use campaign::executor::folder::{FolderLock, INDEX, RUNS};
use clap::Args;
use platform::output;
use record::program;
use report::exit_code::Tally;
use report::{files, words};
use runner::run::records::disk_space::spare_bytes;
use runner::run::records::own_files::{self, OwnFile};
use runner::usage::{BadUsage, bytes};

use super::listing::Listed;
use super::page::{self, Edition};
use super::{RUN_LIST, Site, install};

/// The bytes that are reserved for the navigation in the report of a run, and for its rows and links in other pages.
const RUN_OVERHEAD: u64 = 16 << 10;

/// Options of `site`.
#[derive(Debug, Args)]
pub struct SiteArgs {
    /// Folder with the results
    #[arg(default_value = "results")]
    results: PathBuf,
    /// Folder for the site; an earlier site in it is replaced
    #[arg(long, default_value = "site", value_name = "FOLDER")]
    out: PathBuf,
    /// Size limit of the site; repetitions are left out first, then the oldest failed runs
    #[arg(long, default_value = "450MiB", value_parser = bytes, value_name = "SIZE")]
    max_size: usize,
}

/// Exports the site. An earlier one is replaced only when the new one is complete.
pub fn run(args: &SiteArgs) -> anyhow::Result<Tally> {
    let site = Site::read(&args.results)?;
    anyhow::ensure!(!site.groups.is_empty(), no_results(&args.results));
    let out = args.out.canonicalize().or_else(|_| std::path::absolute(&args.out))?;
    let draft = out.with_added_extension("draft");
    for folder in [&out, &draft] {
        install::check_site(folder, &args.results)?;
    }
    let _lock = FolderLock::create(&draft)?;
    install::clear_draft(&draft)?;
    let summary = export(args, &site, &draft)
        .and_then(|summary| install::install(&draft, &out).map(|()| summary));
    // A draft that stays behind must not hide the first error.
    let _ = remove_folder(&draft);
    output::result(&format!("{}index       {}\n", summary?, args.out.join(INDEX).display()));
    Ok(Tally::single_success())
}

/// Writes the site into the new folder `out`. Returns the lines for the terminal.
fn export(args: &SiteArgs, site: &Site, out: &Path) -> anyhow::Result<String> {
    let results = &std::path::absolute(&args.results)?;
    let mut runs = runs_by_priority(site);
    runs.retain(|run| !is_only_recorded(results, run));
    let campaigns = || site.groups.iter().flat_map(|group| &group.campaigns);
    let of_campaigns = site.groups.iter().flat_map(|group| {
        group.campaigns.iter().map(|campaign| Path::new(&group.name).join(&campaign.name))
    });
    let folders = of_campaigns.chain(runs.iter().cloned()).map(|folder| results.join(folder));
    let options = ExportOptions::default();
    let export = Export::new([results, out], &options, folders)?;
    let mut draft =
        Draft { site, export, out, stored: BTreeSet::new(), originals: BTreeMap::new() };
    campaigns().try_for_each(|campaign| draft.add(&campaign.pages))?;
    draft.originals = draft.pages().collect::<anyhow::Result<_>>()?;

    // The site without any run shows how much space is left for runs.
    draft.write_pages(&[], runs.len())?;
    let pages = install::size(out)?;
    let mut free = (args.max_size as u64).checked_sub(pages).ok_or_else(|| {
        BadUsage(format!(
            "the pages alone need {} bytes, more than --max-size\n\
             hint: `{} prune --keep NUMBER` removes old results",
            words::count(pages),
            program::command()
        ))
    })?;
    let (mut listed, mut left_out) = (Vec::new(), 0);
    for run in &runs {
        match run_files(results, run, out, free) {
            Ok((files, size)) => {
                draft.add(&files)?;
                listed.extend(Listed::read(results, &results.join(run)));
                free -= size;
            }
            Err(reason) => {
                output::note(&format!("warning: {} is left out: {reason:#}", run.display()));
                left_out += 1;
            }
        }
    }
    draft.write_pages(&listed, left_out)?;
    Ok(format!(
        "results     {}\nfailed runs {} exported, {left_out} left out\n\
         size        {} bytes\n",
        campaigns().count(),
        runs.len() - left_out,
        words::count(install::size(out)?),
    ))
}

/// A site that is being written into the folder `out`.
struct Draft<'a> {
    site: &'a Site,
    export: Export<'a>,
    out: &'a Path,
    /// The paths in the site of the files that were copied from the results.
    stored: BTreeSet<String>,
    /// The copied pages of campaigns with all their links, because these pages are written twice.
    originals: BTreeMap<String, String>,
}

impl Draft<'_> {
    fn add(&mut self, files: &[OwnFile]) -> anyhow::Result<()> {
        for mut copy in self.export.add(files)?.into_iter().filter(|copy| copy.is_file()) {
            if let Some(text) = copy.to_str().and_then(super::as_text_file) {
                fs::rename(&copy, &text)?;
                copy = text.into();
            }
            self.stored.insert(copy.strip_prefix(self.out)?.to_string_lossy().into_owned());
        }
        Ok(())
    }

    /// The path and the text of each copied HTML page.
    fn pages(&self) -> impl Iterator<Item = anyhow::Result<(String, String)>> {
        self.stored.iter().filter(|path| path.ends_with(".html")).map(|path| {
            let file = self.out.join(path);
            let text =
                fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
            let original = self.originals.get(path).cloned();
            Ok((path.clone(), original.unwrap_or_else(|| String::from_utf8_lossy_owned(text))))
        })
    }

    /// Writes all pages, with links to the files that the draft has by now.
    fn write_pages(&self, runs: &[Listed], left_out: usize) -> anyhow::Result<()> {
        let write = |path: &str, text: &str| {
            let file = self.out.join(path);
            create_folder(file.parent().unwrap_or(self.out))?;
            let is_stored = |path: &str| self.stored.contains(path);
            let page = path.ends_with(".html").then(|| self.site.publish(path, text, &is_stored));
            anyhow::Ok(files::write_atomically(&file, page.as_deref().unwrap_or(text).as_bytes())?)
        };
        self.pages().try_for_each(|page| page.and_then(|(path, text)| write(&path, &text)))?;
        let write = |path: &str, text: &str| write(path, &self.export.text(text));
        self.site.rendered.iter().try_for_each(|(path, text)| write(path, text))?;
        let edition = Edition::Exported { left_out };
        write(RUN_LIST, &page::run_list(self.site, runs, edition))?;
        write(INDEX, &page::start(self.site, runs, edition))
    }
}

/// The folders of all failed runs, relative to the results: the first run of each failure, newest campaign first, and
/// then the further runs.
fn runs_by_priority(site: &Site) -> Vec<PathBuf> {
    let mut ranked = Vec::new();
    for group in &site.groups {
        for night in &group.campaigns {
            let folder = Path::new(&group.name).join(&night.name);
            for (is_further, runs) in [(false, &night.runs), (true, &night.further_runs)] {
                let rank = (is_further, Reverse(&night.age));
                ranked.extend(runs.iter().map(|run| (rank, folder.join(run))));
            }
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, run)| run).collect()
}

/// Whether the campaign of this run has no run folders at all, as in an archive that keeps only records.
fn is_only_recorded(results: &Path, run: &Path) -> bool {
    let night: PathBuf = run.iter().take(2).collect();
    !results.join(night).join(RUNS).exists()
}

/// The files of a run, and the bytes that they add to the site, if these are at most `free`.
fn run_files(
    results: &Path,
    run: &Path,
    site: &Path,
    free: u64,
) -> anyhow::Result<(Vec<OwnFile>, u64)> {
    let run = results.join(run);
    anyhow::ensure!(run.is_dir(), "its folder is gone");
    let mut files = own_files::list_below(&run);
    files.retain(|file| file.owner == run && exported::kind(file) == Some(FileKind::Run));
    files.retain(|file| file.path().is_file());
    let size =
        install::size_of(&Vec::from_iter(files.iter().map(OwnFile::path)), results)? + RUN_OVERHEAD;
    anyhow::ensure!(size <= spare_bytes(site), "the disk is nearly full");
    anyhow::ensure!(
        size <= free,
        "the run's {} bytes do not fit into --max-size",
        words::count(size)
    );
    Ok((files, size))
}
