//! The tokio runtime of a node, on which its connections and requests run.
//!
//! With few cores it has one thread and runs tasks in the order in which they became ready. All
//! ready answers are then queued before their connection writes, with one system call. tokio's
//! scheduler for several threads runs the task that was woken last, and so writes after each answer.

use std::io;
use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

const THREAD_NAME: &str = "network";
/// Maximum number of network threads. The replica, the log and the state machine have their own.
const THREADS_MAX: usize = 4;
/// Number of cores per network thread; with few cores, more threads would only wake each other.
const CORES_PER_THREAD: usize = 4;

/// A runtime that runs its tasks while the thread that started it is busy or blocked.
pub(super) struct NetworkRuntime {
    handle: Handle,
    /// Ends the runtime, and sends the time for its blocking tasks.
    stop: oneshot::Sender<Duration>,
    /// Disconnected when the runtime has ended.
    stopped: mpsc::Receiver<()>,
}

impl NetworkRuntime {
    pub(super) fn start() -> io::Result<NetworkRuntime> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        NetworkRuntime::with_threads((cores / CORES_PER_THREAD).clamp(1, THREADS_MAX))
    }

    fn with_threads(threads: usize) -> io::Result<NetworkRuntime> {
        let mut builder;
        if threads == 1 {
            builder = Builder::new_current_thread();
            // Tasks that the other threads woke with an answer run before the connections.
            builder.global_queue_interval(1);
        } else {
            builder = Builder::new_multi_thread();
            builder.worker_threads(threads);
        }
        let runtime = builder.thread_name(THREAD_NAME).enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stop_wanted) = oneshot::channel();
        let (running, stopped) = mpsc::channel();
        std::thread::Builder::new().name(THREAD_NAME.to_owned()).spawn(move || {
            let timeout = runtime.block_on(stop_wanted).unwrap_or_default();
            runtime.shutdown_timeout(timeout);
            drop(running);
        })?;
        Ok(NetworkRuntime { handle, stop, stopped })
    }

    /// Runs a future on the calling thread.
    pub(super) fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.handle.block_on(future)
    }

    /// Drops all tasks, and waits at most this long for their end.
    pub(super) fn shutdown_timeout(self, timeout: Duration) {
        // An error means that the runtime has ended already.
        let _ = self.stop.send(timeout);
        let _ = self.stopped.recv_timeout(timeout);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::RecvTimeoutError;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    #[test]
    fn tasks_run_while_the_caller_blocks_and_end_with_the_runtime() {
        for threads in [1, 2] {
            let runtime = NetworkRuntime::with_threads(threads).unwrap();
            let (sender, receiver) = mpsc::channel();
            runtime.block_on(async {
                tokio::spawn(async move {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    sender.send(()).unwrap();
                    std::future::pending::<()>().await;
                });
                receiver.recv_timeout(TIMEOUT).unwrap();
            });
            runtime.shutdown_timeout(TIMEOUT);
            assert_eq!(receiver.recv_timeout(Duration::ZERO), Err(RecvTimeoutError::Disconnected));
        }
    }
}
