//! Chooses the signatures that an accepted entry lists for a group of failures.

use runner::failure::{CRASH, Signature};

/// The signatures of a group of failures, split into the two lists of an accepted entry.
#[derive(Debug, Default)]
pub(crate) struct EntrySignatures {
    /// The signatures that identify the defect. Each is accepted on its own.
    pub failures: Vec<Signature>,
    /// Unspecific signatures that many defects cause, such as a failed recovery. They are accepted
    /// only in a run that also has one of `failures`.
    pub consequences: Vec<Signature>,
}

impl EntrySignatures {
    /// Sorts the signatures of `group` into `failures` and `consequences`, together with their
    /// milder forms. The primary failure must come first in `group`.
    pub(crate) fn add(&mut self, group: &[Signature]) {
        let Some(lead) = group.first() else { return };
        for signature in group {
            // A workload without a more exact anomaly also fails when it runs alone.
            let is_more_exact = |other: &Signature| {
                !other.may_mask_others()
                    && (signature.workload.is_none() || other.workload == signature.workload)
            };
            let is_general = signature.may_mask_others()
                && !lead.may_mask_others()
                && group.iter().any(is_more_exact)
                || signature.is_stale_read() && !lead.is_stale_read()
                || lead.is_loss() && !signature.is_loss()
                // A later panic or a failed recovery, in a run that has the first panic.
                || lead.check == CRASH && signature != lead;
            let list = if is_general { &mut self.consequences } else { &mut self.failures };
            for form in signature.and_milder() {
                // Stale reads have defects of their own, so only a finding that had them lists them.
                if !list.contains(&form) && form.is_stale_read() == signature.is_stale_read() {
                    list.push(form);
                }
            }
        }
    }
}
