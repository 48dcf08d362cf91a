//! Limits the number of requests that are processed at once. `large_requests` limits their bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use proto::kv::ErrorKind;
use tokio::sync::Notify;

use super::refusal::Refusal;

/// Counts the running requests, and refuses those beyond the limit. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Admission(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    max: usize,
    running: AtomicUsize,
    draining: AtomicBool,
    drained: Notify,
}

/// A guard that counts some requests as running until it is dropped.
#[derive(Debug)]
pub(super) struct Admitted {
    shared: Arc<Shared>,
    count: usize,
}

impl Admission {
    pub(super) fn new(max: usize) -> Admission {
        Admission(Arc::new(Shared {
            max,
            running: AtomicUsize::new(0),
            draining: AtomicBool::new(false),
            drained: Notify::new(),
        }))
    }

    /// A guard that counts no request yet; see [`Admitted::enter`].
    pub(super) fn empty_guard(&self) -> Admitted {
        Admitted { shared: Arc::clone(&self.0), count: 0 }
    }

    /// Counts one request, or refuses it.
    pub(super) fn enter(&self) -> Result<Admitted, Refusal> {
        let mut admitted = self.empty_guard();
        admitted.enter()?;
        Ok(admitted)
    }

    /// Refuses all requests from now on, and returns when the running ones have ended.
    pub(super) async fn drain(&self) {
        let shared = &self.0;
        shared.draining.store(true, Ordering::SeqCst);
        loop {
            let drained = shared.drained.notified();
            if shared.running.load(Ordering::SeqCst) == 0 {
                return;
            }
            drained.await;
        }
    }
}

impl Admitted {
    /// Counts one more request, or refuses it.
    pub(super) fn enter(&mut self) -> Result<(), Refusal> {
        let running = self.shared.running.fetch_add(1, Ordering::SeqCst);
        self.count += 1;
        // Read after the request was counted: then either `drain` waits for the request, or the
        // request sees that the server is draining.
        let refusal = if self.shared.draining.load(Ordering::SeqCst) {
            Refusal::definite(ErrorKind::Stopping, "the node is shutting down")
        } else if running >= self.shared.max {
            let (max, asked) = (self.shared.max as u64, running as u64 + 1);
            let refusal = Refusal::over_limit("requests-in-flight", max, asked);
            Refusal { kind: ErrorKind::Busy, ..refusal }
        } else {
            return Ok(());
        };
        self.leave(1);
        Err(refusal)
    }

    /// Ends this many requests.
    pub(super) fn leave(&mut self, count: usize) {
        self.count -= count;
        if self.shared.running.fetch_sub(count, Ordering::SeqCst) == count {
            self.shared.drained.notify_waiters();
        }
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let count = self.count;
        self.leave(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_for_all_together_and_places_come_back() {
        let admission = Admission::new(2);
        let one = admission.enter().unwrap();
        let mut admitted = admission.empty_guard();
        admitted.enter().unwrap();
        let refusal = admitted.enter().unwrap_err();
        assert_eq!((refusal.kind, refusal.excess.unwrap().max), (ErrorKind::Busy, 2));
        drop(one);
        admitted.enter().unwrap();
        admitted.leave(1);
        admission.enter().unwrap();
    }

    #[tokio::test]
    async fn draining_refuses_newcomers_and_waits_for_those_inside() {
        let admission = Admission::new(2);
        let one = admission.enter().unwrap();
        let draining = tokio::spawn({
            let admission = admission.clone();
            async move { admission.drain().await }
        });
        while admission.enter().is_ok() {
            tokio::task::yield_now().await;
        }
        assert_eq!(admission.enter().unwrap_err().kind, ErrorKind::Stopping);
        assert!(!draining.is_finished());
        drop(one);
        draining.await.unwrap();
    }
}
