//! The subcommand `export`.

use std::fs::FileType;
use std::path::{Path, PathBuf};

use campaign::executor::exported::{Export, ExportOptions};
use campaign::executor::file_tree::{
    create_folder, entries, files_below, remove_folder, total_size,
};
use campaign::executor::shards::FailedStart;
use clap::Args;
use platform::output;
use report::exit_code::Tally;
use report::words;
use runner::run::records::own_files;
use runner::usage::BadUsage;

/// Levels of folders below the given one in which results are searched.
const DEPTH_MAX: usize = 8;

/// Options of `export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Folder with results, or the folder of one suite run, search or run
    #[arg(default_value = "results")]
    results: PathBuf,
    /// New folder for the copy
    #[arg(long, default_value = "export", value_name = "FOLDER")]
    out: PathBuf,
    #[command(flatten)]
    options: ExportOptions,
}

pub fn run(args: &ExportArgs) -> anyhow::Result<Tally> {
    let ExportArgs { results, out, .. } = args;
    if out.symlink_metadata().is_ok() {
        let reason = format!("{} exists already\nhint: --out needs a new folder", out.display());
        return Err(BadUsage(reason).into());
    }
    let mut folders = Vec::new();
    find_results(results, 0, &mut folders).map_err(|error| BadUsage(format!("{error:#}")))?;
    if folders.is_empty() {
        return Err(BadUsage(format!("{} has no results of Breakwater", results.display())).into());
    }
    let copied = folders.iter().try_for_each(|folder| copy_results(args, folder));
    // A part of the files must not be taken for the whole. The folder has nothing of the user's.
    copied.inspect_err(|_| drop(remove_folder(out)))?;
    let files = files_below(out, usize::MAX)?;
    output::result(&format!(
        "exported {} with {} bytes to {}\n",
        words::format_count(files.len() as u64, "file"),
        words::count(total_size(&files)?),
        out.display()
    ));
    if args.options.has_private_files() {
        output::note(
            "warning: the included files may contain passwords and keys, so read them before you share them",
        );
    }
    Ok(Tally::single_success())
}

fn is_campaign(folder: &Path) -> bool {
    [own_files::RECORD, "record.json", "hunt.json"].iter().any(|it| folder.join(it).is_file())
}

/// Collects the folders of campaigns, of single runs, and of shards that did not start.
fn find_results(folder: &Path, depth: usize, found: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    if is_campaign(folder) || report::recorded_run::info(folder).is_ok() {
        found.push(folder.to_owned());
    } else if depth < DEPTH_MAX {
        found.extend(FailedStart::read(folder).map(|_| folder.to_owned()));
        for inner in entries(folder, FileType::is_dir)? {
            find_results(&inner, depth + 1, found)?;
        }
    }
    Ok(())
}

fn copy_results(args: &ExportArgs, folder: &Path) -> anyhow::Result<()> {
    let ExportArgs { results, out, options } = args;
    let failed = FailedStart::read(folder);
    let files = match failed {
        Some(_) => Vec::new(),
        None if is_campaign(folder) => own_files::of_campaign(folder),
        None => own_files::list_below(folder),
    };
    // The campaign above a single run has recorded the paths of its command line.
    let above = folder.ancestors().map(Path::to_owned);
    let export =
        Export::new([results, out], options, files.iter().map(|it| it.owner.clone()).chain(above))?;
    if let Some(FailedStart { file, .. }) = failed {
        let copy = out.join(file.strip_prefix(results)?);
        copy.parent().map_or(Ok(()), create_folder)?;
        std::fs::write(copy, export.text(&String::from_utf8_lossy(&std::fs::read(file)?)))?;
    }
    export.add(&files)?;
    export.add_records(&files)
}
