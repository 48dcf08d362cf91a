//! Syncs of all kinds. Each takes time, during which other threads run and its data is not durable.

use std::ptr;

use disk::Inode;
use libc::*;
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;

use super::{answer, refuse};
use crate::disks::{OpenFile, SyncTarget};
use crate::tracer::tables::{Id, Wait};
use crate::tracer::world::{Action, Trouble, World};

/// A sync that has begun.
#[derive(Clone, Copy)]
pub(super) struct Syncing {
    /// The node of the disk, or else of the caller.
    node: u16,
    end: SyncEnd,
    /// The triggered fault that follows it.
    pub(super) fault: Option<usize>,
}

#[derive(Clone, Copy)]
enum SyncEnd {
    At(u64),
    /// When the sync with this number ends on the disk.
    OnDisk(u64),
}

impl World {
    /// fsync(2), fdatasync(2), sync(2) and syncfs(2).
    pub(super) fn sync_call(&mut self, id: Id, number: i64) -> Result<Option<Action>, Trouble> {
        let (_, [descriptor, ..]) = self.call_of(id)?;
        let syncing = if number == SYS_sync {
            let node = self.node_of(id);
            let target = self.disks.get(node).ok().map(|_| (node, vec![SyncTarget::All]));
            self.begin_sync(id, target, None)?
        } else {
            // The kernel answers for other descriptors.
            let Some(open) = self.open_file(id, descriptor)? else { return Ok(None) };
            match number {
                SYS_syncfs => {
                    let node = open.on_disk.as_ref().map(|file| file.node);
                    self.begin_sync(id, node.map(|node| (node, vec![SyncTarget::All])), None)?
                }
                SYS_fdatasync
                    if let Some(file) = &open.on_disk
                        && !file.inode.path().is_dir() =>
                {
                    let target = (file.node, vec![SyncTarget::Data(file.inode.number)]);
                    self.begin_sync(id, Some(target), Some(&open))?
                }
                _ => self.begin_file_sync(id, &open)?,
            }
        };
        self.wait_for_sync(id, syncing, 0).map(Some)
    }

    /// Begins the sync of a whole file or directory.
    pub(super) fn begin_file_sync(&mut self, id: Id, open: &OpenFile) -> Result<Syncing, Trouble> {
        let file = open.on_disk.as_ref();
        let target = file.map(|file| (file.node, vec![SyncTarget::File(file.inode.number)]));
        self.begin_sync(id, target, Some(open))
    }

    /// Begins a sync of the caller. `target` is the node of a disk that can fail and what is synced
    /// there, and `open` the descriptor that the call names.
    pub(super) fn begin_sync(
        &mut self,
        id: Id,
        target: Option<(u16, Vec<SyncTarget>)>,
        open: Option<&OpenFile>,
    ) -> Result<Syncing, Trouble> {
        let caller = self.node_of(id);
        let fault = self.observe_sync(id, open)?;
        // A triggered fault may have killed the caller.
        self.caller(id)?;
        self.meters.of(caller).syncs += 1;
        let node = target.as_ref().map_or(caller, |(node, _)| *node);
        let (now, usual) = (self.clock.now, self.schedule.sync_time(node));
        let Some((_, targets)) = target else {
            return Ok(Syncing { node, end: SyncEnd::At(now + usual), fault });
        };
        if !open.is_some_and(OpenFile::take_error) {
            if let Some(number) = self.disks.get(node)?.begin_sync(&targets, now, usual)? {
                return Ok(Syncing { node, end: SyncEnd::OnDisk(number), fault });
            }
            self.spread_error([caller, node], &targets, open)?;
        }
        if let Some(fault) = fault {
            self.triggered_faults.fire_after_call(fault, id);
        }
        refuse(EIO)
    }

    /// Lets the other descriptors of a file report its failed sync once, as on Linux.
    fn spread_error(
        &mut self,
        [caller, node]: [u16; 2],
        targets: &[SyncTarget],
        reported: Option<&OpenFile>,
    ) -> Result<(), Trouble> {
        let processes = self.processes.iter();
        let users = processes.filter(|(_, process)| [caller, node].contains(&process.node));
        for (process, pid) in Vec::from_iter(users.map(|(id, process)| (*id, process.outside))) {
            let (path, flags) = (format!("{pid}/fd"), OFlag::O_PATH | OFlag::O_CLOEXEC);
            let folder = openat(&self.enclosure.proc, path.as_str(), flags, Mode::empty())?;
            let folder = Inode::new(folder.into())?;
            for entry in std::fs::read_dir(folder.path())? {
                let Ok(descriptor) = entry?.file_name().to_string_lossy().parse() else { continue };
                let Some(open) = self.file_of_process(process, descriptor)? else { continue };
                let has_failed = open.on_disk.as_ref().is_some_and(|file| {
                    let is_target = |target: &SyncTarget| target.file() == Some(file.inode.number);
                    file.node == node && targets.iter().any(is_target)
                });
                let knows = reported.is_some_and(|reported| ptr::eq(reported, &*open));
                if has_failed && !knows && !open.is_directory {
                    open.set_error();
                }
            }
        }
        Ok(())
    }

    /// The time at which a sync completes: `u64::MAX` on a stuck disk, `None` if it has completed.
    pub(super) fn sync_due(&mut self, syncing: Syncing) -> Option<u64> {
        let now = self.clock.now;
        let due = match syncing.end {
            SyncEnd::At(due) => (due > now).then_some(due),
            SyncEnd::OnDisk(number) => self.disks.get(syncing.node).ok()?.sync_due(number, now),
        };
        if let (None, Some(crashes)) = (due, &mut self.network.crashes) {
            crashes.note_sync(syncing.node);
        }
        due
    }

    /// Lets the caller wait for a sync, after which its call returns `result`.
    pub(super) fn wait_for_sync(
        &mut self,
        id: Id,
        syncing: Syncing,
        result: i64,
    ) -> Result<Action, Trouble> {
        let Some(due) = self.sync_due(syncing) else {
            if let Some(fault) = syncing.fault {
                self.triggered_faults.fire_after_call(fault, id);
            }
            return answer(result);
        };
        let waiting = &mut self.file_calls.syncing;
        waiting.retain(|thread, _| self.threads.get(thread).is_some());
        waiting.insert(id, (syncing, result));
        Ok(Action::Wait(Wait::Disk(syncing.node), due))
    }
}
