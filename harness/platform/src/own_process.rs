//! The binary of the harness itself.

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
