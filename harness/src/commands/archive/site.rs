//! The subcommand `site`.

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use platform::output;
use record::program;
use report::{exit_code, files, words};

use super::file_tree::{
    copy_file, create_folder, files_below, groups, is_below, no_results, remove_folder, total_size,
};
use super::page::{self, Group};
use crate::commands::suite::{SuiteFolder, date_and_number};
use crate::commands::{hunt, suite};
use crate::usage::{BadUsage, bytes};

/// A file that marks a folder as a site, which a later export may replace.
const MARKER: &str = ".breakwater-site";
/// Levels of a run that are exported: down to `nodes/n1/log`, without the nodes' data.
const RUN_DEPTH: usize = 2;

/// Options of `site`.
#[derive(Debug, Args)]
pub(crate) struct SiteArgs {
    /// Folder with the results
    #[arg(default_value = "results")]
    results: PathBuf,
    /// Folder for the site; an earlier site in it is replaced
    #[arg(long, default_value = "site", value_name = "FOLDER")]
    out: PathBuf,
    /// Size limit; repetitions are left out first, then the oldest failed runs
    #[arg(long, default_value = "450MiB", value_parser = bytes, value_name = "SIZE")]
    max_size: usize,
}

/// Exports the site. An earlier one is replaced only when the new one is complete.
pub(crate) fn site(args: &SiteArgs) -> anyhow::Result<i32> {
    let names = groups(&args.results)?;
    let out = args.out.canonicalize().or_else(|_| std::path::absolute(&args.out))?;
    let draft = out.with_added_extension("draft");
    for folder in [&out, &draft] {
        check_replaceable(folder, &args.results)?;
    }
    remove_folder(&draft)?;
    let summary = export(args, names, &draft).inspect_err(|_| {
        // A draft that stays behind must not hide the first error.
        let _ = remove_folder(&draft);
    })?;
    remove_folder(&out)?;
    fs::rename(&draft, &out).with_context(|| format!("move the site to {}", out.display()))?;
    output::result(&format!("{summary}index       {}\n", args.out.join("index.html").display()));
    Ok(exit_code::VALID)
}

fn check_replaceable(folder: &Path, results: &Path) -> Result<(), BadUsage> {
    let is_empty = fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none());
    let holds_results = results.canonicalize().is_ok_and(|results| results.starts_with(folder));
    if !folder.exists() || is_empty || (folder.join(MARKER).exists() && !holds_results) {
        return Ok(());
    }
    Err(BadUsage(format!(
        "{} holds other files than an earlier site\nhint: --out needs a new or empty folder",
        folder.display()
    )))
}

/// Writes the site into a new folder. Returns the lines for the terminal.
fn export(args: &SiteArgs, names: Vec<String>, site: &Path) -> anyhow::Result<String> {
    create_folder(site)?;
    files::write_atomically(&site.join(MARKER), b"The command `site` replaces this folder.\n")?;
    let groups = export_pages(&args.results, names, site)?;
    let runs = runs_by_priority(&groups);
    let write_index = |left_out: usize| {
        files::write_atomically(&site.join("index.html"), page::index(&groups, left_out).as_bytes())
    };
    let site_size = || total_size(&files_below(site, usize::MAX)?);

    // First the complete site without any run, so that every link has a target.
    write_index(runs.len())?;
    for run in &runs {
        create_folder(&site.join(run))?;
        files::write_atomically(&site.join(run).join("report.html"), page::NO_REPORT.as_bytes())?;
    }
    let pages = site_size()?;
    let mut room = (args.max_size as u64).checked_sub(pages).ok_or_else(|| {
        BadUsage(format!(
            "the pages alone need {} bytes, more than --max-size\n\
             hint: `{} prune --keep NUMBER` removes old results",
            words::count(pages),
            program::command()
        ))
    })?;
    let mut left_out = 0;
    for run in &runs {
        match run_files(&args.results.join(run), room) {
            Ok((files, size)) => {
                files.iter().try_for_each(|file| copy_file(file, &args.results, site))?;
                room -= size;
            }
            Err(reason) => {
                output::note(&format!("warning: {} is left out: {reason:#}", run.display()));
                left_out += 1;
            }
        }
    }
    write_index(left_out)?;
    Ok(format!(
        "results     {}\nfailed runs {} exported, {left_out} left out\n\
         size        {} bytes, of which {} are pages\n",
        groups.iter().map(|group| group.nights.len()).sum::<usize>(),
        runs.len() - left_out,
        words::count(site_size()?),
        words::count(pages),
    ))
}

fn export_pages(results: &Path, names: Vec<String>, site: &Path) -> anyhow::Result<Vec<Group>> {
    let mut suites = Vec::new();
    let mut searches = Vec::new();
    for name in names {
        let from = SuiteFolder::new(results, &name)?;
        let to = SuiteFolder::new(site, &name)?;
        let nights = suite::archive::export(&from, &to)?;
        suites.push(Group { name: name.clone(), is_suite: true, nights });
        searches.push(Group { name, is_suite: false, nights: hunt::archive::export(&from, &to)? });
    }
    let groups: Vec<Group> =
        suites.into_iter().chain(searches).filter(|group| !group.nights.is_empty()).collect();
    anyhow::ensure!(!groups.is_empty(), no_results(results));
    Ok(groups)
}

/// The folders of all failed runs, relative to the results: the first run of each failure, newest
/// night first, and then the further ones.
fn runs_by_priority(groups: &[Group]) -> Vec<PathBuf> {
    let mut ranked = Vec::new();
    for group in groups {
        for night in &group.nights {
            let folder = Path::new(&group.name).join(&night.name);
            for (is_further, runs) in [(false, &night.runs), (true, &night.further_runs)] {
                let rank = (is_further, Reverse(date_and_number(&night.name)));
                let runs = runs.iter().filter(|run| is_below(run));
                ranked.extend(runs.map(|run| (rank, folder.join(run))));
            }
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, run)| run).collect()
}

/// The files of a run with their size, if they fit into `room` bytes.
fn run_files(run: &Path, room: u64) -> anyhow::Result<(Vec<PathBuf>, u64)> {
    let files = files_below(run, RUN_DEPTH)?;
    let size = total_size(&files)?;
    anyhow::ensure!(size <= room, "its {} bytes do not fit into --max-size", words::count(size));
    Ok((files, size))
}
