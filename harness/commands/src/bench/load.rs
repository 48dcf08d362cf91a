//! The load: clients in a closed loop, on separate threads with one runtime each.
//!
//! The clients of one thread need no locks among them, and never wake another thread.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use rand::SeedableRng;
use rand::rand_core::Rng;
use rand_chacha::ChaCha8Rng;
use report::latency::LatencyHistogram;
use runner::run::process::stop::Stop;
use systems::seed::stream_seed;
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

use super::client::{CONNECT_TIMEOUT, LoadClient, LoadError};
use super::options::Operation;

/// Pause of a client after an error, so that failing operations do not become the load.
const ERROR_PAUSE: Duration = Duration::from_millis(10);
/// Time limit for writing all keys.
const PRELOAD_LIMIT: Duration = Duration::from_secs(120);
/// Number of clients that write the keys.
const PRELOAD_CLIENTS: usize = 64;
/// Number of different values, from which each write draws one.
const VALUES: usize = 256;

/// The load could not run.
#[derive(Debug, thiserror::Error)]
pub enum LoadFailure {
    /// A thread or its runtime could not be started.
    #[error("cannot start a thread of clients")]
    Thread(#[source] std::io::Error),
    /// A thread has panicked.
    #[error("a thread of clients panicked")]
    Panicked,
    /// A client could not connect.
    #[error(transparent)]
    Client(#[from] LoadError),
    /// The clients did not connect in time.
    #[error("the clients have not connected within {0:?}")]
    NotConnected(Duration),
    /// The keys could not be written in time.
    #[error(
        "cannot write the keys before the first round: only {written} of {keys} in {limit:?}{why}"
    )]
    Preload {
        /// Number of written keys.
        written: usize,
        /// Number of all keys.
        keys: usize,
        /// The time limit.
        limit: Duration,
        /// The first error, if there was one.
        why: String,
    },
}

/// Keys and values, the same for all systems and rounds.
#[derive(Debug)]
pub(super) struct Data {
    keys: Vec<Bytes>,
    values: Vec<Bytes>,
}

/// Options of a load.
#[derive(Debug, Clone)]
pub(super) struct LoadPlan {
    /// The node that all clients use.
    pub(super) address: SocketAddr,
    /// The operation that they repeat.
    pub(super) operation: Operation,
    /// Number of clients.
    pub(super) clients: usize,
    /// Number of clients that share a connection.
    pub(super) clients_per_connection: usize,
    /// Number of threads that the clients share.
    pub(super) threads: usize,
    /// Seed of their random choices.
    pub(super) seed: u64,
    /// Time for operations that are open at the end.
    pub(super) drain_limit: Duration,
}

/// The time in which operations count.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    /// Start of the window.
    pub(super) begin: Instant,
    /// End of the window, after which no operation starts.
    pub(super) end: Instant,
}

/// Measurements of the clients.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Latencies of the operations that began in the window and succeeded.
    pub(super) latencies: LatencyHistogram,
    /// Number of operations that succeeded within the window.
    pub(super) completed: u64,
    /// Number of failed operations, including those outside the window.
    pub(super) errors: u64,
    /// Number of operations without an answer [`LoadPlan::drain_limit`] after the end.
    pub(super) unfinished: u64,
    /// The first error.
    pub(super) first_error: Option<String>,
}

type LoadThread = JoinHandle<Result<Tally, LoadFailure>>;

/// Connected clients that wait for a window.
pub(super) struct Load {
    threads: Vec<(LoadThread, oneshot::Sender<Window>)>,
}

impl Data {
    /// Draws keys of 16 bytes and values of this size.
    pub(super) fn new(keys: usize, value_bytes: usize, seed: u64) -> Data {
        let mut random = ChaCha8Rng::seed_from_u64(stream_seed(seed, "values"));
        let mut value = || {
            let mut bytes = vec![0; value_bytes];
            random.fill_bytes(&mut bytes);
            Bytes::from(bytes)
        };
        let values = (0..VALUES).map(|_| value()).collect();
        let keys = (0..keys).map(|number| Bytes::from(format!("bench/{number:010}"))).collect();
        Data { keys, values }
    }

    fn draw_key(&self, random: &mut ChaCha8Rng) -> Bytes {
        self.keys[random.next_u64() as usize % self.keys.len()].clone()
    }

    fn draw_value(&self, random: &mut ChaCha8Rng) -> Bytes {
        self.values[random.next_u64() as usize % self.values.len()].clone()
    }

