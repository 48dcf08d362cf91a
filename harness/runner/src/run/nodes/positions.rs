//! Whether replicas have caught up, by the positions that they report, such as an applied index.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use platform::NodeId;
use systems::{STATUS_PATIENCE, System};

use super::cluster::Cluster;
use crate::failure::Failure;

/// The time between two reads of the positions.
const POLL: Duration = Duration::from_millis(50);
/// Time in which a node that follows its leader reaches the position that the leader had.
const CATCH_UP_MOMENT: Duration = Duration::from_millis(150);

/// Time limit for reading the positions of a node.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);

/// For each node the positions of its replicas, by the names of their counters.
type Positions = BTreeMap<NodeId, BTreeMap<String, u64>>;

/// Waits until all replicas have come as far as the most advanced ones were at first. Describes those
/// that have not by the deadline.
pub(crate) async fn catch_up(
    system: &dyn System,
    cluster: &Cluster,
    deadline: Instant,
) -> Vec<Failure> {
    let nodes = cluster.addresses();
    let read = || systems::ask_all(&nodes, PROGRESS_TIMEOUT, |address| system.progress(address));
    let mut positions = read().await;
    let goals = most_advanced(&positions);
    loop {
        let behind = behind(cluster.client_facing_nodes(), &positions, &goals);
        if behind.is_empty() || Instant::now() >= deadline {
            return behind;
        }
        tokio::time::sleep(POLL).await;
        positions.extend(read().await);
    }
}

/// Whether the system tells how far its replicas are, so that the recovery has waited for them.
pub(crate) async fn reports_positions(system: &dyn System, cluster: &Cluster) -> bool {
    let positions = systems::ask_all(&cluster.addresses(), PROGRESS_TIMEOUT, |address| {
        system.progress(address)
    })
    .await;
    !most_advanced(&positions).is_empty()
}

/// Whether one node comes as far as the others are now, within a moment.
pub(crate) async fn has_caught_up(system: &dyn System, cluster: &Cluster, node: NodeId) -> bool {
    let mut others = cluster.addresses();
    let own: BTreeMap<_, _> = others.remove_entry(&node).into_iter().collect();
    let read = |nodes| systems::ask_all(nodes, STATUS_PATIENCE, |address| system.progress(address));
    let ahead = read(&others).await;
    let goals = most_advanced(&ahead);
    tokio::time::sleep(CATCH_UP_MOMENT).await;
    let positions = read(&own).await;
    // A node that lost its log may not have a replica of every group again yet.
    let is_everywhere = |counter: &&String| ahead.values().all(|has| has.contains_key(*counter));
    let has_all = positions.get(&node).is_some_and(|has| {
        goals.keys().filter(is_everywhere).all(|counter| has.contains_key(counter))
    });
    has_all && behind(&[node], &positions, &goals).is_empty()
}

/// The highest position of each counter.
fn most_advanced(positions: &Positions) -> BTreeMap<String, u64> {
    let mut goals: BTreeMap<String, u64> = BTreeMap::new();
    for (counter, &position) in positions.values().flatten() {
        let goal = goals.entry(counter.clone()).or_default();
        *goal = position.max(*goal);
    }
    goals
}

/// A failure for each node that has not reached a goal.
fn behind(nodes: &[NodeId], positions: &Positions, goals: &BTreeMap<String, u64>) -> Vec<Failure> {
    let of_node = |node: &NodeId| {
        let failure = |asked, sentence| Failure::unrecovered(Some(*node), asked, None, sentence);
        let Some(own) = positions.get(node) else {
            return (!goals.is_empty())
                .then(|| failure("position", format!("{node} does not tell its position")));
        };
        own.iter().find_map(|(counter, position)| {
            let goal = goals.get(counter).filter(|&goal| position < goal)?;
            Some(failure(
                "catch up",
                format!("{node} has not caught up: {counter} {position} of {goal}"),
            ))
        })
    };
    nodes.iter().filter_map(of_node).collect()
}
