//! Members of etcd with default settings, for measurements.

use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeCommand;

use crate::access::Access;
use crate::etcd::nodes::status;
use crate::installed::NotInstalled;
use crate::{BoxFuture, NodeContext, NodeStatus, Nodes, registry};

/// The name of the built-in adapter file.
const NAME: &str = "etcd";

/// The installed version, such as `3.4.23`.
pub fn version() -> Result<String, NotInstalled> {
    registry::built_in(NAME).version()
}

/// Nodes of etcd, with its default settings.
pub struct EtcdNodes;

impl Nodes for EtcdNodes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        registry::with_defaults(NAME).node_command(context)
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let access = Access::default();
            let asked = tokio::time::timeout(patience, status(&access, address)).await;
            asked.ok()?.map(|(status, _)| status)
        })
    }
}
