//! Workers: tasks that each execute one operation at a time.

use std::sync::Arc;
use std::time::Duration;

use super::Limits;
use nemesis::pausable::{PausableClient, PausableClients};
use systems::{Client, Completion};
use tokio::sync::mpsc;
use workloads::generator::Invocation;

use workloads::history::EventKind;

/// Creates the client of a worker.
pub type ClientFactory = Arc<dyn Fn(usize) -> Box<dyn Client> + Send + Sync>;

/// All workers of a run. Dropping this value stops them.
pub struct Workers {
    doors: Vec<mpsc::Sender<Invocation>>,
    completions: mpsc::Receiver<(usize, Completion)>,
    /// Each worker drops its sender after the first attempt to open its client.
    opening: mpsc::Receiver<()>,
}

impl Workers {
    /// Starts a worker for each client.
    pub fn start(clients: &PausableClients, factory: &ClientFactory, limits: Limits) -> Workers {
        // Each worker has at most one open operation, so sending never waits.
        let (sender, completions) = mpsc::channel(clients.len().max(1));
        let (is_opening, opening) = mpsc::channel(1);
        let doors = (0..clients.len())
            .map(|worker| {
                let (door, invocations) = mpsc::channel(1);
                let client = clients.client(worker);
                let gate = client.clone();
                let factory = factory.clone();
                let sender = sender.clone();
                let is_opening = is_opening.clone();
                tokio::spawn(gate.run(async move {
                    let mut first = factory(worker);
                    // The first operation tries again, and reports the error.
                    let _ = tokio::time::timeout(OPEN_TIMEOUT, first.open()).await;
                    drop(is_opening);
                    work(worker, first, factory, client, invocations, sender, limits).await;
                }));
                door
            })
            .collect();
        Workers { doors, completions, opening }
    }

    /// Waits until every client is open, or has failed to open.
    pub(crate) async fn opened(&mut self) {
        self.opening.recv().await;
    }

    /// Gives an operation to an idle worker.
    pub fn invoke(&self, worker: usize, invocation: Invocation) -> Result<(), WorkerGone> {
        self.doors[worker].try_send(invocation).map_err(|_| WorkerGone { worker })
    }

    /// Waits for the next completion.
    pub async fn completion(&mut self) -> Option<(usize, Completion)> {
        self.completions.recv().await
    }

    /// The next completion, if one is already there.
    pub fn completion_now(&mut self) -> Option<(usize, Completion)> {
        self.completions.try_recv().ok()
    }
}

/// A worker that ended by itself.
#[derive(Debug, thiserror::Error)]
#[error("worker {worker} ended by itself; a client panicked")]
pub struct WorkerGone {
    worker: usize,
}

/// Longest wait for a client before the run begins.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// Additional time that a client gets after its own timeout, before the operation is abandoned.
const TIMEOUT_GRACE: Duration = Duration::from_millis(500);

async fn work(
    worker: usize,
    mut client: Box<dyn Client>,
    factory: ClientFactory,
    pausable: PausableClient,
    mut invocations: mpsc::Receiver<Invocation>,
    completions: mpsc::Sender<(usize, Completion)>,
    limits: Limits,
) {
    while let Some(invocation) = invocations.recv().await {
        let failure = |kind: EventKind, error: String| Completion {
            kind,
            value: invocation.value.clone(),
            error: Some(error),
        };
        // A client that is slow to open is kept, because the next one would be as slow.
        let completion = match tokio::time::timeout(limits.running, client.open()).await {
            Err(_) => failure(EventKind::Fail, "the client program is still starting".to_owned()),
            Ok(Err(error)) => failure(EventKind::Fail, error),
            Ok(Ok(())) => {
                let operation = client.invoke(&invocation, limits.total);
                let result = pausable.operation(limits.running + TIMEOUT_GRACE, operation).await;
                result.unwrap_or_else(|| {
                    failure(EventKind::Info, "the client did not answer in time".to_owned())
                })
            }
        };
        if completion.kind == EventKind::Info {
            // The process is retired, together with its connection.
            client = factory(worker);
        }
        if completions.send((worker, completion)).await.is_err() {
            return;
        }
    }
}
