//! Checks that no node uses more memory than the setup of the run allows.

use std::sync::Arc;
use std::time::Duration;

use platform::{ProcessState, memory};
use systems::Findings;

use crate::run::nodes::cluster::Cluster;

/// Interval between two checks. The kernel keeps the peak of a process until it exits.
const INTERVAL: Duration = Duration::from_millis(250);

/// Reports each node that has used more than this many MiB at once. Runs until it is dropped.
pub(crate) async fn watch_memory(cluster: Arc<Cluster>, limit: u64, findings: Findings) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let cluster = cluster.clone();
        // The state of a node that is being stopped is available only afterwards.
        let states = tokio::task::spawn_blocking(move || cluster.states()).await;
        for (node, state) in states.unwrap_or_default() {
            let (ProcessState::Running { pid } | ProcessState::Stopped { pid }) = state else {
                continue;
            };
            let peak = u32::try_from(pid).ok().and_then(memory::peak_of_process);
            if peak.is_some_and(|peak| peak > limit << 20) {
                findings.note(format!("{node} used more than {limit} MiB of memory"));
            }
        }
    }
}
