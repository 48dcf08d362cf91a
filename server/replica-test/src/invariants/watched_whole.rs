//! A watch reports every change in its range once and in order, or ends with an error.

use std::collections::BTreeMap;

use bytes::Bytes;
use server::state_machine::ChangeEvent;

use super::violation::{InvariantViolation, Subject, ensure};

/// The changes that one watch has reported since it began.
#[derive(Debug, Default)]
pub(crate) struct WatchedWhole {
    last: u64,
    /// The revision of each key's last change; 0 if the key was deleted.
    keys: BTreeMap<Bytes, u64>,
}

impl WatchedWhole {
    /// Checks the next reported change, which `node` has served. Each change contains the previous revision of its key, so a
    /// gap is noticed.
    pub(crate) fn on_reported(
        &mut self,
        node: u64,
        event: &ChangeEvent,
    ) -> Result<(), InvariantViolation> {
        let ChangeEvent { revision, key, now, previous } = event;
        let subject = Subject::default().on(node).at(*revision);
        ensure(*revision >= self.last, "watched-whole", subject, || {
            format!("a watch on node {node} reports revision {revision} after {}", self.last)
        })?;
        self.last = *revision;
        let before = previous.as_ref().map_or(0, |held| held.revision);
        let known = self.keys.insert(key.clone(), now.as_ref().map_or(0, |held| held.revision));
        let subject = Subject::default().on(node).at(before);
        ensure(known.is_none_or(|known| known == before), "watched-whole", subject, || {
            let key = String::from_utf8_lossy(key);
            format!(
                "a watch on node {node} skips the change of key {key} at revision {before}: it reports {revision} after {}",
                known.unwrap_or(0)
            )
        })
    }
}
