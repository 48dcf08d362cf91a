//! The subcommand `compare`.

use std::path::PathBuf;

use clap::Args;
use platform::output;
use report::exit_code::Tally;
use report::files;

use crate::comparison::{Group, compare_groups, page, text};

/// Options of `compare`.
#[derive(Debug, Args)]
pub struct CompareArgs {
    /// The baseline: the folder of a run, or a folder with runs
    #[arg(value_name = "A")]
    pub a: PathBuf,
    /// The folder to compare with the baseline
    #[arg(value_name = "B")]
    pub b: PathBuf,
    /// Print JSON instead of a table
    #[arg(long)]
    pub json: bool,
    /// Write the comparison to this file, as a page
    #[arg(long = "html", alias = "page", value_name = "FILE")]
    pub page: Option<PathBuf>,
}

/// Compares two groups of runs. A difference is no failure, but having nothing to compare is one.
pub(crate) fn run(args: &CompareArgs) -> anyhow::Result<Tally> {
    let comparison = compare_groups(&Group::read(&args.a)?, &Group::read(&args.b)?);
    if let Some(path) = &args.page {
        files::write_atomically(path, page::render(&comparison).as_bytes())?;
    }
    if args.json {
        output::result(&format!("{}\n", serde_json::to_string_pretty(&comparison)?))
    } else {
        output::result(&text::render(&comparison))
    }
    Ok(if comparison.has_evidence() { Tally::done() } else { Tally::planned(1) })
}
