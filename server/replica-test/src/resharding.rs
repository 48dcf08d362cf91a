//! Groups are added while clients write. The coordinator is the store's own code; its requests to
//! groups pass through the simulated cluster, where they may be lost or executed twice.

use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use server::bootstrap::Founders;
use server::command::{LogCommand, Outcome, ShardAnswer, ShardQuery, ShardQuestion, ShardStep};
use server::driver::{Answered, Ask, ReadReply};
use server::resharding::{
    Groups, ShardMapCache, StepError, Unreached, change_map, current_map, step, with_new_group,
};
use server::shard::{Placement, ShardMap, Shards};
use server::state_machine::{Query, QueryReply};
use server::types::{GroupId, NodeId, Role};

use super::coverage::Counter;
use super::event::Event;
use super::node::ReplicaId;
use super::requests::Ticket;
use super::setup;
use super::world::{World, address};

/// Interval at which the leader of the first group checks for work (microseconds).
const INTERVAL: u64 = 50_000;
/// Pause before a request is repeated, and the number of repetitions.
const PAUSE: u64 = 40_000;
const ATTEMPTS_MAX: u32 = 50;

/// The active coordinators.
#[derive(Debug)]
pub(super) struct Resharding {
    rng: ChaCha8Rng,
    tasks: BTreeMap<u64, Task>,
    task_last: u64,
}

/// A step of a coordinator.
struct Task {
    node: usize,
    boot: u64,
    cluster: Arc<ClusterView>,
    work: Pin<Box<dyn Future<Output = Result<(), StepError>> + Send>>,
    /// The open request, with the number of its attempts.
    asked: Option<(GroupId, Ask)>,
    turn: u64,
    attempts: u32,
}

/// The cluster as the coordinator sees it.
#[derive(Debug)]
struct ClusterView {
    view: ShardMapCache,
    exchange: Mutex<Exchange>,
}

#[derive(Debug, Default)]
struct Exchange {
    leads: bool,
    asked: Option<(GroupId, Ask)>,
    answer: Option<Result<Answer, Unreached>>,
}

#[derive(Debug)]
enum Answer {
    Outcome(Outcome),
    Found(Option<ShardAnswer>),
}

impl Resharding {
    pub(super) fn new(rng: ChaCha8Rng) -> Resharding {
        Resharding { rng, tasks: BTreeMap::new(), task_last: 0 }
    }
}

impl ClusterView {
    fn exchange(&self) -> MutexGuard<'_, Exchange> {
        self.exchange.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask(&self, group: GroupId, ask: Ask) -> Result<Answer, Unreached> {
        self.exchange().asked = Some((group, ask));
        poll_fn(|_| self.exchange().answer.take().map_or(Poll::Pending, Poll::Ready)).await
    }
}

impl Groups for ClusterView {
    fn view(&self) -> &ShardMapCache {
        &self.view
    }

    fn leads(&self) -> bool {
        self.exchange().leads
    }

    async fn perform(&self, group: GroupId, step: ShardStep) -> Result<Outcome, Unreached> {
        match self.ask(group, Ask::Write(LogCommand::new(0, 0, step.into()))).await? {
            Answer::Outcome(outcome) => Ok(outcome),
            Answer::Found(_) => unreachable!("a step has an outcome"),
        }
    }

    async fn question(
        &self,
        group: GroupId,
        question: ShardQuestion,
    ) -> Result<Option<ShardAnswer>, Unreached> {
        match self.ask(group, Ask::Read(query(question))).await? {
            Answer::Found(answer) => Ok(answer),
            Answer::Outcome(_) => unreachable!("a question has an answer"),
        }
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Task").field("node", &self.node).finish_non_exhaustive()
    }
}

impl World {
    /// The leader of the first group takes the next step, if there is one.
    pub(super) fn advance_resharding(&mut self) {
        self.schedule(INTERVAL, Event::Coordinate);
        let first = GroupId(0);
        let nodes = &self.nodes;
        self.resharding.tasks.retain(|_, task| {
            let node = &nodes[task.node];
            node.is_up && node.boot == task.boot
        });
        for task in self.resharding.tasks.values() {
            let replica = self
                .running_replica(ReplicaId { node: task.node, group: first })
                .map(|it| it.replica);
            task.cluster.exchange().leads = replica.is_some_and(|it| it.role() == Role::Leader);
        }
        let Some(leader) = self.leader(first) else { return };
        let is_busy = self.resharding.tasks.values().any(|task| task.node == leader);
        if is_busy || self.resharding_left().is_empty() {
            return;
        }
        let view = self.nodes[leader].view.clone();
        let exchange = Mutex::new(Exchange { leads: true, ..Exchange::default() });
        let cluster = Arc::new(ClusterView { view, exchange });
        let way = Arc::clone(&cluster);
        let wanted = self.groups_wanted();
        let placement = self.placement();
        let founders = Arc::clone(&self.nodes[leader].founders);
        let is_healed = self.healed_at.is_some();
        let begins = is_healed || self.resharding.rng.random_bool(0.1);
        let gives_up = !is_healed && self.resharding.rng.random_bool(0.05);
        self.coverage.add(Counter::AdditionsGivenUp, u64::from(gives_up));
        let work = Box::pin(async move {
            let map = current_map(&*way).await?;
            if let Some(back) = map.give_back().filter(|_| gives_up) {
                return change_map(&*way, &map, back).await.map(drop);
            }
            if map.migration.is_some() {
                return step(&*way).await;
            }
            if map.groups.len() < wanted && begins {
                return begin(&way, &map, placement, &founders).await;
            }
            Ok(way.view.update_if_newer(map)?)
        });
        self.resharding.task_last += 1;
        let number = self.resharding.task_last;
        let boot = self.nodes[leader].boot;
        let task = Task { node: leader, boot, cluster, work, asked: None, turn: 0, attempts: 0 };
        self.resharding.tasks.insert(number, task);
        self.go_on(number);
    }

