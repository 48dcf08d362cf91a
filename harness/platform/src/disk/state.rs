//! The state of a mounted disk: its files, its conditions, and fsyncs that are answered later.
//!
//! ```text
//! FUSE session (1 thread) ── every request ──> State <── conditions, power loss ── nemesis
//!                                                ^
//!                          late thread ──────────┘ answers slow and stuck synchronisations
//! ```
//!
//! One lock guards everything, since a disk does one thing at a time too. A late fsync keeps only
//! its reply and not the lock, so that other operations continue.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::{File, FileType};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use disk::{
    DiskConditions, DiskCounters, Inode, Moment, NameRule, PowerLoss, Syncs, Tree, Unsynced,
};
use fuser::ReplyEmpty;
use nix::errno::Errno;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The interval for polling whether the caller of a delayed syncfs(2) is still waiting.
const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// The interval for polling whether the callers of stuck fsyncs were killed.
const LOOK_FOR_KILLS: Duration = Duration::from_millis(20);

/// State shared by the FUSE session, the thread for late fsyncs and the nemesis.
pub(super) struct Shared {
    state: Mutex<State>,
    /// Signalled when late fsyncs or their conditions change.
    changed: Condvar,
    /// The instant from which the disk's time counts.
    opened: Instant,
}

/// State of a mounted disk.
pub(super) struct State {
    pub(super) tree: Tree,
    pub(super) open_files: HashMap<u64, OpenFile>,
    pub(super) open_directories: HashMap<u64, Vec<(OsString, u64, FileType)>>,
    next_handle: u64,
    conditions: DiskConditions,
    rng: ChaCha8Rng,
    pub(super) counters: DiskCounters,
    late: Vec<LateSync>,
    is_ending: bool,
}

/// A file that the node has open.
#[derive(Clone)]
pub(super) struct OpenFile {
    pub(super) inode: Arc<Inode>,
    pub(super) file: Arc<File>,
    /// Whether the next fsync on this descriptor must report that an fsync through another descriptor has failed.
    has_error: bool,
}

impl OpenFile {
    pub(super) fn new(inode: Arc<Inode>, file: File) -> OpenFile {
        OpenFile { inode, file: Arc::new(file), has_error: false }
    }
}

/// An fsync that is not answered yet.
struct LateSync {
    /// Time of the answer; none while the disk is stuck.
    due: Option<Instant>,
    number: u64,
    save: Save,
    moment: Moment,
    /// The thread that waits for the fsync.
    caller: u32,
    reply: ReplyEmpty,
}

/// [`Tree::sync`] or [`Tree::sync_data`].
pub(super) type Save = fn(&mut Tree, u64, Moment);

impl Shared {
    /// Opens the disk of a backing directory.
    pub(super) fn open(backing: &Path, rule: NameRule) -> io::Result<Shared> {
        let state = State {
            tree: Tree::open(backing, rule)?,
            open_files: HashMap::new(),
            open_directories: HashMap::new(),
            next_handle: 1,
            conditions: DiskConditions::NONE,
            rng: ChaCha8Rng::seed_from_u64(0),
            counters: DiskCounters::default(),
            late: Vec::new(),
            is_ending: false,
        };
        Ok(Shared { state: Mutex::new(state), changed: Condvar::new(), opened: Instant::now() })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        state.tree.advance(self.opened.elapsed());
        state
    }

    /// Simulates a power loss. No file may be open, and the kernel must have dropped its caches.
    pub(super) fn lose_power(&self, unsynced: Unsynced) -> io::Result<PowerLoss> {
        let mut state = self.lock();
        state.counters.power_losses += 1;
        state.tree.lose_power(unsynced)
    }

    /// Ends all fsyncs that wait, without syncing their data.
    pub(super) fn abandon_syncs(&self) {
        self.lock().fail_late(|_| true);
    }

    /// Forgets all open files and known inodes, after the kernel has detached the file system.
    pub(super) fn forget_open(&self) {
        let mut state = self.lock();
        state.open_files.clear();
        state.open_directories.clear();
        state.tree.forget_all();
    }

    /// Sets the conditions; random errors are drawn from `seed`. Stuck fsyncs continue under the
    /// new conditions.
    pub(super) fn set_conditions(&self, conditions: DiskConditions, seed: u64) {
        let mut state = self.lock();
        state.conditions = conditions;
        state.rng = ChaCha8Rng::seed_from_u64(seed);
        if conditions.syncs != Syncs::Stuck {
            let now = Instant::now();
            for late in &mut state.late {
                late.due = Some(now);
            }
        }
        self.changed.notify_all();
    }

    /// Syncs a file or directory by calling `save`, now or later.
    pub(super) fn sync(
        &self,
        number: u64,
        save: Save,
        handle: u64,
        caller: u32,
        reply: ReplyEmpty,
    ) {
        let mut state = self.lock();
        state.counters.syncs += 1;
        if state.sync_fails(number, handle) {
            state.counters.failed_syncs += 1;
            reply.error(fuser::Errno::EIO);
            return;
        }
        let due = match state.conditions.syncs {
            Syncs::Prompt => {
                let moment = state.tree.now();
                save(&mut state.tree, number, moment);
                reply.ok();
                return;
            }
            Syncs::Ignored => {
                state.counters.ignored_syncs += 1;
                reply.ok();
                return;
            }
            Syncs::Slow(from, to) => Some(Instant::now() + state.rng.random_range(from..=to)),
            Syncs::Stuck => None,
        };
        state.counters.late_syncs += 1;
        let moment = state.tree.now();
        state.late.push(LateSync { due, number, save, moment, caller, reply });
        self.changed.notify_all();
    }

