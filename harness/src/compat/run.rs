//! The released items of `harness::run`.

use std::path::Path;

use self::args::RunArgs;
use self::options::RunOptions;
use crate::run::{ChosenPlatform, RunError, RunSpec, tally_of};
use crate::usage::BadUsage;

pub mod args {
    pub use crate::run::spec::{RunArgs, World};
}

pub mod options;

pub mod cluster {
    pub use crate::run::nodes::cluster::*;
}

pub mod command_line {
    pub use crate::run::process::command_line::*;
}

pub mod find_runs {
    pub use crate::run::records::find_runs::*;
}

pub mod live_run {
    pub use crate::run::records::live_run::*;
}

pub mod memory_watch {
    pub use crate::run::watchers::memory_watch::*;
}

pub mod progress {
    pub use crate::run::process::progress::*;
}

pub mod recorder {
    pub use crate::run::load::recorder::*;
}

pub mod role_watch {
    pub use crate::run::watchers::role_watch::*;
}

pub mod run_folder {
    pub use crate::run::records::run_folder::*;
}

pub mod runner {
    pub use crate::run::load::runner::*;
}

pub mod scheduler {
    pub use crate::run::load::scheduler::*;
}

pub mod stop {
    pub use crate::run::process::stop::*;
}

pub mod run_series {
    use super::RunOptions;
    pub use crate::executor::series::RunSeriesError;

    /// Makes all runs of `--runs`. Returns the exit code.
    pub fn run(options: &RunOptions) -> Result<i32, RunSeriesError> {
        Ok(crate::executor::series::run(&options.resolved())?.exit_code())
    }
}

/// Makes one run. Returns the exit code.
pub async fn run(options: RunOptions, chosen: ChosenPlatform) -> Result<i32, RunError> {
    Ok(tally_of(crate::run::make(options.resolved(), chosen).await?.as_ref()).exit_code())
}

impl RunSpec {
    /// See [`RunSpec::from_scenario`].
    #[doc(hidden)]
    pub fn of_scenario(scenario: impl AsRef<Path>) -> Result<RunSpec, BadUsage> {
        RunSpec::from_scenario(scenario)
    }

    /// Changes any of the first options. Each has a setter too.
    #[doc(hidden)]
    pub fn with(mut self, change: impl FnOnce(&mut RunArgs)) -> RunSpec {
        change(&mut self.args);
        self
    }
}
