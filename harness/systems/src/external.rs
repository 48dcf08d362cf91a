//! A cluster that the harness does not run: it only starts clients. The adapter file has the
//! addresses, and names a client program or a built-in system with the same protocol.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use platform::NodeId;
use platform::output::note;
use workloads::generator::Invocation;
use workloads::workload::{Interface, Workload};

use super::access::Access;
use super::described::commands::Commands;
use super::{
    Adapter, BoxFuture, Client, CommandCall, Completion, FaultCommand, NodeContext, NodeStatus,
    Nodes, OwnFault, System, SystemEntry, SystemOptions, described,
};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "external",
    about: "A running cluster that --adapter FILE describes: its addresses, and a client program \
            or the name of a system with the same protocol; see docs/adapters.md.",
    interfaces: Interface::ALL,
    has_own_ports: false,
    version: || Ok("by an adapter".to_owned()),
    install: "nothing",
    build,
    ..SystemEntry::PLAIN
};

/// Protocols whose clients do not keep the data of runs apart, so that the keys must.
const SHARED: &[&str] = &["store"];

struct External {
    /// The system whose client is used.
    spoken: Box<dyn System>,
    /// The name under which the run keeps its data, if the harness chooses it. A client program does
    /// so itself.
    space: Option<String>,
    /// Name of the run, if its keys must be kept apart from those of other runs.
    keys_of: Option<String>,
    adapter: Arc<Adapter>,
    commands: Commands,
    /// Whether the run may have created something.
    is_adopted: AtomicBool,
}

fn build(options: SystemOptions) -> Box<dyn System> {
    let adapter = options.adapter.clone().unwrap_or_default();
    let commands = Commands::new(adapter.clone(), options.clone());
    let protocol = adapter.protocol();
    let space = Access::of(&options).space().map(str::to_owned);
    let keys_of = protocol.filter(|name| SHARED.contains(name)).map(|_| options.cluster.clone());
    let spoken = match protocol.and_then(crate::protocol::protocol) {
        Some(protocol) => (protocol.build)(options),
        None => described::build(adapter.clone(), options),
    };
    let is_adopted = AtomicBool::new(false);
    Box::new(External { spoken, space, keys_of, adapter, commands, is_adopted })
}

impl External {
    /// The same client, which never sees the data of other runs.
    fn kept_apart(&self, client: Box<dyn Client>) -> Box<dyn Client> {
        match &self.keys_of {
            Some(run) => Box::new(ClientOfRun { client, run: run.clone() }),
            None => client,
        }
    }

    /// Creates what the run needs, and says what was found.
    async fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> Result<(), String> {
        let Some(space) = &self.space else { return Ok(()) };
        self.is_adopted.store(true, Ordering::Relaxed);
        let found = self.spoken.adopt(nodes).await?;
        let mut leaders = Vec::new();
        for (node, &address) in nodes {
            let status = self.spoken.status(address, self.spoken.status_patience()).await;
            leaders.extend(status.filter(|status| status.leads).map(|_| node.to_string()));
        }
        let leaders = if leaders.is_empty() { "no node".to_owned() } else { leaders.join(", ") };
        note(&format!(
            "found {found}, {leaders} leading; the run keeps its data under {space} and removes it at the end"
        ));
        Ok(())
    }
}

impl Nodes for External {
    fn name(&self) -> &'static str {
        ENTRY.name
    }

    /// Nothing to prepare, because the nodes are running.
    fn prepare(&self, _: &NodeContext) -> std::io::Result<()> {
        Ok(())
    }

    /// Tells a client program the addresses.
    fn initialize(
        &self,
        nodes: &BTreeMap<NodeId, SocketAddr>,
    ) -> BoxFuture<'_, Result<(), String>> {
        self.spoken.initialize(nodes)
    }

    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let nodes = nodes.clone();
        Box::pin(async move { self.adopt(&nodes).await })
    }

    fn start_limit(&self) -> Duration {
        match self.space {
            Some(_) => super::START_LIMIT,
            None => self.spoken.start_limit(),
        }
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        self.spoken.status(address, patience)
    }

    fn status_patience(&self) -> Duration {
        self.spoken.status_patience()
    }

    fn status_failure(&self) -> Option<String> {
        self.spoken.status_failure()
    }

    fn fault_commands(&self) -> &[FaultCommand] {
        self.adapter.fault_commands()
    }

    fn own_faults(&self) -> Vec<OwnFault> {
        self.adapter.own_faults().to_vec()
    }

    fn run_command<'a>(&'a self, call: &'a CommandCall) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.commands.administer(self.spoken.as_ref(), call))
    }
}

impl System for External {
    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        if !self.is_adopted.swap(false, Ordering::Relaxed) {
            return Box::pin(async { Ok(()) });
        }
        let (released, space) = (self.spoken.release(nodes), self.space.clone());
        Box::pin(async move {
            let space = space.unwrap_or_default();
            released.await.map_err(|reason| format!("{space} was not removed: {reason}"))
        })
    }

    fn client(&self, node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        self.kept_apart(self.spoken.client(node, address, interface))
    }

    fn workload_client(
        &self,
        node: NodeId,
        address: SocketAddr,
        workload: &'static Workload,
    ) -> Box<dyn Client> {
        self.kept_apart(self.spoken.workload_client(node, address, workload))
    }

    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.spoken.serves(node, address)
    }

    fn progress(&self, address: SocketAddr) -> BoxFuture<'_, Option<BTreeMap<String, u64>>> {
        self.spoken.progress(address)
    }
}

/// A client that prefixes keys with the name of the run, so that it never sees the data of earlier
/// runs.
struct ClientOfRun {
    client: Box<dyn Client>,
    run: String,
}

impl Client for ClientOfRun {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        let invocation = of_run(&self.run, invocation);
        Box::pin(async move { self.client.invoke(&invocation, timeout).await })
    }
}

fn of_run(run: &str, invocation: &Invocation) -> Invocation {
    let key = match &invocation.key {
        Some(key) => format!("{run}/{key}"),
        None => run.to_owned(),
    };
    Invocation { key: Some(key.into()), ..invocation.clone() }
}

#[cfg(test)]
mod tests {
    use workloads::history::Value;

    use super::*;

    #[test]
    fn keys_of_two_runs_never_meet() {
        let key = |run, key: Option<u64>| {
            let invocation =
                Invocation { f: "read", key: key.map(Value::from), value: Value::Null };
            of_run(run, &invocation).key.unwrap()
        };
        assert_eq!(key("a", Some(7)), Value::from("a/7"));
        assert_ne!(key("a", Some(7)), key("b", Some(7)));
        assert_ne!(key("a", None), key("b", None));
    }
}
