//! The signatures that an entry lists for a group of failures.

use crate::failure::Signature;

/// The signatures of a group as an entry lists them.
#[derive(Debug, Default)]
pub(crate) struct EntrySignatures {
    pub(crate) failures: Vec<Signature>,
    /// Those that many defects have, and that are therefore accepted only beside one of `failures`.
    pub(crate) consequences: Vec<Signature>,
}

impl EntrySignatures {
    /// Adds the signatures of a group, its lead first.
    pub(crate) fn add(&mut self, group: &[Signature]) {
        let Some(lead) = group.first() else { return };
        // The entry of an exit strikes its failed recovery without listing it.
        for signature in group.iter().filter(|it| *it == lead || !it.follows_exit()) {
            // A workload without a more exact anomaly also fails when it runs alone.
            let is_more_exact = |other: &Signature| {
                !other.may_mask_others()
                    && (signature.workload.is_none() || other.workload == signature.workload)
            };
            let is_general = signature.may_mask_others()
                && !lead.may_mask_others()
                && group.iter().any(is_more_exact)
                || signature.is_stale_read() && !lead.is_stale_read();
            let list = if is_general { &mut self.consequences } else { &mut self.failures };
            for form in signature.and_milder() {
                if !list.contains(&form) {
                    list.push(form);
                }
            }
        }
    }
}
