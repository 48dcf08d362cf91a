//! Commands in a live container.
//!
//! ```text
//! harness ── Unix socket: a LiveCommand ──> agent ──> the command
//!         <── its Ended ──                    (ends the command if the socket is closed)
//! ```
//!
//! The launcher leaves the agent behind as a process of the node. So a command has the files, the
//! network and the faults of its node, in both worlds, and ends with it.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{Signal, killpg};
use nix::sys::stat::{Mode, fchmod};
use nix::unistd::{ForkResult, Pid, fork, setsid};
use serde::{Deserialize, Serialize};

use crate::command_output::Output;
use crate::name_server::{NameServer, Zone};
use crate::user::User;
use crate::{Container, Image, ImageError};

/// Maximum size of a request, in bytes.
const REQUEST_BYTES_MAX: u64 = 4 << 20;
/// Maximum wait for output before the process is checked again, in milliseconds. A process that it has left behind may
/// keep its pipes open.
const POLL_MS: u16 = 250;
/// The status of a program that cannot be started, as in a shell.
const CANNOT_START: i32 = 127;

/// A command for the agent of a container, which takes it as one line of JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct LiveCommand {
    argv: Vec<String>,
    user: Option<User>,
    /// Environment variables in addition to those of the container.
    pub environment: Vec<(String, String)>,
    /// The working directory; by default that of the container.
    pub working_folder: Option<String>,
    /// A path in the container. With the extensions `stdout` and `stderr`, it names the files for the command's output.
    pub output: Option<PathBuf>,
    /// A query that the agent answers itself, without starting a program.
    question: Option<Question>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Question {
    Files(PathBuf),
    ResolvedAddresses,
    SentSegments,
    Traffic,
}

/// The answer of the agent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Ended {
    /// The exit code, or 128 + signal.
    pub status: i32,
    /// The end of the command's stdout.
    pub stdout: String,
    /// The end of the command's stderr.
    pub stderr: String,
    /// Whether processes in the command's process group are still running.
    pub has_left_processes: bool,
}

impl LiveCommand {
    /// A command with the user of the container.
    pub fn new(argv: Vec<String>) -> LiveCommand {
        LiveCommand { argv, ..LiveCommand::default() }
    }

    /// A command that prints the name of each file in a folder. It needs no program in the image.
    pub fn list(folder: PathBuf) -> LiveCommand {
        LiveCommand { question: Some(Question::Files(folder)), ..LiveCommand::default() }
    }

    /// A command that prints each address whose name the container has looked up since its start.
    pub fn resolved_addresses() -> LiveCommand {
        LiveCommand { question: Some(Question::ResolvedAddresses), ..LiveCommand::default() }
    }

    /// A command that prints the number of TCP segments with data that the container has sent.
    pub fn sent_segments() -> LiveCommand {
        LiveCommand { question: Some(Question::SentSegments), ..LiveCommand::default() }
    }

    /// A command that prints two numbers: the container's failed attempts to connect, and the TCP
    /// segments with data and the datagrams that it has sent. Name lookups do not count.
    pub fn count_traffic() -> LiveCommand {
        LiveCommand { question: Some(Question::Traffic), ..LiveCommand::default() }
    }

    /// Runs the command as another user of the image. A container with only one user ignores that.
    pub fn as_user(self, image: &Image, user: &str) -> Result<LiveCommand, ImageError> {
        Ok(LiveCommand { user: Some(image.user(Some(user))?), ..self })
    }

    fn spawn(&self, container: &Container) -> io::Result<Running> {
        let mut command = container.inner_command(&self.argv, self.user.as_ref())?;
        command.envs(self.environment.iter().cloned()).process_group(0);
        if let Some(folder) = &self.working_folder {
            command.current_dir(folder);
        }
        let (stdout, stdout_writer) = io::pipe()?;
        let (stderr, stderr_writer) = io::pipe()?;
        // Every user may open /dev/stdout and /dev/stderr.
        for pipe in [&stdout, &stderr] {
            fchmod(pipe, Mode::from_bits_truncate(0o666))?;
        }
        let child =
            command.stdin(Stdio::null()).stdout(stdout_writer).stderr(stderr_writer).spawn()?;
        let file = |extension| self.output.as_ref().map(|path| path.with_extension(extension));
        let outputs =
            [Output::new(Some(stdout), file("stdout")), Output::new(Some(stderr), file("stderr"))];
        Ok(Running { child, outputs })
    }
}

struct Running {
    child: Child,
    /// Its stdout and its stderr.
    outputs: [Output; 2],
}

