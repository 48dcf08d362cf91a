//! Measures the time and memory of a check, and enforces its budgets.

use std::io::{IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use record::output;
use workloads::checker::Budget;
use workloads::plural;

use super::memory;

/// Interval of the measurements.
const LOOK: Duration = Duration::from_millis(10);
/// Time after which progress is shown, and its interval on a terminal.
const PROGRESS: Duration = Duration::from_secs(2);
/// Interval of the progress if stderr is not a terminal.
const PROGRESS_ELSEWHERE: Duration = Duration::from_secs(15);
/// Shortest time for a checker to stop after it was asked to.
const GRACE: Duration = Duration::from_millis(250);
/// Time to free a gibibyte of small objects, which is a part of the time budget too.
const FREEING_A_GIBIBYTE: Duration = Duration::from_secs(8);
/// Time for a checker to stop after Ctrl-C.
const GRACE_INTERRUPTED: Duration = Duration::from_secs(1);
/// The reason of a verdict that is unknown because of a signal.
pub(crate) const STOPPED: &str = "stopped by Ctrl-C";

/// A budget of time and memory that starts now.
pub(crate) struct Spending {
    began: Instant,
    time: Duration,
    memory: usize,
    /// Resident memory at the last measurement.
    resident: AtomicUsize,
    /// Time of the checker's last own measurement, in milliseconds since `began`.
    measured: AtomicU64,
    /// Number of events read so far; the highest bit is set when all are read.
    events: AtomicU64,
}

const ALL_READ: u64 = 1 << 63;

impl Spending {
    pub(crate) fn begin(time: Duration, memory: usize) -> Spending {
        Spending {
            began: Instant::now(),
            time,
            memory,
            resident: AtomicUsize::new(memory::resident_bytes()),
            measured: AtomicU64::new(0),
            events: AtomicU64::new(0),
        }
    }

    /// Records that `events` events were read, and whether these are all.
    pub(crate) fn read(&self, events: u64, all: bool) {
        self.events.store(if all { events | ALL_READ } else { events }, Ordering::Relaxed);
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Names the budget that is exceeded by more than a grace margin. For checkers that do not test the budget
    /// themselves.
    fn overrun(&self) -> Option<String> {
        let resident = self.resident.load(Ordering::Relaxed);
        if resident > self.memory.saturating_add(self.memory / 12) {
            return Some(self.out_of_memory());
        }
        let grace = (self.time / 12).max(GRACE);
        (self.elapsed() > self.time.saturating_add(grace)).then(|| self.out_of_time())
    }

    fn out_of_memory(&self) -> String {
        crate::budget::memory_budget(self.memory)
    }

    fn out_of_time(&self) -> String {
        format!("the time budget of {} s", self.time.as_secs_f64())
    }

    fn progress(&self) -> String {
        let events = self.events.load(Ordering::Relaxed);
        let doing = match events & ALL_READ {
            0 => format!("reading: {}", plural::format_count(events, "event")),
            _ => format!("checking {}", plural::format_count(events & !ALL_READ, "event")),
        };
        format!(
            "{doing}, {} s of {} s, {} MiB of {} MiB",
            self.elapsed().as_secs(),
            self.time.as_secs_f64(),
            self.resident.load(Ordering::Relaxed) >> 20,
            self.memory >> 20
        )
    }
}

impl Budget for Spending {
    fn exhausted(&self, bytes: usize) -> Option<String> {
        if record::stop::is_requested() {
            return Some(STOPPED.to_owned());
        }
        // On a busy machine the supervising thread may be late with its measurement.
        let now = self.elapsed().as_millis() as u64;
        if self.measured.fetch_max(now, Ordering::Relaxed) < now {
            self.resident.fetch_max(memory::resident_bytes(), Ordering::Relaxed);
        }
        // A table of the checker may double before its next question.
        let growth = (bytes / 4).min(self.memory / 12);
        if bytes.max(self.resident.load(Ordering::Relaxed).saturating_add(growth)) > self.memory {
            return Some(self.out_of_memory());
        }
        let resident = self.resident.load(Ordering::Relaxed) as f64 / f64::from(1 << 30);
        let freeing = FREEING_A_GIBIBYTE.mul_f64(resident).min(self.time / 10);
        (self.elapsed().saturating_add(freeing) >= self.time).then(|| self.out_of_time())
    }
}

/// The end of supervised work.
pub(crate) enum Ended<T> {
    /// The work finished.
    Done(T),
    /// The work was abandoned, because it continued after this budget was exhausted.
    LeftBehind(String),
    /// The work panicked. The message was already printed.
    Panicked,
}

/// Runs work on a separate thread, shows its progress, and abandons it if it does not stop.
pub(crate) fn run_with_watchdog<T: Send + 'static>(
    spending: &Arc<Spending>,
    name: &str,
    work: impl FnOnce(&Spending) -> T + Send + 'static,
) -> std::io::Result<Ended<T>> {
    let (sender, receiver) = sync_channel(1);
    let theirs = Arc::clone(spending);
    std::thread::Builder::new().name("check".to_owned()).spawn(move || {
        // The receiver is gone if the work was abandoned.
        let _ = sender.send(work(&theirs));
    })?;
    let mut line = ProgressLine::new(name);
    let mut interrupted: Option<Instant> = None;
    loop {
        match receiver.recv_timeout(LOOK) {
            Ok(result) => return Ok(Ended::Done(result)),
            Err(RecvTimeoutError::Disconnected) => return Ok(Ended::Panicked),
            Err(RecvTimeoutError::Timeout) => {}
        }
        spending.resident.store(memory::resident_bytes(), Ordering::Relaxed);
        line.tell(spending);
        if let Some(spent) = spending.overrun() {
            return Ok(Ended::LeftBehind(spent));
        }
        if record::stop::is_requested()
            && interrupted.get_or_insert_with(Instant::now).elapsed() > GRACE_INTERRUPTED
        {
            return Ok(Ended::LeftBehind(STOPPED.to_owned()));
        }
    }
}

/// Shows the progress of a long check on stderr.
struct ProgressLine<'a> {
    name: &'a str,
    on_terminal: bool,
    told: Option<Instant>,
}

