//! The check `replicas`: after the last operation, nodes at the same revision have the same keys,
//! and the same lists of members. A node that tells its position by a digest must also catch up.
//!
//! A replica can be wrong in keys that no client reads from it any more, so the history may not show it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use platform::NodeId;
use report::words::{format_count, shorten};
use systems::{ReplicaState, System};
use tokio::time::sleep;
use workloads::checker::{Check, Verdict};

use crate::run::process::overtime;
use crate::run::process::stop::Stop;

pub(in crate::run) const NAME: &str = crate::failure::REPLICAS;
/// Time limit for reading one state.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which nodes that have reported no state are not asked again.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// Attempts to find all nodes at one revision, and the pause between two.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_millis(100);

pub(in crate::run) type States = Vec<(NodeId, ReplicaState)>;

/// Like [`check`], for nodes that tell digests. Waits, for at most `limit`, until each node has reached the position that
/// the most advanced one had at first, and has told a position that another node has told too. The recovery has already
/// waited for the positions that a protocol tells.
pub(in crate::run) async fn check_digests(
    system: &dyn System,
    nodes: &BTreeMap<NodeId, SocketAddr>,
    limit: Duration,
    stop: &Stop,
) -> Check {
    if let Some(of_members) = super::member_lists::compare(system, nodes).await {
        return of_members;
    }
    let began = Instant::now();
    let mut digests = Digests::default();
    let mut check = loop {
        digests.add(read(system, nodes).await);
        let (check, may_catch_up) = digests.judge(nodes.keys().copied());
        let is_over = match may_catch_up {
            true => overtime::is_over(began, limit),
            false => check.verdict != Verdict::Unknown || began.elapsed() >= RETRY_TIME.min(limit),
        };
        if is_over {
            break check;
        } else if stop.is_requested() {
            break Check { verdict: Verdict::Unknown, ..check };
        }
        sleep(PAUSE).await;
    };
    overtime::end();
    if check.verdict == Verdict::Unknown {
        check.reason = system.replica_failure();
    }
    check
}

/// The digests that the nodes have told.
#[derive(Default)]
struct Digests {
    by_position: BTreeMap<u64, States>,
    latest: BTreeMap<NodeId, u64>,
    /// The most advanced node of the first answers, and its position.
    goal: Option<(NodeId, u64)>,
}

impl Digests {
    fn add(&mut self, states: States) {
        let positions = states.iter().map(|(node, state)| (*node, state.revision));
        self.goal = self.goal.or(positions.clone().max_by_key(|it| it.1));
        self.latest.extend(positions);
        for (node, state) in states {
            let same = self.by_position.entry(state.revision).or_default();
            same.retain(|(other, _)| *other != node);
            same.push((node, state));
        }
    }

    /// The check by the digests so far, and whether it is only invalid because a node has not caught up yet.
    fn judge(&self, mut nodes: impl Iterator<Item = NodeId>) -> (Check, bool) {
        let compared = self.by_position.values().rev().filter_map(compare);
        let worst = compared.min_by_key(|check| check.verdict != Verdict::Invalid);
        let unknown = |summary: String| (Check::new(NAME, Verdict::Unknown, summary), false);
        let Some((ahead, goal)) = self.goal else {
            return unknown("no node told its digest".into());
        };
        let is_compared = |node: &NodeId| {
            let mut shared = self.by_position.range(goal..).filter(|(_, all)| all.len() > 1);
            shared.any(|(_, all)| all.iter().any(|(it, _)| it == node))
        };
        let behind = self.latest.iter().find(|(_, position)| **position < goal);
        match (worst, behind, nodes.find(|node| !is_compared(node))) {
            (Some(differ), ..) if differ.verdict == Verdict::Invalid => (differ, false),
            (_, Some((node, position)), _) => {
                let summary =
                    format!("{node} stays at position {position}, but {ahead} had reached {goal}");
                (Check::new(NAME, Verdict::Invalid, summary), true)
            }
            _ if goal == 0 => {
                unknown("every digest is at position 0, so it covers no write".into())
            }
            (Some(equal), None, None) => (equal, false),
            (.., node) => unknown(format!(
                "{} told no digest at the position of another node",
                node.unwrap_or(ahead)
            )),
        }
    }
}

