//! Makes context switches between the tracer and its threads cheap. They take most of a simulation's time.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

/// Maximum number of simulations pinned to one core. The kernel schedules any further ones.
const WORLDS_MAX: usize = 16;

/// Binds this process and its future children to the core with the fewest worlds. On two cores each
/// switch would wake a sleeping core.
///
/// Other worlds count this one as long as the returned socket is open; it is only a name.
pub(crate) fn claim_core() -> Option<UnixDatagram> {
    let own = Pid::from_raw(0);
    let allowed = sched_getaffinity(own).ok()?;
    let current = sched_getcpu().ok()?;
    let cores = (current..CpuSet::count()).chain(0..current);
    let cores: Vec<usize> = cores.filter(|&core| allowed.is_set(core) == Ok(true)).collect();
    let mut places = (0..WORLDS_MAX).flat_map(|slot| cores.iter().map(move |&core| (core, slot)));
    let (core, claim) = places.find_map(|(core, slot)| {
        let name = SocketAddr::from_abstract_name(format!("breakwater-core-{core}-{slot}")).ok()?;
        Some((core, UnixDatagram::bind_addr(&name).ok()?))
    })?;
    let mut only = CpuSet::new();
    only.set(core).ok()?;
    sched_setaffinity(own, &only).ok()?;
    Some(claim)
}

/// Keeps a woken thread from preempting the one that is about to sleep, and forbids the time-stamp
/// counter to the tracer as to its threads, so that a switch changes no control register.
///
/// `Instant::now` reads that counter and would crash this process afterwards: use [`real_time`].
pub(crate) fn make_cheap() {
    // SAFETY: passes numbers, and a structure for which zero is valid. A failure only costs time.
    unsafe {
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
        libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV, 0, 0, 0);
    }
}

/// The monotonic clock of the machine, to a few milliseconds.
pub(crate) fn real_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: writes the structure. The coarse clock does not use the time-stamp counter.
    unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC_COARSE, &raw mut time) };
    Duration::new(time.tv_sec.cast_unsigned(), time.tv_nsec as u32)
}
