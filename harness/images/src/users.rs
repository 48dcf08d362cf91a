//! Containers with all users. As in Docker, they have no user namespace, and root has only some of its
//! capabilities there. Only root can start one.

use std::fs;
use std::io;
use std::os::unix::fs::lchown;
use std::path::Path;

use nix::errno::Errno;

use crate::extras::Extras;

/// The capabilities that Docker leaves to a container, without `MKNOD`.
pub(crate) const KEPT: [(&str, u32); 13] = [
    ("CHOWN", 0),
    ("DAC_OVERRIDE", 1),
    ("FOWNER", 3),
    ("FSETID", 4),
    ("KILL", 5),
    ("SETGID", 6),
    ("SETUID", 7),
    ("SETPCAP", 8),
    ("NET_BIND_SERVICE", 10),
    ("NET_RAW", 13),
    ("SYS_CHROOT", 18),
    ("AUDIT_WRITE", 29),
    ("SETFCAP", 31),
];
/// The capabilities with which a run needs no user namespace, and the launcher can change ids: `CHOWN`, `DAC_OVERRIDE`,
/// `SETGID`, `SETUID`, `SETPCAP`, `NET_ADMIN` and `SYS_ADMIN`.
const NEEDED: [u32; 7] = [0, 1, 6, 7, 8, 12, 21];
/// Number of ids that images use.
const IDS: u64 = 65_536;

/// Whether this process can start such containers.
pub(crate) fn can_have_all() -> bool {
    let read = |file: &str| fs::read_to_string(format!("/proc/self/{file}")).unwrap_or_default();
    let has_ids = |file: &str| {
        let count = |line: &str| line.split_whitespace().nth(2)?.parse::<u64>().ok();
        read(file).lines().filter_map(count).sum::<u64>() >= IDS
    };
    let capabilities = || {
        let status = read("status");
        let digits = status.lines().find_map(|line| line.strip_prefix("CapEff:"))?;
        u64::from_str_radix(digits.trim(), 16).ok()
    };
    nix::unistd::geteuid().is_root()
        && has_ids("uid_map")
        && has_ids("gid_map")
        && capabilities().is_some_and(|own| NEEDED.iter().all(|bit| own >> bit & 1 == 1))
}

/// Whether this process has the ids of the machine, and not a part of them.
pub(crate) fn is_in_first_namespace() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    map.split_whitespace().eq(["0", "0", "4294967295"])
}

/// Drops all capabilities that are not in `KEPT`, and the `dropped` ones, for the programs that this process executes.
pub(crate) fn limit_capabilities(dropped: &[String]) -> io::Result<()> {
    let kept = KEPT.into_iter().filter(|(name, _)| dropped.iter().all(|other| other != name));
    let kept = Vec::from_iter(kept.map(|(_, number)| number));
    for capability in (0..u64::BITS).filter(|capability| !kept.contains(capability)) {
        // SAFETY: passes numbers only.
        let dropped =
            unsafe { libc::prctl(libc::PR_CAPBSET_DROP, libc::c_ulong::from(capability), 0, 0, 0) };
        match Errno::result(dropped) {
            // The kernel has no further ones.
            Err(Errno::EINVAL) => break,
            dropped => dropped.map(drop)?,
        }
    }
    Ok(())
}

/// Gives the files of a new container the owners that they have in the layers of its image. Must be
/// called within the container. It leaves out the paths that `is_foreign` names.
pub(crate) fn restore_owners(extras: &Extras, is_foreign: impl Fn(&Path) -> bool) {
    for (path, owner) in &extras.owners {
        let path = Path::new("/").join(path);
        if !is_foreign(&path) {
            // A later layer may have removed it.
            let _ = lchown(&path, Some(owner.uid), Some(owner.gid));
        }
    }
}
