//! The table of workloads, and the workloads and checkers that a program adds to the built-in ones.
//! ARCHITECTURE.md has the steps for a new built-in one.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use checker::{CHECKERS, CheckerInfo};

use history::effect::Effects;

use crate::workload::{self, Workload};

/// All built-in workloads, by name.
pub const WORKLOADS: &[&Workload] = &[
    &workload::REGISTER,
    &workload::CAS_REGISTER,
    &workload::MULTI_REGISTER,
    &workload::KV,
    &workload::KV_APPEND,
    &workload::MIXED_SIZES,
    &workload::HOT_KEY,
    &workload::SET,
    &workload::SET_FULL,
    &workload::APPEND,
    &workload::WR,
    &workload::LONG_FORK,
    &workload::BANK,
    &workload::COUNTER,
    &workload::QUEUE,
    &workload::LOG,
    &workload::LOCK,
    &workload::LOCK_SET,
    &workload::LEASE,
    &workload::UNIQUE_IDS,
    &workload::WATCH,
    &workload::MONOTONIC,
    &workload::SEQUENTIAL,
    &workload::SESSION,
    &workload::REVISIONS,
];

static ADDED: OnceLock<(Vec<Workload>, Vec<CheckerInfo>)> = OnceLock::new();

/// Adds workloads and checkers for the rest of this process. Only the first call has an effect, and
/// a built-in name takes precedence.
pub fn extend(workloads: Vec<Workload>, checkers: Vec<CheckerInfo>) {
    ADDED.get_or_init(|| (workloads, checkers));
}

static DECLARED: OnceLock<BTreeMap<&'static str, Effects>> = OnceLock::new();

/// Declares the effects of added workloads, by their names. Only the first call counts.
pub fn declare_effects(effects: BTreeMap<&'static str, Effects>) {
    DECLARED.get_or_init(|| effects);
}

/// The effects of a built-in or added workload.
pub fn effects(workload: &str) -> &'static Effects {
    DECLARED.get().and_then(|declared| declared.get(workload)).unwrap_or(Effects::FAMILIAR)
}

/// The built-in workloads, and the added ones.
pub fn all_workloads() -> impl Iterator<Item = &'static Workload> {
    WORKLOADS.iter().copied().chain(ADDED.get().into_iter().flat_map(|(workloads, _)| workloads))
}

/// The built-in checkers, and the added ones.
pub fn checkers() -> impl Iterator<Item = &'static CheckerInfo> {
    CHECKERS.iter().chain(ADDED.get().into_iter().flat_map(|(_, checkers)| checkers))
}

/// Finds a workload by its name.
pub fn workload(name: &str) -> Option<&'static Workload> {
    all_workloads().find(|workload| workload.name == name)
}

/// Finds the checker of a property of a model, or that of its first property.
pub fn checker(model: &str, property: Option<&str>) -> Option<&'static CheckerInfo> {
    let fits = |info: &&CheckerInfo| {
        info.models.contains(&model) && property.is_none_or(|property| info.property == property)
    };
    checker::checker(model, property).or_else(|| checkers().find(fits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workloads_are_found_by_unique_names_and_expect_what_can_be_judged() {
        for (number, listed) in WORKLOADS.iter().enumerate() {
            assert!(WORKLOADS[..number].iter().all(|other| other.name != listed.name));
            assert_eq!(workload(listed.name).unwrap().about, listed.about);
            for expectations in [listed.expectations, listed.local_expectations] {
                assert!(!expectations.is_empty(), "{}", listed.name);
            }
            for expected in listed.expectations.iter().chain(listed.local_expectations) {
                let found = checker(expected.model, Some(expected.property));
                assert!(found.is_some(), "{}: {expected:?}", listed.name);
            }
        }
        assert!(workload("unheard-of").is_none());
    }
}
