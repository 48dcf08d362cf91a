//! The data of a run in a cluster that the harness does not start: it is kept apart from all other
//! data, and removed at the end.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use platform::NodeId;
use platform::output::note;
use workloads::generator::Invocation;
use workloads::workload::Interface;

use crate::access::Access;
use crate::{Adapter, BoxFuture, Client, Completion, System, SystemEntry, SystemOptions};

pub(crate) const ENTRY: SystemEntry = SystemEntry {
    name: "external",
    about: "A running cluster that --adapter FILE describes: its addresses, and a client program \
            or the name of a system with the same protocol; see docs/reference/adapter-file.md.",
    interfaces: Interface::ALL,
    has_own_ports: false,
    version: || Ok("by an adapter".to_owned()),
    install: "nothing",
    build: |options| super::build(options.adapter.clone().unwrap_or_default(), options),
    ..SystemEntry::PLAIN
};

/// Protocols whose clients do not keep the data of runs apart, so that the keys must.
const SHARED: &[&str] = &["store"];

/// The place of one run in a running cluster.
pub(super) struct Tenancy {
    /// The name under which the run keeps its data, if the harness chooses it. A client program does
    /// so itself.
    space: Option<String>,
    /// Name of the run, if its keys must be kept apart from those of other runs.
    keys_of: Option<String>,
    /// Whether the run may have created something.
    is_adopted: AtomicBool,
}

impl Tenancy {
    pub(super) fn new(adapter: &Adapter, options: &SystemOptions) -> Tenancy {
        let is_shared = adapter.protocol().is_some_and(|name| SHARED.contains(&name));
        Tenancy {
            space: Access::of(options).namespace().map(str::to_owned),
            keys_of: is_shared.then(|| options.cluster.clone()),
            is_adopted: AtomicBool::new(false),
        }
    }

    /// The time in which the cluster must answer, if it differs from the time of a start.
    pub(super) fn start_limit(&self) -> Option<Duration> {
        self.space.as_ref().map(|_| crate::START_LIMIT)
    }

    /// The same client, which never sees the data of other runs.
    pub(super) fn kept_apart(&self, client: Box<dyn Client>) -> Box<dyn Client> {
        match &self.keys_of {
            Some(run) => Box::new(ClientOfRun { client, run: run.clone() }),
            None => client,
        }
    }

    /// Creates what the run needs, and says what was found.
    pub(super) async fn set_up(
        &self,
        wire: &dyn System,
        nodes: BTreeMap<NodeId, SocketAddr>,
    ) -> Result<(), String> {
        let Some(space) = &self.space else { return Ok(()) };
        self.is_adopted.store(true, Ordering::Relaxed);
        let found = wire.adopt(&nodes).await?;
        let mut leaders = Vec::new();
        for (node, address) in nodes {
            let status = wire.status(address, wire.status_patience()).await;
            leaders.extend(status.filter(|status| status.leads).map(|_| node.to_string()));
        }
        let leaders = if leaders.is_empty() { "no node".to_owned() } else { leaders.join(", ") };
        note(&format!(
            "found {found}, {leaders} leading; the run keeps its data under {space} and removes it at the end"
        ));
        Ok(())
    }

    /// Removes the data of the run.
    pub(super) async fn remove_run_data(
        &self,
        wire: &dyn System,
        nodes: BTreeMap<NodeId, SocketAddr>,
    ) -> Result<(), String> {
        if !self.is_adopted.swap(false, Ordering::Relaxed) {
            return Ok(());
        }
        let space = self.space.as_deref().unwrap_or_default();
        wire.release(&nodes).await.map_err(|reason| format!("{space} was not removed: {reason}"))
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
