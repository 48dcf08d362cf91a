//! Signals to the tracer: a request to stop goes to the first program of the world.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::Signal;

/// The signal with which a tracer is asked to end its world at once.
pub(crate) const ABORT: Signal = Signal::SIGUSR2;

static IS_STOP_TAKEN: AtomicBool = AtomicBool::new(false);
static IS_ABORTED: AtomicBool = AtomicBool::new(false);

/// Whether a stop was requested. True only once.
pub(crate) fn stop_was_requested() -> bool {
    ::record::stop::is_requested() && !IS_STOP_TAKEN.swap(true, Ordering::Relaxed)
}

extern "C" fn request_abort(_: i32) {
    IS_ABORTED.store(true, Ordering::Relaxed);
}

/// Receives [`ABORT`] from now on.
pub(crate) fn listen_for_abort() {
    // SAFETY: the handler only stores a flag.
    unsafe {
        libc::signal(ABORT as i32, request_abort as extern "C" fn(i32) as libc::sighandler_t)
    };
}

/// Fails if the world must end at once.
pub(crate) fn check_abort() -> io::Result<()> {
    if IS_ABORTED.load(Ordering::Relaxed) { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
}
