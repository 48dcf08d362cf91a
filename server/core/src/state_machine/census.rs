//! Lists everything that a group has, including keys that it does not serve, to compare it with
//! another group.

use std::ops::Bound;

use super::query::KeyRange;
use super::store::{StateStore, StateStoreError};
use crate::command::{CensusPage, CensusQuestion, CountedKey, HeldQuestion, LeavingPage, MovedKey};
use crate::shard::Ownership;

/// Maximum number of keys examined for one page.
const LOOK_MAX: usize = 8_192;
/// Maximum size of the keys and values examined for one page.
const LOOK_BYTES: usize = 8 << 20;
/// Size at which a page of keys and values is closed; the last key may exceed it.
const PAGE_BYTES: usize = 256 << 10;

/// The keys in some segments.
pub(super) fn census<S: StateStore>(
    store: &S,
    question: &CensusQuestion,
) -> Result<CensusPage, StateStoreError> {
    let CensusQuestion { segments, after, until } = question.clone();
    let start = after.map_or(Bound::Unbounded, Bound::Excluded);
    let end = until.map_or(Bound::Unbounded, Bound::Included);
    let page = store.scan(&KeyRange { start, end }, LOOK_MAX, LOOK_BYTES)?;
    let next = page.found.last().map(|(key, _)| key.clone()).filter(|_| page.more);
    let asked = Ownership { segments, ..Ownership::default() };
    let found = page.found.into_iter().filter(|(key, _)| asked.owns(key));
    let keys = found.map(|(key, held)| CountedKey { key, revision: held.revision }).collect();
    Ok(CensusPage { keys, next })
}

/// The values of these keys, up to the size of a page. Keys that do not exist are left out.
pub(super) fn read_values<S: StateStore>(
    store: &S,
    question: &HeldQuestion,
) -> Result<LeavingPage, StateStoreError> {
    let mut page = LeavingPage::default();
    let mut bytes = 0;
    for key in &question.keys {
        if bytes > PAGE_BYTES {
            return Ok(page);
        }
        if let Some(held) = store.get(key)? {
            bytes += key.len() + held.value.len();
            page.keys.push(MovedKey { key: key.clone(), held });
        }
        page.next = Some(key.clone());
    }
    page.next = None;
    Ok(page)
}