    fn value_bytes(&self) -> usize {
        self.values[0].len()
    }
}

impl Load {
    /// Starts the threads and connects all clients.
    pub(super) async fn start<C: LoadClient>(
        plan: &LoadPlan,
        data: &Arc<Data>,
    ) -> Result<Load, LoadFailure> {
        let (ready, mut connected) = mpsc::unbounded_channel();
        let mut threads = Vec::new();
        let count = plan.threads.clamp(1, plan.clients);
        for thread in 0..count {
            let (start, window) = oneshot::channel();
            let plan = plan.clone();
            let data = Arc::clone(data);
            let ready = ready.clone();
            // If the clients cannot be distributed evenly, the first threads have one more.
            let clients = plan.clients / count + usize::from(thread < plan.clients % count);
            let body = move || {
                on_own_runtime(async move {
                    let clients = connect::<C>(&plan, clients).await?;
                    let _ = ready.send(());
                    // Dropping these ends tells the threads that the measurement was abandoned.
                    drop(ready);
                    match window.await {
                        Ok(window) => Ok(drive(clients, window, &plan, &data, thread as u64).await),
                        Err(_) => Ok(Tally::default()),
                    }
                })
            };
            threads.push((spawn(body)?, start));
        }
        drop(ready);
        let all = async {
            for _ in 0..count {
                connected.recv().await?;
            }
            Some(())
        };
        match tokio::time::timeout(CONNECT_TIMEOUT * 2, all).await {
            Ok(Some(())) => Ok(Load { threads }),
            Err(_) => Err(LoadFailure::NotConnected(CONNECT_TIMEOUT * 2)),
            // A thread ended before it was ready. The others end too, because the load will not
            // start.
            Ok(None) => {
                let handles: Vec<_> = threads.into_iter().map(|(handle, _)| handle).collect();
                Err(join(handles).await.err().unwrap_or(LoadFailure::Panicked))
            }
        }
    }

    /// Runs the clients in this window, and waits until they have ended.
    pub(super) async fn run(self, window: Window) -> Result<Tally, LoadFailure> {
        let mut handles = Vec::new();
        for (handle, start) in self.threads {
            // A thread that has ended reports its error when it is joined.
            let _ = start.send(window);
            handles.push(handle);
        }
        join(handles).await
    }
}

/// The progress of [`preload`].
#[derive(Default)]
struct Preloaded {
    written: usize,
    first_error: Option<LoadError>,
}

/// Writes every key once.
pub(super) async fn preload<C: LoadClient>(
    address: SocketAddr,
    data: &Arc<Data>,
) -> Result<(), LoadFailure> {
    let keys = data.keys.len();
    let clients = PRELOAD_CLIENTS.min(keys);
    let data = Arc::clone(data);
    let body = move || {
        on_own_runtime(async move {
            let clients = C::connect(address, clients).await?;
            let step = clients.len();
            let progress = Rc::new(RefCell::new(Preloaded::default()));
            let tasks = clients.into_iter().enumerate().map(|(first, mut client)| {
                let data = Arc::clone(&data);
                let progress = Rc::clone(&progress);
                tokio::task::spawn_local(async move {
                    let mut random = ChaCha8Rng::seed_from_u64(first as u64);
                    for key in data.keys.iter().skip(first).step_by(step) {
                        let value = data.draw_value(&mut random);
                        while let Err(error) = client.put(key.clone(), value.clone()).await {
                            progress.borrow_mut().first_error.get_or_insert(error);
                            tokio::time::sleep(ERROR_PAUSE).await;
                        }
                        progress.borrow_mut().written += 1;
                    }
                })
            });
            // The command cannot end before this thread.
            let mut stop = Stop::of_process();
            let done = tokio::select! {
                done = tokio::time::timeout(PRELOAD_LIMIT, join_all(tasks)) => done,
                () = stop.wait() => return Ok(Tally::default()),
            };
            let Preloaded { written, first_error } = progress.take();
            match done {
                Ok(_) if written == keys => Ok(Tally::default()),
                Ok(_) | Err(_) => Err(LoadFailure::Preload {
                    written,
                    keys,
                    limit: PRELOAD_LIMIT,
                    why: first_error.map(|error| format!("; {error}")).unwrap_or_default(),
                }),
            }
        })
    };
    join(vec![spawn(body)?]).await.map(drop)
}

