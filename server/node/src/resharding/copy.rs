//! Copies keys from one group to another. It can be repeated, and then transfers only the
//! differences.

use std::collections::BTreeMap;

use bytes::Bytes;
use server_core::command::{
    CensusPage, CensusQuestion, Forget, HeldQuestion, Ingest, LeavingPage, ShardAnswer,
    ShardQuestion, ShardStep,
};
use server_core::shard::Segment;
use server_core::types::GroupId;

use super::coordinator::{StepError, ensure_done, still_leads};
use super::groups::Groups;

/// Maximum number of keys in one request.
const KEYS_MAX: usize = 512;

/// Makes the new group's keys in these segments equal to the source's. Returns their number.
/// Changes that the source makes meanwhile may be missing.
pub(super) async fn copy(
    shared: &impl Groups,
    migration: u64,
    from: GroupId,
    to: GroupId,
    segments: &[Segment],
) -> Result<u64, StepError> {
    let (mut after, mut count) = (None, 0);
    loop {
        let there = census(shared, from, segments, after.clone(), None).await?;
        let until = there.next.clone();
        let mut lacking = revisions(there);
        count += lacking.len() as u64;
        let mut surplus = Vec::new();
        let mut looked = after;
        loop {
            let here = census(shared, to, segments, looked, until.clone()).await?;
            looked = here.next.clone();
            for (key, revision) in revisions(here) {
                match lacking.get(&key) {
                    None => surplus.push(key),
                    Some(wanted) if *wanted == revision => drop(lacking.remove(&key)),
                    Some(_) => {}
                }
            }
            if looked.is_none() {
                break;
            }
        }
        delete(shared, migration, to, surplus).await?;
        copy_keys(shared, migration, from, to, lacking.into_keys().collect()).await?;
        after = until;
        if after.is_none() {
            return Ok(count);
        }
    }
}

/// Copies these keys, if they still exist.
async fn copy_keys(
    shared: &impl Groups,
    migration: u64,
    from: GroupId,
    to: GroupId,
    mut keys: Vec<Bytes>,
) -> Result<(), StepError> {
    while !keys.is_empty() {
        let asked = keys[..keys.len().min(KEYS_MAX)].to_vec();
        let count = asked.len();
        let page = held(shared, from, asked).await?;
        let last = page.next.and_then(|last| keys.iter().position(|key| *key == last));
        keys.drain(..last.map_or(count, |last| last + 1));
        let ingest = Ingest { migration, keys: page.keys, sessions: Vec::new() };
        ensure_done(to, &shared.perform(to, ShardStep::Ingest(ingest)).await?)?;
    }
    Ok(())
}

/// Deletes keys that a group does not serve.
pub(super) async fn delete(
    shared: &impl Groups,
    migration: u64,
    group: GroupId,
    keys: Vec<Bytes>,
) -> Result<(), StepError> {
    if !keys.is_empty() {
        let forget = ShardStep::Forget(Forget { migration, keys });
        ensure_done(group, &shared.perform(group, forget).await?)?;
    }
    Ok(())
}

fn revisions(page: CensusPage) -> BTreeMap<Bytes, u64> {
    page.keys.into_iter().map(|it| (it.key, it.revision)).collect()
}

async fn census(
    shared: &impl Groups,
    group: GroupId,
    segments: &[Segment],
    after: Option<Bytes>,
    until: Option<Bytes>,
) -> Result<CensusPage, StepError> {
    still_leads(shared)?;
    let question = CensusQuestion { segments: segments.to_vec(), after, until };
    match shared.question(group, ShardQuestion::Census(question)).await? {
        Some(ShardAnswer::Census(page)) => Ok(page),
        Some(_) | None => Err(StepError::OutOfStep { group: group.0 }),
    }
}

async fn held(
    shared: &impl Groups,
    group: GroupId,
    keys: Vec<Bytes>,
) -> Result<LeavingPage, StepError> {
    still_leads(shared)?;
    match shared.question(group, ShardQuestion::Held(HeldQuestion { keys })).await? {
        Some(ShardAnswer::Held(page)) => Ok(page),
        Some(_) | None => Err(StepError::OutOfStep { group: group.0 }),
    }
}
