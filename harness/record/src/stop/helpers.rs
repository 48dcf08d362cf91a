//! The programs that a command waits for, which must not outlive it when a signal ends it.
//!
//! A parent-death signal would miss the children of a script, and would add system calls to simulated runs.

use std::io::{self, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::SeqCst;

/// The pids of the helpers; 0 marks a free slot. Only a run has more at a time, and its processes end with its
/// namespaces.
static HELPERS: [AtomicI32; 64] = [const { AtomicI32::new(0) }; 64];
/// Maximum number of generations below a helper that are killed.
const DEPTH_MAX: u8 = 8;

/// While this value lives, a signal that ends this process kills a child and its descendants.
#[derive(Debug)]
#[must_use]
pub struct Helper(Option<&'static AtomicI32>);

impl Helper {
    /// Registers a child that has not been waited for.
    pub fn new(child: &Child) -> Helper {
        let pid = child.id().cast_signed();
        Helper(HELPERS.iter().find(|slot| slot.compare_exchange(0, pid, SeqCst, SeqCst).is_ok()))
    }

    /// Kills the child and its descendants.
    pub fn kill(&self) {
        kill_each(self.0.into_iter());
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        self.0.inspect(|slot| slot.store(0, SeqCst));
    }
}

/// Like [`Command::output`], for a [`Helper`].
pub fn output(command: &mut Command) -> io::Result<Output> {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let _helper = Helper::new(&child);
    child.wait_with_output()
}

/// Kills all helpers. Async-signal-safe.
pub(super) fn kill_all() {
    kill_each(HELPERS.iter());
}

fn kill_each<'a>(slots: impl Iterator<Item = &'a AtomicI32>) {
    // The numbers in the /proc of another pid namespace would stand for other processes here.
    let own = std::process::id().cast_signed();
    let has_own_proc = read_children(format_args!("self/task/{own}"), &mut [0; 1]).is_some();
    for pid in slots.map(|slot| slot.load(SeqCst)).filter(|pid| *pid > 0) {
        kill_tree(pid, if has_own_proc { DEPTH_MAX } else { 0 });
    }
}

fn kill_tree(pid: i32, depth: u8) {
    let mut buffer = [0; 512];
    if depth > 0 {
        // SAFETY: passes numbers only.
        unsafe { libc::kill(pid, libc::SIGSTOP) };
    }
    // The children get another parent when the process ends, so they are listed first. Being stopped, it starts no more.
    let children =
        (depth > 0).then(|| read_children(format_args!("{pid}/task/{pid}"), &mut buffer));
    // SAFETY: passes numbers only.
    unsafe { libc::kill(pid, libc::SIGKILL) };
    // A space follows each number, unless the end of the buffer has cut the number short.
    let numbers = children.flatten().unwrap_or_default().split_inclusive(' ');
    for child in numbers.filter_map(|number| number.strip_suffix(' ')?.parse().ok()) {
        kill_tree(child, depth - 1);
    }
}

/// Reads the list of children of a `thread` below /proc, without allocating.
fn read_children<'a>(thread: std::fmt::Arguments<'_>, buffer: &'a mut [u8]) -> Option<&'a str> {
    let mut path = [0_u8; 64];
    write!(&mut path[..], "/proc/{thread}/children\0").ok()?;
    // SAFETY: the path ends with a zero, and the kernel writes at most the length of the buffer.
    let length = unsafe {
        let file = libc::open(path.as_ptr().cast(), libc::O_RDONLY | libc::O_CLOEXEC);
        let length = libc::read(file, buffer.as_mut_ptr().cast(), buffer.len());
        libc::close(file);
        length
    };
    str::from_utf8(&buffer[..usize::try_from(length).ok()?]).ok()
}
