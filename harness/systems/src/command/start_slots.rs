//! Limits the number of client programs that start at the same time.
//!
//! A fault makes many operations time out together, and each timeout replaces a process. Hundreds of
//! interpreters that start at once would take the processor from the nodes and from the harness.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// Maximum number of starts for one node. Each node has its own slots, so that the programs which
/// wait for a paused node do not delay the clients of the other nodes.
const SLOTS_PER_NODE: usize = 3;
/// A start that takes longer gives up its slot, because it is probably waiting for its node.
const HOLD_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct StartSlots(Mutex<HashMap<SocketAddr, Arc<Semaphore>>>);

impl StartSlots {
    /// Runs the `start` of a program for the node at this address, once a slot is free.
    pub(super) async fn run<T>(&self, address: SocketAddr, start: impl Future<Output = T>) -> T {
        let new = || Arc::new(Semaphore::new(SLOTS_PER_NODE));
        let slots = self.0.lock().entry(address).or_insert_with(new).clone();
        let slot = slots.acquire().await;
        let mut start = std::pin::pin!(start);
        if let Ok(started) = tokio::time::timeout(HOLD_MAX, &mut start).await {
            return started;
        }
        drop(slot);
        start.await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::FutureExt;
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn starts_that_hang_hold_up_only_their_own_node_and_not_for_ever() {
        let (slots, begun) = (StartSlots::default(), AtomicUsize::new(0));
        let all_begun = tokio::sync::Barrier::new(SLOTS_PER_NODE + 1);
        let hanging = || async {
            begun.fetch_add(1, Ordering::Relaxed);
            all_begun.wait().await;
        };
        let [paused, healthy] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let starts = join_all((0..=SLOTS_PER_NODE).map(|_| slots.run(paused, hanging())));
        let mut starts = std::pin::pin!(starts);
        assert!(starts.as_mut().now_or_never().is_none());
        assert_eq!(begun.load(Ordering::Relaxed), SLOTS_PER_NODE);
        assert_eq!(slots.run(healthy, async { 7 }).now_or_never(), Some(7));
        tokio::time::timeout(Duration::from_secs(60), starts).await.unwrap();
    }
}