impl Question {
    fn answer(&self, container: &Container) -> Ended {
        let stdout = match self {
            Question::Files(folder) => list(folder),
            Question::ResolvedAddresses => {
                container.zone.iter().map(Zone::resolved_names_text).collect()
            }
            Question::SentSegments => sent_segments().map(|it| it.to_string()).unwrap_or_default(),
            Question::Traffic => traffic(container).unwrap_or_default(),
        };
        Ended { status: 0, stdout, stderr: String::new(), has_left_processes: false }
    }
}

fn list(folder: &Path) -> String {
    let files =
        folder.read_dir().into_iter().flatten().flatten().filter(|entry| entry.path().is_file());
    files.map(|file| format!("{}\n", file.file_name().display())).collect()
}

/// The number of TCP segments with data that were sent. Connection attempts, retransmissions and keepalive probes do
/// not count.
fn sent_segments() -> Option<u64> {
    counter("/proc/net/netstat", "TcpExt:", "TCPOrigDataSent")
}

fn traffic(container: &Container) -> Option<String> {
    let failed = counter("/proc/net/snmp", "Tcp:", "AttemptFails")?;
    let datagrams = counter("/proc/net/snmp", "Udp:", "OutDatagrams")?;
    let lookups = container.zone.as_ref().map_or(0, Zone::lookup_datagram_count);
    Some(format!("{failed} {}", sent_segments()? + datagrams.saturating_sub(lookups)))
}

/// Reads a counter from a file in which each table is a row of names and a row of values.
fn counter(file: &str, table: &str, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let mut rows = text.lines().filter(|row| row.starts_with(table)).map(|row| row.split(' '));
    rows.next()?.zip(rows.next()?).find(|(column, _)| *column == name)?.1.parse().ok()
}

/// Starts the agent as a process that is no child of this one. Must be called while the process has one
/// thread.
pub(crate) fn leave_behind(listener: UnixListener, container: &Container) -> io::Result<()> {
    let names = container.zone.as_ref().map(NameServer::listen).transpose()?;
    // SAFETY: this process has one thread.
    if let ForkResult::Parent { child } = unsafe { fork() }? {
        return Ok(nix::sys::wait::waitpid(child, None).map(drop)?);
    }
    // SAFETY: so has its child.
    if let Ok(ForkResult::Child) = unsafe { fork() } {
        let _ = setsid();
        std::thread::scope(|scope| {
            names.iter().for_each(|names| names.serve(scope));
            for stream in listener.incoming().map_while(Result::ok) {
                // The harness takes a missing answer for the end of the node.
                scope.spawn(move || serve(&stream, container));
            }
        });
    }
    // SAFETY: ends this process without running anything of its parent.
    unsafe { libc::_exit(0) }
}

fn serve(mut stream: &UnixStream, container: &Container) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new(stream.take(REQUEST_BYTES_MAX)).read_line(&mut line)?;
    let command: LiveCommand = serde_json::from_str(&line)?;
    if let Some(question) = &command.question {
        return stream.write_all(&serde_json::to_vec(&question.answer(container))?);
    }
    let ended = match command.spawn(container) {
        Ok(running) => follow(running, stream)?,
        Err(error) => {
            let stderr =
                format!("execute {}: {error}", command.argv.first().map_or("", String::as_str));
            Ended { status: CANNOT_START, stdout: String::new(), stderr, has_left_processes: false }
        }
    };
    stream.write_all(&serde_json::to_vec(&ended)?)
}

/// Waits for the end of a command, and kills it if the harness closes the socket.
fn follow(Running { mut child, mut outputs }: Running, stream: &UnixStream) -> io::Result<Ended> {
    let group = Pid::from_raw(child.id().cast_signed());
    let mut pause = 1;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        let pipes = outputs.iter().filter_map(|output| Some(output.pipe.as_ref()?.as_fd()));
        let awaited = [stream.as_fd()].into_iter().chain(pipes);
        let mut awaited = Vec::from_iter(awaited.map(|file| PollFd::new(file, PollFlags::POLLIN)));
        // Its pipes end a moment before it does.
        let timeout = if awaited.len() == 1 { pause } else { POLL_MS };
        pause = (timeout * 2).min(if awaited.len() == 1 { POLL_MS } else { 1 });
        let _ = poll(&mut awaited, timeout);
        if awaited[0].any() == Some(true) {
            killpg(group, Signal::SIGKILL)?;
            break child.wait()?;
        }
        for output in &mut outputs {
            output.read();
        }
    };
    let [stdout, stderr] = outputs.map(Output::finish);
    let status = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(-1);
    Ok(Ended { status, stdout, stderr, has_left_processes: killpg(group, None).is_ok() })
}
