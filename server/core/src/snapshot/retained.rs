//! The snapshots that are kept.

use std::sync::Arc;

/// Snapshots that a group keeps unless told otherwise: the newest, and one before it.
pub(crate) const SNAPSHOTS_RETAINED: usize = 2;

/// The newest snapshots of a group, oldest first.
#[derive(Debug)]
pub(crate) struct Retained<S: ?Sized> {
    snapshots: Vec<Arc<S>>,
    max: usize,
}

impl<S: ?Sized> Retained<S> {
    /// Adds the newest one, and returns those that are not kept any more.
    pub(crate) fn add(&mut self, newest: Arc<S>) -> Vec<Arc<S>> {
        self.snapshots.push(newest);
        self.set_limit(self.max)
    }

    /// Sets how many snapshots are retained, but at least one. Returns those that are dropped.
    pub(crate) fn set_limit(&mut self, max: usize) -> Vec<Arc<S>> {
        self.max = max.max(1);
        let surplus = self.snapshots.len().saturating_sub(self.max);
        self.snapshots.drain(..surplus).collect()
    }

    /// Removes and returns all retained snapshots.
    pub(crate) fn take_all(&mut self) -> Vec<Arc<S>> {
        std::mem::take(&mut self.snapshots)
    }

    /// Stops retaining this snapshot.
    pub(crate) fn forget(&mut self, snapshot: &Arc<S>) {
        self.snapshots.retain(|kept| !Arc::ptr_eq(kept, snapshot));
    }

    /// The retained snapshots, newest first.
    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Arc<S>> {
        self.snapshots.iter().rev()
    }
}

/// Collects the snapshots of an earlier process, oldest first. All of them are retained until the next one is taken.
impl<S> FromIterator<S> for Retained<S> {
    fn from_iter<I: IntoIterator<Item = S>>(found: I) -> Self {
        let snapshots = found.into_iter().map(Arc::new).collect();
        Retained { snapshots, max: SNAPSHOTS_RETAINED }
    }
}

impl<S: ?Sized> Default for Retained<S> {
    fn default() -> Self {
        Retained { snapshots: Vec::new(), max: SNAPSHOTS_RETAINED }
    }
}

impl<S: ?Sized> Clone for Retained<S> {
    fn clone(&self) -> Self {
        Retained { snapshots: self.snapshots.clone(), max: self.max }
    }
}
