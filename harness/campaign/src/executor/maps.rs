//! Merges maps, as needed to combine the results of two shards. Pure.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Moves the entries of `other` into `own`. For a key that both have, `join` combines the two
/// values.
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
