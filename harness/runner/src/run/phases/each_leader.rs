//! The check `leaders`: the final reads run again under each node as leader.
//!
//! Many systems answer from the leader's state, so a damaged follower shows only once it leads.

use std::time::{Duration, Instant};

use platform::NodeId;
use report::words;
use systems::{AdminAction, System};
use tokio::time::sleep;
use workloads::checker::{Check, Verdict};
use workloads::history::EventKind;

use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::nodes::cluster::{Cluster, OPERATOR_TIMEOUT};

const NAME: &str = report::checklist::LEADERS;
/// Time in which a node must become the leader.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time after a transfer in which the other nodes learn of it.
const SETTLE: Duration = Duration::from_millis(200);

/// The number of operations that were invoked under a node, and of those that succeeded; or the reason
/// why it did not become the leader.
type Round = Result<(usize, usize), String>;

/// Executes the final reads under each leader. The history has their results; the check tells whether they were made.
pub(in crate::run) async fn read(
    system: &dyn System,
    cluster: &Cluster,
    dispatcher: &mut Dispatcher,
) -> Result<Check, RunnerError> {
    let mut rounds = Vec::new();
    for &node in cluster.client_facing_nodes() {
        let led = make_leader(system, cluster, node).await;
        let before = dispatcher.events().len();
        if led.is_ok() {
            dispatcher.run_final().await?;
        }
        let count =
            |kind| dispatcher.events()[before..].iter().filter(|event| event.kind == kind).count();
        rounds.push((node, led.map(|()| (count(EventKind::Invoke), count(EventKind::Ok)))));
    }
    Ok(check(&rounds))
}

fn check(rounds: &[(NodeId, Round)]) -> Check {
    let mut led = Vec::new();
    let mut failures = Vec::new();
    for (node, round) in rounds {
        match round {
            Ok((0, _)) => {}
            Ok((_, 0)) => failures.push(format!("no read succeeded under {node} as leader")),
            Ok(_) => led.push(node.to_string()),
            Err(reason) => failures.push(format!("{node} did not become the leader: {reason}")),
        }
    }
    let leaders = if led.is_empty() { "no node".to_owned() } else { words::join_with_and(&led) };
    let summary = format!("the final reads were repeated with {leaders} as leader");
    if failures.is_empty() {
        let no_reads = "each node became the leader; the workload has no final reads".to_owned();
        return Check::new(NAME, Verdict::Valid, if led.is_empty() { no_reads } else { summary });
    }
    report::checklist::unknown_check(NAME, summary, failures.join("; "))
}

async fn make_leader(system: &dyn System, cluster: &Cluster, node: NodeId) -> Result<(), String> {
    let admin = system.admin().ok_or("the system has no admin commands")?;
    let addresses = cluster.addresses();
    let deadline = Instant::now() + TIMEOUT;
    let mut reason = "the transfer had no effect".to_owned();
    while Instant::now() < deadline {
        let added = admin.added_groups(&addresses, OPERATOR_TIMEOUT).await.unwrap_or_default();
        for group in (0..admin.groups()).chain(added) {
            let transfer = AdminAction::Transfer { to: Some(node) };
            // A transfer to the leader itself may be refused.
            if let Err(error) = admin.perform(&addresses, group, transfer, OPERATOR_TIMEOUT).await {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_successful_read_under_each_leader_is_valid() {
        let verdict = |first, second| check(&[(NodeId(1), first), (NodeId(2), second)]).verdict;
        assert_eq!(verdict(Ok((3, 3)), Ok((3, 1))), Verdict::Valid);
        assert_eq!(verdict(Ok((3, 3)), Ok((3, 0))), Verdict::Unknown);
        assert_eq!(verdict(Ok((3, 3)), Err("refused".to_owned())), Verdict::Unknown);
        assert_eq!(verdict(Ok((0, 0)), Ok((0, 0))), Verdict::Valid);
    }
}
