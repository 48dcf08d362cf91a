//! Election storms: faults that the tracer chooses while the nodes run, from their traffic alone.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::requests::Link;

/// The inputs of a storm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storm {
    /// The time that the cluster needs to replace a lost leader. All times of the storm are multiples of it.
    pub failover: Duration,
    /// The nodes that the storm may hit.
    pub nodes: Vec<u16>,
    /// The seed of its decisions.
    pub seed: u64,
}

/// A period in which a storm has kept messages on a link back. Times are nanoseconds since the beginning of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// The link.
    pub link: Link,
    /// A time between the last message that passed and the first that did not.
    pub from: u64,
    /// The time at which the messages went on.
    pub until: u64,
}
