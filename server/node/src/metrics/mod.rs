//! The metrics of a node.
//!
//! ```text
//! API, log thread, links, ports ─relaxed atomics─> Metrics <──GET /metrics── exposition
//! replica status ────────────────GroupView, when it is asked for────────────────^
//! ```
//!
//! Invariants:
//! - updating a metric allocates nothing, and takes no lock that is held for long;
//! - values in a replica's status are read when the metrics are requested, and never copied before;
//! - labels come from fixed lists, so that clients cannot create series.

mod classic_text;
mod exposition;
mod instruments;
mod registry;

pub(crate) use classic_text::classic_text;
pub use exposition::{GroupView, render_metrics};
pub use instruments::{Counter, Gauge, Histogram};
pub use registry::{
    GroupMetrics, LIMITS, Metrics, OPERATIONS, Operation, PeerMetrics, REFUSALS, Refused,
};
