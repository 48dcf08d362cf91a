//! Finds and kills processes through /proc. A signal handler may call all of this, so nothing here allocates.

use std::ffi::CStr;
use std::fmt::Arguments;
use std::fs::File;
use std::io::{Read, Write};
use std::mem::offset_of;
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// Maximum number of generations below a process that are killed.
const DEPTH_MAX: u8 = 8;
/// Longest wait for a process to stop, in milliseconds.
const STOP_WAIT_MS: u32 = 2_000;

static IS_SIMULATED: AtomicBool = AtomicBool::new(false);

/// Notes that this process is part of a simulation. Its /proc does not show when a process has stopped, but no fork is
/// under way while this process runs, and Ctrl-C reaches no script.
pub fn note_simulation() {
    IS_SIMULATED.store(true, SeqCst);
}

pub(super) fn is_simulated() -> bool {
    IS_SIMULATED.load(SeqCst)
}

/// Whether /proc has the pids of this process's namespace. Those of another would stand for other processes here.
fn has_own_proc() -> bool {
    open(format_args!("self/task/{}", std::process::id())).is_some()
}

fn signal(pid: i32, signal: i32) {
    // SAFETY: passes numbers only.
    unsafe { libc::kill(pid, signal) };
}

/// Kills a process and its descendants.
pub(super) fn kill_tree(pid: i32) {
    kill_generations(pid, if has_own_proc() { DEPTH_MAX } else { 0 });
}

fn kill_generations(pid: i32, depth: u8) {
    // The children get another parent when the process ends, so they come first. Being stopped, it starts no more.
    if depth > 0 {
        halt(pid);
        for_each_number(format_args!("{pid}/task"), |thread| {
            let mut child = 0;
            // A space follows each number.
            for_each_byte(format_args!("{pid}/task/{thread}/children"), |byte| match byte {
                b'0'..=b'9' => child = child * 10 + i32::from(byte - b'0'),
                _ if child > 0 => kill_generations(std::mem::take(&mut child), depth - 1),
                _ => {}
            });
        });
    }
    signal(pid, libc::SIGKILL);
}

/// Stops a process, and waits until each thread has stopped or ended, because a thread first completes its fork.
fn halt(pid: i32) {
    signal(pid, libc::SIGSTOP);
    for _ in (0..STOP_WAIT_MS).take_while(|_| !is_simulated()) {
        let mut runs = false;
        for_each_number(format_args!("{pid}/task"), |thread| {
            runs |= state(pid, thread).is_some_and(|state| !b"TtZX".contains(&state));
        });
        if !runs {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// The state letter of a thread; see proc_pid_stat(5).
fn state(pid: i32, thread: i32) -> Option<u8> {
    let mut stat = [0; 64];
    let length = open(format_args!("{pid}/task/{thread}/stat"))?.read(&mut stat).ok()?;
    // The state follows the program's name, which stands in parentheses.
    stat[..length].rsplit(|byte| *byte == b')').next()?.get(1).copied()
}

/// Kills the processes of this session whose environment has this `variable`, which is `NAME=VALUE` and a zero. A daemon
/// has a session of its own.
pub(super) fn kill_jobs_with(variable: &[u8]) {
    if is_simulated() || !has_own_proc() {
        return;
    }
    for_each_number(format_args!("."), |pid| {
        // SAFETY: passes numbers only.
        if unsafe { libc::getsid(pid) != libc::getsid(0) } {
            return;
        }
        let (mut rest, mut has_it) = (Some(variable), false);
        for_each_byte(format_args!("{pid}/environ"), |byte| {
            rest = rest.and_then(|rest| rest.strip_prefix(&[byte]));
            if byte == 0 {
                has_it |= rest.replace(variable).is_some();
            }
        });
        if has_it {
            kill_tree(pid);
        }
    });
}

fn for_each_byte(file: Arguments<'_>, mut visit: impl FnMut(u8)) {
    let Some(mut file) = open(file) else { return };
    let mut buffer = [0; 2048];
    while let Ok(length @ 1..) = file.read(&mut buffer) {
        buffer[..length].iter().copied().for_each(&mut visit);
    }
}

/// Calls `visit` with each name in a `folder` that is a number.
fn for_each_number(folder: Arguments<'_>, mut visit: impl FnMut(i32)) {
    const LENGTH: usize = offset_of!(libc::dirent64, d_reclen);
    const NAME: usize = offset_of!(libc::dirent64, d_name);
    let Some(folder) = open(folder) else { return };
    let mut buffer = [0_u8; 1024];
    loop {
        let (file, start) = (folder.as_raw_fd(), buffer.as_mut_ptr());
        // SAFETY: the kernel writes at most the length of the buffer.
        let filled = unsafe { libc::syscall(libc::SYS_getdents64, file, start, buffer.len()) };
        let Ok(filled @ 1..) = usize::try_from(filled) else { return };
        let mut entries = &buffer[..filled];
        while !entries.is_empty() {
            let length = u16::from_ne_bytes([entries[LENGTH], entries[LENGTH + 1]]);
            let (entry, rest) = entries.split_at(length.into());
            let name = CStr::from_bytes_until_nul(&entry[NAME..]).ok();
            if let Some(number) = name.and_then(|it| it.to_str().ok()?.parse().ok()) {
                visit(number);
            }
            entries = rest;
        }
    }
}

/// Opens a `file` below /proc.
fn open(file: Arguments<'_>) -> Option<File> {
    let mut path = [0_u8; 64];
    write!(&mut path[..], "/proc/{file}\0").ok()?;
    // SAFETY: the path ends with a zero.
    let descriptor = unsafe { libc::open(path.as_ptr().cast(), libc::O_RDONLY | libc::O_CLOEXEC) };
    // SAFETY: the kernel has just created the descriptor.
    (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor) })
}
