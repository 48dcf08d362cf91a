//! Recognises programs that only prepare the start of a server, and then replace themselves with it.
//!
//! Runs in the stub: async-signal-safe calls only, no allocation.

use std::io::Write;

use crate::LAUNCHER_ARGUMENT;

const LAUNCHERS: &[&str] = &[
    "sh", "dash", "bash", "zsh", "busybox", "env", "nice", "ionice", "nohup", "stdbuf", "taskset",
    "prlimit", "setpriv", "gosu", "su-exec", "erlexec",
];

/// Whether this process runs a launcher.
pub(super) fn is_launcher(pid: i32) -> bool {
    let mut link = [0_u8; 32];
    let mut target = [0_u8; 4096];
    if write!(&mut link[..], "/proc/{pid}/exe\0").is_err() {
        return false;
    }
    // SAFETY: `link` ends with a zero; pointer and length describe `target`.
    let length =
        unsafe { libc::readlink(link.as_ptr().cast(), target.as_mut_ptr().cast(), target.len()) };
    let path = &target[..length.max(0).unsigned_abs()];
    let name = path.rsplit(|&byte| byte == b'/').next().unwrap_or_default();
    LAUNCHERS.iter().any(|launcher| launcher.as_bytes() == name) || enters_image(pid)
}

/// Whether this process is a harness that enters an image.
fn enters_image(pid: i32) -> bool {
    let mut path = [0_u8; 32];
    let mut words = [0_u8; 4096];
    if write!(&mut path[..], "/proc/{pid}/cmdline\0").is_err() {
        return false;
    }
    // SAFETY: `path` ends with a zero; pointer and length describe `words`. A descriptor of -1 is refused.
    unsafe {
        let file = libc::open(path.as_ptr().cast(), libc::O_RDONLY | libc::O_CLOEXEC);
        libc::read(file, words.as_mut_ptr().cast(), words.len());
        libc::close(file);
    }
    words.split(|&byte| byte == 0).nth(1) == Some(LAUNCHER_ARGUMENT.as_bytes())
}
