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

use platform::NodeId;
use workloads::generator::Invocation;

pub(crate) use self::runner::TestCommands;
use self::templates::Kind;
pub(crate) use self::templates::{FOLDER as TEMPLATES, Images, OwnLoad};
use crate::Adapter;

/// The function of the operation that waits until an assertion is evaluated.
pub const ASSERT: &str = record::commands::ASSERT;
/// The function of the operation that reports the command `first_`, which precedes the load.
pub const FIRST: &str = "first";
/// Time limit of a command before the load or after it, unless the adapter file has a limit.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(240);
/// Time limit for the report that the set-up is complete, unless the adapter file has a limit.
const SETUP_TIMEOUT: Duration = Duration::from_secs(600);
/// Commands in a second, unless the adapter file has a rate.
pub(crate) const RATE: f64 = 4.0;

/// Whether this error of an operation means that its command has ended by itself, and not with 0.
pub fn is_failure(error: &str) -> bool {
    error.starts_with(crate::adapted::live::FAILED)
}

/// The end of a command that has failed.
#[derive(Debug)]
pub struct FailedCommand<'a> {
    /// Its exit status.
    pub status: &'a str,
    /// The last line of its stdout and of its stderr, where it printed any.
    pub last_lines: Vec<&'a str>,
}

/// Decodes the error of an operation, which is all that a history has of such a command.
pub fn failed_command(error: &str) -> Option<FailedCommand<'_>> {
    let rest = error.strip_prefix(crate::adapted::live::FAILED)?.trim_start();
    let (status, output) = rest.split_once(": ").unwrap_or((rest, ""));
    Some(FailedCommand {
        status,
        last_lines: output
            .splitn(2, crate::adapted::live::STDERR)
            .filter_map(|part| part.rsplit(" | ").find(|line| !line.trim().is_empty()))
            .collect(),
    })
}

/// Whether a command such as `bank/finally_total` ends a run.
pub fn is_final_check(command: &str) -> bool {
    Kind::of(command).is_some_and(Kind::is_final)
}

/// Whether a command checks the system, and makes no load.
pub fn is_check(command: &str) -> bool {
    is_final_check(command) || Kind::of(command) == Some(Kind::Anytime)
}

/// Whether a command makes load. The other commands set the system up or check its state.
pub fn is_driver(command: &str) -> bool {
    Kind::of(command).is_some_and(Kind::is_driver)
}

/// A test command in its container.
#[derive(Debug)]
pub struct PlacedCommand {
    pub node: NodeId,
    pub invocation: Invocation,
}

impl Adapter {
    /// The names of the test commands of a workload, such as `bank/first_open`.
    pub fn test_commands<'a>(&'a self, workload: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let commands = self.own_load().map_or(&[][..], |load| load.commands(workload));
        commands.iter().map(|command| command.name.as_str())
    }

    /// Maximum number of test commands that begin per second.
    pub fn command_rate(&self) -> f64 {
        self.tests.rate.unwrap_or(RATE)
    }

    /// The time limit for the report that the set-up is complete; none if the load does not wait for it.
    pub fn setup_timeout(&self) -> Option<Duration> {
        let has_commands = self.own_load()?.has_commands();
        let waits =
            self.tests.reports_setup.unwrap_or(has_commands) && self.node.assertions != Some(false);
        waits.then(|| self.tests.setup_timeout.unwrap_or(SETUP_TIMEOUT))
    }

    /// The time that a test command gets before the load, or after it.
    pub fn command_timeout(&self) -> Duration {
        self.tests.command_timeout.unwrap_or(COMMAND_TIMEOUT)
    }

    /// Sequences that together have every command of a template. The rules allow each sequence on a new
    /// cluster. Empty without commands.
    pub fn command_sequences(&self, workload: &str) -> Vec<Vec<PlacedCommand>> {
        composer::sequences(self.own_load().map_or(&[], |load| load.commands(workload)))
    }
}
