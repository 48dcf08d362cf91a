//! Consistency of reads.

use serde::{Deserialize, Serialize};

/// Consistency of reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadMode {
    /// A read sees every write that was acknowledged before.
    Linearizable,
    /// A read returns the state of the node that received it, which may be stale.
    Local,
}
