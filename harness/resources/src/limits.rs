//! The limits of setrlimit(2), which a run must not inherit from the user's shell.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::Relaxed};

use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};

/// A limit of open files that is enough for usual servers. Some programs allocate a table of this size.
pub const FILES: u64 = 65_536;
/// The stack limit: the default of Linux. It also decides the addresses of libraries, and the stacks of threads.
const STACK: u64 = 8 << 20;
/// These limits are as high as the machine allows.
const RAISED: [Resource; 7] = [
    Resource::RLIMIT_AS,
    Resource::RLIMIT_CPU,
    Resource::RLIMIT_DATA,
    Resource::RLIMIT_FSIZE,
    Resource::RLIMIT_MEMLOCK,
    Resource::RLIMIT_NPROC,
    Resource::RLIMIT_SIGPENDING,
];
/// A process counts as out of files this far below its limit, so that a check comes before the first error.
const RESERVE: i32 = 16;
/// The minimum limit of open files, because the start of a node uses descriptors from 64 on.
const FILES_MIN: i32 = 64 + RESERVE;

/// This process's limit of open files; 0 before [`raise`].
static OWN_FILES: AtomicI32 = AtomicI32::new(0);
static HAS_LACKED_FILES: AtomicBool = AtomicBool::new(false);

/// Raises the soft limits of this process and of its later children, as far as the hard limits allow.
pub fn raise(files: u64) -> io::Result<()> {
    let raise = |resource, wanted: u64| {
        let (soft, hard) = getrlimit(resource)?;
        let soft = wanted.clamp(soft, hard);
        setrlimit(resource, soft, hard).map(|()| soft)
    };
    for resource in RAISED {
        raise(resource, u64::MAX)?;
    }
    raise(Resource::RLIMIT_STACK, STACK)?;
    OWN_FILES.store(raise(Resource::RLIMIT_NOFILE, files)?.try_into().unwrap_or(i32::MAX), Relaxed);
    Ok(())
}

/// The number of open files that a program of a simulation gets on this machine.
pub fn files_in_world() -> io::Result<u64> {
    Ok(FILES.min(getrlimit(Resource::RLIMIT_NOFILE)?.1))
}

/// Lowers the hard limit of this process for good, if its simulations would get more open files than this.
pub fn cap_files_in_world(files: u64) -> io::Result<()> {
    if files < files_in_world()? {
        setrlimit(Resource::RLIMIT_NOFILE, files, files)?;
    }
    Ok(())
}

/// Gives a program of a simulation the limits that every simulation has, after [`raise`].
pub fn pin_for_simulation() -> io::Result<()> {
    // With equal limits a program has nothing to raise, so it makes the same calls under a lower hard limit.
    let files = files_in_world()?;
    setrlimit(Resource::RLIMIT_NOFILE, files, files)?;
    for (resource, soft) in [(Resource::RLIMIT_STACK, STACK), (Resource::RLIMIT_CORE, 0)] {
        let (_, hard) = getrlimit(resource)?;
        setrlimit(resource, soft.min(hard), hard)?;
    }
    Ok(())
}

/// Fails if this process is out of files, or was at an earlier check.
pub fn check_files() -> io::Result<()> {
    let limit = OWN_FILES.load(Relaxed);
    // The kernel always hands out the lowest free descriptor.
    // SAFETY: the call only reads the flags of a descriptor, which may be closed.
    let is_open =
        |descriptor: i32| unsafe { nix::libc::fcntl(descriptor, nix::libc::F_GETFD) } >= 0;
    if limit > 0 && (limit < FILES_MIN || is_open(limit - RESERVE)) {
        HAS_LACKED_FILES.store(true, Relaxed);
    }
    if HAS_LACKED_FILES.load(Relaxed) {
        let text =
            format!("the harness needs more than {limit} open files\nhint: raise `ulimit -n`");
        return Err(io::Error::other(text));
    }
    Ok(())
}

/// A warning for a run whose nodes have failed, if they inherit a hard limit that can end or stall a correct
/// program. Machines have none by default. The failure still counts, because the limit may be far away.
pub fn hard_limit_warning() -> Option<String> {
    let limits = [
        (Resource::RLIMIT_AS, "virtual memory", 'v'),
        (Resource::RLIMIT_DATA, "memory", 'd'),
        (Resource::RLIMIT_FSIZE, "file size", 'f'),
        (Resource::RLIMIT_CPU, "CPU time", 't'),
    ];
    let is_set = |resource| getrlimit(resource).is_ok_and(|(_, hard)| hard != RLIM_INFINITY);
    let (_, what, option) = limits.into_iter().find(|(resource, ..)| is_set(*resource))?;
    Some(format!(
        "warning: nodes failed under this shell's hard limit on {what}, which may be the cause\n\
         hint: run without `ulimit -{option}`, or set the limit in the nodes' command"
    ))
}
