//! The virtual clock: one time for the world, and a wall clock for each node.
//!
//! ```text
//! tracer ── now, limit ──> page of the node ──> clock functions inside of its processes
//!        <── now ─────────      (shared memory)     (they replace those of the vDSO)
//! ```
//!
//! Invariant: only the running thread and the tracer, which waits for it, change a page.

mod functions;
mod vdso;

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::ptr::NonNull;

pub(crate) use vdso::replace;

pub(crate) use crate::WALL_START;
use crate::direct::Shared;
use crate::record::log::hash;

/// Nanoseconds of a second.
pub(crate) const SECOND: u64 = 1_000_000_000;

/// The monotonic clock at the start of a world. Some programs subtract from it.
const MONOTONIC_START: u64 = 1_000 * SECOND;
/// Virtual time that a read of the clock takes, so that a loop which waits for the clock to advance terminates.
pub(crate) const READ_COST: u64 = 100;
/// Mask for the random extra nanoseconds that a clock read takes. Some libraries gather entropy from the differences
/// between reads, and abort if those are all equal.
const JITTER_MASK: u64 = 31;

const PAGE: usize = 4096;
/// Address of the clock page in every process. The code of the clock functions follows it.
pub(crate) const ADDRESS: u64 = 0x7000_0000_0000;
/// Offset of [`Shared`] in the page.
pub(crate) const SHARED: usize = 64;
const _: () = assert!(SHARED + size_of::<Shared>() <= PAGE);

/// Whether an address in a program is in the clock functions.
pub(crate) fn is_own_code(address: u64) -> bool {
    (ADDRESS..ADDRESS + 2 * PAGE as u64).contains(&address)
}

/// The clocks of a world.
pub(crate) struct Clock {
    /// Nanoseconds since the start of the world.
    pub(crate) now: u64,
    jitter_mask: u64,
    folder: PathBuf,
    nodes: BTreeMap<u16, NodeClock>,
}

struct NodeClock {
    page: NonNull<u64>,
    /// Offset at the time `since`, in nanoseconds.
    ahead: i64,
    /// Drift after `since`, in nanoseconds per second.
    gains: i64,
    /// Clock strobe: an extra offset in nanoseconds during the second half of each period, and the length of a half.
    strobe: Option<(i64, u64)>,
    since: u64,
}

impl Clock {
    /// The files of the clocks are created in `folder`.
    pub(crate) fn new(folder: &Path, has_jitter: bool) -> Clock {
        let jitter_mask = if has_jitter { JITTER_MASK } else { 0 };
        Clock { now: 0, jitter_mask, folder: folder.to_owned(), nodes: BTreeMap::new() }
    }

    pub(crate) fn has_jitter(&self) -> bool {
        self.jitter_mask != 0
    }

    /// The file that the processes of a node map.
    pub(crate) fn file(&self, node: u16) -> PathBuf {
        self.folder.join(format!("clock-{node}"))
    }

    /// Creates the clock of a node, if it has none.
    pub(crate) fn create(&mut self, node: u16) -> io::Result<()> {
        if self.nodes.contains_key(&node) {
            return Ok(());
        }
        let path = self.file(node);
        let mut file =
            File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        // A program may change its user before it executes another one.
        file.set_permissions(Permissions::from_mode(0o666))?;
        file.write_all(&[0; PAGE])?;
        file.write_all(functions::code())?;
        file.set_len(2 * PAGE as u64)?;
        // SAFETY: a new mapping of a file of this length at an address that the kernel chooses.
        let page = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                PAGE,
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        if page == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let page = NonNull::new(page.cast()).ok_or(io::ErrorKind::InvalidData)?;
        self.nodes.insert(node, NodeClock { page, ahead: 0, gains: 0, strobe: None, since: 0 });
        Ok(())
    }

    /// Sets the offset, the drift per second and the strobe of a node's wall clock.
    pub(crate) fn set(&mut self, node: u16, ahead: i64, gains: i64, strobe: Option<(i64, u64)>) {
        let since = self.now;
        if let Some(clock) = self.nodes.get_mut(&node) {
            (clock.ahead, clock.gains) = (ahead, gains);
            (clock.strobe, clock.since) = (strobe, since);
        }
    }

    /// Publishes the time to a node's processes before one of them runs. It may run until `limit`.
    pub(crate) fn publish_time(&self, node: u16, limit: u64) {
        let Some(clock) = self.nodes.get(&node) else { return };
        let wall = WALL_START.wrapping_add_signed(clock.ahead(self.now));
        for (index, value) in [self.now, READ_COST, limit, wall, MONOTONIC_START, self.jitter_mask]
            .into_iter()
            .enumerate()
        {
            // SAFETY: the page has 512 words, and lives as long as the world.
            unsafe { clock.page.add(index).write_volatile(value) };
        }
    }

    /// The rest of a node's page, which [`crate::direct`] shares with the process that runs.
    pub(crate) fn shared_page(&mut self, node: u16) -> Option<&mut Shared> {
        // SAFETY: the page lives as long as the world, any bytes are a valid value, and no thread of
        // the world runs while the tracer has the reference.
        self.nodes.get(&node).map(|clock| unsafe { clock.page.byte_add(SHARED).cast().as_mut() })
    }

    /// Reads the time back from a node's clock page after one of its processes ran.
    pub(crate) fn read_back_time(&mut self, node: u16) {
        if let Some(clock) = self.nodes.get(&node) {
            // SAFETY: as in `show`.
            self.now = unsafe { clock.page.read_volatile() };
        }
    }

    /// Lets time pass.
    pub(crate) fn advance(&mut self, duration: u64) {
        self.now += duration;
    }

    /// Advances the time by the cost of a clock read that the tracer has answered.
    pub(crate) fn pass_read(&mut self, cost: u64) {
        self.now += cost + (hash(0, &self.now.to_le_bytes()) >> 32 & self.jitter_mask);
    }

    /// The time that a node reads from a clock of the kernel.
    pub(crate) fn read(&self, node: u16, clock: u64) -> u64 {
        match i32::try_from(clock).unwrap_or(-1) {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
                let ahead = self.nodes.get(&node).map_or(0, |clock| clock.ahead(self.now));
                (WALL_START + self.now).saturating_add_signed(ahead)
            }
            libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => self.now / 2,
            id if id < 0 => self.now / 2,
            _ => MONOTONIC_START + self.now,
        }
    }

    /// The simulation time at which a node's clock shows the time `shown`.
    pub(crate) fn simulated_time_of(&self, node: u16, clock: u64, shown: u64) -> u64 {
        self.now.saturating_add(shown.saturating_sub(self.read(node, clock)))
    }
}

impl NodeClock {
    fn ahead(&self, now: u64) -> i64 {
        let gained = i128::from(self.gains) * i128::from(now - self.since) / i128::from(SECOND);
        let swing = match self.strobe {
            Some((swing, half)) if (now - self.since) / half.max(1) % 2 == 1 => swing,
            _ => 0,
        };
        self.ahead.saturating_add(i64::try_from(gained).unwrap_or(i64::MAX)).saturating_add(swing)
    }
}
