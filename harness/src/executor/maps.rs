//! Joins the maps of two shards. Pure.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Adds the entries of one map to another. `join` is called for a key that both have.
pub(crate) fn join_maps<K: Ord, V>(
    own: &mut BTreeMap<K, V>,
    other: BTreeMap<K, V>,
    join: impl Fn(&mut V, V),
) {
    for (key, value) in other {
        match own.entry(key) {
            Entry::Occupied(mut known) => join(known.get_mut(), value),
            Entry::Vacant(new) => {
                new.insert(value);
            }
        }
    }
}
