//! The cluster of a run.

pub mod cluster;
pub(crate) mod first_change;
pub mod member_lists;
pub mod positions;
pub mod replicas;

use std::collections::BTreeMap;
use std::ops::Range;

use platform::NodeId;

/// For each node the bytes of its log from the start of the run to the first fault.
pub(crate) type QuietParts = BTreeMap<NodeId, Range<u64>>;
