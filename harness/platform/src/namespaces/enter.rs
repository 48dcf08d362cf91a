//! Enters new namespaces, without root and without a helper program.
//!
//! ```text
//! outer (the process a person started)          waits, forwards requests to stop, exits with
//!   └─ inner (pid 1 of a new pid namespace)     the code of the inner one, which is the harness
//! ```
//!
//! Users and groups are mapped to themselves, not to root. The harness keeps every capability in
//! its namespaces because it never executes a new program; every node loses them all because it
//! does. Programs that refuse to run as root therefore start normally.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::mount::{MsFlags, mount};
use nix::poll::{PollFd, PollFlags, PollTimeout};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::sys::signal::{self, SigHandler, SigSet, SigmaskHow, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getegid, geteuid, pipe2, setpgid};
use procfs::process::Process;

use super::netlink::Route;
use crate::{PlatformError, stop};

/// Options of [`enter`].
#[derive(Debug, Clone, Copy)]
pub struct EnterOptions {
    /// Whether to create a user namespace.
    pub user_namespace: UserNamespace,
}

/// When to create a user namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserNamespace {
    /// Only if the process lacks the capabilities to create the other namespaces.
    WhenNeeded,
    /// Always, even as root: nodes that run as root then have power over these namespaces only.
    Always,
}

/// Proof that this process is the inner one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entered {
    /// Whether a user namespace was created.
    pub user_namespace: bool,
    /// The id of this process outside its namespaces.
    pub outside_pid: i32,
}

/// The namespaces could not be entered. The process may be in some of them already, and can only
/// exit; call [`crate::probe`] first.
#[derive(Debug, thiserror::Error)]
pub enum EnterError {
    /// A process with several threads cannot create a user namespace.
    #[error(
        "cannot enter namespaces while {0} threads are running; main must enter them before it \
         starts a thread"
    )]
    Threads(usize),
    /// A system call failed.
    #[error(transparent)]
    Step(#[from] PlatformError),
}

/// Signals closer together than this count as one: a signal to a process group may arrive from its
/// sender and from `timeout(1)`, for instance, while a person takes longer to press Ctrl-C again.
const REPEAT_GAP: Duration = Duration::from_millis(100);

/// Number of signals after which the inner process is killed: it takes the first as "stop" and the
/// second as "now".
const PATIENCE_SIGNALS: u32 = 3;

/// Enters new namespaces, and returns in the inner process only. Must be called while the process
/// has one thread, before any async runtime or logging thread starts.
pub fn enter(options: &EnterOptions) -> Result<Entered, EnterError> {
    enter_keeping(options, &[])
}

/// Like `enter`, but the absolute paths `needed` stay reachable even if they are below /run.
pub fn enter_keeping(options: &EnterOptions, needed: &[PathBuf]) -> Result<Entered, EnterError> {
    let threads = thread_count().map_err(|error| PlatformError::os("count own threads", error))?;
    if threads != 1 {
        return Err(EnterError::Threads(threads));
    }
    let user_namespace = unshare_all(options.user_namespace)?;

    // The write end stays with the outer process, so its death is noticed even before the death
    // signal is armed. getppid() does not help: it is 0 in a pid 1.
    let (alive, parent) = pipe2(OFlag::O_CLOEXEC).map_err(|e| os("make a pipe", e))?;
    let forwarded = stop::SIGNALS.into_iter().flat_map(Signal::try_from);
    let waited: SigSet = forwarded.chain([Signal::SIGCHLD]).collect();
    let mut mask = SigSet::empty();
    signal::sigprocmask(SigmaskHow::SIG_BLOCK, Some(&waited), Some(&mut mask))
        .map_err(|e| os("block signals", e))?;
    // SAFETY: the process has one thread, so no lock can be held by another one in the child.
    match unsafe { fork() }.map_err(|e| os("fork the inner process", e))? {
        ForkResult::Parent { child } => {
            drop(alive);
            supervise(child, &waited, parent)
        }
        ForkResult::Child => {
            drop(parent);
            become_inner(&alive, &mask)?;
            let outside_pid = outside_pid()?;
            set_up_environment(needed)?;
            Ok(Entered { user_namespace, outside_pid })
        }
    }
}

/// Unshares the namespaces, and maps the user and group to themselves in a new user namespace.
pub(crate) fn unshare_all(user_namespace: UserNamespace) -> Result<bool, PlatformError> {
    let (user, group) = (geteuid(), getegid());
    let wanted = user_namespace == UserNamespace::Always || !has_capabilities()?;
    let mut flags = CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    flags.set(CloneFlags::CLONE_NEWUSER, wanted);
    unshare(flags).map_err(|e| os("unshare namespaces", e))?;
    if wanted {
        let write = |path: &str, line: String| {
            std::fs::write(path, line)
                .map_err(|error| PlatformError::os(format!("write {path}"), error))
        };
        write("/proc/self/setgroups", "deny".to_owned())?;
        write("/proc/self/uid_map", format!("{user} {user} 1"))?;
        write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    }
    Ok(wanted)
}

