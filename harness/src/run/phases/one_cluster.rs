//! The check `cluster`: whether the nodes of a user's system have formed one cluster, and share its data.
//!
//! A node that never joined still answers its status, and clients that follow the leader never ask it.
//! A run on such nodes would test a single server. Each step is tried only if the earlier ones show
//! too little:
//!
//! 1. In the history, each node has returned data that another node has returned too.
//! 2. After the run, each node returns what the leader returns.
//! 3. If only the leader answers, all replicas have the same digest. Otherwise the leader is killed,
//!    and another node must return data.
//!
//! The reads of steps 2 and 3 are no part of the history, because a follower may rightly lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use platform::NodeId;
use report::operations::pair;
use report::words;
use systems::service::Exposure;
use systems::{Client, System};
use tokio::time::{sleep, timeout};
use workloads::checker::{Check, Verdict};
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};
use workloads::workload::Workload;

use crate::failure::CLUSTER;
use crate::run::nodes::cluster::Cluster;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::overtime;
use crate::run::process::stop::Stop;

/// Number of different reads that are repeated on the nodes. One equal result is enough, because a
/// write of unknown outcome may still change a key.
const READS: usize = 3;
/// Number of reads at the end of the history that are compared.
const HISTORY_READS: usize = 2_000;
const POLL: Duration = Duration::from_millis(250);
/// Time for a client to connect.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const JOIN_HINT: &str = "if nodes join the first node, write `wait-for-first = true` in [node]";
const FAILOVER_HINT: &str = "if the system has no failover, write `failover = false` in [cluster]";

/// The reads of one workload that have returned data.
struct ReadsWithData {
    workload: &'static Workload,
    /// The latest different reads.
    latest: Vec<Invocation>,
    /// The node that answered the latest read.
    last_node: NodeId,
    /// The nodes that have returned the same data as another node.
    sharing: BTreeSet<NodeId>,
}

/// None if the history shows enough, or if the system is not one whose nodes could stay apart. A leader
/// that this check kills is started again only if `restarts_leader`.
pub(crate) async fn check(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    events: &[Event],
    stop: &Stop,
    restarts_leader: bool,
) -> Option<Check> {
    // Built-in systems check their members at the start, and test commands bring their own checks.
    let description = options.adapter.as_ref().filter(|it| !it.has_own_load())?;
    if cluster.served().len() < 2 || description.external.is_some() {
        return None;
    }
    let reads = reads_with_data(options, events);
    if reads.as_ref().is_some_and(|reads| reads.sharing.len() == cluster.served().len()) {
        return None;
    }
    let succeeded = events.iter().filter(|event| event.kind == EventKind::Ok);
    let serving = BTreeSet::from_iter(succeeded.filter_map(node_of));
    let mut probe = Probe {
        system,
        cluster,
        options,
        stop,
        leader: reads.as_ref().map(|it| it.last_node).or(serving.first().copied())?,
        reads,
        clients: BTreeMap::new(),
    };
    let outcome = match probe.compare_followers().await {
        Some(outcome) => outcome,
        // The history has a failover, or its workload was served by several nodes.
        None if serving.len() > 1 => return None,
        None if !probe.can_fail_over() => return None,
        None if super::replicas::are_equal(system, &cluster.addresses()).await => return None,
        None => probe.fail_over(restarts_leader).await,
    };
    overtime::end();
    Some(match outcome {
        Ok(summary) => Check::new(CLUSTER, Verdict::Valid, summary),
        Err(reason) => {
            let summary = "the nodes may not have formed one cluster".to_owned();
            Check { reason: Some(reason), ..Check::new(CLUSTER, Verdict::Unknown, summary) }
        }
    })
}

/// Whether the history has reads that the check can repeat on other nodes.
pub(crate) fn can_compare_reads(options: &ResolvedRun, events: &[Event]) -> bool {
    reads_with_data(options, events).is_some()
}

/// Whether a node without any data could not give this result of a read.
fn is_data(read: &Value, result: &Value) -> bool {
    ![read, &Value::Null, &Value::Int(0)].contains(&result)
        && !result.as_list().is_some_and(<[Value]>::is_empty)
}

fn node_of(event: &Event) -> Option<NodeId> {
    event.node.as_ref()?.to_string().try_into().ok()
}

