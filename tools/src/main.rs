//! Tools that measure Breakwater itself. They are not part of its executable or its packages.

mod checkers;
mod hunt;

use clap::{Parser, Subcommand};
use report::exit_code::Tally;
// Only examples and benchmarks need these two, and `cargo test` would report them as unused.
#[cfg(test)]
use {differential as _, divan as _};

/// Measures Breakwater itself.
#[derive(Debug, Parser)]
#[command(name = "tools", max_term_width = 100)]
enum Tool {
    /// Measure the CPU time that `hunt` needs for each planted or published bug
    BenchHunt(hunt::BenchmarkSpec),
    /// Measure the time and memory that the checkers need for generated histories
    BenchCheckers(checkers::CheckerBenchArgs),
}

impl Tool {
    fn run(self) -> anyhow::Result<Tally> {
        match self {
            Tool::BenchHunt(spec) => hunt::benchmark(&spec),
            Tool::BenchCheckers(args) => {
                args.check()?;
                Ok(checkers::measure(&args)?)
            }
        }
    }
}

fn main() {
    harness::internal::set_commit(git_commit::current!());
    campaign::search::source::OBSERVER.get_or_init(|| hunt::record);
    let is_tool = |word: &str| Tool::has_subcommand(word) || ["-h", "--help"].contains(&word);
    // A search starts its runs and their nodes from its own executable, so that must be Breakwater too.
    if std::env::args_os().nth(1).is_some_and(|word| !word.to_str().is_some_and(is_tool)) {
        std::process::exit(harness::main());
    }
    let tool = Tool::parse();
    std::process::exit(harness::internal::stoppable(|| Ok(tool.run()?.exit_code())));
}
