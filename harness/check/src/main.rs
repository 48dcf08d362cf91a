//! `harness check` as a program of its own, which compiles in a fraction of the time.

use check::args::CheckArgs;
use clap::Parser;
use record::output;
use report::exit_code::{Exit, Tally};

/// Judges recorded histories.
#[derive(Parser)]
#[command(version)]
struct Cli {
    #[command(flatten)]
    args: CheckArgs,
}

fn main() {
    record::stop::listen_and_tell();
    let tally = match Cli::try_parse() {
        Ok(Cli { args }) => check::commands::check(&args, env!("CARGO_PKG_VERSION"))
            .unwrap_or_else(|error| {
                output::note(&format!("error: {}", output::format_error_chain(error.as_ref())));
                Tally::from(Exit::BadUsage)
            }),
        Err(error) => {
            let _ = error.print();
            if error.use_stderr() { Tally::from(Exit::BadUsage) } else { Tally::single_success() }
        }
    };
    std::process::exit(tally.exit_code());
}
