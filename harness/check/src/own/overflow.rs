//! Turns a stack overflow in a jq model into a message and an exit code.
//!
//! The interpreter recurses while it parses and runs a filter, and while it prints, compares and
//! frees a value. It has no limit for any of these, and Rust cannot continue after an overflow. So a
//! signal handler ends the process, on the signal stack that Rust gives to each thread.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use report::exit_code::Exit;

thread_local! {
    /// The message for an overflow, while this thread is in the interpreter.
    static MESSAGE: Cell<Option<*const str>> = const { Cell::new(None) };
}

/// Rust's own signal handler, for segmentation faults outside the interpreter.
static PREVIOUS: OnceLock<Option<SigAction>> = OnceLock::new();

/// Runs `work`, which has only safe code. If its stack overflows, the process prints `message` and
/// ends.
pub(super) fn with_overflow_guard<T>(message: &str, work: impl FnOnce() -> T) -> T {
    struct Guard;

    impl Drop for Guard {
        fn drop(&mut self) {
            MESSAGE.set(None);
        }
    }

    PREVIOUS.get_or_init(|| {
        let action =
            SigAction::new(SigHandler::SigAction(on_fault), SaFlags::SA_ONSTACK, SigSet::empty());
        // SAFETY: the handler only makes calls that are allowed in one.
        unsafe { sigaction(Signal::SIGSEGV, &action) }.ok()
    });
    MESSAGE.set(Some(message));
    let _guard = Guard;
    work()
}

extern "C" fn on_fault(_signal: c_int, _info: *mut libc::siginfo_t, _context: *mut c_void) {
    if let Some(message) = MESSAGE.get() {
        // SAFETY: `guarded` borrows the message as long as it is set.
        unsafe {
            let message = &*message;
            libc::write(libc::STDERR_FILENO, message.as_ptr().cast(), message.len());
            libc::_exit(Exit::BadUsage.code());
        }
    }
    // The instruction fails again after the return, and reaches the previous handler.
    let default = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
    let previous = PREVIOUS.get().copied().flatten().unwrap_or(default);
    // SAFETY: it was the handler before, or is the default.
    let _ = unsafe { sigaction(Signal::SIGSEGV, &previous) };
}
