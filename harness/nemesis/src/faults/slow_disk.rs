//! `slow-disk`: disks with slow fsyncs.

use std::time::Duration;

use platform::disk::{DiskConditions, Syncs};

use super::on_disks::{DiskFault, Symptom, on_disks};
use crate::fault::{FaultKind, Requirement};

/// Fsyncs that take long.
pub(crate) const SLOW_DISK: FaultKind = FaultKind {
    name: "slow-disk",
    about: "Makes every fsync of some nodes take 50 to 500 ms. Finds heartbeats, elections and \
            reads that wait for the disk although they need not.",
    help: "\
How: the data directory is on a file system of the harness (FUSE), which answers each fsync after \
a random time between 50 and 500 ms. The fsync covers the data that was written before it began. \
All other operations run as usual.
Evidence: an fsync of the harness on the same disk takes at least 50 ms. The record has the \
number of slow fsyncs of the node.
Finds: leaders that lose their lease or their followers because one thread waits for the disk; \
timeouts that are shorter than an fsync; and requests that are answered before their fsync ends.
Needs --storage rocksdb, and FUSE (see `doctor`) or --world simulated.",
    nodes_min: 1,
    forgets: true,
    requirements: &[Requirement::Disk],
    variants: |cluster| on_disks(&[SLOW], cluster),
};

const LEAST: Duration = Duration::from_millis(50);
const MOST: Duration = Duration::from_millis(500);

const SLOW: DiskFault = DiskFault {
    what: "slow disk of",
    name: "",
    conditions: DiskConditions { syncs: Syncs::Slow(LEAST, MOST), ..DiskConditions::NONE },
    symptom: Symptom::SlowSync(LEAST),
};
