//! Drives the addition of a group while this node leads the first group. The shard map has the
//! current stage. A new coordinator repeats the steps of that stage, which changes nothing.

use std::sync::PoisonError;
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use server_core::command::{
    Activate, ChangeMap, Freeze, Ingest, LeavingPage, LeavingQuestion, MapQuestion, Outcome,
    OutcomeKind, Reserve, SessionsPage, SessionsQuestion, ShardAnswer, ShardQuestion, ShardStep,
};
use server_core::shard::{
    Migration, MigrationStage, NoGroups, Segment, ShardMap, ShardMapError, Source, union,
};
use server_core::types::{GroupId, NodeId, Role};

use super::Shared;
use super::copy::{copy, delete};
use super::group_client::LEADER_TIMEOUT;
use super::groups::{Groups, Unreached};

/// Interval between checks for work, and the pause after a failure.
const INTERVAL: Duration = Duration::from_millis(100);
/// Time without progress after which a new group is abandoned if it has no keys yet.
const CREATION_TROUBLE_MAX: Duration = Duration::from_secs(30);
/// Time without progress after which frozen keys, which no group serves, return to their source. It is shorter than
/// `CREATION_TROUBLE_MAX` because sessions wait for the new group too.
const MOVING_TROUBLE_MAX: Duration = Duration::from_secs(10);
/// Maximum size of an entry with sessions. Followers could not receive much larger ones.
const SESSIONS_BYTES_MAX: usize = 16 << 20;

/// The reason why a step of a migration failed. It is repeated, on this node or by the next leader.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// A group could not be reached.
    #[error(transparent)]
    Unreached(#[from] Unreached),
    /// This node does not lead the first group any more.
    #[error("another node leads the first group")]
    Deposed,
    /// The shard map cannot be decoded.
    #[error(transparent)]
    Map(#[from] ShardMapError),
    /// The map has no groups.
    #[error(transparent)]
    NoGroups(#[from] NoGroups),
    /// Keys that would move have leases, which cannot move.
    #[error(
        "keys of group {group} that would move belong to leases\n\
         hint: the group is added once these leases have ended; revoke them, or write the keys \
         without a lease"
    )]
    LeasedKeys {
        /// The group.
        group: u32,
    },
    /// The answer that is stored for a session is too large for an entry.
    #[error(
        "group {group} remembers an answer of {bytes} bytes, which is too large to move\n\
         hint: it is forgotten with the next write of its client"
    )]
    LargeAnswer {
        /// The group.
        group: u32,
        /// The size of its page.
        bytes: usize,
    },
    /// The group takes part in another migration, so another coordinator is ahead of this one.
    #[error("group {group} is at another step, or a node with an older version leads it")]
    OutOfStep {
        /// The group.
        group: u32,
    },
}