/// Compares the states of the nodes.
pub async fn check(system: &dyn System, nodes: &BTreeMap<NodeId, SocketAddr>) -> Check {
    if let Some(of_members) = super::member_lists::compare(system, nodes).await {
        return of_members;
    }
    let began = Instant::now();
    let mut states = read(system, nodes).await;
    for _ in 1..ATTEMPTS {
        // A state that changes while it is read, as when a lease ends, is not told.
        let asks_again = states.len() < nodes.len() && began.elapsed() < RETRY_TIME;
        if !asks_again && states.windows(2).all(|pair| pair[0].1.revision == pair[1].1.revision) {
            break;
        }
        sleep(PAUSE).await;
        let earlier = std::mem::replace(&mut states, read(system, nodes).await);
        if let Some(summary) = behind(&earlier, &states) {
            return Check::new(NAME, Verdict::Invalid, summary);
        }
    }
    let failure = system.replica_failure();
    let left_out = left_out(nodes.keys().copied(), &states);
    let mut check = compare(&states).unwrap_or_else(|| Check {
        reason: failure
            .or(Some("no two nodes reported their state at the same revision".to_owned())),
        ..Check::new(
            NAME,
            Verdict::Unknown,
            "the states of the replicas were not compared".to_owned(),
        )
    });
    if !left_out.is_empty() {
        check.summary += &format!("; not compared: {}", left_out.join(", "));
    }
    check
}

/// The nodes that tell the same state as `node`, if that is not its first state.
pub(in crate::run) async fn equal_to(
    system: &dyn System,
    nodes: &BTreeMap<NodeId, SocketAddr>,
    node: NodeId,
) -> Vec<NodeId> {
    let mut equal = Vec::new();
    for _ in 0..ATTEMPTS {
        let states = read(system, nodes).await;
        let Some((_, own)) = states.iter().find(|(it, state)| *it == node && state.revision > 0)
        else {
            break;
        };
        let same =
            states.iter().filter(|(_, it)| it.revision == own.revision && it.keys == own.keys);
        equal = same.map(|(node, _)| *node).collect();
        if equal.len() == nodes.len() {
            break;
        }
        sleep(PAUSE).await;
    }
    equal
}

/// Describes the nodes whose state cannot be compared with any other.
fn left_out(nodes: impl Iterator<Item = NodeId>, states: &States) -> Vec<String> {
    let of_node = |node: NodeId| match states.iter().find(|(other, _)| *other == node) {
        None => Some(format!("{node} (no answer)")),
        Some((_, own)) => {
            let same = states.iter().filter(|(_, state)| state.revision == own.revision);
            (same.count() == 1).then(|| format!("{node} (at revision {})", own.revision))
        }
    };
    nodes.filter_map(of_node).collect()
}

async fn read(system: &dyn System, nodes: &BTreeMap<NodeId, SocketAddr>) -> States {
    systems::ask_all(nodes, TIMEOUT, |address| system.replica(address)).await.into_iter().collect()
}

/// Describes a node whose latest revision is older than one that was read before.
fn behind(earlier: &States, later: &States) -> Option<String> {
    let (ahead, newest) = earlier.iter().max_by_key(|(_, state)| state.revision)?;
    let (node, state) =
        later.iter().find(|(_, state)| state.is_latest && state.revision < newest.revision)?;
    Some(format!(
        "{ahead} was at revision {}, but later {node} gave the lower revision {} as the latest",
        newest.revision, state.revision
    ))
}

