//! The subcommand `site`.

mod install;
mod page;

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use campaign::executor::disk_space::spare_bytes;
use campaign::executor::exported::{self, ExportOptions, FileKind};
use campaign::executor::file_tree::{create_folder, groups, is_below, no_results, remove_folder};
use campaign::executor::folder::{CampaignFolders, FolderLock, RUNS};
use campaign::{search, suites};
use clap::Args;
use platform::output;
use record::program;
use report::exit_code::Tally;
use report::{files, words};
use runner::run::records::own_files::{self, OwnFile};
use runner::usage::{BadUsage, bytes};

use self::page::Group;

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
    let names = groups(&args.results)?;
    let out = args.out.canonicalize().or_else(|_| std::path::absolute(&args.out))?;
    let draft = out.with_added_extension("draft");
    for folder in [&out, &draft] {
        install::check_site(folder, &args.results)?;
    }
    let _lock = FolderLock::create(&draft)?;
    install::clear_draft(&draft)?;
    let summary = export(args, names, &draft)
        .and_then(|summary| install::install(&draft, &out).map(|()| summary));
    // A draft that stays behind must not hide the first error.
    let _ = remove_folder(&draft);
    output::result(&format!("{}index       {}\n", summary?, args.out.join("index.html").display()));
    Ok(Tally::single_success())
}

/// Writes the site into a new folder. Returns the lines for the terminal.
fn export(args: &SiteArgs, names: Vec<String>, site: &Path) -> anyhow::Result<String> {
    let groups = export_pages(&args.results, names, site)?;
    let mut runs = runs_by_priority(&groups);
    let write_index = |left_out: usize| {
        files::write_atomically(&site.join("index.html"), page::index(&groups, left_out).as_bytes())
    };
    let site_size = || install::size(site);

    // First the complete site without any run, so that every link has a target.
    write_index(runs.len())?;
    for group in &groups {
        for night in &group.nights {
            let folder = site.join(&group.name).join(&night.name);
            let placeholder = page::no_report(night.job_url.as_deref());
            for run in night.runs.iter().chain(&night.further_runs).filter(|run| is_below(run)) {
                create_folder(&folder.join(run))?;
                files::write_atomically(
                    &folder.join(run).join("report.html"),
                    placeholder.as_bytes(),
                )?;
            }
        }
    }
    let pages = site_size()?;
    let mut free = (args.max_size as u64).checked_sub(pages).ok_or_else(|| {
        BadUsage(format!(
            "the pages alone need {} bytes, more than --max-size\n\
             hint: `{} prune --keep NUMBER` removes old results",
            words::count(pages),
            program::command()
        ))
    })?;
    runs.retain(|run| !is_only_recorded(&args.results, run));
    let mut left_out = 0;
    for run in &runs {
        match run_files(&args.results, run, site, free) {
            Ok((files, size)) => {
                let usual = ExportOptions::default();
                files
                    .iter()
                    .try_for_each(|file| exported::copy(file, &args.results, site, &usual))?;
                free -= size;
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
         size        {} bytes\n",
        groups.iter().map(|group| group.nights.len()).sum::<usize>(),
        runs.len() - left_out,
        words::count(site_size()?),
    ))
}

fn export_pages(results: &Path, names: Vec<String>, site: &Path) -> anyhow::Result<Vec<Group>> {
    let mut suites = Vec::new();
    let mut searches = Vec::new();
    for name in names {
        let from = CampaignFolders::new(results, &name)?;
        let to = CampaignFolders::new(site, &name)?;
        let nights = suites::archive::export(&from, &to)?;
        suites.push(Group { name: name.clone(), is_suite: true, nights });
        searches.push(Group {
            name,
            is_suite: false,
            nights: search::archive::export(&from, &to)?,
        });
    }
    let groups: Vec<Group> =
        suites.into_iter().chain(searches).filter(|group| !group.nights.is_empty()).collect();
    anyhow::ensure!(!groups.is_empty(), no_results(results));
    Ok(groups)
}

/// The folders of all failed runs, relative to the results: the first run of each failure, newest campaign first, and
/// then the further runs.
fn runs_by_priority(groups: &[Group]) -> Vec<PathBuf> {
    let mut ranked = Vec::new();
    for group in groups {
        for night in &group.nights {
            let folder = Path::new(&group.name).join(&night.name);
            for (is_further, runs) in [(false, &night.runs), (true, &night.further_runs)] {
                let rank = (is_further, Reverse(&night.age));
                let runs = runs.iter().filter(|run| is_below(run));
                ranked.extend(runs.map(|run| (rank, folder.join(run))));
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
    let size = install::size_of(&Vec::from_iter(files.iter().map(OwnFile::path)), results)?;
    anyhow::ensure!(size <= spare_bytes(site), "the disk is nearly full");
    anyhow::ensure!(
        size <= free,
        "the run's {} bytes do not fit into --max-size",
        words::count(size)
    );
    Ok((files, size))
}
