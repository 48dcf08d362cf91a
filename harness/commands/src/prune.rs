//! The subcommand `prune`.

use std::path::PathBuf;

use campaign::archive::{Pruned, Retention};
use campaign::executor::file_tree::{groups, no_results};
use campaign::executor::folder::CampaignFolders;
use campaign::{search, suites};
use clap::Args;
use platform::output;
use report::exit_code::Tally;
use report::words;

/// Options of `prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Folder with the results
    #[arg(default_value = "results")]
    results: PathBuf,
    #[command(flatten)]
    retention: Retention,
}

/// Removes old results, and prints a line for each suite and for the searches.
pub fn run(args: &PruneArgs) -> anyhow::Result<Tally> {
    let mut has_results = false;
    for group in groups(&args.results)? {
        let folder = CampaignFolders::new(&args.results, &group)?;
        for prune in [suites::archive::prune, search::archive::prune] {
            let Pruned { kept, nights, runs } = prune(&folder, &args.retention)?;
            if kept > 0 {
                has_results = true;
                output::result(&format!(
                    "{group}: kept {}; removed {nights} older, and the files of {}\n",
                    words::format_count(kept as u64, "result"),
                    words::format_count(runs, "valid run"),
                ));
            }
        }
    }
    anyhow::ensure!(has_results, no_results(&args.results));
    Ok(Tally::single_success())
}
