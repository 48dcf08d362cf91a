//! Runs a command to its end, within a time limit.
//!
//! It starts no thread unless the command leaves a process behind, so it works before a run enters
//! its namespaces.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, poll};

/// Bytes of each output that are kept. The rest is read and dropped, so that the command never
/// blocks on a full pipe.
const OUTPUT_BYTES_MAX: usize = 64 << 10;
/// Enough reads to empty a full pipe.
const LAST_READS_MAX: usize = 100;
/// Longest wait for output before the process is checked again, in milliseconds.
const POLL_MS: u8 = 5;
/// Characters at the end of the output that are shown in an error.
const SHOWN_MAX: usize = 400;

/// A command that has ended.
#[derive(Debug)]
pub struct Finished {
    /// Its exit status; none after a signal.
    pub status: Option<i32>,
    /// The beginning of the command's stdout, trimmed.
    pub stdout: String,
    /// The beginning of the command's stderr, trimmed.
    pub stderr: String,
}

impl Finished {
    /// The stdout of a command that succeeded. The error has its status and its last output.
    pub fn into_stdout(self) -> Result<String, String> {
        let status = match self.status {
            Some(0) => return Ok(self.stdout),
            Some(code) => format!("status {code}"),
            None => "a signal".to_owned(),
        };
        let output = if self.stderr.is_empty() { &self.stdout } else { &self.stderr };
        let skipped = output.chars().count().saturating_sub(SHOWN_MAX);
        let end: String = output.chars().skip(skipped).collect();
        let colon = if end.is_empty() { "" } else { ": " };
        Err(format!("ended with {status}{colon}{}", end.replace('\n', " | ")))
    }
}

/// One output of a command.
struct Output {
    /// The pipe from the command. `None` once the output has ended.
    pipe: Option<File>,
    kept: Vec<u8>,
    bytes_max: usize,
}

impl Output {
    fn new(pipe: Option<impl Into<OwnedFd>>, bytes_max: usize) -> Output {
        Output { pipe: pipe.map(|pipe| File::from(pipe.into())), kept: Vec::new(), bytes_max }
    }

    /// Reads once, if the pipe has something within this time. Returns whether it had.
    fn read(&mut self, wait_ms: u8) -> bool {
        let Some(pipe) = &mut self.pipe else { return false };
        if poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)], wait_ms) != Ok(1) {
            return false;
        }
        let mut buffer = [0; 16 << 10];
        match pipe.read(&mut buffer) {
            Ok(0) | Err(_) => self.pipe = None,
            Ok(length) => {
                let room = self.bytes_max - self.kept.len();
                self.kept.extend(&buffer[..length.min(room)]);
            }
        }
        true
    }

    /// Reads the rest without waiting, because a process that the command left behind may keep the pipe open for ever.
    /// A thread discards the output of such a process, which SIGPIPE would otherwise end.
    fn finish(mut self) -> String {
        for _ in 0..LAST_READS_MAX {
            if !self.read(0) {
                break;
            }
        }
        if let Some(mut pipe) = self.pipe {
            let _ = std::thread::Builder::new().spawn(move || io::copy(&mut pipe, &mut io::sink()));
        }
        String::from_utf8_lossy(&self.kept).trim().to_owned()
    }
}

/// Runs a program with its arguments. After `timeout` it is killed, with its children.
pub fn run(argv: &[String], timeout: Duration) -> io::Result<Finished> {
    run_keeping(argv, timeout, OUTPUT_BYTES_MAX)
}

/// Like `run`, but keeps up to `bytes_max` bytes of stdout.
pub fn run_keeping(argv: &[String], timeout: Duration, bytes_max: usize) -> io::Result<Finished> {
    execute(argv, timeout, bytes_max, &|| false)
}

/// Like `run`, but also kills them once `is_cancelled` returns true.
pub fn run_until(
    argv: &[String],
    timeout: Duration,
    is_cancelled: &dyn Fn() -> bool,
) -> io::Result<Finished> {
    execute(argv, timeout, OUTPUT_BYTES_MAX, is_cancelled)
}

fn execute(
    argv: &[String],
    timeout: Duration,
    bytes_max: usize,
    is_cancelled: &dyn Fn() -> bool,
) -> io::Result<Finished> {
    let [program, arguments @ ..] = argv else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the command is empty"));
    };
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (mut child, helper) = crate::stop::Helper::spawn(&mut command)?;
    let mut stdout = Output::new(child.stdout.take(), bytes_max);
    let mut stderr = Output::new(child.stderr.take(), OUTPUT_BYTES_MAX);
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(status) = child.try_wait()? {
            if !status.success() && crate::stop::is_by_user() {
                helper.kill_orphans();
            }
            let status = status.code();
            return Ok(Finished { status, stdout: stdout.finish(), stderr: stderr.finish() });
        }
        let is_late = Instant::now() >= deadline;
        if is_late || is_cancelled() {
            helper.kill();
            child.kill()?;
            child.wait()?;
            let reason = format!("it did not end within {timeout:.1?}");
            return Err(match is_late {
                true => io::Error::new(io::ErrorKind::TimedOut, reason),
                false => io::ErrorKind::Interrupted.into(),
            });
        }
        let has_errors = stderr.read(0);
        if stdout.pipe.is_some() {
            stdout.read(if has_errors { 0 } else { POLL_MS });
        } else if !has_errors {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, timeout: Duration) -> io::Result<Finished> {
        run(&["sh".to_owned(), "-c".to_owned(), script.to_owned()], timeout)
    }

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn a_failure_has_its_status_and_its_last_output() {
        assert_eq!(shell("echo yes", LONG).unwrap().into_stdout().unwrap(), "yes");
        let failed = shell("echo out; echo a >&2; echo b >&2; exit 3", LONG).unwrap();
        assert_eq!(failed.into_stdout().unwrap_err(), "ended with status 3: a | b");
    }

    #[test]
    fn much_output_does_not_block() {
        let finished = shell("head -c 999999 /dev/zero | tee /dev/stderr", LONG).unwrap();
        assert_eq!([finished.stdout.len(), finished.stderr.len()], [OUTPUT_BYTES_MAX; 2]);
    }

    #[test]
    fn a_process_that_is_left_behind_can_go_on_writing() {
        let folder = tempfile::tempdir().unwrap();
        let within =
            |script: &str| shell(&format!("cd '{}'; {script}", folder.path().display()), LONG);
        within("mkfifo go done; { read line < go; echo late; echo survived > done; } &").unwrap();
        assert_eq!(within("echo > go; cat done").unwrap().stdout, "survived");
    }

    #[test]
    fn a_command_that_does_not_end_is_killed() {
        let error = shell("sleep 100", Duration::from_millis(50)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
