//! `disk-full`: full disks.

use platform::disk::DiskConditions;

use super::on_disks::{DiskFault, Symptom, on_disks};
use crate::fault::{FaultKind, Requirement};

/// No space left on the disk.
pub(crate) const DISK_FULL: FaultKind = FaultKind {
    name: "disk-full",
    about: "Fills the disks of some nodes for a while: new files and longer files fail with \
            ENOSPC. A node that exits is restarted when there is free space again.",
    help: "\
How: the data directory is on a file system of the harness (FUSE), which refuses new files and \
directories, and writes beyond the end of a file, with ENOSPC. As on a real disk, existing data \
can be overwritten. statfs reports no free space. The store then refuses writes that add data. During \
the fault a node may exit (the store with status 74) and log errors. It is started again when there is space.
Evidence: a new file of the harness on the same disk is refused with ENOSPC; after the fault it \
is accepted. The record has the number of refused operations of the node.
Finds: acknowledged writes whose error was ignored; incomplete files that are trusted after a \
restart; and nodes that hang instead of exiting, or participate although they cannot write.
Needs --storage rocksdb, and FUSE (see `doctor`) or --world simulated.",
    nodes_min: 1,
    forgets: true,
    requirements: &[Requirement::Disk],
    variants: |cluster| on_disks(&[FULL], cluster),
};

const FULL: DiskFault = DiskFault {
    what: "full disk of",
    name: "",
    conditions: DiskConditions { full: true, ..DiskConditions::NONE },
    symptom: Symptom::NoRoom,
};
