//! Clients that can be paused at any point, as the operating system stops a process or a garbage
//! collector a program. A paused client does nothing at all: its timers do not fire, it sends
//! nothing, and incoming data waits. When it continues it does not know that time has passed.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// All clients of a run, by number.
#[derive(Debug, Clone, Default)]
pub struct PausableClients(Arc<[PausableClient]>);

impl PausableClients {
    /// `clients` clients, none of them paused.
    pub fn new(clients: usize) -> PausableClients {
        PausableClients((0..clients).map(|_| PausableClient::default()).collect())
    }

    /// Number of clients.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no clients.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The client with this number, below [`PausableClients::len`].
    pub fn client(&self, number: usize) -> PausableClient {
        self.0[number].clone()
    }
}

/// One client.
#[derive(Debug, Clone, Default)]
pub struct PausableClient(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    stopped_since: Option<Instant>,
    /// Whether the client was paused when it last tried to continue.
    is_held: bool,
    /// Number of the client's open operations, including those of its extra clients.
    open: usize,
    /// Number of operations that the client has completed.
    ended: u64,
    /// Total length of earlier pauses.
    stopped_before: Duration,
    waker: Option<Waker>,
}

/// Observable state of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Observed {
    /// Whether the client is paused and has tried to continue in vain.
    pub is_held: bool,
    /// Whether the client is in the middle of an operation.
    pub is_busy: bool,
    /// Number of operations that the client has completed.
    pub ended: u64,
}

impl PausableClient {
    /// Wraps a future so that it makes no progress while the client is paused.
    pub fn run<F: Future>(&self, future: F) -> Pausable<F> {
        Pausable { client: self.clone(), future: Box::pin(future) }
    }

    /// Pauses the client, at the latest when it next waits for something.
    pub fn stop(&self) {
        let mut state = self.state();
        state.stopped_since.get_or_insert_with(Instant::now);
        wake(state);
    }

    /// Continues the client.
    pub fn resume(&self) {
        let mut state = self.state();
        if let Some(since) = state.stopped_since.take() {
            state.stopped_before += since.elapsed();
        }
        wake(state);
    }

    /// The state of the client now.
    pub fn observe(&self) -> Observed {
        let state = self.state();
        Observed { is_held: state.is_held, is_busy: state.open > 0, ended: state.ended }
    }

    /// Runs an operation of this client for at most `limit`, not counting pauses. None if it took
    /// longer.
    pub async fn operation<T>(
        &self,
        limit: Duration,
        operation: impl Future<Output = T>,
    ) -> Option<T> {
        self.state().open += 1;
        let result = self.in_running_time(limit, operation).await;
        let mut state = self.state();
        state.open -= 1;
        state.ended += 1;
        result
    }

    async fn in_running_time<T>(
        &self,
        limit: Duration,
        operation: impl Future<Output = T>,
    ) -> Option<T> {
        let (began, stopped) = (tokio::time::Instant::now(), self.state().stopped_before);
        tokio::pin!(operation);
        let mut end = began + limit;
        loop {
            if let Ok(result) = tokio::time::timeout_at(end, &mut operation).await {
                return Some(result);
            }
            let end_before = end;
            end = began + limit + self.state().stopped_before.saturating_sub(stopped);
            if end == end_before {
                return None;
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

/// Wakes the client, after the lock was released.
fn wake(mut state: MutexGuard<'_, State>) {
    let waker = state.waker.take();
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// A future of a client, which makes no progress while the client is paused.
pub struct Pausable<F> {
    client: PausableClient,
    future: Pin<Box<F>>,
}

impl<F: Future> Future for Pausable<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let mut state = self.client.state();
        state.waker = Some(context.waker().clone());
        if state.stopped_since.is_some() {
            state.is_held = true;
            return Poll::Pending;
        }
        state.is_held = false;
        drop(state);
        self.future.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits until a client is in the wanted state.
    async fn seen(client: &PausableClient, wanted: impl Fn(Observed) -> bool) {
        let look = async {
            while !wanted(client.observe()) {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), look).await.expect("it is seen in time");
    }

    #[tokio::test]
    async fn a_stopped_client_goes_on_where_it_was() {
        let clients = PausableClients::new(2);
        let client = clients.client(1);
        let (ask, asked) = tokio::sync::oneshot::channel();
        let running = client.clone();
        let work = async move { running.operation(Duration::from_secs(60), asked).await };
        let task = tokio::spawn(client.run(work));
        seen(&client, |it| it.is_busy).await;
        client.stop();
        seen(&client, |it| it.is_held).await;
        ask.send(7).unwrap();
        assert_eq!(client.observe(), Observed { is_held: true, is_busy: true, ended: 0 });
        client.resume();
        assert_eq!(task.await.unwrap(), Some(Ok(7)));
        assert_eq!(client.observe(), Observed { is_held: false, is_busy: false, ended: 1 });
    }

    #[tokio::test]
    async fn only_running_time_counts() {
        let client = PausableClient::default();
        let forever = std::future::pending::<()>();
        assert_eq!(client.operation(Duration::ZERO, forever).await, None);
        let stopped = client.clone();
        let work = async move {
            stopped.state().stopped_before += Duration::from_secs(3_600);
            tokio::task::yield_now().await;
        };
        assert_eq!(client.operation(Duration::ZERO, work).await, Some(()));
    }
}