/// The coordinator's loop. Runs until the future is dropped.
pub(super) async fn run(shared: &Shared) {
    // The time of the first failure since the last progress.
    let mut failing_since: Option<Instant> = None;
    loop {
        if !leads_first_group(shared) || shared.view.get().map().migration.is_none() {
            record_error(shared, String::new());
            failing_since = None;
            tokio::time::sleep(INTERVAL).await;
            continue;
        }
        let began = Instant::now();
        let Err(error) = step(shared).await else {
            record_error(shared, String::new());
            failing_since = None;
            continue;
        };
        record_error(shared, error.to_string());
        // The duration of a long attempt does not count as time without progress.
        if matches!(error, StepError::LeasedKeys { .. }) || began.elapsed() > 2 * LEADER_TIMEOUT {
            failing_since = None;
        }
        if failing_since.get_or_insert_with(Instant::now).elapsed() > abort_timeout(shared) {
            failing_since = None;
            return_keys(shared, &error).await;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The time without progress after which the addition is cancelled.
fn abort_timeout(shared: &Shared) -> Duration {
    match shared.view.get().group_being_created() {
        Some(_) => CREATION_TROUBLE_MAX,
        None => MOVING_TROUBLE_MAX,
    }
}

async fn return_keys(shared: &Shared, error: &StepError) {
    let map = shared.view.get().map().clone();
    let Some(back) = map.give_back() else { return };
    tracing::warn!("a group is not added for now: {error}");
    if let Err(error) = change_map(shared, &map, back).await {
        tracing::warn!("give keys back: {error}");
    }
}

/// Stores the last error, and logs it if it is new.
fn record_error(shared: &Shared, last_error: String) {
    let mut known = shared.last_error.lock().unwrap_or_else(PoisonError::into_inner);
    if *known != last_error && !last_error.is_empty() {
        tracing::warn!("add a group: {last_error}");
    }
    *known = last_error;
}

/// Does this node lead the first group, as far as it knows?
pub(super) fn leads_first_group(shared: &Shared) -> bool {
    let first = shared.node.leadership(shared.view.get().first_group());
    first.is_some_and(|replica| replica.role == Role::Leader)
}

/// The known leader of the first group, if it is another node.
pub(super) fn first_leader_elsewhere(shared: &Shared) -> Option<NodeId> {
    let first = shared.node.leadership(shared.view.get().first_group());
    first.and_then(|it| it.leader).filter(|it| *it != shared.config.node)
}

/// The shard map, as the first group has it now.
pub async fn current_map(shared: &impl Groups) -> Result<ShardMap, StepError> {
    let shards = shared.view().get();
    let first = shards.first_group();
    let question = ShardQuestion::Map(MapQuestion {});
    match shared.question(first, question).await? {
        // The map was never changed, so it is the one that all nodes started with.
        Some(ShardAnswer::Map(answer)) if answer.version == 0 => Ok(shards.map().clone()),
        Some(ShardAnswer::Map(answer)) => Ok(ShardMap::decode_map(&answer.map)?),
        Some(_) | None => Err(StepError::OutOfStep { group: first.0 }),
    }
}

/// Replaces the map by its successor. Returns false if the map has changed meanwhile.
pub async fn change_map(
    shared: &impl Groups,
    before: &ShardMap,
    after: ShardMap,
) -> Result<bool, StepError> {
    let change = ChangeMap {
        // The first map is not in the log.
        expected: if before.version == 1 { 0 } else { before.version },
        version: after.version,
        map: after.encode_map().into(),
    };
    let first = shared.view().get().first_group();
    let outcome = shared.perform(first, ShardStep::ChangeMap(change)).await?;
    // An earlier attempt whose answer was lost may have succeeded.
    let is_done = outcome.kind() == OutcomeKind::Done || current_map(shared).await? == after;
    if is_done {
        shared.view().update_if_newer(after)?;
    }
    Ok(is_done)
}

/// Performs the steps that lead to the next version of the map.
pub async fn step(shared: &impl Groups) -> Result<(), StepError> {
    let map = current_map(shared).await?;
    let Some(migration) = &map.migration else {
        shared.view().update_if_newer(map)?;
        return Ok(());
    };
    let (id, group) = (migration.id, migration.group_id());
    let sources = map.sources()?;
    let next_source = sources.iter().find(|it| !migration.moved.contains(&it.group.0));
    let next = match (migration.stage(), next_source) {
        (MigrationStage::Creating, _) => {
            let reserve = Reserve { migration: id };
            ensure_done(group, &shared.perform(group, ShardStep::Reserve(reserve)).await?)?;
            map.with_stage(MigrationStage::Moving)
        }
        (MigrationStage::Moving, Some(source)) => {
            // A majority of the new group must have this entry before any group gives keys away.
            // The new group then has nothing but the segments that were handed over, and ignores
            // outdated coordinators.
            keep_only(shared, id, group, map.handed_over()?).await?;
            if migration.handing_over {
                let keys = hand_over(shared, migration, source).await?;
                let from = source.group;
                tracing::info!(from = from.0, to = group.0, keys, "moved keys");
                map.with_source_moved(from, keys)
            } else {
                // The keys of one source at most exist twice.
                let last =
                    sources.iter().find(|last| migration.moved.last() == Some(&last.group.0));
                if let Some(last) = last {
                    forget(shared, migration, last).await?;
                }
                // Copies most of the keys while the source still serves them.
                copy(shared, id, source.group, group, &source.leaving).await?;
                map.hand_over()
            }
        }
        (MigrationStage::Moving, None) => map.with_stage(MigrationStage::Forgetting),
        (MigrationStage::Returning, source) => {
            if let Some(source) = source {
                serve_again(shared, id, source).await?;
            }
            map.with_keys_returned()
        }
        (MigrationStage::Forgetting, _) => {
            for source in &sources {
                forget(shared, migration, source).await?;
            }
            tracing::info!(group = group.0, keys = migration.keys, "added a group");
            map.with_migration_complete()
        }
    };
    change_map(shared, &map, next).await?;
    Ok(())
}

/// Limits the segments that a group serves. Returns the group's revision.
async fn keep_only(
    shared: &impl Groups,
    migration: u64,
    group: GroupId,
    keep: Vec<Segment>,
) -> Result<u64, StepError> {
    let freeze = ShardStep::Freeze(Freeze { migration, keep });
    let frozen = shared.perform(group, freeze).await?;
    match frozen.kind() {
        OutcomeKind::Done => Ok(frozen.revision),
        _ => Err(StepError::LeasedKeys { group: group.0 }),
    }
}

/// Moves everything that leaves a group to the new group, which serves it afterwards. Returns the
/// number of keys.
async fn hand_over(
    shared: &impl Groups,
    migration: &Migration,
    source: &Source,
) -> Result<u64, StepError> {
    let (id, from, to) = (migration.id, source.group, migration.group_id());
    let revision_floor = keep_only(shared, id, from, source.keep.clone()).await?;
    let keys = copy(shared, id, from, to, &source.leaving).await?;
    let mut after = 0;
    loop {
        let page = sessions(shared, id, from, after).await?;
        let ingest = Ingest { migration: id, keys: Vec::new(), sessions: page.sessions };
        let bytes = ingest.encoded_len();
        if bytes > SESSIONS_BYTES_MAX {
            return Err(StepError::LargeAnswer { group: from.0, bytes });
        }
        ensure_done(to, &shared.perform(to, ShardStep::Ingest(ingest)).await?)?;
        after = page.next;
        if after == 0 {
            break;
        }
    }
    let segments = source.leaving.clone();
    let activate = Activate { migration: id, segments, revision_floor };
    ensure_done(to, &shared.perform(to, ShardStep::Activate(activate)).await?)?;
    Ok(keys)
}

/// Lets a group serve again the segments that it was handing over. The new group may have copies,
/// but no map ever sent requests for them there.
async fn serve_again(
    shared: &impl Groups,
    migration: u64,
    source: &Source,
) -> Result<(), StepError> {
    let from = source.group;
    // After this entry an outdated coordinator cannot freeze the group any more.
    keep_only(shared, migration, from, union(&source.keep, &source.leaving)).await?;
    let segments = source.leaving.clone();
    let activate = Activate { migration, segments, revision_floor: 0 };
    ensure_done(from, &shared.perform(from, ShardStep::Activate(activate)).await?)?;
    tracing::info!(group = from.0, "serves its keys again");
    Ok(())
}

/// Deletes the keys that a group has handed over.
async fn forget(
    shared: &impl Groups,
    migration: &Migration,
    source: &Source,
) -> Result<(), StepError> {
    let from = source.group;
    // The group may have been frozen under another name.
    keep_only(shared, migration.id, from, source.keep.clone()).await?;
    let mut after = None;
    loop {
        let page = leaving(shared, migration.id, from, after).await?;
        let keys = page.keys.into_iter().map(|it| it.key).collect();
        delete(shared, migration.id, from, keys).await?;
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

async fn leaving(
    shared: &impl Groups,
    migration: u64,
    from: GroupId,
    after: Option<Bytes>,
) -> Result<LeavingPage, StepError> {
    still_leads(shared)?;
    let question = ShardQuestion::Leaving(LeavingQuestion { migration, after });
    match shared.question(from, question).await? {
        Some(ShardAnswer::Leaving(page)) => Ok(page),
        Some(_) | None => Err(StepError::OutOfStep { group: from.0 }),
    }
}

async fn sessions(
    shared: &impl Groups,
    migration: u64,
    from: GroupId,
    after: u64,
) -> Result<SessionsPage, StepError> {
    still_leads(shared)?;
    let question = ShardQuestion::Sessions(SessionsQuestion { migration, after });
    match shared.question(from, question).await? {
        Some(ShardAnswer::Sessions(page)) => Ok(page),
        Some(_) | None => Err(StepError::OutOfStep { group: from.0 }),
    }
}

/// Fails if this node no longer leads, so that its coordinator stops early. Its steps would change nothing anyway.
pub(super) fn still_leads(shared: &impl Groups) -> Result<(), StepError> {
    if shared.leads() { Ok(()) } else { Err(StepError::Deposed) }
}

pub(super) fn ensure_done(group: GroupId, outcome: &Outcome) -> Result<(), StepError> {
    match outcome.kind() {
        OutcomeKind::Done => Ok(()),
        _ => Err(StepError::OutOfStep { group: group.0 }),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Mutex;

    use super::*;
    use crate::resharding::ShardMapCache;
    use server_core::command::{Command, LogCommand, Put, ShardQuery};
    use server_core::replica::CommittedEntry;
    use server_core::shard::Placement;
    use server_core::state_machine::{
        MemoryStateStore, Query, QueryReply, StateMachine, StateStore,
    };
    use server_core::types::{LogIndex, Term};

    /// Groups that apply each command at once.
    struct Machines {
        view: ShardMapCache,
        machines: Mutex<[StateMachine<MemoryStateStore>; 3]>,
    }

    impl Machines {
        fn apply(&self, group: GroupId, command: Command) -> Outcome {
            let machine = &mut self.machines.lock().unwrap()[group.0 as usize];
            let index = LogIndex(machine.last_applied().index.0 + 1);
            let data = LogCommand::new(0, 0, command).encode_entry().into();
            let entry = CommittedEntry { index, term: Term(1), data, configuration: None };
            machine.apply(&[entry]).unwrap().entries.remove(0).outcome
        }

        /// The groups that have a copy of a key.
        fn holders(&self, key: &[u8]) -> Vec<u32> {
            let machines = self.machines.lock().unwrap();
            let has = |group: &u32| machines[*group as usize].store().get(key).unwrap().is_some();
            (0..3).filter(has).collect()
        }
    }

    impl Groups for Machines {
        fn view(&self) -> &ShardMapCache {
            &self.view
        }

        fn leads(&self) -> bool {
            true
        }

        async fn perform(&self, group: GroupId, step: ShardStep) -> Result<Outcome, Unreached> {
            Ok(self.apply(group, step.into()))
        }

        async fn question(
            &self,
            group: GroupId,
            question: ShardQuestion,
        ) -> Result<Option<ShardAnswer>, Unreached> {
            let query = Query::Shards(ShardQuery { question: Some(question) });
            match self.machines.lock().unwrap()[group.0 as usize].query(&query).unwrap() {
                QueryReply::Shards(reply) => Ok(reply.answer),
                other => panic!("{other:?}"),
            }
        }
    }

    #[tokio::test]
    async fn the_keys_of_one_source_at_most_exist_twice() {
        let nodes = BTreeSet::from([NodeId(1)]);
        let first = ShardMap::initial(&nodes, 2);
        let machine =
            |_| StateMachine::new(MemoryStateStore::default(), Default::default()).unwrap();
        let view = ShardMapCache::new(first.clone()).unwrap();
        let groups = Machines { view, machines: Mutex::new([0, 1, 2].map(machine)) };
        let keys: Vec<Bytes> = (0..100).map(|number| number.to_string().into()).collect();
        let ring = first.ring().unwrap();
        for key in &keys {
            let put = Put { key: key.clone(), ..Put::default() };
            groups.apply(ring.group_of(key), Command::Put(put));
        }
        let begun =
            first.with_migration_started(&Placement::new(), &nodes, |_| "a".to_owned()).unwrap();
        assert!(change_map(&groups, &first, begun).await.unwrap());
        while groups.view.get().map().migration.is_some() {
            step(&groups).await.unwrap();
            let copied = keys.iter().map(|key| groups.holders(key)).filter(|all| all.len() > 1);
            assert!(copied.collect::<BTreeSet<_>>().len() <= 1);
        }
        let shards = groups.view.get();
        assert!(keys.iter().all(|key| groups.holders(key) == [shards.group_of(key).0]));
    }
}
