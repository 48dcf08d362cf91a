//! The command line: `server serve` runs a node, `server config` prints its settings file, `server
//! ctl` is a client, and `server restore`, `recover`, `verify` and `finish-upgrade` work on files
//! without a running node. Programs that embed a server can use it too.

mod ctl;
mod network;
#[cfg(feature = "rocksdb")]
mod offline;
mod serve;

use std::fmt;

use clap::{Parser, Subcommand};

pub use ctl::{CtlArgs, perform};
pub use serve::{Peers, ServeArgs, StorageKind, UsageError, run, run_layered};

/// The command succeeded.
pub(crate) const EXIT_OK: i32 = 0;
/// The server could not start; the request surely had no effect.
pub const EXIT_FAILURE: i32 = 1;
/// The command line is invalid.
pub const EXIT_USAGE: i32 = 254;

/// A replicated key-value store.
#[derive(Debug, Parser)]
#[command(name = "server", version)]
struct Cli {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Run one node of a cluster.
    Serve(Box<ServeArgs>),
    /// Print a settings file with every key, its default and what it means.
    Config,
    /// Speak to a cluster.
    Ctl(Box<CtlArgs>),
    /// Make the data directories of a new cluster from a backup.
    #[cfg(feature = "rocksdb")]
    Restore(offline::RestoreArgs),
    /// After the loss of a majority, make the data directories of a new cluster from those of the
    /// surviving nodes. Acknowledged writes may be lost.
    #[cfg(feature = "rocksdb")]
    Recover(offline::RecoverArgs),
    /// Check a backup, or the data directory of a stopped node, without changing it.
    ///
    /// Exit codes: 0 intact, 1 could not be checked, 74 damaged, 254 invalid command line.
    #[cfg(feature = "rocksdb")]
    Verify(offline::VerifyArgs),
    /// Let a stopped node use the features of this version. Once all members of a group do, the
    /// version before may not be able to read their data directories.
    #[cfg(feature = "rocksdb")]
    FinishUpgrade(offline::FinishUpgradeArgs),
}

/// Parses the process's arguments, runs what they say, and returns the exit code.
// See `ctl::run`.
#[inline]
pub fn main() -> i32 {
    match Cli::try_parse() {
        Ok(Cli { command: CliCommand::Serve(args) }) => run(*args),
        Ok(Cli { command: CliCommand::Config }) => serve::print_sample(),
        Ok(Cli { command: CliCommand::Ctl(args) }) => ctl::run(*args),
        #[cfg(feature = "rocksdb")]
        Ok(Cli { command: CliCommand::Restore(args) }) => offline::restore(args),
        #[cfg(feature = "rocksdb")]
        Ok(Cli { command: CliCommand::Recover(args) }) => offline::recover(args),
        #[cfg(feature = "rocksdb")]
        Ok(Cli { command: CliCommand::Verify(args) }) => offline::verify(&args),
        #[cfg(feature = "rocksdb")]
        Ok(Cli { command: CliCommand::FinishUpgrade(args) }) => offline::finish_upgrade(&args),
        Err(error) => {
            let code = if error.use_stderr() { EXIT_USAGE } else { EXIT_OK };
            // If the message cannot be printed, the exit code must be enough.
            let _ = error.print();
            code
        }
    }
}

fn fail(error: &dyn fmt::Display, code: i32) -> i32 {
    eprintln!("error: {error}");
    code
}
