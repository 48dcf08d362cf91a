//! Exits a process in which RocksDB's threads may still be running.

use std::io::Write;

/// Ends the process at once with this exit code.
///
/// [`std::process::exit`] first runs the destructors of RocksDB's static objects. They wait for its
/// background jobs, while the other threads of the node go on, and a thread that then uses such an
/// object aborts the process. A node needs no destructor: its answers are on disk before it sends them.
pub fn exit(code: i32) -> ! {
    let _ = std::io::stdout().flush();
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(code) }
}
