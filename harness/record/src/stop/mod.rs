//! Ctrl-C, SIGTERM and SIGHUP, for every command.
//!
//! One signal handler answers the user, so no phase of a command can be deaf. By default the handler ends the
//! process. A phase that has something to save or to heal chooses another [`Reaction`], and asks [`is_requested`].
//!
//! There is a handler and no thread, because a process with several threads cannot enter a user namespace. In a
//! forked process the handler only counts, until that process calls [`listen`] itself.

mod helpers;
mod processes;

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8, AtomicU32, AtomicU64};
use std::time::Duration;

pub use self::helpers::{Helper, output};
pub use self::processes::note_simulation;

/// The signal with which a campaign asks a run to end its load. Nobody is waiting at a terminal, so the run then
/// takes its usual time for the recovery and the checks.
pub const FINISH: i32 = libc::SIGUSR1;
/// The signals that request a stop.
pub const SIGNALS: [i32; 4] = [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, FINISH];
/// The interval at which a wait should ask [`is_requested`].
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The exit code of a process that abandons its work.
pub const ABANDONED: i32 = 130;

/// Signals closer together than this count as one: `timeout` sends one to the process and one to its group, while a
/// person takes longer to press Ctrl-C again.
const REPEAT_GAP_MS: u64 = 100;

/// The process that has called [`listen`].
static LISTENER: AtomicI32 = AtomicI32::new(0);
/// A copy of the first stderr, which a command may redirect later. Negative for a process that says nothing.
static MESSAGES: AtomicI32 = AtomicI32::new(-1);
static REACTION: AtomicU8 = AtomicU8::new(Reaction::Exit as u8);
static REQUESTS: AtomicU32 = AtomicU32::new(0);
static LAST_REQUEST_MS: AtomicU64 = AtomicU64::new(0);
static IS_BY_USER: AtomicBool = AtomicBool::new(false);
/// The signal or the code [`ABANDONED`] with which the process must end, once all helpers are registered; else 0.
static DUE_EXIT: AtomicI32 = AtomicI32::new(0);

/// The effect of a request to stop. The value is the number of the request that ends the process.
#[derive(Debug, Clone, Copy)]
pub enum Reaction {
    /// The process ends at once, because it has nothing to save.
    Exit = 1,
    /// The process saves its work. A second request ends it.
    WindDown = 2,
    /// The process passes two requests on to its children. A third ends it.
    PassOn = 3,
}

/// Keeps a [`Reaction`] in force. Scopes must end in the reverse order of their beginnings.
#[derive(Debug)]
#[must_use]
pub struct Scope {
    before: u8,
}

impl Drop for Scope {
    fn drop(&mut self) {
        REACTION.store(self.before, SeqCst);
    }
}

/// Reacts in this way until the scope ends.
pub fn react(reaction: Reaction) -> Scope {
    listen();
    Scope { before: REACTION.swap(reaction as u8, SeqCst) }
}

/// Installs the handler, for a command that a user has started. It says on stderr that the command stops.
pub fn listen_and_tell() {
    if MESSAGES.load(SeqCst) < 0 {
        // SAFETY: passes numbers only.
        MESSAGES
            .store(unsafe { libc::fcntl(libc::STDERR_FILENO, libc::F_DUPFD_CLOEXEC, 3) }, SeqCst);
    }
    listen();
}

/// Installs the handler, unless this process has it.
pub fn listen() {
    let own = std::process::id().cast_signed();
    if LISTENER.swap(own, SeqCst) == own {
        return;
    }
    // SAFETY: the all-zero value is a valid action, and the handler only makes async-signal-safe calls.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_signal as extern "C" fn(i32) as usize;
        action.sa_flags = libc::SA_RESTART;
        for signal in SIGNALS {
            libc::sigaddset(&raw mut action.sa_mask, signal);
        }
        // A handler would undo `nohup`.
        for signal in SIGNALS.into_iter().filter(|it| *it != libc::SIGHUP || !hangup_is_ignored()) {
            libc::sigaction(signal, &raw const action, std::ptr::null_mut());
        }
    }
}

