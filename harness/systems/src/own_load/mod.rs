//! The load of a system without a client: its test templates, in the form that Antithesis has published,
//! or the work that its services do by themselves. `docs/reference/compose.md` is the manual.
//!
//! ```text
//! templates.rs   the commands in the images; each template is a workload
//! composer.rs    its generator: which command may begin now
//! runner.rs      its clients: each command is an operation
//! reports.rs     what the SDKs have written so far
//! ```

mod composer;
mod reports;
mod runner;
mod templates;

use std::time::Duration;

pub(crate) use self::runner::TestCommands;
pub(crate) use self::templates::OwnLoad;

/// The function of the operation that waits until an assertion is evaluated.
pub const ASSERT: &str = "assert";
/// The function of the operation that reports the command `first_`, which precedes the load.
pub const FIRST: &str = "first";
/// Time limit of a command before the load or after it.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(240);
/// Commands in a second, unless the description has a rate.
pub(crate) const RATE: f64 = 4.0;

/// Whether this error of an operation means that its command has ended by itself, and not with 0.
pub fn is_failure(error: &str) -> bool {
    error.starts_with(crate::described::live::FAILED)
}

/// The end of a command that has failed.
#[derive(Debug)]
#[non_exhaustive]
pub struct FailedCommand<'a> {
    /// Its exit status.
    pub status: &'a str,
    /// The last line that it printed.
    pub last_line: Option<&'a str>,
}

/// Decodes the error of an operation, which is all that a history has of such a command.
pub fn failed_command(error: &str) -> Option<FailedCommand<'_>> {
    let rest = error.strip_prefix(crate::described::live::FAILED)?.trim_start();
    let (status, output) = rest.split_once(": ").unwrap_or((rest, ""));
    Some(FailedCommand {
        status,
        last_line: output.rsplit(" | ").find(|line| !line.trim().is_empty()),
    })
}
