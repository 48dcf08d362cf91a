//! The stdin of a container's program, if that must not end. Nothing is ever written to it.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;

use nix::errno::Errno;
use nix::sys::stat::{Mode, fchmod};
use serde::{Deserialize, Serialize};

/// A stdin on which a program waits for ever.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stdin {
    /// A pipe.
    Open,
    Terminal,
}

impl Stdin {
    /// The end for the program, and the end that the agent must keep. Must be called within the container.
    pub(crate) fn open(self) -> io::Result<(OwnedFd, OwnedFd)> {
        let (own, kept) = match self {
            Stdin::Open => io::pipe().map(|(reader, writer)| (reader.into(), writer.into()))?,
            Stdin::Terminal => terminal()?,
        };
        // Every user may open /dev/stdin.
        fchmod(&own, Mode::from_bits_truncate(0o666))?;
        Ok((own, kept))
    }
}

fn terminal() -> io::Result<(OwnedFd, OwnedFd)> {
    let open =
        |path| File::options().read(true).write(true).custom_flags(libc::O_NOCTTY).open(path);
    let master = open("/dev/ptmx")?;
    // SAFETY: passes a descriptor that is open.
    Errno::result(unsafe { libc::unlockpt(master.as_raw_fd()) })?;
    // The container has terminals of its own, and this is the first.
    Ok((open("/dev/pts/0")?.into(), master.into()))
}
