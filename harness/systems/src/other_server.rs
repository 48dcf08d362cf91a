//! Nodes of the store from another program than the harness, such as an older version.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use platform::NodeCommand;

use super::installed::version_line;
use super::{BoxFuture, NodeContext, NodeStatus, Nodes, NotInstalled};

/// Starts the nodes of the store with `breakwater-server serve`, which has the options of
/// the command `node` of the harness.
pub struct OtherServer {
    /// The built-in store.
    pub store: Arc<dyn Nodes>,
    /// The path of `breakwater-server`.
    pub program: PathBuf,
}

impl OtherServer {
    /// The version that a program reports.
    pub fn version(program: &Path) -> Result<String, NotInstalled> {
        let line = version_line(program, &["--version"])?;
        Ok(line.split_once(' ').map_or(line.as_str(), |(_name, version)| version).to_owned())
    }
}

impl Nodes for OtherServer {
    fn name(&self) -> &'static str {
        self.store.name()
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let mut command = self.store.node_command(context);
        command.argv.splice(..2, [self.program.clone().into(), "serve".into()]);
        command
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        self.store.status(address, patience)
    }
}
