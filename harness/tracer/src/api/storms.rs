//! Election storms: faults that the tracer chooses while the nodes run, from their traffic alone.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::requests::Link;

/// The time for which a node stays down in a storm. It must be back while its promise still matters.
pub const DOWN: Duration = Duration::from_millis(2);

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
    /// The time from which no message passes.
    pub from: u64,
    /// The time at which the messages went on.
    pub until: u64,
}

/// The decisions that storms follow in place of their own. Times are nanoseconds since the beginning of the run.
#[derive(Debug, Clone, Default)]
pub struct Listed {
    /// The stalls; none lets a storm decide.
    pub stalls: Option<Vec<Stall>>,
    /// The time and the node of each crash; none lets a storm decide.
    pub crashes: Option<Vec<(u64, u16)>>,
}
