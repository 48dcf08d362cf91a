//! Keeps a file with the harness's knowledge about the nodes, for the check of a run that is cut off. Also
//! notices if the disk with the results runs full, because the nodes have their data on that disk.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::statvfs::statvfs;
use platform::{NodeId, ProcessState};
use tokio::sync::oneshot;

use super::Cluster;
use crate::run::records::cut_off::NodeNotes;

/// The interval at which the nodes and the disk are polled.
const INTERVAL: Duration = Duration::from_millis(100);
/// A disk with fewer free bytes counts as full.
const FREE_MIN: u64 = 256 << 10;

pub(super) struct NotesFile {
    path: PathBuf,
    nodes: BTreeMap<u16, NodeNotes>,
    written: Vec<u8>,
}

impl Cluster {
    /// Keeps the notes in the file `path` from now on.
    pub(in crate::run) fn keep_notes(&self, path: PathBuf) {
        *self.notes.lock() = Some(NotesFile { path, nodes: BTreeMap::new(), written: Vec::new() });
    }

    /// Notes the exits of nodes until `stop` completes. Returns whether the disk with the results was full
    /// meanwhile. A full disk excuses what an injected one would.
    pub(in crate::run) async fn watch(self: Arc<Self>, mut stop: oneshot::Receiver<()>) -> bool {
        let (mut was_full, mut is_stopped) = (false, false);
        // The lengths of the logs of the running nodes, when the disk last had room.
        let mut lengths = Vec::from_iter(self.nodes.iter().map(|node| (*node, 0)));
        loop {
            let length = |node: NodeId| fs::metadata(self.log(node)).map_or(0, |log| log.len());
            let crashed = self.crashed_nodes();
            let running = self.nodes.iter().filter(|node| !crashed.contains(node));
            let now = Vec::from_iter(running.map(|node| (*node, length(*node))));
            if self.is_disk_full() {
                was_full = true;
                lengths.iter().for_each(|(node, offset)| self.excuse_full_disk(*node, *offset));
            } else {
                lengths = now;
            }
            self.note_exits();
            if is_stopped {
                return was_full;
            }
            is_stopped = tokio::time::timeout(INTERVAL, &mut stop).await.is_ok();
        }
    }

    fn is_disk_full(&self) -> bool {
        // Root may use the reserved blocks too, but a node may run as another user.
        statvfs(&self.root).is_ok_and(|disk| {
            disk.blocks() > 0 && disk.blocks_available() * disk.fragment_size() < FREE_MIN
        })
    }

    fn excuse_full_disk(&self, node: NodeId, offset: u64) {
        self.with_expected_errors(node, |expected| {
            expected.outlived_errors(offset);
            if !expected.disk_errors.contains(&Errno::ENOSPC) {
                expected.disk_errors.push(Errno::ENOSPC);
            }
        });
    }

    fn note_exits(&self) {
        let crashed = self.crashed_nodes();
        for &node in &self.nodes {
            let (mut exit, mut crashes) = (None, self.crashes_of(node));
            match self.platform.process().state(node) {
                ProcessState::Gone { status: Some(status) } if self.is_crash(node, status) => {
                    crashes.push(self.exit_failure(node, Some(status)));
                }
                ProcessState::Gone { status } if crashed.contains(&node) => {
                    exit = Some(self.exit_failure(node, status));
                }
                _ => {}
            }
            self.change_notes(node, |notes| (notes.exit, notes.crashes) = (exit, crashes));
        }
    }

    pub(super) fn change_notes(&self, node: NodeId, change: impl FnOnce(&mut NodeNotes)) {
        let Some(NotesFile { path, nodes, written }) = &mut *self.notes.lock() else { return };
        change(nodes.entry(node.0).or_default());
        let bytes = serde_json::to_vec(nodes).unwrap_or_default();
        if bytes == *written {
            return;
        }
        // No sync, which would delay faults. Outdated notes could blame a node for what a fault has caused,
        // whereas a missing or torn file only makes the later check more lenient.
        if fs::write(&path, &bytes).is_err() {
            let _ = fs::remove_file(&path);
        }
        *written = bytes;
    }
}