impl<'a> ProgressLine<'a> {
    fn new(name: &'a str) -> Self {
        Self { name, on_terminal: std::io::stderr().is_terminal(), told: None }
    }

    fn tell(&mut self, spending: &Spending) {
        let (first, every) = if self.on_terminal {
            (PROGRESS, Duration::from_secs(1))
        } else {
            (PROGRESS_ELSEWHERE, PROGRESS_ELSEWHERE)
        };
        if spending.elapsed() < first || self.told.is_some_and(|told| told.elapsed() < every) {
            return;
        }
        self.told = Some(Instant::now());
        let text = format!("{}: {}", output::one_line(self.name), spending.progress());
        if self.on_terminal {
            // A closed terminal must not stop the check.
            let _ = write!(std::io::stderr(), "\r\x1b[K{text}");
        } else {
            output::note(&text);
        }
    }
}

impl Drop for ProgressLine<'_> {
    fn drop(&mut self) {
        if self.on_terminal && self.told.is_some() {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checker_that_uses_much_memory_has_to_stop_earlier() {
        let spending = |resident: usize, elapsed: Duration| {
            let mut spending = Spending::begin(Duration::from_secs(60), usize::MAX);
            spending.resident = AtomicUsize::new(resident);
            spending.began = Instant::now().checked_sub(elapsed).expect("the machine runs longer");
            spending.exhausted(0)
        };
        let late = Duration::from_secs(57);
        assert_eq!(spending(1 << 20, late), None);
        assert_eq!(spending(1 << 30, late).as_deref(), Some("the time budget of 60 s"));
        // At most a tenth is kept back.
        assert_eq!(spending(1 << 34, Duration::from_secs(53)), None);
    }
}
