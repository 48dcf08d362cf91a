//! The options of `bench-checkers`.

use std::time::Duration;

use clap::Args;
use runner::usage::{BadUsage, bytes, duration, unknown_name_error};

/// What `bench-checkers` measures.
#[derive(Debug, Clone, Args)]
pub(crate) struct CheckerBenchArgs {
    /// Only checkers of these models, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "MODELS")]
    pub models: Vec<String>,
    /// Sizes of the histories in operations, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "1000,10000,100000,1000000",
        value_name = "COUNTS"
    )]
    pub sizes: Vec<usize>,
    /// Include histories of 10 million operations
    #[arg(long)]
    pub huge: bool,
    /// All combinations of sizes, clients, crashes and keys, instead of one at a time
    #[arg(long)]
    pub full: bool,
    /// Time limit for one check
    #[arg(long = "case-budget", default_value = "60s", value_parser = duration, value_name = "TIME")]
    pub case_time_limit: Duration,
    /// Memory limit for one check, besides the history
    #[arg(long = "case-memory-budget", default_value = "4GiB", value_parser = bytes, value_name = "BYTES")]
    pub case_memory_limit: usize,
    /// Seed of the histories
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Print JSON instead of the table
    #[arg(long)]
    pub json: bool,
    /// Run as the child process of one case
    #[arg(long, hide = true)]
    pub case: Option<String>,
}

impl CheckerBenchArgs {
    /// Refuses invalid options.
    pub(crate) fn check(&self) -> Result<(), BadUsage> {
        let is_unknown = |name: &&String| synthetic::find_synthetic_model(name).is_none();
        if let Some(unknown_name) = self.models.iter().find(is_unknown) {
            let names = synthetic::SYNTHETIC.iter().map(|synthetic| synthetic.model);
            return Err(unknown_name_error("model", unknown_name, names));
        }
        if self.sizes.is_empty() || self.sizes.iter().any(|size| !(10..=100_000_000).contains(size))
        {
            return Err(BadUsage(
                "--sizes must be between 10 and 100000000\nhint: --sizes 1000,10000".to_owned(),
            ));
        }
        Ok(())
    }
}
