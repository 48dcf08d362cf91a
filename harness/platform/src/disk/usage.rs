//! Whether a node uses its disk. The changes of a disk are counted, and each is attributed to the phase
//! in which it was made.

/// The evidence that a node keeps data on its disk, the weakest first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Usage {
    /// Only the harness has changed the disk.
    #[default]
    Unused,
    /// The node has changed the disk, but perhaps only while it started, as for a pid file.
    AtStart,
    /// The node has changed the disk after its start.
    InService,
}

/// The usage of one disk so far.
#[derive(Debug, Default)]
pub(super) struct UsageMeter {
    /// The usage that a change to the disk would prove in the current phase.
    phase: Usage,
    /// Number of changes at the beginning of the phase.
    changes: u64,
    proved: Usage,
}

impl UsageMeter {
    /// The usage of a disk that has this number of changes now.
    pub(super) fn usage(&self, changes: u64) -> Usage {
        if changes > self.changes { self.proved.max(self.phase) } else { self.proved }
    }

    pub(super) fn begin(&mut self, phase: Usage, changes: u64) {
        *self = UsageMeter { phase, changes, proved: self.usage(changes) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_count_for_the_phase_in_which_they_were_made() {
        let mut meter = UsageMeter::default();
        meter.begin(Usage::AtStart, 5);
        assert_eq!(meter.usage(5), Usage::Unused);
        meter.begin(Usage::InService, 6);
        assert_eq!(meter.usage(6), Usage::AtStart);
        meter.begin(Usage::Unused, 6);
        meter.begin(Usage::InService, 9);
        assert_eq!([9, 10].map(|changes| meter.usage(changes)), [Usage::AtStart, Usage::InService]);
    }
}
