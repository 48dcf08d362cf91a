//! Records how the logs of the nodes grow, so that each line has a time whatever its format.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use platform::NodeId;
use report::node_log::{ARRIVALS, Arrival};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::run::load::recorder::Recorder;
use crate::run::nodes::cluster::Cluster;

/// Interval between two looks at the logs, and so the precision of the times.
const INTERVAL: Duration = Duration::from_millis(20);
/// Most records of a run, about 30 MB. Later lines have their own times only.
const ARRIVALS_MAX: usize = 1_000_000;

/// For each node the bytes of its log from the start of the run to the first fault.
pub(in crate::run) type QuietParts = BTreeMap<NodeId, Range<u64>>;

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
        let recorder = Recorder::create(&folder.join(ARRIVALS))?;
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(watch(cluster, recorder, began, first_fault, stopped));
        Ok(LogWatch { stop, task })
    }

    pub(in crate::run) async fn stop(self) -> io::Result<QuietParts> {
        drop(self.stop);
        self.task.await.unwrap_or_else(|error| Err(io::Error::other(error)))
    }
}

async fn watch(
    cluster: Arc<Cluster>,
    mut recorder: Recorder,
    began: Instant,
    first_fault: Duration,
    mut stopped: oneshot::Receiver<()>,
) -> io::Result<QuietParts> {
    let mut quiet = QuietParts::new();
    let mut lengths = BTreeMap::new();
    let mut count = 0;
    while count < ARRIVALS_MAX {
        for &node in cluster.nodes() {
            let Ok(log) = std::fs::metadata(cluster.log(node)) else { continue };
            let length = log.len();
            let time = began.elapsed();
            if lengths.insert(node, length) != Some(length) {
                recorder.append(&Arrival::new(node, time.as_nanos() as u64, length))?;
                count += 1;
            }
            if time < first_fault && !cluster.had_triggered_fault.load(Ordering::Relaxed) {
                quiet.entry(node).or_insert(length..length).end = length;
            }
        }
        if tokio::time::timeout(INTERVAL, &mut stopped).await.is_ok() {
            break;
        }
    }
    Ok(quiet)
}
