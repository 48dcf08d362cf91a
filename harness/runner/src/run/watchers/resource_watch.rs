//! Records what the nodes of a real run use, and whether the harness was starved. In a simulated run the
//! tracer records the nodes, and virtual time waits for the harness.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use resources::{DataMeter, Sample};
use tokio::task::{JoinHandle, JoinSet};

use super::starvation::{OwnCpu, Starvation};
use crate::run::load::recorder::Recorder;
use crate::run::nodes::cluster::Cluster;

pub(in crate::run) struct ResourceWatch {
    /// The watch ends when this is dropped.
    running: mpsc::Sender<()>,
    task: JoinHandle<io::Result<()>>,
    starvation: Starvation,
    _heartbeat: JoinSet<()>,
}

impl ResourceWatch {
    /// Times count from `began`.
    pub(in crate::run) fn start(
        cluster: Arc<Cluster>,
        run: &Path,
        began: Instant,
    ) -> io::Result<ResourceWatch> {
        let mut recorder = Recorder::create(&run.join(resources::FILE))?;
        let (running, ended) = mpsc::channel();
        let starvation = Starvation::default();
        let _heartbeat = JoinSet::from_iter([starvation.clone().watch_timers(began)]);
        let of_cpu = starvation.clone();
        let task = tokio::task::spawn_blocking(move || {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            let mut earlier = None;
            let mut meters = BTreeMap::<_, DataMeter>::new();
            loop {
                resources::limits::check_files()?;
                let time = began.elapsed().as_nanos() as u64;
                let mut nodes = cluster.resources();
                let all =
                    crate::host::cpu_time_of_tree(std::process::id(), |_| false).as_nanos() as u64;
                let used = all.saturating_sub(nodes.values().map(|node| node.cpu).sum());
                if let Some(earlier) = earlier.replace(OwnCpu { time, used }) {
                    of_cpu.add_cpu(earlier, OwnCpu { time, used }, cores);
                }
                for (&node, used) in &mut nodes {
                    used.data = meters.entry(node).or_default().sample(&cluster.stored_data(node));
                }
                if !nodes.is_empty() {
                    recorder.append(&Sample { time, nodes })?;
                }
                let pause = Duration::from_nanos(resources::next_sample(time))
                    .saturating_sub(began.elapsed());
                if ended.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                    return Ok(());
                }
            }
        });
        Ok(ResourceWatch { running, task, starvation, _heartbeat })
    }

    /// The times so far in which the harness was starved, in nanoseconds.
    pub(in crate::run) fn starved(&self) -> Vec<Range<u64>> {
        self.starvation.spans()
    }

    pub(in crate::run) async fn stop(self) -> io::Result<()> {
        drop(self.running);
        self.task.await?
    }
}
