//! Keeps a world on one core.
//!
//! The tracer and its threads take turns. On two cores each turn would wake a sleeping core, which
//! takes several times as long as the system call itself.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

/// Most worlds on one core. The kernel places further ones.
const WORLDS_MAX: usize = 16;

/// Binds this process and its future children to the core with the fewest worlds. Other worlds count
/// this one as long as the returned socket is open; it is only a name, and carries no data.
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
