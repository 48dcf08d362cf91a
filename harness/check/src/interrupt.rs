//! Ctrl-C during a check: the first one asks for the result so far, the second one ends the
//! process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use nix::sys::signal::{SigSet, Signal};
use record::output;
use report::exit_code::Exit;

/// The reason of a verdict that is unknown because of a signal.
pub(crate) const STOPPED: &str = "stopped by Ctrl-C";

/// Signals closer together than this count as one: the process and its group may get one each.
const REPEAT_GAP: Duration = Duration::from_millis(100);

/// Starts to listen for SIGINT and SIGTERM. The flag becomes true when one arrives.
///
/// Must be called before other threads start, because they must not receive the signals.
pub(crate) fn listen() -> anyhow::Result<Arc<AtomicBool>> {
    let mut signals = SigSet::empty();
    signals.add(Signal::SIGINT);
    signals.add(Signal::SIGTERM);
    signals.thread_block().context("cannot block signals")?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&interrupted);
    let wait = move || {
        let mut first: Option<Instant> = None;
        while signals.wait().is_ok() {
            match first {
                Some(first) if first.elapsed() < REPEAT_GAP => continue,
                Some(_) => std::process::exit(Exit::Abandoned.code()),
                None => first = Some(Instant::now()),
            }
            seen.store(true, Ordering::Relaxed);
            output::note("stopping: the result so far follows; press Ctrl-C again to exit at once");
        }
    };
    std::thread::Builder::new()
        .name("signals".to_owned())
        .spawn(wait)
        .context("cannot start a thread")?;
    Ok(interrupted)
}
