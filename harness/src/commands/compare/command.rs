//! The subcommand `compare`.

use std::path::PathBuf;

use clap::Args;
use platform::output;
use report::{exit_code, files};

use super::comparison::compare_groups;
use super::sample::Group;
use super::{page, text};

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

/// Compares two groups of runs. Returns the exit code: unknown if nothing could be compared. A
/// difference is not a failure.
pub fn compare(args: &CompareArgs) -> anyhow::Result<i32> {
    let (a, b) = (Group::read(&args.a)?, Group::read(&args.b)?);
    let comparison = compare_groups(&a, &b);
    if let Some(path) = &args.page {
        files::write_atomically(path, page::render(&comparison).as_bytes())?;
    }
    if args.json {
        output::result(&format!("{}\n", serde_json::to_string_pretty(&comparison)?))
    } else {
        output::result(&text::render(&comparison))
    }
    Ok(if comparison.has_evidence() { exit_code::VALID } else { exit_code::UNKNOWN })
}