    /// Syncs all files and names, unless the caller is gone before the sync ends.
    pub(super) fn sync_file_system(&self, is_awaited: &dyn Fn() -> bool) {
        let mut state = self.lock();
        state.counters.syncs += 1;
        let moment = state.tree.now();
        let syncs = state.conditions.syncs;
        let due = match syncs {
            Syncs::Prompt => Some(Instant::now()),
            Syncs::Ignored => {
                state.counters.ignored_syncs += 1;
                return;
            }
            Syncs::Slow(from, to) => Some(Instant::now() + state.rng.random_range(from..=to)),
            Syncs::Stuck => None,
        };
        state.counters.late_syncs += u64::from(syncs != Syncs::Prompt);
        // Even a prompt sync can get here after its node was killed, and would then save the probe
        // of the power loss. The lock keeps writes from coming between the check and the sync.
        while is_awaited() {
            if state.conditions.syncs != syncs || due.is_some_and(|due| Instant::now() >= due) {
                return state.tree.sync_file_system(moment);
            }
            self.changed.wait_for(&mut state, LOOK_AGAIN);
        }
    }

    /// Runs the thread that answers late fsyncs, until [`Shared::stop_sync_thread`].
    pub(super) fn answer_late(&self) {
        let mut state = self.lock();
        while !state.is_ending {
            let wait = state.answer_due(Instant::now());
            self.changed.wait_for(&mut state, wait.unwrap_or(Duration::MAX));
        }
        // The kernel returns an error for each dropped reply.
        state.late.clear();
        state.is_ending = false;
    }

    /// Ends the thread for late fsyncs.
    pub(super) fn stop_sync_thread(&self) {
        self.lock().is_ending = true;
        self.changed.notify_all();
    }
}

/// Whether SIGKILL is pending for a thread; see proc_pid_status(5).
fn is_killed(thread: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    let masks = status
        .lines()
        .filter_map(|line| line.strip_prefix("SigPnd:").or(line.strip_prefix("ShdPnd:")));
    let mut masks = masks.filter_map(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    masks.any(|mask| mask & (1 << (libc::SIGKILL - 1)) != 0)
}

impl State {
    /// Answers the fsyncs that are due. Returns the time until the next one.
    fn answer_due(&mut self, now: Instant) -> Option<Duration> {
        let is_due = |late: &mut LateSync| late.due.is_some_and(|due| due <= now);
        let due: Vec<LateSync> = self.late.extract_if(.., is_due).collect();
        for late in due {
            (late.save)(&mut self.tree, late.number, late.moment);
            late.reply.ok();
        }
        // The kernel lets a killed thread exit only when its request has an answer.
        self.fail_late(|late| late.due.is_none() && is_killed(late.caller));
        let next = self.late.iter().map(|late| late.due.unwrap_or(now + LOOK_FOR_KILLS)).min();
        next.map(|due| due.saturating_duration_since(now))
    }

    /// Ends these fsyncs with an error. Their data stays unsynced.
    fn fail_late(&mut self, is_meant: impl FnMut(&mut LateSync) -> bool) {
        self.late.extract_if(.., is_meant).for_each(|late| late.reply.error(fuser::Errno::EIO));
    }

    /// Decides whether an fsync fails. As on Linux, each descriptor of the file reports the error
    /// once.
    fn sync_fails(&mut self, number: u64, handle: u64) -> bool {
        let open = self.open_files.get_mut(&handle);
        if open.is_some_and(|open| std::mem::take(&mut open.has_error)) {
            return true;
        }
        if !self.draw(self.conditions.sync_errors) {
            return false;
        }
        // Those that have begun will succeed, so their data must not be dropped.
        for late in self.late.iter().filter(|late| late.number == number) {
            (late.save)(&mut self.tree, number, late.moment);
        }
        self.tree.note_failed_sync(number);
        for (&other, open) in &mut self.open_files {
            open.has_error |= other != handle && open.inode.number == number;
        }
        true
    }

    fn draw(&mut self, share: f64) -> bool {
        share > 0.0 && self.rng.random_bool(share.min(1.0))
    }

    /// A new handle for an open file.
    pub(super) fn new_handle(&mut self) -> u64 {
        self.next_handle += 1;
        self.next_handle
    }

    /// The open file with this handle.
    pub(super) fn open_file(&self, handle: u64) -> io::Result<OpenFile> {
        self.open_files.get(&handle).cloned().ok_or_else(|| Errno::EBADF.into())
    }

    /// Fails with ENOSPC if the disk is full.
    pub(super) fn refuse_if_full(&mut self) -> io::Result<()> {
        if !self.conditions.full {
            return Ok(());
        }
        self.counters.refused_full += 1;
        Err(Errno::ENOSPC.into())
    }

    /// Whether the disk is full.
    pub(super) fn is_full(&self) -> bool {
        self.conditions.full
    }

    /// Writes, unless the conditions make it fail.
    pub(super) fn write(&mut self, open: &OpenFile, offset: u64, data: &[u8]) -> io::Result<()> {
        self.counters.writes += 1;
        if offset + data.len() as u64 > open.file.metadata()?.len() {
            self.refuse_if_full()?;
        }
        if self.draw(self.conditions.write_errors) {
            self.counters.failed_writes += 1;
            return Err(Errno::EIO.into());
        }
        self.tree.write(&open.inode, &open.file, offset, data)
    }
}
