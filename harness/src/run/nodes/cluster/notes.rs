//! Keeps a file with the harness's knowledge about the nodes, for the check of a run that is cut off.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use platform::{NodeId, ProcessState};

use super::Cluster;
use crate::run::records::cut_off::NodeNotes;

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

    /// Notes which nodes have exited by themselves.
    pub(in crate::run) fn note_exits(&self) {
        if self.notes.lock().is_none() {
            return;
        }
        let crashed = self.crashed_nodes();
        for &node in &self.nodes {
            let exit = match crashed.contains(&node).then(|| self.platform.process().state(node)) {
                Some(ProcessState::Gone { status }) => Some(self.exit_failure(node, status)),
                _ => None,
            };
            self.change_notes(node, |notes| notes.exit = exit);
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
