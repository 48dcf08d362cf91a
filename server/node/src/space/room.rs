//! The size of the writes that a node can still take.

use server_core::state_machine::StateSize;

use super::SpaceLimits;

/// A write takes space three times until it is reclaimed: in the log, in the state, and in the
/// reserve for compactions.
const COPIES: u64 = 3;
/// Space that a compaction may need. RocksDB limits the input of one to 1.6 GiB.
const COMPACTION_BYTES_MAX: u64 = 2 << 30;

/// A limit on space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpaceLimit {
    Disk,
    Quota,
}

impl SpaceLimit {
    /// The name in errors and metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            SpaceLimit::Disk => proto::client::LIMIT_DISK_RESERVE,
            SpaceLimit::Quota => proto::client::LIMIT_QUOTA,
        }
    }

    /// The limit of this name.
    pub(crate) fn from_name(name: &str) -> Option<SpaceLimit> {
        [SpaceLimit::Disk, SpaceLimit::Quota].into_iter().find(|limit| limit.name() == name)
    }
}

/// The space that a limit leaves for writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Room {
    /// Size of the writes that still fit.
    pub bytes: u64,
    pub limit: SpaceLimit,
    /// The quota, or the free space that must be left.
    pub(crate) limit_bytes: u64,
    /// Whether another program has used up the reserve, so that refusing writes does not save the node.
    pub(crate) is_exhausted: bool,
}

/// The space left for writes on the disk; `None` if it is not checked, or its free space is unknown.
pub(crate) fn disk_room(limits: SpaceLimits, free: Option<u64>, states: StateSize) -> Option<Room> {
    let free = free.filter(|_| limits.disk_reserve_bytes > 0)?;
    // Snapshots keep the input files of a compaction, so all of its output needs new space. On a
    // follower the same space takes a snapshot of the leader.
    let compaction = states.bytes().min(COMPACTION_BYTES_MAX);
    let reserve = limits.disk_reserve_bytes.saturating_add(states.memory_bytes + compaction);
    let bytes = free.saturating_sub(reserve) / COPIES;
    // The node's own log takes half of the reserve with one new file.
    let is_exhausted =
        free < limits.disk_reserve_bytes.min(SpaceLimits::STANDARD.disk_reserve_bytes) / 4;
    Some(Room { bytes, limit: SpaceLimit::Disk, limit_bytes: reserve, is_exhausted })
}

/// The space left for writes within the quota, if there is one.
pub(crate) fn quota_room(limits: SpaceLimits, states: StateSize) -> Option<Room> {
    let quota = limits.quota_bytes;
    let bytes = quota.saturating_sub(states.bytes());
    (quota > 0).then_some(Room {
        bytes,
        limit: SpaceLimit::Quota,
        limit_bytes: quota,
        is_exhausted: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn states(file_mib: u64, memory_mib: u64) -> StateSize {
        StateSize {
            file_bytes: file_mib * MIB,
            memory_bytes: memory_mib * MIB,
            ..StateSize::default()
        }
    }

    #[test]
    fn the_reserve_has_space_for_the_log_a_flush_and_a_compaction() {
        let room = |free_mib, states| {
            let room = disk_room(SpaceLimits::STANDARD, Some(free_mib * MIB), states).unwrap();
            (room.bytes / MIB, room.limit_bytes / MIB)
        };
        assert_eq!(room(62, states(0, 0)), (10, 32));
        assert_eq!(room(72, states(20, 10)), (0, 72));
        assert_eq!(room(0, states(1_000_000, 0)), (0, 32 + 2_048));
    }

    #[test]
    fn a_limit_that_is_off_or_cannot_be_measured_does_not_apply() {
        let off = SpaceLimits { quota_bytes: 0, disk_reserve_bytes: 0 };
        assert_eq!(disk_room(off, Some(0), states(1, 1)), None);
        assert_eq!(disk_room(SpaceLimits::STANDARD, None, states(1, 1)), None);
        assert_eq!(quota_room(off, states(1, 1)), None);
    }

    #[test]
    fn the_quota_counts_files_and_memory() {
        let limits = SpaceLimits { quota_bytes: 10 * MIB, ..SpaceLimits::STANDARD };
        assert_eq!(quota_room(limits, states(4, 5)).unwrap().bytes, MIB);
        assert_eq!(quota_room(limits, states(6, 5)).unwrap().bytes, 0);
    }
}
