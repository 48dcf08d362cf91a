//! The keys that a translation refuses, and those that it honours only in part. Pure.

use std::collections::BTreeSet;

use platform::output::one_line;

/// The beginning of the comments at the top of a translation.
pub(super) const NOTE: &str = "# note: ";
/// Maximum number of refused keys that an error lists.
const REFUSALS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Remarks {
    refusals: Vec<String>,
    notes: BTreeSet<String>,
}

impl Remarks {
    pub(super) fn refuse(&mut self, key: &str, reason: &str) {
        self.refusals.push(one_line(&format!("{key}: {reason}")));
    }

    pub(super) fn ignore(&mut self, key: &str, reason: &str) {
        self.note(&format!("{key} is ignored: {reason}"));
    }

    pub(super) fn note(&mut self, sentence: &str) {
        self.notes.insert(format!("{NOTE}{}\n", one_line(sentence)));
    }

    /// The notes as comments. The error names each key that was refused.
    pub(super) fn finish(mut self) -> Result<String, String> {
        if self.refusals.is_empty() {
            return Ok(String::from_iter(self.notes));
        }
        let more = self.refusals.len().saturating_sub(REFUSALS_MAX);
        self.refusals.truncate(REFUSALS_MAX);
        self.refusals.extend((more > 0).then(|| format!("and {more} more")));
        Err(format!(
            "it cannot be translated:\n  {}\nhint: docs/reference/compose.md lists what is supported",
            self.refusals.join("\n  ")
        ))
    }
}
