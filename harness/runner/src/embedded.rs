//! Starts a run or a search from a test. The work happens in a child process of the same program, which
//! `harness::embed!` turns into Breakwater before its `main` begins.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::prctl;
use nix::sys::signal::Signal;
use platform::own_process::own_binary;
use report::exit_code::Exit;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::run::command_line::EMBEDDED;
use crate::run::{Finished, RunSpec};
use crate::usage::BadUsage;

/// The variable with the task of a child process, as JSON.
pub const TASK: &str = "BREAKWATER_TASK";

/// Whether this program has `harness::embed!`.
pub static CAN_RUN: AtomicBool = AtomicBool::new(false);

/// A run, a search or an explanation that has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NoVerdict {
    /// The program lacks `harness::embed!`.
    #[error(
        "this program cannot start runs\nhint: add `harness::embed!();` outside of any function"
    )]
    NotEmbedded,
    /// The specification is faulty.
    #[error(transparent)]
    Usage(#[from] BadUsage),
    /// The process of the run could not be started.
    #[error("cannot start a run: {0}")]
    Start(#[from] std::io::Error),
    /// The run was refused, or its nodes did not start.
    #[error("the run ended with exit code {exit_code} and without a verdict:\n{messages}")]
    Ended {
        /// See [`report::exit_code`].
        exit_code: i32,
        /// Its stderr.
        messages: String,
    },
}

/// Performs the task with this name and `spec` in a child process, and waits for its result.
pub fn perform<T: DeserializeOwned>(
    name: &str,
    spec: &impl Serialize,
    arguments: &[String],
) -> Result<T, NoVerdict> {
    if !CAN_RUN.load(Ordering::Relaxed) {
        return Err(NoVerdict::NotEmbedded);
    }
    let mut command = Command::new(own_binary());
    command.args(arguments).stdin(Stdio::null());
    let task = serde_json::to_string(&std::collections::BTreeMap::from([(name, spec)]));
    command.env(TASK, task.map_err(std::io::Error::from)?);
    command.env(EMBEDDED, "1");
    // SAFETY: prctl is async-signal-safe.
    unsafe {
        command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?));
    }
    let output = command.output()?;
    // A client in Rust may print too.
    let stdout = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(stdout.lines().next_back().unwrap_or_default()).map_err(|_| {
        NoVerdict::Ended {
            exit_code: output.status.code().unwrap_or(Exit::HarnessFailure.code()),
            messages: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        }
    })
}

impl RunSpec {
    /// Executes the run in a child process, and waits for its results. Any thread may call this, and several at the
    /// same time. A violation is a result, not an error.
    pub fn run(&self) -> Result<Finished, NoVerdict> {
        if self.runs != 1 || self.hold {
            let reason = "a specification makes one run, without `runs` and `hold`".to_owned();
            return Err(BadUsage(reason).into());
        }
        // The arguments make the command that repeats the run.
        perform("Run", self, &self.arguments()?)
    }
}