/// Sets up private mounts, an own /proc and /run, and loopback. Must be called by pid 1 of the new
/// namespaces.
pub(crate) fn set_up_environment(needed: &[PathBuf]) -> Result<(), PlatformError> {
    let none: Option<&str> = None;
    let hidden = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("none"), "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)
        .map_err(|e| os("make mounts private", e))?;
    mount(Some("proc"), "/proc", Some("proc"), hidden | MsFlags::MS_NOEXEC, none)
        .map_err(|e| os("mount /proc", e))?;
    cover_run(needed).map_err(|error| PlatformError::os("mount a tmpfs on /run", error))?;
    Route::open()?.link_up("lo")
}

/// Mounts a private /run, because an ordinary user cannot write the iptables lock there. Keeps the `needed` paths,
/// because drives are mounted there too.
fn cover_run(needed: &[PathBuf]) -> io::Result<()> {
    let none: Option<&str> = None;
    let entries = needed
        .iter()
        .flat_map(|path| path.ancestors())
        .filter(|it| it.parent() == Some("/run".as_ref()));
    let open = |entry| File::options().read(true).custom_flags(libc::O_PATH).open(entry).ok();
    let kept = BTreeMap::from_iter(entries.filter_map(|entry| Some((entry, open(entry)?))));
    mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, none)?;
    for (entry, opened) in kept {
        if opened.metadata()?.is_dir() {
            std::fs::create_dir(entry)?;
        } else {
            File::create(entry)?;
        }
        let source = format!("/proc/self/fd/{}", opened.as_raw_fd());
        mount(Some(source.as_str()), entry, none, MsFlags::MS_BIND | MsFlags::MS_REC, none)?;
    }
    Ok(())
}

/// The pid of this process according to /proc, which still shows the outer namespaces.
fn outside_pid() -> Result<i32, PlatformError> {
    own_process().map(|process| process.pid)
}

fn own_process() -> Result<Process, PlatformError> {
    Process::myself().map_err(|error| PlatformError::os("read /proc/self", io::Error::other(error)))
}

fn os(what: &str, errno: Errno) -> PlatformError {
    PlatformError::os(what, errno.into())
}

fn thread_count() -> io::Result<usize> {
    Ok(std::fs::read_dir("/proc/self/task")?.count())
}

/// Whether the process can create namespaces and administer networks without a user namespace.
fn has_capabilities() -> Result<bool, PlatformError> {
    const CAP_NET_ADMIN: u32 = 12;
    const CAP_SYS_ADMIN: u32 = 21;
    const NEEDED: u64 = 1 << CAP_NET_ADMIN | 1 << CAP_SYS_ADMIN;
    let status = own_process()?
        .status()
        .map_err(|error| PlatformError::os("read /proc/self/status", io::Error::other(error)))?;
    Ok(status.capeff & NEEDED == NEEDED)
}

/// Makes the inner process end with the outer one, and installs signal handlers.
fn become_inner(alive: &OwnedFd, mask: &SigSet) -> Result<(), PlatformError> {
    prctl::set_pdeathsig(Signal::SIGKILL).map_err(|e| os("ask for a death signal", e))?;
    let mut parent = [PollFd::new(alive.as_fd(), PollFlags::POLLIN)];
    nix::poll::poll(&mut parent, PollTimeout::ZERO).map_err(|e| os("look at the parent", e))?;
    if parent[0].any() == Some(true) {
        // SAFETY: _exit takes no pointer and does not return.
        unsafe { libc::_exit(137) }
    }
    // A process group of its own, so that Ctrl-C and signals to the whole group reach the outer
    // process only, which passes them on once.
    setpgid(Pid::from_raw(0), Pid::from_raw(0)).map_err(|e| os("make a process group", e))?;
    // A background group is stopped when it uses the terminal, unless it ignores these signals.
    for signal in [Signal::SIGTTIN, Signal::SIGTTOU] {
        // SAFETY: SIG_IGN runs no code.
        unsafe { signal::signal(signal, SigHandler::SigIgn) }
            .map_err(|e| os("ignore the terminal's stop signals", e))?;
    }
    // Pid 1 ignores signals without a handler.
    stop::listen();
    signal::sigprocmask(SigmaskHow::SIG_SETMASK, Some(mask), None)
        .map_err(|e| os("unblock signals", e))
}

/// Runs in the outer process: passes signals on until the inner process ends, then exits with its
/// code. Ctrl-Z stops the outer process only; the run continues.
fn supervise(inner: Pid, waited: &SigSet, alive: OwnedFd) -> ! {
    let mut last: Option<(Signal, Instant)> = None;
    let mut passed = 0;
    let code = loop {
        let signal = match waited.wait() {
            Ok(signal) => signal,
            Err(Errno::EINTR) => continue,
            Err(_) => break 255,
        };
        if signal == Signal::SIGCHLD {
            match waitpid(inner, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(_, code)) => break code,
                Ok(WaitStatus::Signaled(_, signal, _)) => break 128 + signal as i32,
                Ok(_) | Err(Errno::EINTR) => continue,
                Err(_) => break 255,
            }
        }
        if signal == Signal::SIGHUP && stop::hangup_is_ignored() {
            continue;
        }
        if last.is_some_and(|(same, at)| same == signal && at.elapsed() < REPEAT_GAP) {
            continue;
        }
        last = Some((signal, Instant::now()));
        passed += 1;
        // If the inner process is gone already, SIGCHLD will report it.
        let signal = if passed < PATIENCE_SIGNALS { signal } else { Signal::SIGKILL };
        let _ = signal::kill(inner, signal);
    };
    drop(alive);
    std::process::exit(code)
}
