//! The check `cluster`: whether the nodes of a user's system have formed one cluster, and share its data.
//!
//! A node that never joined still answers its status, and clients that follow the leader never ask it.
//! A run on such nodes would test fewer servers than it claims. So each node needs evidence, and each step
//! is tried only for the nodes that still lack it:
//!
//! 1. In the history, the node has returned data that the leader has returned too.
//! 2. After the run, the node returns what the leader returns.
//! 3. A node that refuses reads has served operations earlier, or has the digest of the leader.
//! 4. Leaders are killed one after the other, and the nodes that take over return the latest writes. A cluster that
//!    survives the loss of `f` nodes, and in which a single node cannot serve, has `2f + 1` members.
//!
//! A client may ask another node than its own. So nodes are paused, and if the client of one still gets answers,
//! only digests and step 4 count.
//!
//! The reads of steps 2 and 4 are no part of the history, because a follower may rightly lag.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::{Duration, Instant};

use check::visibility::ObjectKind;
use futures_util::future::join_all;
use platform::NodeId;
use report::checklist::{self, CLUSTER};
use report::operations::pair_events;
use report::words;
use systems::service::Exposure;
use systems::{Client, System};
use tokio::time::{sleep, timeout};
use workloads::checker::{Check, Verdict};
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};
use workloads::workload::Workload;

use crate::run::nodes::cluster::Cluster;
use crate::run::nodes::replicas;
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
/// A single node gets twice the time of a failover, plus this time, to show that it can serve alone.
const ALONE_MIN: Duration = Duration::from_secs(1);
/// Minimum time in which the client of a paused node may get an answer from another node.
const ROUTING_WAIT_MIN: Duration = Duration::from_millis(300);
/// Time for asynchronous replication to send the last writes, before their leader is killed.
const REPLICATION_WAIT: Duration = Duration::from_secs(1);
const SUMMARY: &str = "the nodes may not have formed one cluster";
const JOIN_HINT: &str = "if nodes join the first node, write `wait-for-first = true` in [node]";
const FAILOVER_HINT: &str = "if the system has no failover, write `failover = false` in [cluster]; \
                             `replica.digest` is evidence too";

/// The reads of one workload that have returned data.
struct ReadsWithData {
    workload: &'static Workload,
    /// Different reads of the keys that were written last.
    latest: Vec<Invocation>,
    /// The node that answered the latest read.
    last_node: NodeId,
    /// The nodes that are linked to `last_node` by equal results.
    sharing: BTreeSet<NodeId>,
}

