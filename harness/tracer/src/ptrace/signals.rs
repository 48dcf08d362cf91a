//! Signals to the tracer: a request to stop goes to the first program of the world.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::Signal;

/// The signal with which a tracer is asked to end its world at once.
pub(crate) const ABORT: Signal = Signal::SIGUSR2;

static STOP: AtomicBool = AtomicBool::new(false);
static IS_ABORTED: AtomicBool = AtomicBool::new(false);

const SIGNALS: [i32; 3] = [libc::SIGINT, libc::SIGTERM, libc::SIGHUP];

extern "C" fn request_stop(_: i32) {
    STOP.store(true, Ordering::Relaxed);
}

/// Installs the signal handlers. Returns the previous ones.
pub(crate) fn install_handlers() -> [libc::sighandler_t; 3] {
    let handler = request_stop as extern "C" fn(i32) as libc::sighandler_t;
    SIGNALS.map(|signal| {
        // SAFETY: the handler only stores a flag.
        let before = unsafe { libc::signal(signal, handler) };
        if before == libc::SIG_IGN {
            // As with nohup.
            // SAFETY: as before.
            unsafe { libc::signal(signal, libc::SIG_IGN) };
        }
        before
    })
}

/// Undoes [`install_handlers`].
pub(crate) fn restore_handlers(before: [libc::sighandler_t; 3]) {
    for (signal, before) in SIGNALS.into_iter().zip(before) {
        // SAFETY: these handlers were there before.
        unsafe { libc::signal(signal, before) };
    }
}

/// Whether a stop was requested since the last call.
pub(crate) fn stop_was_requested() -> bool {
    STOP.swap(false, Ordering::Relaxed)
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
