//! Waits until every node serves clients again, after the last fault was healed.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use report::results::RunFacts;
use systems::System;
use systems::setup::processes::is_refusal_of_sessions;
use tokio::time::timeout;

use super::cluster::Cluster;
use super::options::RunOptions;

/// Pause between recovery probes of one node.
const POLL: Duration = Duration::from_millis(50);

/// The end of the wait for one node.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Served,
    /// It served in the additional time for sessions to expire.
    ServedLate,
    /// It did not serve, with its error if the system tells it.
    Refused(Option<String>),
}

/// Measures the time until every node has answered a write and a read again, and notes the result.
pub(super) async fn measure(
    system: &dyn System,
    cluster: &Cluster,
    options: &RunOptions,
    facts: &mut RunFacts,
) {
    let (began, limit) = (Instant::now(), options.args.recovery_limit);
    let more = options.refusal_time();
    let outcomes = join_all(cluster.nodes().iter().map(|&node| {
        let serving = move || async move {
            while !system.serves(node, cluster.address(node)).await {
                cluster.restart_if_given_up(node);
                tokio::time::sleep(POLL).await;
            }
        };
        wait(serving, move || system.refusal(node, cluster.address(node)), limit, more)
    }));
    for (node, outcome) in cluster.nodes().iter().zip(outcomes.await) {
        match outcome {
            Outcome::Served => {}
            Outcome::ServedLate => facts.recovery_limit = (limit + more).as_nanos() as u64,
            Outcome::Refused(Some(error)) => facts.unrecovered.push(format!("{node} ({error})")),
            Outcome::Refused(None) => facts.unrecovered.push(node.to_string()),
        }
    }
    facts.recovery = facts.unrecovered.is_empty().then(|| began.elapsed().as_nanos() as u64);
}

/// Waits for one node. It gets `more` time only if it has no free session at the end of `limit`.
async fn wait<S: Future<Output = ()>, R: Future<Output = Option<String>>>(
    serving: impl Fn() -> S,
    refusal: impl FnOnce() -> R,
    limit: Duration,
    more: Duration,
) -> Outcome {
    if timeout(limit, serving()).await.is_ok() {
        return Outcome::Served;
    }
    let error = refusal().await;
    let may_wait = !more.is_zero() && error.as_deref().is_some_and(is_refusal_of_sessions);
    if may_wait && timeout(more, serving()).await.is_ok() {
        return Outcome::ServedLate;
    }
    Outcome::Refused(error)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use super::*;

    /// A node that serves as soon as it has been asked for its error.
    async fn outcome(error: &str, more: Duration) -> Outcome {
        let was_asked = Cell::new(false);
        let serving = || async {
            if !was_asked.get() {
                pending::<()>().await;
            }
        };
        let refusal = || {
            was_asked.set(true);
            ready(Some(error.to_owned()))
        };
        wait(serving, refusal, Duration::from_millis(1), more).await
    }

    #[tokio::test]
    async fn only_a_node_without_free_sessions_gets_more_time() {
        let full = "10.77.0.3:7000: 60 sessions are open, and none has been silent for a minute";
        let (more, refused) =
            (Duration::from_secs(70), |it: &str| Outcome::Refused(Some(it.into())));
        assert_eq!(outcome(full, more).await, Outcome::ServedLate);
        assert_eq!(outcome(full, Duration::ZERO).await, refused(full));
        assert_eq!(outcome("no leader", more).await, refused("no leader"));
    }
}