pub(in crate::run) fn compare(states: &States) -> Option<Check> {
    let at = |revision| states.iter().filter(move |(_, state)| state.revision == revision);
    for (node, state) in states {
        let (first, expected) = at(state.revision).next()?;
        let mut keys = expected.keys.keys().chain(state.keys.keys());
        let Some(key) = keys.find(|&key| expected.keys.get(key) != state.keys.get(key)) else {
            continue;
        };
        if state.is_digest() {
            let position = state.revision;
            let summary =
                format!("at position {position}, {first} and {node} have different digests");
            return Some(Check::new(NAME, Verdict::Invalid, summary));
        }
        let told = |state: &ReplicaState| match state.keys.get(key) {
            Some((revision, hash)) => {
                format!("was written at revision {revision} (hash {hash:016x})")
            }
            None => "is missing".to_owned(),
        };
        let summary = format!(
            "at revision {} the key {:?} {} on {first}, and {} on {node}",
            state.revision,
            shorten(&String::from_utf8_lossy(key), 60),
            told(expected),
            told(state)
        );
        return Some(Check::new(NAME, Verdict::Invalid, summary));
    }
    let (_, state) = states.iter().max_by_key(|(_, state)| at(state.revision).count())?;
    let nodes = at(state.revision).count();
    let keys = format_count(state.keys.len() as u64, "key");
    let same =
        if state.is_digest() { "digest at position".into() } else { format!("{keys} at revision") };
    let summary = format!("{nodes} nodes have the same {same} {}", state.revision);
    (nodes > 1).then(|| Check::new(NAME, Verdict::Valid, summary))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use systems::{BoxFuture, Client, NodeStatus, Nodes};
    use workloads::workload::Interface;

    use super::*;

    /// For each node its revision, and the value of the key `x` unless that is empty.
    fn states(nodes: &[(u64, &str)]) -> States {
        let state = |&(revision, value): &(u64, &str)| {
            let mut state = ReplicaState { revision, ..ReplicaState::default() };
            if !value.is_empty() {
                state.insert(b"x", 1, value);
            }
            state
        };
        (1..).map(NodeId).zip(nodes.iter().map(state)).collect()
    }

    #[test]
    fn only_nodes_at_the_same_revision_must_agree() {
        let verdict = |nodes| compare(&states(nodes)).map(|check| check.verdict);
        assert_eq!(verdict(&[(4, "old"), (5, "a"), (5, "a")]), Some(Verdict::Valid));
        assert_eq!(verdict(&[(4, "old"), (5, "a"), (5, "b")]), Some(Verdict::Invalid));
        assert_eq!(verdict(&[(5, ""), (5, "a")]), Some(Verdict::Invalid));
        assert_eq!(verdict(&[(4, "old"), (5, "a")]), None);
        let missing = compare(&states(&[(5, "a"), (5, "")])).unwrap().summary;
        assert!(missing.ends_with("on n1, and is missing on n2"), "{missing}");
    }

    #[test]
    fn each_digest_must_catch_up_and_meet_another_one() {
        let verdict = |rounds: &[&[(u64, &str)]]| {
            let mut digests = Digests::default();
            rounds.iter().for_each(|round| digests.add(states(round)));
            let (check, may_catch_up) = digests.judge((1..=2).map(NodeId));
            (check.verdict, may_catch_up)
        };
        let lagging: &[(u64, &str)] = &[(5, "a"), (4, "old")];
        assert_eq!(verdict(&[lagging]), (Verdict::Invalid, true));
        assert_eq!(verdict(&[lagging, &[(6, "b"), (5, "a")]]), (Verdict::Valid, false));
        assert_eq!(verdict(&[lagging, &[(6, "b"), (5, "c")]]), (Verdict::Invalid, false));
        for unproved in [&[(5, "a")][..], &[(0, "a"), (0, "a")], &[]] {
            assert_eq!(verdict(&[unproved]), (Verdict::Unknown, false), "{unproved:?}");
        }
    }

    /// Tells no state for the first two requests, as when a lease ends on all nodes during the reads.
    struct Changing(AtomicU32);

    impl Nodes for Changing {
        fn name(&self) -> &'static str {
            "changing"
        }

        fn status(&self, _: SocketAddr, _: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
            Box::pin(async { None })
        }
    }

    impl System for Changing {
        fn replica(&self, _: SocketAddr) -> BoxFuture<'_, Option<ReplicaState>> {
            let is_settled = self.0.fetch_add(1, Ordering::Relaxed) >= 2;
            Box::pin(async move { is_settled.then(|| states(&[(5, "a")]).remove(0).1) })
        }

        fn client(&self, _: NodeId, _: SocketAddr, _: Interface) -> Box<dyn Client> {
            unreachable!("the check needs no client")
        }
    }

    #[tokio::test]
    async fn nodes_are_asked_again_even_if_none_has_told_its_state() {
        let nodes = [1, 2].map(|it| (NodeId(it), SocketAddr::from(([127, 0, 0, 1], it)))).into();
        assert_eq!(check(&Changing(AtomicU32::new(0)), &nodes).await.verdict, Verdict::Valid);
    }

    #[test]
    fn nodes_that_were_not_compared_are_named() {
        let named = left_out((1..=4).map(NodeId), &states(&[(4, "old"), (5, "a"), (5, "a")]));
        assert_eq!(named, ["n1 (at revision 4)", "n4 (no answer)"]);
    }

    #[test]
    fn a_node_may_lag_unless_it_promises_the_latest_revision() {
        let mut lagging = states(&[(5, "a"), (4, "a")]);
        assert_eq!(behind(&lagging, &lagging), None);
        lagging[1].1.is_latest = true;
        assert!(behind(&lagging, &lagging).unwrap().contains("n2 gave the lower revision 4"));
    }
}
