//! Finds the processes of a node that its clock does not reach.
//!
//! A forked process inherits the clock, and loses it when it executes another program.

use std::time::{Duration, Instant};

use procfs::process::{Process, Stat};

use super::launcher::is_launcher;
use super::page::FILE_NAME;
use crate::process::tree::descendants;

/// Programs that only wait or pass data on, and the helpers of Erlang's runtime.
const HELPERS: &[&str] = &[
    "sleep",
    "cat",
    "tee",
    "tail",
    "grep",
    "sed",
    "logger",
    "epmd",
    "erl_child_setup",
    "inet_gethost",
];
/// A process that ends before it has this age is a short command, and no part of the server.
const SHORT_LIFE: Duration = Duration::from_secs(1);
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// The processes of the node with this main process, also those whose parent has ended. Empty if
/// the main process is gone.
pub(super) fn processes(main: i32) -> Result<Vec<i32>, String> {
    let Some(stub) = stat(main).map(|stat| stat.ppid) else { return Ok(Vec::new()) };
    let found = descendants(stub).map_err(|error| format!("cannot list its processes: {error}"))?;
    Ok(found.into_keys().collect())
}

/// Whether the clock of a node is mapped into this process.
pub(super) fn has_clock(pid: i32) -> bool {
    let maps = std::fs::read(format!("/proc/{pid}/maps")).unwrap_or_default();
    String::from_utf8_lossy(&maps).contains(FILE_NAME)
}

/// The name of a process that needs the fake clock and lacks it. Waits until new processes have exited, or are too old
/// to be short commands.
pub(super) fn process_without_fake_clock(processes: &[i32]) -> Option<String> {
    let latest = Instant::now() + SHORT_LIFE;
    processes.iter().find_map(|&pid| {
        loop {
            if has_clock(pid) || is_launcher(pid) {
                return None;
            }
            // Read last, because a process that has just ended has no clock either.
            let stat = stat(pid).filter(|stat| stat.vsize > 0)?;
            if HELPERS.contains(&stat.comm.as_str()) {
                return None;
            }
            if age(&stat) >= SHORT_LIFE || Instant::now() >= latest {
                return Some(stat.comm);
            }
            std::thread::sleep(LOOK_AGAIN);
        }
    })
}

fn stat(pid: i32) -> Option<Stat> {
    Process::new(pid).and_then(|process| process.stat()).ok()
}

fn age(stat: &Stat) -> Duration {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` can be written to. After a failure it is zero, and the process counts as young.
    unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut now) };
    let since_boot = Duration::from_secs(now.tv_sec.unsigned_abs())
        + Duration::from_nanos(now.tv_nsec.unsigned_abs());
    let started = Duration::from_millis(stat.starttime * 1000 / procfs::ticks_per_second());
    since_boot.saturating_sub(started)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    use super::*;

    /// The result for a program that has copied a byte of its input, while it runs and after its end.
    fn missed_copier(program: &str, arguments: &[&str]) -> [Option<String>; 2] {
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.as_mut().unwrap().write_all(b"x").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let pids = [child.id().cast_signed()];
        let running = process_without_fake_clock(&pids);
        child.wait().unwrap();
        [running, process_without_fake_clock(&pids)]
    }

    #[test]
    fn a_lasting_process_without_the_clock_is_missed_unless_it_is_a_helper() {
        assert_eq!(missed_copier("dd", &["bs=1", "status=none"]), [Some("dd".to_owned()), None]);
        assert_eq!(missed_copier("cat", &[]), [None, None]);
        assert_eq!(missed_copier("sh", &["-c", "cat; exit"]), [None, None]);
    }

    #[test]
    fn a_short_command_is_not_missed() {
        let mut child = Command::new("true").spawn().unwrap();
        assert_eq!(process_without_fake_clock(&[child.id().cast_signed()]), None);
        child.wait().unwrap();
    }
}
