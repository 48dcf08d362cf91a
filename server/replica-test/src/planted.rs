//! Nodes with a planted bug, or with none.

use std::sync::Arc;
use std::time::Duration;

use planted_bugs::Bug;
use server::layers::{Layers, NoLayers};
use server::types::NodeId;

/// The layers of a simulated or model-checked node, whose clock ticks at this interval.
#[cfg(all(debug_assertions, feature = "planted-bugs"))]
pub(crate) fn layers(bug: Option<Bug>, node: NodeId, tick: Duration) -> Arc<dyn Layers> {
    match bug {
        Some(bug) => Arc::new(planted_bugs::Planted::new(bug, node, tick)),
        None => Arc::new(NoLayers),
    }
}

/// No layers: a build without planted bugs refuses `--bug`.
#[cfg(not(all(debug_assertions, feature = "planted-bugs")))]
pub(crate) fn layers(_bug: Option<Bug>, _node: NodeId, _tick: Duration) -> Arc<dyn Layers> {
    Arc::new(NoLayers)
}
