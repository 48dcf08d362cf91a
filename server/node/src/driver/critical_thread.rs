//! Threads whose failure ends the process.
//!
//! An error in such a thread comes from the storage: a full or broken disk, or damaged files. The
//! process then ends with a message and [`EXIT_STORAGE`]. It does not retry, because the content of
//! the disk after a failed write or sync is unknown until a new process reads it. A panic is a
//! defect and aborts the process, which leaves a core dump if those are enabled.

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{Builder, JoinHandle};

/// Exit code after a storage failure, as in `sysexits.h` (EX_IOERR).
pub const EXIT_STORAGE: i32 = 74;

/// Starts a thread whose failure ends the process.
pub(super) fn spawn<E: Display>(
    name: &'static str,
    body: impl FnOnce() -> Result<(), E> + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    Builder::new().name(name.into()).spawn(move || match catch_unwind(AssertUnwindSafe(body)) {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            tracing::error!("the storage failed in the {name} thread, the node ends: {error}");
            crate::exit(EXIT_STORAGE);
        }
        Err(_) => {
            // The panic hook has already printed the place and the message.
            tracing::error!("the {name} thread panicked, the node stops at once");
            std::process::abort();
        }
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Stands for the destructor of a static object that another thread still uses.
    extern "C" fn abort() {
        std::process::abort();
    }

    #[test]
    fn a_storage_failure_ends_the_process_without_its_exit_handlers() {
        const IS_CHILD: &str = "BREAKWATER_TEST_FAILING_THREAD";
        if std::env::var_os(IS_CHILD).is_some() {
            // SAFETY: the handler is a function of this program and does not unwind.
            assert_eq!(unsafe { libc::atexit(abort) }, 0);
            spawn("log", || Err("the disk failed")).unwrap().join().unwrap();
        }
        let this_test = std::thread::current().name().unwrap().to_owned();
        let mut child = Command::new(std::env::current_exe().unwrap());
        let ended = child.args(["--exact", &this_test]).env(IS_CHILD, "1").output().unwrap();
        assert_eq!(ended.status.code(), Some(EXIT_STORAGE), "{ended:?}");
    }
}