/// The check `cluster`. May kill nodes. With `--hold` they are started again.
pub(crate) async fn check(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    events: &[Event],
    stop: &Stop,
) -> Check {
    let unknown = |reason| checklist::unknown_check(CLUSTER, SUMMARY, reason);
    let reads = reads_with_data(options, events);
    let succeeded = events.iter().filter(|event| event.kind == EventKind::Ok);
    let serving = BTreeSet::from_iter(succeeded.filter_map(node_of));
    let Some(leader) = reads.as_ref().map(|it| it.last_node).or(serving.first().copied()) else {
        return unknown("no operation succeeded".to_owned());
    };
    let mut probe = Probe {
        system,
        cluster,
        options,
        stop,
        leader,
        members: reads.as_ref().map_or([leader].into(), |reads| reads.sharing.clone()),
        killed: BTreeSet::new(),
        reads,
        due: Answers::new(),
        clients: BTreeMap::new(),
    };
    let outcome = probe.gather(serving).await;
    overtime::end();
    match outcome {
        Ok(check) => check,
        Err(reason) => unknown(reason),
    }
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
    let adapter_file = options.adapter_file();
    options.parts.iter().filter(|part| part.workload.is_built_in()).find_map(|part| {
        let effects = adapter_file.effects(part.workload.name);
        let events = part.clients.events(events);
        let operations = pair_events(&events);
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
            if !latest.contains(&read) {
                latest.push(read);
            }
        }
        let writes = operations.iter().filter(|it| {
            it.outcome() == EventKind::Ok
                && !effects.only_reads(&it.invocation.f, &it.invocation.value)
        });
        let written =
            BTreeMap::from_iter(writes.map(|it| (&it.invocation.key, it.invocation.time)));
        latest.sort_by_key(|read| Reverse(written.get(&read.key)));
        latest.truncate(READS);
        // Two halves of a cluster may each share data of their own.
        let mut sharing = BTreeSet::from([last_node?]);
        let is_linked = |sharing: &BTreeSet<NodeId>, nodes: &BTreeSet<NodeId>| {
            !nodes.is_disjoint(sharing) && !nodes.is_subset(sharing)
        };
        while let Some(nodes) = nodes_by_result.values().find(|nodes| is_linked(&sharing, nodes)) {
            sharing.extend(nodes);
        }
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
    /// The nodes that are known to share the data.
    members: BTreeSet<NodeId>,
    killed: BTreeSet<NodeId>,
    reads: Option<ReadsWithData>,
    /// The answers of the first leader, which a node that takes over must give too.
    due: Answers,
    clients: BTreeMap<NodeId, Box<dyn Client>>,
}

impl Probe<'_> {
    fn limit(&self) -> Duration {
        self.options.recovery_limit()
    }

    fn is_over(&self, began: Instant) -> bool {
        self.stop.is_requested() || overtime::is_over(began, self.limit())
    }

    /// Repeats the latest reads on each node that runs.
    async fn read_all(&mut self) -> BTreeMap<NodeId, Answers> {
        let Some(ReadsWithData { workload, latest, .. }) = &self.reads else {
            return BTreeMap::new();
        };
        for &node in self.cluster.client_facing_nodes() {
            let connect =
                || self.system.workload_client(node, self.cluster.address(node), workload);
            self.clients.entry(node).or_insert_with(connect);
        }
        let limit = self.options.spec.operation_timeout;
        let clients = self.clients.iter_mut().filter(|(node, _)| !self.killed.contains(node));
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

    /// The nodes without evidence.
    fn missing(&self) -> Vec<NodeId> {
        self.cluster
            .client_facing_nodes()
            .iter()
            .copied()
            .filter(|it| !self.members.contains(it))
            .collect()
    }

    /// The error is the reason why the evidence is missing. `serving` are the nodes that served operations.
    async fn gather(&mut self, serving: BTreeSet<NodeId>) -> Result<Check, String> {
        let valid = |summary: &str| Ok(Check::new(CLUSTER, Verdict::Valid, summary.to_owned()));
        self.compare_followers().await?;
        let routed = self.node_whose_client_routes().await?;
        let mut leading = Vec::new();
        if routed.is_some() {
            // The history does not tell which node has answered.
            let statuses = self.cluster.statuses().await;
            leading.extend(statuses.into_iter().filter(|it| it.1.leads).map(|it| it.0));
            self.leader = leading.first().copied().unwrap_or(self.leader);
            self.members = [self.leader].into();
        } else if self.missing().is_empty() {
            return valid("all nodes return the same data");
        } else {
            // The checks of the history would notice a node that has served other data.
            self.members.extend(serving);
        }
        if !self.missing().is_empty() {
            let addresses = self.cluster.addresses();
            self.members.extend(replicas::equal_to(self.system, &addresses, self.leader).await);
        }
        if self.missing().is_empty() {
            return valid("each node has served operations, or has the digest of the leader");
        }
        let silent =
            words::join_with_and(&Vec::from_iter(self.missing().iter().map(NodeId::to_string)));
        let silent = match routed {
            Some(node) => format!("the client of {node} got answers while {node} was paused"),
            None => format!("{silent} served no operation"),
        };
        let adapter_file = self.options.adapter_file();
        if !adapter_file.has_failover() {
            let check = checklist::unknown_check(CLUSTER, SUMMARY, silent);
            return Ok(checklist::mark_waived(check, "`failover = false` in the adapter file"));
        }
        let can_kill = adapter_file.external.is_none()
            && self.cluster.service_of(self.leader).exposures.contains(&Exposure::Kill);
        if !can_kill {
            return Err(format!("{silent}; {FAILOVER_HINT}"));
        }
        let outcome = match leading.len() {
            0 | 1 => self.fail_over().await,
            _ => self.lose_each(&leading).await,
        };
        if self.options.spec.hold {
            self.run_only(self.cluster.client_facing_nodes())?;
        }
        match outcome {
            Ok(summary) => valid(&summary),
            Err(seen) => Err(format!("{silent}, and {seen}; {JOIN_HINT}; {FAILOVER_HINT}")),
        }
    }

    /// A node whose client gets answers while the node is paused. Two nodes are tried, followers first, because one
    /// may be the node that all clients ask.
    async fn node_whose_client_routes(&self) -> Result<Option<NodeId>, String> {
        let mut nodes = self.cluster.client_facing_nodes().to_vec();
        nodes.retain(|node| self.cluster.service_of(*node).exposures.contains(&Exposure::Pause));
        nodes.sort_by_key(|node| *node == self.leader);
        let can_pause = self.options.adapter_file().external.is_none();
        let Some(reads) = self.reads.as_ref().filter(|_| can_pause) else { return Ok(None) };
        for node in nodes.into_iter().take(2) {
            if self.is_answered_while_paused(node, reads).await? {
                return Ok(Some(node));
            }
        }
        Ok(None)
    }

    async fn is_answered_while_paused(
        &self,
        node: NodeId,
        reads: &ReadsWithData,
    ) -> Result<bool, String> {
        let mut client =
            self.system.workload_client(node, self.cluster.address(node), reads.workload);
        let (request, limit) = (&reads.latest[0], self.options.spec.operation_timeout);
        // The first read opens the client, and the second one tells how long an answer takes.
        let mut took = Duration::ZERO;
        for _ in 0..2 {
            let began = Instant::now();
            if read(client.as_mut(), request, limit).await.is_err() {
                return Ok(false);
            }
            took = began.elapsed();
        }
        let patience = (took * 4).max(ROUTING_WAIT_MIN);
        let mut answer = pin!(read(client.as_mut(), request, limit));
        self.cluster.set_paused(node, true).map_err(|it| format!("{node} was not paused: {it}"))?;
        let early = timeout(patience, &mut answer).await;
        self.cluster
            .set_paused(node, false)
            .map_err(|it| format!("{node} was not resumed: {it}"))?;
        let Ok(early) = early else {
            // The node would log an error if its client went away.
            let _ = answer.await;
            return Ok(false);
        };
        Ok(early.is_ok())
    }

    /// Waits until every node that answers reads has the data of the leader.
    async fn compare_followers(&mut self) -> Result<(), String> {
        let began = Instant::now();
        while !self.missing().is_empty() {
            let mut all = self.read_all().await;
            all.retain(|_, answers| has_answered(answers));
            let known = all.keys().find(|node| self.members.contains(node));
            // After a failover, the new leader may be the only node that answers.
            let Some(&leader) = known.or(all.keys().next()) else { break };
            self.leader = leader;
            let agreeing = all.iter().filter(|(_, answers)| agree(answers, &all[&leader]));
            let agreeing = agreeing.filter(|(_, answers)| self.has_data(answers));
            self.members.extend(Vec::from_iter(agreeing.map(|(node, _)| *node)));
            let lacking = all.iter().filter(|(node, _)| !self.members.contains(node));
            let lacking = Vec::from_iter(lacking.map(describe));
            if lacking.is_empty() {
                break;
            }
            if self.is_over(began) {
                return Err(format!(
                    "not every node got the data of {leader} within {:?}: {}; {JOIN_HINT}",
                    self.limit(),
                    lacking.join(", ")
                ));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    fn has_data(&self, answers: &Answers) -> bool {
        let reads = self.reads.iter().flat_map(|reads| &reads.latest);
        reads.zip(answers).any(|(read, it)| it.as_ref().is_ok_and(|it| is_data(&read.value, it)))
    }

    /// Step 4: kills one leader after the other, and checks that the new leaders return data. The error says what was
    /// seen instead.
    async fn fail_over(&mut self) -> Result<String, String> {
        let mut running = self.cluster.client_facing_nodes().to_vec();
        let (nodes, first) = (running.len(), self.leader);
        let mut slowest = Duration::ZERO;
        // Other data may change by itself, as when a lease ends.
        if self.reads.as_ref().is_some_and(|it| ObjectKind::of(it.workload).is_some()) {
            sleep(REPLICATION_WAIT).await;
            self.due = self.read_all().await.remove(&first).unwrap_or_default();
        }
        for _ in 0..((nodes - 1) / 2).max(1) {
            let leader = self.leader;
            running.retain(|node| *node != leader);
            let began = Instant::now();
            let served = self.await_data(&running, None).await;
            served.map_err(|seen| format!("after {leader} was killed {seen}"))?;
            slowest = slowest.max(began.elapsed());
            if self.missing().is_empty() {
                return Ok("each node has served data as the leader".to_owned());
            }
        }
        // From here on nodes restart, and need not have kept their data.
        self.due.clear();
        if self.await_data(&[first], Some(slowest * 2 + ALONE_MIN)).await.is_err() {
            return match nodes % 2 {
                1 => Ok(format!(
                    "the cluster needs a majority, and survived the loss of {} of its {nodes} nodes",
                    nodes / 2
                )),
                _ => Err(format!("a failover shows only that {} nodes are members", nodes - 1)),
            };
        }
        for node in self.missing() {
            let served = self.await_data(&[node], None).await;
            served.map_err(|seen| format!("{first} serves alone, but with only {node} {seen}"))?;
        }
        Ok("each node serves the data when it runs alone".to_owned())
    }

    /// Step 4 for clients that choose among several `leaders`: the data must not depend on any one of those.
    async fn lose_each(&mut self, leaders: &[NodeId]) -> Result<String, String> {
        for lost in leaders {
            let mut others = self.cluster.client_facing_nodes().to_vec();
            others.retain(|node| node != lost);
            let served = self.await_data(&others, None).await;
            served.map_err(|seen| format!("after {lost} was killed {seen}"))?;
        }
        Ok("the cluster serves its data without any one of its nodes".to_owned())
    }

    /// Kills all other nodes, and starts those of `nodes` that were killed.
    fn run_only(&mut self, nodes: &[NodeId]) -> Result<(), String> {
        for &node in self.cluster.client_facing_nodes().iter().filter(|node| !nodes.contains(node))
        {
            if self.killed.insert(node) {
                self.cluster
                    .kill(node)
                    .map_err(|error| format!("{node} was not killed: {error}"))?;
            }
        }
        for &node in nodes.iter().filter(|node| self.killed.remove(node)) {
            self.cluster.restart(node).map_err(|error| format!("{node} did not start: {error}"))?;
        }
        Ok(())
    }

    /// Runs only `nodes`, and waits until one of them leads and returns data. The `patience` counts from
    /// the first answer to a status request.
    async fn await_data(
        &mut self,
        nodes: &[NodeId],
        patience: Option<Duration>,
    ) -> Result<(), String> {
        self.run_only(nodes)?;
        // A node that answers alone needs no majority, even if its restart has lost the data.
        let serves = |probe: &Self, answers: &Answers| match patience {
            Some(_) => has_answered(answers),
            None => {
                let mut pairs = probe.due.iter().zip(answers);
                probe.has_data(answers) && pairs.all(|(due, answer)| due.is_err() || due == answer)
            }
        };
        let began = Instant::now();
        let mut answered = None;
        loop {
            sleep(POLL).await;
            let mut statuses = self.cluster.statuses().await;
            statuses.retain(|node, _| nodes.contains(node));
            let mut seen = "no node leads".to_owned();
            if statuses.values().any(|status| status.leads) {
                let mut all = self.read_all().await;
                for (&node, _) in statuses.iter().filter(|(_, status)| status.leads) {
                    match all.remove(&node) {
                        Some(answers) if !serves(self, &answers) => {
                            seen = describe((&node, &answers));
                        }
                        _ => {
                            self.leader = node;
                            self.members.insert(node);
                            return Ok(());
                        }
                    }
                }
            }
            answered = answered.or((!statuses.is_empty()).then(Instant::now));
            let is_over = answered.zip(patience).is_some_and(|(since, it)| since.elapsed() >= it);
            if is_over || self.is_over(began) {
                return Err(format!("{seen} for {:?}", self.limit()));
            }
        }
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

/// Describes a node's answers, such as `n2 returns other data (null)`.
fn describe((node, answers): (&NodeId, &Answers)) -> String {
    const TEXT_MAX: usize = 80;
    let (what, detail) = match answers.first() {
        Some(Ok(result)) => ("returns different data", result.to_string()),
        Some(Err(error)) => ("answers no reads", error.clone()),
        None => ("answers no reads", String::new()),
    };
    format!("{node} {what} ({})", words::shorten(&detail, TEXT_MAX))
}
