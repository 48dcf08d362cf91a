//! Connections that stay open between the status requests to a node.
//!
//! A fault can break an idle connection without a sign. So a node never counts as silent because of a
//! kept connection: if a request there fails or is slow, it is also sent over a new connection.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;

/// Maximum number of idle connections to one node. Several watchers can ask at the same time.
const IDLE_MAX: usize = 2;
/// Time after which a new connection is tried too. Most of the timeout of a status is left for it.
const HEAD_START: Duration = Duration::from_millis(50);

/// Idle connections whose last request succeeded.
pub(crate) struct KeptConnections<C> {
    idle: Mutex<BTreeMap<SocketAddr, Vec<C>>>,
}

impl<C> Default for KeptConnections<C> {
    fn default() -> Self {
        KeptConnections { idle: Mutex::default() }
    }
}

impl<C> KeptConnections<C> {
    /// Returns the first answer to a request that is safe to repeat. `request` gets a kept connection,
    /// or none if it must open one. The caller limits the time.
    pub(crate) async fn ask<T, F: Future<Output = Option<T>>>(
        &self,
        address: SocketAddr,
        request: impl Fn(Option<C>) -> F,
    ) -> Option<T> {
        let kept = self.take(address);
        if kept.is_none() {
            return request(None).await;
        }
        let mut over_kept = pin!(request(kept));
        match tokio::time::timeout(HEAD_START, &mut over_kept).await {
            Ok(Some(answer)) => Some(answer),
            Ok(None) => request(None).await,
            Err(_) => tokio::select! {
                biased;
                Some(answer) = over_kept => Some(answer),
                answer = request(None) => answer,
            },
        }
    }

    /// Takes an idle connection, which may be dead.
    pub(crate) fn take(&self, address: SocketAddr) -> Option<C> {
        self.idle.lock().get_mut(&address)?.pop()
    }

    /// Keeps a connection over which the node has just answered.
    pub(crate) fn keep(&self, address: SocketAddr, connection: C) {
        let mut idle = self.idle.lock();
        let of_node = idle.entry(address).or_default();
        if of_node.len() < IDLE_MAX {
            of_node.push(connection);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The connection that answers, if one is kept and the other can be opened.
    async fn answering(kept: &'static str, new: &'static str) -> Option<&'static str> {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let connections = KeptConnections::default();
        connections.keep(address, kept);
        let asked = connections.ask(address, |connection| async move {
            let connection = connection.unwrap_or(new);
            match connection {
                "broken" => return None,
                "silent" => std::future::pending().await,
                "slow" => tokio::time::sleep(2 * HEAD_START).await,
                _ => {}
            }
            Some(connection)
        });
        let answer = tokio::time::timeout(Duration::from_secs(30), asked).await.unwrap();
        assert!(connections.idle.lock()[&address].is_empty());
        answer
    }

    #[tokio::test]
    async fn a_kept_connection_that_works_is_used() {
        assert_eq!(answering("kept", "new").await, Some("kept"));
        assert_eq!(answering("slow", "silent").await, Some("slow"));
    }

    #[tokio::test]
    async fn a_dead_connection_is_replaced_within_the_same_request() {
        assert_eq!(answering("broken", "new").await, Some("new"));
        assert_eq!(answering("silent", "new").await, Some("new"));
        assert_eq!(answering("silent", "broken").await, None);
    }
}