    /// Lets a coordinator work until it waits for an answer.
    fn go_on(&mut self, number: u64) {
        let Some(task) = self.resharding.tasks.get_mut(&number) else { return };
        if let Poll::Ready(result) =
            task.work.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        {
            let (node, result) = (task.node + 1, result.map_err(|error| error.to_string()));
            self.trace.record_event(self.now, format_args!("n{node} coordinated {result:?}"));
            self.coverage.count(Counter::MigrationSteps);
            self.resharding.tasks.remove(&number);
            return;
        }
        let asked = task.cluster.exchange().asked.take();
        if asked.is_some() {
            (task.asked, task.attempts) = (asked, 0);
            task.turn += 1;
            let turn = task.turn;
            self.coordinator_asks(number, turn);
        }
    }

    /// Sends a request to the leader of a group, and repeats it later if there was no answer.
    pub(super) fn coordinator_asks(&mut self, number: u64, turn: u64) {
        let Some(task) = self.resharding.tasks.get_mut(&number) else { return };
        if task.turn != turn {
            return;
        }
        let Some((group, ask)) = task.asked.clone() else { return };
        task.attempts += 1;
        let node = task.node;
        if task.attempts > ATTEMPTS_MAX {
            let reason = "no answer in time".to_owned();
            return self.tell(number, turn, Err(Unreached { group: group.0, reason }));
        }
        self.schedule(PAUSE, Event::CoordinatorAsks { task: number, turn });
        let Some(leader) = self.leader(group) else { return };
        if leader == node || self.network.are_connected(node, leader) {
            let at = ReplicaId { node: leader, group };
            self.submit_to_replica(at, ask, Ticket::Coordinator { task: number, turn });
        }
    }

    pub(super) fn coordinator_answered(&mut self, task: u64, turn: u64, answer: Answered) {
        let answer = match answer {
            Answered::Write(write) => Answer::Outcome(write.outcome),
            Answered::Read(ReadReply { reply: QueryReply::Shards(found), .. }) => {
                Answer::Found(found.answer)
            }
            // It asks again.
            _ => return,
        };
        self.tell(task, turn, Ok(answer));
    }

    fn tell(&mut self, number: u64, turn: u64, answer: Result<Answer, Unreached>) {
        let Some(task) = self.resharding.tasks.get_mut(&number) else { return };
        if task.turn == turn && task.asked.take().is_some() {
            task.cluster.exchange().answer = Some(answer);
            self.go_on(number);
        }
    }

    /// Describes the groups that still have to be added.
    pub(super) fn resharding_left(&self) -> Vec<String> {
        let Some(newest) = self.newest_map() else { return vec![] };
        match &newest.map().migration {
            Some(migration) => vec![migration.describe()],
            None if newest.map().groups.len() < self.groups_wanted() => {
                vec!["a group is not added yet".to_owned()]
            }
            None => vec![],
        }
    }

    pub(super) fn newest_map(&self) -> Option<Arc<Shards>> {
        let maps = self.nodes.iter().map(|node| node.view.get());
        maps.max_by_key(|shards| shards.map().version)
    }

    /// All groups except those whose addition was cancelled.
    pub(super) fn living_groups(&self) -> Vec<GroupId> {
        let newest = self.newest_map();
        let is_abandoned = |group: &GroupId| {
            newest.as_ref().is_some_and(|shards| shards.map().abandoned.contains(&group.0))
        };
        self.groups.keys().copied().filter(|group| !is_abandoned(group)).collect()
    }

    fn groups_wanted(&self) -> usize {
        self.first_map.groups.len() + self.setup.get(&setup::ADDED_GROUPS) as usize
    }

    fn placement(&self) -> Placement {
        let voters = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        self.groups.iter().map(|(id, group)| (*id, voters(&group.latest.1.voters))).collect()
    }
}

async fn begin(
    cluster: &ClusterView,
    map: &ShardMap,
    mut placement: Placement,
    founders: &Founders,
) -> Result<(), StepError> {
    placement.retain(|group, _| map.groups.iter().any(|it| it.id == group.0));
    let nodes = placement.values().flatten();
    let addresses = nodes.map(|node| (*node, address(node.0))).collect();
    // If a node has not answered yet, the next attempt may succeed.
    if let Ok(begun) = with_new_group(map, &placement, &addresses, founders) {
        change_map(cluster, map, begun).await?;
    }
    Ok(())
}

pub(super) fn query(question: ShardQuestion) -> Query {
    Query::Shards(ShardQuery { question: Some(question) })
}
