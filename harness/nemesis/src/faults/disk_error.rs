//! `disk-error`: disks with I/O errors.

use platform::disk::DiskConditions;

use super::on_disks::{DiskFault, Symptom, on_disks};
use crate::fault::{FaultKind, Requirement};

/// Writes or fsyncs that fail.
pub(crate) const DISK_ERROR: FaultKind = FaultKind {
    name: "disk-error",
    about: "Makes a third of the writes, or of the fsyncs, of some nodes fail with EIO. A node \
            that exits is restarted when the disk works again.",
    help: "\
How: the data directory is on a file system of the harness (FUSE), which fails a random third of \
the writes, or of the fsyncs, with EIO. As on Linux, a failed fsync drops the unsynced data of its \
file: it can still be read, but no later fsync saves it unless it is written again. During the \
fault a node may exit (the store with status 74) and log errors. It is started again when the disk \
works. A node that runs on after such errors may still exit later, and is then started again too.
Evidence: a write, or an fsync, of the harness on the same disk fails; after the fault an fsync \
succeeds. The record has the number of failed operations of the node.
Finds: ignored errors, above all of fsync; and stores that repeat a failed fsync and trust its \
success (visible only with a later power loss).
Needs --storage rocksdb, and FUSE (see `doctor`) or --world simulated.",
    nodes_min: 1,
    forgets: true,
    requirements: &[Requirement::Disk],
    variants: |cluster| on_disks(&[WRITES, SYNCS], cluster),
};

const SHARE: f64 = 1.0 / 3.0;

const WRITES: DiskFault = DiskFault {
    what: "failing writes of",
    name: "writes",
    conditions: DiskConditions { write_errors: SHARE, ..DiskConditions::NONE },
    symptom: Symptom::FailingWrites,
};

const SYNCS: DiskFault = DiskFault {
    what: "failing fsyncs of",
    name: "fsyncs",
    conditions: DiskConditions { sync_errors: SHARE, ..DiskConditions::NONE },
    symptom: Symptom::FailingSyncs,
};
