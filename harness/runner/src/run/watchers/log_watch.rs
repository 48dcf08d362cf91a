//! Records how the logs of the nodes grow, so that each line has a time whatever its format.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use platform::NodeId;
use report::node_log::{ARRIVALS, Arrival};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tracer::requests::{self, LogLength, Request};

use crate::run::load::recorder::Recorder;
use crate::run::nodes::QuietParts;
use crate::run::nodes::cluster::Cluster;

/// The interval at which the logs are polled, and so the precision of the times.
const INTERVAL: Duration = Duration::from_millis(20);
/// Interval between two requests to the tracer of a simulation, which has noted the exact times.
const TRACER_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of records in a run, about 30 MB. Later lines have their own times only.
const ARRIVALS_MAX: usize = 1_000_000;

/// A running recorder of the logs' lengths.
pub(in crate::run) struct LogWatch {
    stop: oneshot::Sender<()>,
    task: JoinHandle<io::Result<QuietParts>>,
}

impl LogWatch {
    /// Starts to record into the folder of a run. Times count from `began`.
    pub(in crate::run) fn start(
        cluster: Arc<Cluster>,
        folder: &Path,
        began: Instant,
        first_fault: Duration,
    ) -> io::Result<LogWatch> {
        cluster.set_time_zero(began);
        let recorder = Recorder::create(&folder.join(ARRIVALS))?;
        let (stop, stopped) = oneshot::channel();
        let growth = Growth {
            recorder,
            count: 0,
            lengths: BTreeMap::new(),
            first_fault,
            quiet: QuietParts::new(),
        };
        let task = if cluster.has_traced_logs() {
            tokio::spawn(growth.follow_tracer(stopped))
        } else {
            tokio::spawn(growth.poll_files(cluster, began, stopped))
        };
        Ok(LogWatch { stop, task })
    }

    pub(in crate::run) async fn stop(self) -> io::Result<QuietParts> {
        drop(self.stop);
        self.task.await.unwrap_or_else(|error| Err(io::Error::other(error)))
    }
}

/// The lengths that the logs have had.
struct Growth {
    recorder: Recorder,
    count: usize,
    lengths: BTreeMap<NodeId, u64>,
    first_fault: Duration,
    quiet: QuietParts,
}

impl Growth {
    fn note(
        &mut self,
        node: NodeId,
        length: u64,
        time: Duration,
        is_after_trigger: bool,
    ) -> io::Result<()> {
        if self.lengths.insert(node, length) != Some(length) {
            self.recorder.append(&Arrival::new(node, time.as_nanos() as u64, length))?;
            self.count += 1;
        }
        if time < self.first_fault && !is_after_trigger {
            self.quiet.entry(node).or_insert(length..length).end = length;
        }
        Ok(())
    }

    async fn poll_files(
        mut self,
        cluster: Arc<Cluster>,
        began: Instant,
        mut stopped: oneshot::Receiver<()>,
    ) -> io::Result<QuietParts> {
        while self.count < ARRIVALS_MAX {
            for &node in cluster.nodes() {
                let Ok(log) = std::fs::metadata(cluster.log(node)) else { continue };
                let is_after_trigger = cluster.had_triggered_fault.load(Ordering::Relaxed);
                self.note(node, log.len(), began.elapsed(), is_after_trigger)?;
            }
            if tokio::time::timeout(INTERVAL, &mut stopped).await.is_ok() {
                break;
            }
        }
        Ok(self.quiet)
    }

    async fn follow_tracer(mut self, mut stopped: oneshot::Receiver<()>) -> io::Result<QuietParts> {
        let mut is_stopped = false;
        while self.count < ARRIVALS_MAX {
            let told: Vec<LogLength> =
                requests::send(&Request::LogLengths).map_err(io::Error::other)?;
            for &LogLength { node, length, time, is_after_trigger, .. } in &told {
                self.note(NodeId(node), length, Duration::from_nanos(time), is_after_trigger)?;
            }
            if told.is_empty() {
                if is_stopped {
                    break;
                }
                is_stopped = tokio::time::timeout(TRACER_INTERVAL, &mut stopped).await.is_ok();
            }
        }
        Ok(self.quiet)
    }
}
