//! Containers with all users. As in Docker, they have no user namespace, and root has only some of its
//! capabilities there. Only root can start one.

use std::fs;
use std::io;
use std::os::unix::fs::lchown;
use std::path::Path;

use nix::errno::Errno;

use crate::extras::Extras;

/// The capabilities that Docker leaves to a container, without `MKNOD`: `CHOWN`, `DAC_OVERRIDE`, `FOWNER`,
/// `FSETID`, `KILL`, `SETGID`, `SETUID`, `SETPCAP`, `NET_BIND_SERVICE`, `NET_RAW`, `SYS_CHROOT`, `AUDIT_WRITE`
/// and `SETFCAP`.
const KEPT: [u32; 13] = [0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 29, 31];
/// Those with which a run needs no user namespace, and the launcher can change ids: `CHOWN`,
/// `DAC_OVERRIDE`, `SETGID`, `SETUID`, `SETPCAP`, `NET_ADMIN` and `SYS_ADMIN`.
const NEEDED: [u32; 7] = [0, 1, 6, 7, 8, 12, 21];
/// Number of ids that images use.
const IDS: u64 = 65_536;
/// A change of its owner copies a file into the layer. So only the folders of an image and some small
/// files get theirs.
const FOLDERS_MAX: usize = 5_000;
const FILES_MAX: usize = 2_000;
const FILE_BYTES_MAX: u64 = 1 << 20;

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

/// Takes all other capabilities from the programs that this process executes.
pub(crate) fn limit_capabilities() -> io::Result<()> {
    for capability in (0..u64::BITS).filter(|capability| !KEPT.contains(capability)) {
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
    let mut folders = 0;
    let mut files = 0;
    for (path, owner) in &extras.owners {
        let path = Path::new("/").join(path);
        let Ok(metadata) = path.symlink_metadata() else { continue };
        let (count, limit) =
            if metadata.is_dir() { (&mut folders, FOLDERS_MAX) } else { (&mut files, FILES_MAX) };
        if *count < limit
            && (metadata.is_dir() || metadata.len() <= FILE_BYTES_MAX)
            && !is_foreign(&path)
        {
            *count += 1;
            // It may be on a mount that is read-only.
            let _ = lchown(&path, Some(owner.uid), Some(owner.gid));
        }
    }
}
