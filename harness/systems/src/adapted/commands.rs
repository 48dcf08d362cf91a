//! Runs the commands that an adapter file has for a running cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use images::LiveCommand;
use parking_lot::Mutex;
use platform::NodeId;

use super::live;
use super::temporary::Owners;
use crate::adapter_file::scope::{Scope, peer};
use crate::adapter_file::sections::Argument;
use crate::command::shortened;
use crate::{Adapter, CommandCall, System, SystemOptions, short_command};

pub(super) type Addresses = BTreeMap<NodeId, SocketAddr>;

/// An adapter file in one run.
pub(crate) struct Commands {
    pub(super) adapter: Arc<Adapter>,
    pub(super) options: SystemOptions,
    /// The client addresses, once the nodes were started.
    pub(super) nodes: Mutex<Addresses>,
}

impl Commands {
    pub(crate) fn new(adapter: Arc<Adapter>, options: SystemOptions) -> Commands {
        Commands { adapter, options, nodes: Mutex::default() }
    }

    pub(super) fn template_scope(&self, nodes: &Addresses) -> Scope<'_> {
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
        if let Some((container, words)) = Argument::in_container(command) {
            let container = scope.text(field, container).map_err(|mistake| mistake.to_string())?;
            let first =
                self.adapter.service_named(&container).and_then(|service| service.nodes().next());
            let node = first.or_else(|| NodeId::try_from(container.clone()).ok());
            let node = node
                .ok_or_else(|| format!("{field}: {container:?} is neither a service nor a node"))?;
            let argv = scope.render_command(field, words).map_err(|mistake| mistake.to_string())?;
            return self.run_in(node, field, argv, timeout).await;
        }
        let argv = scope.render_command(field, command).map_err(|mistake| mistake.to_string())?;
        let nodes = Vec::from_iter(self.nodes.lock().keys().copied());
        let owners = Owners::new(self.options.folder.as_deref(), nodes.into_iter(), scope.node());
        let argv = Vec::from_iter(argv.iter().map(|argument| owners.rewrite_tmp_paths(argument)));
        let program = record::program::shown(argv.first().map_or("", String::as_str));
        let argv = self
            .adapter
            .host_command(argv, self.options.folder.as_deref())
            .map_err(|error| format!("{field}: {error}"))?;
        // The runtime waits for its threads, so a command that a stopped run has given up would delay the exit.
        let caller = Arc::new(());
        let waiting = Arc::downgrade(&caller);
        let is_given_up = move || waiting.strong_count() == 0 && record::stop::is_by_user();
        let running = tokio::task::spawn_blocking(move || {
            short_command::run_until(&argv, timeout, &is_given_up)
        });
        match running.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(finished) => finished.into_stdout().map_err(|reason| format!("{field} {reason}")),
            Err(error) => Err(format!("{field}: run {program}: {error}")),
        }
    }

    /// Runs a command in the live container of a node, and returns its stdout.
    pub(super) async fn run_in(
        &self,
        node: NodeId,
        field: &str,
        argv: Vec<String>,
        timeout: Duration,
    ) -> Result<String, String> {
        match tokio::time::timeout(timeout, live::run(node, &LiveCommand::new(argv))).await {
            Ok(Ok(ended)) => {
                live::stdout_or_error(ended).map_err(|reason| format!("{field} {reason}"))
            }
            Ok(Err(reason)) => Err(format!("{field}: {reason}")),
            Err(_) => Err(format!("{field} did not end within {timeout:.1?}")),
        }
    }

    /// Runs an administrative command: a program, or a command of the protocol that `wire` speaks.
    pub(crate) async fn administer(
        &self,
        wire: &dyn System,
        call: &CommandCall,
    ) -> Result<String, String> {
        let mut faults = self.adapter.faults.iter().enumerate();
        let found = faults.find(|(_, fault)| fault.is_administrative() && fault.name == call.name);
        let (index, fault) = found.ok_or_else(|| format!("there is no command {:?}", call.name))?;
        let timeout = self.adapter.operators.timeout.unwrap_or(call.timeout);
        if fault.protocol {
            return wire.run_command(&CommandCall { timeout, ..call.clone() }).await;
        }
        let named = |node| call.nodes.get(&node).map(|&address| peer(node, address));
        let scope = self.template_scope(&call.nodes).with("target", named(call.target));
        let scope = scope.with("leader", call.leader.and_then(named));
        let field = format!("fault[{index}].run");
        if call.leader.is_none()
            && let Err(mistake) = scope.render_command(&field, &fault.run)
        {
            return Err(format!("no node leads ({mistake})"));
        }
        let output = self.run(scope, &field, &fault.run, timeout).await?;
        let done = || format!("{} for {} ended with status 0", call.name, call.target);
        Ok(output.lines().next_back().map_or_else(done, shortened))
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
        let (&node, _) = found.ok_or_else(|| format!("{field}: {address} is not a node"))?;
        self.run(self.template_scope(&nodes).with_node(node, address), field, command, timeout)
            .await
    }
}
