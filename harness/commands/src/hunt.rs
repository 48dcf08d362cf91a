//! The subcommand `hunt`.

use std::path::PathBuf;

use campaign::executor::shards::FailedStart;
use campaign::search::{self, HuntSpec};
use report::exit_code::Tally;
use runner::run::process::relative_paths;

/// Options of `hunt`.
#[derive(Debug, clap::Args)]
pub struct HuntArgs {
    /// A compose file, or the adapter file of your system; the same as --adapter
    #[arg(conflicts_with = "adapter")]
    file: Option<PathBuf>,
    #[command(flatten)]
    spec: HuntSpec,
}

impl HuntArgs {
    pub fn into_spec(self) -> HuntSpec {
        let HuntArgs { file, mut spec } = self;
        spec.adapter = spec.adapter.or(file);
        spec
    }
}

/// Must be called while the process has one thread.
pub fn run(spec: &HuntSpec) -> anyhow::Result<Tally> {
    let hunted = search::hunt(spec)
        .inspect_err(|error| FailedStart::write(&spec.shard, search::GROUP, &spec.out, error))?;
    relative_paths::print(&hunted.summary);
    Ok(hunted.tally)
}
