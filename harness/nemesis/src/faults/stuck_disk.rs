//! `stuck-disk`: disks that hang.

use platform::disk::{DiskConditions, Syncs};

use super::on_disks::{DiskFault, Symptom, on_disks};
use crate::fault::{FaultKind, Requirement};

/// Fsyncs that do not end.
pub(crate) const STUCK_DISK: FaultKind = FaultKind {
    name: "stuck-disk",
    about: "Makes every fsync of some nodes hang until the fault heals. Finds nodes that keep \
            leading although they cannot write.",
    help: "\
How: the data directory is on a file system of the harness (FUSE), which does not answer fsync \
until the fault heals; then it performs and answers all waiting ones. All other operations run as \
usual.
Evidence: an fsync of the harness on the same disk hangs for 200 ms, and ends when the fault \
heals. The record has the number of hanging fsyncs of the node.
Finds: leaders that keep their role with heartbeats although they cannot persist anything (a grey \
failure), and so block every client; requests that are answered before their fsync ends; and \
memory that grows while the disk hangs.
Needs --storage rocksdb, and FUSE (see `doctor`) or --world simulated.",
    nodes_min: 1,
    forgets: true,
    requirements: &[Requirement::Disk],
    variants: |cluster| on_disks(&[STUCK], cluster),
};

const STUCK: DiskFault = DiskFault {
    what: "stuck disk of",
    name: "",
    conditions: DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE },
    symptom: Symptom::StuckSync,
};
