//! Runs the commands that a description has for a running cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use platform::NodeId;

use super::temporary::Owners;
use crate::description::scope::Scope;
use crate::description::sections::Argument;
use crate::{Adapter, SystemOptions, short_command};

pub(super) type Addresses = BTreeMap<NodeId, SocketAddr>;

/// A description in one run.
pub(super) struct Commands {
    pub(super) adapter: Arc<Adapter>,
    pub(super) options: SystemOptions,
    /// The client addresses, once the nodes were started.
    pub(super) nodes: Mutex<Addresses>,
}

impl Commands {
    pub(super) fn scope(&self, nodes: &Addresses) -> Scope<'_> {
        Scope::new(&self.adapter).of_run(&self.options).with_peers(nodes)
    }

    /// Runs a command, and returns its stdout. The error names its field.
    pub(super) async fn run(
        &self,
        scope: Scope<'_>,
        field: &str,
        command: &[Argument],
        timeout: Duration,
    ) -> Result<String, String> {
        let argv = scope.command(field, command).map_err(|mistake| mistake.to_string())?;
        let nodes = Vec::from_iter(self.nodes.lock().keys().copied());
        let owners = Owners::new(self.options.folder.as_deref(), nodes.into_iter(), scope.node());
        let argv = Vec::from_iter(argv.iter().map(|argument| owners.redirect(argument)));
        let program = argv.first().cloned().unwrap_or_default();
        let argv = self
            .adapter
            .placed(argv, self.options.folder.as_deref())
            .map_err(|error| format!("{field}: {error}"))?;
        let running = tokio::task::spawn_blocking(move || short_command::run(&argv, timeout));
        match running.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(finished) => finished.success().map_err(|reason| format!("{field} {reason}")),
            Err(error) => Err(format!("{field}: run {program}: {error}")),
        }
    }

    /// Runs a command about the node with this address.
    pub(super) async fn ask_node(
        &self,
        address: SocketAddr,
        field: &str,
        command: &[Argument],
        timeout: Duration,
    ) -> Result<String, String> {
        let nodes = self.nodes.lock().clone();
        let found = nodes.iter().find(|(_, known)| **known == address);
        let (&node, _) = found.ok_or_else(|| format!("{field}: {address} is no node"))?;
        self.run(self.scope(&nodes).at(node, address), field, command, timeout).await
    }
}
