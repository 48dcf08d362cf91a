//! Records what the nodes of a real run use. In a sealed run the tracer does that.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use resources::{DataMeter, Sample};
use tokio::task::JoinHandle;

use crate::run::load::recorder::Recorder;
use crate::run::nodes::cluster::Cluster;

pub(in crate::run) struct ResourceWatch {
    /// The watch ends when this is dropped.
    running: mpsc::Sender<()>,
    task: JoinHandle<io::Result<()>>,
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
        let task = tokio::task::spawn_blocking(move || {
            let mut meters = BTreeMap::<_, DataMeter>::new();
            loop {
                resources::limits::check_files()?;
                let time = began.elapsed().as_nanos() as u64;
                let mut nodes = cluster.resources();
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
        Ok(ResourceWatch { running, task })
    }

    pub(in crate::run) async fn stop(self) -> io::Result<()> {
        drop(self.running);
        self.task.await?
    }
}
