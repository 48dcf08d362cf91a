//! Keeps a file with the harness's knowledge about the nodes, for the check of a run that is cut off.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use platform::{NodeId, ProcessState};
use tokio::sync::oneshot;

use super::Cluster;
use crate::run::records::cut_off::NodeNotes;

/// The interval at which the nodes are polled.
const INTERVAL: Duration = Duration::from_millis(100);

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

    /// Notes the exits of nodes until `stop` completes.
    pub(in crate::run) async fn watch(self: Arc<Self>, mut stop: oneshot::Receiver<()>) {
        loop {
            let is_stopped = tokio::time::timeout(INTERVAL, &mut stop).await.is_ok();
            self.note_exits();
            if is_stopped {
                return;
            }
        }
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
