//! Workers: one task each, which executes the operations of the worker's slots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use nemesis::pausable::{PausableClient, PausableClients};
use parking_lot::Mutex;
use systems::{Client, Completion};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use workloads::generator::Invocation;
use workloads::history::EventKind;

use super::Limits;

/// Creates the client of a worker, or one of the worker's extra clients.
pub type ClientFactory = Arc<dyn Fn(usize) -> Box<dyn Client> + Send + Sync>;

/// Longest wait for a client before the run begins.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// Additional time that a client gets after its own timeout, before the operation is abandoned.
const TIMEOUT_GRACE: Duration = Duration::from_millis(500);
const STILL_STARTING: &str = "the client program is still starting";

enum Order {
    Open,
    Invoke(Invocation),
}

/// A worker's report that it has completed a request.
pub enum Report {
    /// After a failure, the next operation of the slot fails with its error.
    Opened { is_open: bool },
    /// `is_open` tells whether the slot is ready for the next operation.
    Completed { completion: Completion, is_open: bool },
}

/// All workers of a run. Dropping this value stops them.
pub struct Workers {
    /// The request queue of each worker. Each slot has at most one request or report in the queues.
    doors: Vec<mpsc::UnboundedSender<(usize, Order)>>,
    reports: mpsc::UnboundedReceiver<(usize, Report)>,
    /// Each worker drops its sender after the first attempt to open its clients.
    opening: mpsc::Receiver<()>,
    usual_start: Arc<Mutex<Duration>>,
}

impl Workers {
    /// Starts a worker for each client.
    pub fn start(clients: &PausableClients, factory: &ClientFactory, limits: Limits) -> Workers {
        Workers::with_slots(clients, factory, limits, &vec![1; clients.len()])
    }

    /// Like `start`, but opens the given number of slots for each worker.
    pub(crate) fn with_slots(
        clients: &PausableClients,
        factory: &ClientFactory,
        limits: Limits,
        first_slots: &[usize],
    ) -> Workers {
        let (sender, reports) = mpsc::unbounded_channel();
        let (is_opening, opening) = mpsc::channel(1);
        let usual_start = Arc::<Mutex<Duration>>::default();
        let start = |(number, &count): (usize, &usize)| {
            let (door, orders) = mpsc::unbounded_channel();
            let worker = Worker {
                factory: factory.clone(),
                pausable: clients.client(number),
                limits,
                usual_start: usual_start.clone(),
            };
            let slots =
                Vec::from_iter((0..count).map(|position| number + clients.len() * position));
            let (sender, is_opening) = (sender.clone(), is_opening.clone());
            // One task, so that a pause stops all slots at once.
            tokio::spawn(clients.client(number).run(async move {
                let slots = join_all(slots.into_iter().map(|slot| worker.first_slot(slot))).await;
                drop(is_opening);
                worker.work(slots.into_iter().collect(), orders, sender).await;
            }));
            door
        };
        let doors = first_slots.iter().enumerate().map(start).collect();
        Workers { doors, reports, opening, usual_start }
    }

    /// Waits until every client is open, or has failed to open.
    pub async fn wait_until_opened(&mut self) {
        self.opening.recv().await;
    }

    /// The time that the slowest client needed to open.
    pub(crate) fn usual_start(&self) -> Duration {
        *self.usual_start.lock()
    }

    /// Gives an operation to an idle worker, or to one of its extra clients.
    pub fn invoke(&self, worker: usize, invocation: Invocation) -> Result<(), WorkerGone> {
        self.order(worker, Order::Invoke(invocation))
    }

    /// Opens the client of a slot.
    pub fn open(&self, slot: usize) -> Result<(), WorkerGone> {
        self.order(slot, Order::Open)
    }

    fn order(&self, slot: usize, order: Order) -> Result<(), WorkerGone> {
        let worker = slot % self.doors.len();
        self.doors[worker].send((slot, order)).map_err(|_| WorkerGone { worker })
    }

    /// Waits for the next report of a slot.
    pub async fn report(&mut self) -> Option<(usize, Report)> {
        self.reports.recv().await
    }

    /// The next report, if one is already there.
    pub(crate) fn report_now(&mut self) -> Option<(usize, Report)> {
        self.reports.try_recv().ok()
    }
}

/// A worker that ended by itself.
#[derive(Debug, thiserror::Error)]
#[error("worker {worker} exited unexpectedly, because a client panicked")]
pub struct WorkerGone {
    worker: usize,
}

struct Worker {
    factory: ClientFactory,
    pausable: PausableClient,
    limits: Limits,
    usual_start: Arc<Mutex<Duration>>,
}

struct Slot {
    client: Box<dyn Client>,
    /// The error of the latest attempt to open.
    refusal: Option<String>,
}

impl Worker {
    fn slot(&self, number: usize) -> Slot {
        Slot { client: (self.factory)(number), refusal: None }
    }

    async fn first_slot(&self, number: usize) -> (usize, Slot) {
        let mut slot = self.slot(number);
        // After a failure the first operation tries again, and reports the error.
        if slot.client.open().now_or_never().is_none() {
            let began = Instant::now();
            if let Ok(Ok(())) = timeout(OPEN_TIMEOUT, slot.client.open()).await {
                let mut usual = self.usual_start.lock();
                *usual = usual.max(began.elapsed());
            }
        }
        (number, slot)
    }

    async fn work(
        &self,
        mut free: BTreeMap<usize, Slot>,
        mut orders: mpsc::UnboundedReceiver<(usize, Order)>,
        reports: mpsc::UnboundedSender<(usize, Report)>,
    ) {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some((number, slot, report)) = running.next() => {
                    free.insert(number, slot);
                    if reports.send((number, report)).is_err() {
                        return;
                    }
                }
                order = orders.recv() => {
                    let Some((number, order)) = order else { return };
                    let slot = free.remove(&number).unwrap_or_else(|| self.slot(number));
                    running.push(self.execute(number, slot, order));
                }
            }
        }
    }

    async fn execute(&self, number: usize, mut slot: Slot, order: Order) -> (usize, Slot, Report) {
        let Order::Invoke(invocation) = order else {
            slot.refusal = self.open(slot.client.as_mut()).await.err();
            let is_open = slot.refusal.is_none();
            return (number, slot, Report::Opened { is_open });
        };
        let failure =
            |kind, error| Completion { kind, value: invocation.value.clone(), error: Some(error) };
        let opened = match slot.refusal.take() {
            Some(error) => Err(error),
            None => self.open(slot.client.as_mut()).await,
        };
        if let Err(error) = opened {
            let completion = failure(EventKind::Fail, error);
            return (number, slot, Report::Completed { completion, is_open: false });
        }
        let operation = slot.client.invoke(&invocation, self.limits.total);
        let result = self.pausable.operation(self.limits.running + TIMEOUT_GRACE, operation).await;
        let completion = result.unwrap_or_else(|| {
            failure(EventKind::Info, "the client did not answer in time".to_owned())
        });
        if completion.kind == EventKind::Info {
            // The process is retired, together with its connection.
            slot = self.slot(number);
        }
        let is_open = slot.client.open().now_or_never() == Some(Ok(()));
        (number, slot, Report::Completed { completion, is_open })
    }

    /// Gives a client its usual time to start, and a timeout to connect. A client that needs more is kept,
    /// because the next one would be as slow.
    async fn open(&self, client: &mut dyn Client) -> Result<(), String> {
        let limit = self.limits.running + *self.usual_start.lock();
        timeout(limit, client.open()).await.unwrap_or_else(|_| Err(STILL_STARTING.to_owned()))
    }
}