/// The number of requests to stop so far.
pub fn requests() -> u32 {
    REQUESTS.load(SeqCst)
}

/// Whether the user or a campaign has asked this process to stop.
pub fn is_requested() -> bool {
    requests() > 0
}

/// Whether a request was another signal than [`FINISH`].
pub fn is_by_user() -> bool {
    IS_BY_USER.load(SeqCst)
}

/// Forgets the requests so far, after a phase whose ordinary end is Ctrl-C.
pub fn dismiss() {
    IS_BY_USER.store(false, SeqCst);
    REQUESTS.store(0, SeqCst);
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

extern "C" fn on_signal(signal: i32) {
    // SAFETY: the location is that of this thread's `errno`, which the interrupted code may still read.
    unsafe {
        let errno = *libc::__errno_location();
        take_request(signal);
        *libc::__errno_location() = errno;
    }
}

fn take_request(signal: i32) {
    // A closed terminal sends SIGHUP several times, and a second request would cut the healing short.
    if is_requested() && [libc::SIGHUP, FINISH].contains(&signal) {
        return;
    }
    let (now, last) = (now_ms(), LAST_REQUEST_MS.load(SeqCst));
    if now.saturating_sub(last) < REPEAT_GAP_MS
        || LAST_REQUEST_MS.compare_exchange(last, now, SeqCst, SeqCst).is_err()
    {
        return;
    }
    IS_BY_USER.fetch_or(signal != FINISH, SeqCst);
    let number = REQUESTS.fetch_add(1, SeqCst) + 1;
    if signal == FINISH || LISTENER.load(SeqCst) != std::process::id().cast_signed() {
        return;
    }
    if number >= u32::from(REACTION.load(SeqCst)) {
        say("stopping at once\n");
        DUE_EXIT.store(if number == 1 { signal } else { ABANDONED }, SeqCst);
        exit_if_due();
    } else if number == 1 {
        say("stopping: the results so far follow; press Ctrl-C again to exit at once\n");
    }
}

fn is_exit_due() -> bool {
    DUE_EXIT.load(SeqCst) != 0
}

/// Ends the helpers and the process, unless a thread is starting a helper. That thread calls this function again.
fn exit_if_due() {
    if is_exit_due() && helpers::are_all_registered() {
        helpers::kill_all();
        exit(Some(DUE_EXIT.load(SeqCst)).filter(|due| *due != ABANDONED));
    }
}

/// Ends the process. Death by `signal` tells a shell to stop its script too.
fn exit(signal: Option<i32>) -> ! {
    // SAFETY: all calls are async-signal-safe, and the all-zero set is valid.
    unsafe {
        let Some(signal) = signal else { libc::_exit(ABANDONED) };
        let none: libc::sigset_t = std::mem::zeroed();
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut());
        // The first process of a pid namespace cannot die of its own signal.
        libc::_exit(128 + signal)
    }
}

/// Writes to the first stderr, unless a reader that has stalled would block the write.
fn say(text: &str) {
    let mut file = libc::pollfd { fd: MESSAGES.load(SeqCst), events: libc::POLLOUT, revents: 0 };
    // SAFETY: both calls are async-signal-safe, and the pointers are valid. `poll` skips a negative descriptor.
    unsafe {
        if libc::poll(&raw mut file, 1, 0) == 1 {
            libc::write(file.fd, text.as_ptr().cast(), text.len());
        }
    }
}

fn now_ms() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // The C library would read the time stamp counter, which is a segmentation fault in the tracer's process.
    // SAFETY: the call is async-signal-safe, and fills `time`.
    unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_MONOTONIC, &raw mut time) };
    time.tv_sec.cast_unsigned() * 1_000 + time.tv_nsec.cast_unsigned() / 1_000_000
}
