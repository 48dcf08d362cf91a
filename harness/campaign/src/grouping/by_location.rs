//! An index of failures by the location of their crash, so that hundreds of findings need not be compared in pairs.

use std::collections::{BTreeMap, BTreeSet};

/// Positions in a list of failures. A location is that of `Signature::exact_location`.
#[derive(Default)]
pub(crate) struct ByLocation {
    located: BTreeMap<String, BTreeSet<usize>>,
    others: BTreeSet<usize>,
}

impl ByLocation {
    /// Adds a position, or a further location of it.
    pub(crate) fn insert(&mut self, position: usize, location: Option<&str>) {
        match location {
            Some(location) => self.located.entry(location.to_owned()).or_default(),
            None => &mut self.others,
        }
        .insert(position);
    }

    /// The positions that a failure with this location may match, in ascending order.
    pub(crate) fn candidates(&self, location: Option<&str>) -> BTreeSet<usize> {
        let located = match location {
            Some(location) => Vec::from_iter(self.located.get(location)),
            None => self.located.values().collect(),
        };
        located.into_iter().flatten().chain(&self.others).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use runner::failure::Signature;

    use super::*;

    #[test]
    fn only_crashes_at_other_exact_locations_are_left_out() {
        let crash = |location| {
            Signature::example(&format!("check = 'crash', function = '', location = '{location}'"))
        };
        let mut all = Vec::from(["src/a.rs", "src/b.rs", "{any}/a.rs", ".../a.rs"].map(crash));
        all.push(Signature::any_of_check("crash"));
        let mut index = ByLocation::default();
        (0..).zip(&all).for_each(|(position, it)| index.insert(position, it.exact_location()));
        assert_eq!(index.candidates(all[0].exact_location()), [0, 2, 3, 4].into());
        assert_eq!(index.candidates(all[3].exact_location()), (0..5).collect());
    }
}
