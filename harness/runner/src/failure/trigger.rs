//! The conditions under which a failure occurs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::FaultsAndSettings;

/// The faults and settings that experiments have shown to be necessary for a failure.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    pub needs: FaultsAndSettings,
    /// Settings of the failed runs that may or may not be necessary, because every experiment with
    /// another value was inconclusive.
    pub untested: BTreeSet<String>,
}