/// A result in the form in which it is compared: nodes may list a set in different orders.
fn comparable(result: &Value) -> Value {
    let Some(mut elements) = result.as_list().map(<[Value]>::to_vec) else { return result.clone() };
    elements.sort();
    elements.into()
}

/// None if no built-in workload of the run has such reads. The read of a custom workload may rightly
/// differ between nodes.
fn reads_with_data(options: &ResolvedRun, events: &[Event]) -> Option<ReadsWithData> {
    let description = options.description();
    options.parts.iter().filter(|part| part.workload.is_built_in()).find_map(|part| {
        let effects = description.effects(part.workload.name);
        let events = part.clients.events(events);
        let operations = pair(&events);
        let reads = operations.iter().rev().filter_map(|operation| {
            let Event { f, key, value, .. } = operation.invocation;
            let f = *part.workload.required.iter().find(|required| *f == **required)?;
            let completion = operation.completion.filter(|it| it.kind == EventKind::Ok)?;
            let result = &completion.value;
            (effects.is_plain_read(f, value) && is_data(value, result)).then_some(())?;
            let read = Invocation { f, key: key.clone(), value: value.clone() };
            Some((read, comparable(result), node_of(completion)?))
        });
        let mut latest: Vec<Invocation> = Vec::new();
        let mut last_node = None;
        let mut nodes_by_result: BTreeMap<_, BTreeSet<NodeId>> = BTreeMap::new();
        for (read, result, node) in reads.take(HISTORY_READS) {
            last_node.get_or_insert(node);
            nodes_by_result.entry((read.key.clone(), result)).or_default().insert(node);
            if latest.len() < READS && !latest.contains(&read) {
                latest.push(read);
            }
        }
        let sharing = nodes_by_result.into_values().filter(|nodes| nodes.len() > 1).flatten();
        let sharing = sharing.collect();
        Some(ReadsWithData { workload: part.workload, latest, last_node: last_node?, sharing })
    })
}

/// The result of each of the latest reads on one node, or its error.
type Answers = Vec<Result<Value, String>>;

fn agree(one: &Answers, other: &Answers) -> bool {
    one.iter().zip(other).any(|(one, other)| one.is_ok() && one == other)
}

fn has_answered(answers: &Answers) -> bool {
    answers.iter().any(Result::is_ok)
}

/// Asks the running nodes.
struct Probe<'a> {
    system: &'a dyn System,
    cluster: &'a Cluster,
    options: &'a ResolvedRun,
    stop: &'a Stop,
    /// The node with which the other nodes are compared.
    leader: NodeId,
    reads: Option<ReadsWithData>,
    clients: BTreeMap<NodeId, Box<dyn Client>>,
}

