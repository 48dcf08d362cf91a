//! Measures a program in CPU time, which the other work of a busy machine does not increase.

use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

pub(crate) struct Measured {
    pub(crate) stdout: String,
    /// The exit code; none after a signal.
    pub(crate) code: Option<i32>,
    pub(crate) cpu_seconds: f64,
}

/// Runs a program on one core. There its CPU time is at most its wall time, and on an idle machine
/// the two are equal while it computes.
#[expect(clippy::zombie_processes, reason = "wait4 reaps the child")]
pub(crate) fn run_on_one_core(command: &mut Command) -> Measured {
    let mut cores = CpuSet::new();
    sched_getcpu().and_then(|core| cores.set(core)).expect("this thread runs on a core");
    // SAFETY: the closure makes one system call, and does not allocate.
    unsafe { command.pre_exec(move || Ok(sched_setaffinity(Pid::from_raw(0), &cores)?)) };
    let mut child = command.stdout(Stdio::piped()).spawn().expect("the program starts");
    let mut stdout = String::new();
    child.stdout.take().expect("it is piped").read_to_string(&mut stdout).expect("it is text");
    let (pid, mut status) = (child.id().cast_signed(), 0);
    // SAFETY: `rusage` consists of integers, and both pointers are valid during the call.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        assert_eq!(libc::wait4(pid, &raw mut status, 0, &raw mut usage), pid);
        usage
    };
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    Measured {
        stdout,
        code: libc::WIFEXITED(status).then(|| libc::WEXITSTATUS(status)),
        cpu_seconds: seconds(usage.ru_utime) + seconds(usage.ru_stime),
    }
}
