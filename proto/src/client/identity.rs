//! Keeps a client with several addresses to one cluster.
//!
//! Before its first operation the client asks all addresses for the identity of their cluster, and
//! fails if they differ. Its calls then name that cluster, so a node of another cluster refuses
//! them, even if it was down at first or has been replaced since.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::BoxFuture;
use super::error::Failure;
use super::kv::Client;
use super::options::ClientOptions;
use crate::admin::StatusResponse;
use crate::kv::ErrorKind;
use crate::status::DIFFERENT_CLUSTERS;

/// Maximum time for which an unresponsive node delays the first operation.
const PATIENCE_MAX: Duration = Duration::from_secs(1);

/// The identity of a cluster, and the address that reported it.
#[derive(Debug, Clone)]
pub(super) struct NamedCluster {
    address: String,
    /// The founders, separated by commas. One common founder makes two lists the same cluster.
    pub(super) founders: String,
}

impl NamedCluster {
    fn check(&self, other: &NamedCluster) -> Result<(), Failure> {
        if self.founders.split(',').any(|own| other.founders.split(',').any(|it| it == own)) {
            return Ok(());
        }
        Err(Failure::unusable(format!(
            "{DIFFERENT_CLUSTERS}: {} to {}, and {} to {}",
            self.address, self.founders, other.address, other.founders
        )))
    }
}

impl Client {
    /// Fails if the addresses belong to different clusters. Boxed, because it is recursive.
    pub(super) fn compare_clusters(&self, deadline: Instant) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move {
            let turn = tokio::time::timeout_at(deadline.into(), self.connections.comparing.lock());
            let late = |_| Failure::unreachable("client", "no node answers in time".to_owned());
            let _turn = turn.await.map_err(late)?;
            if self.connections.is_compared() {
                return Ok(());
            }
            let (found, is_settled) = self.ask_all(deadline).await;
            for (one, other) in found.iter().flat_map(|one| found.iter().map(move |it| (one, it))) {
                one.check(other)?;
            }
            // A cluster that has replaced the known one at all addresses was restored on purpose.
            let known = self.connections.cluster().filter(|_| found.len() < self.addresses.len());
            if let Some(known) = &known {
                found.iter().try_for_each(|other| known.check(other))?;
            }
            if is_settled {
                self.connections.set_cluster(known.or(found.into_iter().next()));
                self.connections.set_compared(true);
            }
            Ok(())
        })
    }

    /// The cluster identities that the nodes report, and whether the check is settled: a node has an identity, or
    /// cannot report one at all.
    async fn ask_all(&self, deadline: Instant) -> (Vec<NamedCluster>, bool) {
        let left = deadline.saturating_duration_since(Instant::now());
        let patience = self.options.connect_timeout.min(PATIENCE_MAX).min(left / 2);
        let security = self.options.security.clone();
        let options = ClientOptions {
            security,
            connect_timeout: patience,
            ..ClientOptions::single_attempt(patience)
        };
        let mut asked = JoinSet::new();
        for address in self.addresses.clone() {
            let mut client = Client::new(vec![address.clone()], options.clone());
            asked.spawn(async move { (client.status().await, address) });
        }
        let (mut found, mut is_settled) = (Vec::new(), false);
        while let Some(Ok((status, address))) = asked.join_next().await {
            match status {
                Ok(StatusResponse { cluster_id: Some(founders), .. }) => {
                    found.push(NamedCluster { address, founders });
                    is_settled = true;
                }
                // A node without an identity gets one when it founds or joins a cluster, unless it is
                // too old to report one.
                Ok(status) => is_settled |= status.command_version.is_none(),
                // The server has no such method.
                Err(error) => is_settled |= error.failure().kind == Some(ErrorKind::Unspecified),
            }
        }
        (found, is_settled)
    }
}