impl Probe<'_> {
    fn limit(&self) -> Duration {
        self.options.recovery_limit()
    }

    fn is_over(&self, began: Instant) -> bool {
        self.stop.requested() || overtime::is_over(began, self.limit())
    }

    /// Makes the latest reads on each node but `except`.
    async fn read_all(&mut self, except: Option<NodeId>) -> BTreeMap<NodeId, Answers> {
        let Some(ReadsWithData { workload, latest, .. }) = &self.reads else {
            return BTreeMap::new();
        };
        for &node in self.cluster.served() {
            let connect =
                || self.system.workload_client(node, self.cluster.address(node), workload);
            self.clients.entry(node).or_insert_with(connect);
        }
        let limit = self.options.spec.operation_timeout;
        let clients = self.clients.iter_mut().filter(|(node, _)| Some(**node) != except);
        let asked = clients.map(|(&node, client)| async move {
            let mut answers = Answers::new();
            // A node that lets one read time out would let all of them time out.
            while answers.len() < latest.len() && answers.last().is_none_or(Result::is_ok) {
                answers.push(read(client.as_mut(), &latest[answers.len()], limit).await);
            }
            (node, answers)
        });
        join_all(asked).await.into_iter().collect()
    }

    /// Waits until every node has the data of the leader. None if only the leader answers reads.
    async fn compare_followers(&mut self) -> Option<Result<String, String>> {
        let mut with_data = self.reads.as_ref()?.sharing.clone();
        let excuses_refusals = !self.options.description().has_failover();
        let began = Instant::now();
        loop {
            let all = self.read_all(None).await;
            let answering = Vec::from_iter(all.iter().filter(|(_, it)| has_answered(it)));
            if answering.iter().all(|(node, _)| **node != self.leader) {
                self.leader = answering.first().map_or(self.leader, |(node, _)| **node);
            }
            if answering.len() < 2 {
                return None;
            }
            let agreeing = all.iter().filter(|(_, answers)| agree(answers, &all[&self.leader]));
            with_data.extend(agreeing.map(|(node, _)| *node));
            let lacks_data = |(node, answers): &(&NodeId, &Answers)| {
                !with_data.contains(node) && (has_answered(answers) || !excuses_refusals)
            };
            let lacking = Vec::from_iter(all.iter().filter(lacks_data).map(describe));
            if lacking.is_empty() {
                let nodes = Vec::from_iter(with_data.iter().map(NodeId::to_string));
                return Some(Ok(format!("{} return the same data", words::list(&nodes))));
            }
            if self.is_over(began) {
                let (leader, limit) = (self.leader, self.limit());
                return Some(Err(format!(
                    "not every node got the data of {leader} within {limit:?}: {}; {JOIN_HINT}",
                    lacking.join(", ")
                )));
            }
            sleep(POLL).await;
        }
    }

    fn has_data(&self, answers: &Answers) -> bool {
        let reads = self.reads.iter().flat_map(|reads| &reads.latest);
        reads.zip(answers).any(|(read, it)| it.as_ref().is_ok_and(|it| is_data(&read.value, it)))
    }

    /// One of two nodes is no majority.
    fn can_fail_over(&self) -> bool {
        self.options.description().has_failover()
            && self.cluster.served().len() > 2
            && self.cluster.service_of(self.leader).exposures.contains(&Exposure::Kill)
    }

    /// Kills the leader, and waits until another node leads and returns data. That data may be old,
    /// because asynchronous replication loses the last writes, but only the leader can be its source.
    async fn fail_over(&mut self, restarts_leader: bool) -> Result<String, String> {
        let leader = self.leader;

        self.cluster.kill(leader).map_err(|error| format!("{leader} was not killed: {error}"))?;
        let began = Instant::now();
        let outcome = loop {
            sleep(POLL).await;
            let statuses = self.cluster.statuses().await;
            let successor = statuses.iter().find(|(node, it)| it.leads && **node != leader);
            let mut seen = "no other node leads".to_owned();
            if let Some((&successor, _)) = successor {
                let answers = self.read_all(Some(leader)).await.remove(&successor);
                match answers {
                    Some(answers) if !self.has_data(&answers) => {
                        seen = describe((&successor, &answers));
                    }
                    _ => break Ok(format!("{successor} took over when {leader} was killed")),
                }
            }
            if self.is_over(began) {
                break Err(format!(
                    "only {leader} has served operations, and {:?} after it was killed {seen}; \
                     {JOIN_HINT}; {FAILOVER_HINT}",
                    self.limit()
                ));
            }
        };
        if restarts_leader && let Err(error) = self.cluster.restart(leader) {
            return Err(format!("{leader} was not started again: {error}"));
        }
        outcome
    }
}

async fn read(
    client: &mut dyn Client,
    read: &Invocation,
    limit: Duration,
) -> Result<Value, String> {
    let no_answer = |_| "no answer in time".to_owned();
    timeout(OPEN_TIMEOUT, client.open()).await.map_err(no_answer)??;
    let completion = timeout(limit * 2, client.invoke(read, limit)).await.map_err(no_answer)?;
    match completion.kind {
        EventKind::Ok => Ok(comparable(&completion.value)),
        _ => Err(completion.error.unwrap_or_default()),
    }
}

/// Such as `n2 returns other data (null)`.
fn describe((node, answers): (&NodeId, &Answers)) -> String {
    const TEXT_MAX: usize = 80;
    let (what, detail) = match answers.first() {
        Some(Ok(result)) => ("returns different data", result.to_string()),
        Some(Err(error)) => ("answers no reads", error.clone()),
        None => ("answers no reads", String::new()),
    };
    format!("{node} {what} ({})", words::shorten(&detail, TEXT_MAX))
}
