//! The harness's side of commands in a live container.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use images::{Ended, LiveCommand};
use platform::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// Longest answer of an agent.
const ANSWER_BYTES_MAX: u64 = 1 << 20;
/// Characters at the end of the output that are shown in an error.
const SHOWN_MAX: usize = 600;
/// Time for a container to take commands after its start, and the pause between two attempts.
const AGENT_TIMEOUT: Duration = Duration::from_secs(30);
const AGENT_INTERVAL: Duration = Duration::from_millis(50);

/// A command without an exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoStatus {
    NotRunning,
    /// The node exited during the command, which may have done a part of its work.
    NodeEnded,
}

impl fmt::Display for NoStatus {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            NoStatus::NotRunning => "its container is not running",
            NoStatus::NodeEnded => "its container has ended",
        })
    }
}

/// The socket of the agent of a node.
pub(super) fn socket(node: NodeId) -> PathBuf {
    images::layers_folder().join(format!("{node}.agent"))
}

/// Waits until a container that has just been started takes commands, or else for a timeout.
pub(crate) async fn await_agent(node: NodeId) {
    let listens = async {
        while UnixStream::connect(socket(node)).await.is_err() {
            tokio::time::sleep(AGENT_INTERVAL).await;
        }
    };
    // The command that follows reports the failure.
    let _ = tokio::time::timeout(AGENT_TIMEOUT, listens).await;
}

/// Runs a command to its end. It is killed if the future is dropped.
pub(crate) async fn run(node: NodeId, command: &LiveCommand) -> Result<Ended, NoStatus> {
    let mut stream = UnixStream::connect(socket(node)).await.map_err(|_| NoStatus::NotRunning)?;
    let exchange = async {
        let mut line = serde_json::to_vec(command)?;
        line.push(b'\n');
        stream.write_all(&line).await?;
        let mut answer = Vec::new();
        (&mut stream).take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await?;
        io::Result::Ok(serde_json::from_slice(&answer)?)
    };
    exchange.await.map_err(|_| NoStatus::NodeEnded)
}

/// The answer to a question for the agent itself; none if its container does not run.
pub(crate) async fn ask_agent(node: NodeId, question: &LiveCommand) -> Option<String> {
    let ended = tokio::time::timeout(AGENT_TIMEOUT, run(node, question)).await.ok()?.ok()?;
    Some(ended.stdout)
}

/// The stdout of a command that succeeded. The error has its status and its last output.
pub(crate) fn stdout_or_error(ended: Ended) -> Result<String, String> {
    if ended.status == 0 {
        return Ok(ended.stdout);
    }
    let output = match [&ended.stdout, &ended.stderr].map(|output| shown_end(output)) {
        [stdout, stderr] if stdout.is_empty() || stderr.is_empty() => stdout + &stderr,
        [stdout, stderr] => format!("{stdout}{STDERR}{stderr}"),
    };
    let colon = if output.is_empty() { "" } else { ": " };
    Err(format!("{FAILED} {}{colon}{output}", ended.status))
}

/// The end of an output, on one line.
fn shown_end(output: &str) -> String {
    let left_out = output.chars().count().saturating_sub(SHOWN_MAX);
    let end: String = output.chars().skip(left_out).collect();
    format!("{}{}", if left_out == 0 { "" } else { "..." }, end.replace('\n', " | "))
}

/// Stands between the two outputs in an error.
pub(crate) const STDERR: &str = " | on stderr: ";
/// The beginning of the error of a command that has ended by itself.
pub(crate) const FAILED: &str = "ended with status";
