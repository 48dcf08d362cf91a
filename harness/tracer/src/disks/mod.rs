//! Disks of nodes that can fail. Each is memory of its own, so that its device number tells which
//! files are on it, and who uses them does not matter.
//!
//! ```text
//! system call of any program ── calls/on_disks ──> Disk ──> undo log (crate `disk`)
//! order of the first program ── conditions, power loss ──┘
//! ```
//!
//! Nothing is copied while nothing fails, except for the bytes that a write replaces, and files that
//! are mapped for writing.

mod mapped;
mod node_disk;
mod open_file;

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};

use disk::{PowerLoss, Unsynced};
use serde_json::Value;

pub(crate) use self::node_disk::{Disk, SyncTarget};
pub(crate) use self::open_file::{DiskFile, OpenFile};
use crate::clock::SECOND;
use crate::requests::DiskRequest;
use crate::tracer::world::Trouble;

/// Time between two updates of the age of changes.
const TICK: u64 = SECOND / 10;

/// The node and the number of a file that a program has closed.
type ClosedFile = (u16, u64);

/// The disks of all nodes.
pub(crate) struct Disks {
    disks: BTreeMap<u16, Disk>,
    closed: (Sender<ClosedFile>, Receiver<ClosedFile>),
    next_tick: u64,
}

impl Default for Disks {
    fn default() -> Disks {
        Disks { disks: BTreeMap::new(), closed: channel(), next_tick: 0 }
    }
}

impl Disks {
    pub(crate) fn is_empty(&self) -> bool {
        self.disks.is_empty()
    }

    pub(crate) fn get(&mut self, node: u16) -> Result<&mut Disk, Trouble> {
        self.disks.get_mut(&node).ok_or(Trouble::Errno(libc::ENODEV))
    }

    /// The node whose disk has this device number.
    pub(crate) fn node_of(&self, device: u64) -> Option<u16> {
        self.disks.iter().find(|(_, disk)| disk.device == device).map(|(node, _)| *node)
    }

    /// Whether the disk of a node is full.
    pub(crate) fn is_full(&self, node: u16) -> bool {
        self.disks.get(&node).is_some_and(Disk::is_full)
    }

    /// Whether mprotect(2) can make a mapping of a file on a disk writable.
    pub(crate) fn has_mappings_for_reading(&self) -> bool {
        self.disks.values().any(Disk::has_mappings_for_reading)
    }

    /// Tells the disks which files were closed, and the current time.
    pub(crate) fn advance(&mut self, now: u64) -> io::Result<()> {
        while let Ok((node, file)) = self.closed.1.try_recv() {
            if let Some(disk) = self.disks.get_mut(&node) {
                disk.tree.note_closed(file);
            }
        }
        if now < self.next_tick {
            return Ok(());
        }
        self.next_tick = now + TICK;
        self.disks.values_mut().try_for_each(|disk| disk.advance(now))
    }

    /// Discards the unsynced changes on a node's disk, if the node has one.
    pub(crate) fn lose_power(
        &mut self,
        node: u16,
        unsynced: Unsynced,
        now: u64,
    ) -> io::Result<PowerLoss> {
        match self.disks.get_mut(&node) {
            Some(disk) => disk.lose_power(unsynced, now),
            None => Ok(PowerLoss::default()),
        }
    }

    /// Handles a request about the disk of a node.
    pub(crate) fn handle_request(
        &mut self,
        node: u16,
        request: DiskRequest,
        now: u64,
    ) -> Result<serde_json::Result<Value>, Trouble> {
        if matches!(request, DiskRequest::Create) {
            self.disks.insert(node, Disk::create(node, now)?);
            return Ok(Ok(Value::Null));
        }
        let disk = self.get(node)?;
        match request {
            DiskRequest::SetModel(model) => disk.tree.set_model(model),
            DiskRequest::LastLoss => return Ok(serde_json::to_value(disk.tree.last_loss())),
            DiskRequest::Changes => {
                disk.record_all_mapped()?;
                return Ok(serde_json::to_value(disk.tree.change_count()));
            }
            DiskRequest::Create => {}
            DiskRequest::SetConditions(conditions, seed) => disk.set_conditions(conditions, seed),
            DiskRequest::SyncAll => {
                disk.record_all_mapped()?;
                disk.tree.sync_all();
            }
            DiskRequest::Counters => return Ok(serde_json::to_value(disk.counters())),
            DiskRequest::LosePower(unsynced) => {
                return Ok(serde_json::to_value(disk.lose_power(unsynced, now)?));
            }
            DiskRequest::Remove => {
                disk.remove()?;
                self.disks.remove(&node);
            }
        }
        Ok(Ok(Value::Null))
    }
}
