//! The process of the harness itself: its binary and its signals.

use std::path::PathBuf;
use std::sync::OnceLock;

static PINNED: OnceLock<PathBuf> = OnceLock::new();

/// The path of this binary, to execute it again as a node of the store or for further runs. A stale
/// server binary can therefore never be tested.
///
/// `/proc/self/exe` is resolved once, so that `ps` shows a readable path. If a build has replaced
/// the file since then, the kernel's link still leads to the running binary.
pub fn own_binary() -> PathBuf {
    match PINNED.get().cloned().map_or_else(std::env::current_exe, Ok) {
        Ok(path) if path.exists() => path,
        _ => PathBuf::from("/proc/self/exe"),
    }
}

/// Returns and caches the path of this binary. Call it before changing the root, after which the kernel may show
/// another path.
pub fn pin_own_binary() -> PathBuf {
    let path = own_binary();
    PINNED.get_or_init(|| path).clone()
}

/// Whether this process ignores SIGHUP, so that it survives its terminal (`nohup`). A blocked
/// signal arrives even if it is ignored, so callers that wait for SIGHUP must check this.
pub fn hangup_is_ignored() -> bool {
    let mut current = std::mem::MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action the call only fills `current`, whose all-zero value is valid.
    unsafe {
        libc::sigaction(libc::SIGHUP, std::ptr::null(), current.as_mut_ptr());
        current.assume_init().sa_sigaction == libc::SIG_IGN
    }
}
