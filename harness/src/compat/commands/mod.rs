//! The released items of `harness::commands`. Each function returns the exit code of its subcommand,
//! and most must be called while the process has one thread.

pub mod crash_points;
pub mod findings;
pub mod hunt;
pub mod partial;
pub mod replay;
pub mod shrink;
pub mod suite;
pub mod why;

pub use self::list::list;
pub use self::report::report;

pub mod bench {
    pub use crate::subcommands::bench::{
        BenchArgs, BenchError, Compared, LoadError, LoadFailure, Operation, SubjectError,
    };

    /// Measures the store.
    pub async fn run(args: BenchArgs) -> Result<i32, BenchError> {
        Ok(crate::subcommands::bench::measure(args).await?.exit_code())
    }
}

pub mod checker_bench {
    pub use crate::subcommands::bench::checkers::CheckerBenchArgs;
    use crate::subcommands::bench::checkers::{CheckerBenchError, measure};

    /// Measures the checkers.
    pub fn run(args: &CheckerBenchArgs, seed: u64, json: bool) -> Result<i32, CheckerBenchError> {
        Ok(measure(args, seed, json)?.exit_code())
    }
}

pub mod compare {
    pub use crate::subcommands::compare::CompareArgs;
    use crate::subcommands::compare::{CompareSpec, run};

    /// Compares two groups of runs.
    pub fn compare(args: &CompareArgs) -> anyhow::Result<i32> {
        Ok(run(&CompareSpec {
            args: args.clone(),
            fail_on_regression: false,
            waivers: Default::default(),
        })?
        .exit_code())
    }
}

pub mod exec {
    use std::ffi::OsString;
    use std::path::Path;

    use crate::subcommands::exec::{ExecArgs, run};

    /// Runs a command that can reach the nodes of the run in `folder`.
    pub fn exec(folder: &Path, command: &[OsString]) -> anyhow::Result<i32> {
        Ok(run(&ExecArgs { run: folder.to_owned(), command: command.to_vec() })?.0)
    }
}

pub mod list {
    pub use crate::subcommands::list::list;
}

pub mod report {
    use std::path::Path;

    use crate::subcommands::report::{ReportArgs, run};

    /// Judges a recorded run again, and rewrites its report.
    pub fn report(folder: &Path) -> anyhow::Result<i32> {
        Ok(run(&ReportArgs { run: folder.to_owned() })?.exit_code())
    }
}

pub mod sealed_check {
    pub use crate::subcommands::sealed_check::SealedCheckArgs;

    /// Makes pairs of sealed runs, and compares them.
    pub fn run(args: &SealedCheckArgs) -> anyhow::Result<i32> {
        Ok(crate::subcommands::sealed_check::run(args)?.exit_code())
    }
}

pub mod serve {
    pub use crate::subcommands::serve::ServeArgs;
    use crate::subcommands::serve::ServeError;

    /// Serves until Ctrl-C.
    pub async fn serve(args: ServeArgs) -> Result<i32, ServeError> {
        Ok(crate::subcommands::serve::serve(args).await?.exit_code())
    }
}