async fn connect<C: LoadClient>(plan: &LoadPlan, clients: usize) -> Result<Vec<C>, LoadError> {
    let mut all = Vec::new();
    while all.len() < clients {
        let some = plan.clients_per_connection.clamp(1, clients - all.len());
        all.extend(C::connect(plan.address, some).await?);
    }
    Ok(all)
}

/// Runs the clients of one thread.
async fn drive<C: LoadClient>(
    clients: Vec<C>,
    window: Window,
    plan: &LoadPlan,
    data: &Arc<Data>,
    thread: u64,
) -> Tally {
    let tally = Rc::new(RefCell::new(Tally::default()));
    // Random operations, so that the clients do not run in step.
    let seed = stream_seed(plan.seed, "clients").wrapping_add(thread << 32);
    let tasks: Vec<_> = clients
        .into_iter()
        .enumerate()
        .map(|(number, client)| {
            let random = ChaCha8Rng::seed_from_u64(seed.wrapping_add(number as u64));
            let data = Arc::clone(data);
            let tally = Rc::clone(&tally);
            let operation = plan.operation;
            tokio::task::spawn_local(repeat(client, operation, window, data, random, tally))
        })
        .collect();
    let count = tasks.len() as u64;
    let deadline = tokio::time::Instant::from_std(window.end + plan.drain_limit);
    let ended = Rc::new(RefCell::new(0));
    let all = tasks.into_iter().map(|task| {
        let ended = Rc::clone(&ended);
        async move {
            let _ = task.await;
            *ended.borrow_mut() += 1;
        }
    });
    let _ = tokio::time::timeout_at(deadline, join_all(all)).await;
    let mut tally = tally.take();
    tally.unfinished = count - *ended.borrow();
    tally
}

/// Runs one client.
async fn repeat<C: LoadClient>(
    mut client: C,
    operation: Operation,
    window: Window,
    data: Arc<Data>,
    mut random: ChaCha8Rng,
    tally: Rc<RefCell<Tally>>,
) {
    loop {
        let began = Instant::now();
        if began >= window.end {
            return;
        }
        let key = data.draw_key(&mut random);
        let result = match operation {
            Operation::Put => client.put(key, data.draw_value(&mut random)).await,
            Operation::Get => match client.get(key).await {
                Ok(Some(bytes)) if bytes == data.value_bytes() => Ok(()),
                Ok(Some(bytes)) => Err(LoadError::WrongValue(format!("it has {bytes} bytes"))),
                Ok(None) => Err(LoadError::WrongValue("a key is missing".to_owned())),
                Err(error) => Err(error),
            },
        };
        let ended = Instant::now();
        let failed = {
            let mut tally = tally.borrow_mut();
            match &result {
                Ok(()) => {
                    if began >= window.begin {
                        tally.latencies.record((ended - began).as_nanos() as u64);
                    }
                    tally.completed += u64::from(ended >= window.begin && ended < window.end);
                }
                Err(error) => {
                    tally.errors += 1;
                    tally.first_error.get_or_insert_with(|| error.to_string());
                }
            }
            result.is_err()
        };
        if failed {
            tokio::time::sleep(ERROR_PAUSE).await;
        }
    }
}

fn spawn<T: Send + 'static>(
    body: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, LoadFailure> {
    std::thread::Builder::new().name("load".to_owned()).spawn(body).map_err(LoadFailure::Thread)
}

fn on_own_runtime(
    body: impl Future<Output = Result<Tally, LoadFailure>>,
) -> Result<Tally, LoadFailure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(LoadFailure::Thread)?;
    LocalSet::new().block_on(&runtime, body)
}

/// Waits for all threads, each of which has its own time limit.
async fn join(handles: Vec<LoadThread>) -> Result<Tally, LoadFailure> {
    let joined = tokio::task::spawn_blocking(move || {
        let mut all = Tally::default();
        for handle in handles {
            all.add(handle.join().map_err(|_| LoadFailure::Panicked)??);
        }
        Ok(all)
    });
    joined.await.unwrap_or(Err(LoadFailure::Panicked))
}

impl Tally {
    fn add(&mut self, other: Tally) {
        self.latencies.merge(&other.latencies);
        self.completed += other.completed;
        self.errors += other.errors;
        self.unfinished += other.unfinished;
        self.first_error = self.first_error.take().or(other.first_error);
    }
}

#[cfg(test)]
mod tests;
