//! The limit of open files, which connections share with the storage.
//!
//! A node ends if its storage cannot open a file. Connections therefore get only a part of the
//! limit.

use std::io;

use crate::security::OVERFLOW_SOCKETS_MAX;

/// Cap on the file descriptors reserved for the storage and for peers, which is otherwise half of the limit.
const RESERVED_MAX: usize = 4_096;
/// Minimum number of client connections per port, however low the limit of open files is.
const CONNECTIONS_MIN: usize = 8;
/// The soft limit is not raised beyond this. The hard limit may be infinite, which no kernel grants.
const RAISED_MAX: libc::rlim_t = 1 << 20;

/// Raises the soft limit of this process to its hard limit.
pub fn raise_limit() {
    let raised = limit().and_then(|before| {
        let soft = before.rlim_max.min(RAISED_MAX).max(before.rlim_cur);
        let after = libc::rlimit { rlim_cur: soft, ..before };
        // SAFETY: the pointer is valid during the call.
        if soft > before.rlim_cur && unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &after) } != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok((before.rlim_cur, soft))
    });
    match raised {
        Ok((before, now)) if now > before => {
            tracing::info!("raised the limit of open files from {before} to {now}");
        }
        Ok(_) => {}
        Err(error) => tracing::warn!("raise the limit of open files: {error}"),
    }
}

/// The connection limit for each of `ports` ports: `wanted`, or fewer if the limit of open files is too low.
pub(crate) fn connections_max(wanted: usize, ports: usize) -> usize {
    let Ok(limit) = limit() else { return wanted };
    let files = usize::try_from(limit.rlim_cur).unwrap_or(usize::MAX);
    let allowed = wanted.min(room(files, ports));
    if allowed < wanted {
        tracing::warn!(
            "each port takes {allowed} connections instead of {wanted} (limits.connections), because \
             the limit of open files is {files}; set it to {} or more, with `ulimit -n` or \
             systemd's LimitNOFILE",
            files_needed(wanted, ports)
        );
    }
    allowed
}

fn room(files: usize, ports: usize) -> usize {
    let share = (files - RESERVED_MAX.min(files / 2)) / ports;
    share.saturating_sub(OVERFLOW_SOCKETS_MAX).max(CONNECTIONS_MIN)
}

fn files_needed(connections: usize, ports: usize) -> usize {
    let sockets = (connections + OVERFLOW_SOCKETS_MAX) * ports;
    sockets + RESERVED_MAX.min(sockets)
}

fn limit() -> io::Result<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is valid during the call.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_files_for_the_storage() {
        assert_eq!(room(1_024, 2), 176);
        assert_eq!(room(20_000, 3), 5_221);
        assert_eq!(room(64, 3), CONNECTIONS_MIN);
        assert_eq!(files_needed(4_096, 3), 16_624);
        for ports in 1..=3 {
            for connections in [100, 1_000, 4_096, 1 << 20] {
                assert_eq!(room(files_needed(connections, ports), ports), connections);
            }
        }
    }
}
