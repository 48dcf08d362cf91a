//! The check `leaders`: the final reads run again under each node as leader.
//!
//! Many systems answer from the leader's state, so a damaged follower shows only once it leads.

use std::time::{Duration, Instant};

use platform::NodeId;
use report::words;
use systems::{AdminAction, System};
use tokio::time::sleep;
use workloads::checker::{Check, Verdict};

use super::cluster::{Cluster, OPERATOR_PATIENCE};
use super::runner::{Dispatcher, RunnerError};

const NAME: &str = "leaders";
/// Time in which a node must become the leader.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time after a transfer in which the other nodes learn of it.
const SETTLE: Duration = Duration::from_millis(200);

/// Makes the reads. The history has their results; the check tells whether they were made.
pub(super) async fn read(
    system: &dyn System,
    cluster: &Cluster,
    dispatcher: &mut Dispatcher,
) -> Result<Check, RunnerError> {
    let mut led = Vec::new();
    let mut failures = Vec::new();
    for &node in cluster.nodes() {
        match make_leader(system, cluster, node).await {
            Ok(()) => {
                dispatcher.run_final().await?;
                led.push(node.to_string());
            }
            Err(reason) => failures.push(format!("{node} did not become the leader: {reason}")),
        }
    }
    let leaders = if led.is_empty() { "no node".to_owned() } else { words::list(&led) };
    let summary = format!("the final reads ran again under {leaders} as leader");
    Ok(match failures.is_empty() {
        true => Check::new(NAME, Verdict::Valid, summary),
        false => Check {
            reason: Some(failures.join("; ")),
            ..Check::new(NAME, Verdict::Unknown, summary)
        },
    })
}

async fn make_leader(system: &dyn System, cluster: &Cluster, node: NodeId) -> Result<(), String> {
    let admin = system.admin().ok_or("the system has no commands for operators")?;
    let addresses = cluster.addresses();
    let deadline = Instant::now() + TIMEOUT;
    let mut reason = "the transfer had no effect".to_owned();
    while Instant::now() < deadline {
        let added = admin.added_groups(&addresses, OPERATOR_PATIENCE).await.unwrap_or_default();
        for group in (0..admin.groups()).chain(added) {
            let transfer = AdminAction::Transfer { to: Some(node) };
            // A transfer to the leader itself may be refused.
            if let Err(error) = admin.perform(&addresses, group, transfer, OPERATOR_PATIENCE).await
            {
                reason = error.to_string();
            }
        }
        sleep(SETTLE).await;
        cluster.statuses().await;
        if cluster.known_leaders().last() == Some(&node) {
            return Ok(());
        }
    }
    Err(reason)
}
