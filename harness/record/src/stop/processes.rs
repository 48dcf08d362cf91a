//! Finds and kills processes through /proc. A signal handler may call all of this, so nothing here allocates.

use std::ffi::CStr;
use std::fmt::{Arguments, Display};
use std::fs::File;
use std::io::{Read, Write};
use std::mem::offset_of;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::time::Duration;

/// Maximum number of generations below a process that are killed.
const DEPTH_MAX: u8 = 8;
/// Longest wait for a process to stop, in milliseconds.
const STOP_WAIT_MS: u32 = 2_000;

/// Whether /proc has the pids of this process's namespace. Those of another would stand for other processes here.
pub(super) fn are_of_own_namespace() -> bool {
    open(format_args!("self/task/{}", std::process::id())).is_some()
}

/// Calls `visit` with the pid of each process.
pub(super) fn for_each(visit: impl FnMut(i32)) {
    for_each_number(format_args!("."), visit);
}

pub(super) fn signal(pid: i32, signal: i32) {
    // SAFETY: passes numbers only.
    unsafe { libc::kill(pid, signal) };
}

/// Kills a process and its descendants.
pub(super) fn kill_tree(pid: i32) {
    kill_generations(pid, DEPTH_MAX);
}

fn kill_generations(pid: i32, depth: u8) {
    // The children get another parent when the process ends, so they come first. Being stopped, it starts no more.
    if depth > 0 {
        halt(pid);
        for_each(|other| {
            if state_and_parent(format_args!("{other}")).is_some_and(|(_, parent)| parent == pid) {
                kill_generations(other, depth - 1);
            }
        });
    }
    signal(pid, libc::SIGKILL);
}

/// Stops a process, and waits until each thread has stopped or ended, because a thread first completes its fork.
fn halt(pid: i32) {
    signal(pid, libc::SIGSTOP);
    for _ in 0..STOP_WAIT_MS {
        let mut runs = false;
        for_each_number(format_args!("{pid}/task"), |thread| {
            let state = state_and_parent(format_args!("{pid}/task/{thread}"));
            runs |= state.is_some_and(|(state, _)| !b"TtZX".contains(&state));
        });
        if !runs {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// The inode of the pipe that a `process` has as this `descriptor`. `None` for another kind of file.
pub(super) fn pipe_of(process: impl Display, descriptor: RawFd) -> Option<u64> {
    let (path, mut link) = (path(format_args!("{process}/fd/{descriptor}"))?, [0_u8; 32]);
    // SAFETY: the path ends with a zero, and the kernel writes at most the length of the buffer.
    let length =
        unsafe { libc::readlink(path.as_ptr().cast(), link.as_mut_ptr().cast(), link.len()) };
    let link = str::from_utf8(&link[..usize::try_from(length).ok()?]).ok()?;
    link.strip_circumfix("pipe:[", "]")?.parse().ok()
}

/// The state letter and the parent's pid of the process or thread with this folder; see proc_pid_stat(5).
fn state_and_parent(folder: Arguments<'_>) -> Option<(u8, i32)> {
    let mut stat = [0; 128];
    let length = open(format_args!("{folder}/stat"))?.read(&mut stat).ok()?;
    // The program's name stands in parentheses, and may have any bytes.
    let fields = stat[..length].rsplit(|byte| *byte == b')').next()?;
    let mut fields = str::from_utf8(fields).ok()?.split_ascii_whitespace();
    Some((fields.next()?.bytes().next()?, fields.next()?.parse().ok()?))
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

fn open(file: Arguments<'_>) -> Option<File> {
    let path = path(file)?;
    // SAFETY: the path ends with a zero.
    let descriptor = unsafe { libc::open(path.as_ptr().cast(), libc::O_RDONLY | libc::O_CLOEXEC) };
    // SAFETY: the kernel has just created the descriptor.
    (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor) })
}

/// The path of a `file` below /proc, followed by zeros.
fn path(file: Arguments<'_>) -> Option<[u8; 64]> {
    let mut path = [0; 64];
    write!(&mut path[..63], "/proc/{file}").ok()?;
    Some(path)
}
