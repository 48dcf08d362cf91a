//! Selects the histories to judge.

use serde::{Deserialize, Serialize};
use synthetic::{SYNTHETIC, SyntheticModel};
use workloads::checker::checker;

use super::options::CheckerBenchArgs;

const HUGE: usize = 10_000_000;
const CONCURRENCIES: [usize; 3] = [10, 5, 100];
const CRASH_RATES: [f64; 3] = [0.01, 0.0, 0.05];
const KEYS: [usize; 2] = [100, 1];
/// Largest history for cases that vary another parameter than the size.
const VARIED_SIZE: usize = 100_000;

/// A property of a model, with the violation to plant for it.
struct FurtherProperty {
    model: &'static str,
    property: &'static str,
    violation: &'static str,
}

/// Properties that are judged in addition to the one that the histories of a model are generated
/// for.
const FURTHER: [FurtherProperty; 2] = [
    FurtherProperty { model: "set-full", property: "set-full", violation: "lost-element" },
    FurtherProperty { model: "total-queue", property: "total-queue", violation: "lost-element" },
];

/// A history, and the check to run on it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Case {
    pub(super) model: String,
    pub(super) property: String,
    /// The planted violation; none in a valid history.
    pub(super) violation: Option<String>,
    pub(super) operations: usize,
    pub(super) concurrency: usize,
    pub(super) crash_rate: f64,
    pub(super) keys: usize,
    pub(super) seed: u64,
}

/// Whether two cases differ only in size, so that the growth can be computed over them.
pub(super) fn same_series(one: &Case, other: &Case) -> bool {
    Case { operations: 0, ..one.clone() } == Case { operations: 0, ..other.clone() }
}

/// All cases in the order of their execution, and the names of missing checkers.
pub(super) fn grid(args: &CheckerBenchArgs, seed: u64) -> (Vec<Case>, Vec<String>) {
    let mut sizes = args.sizes.clone();
    if args.huge && !sizes.contains(&HUGE) {
        sizes.push(HUGE);
    }
    sizes.sort_unstable();
    sizes.dedup();
    let mut cases = Vec::new();
    let mut missing = Vec::new();
    let wanted = |model: &&SyntheticModel| {
        args.models.is_empty() || args.models.iter().any(|name| name == model.model)
    };
    for model in SYNTHETIC.iter().filter(wanted) {
        let first = model.violations.first().map_or("", |violation| violation.name);
        let further = FURTHER.iter().filter(|further| further.model == model.model);
        let properties = std::iter::once((model.property, first))
            .chain(further.map(|further| (further.property, further.violation)));
        for (property, violation) in properties {
            if checker(model.model, Some(property)).is_none() {
                missing.push(format!("{} {property}", model.model));
                continue;
            }
            for planted in [None, Some(violation.to_owned())] {
                let base = Case {
                    model: model.model.to_owned(),
                    property: property.to_owned(),
                    violation: planted,
                    operations: 0,
                    concurrency: CONCURRENCIES[0],
                    crash_rate: CRASH_RATES[0],
                    keys: KEYS[0],
                    seed,
                };
                cases.extend(if args.full { all(&base, &sizes) } else { star(&base, &sizes) });
            }
        }
    }
    (cases, missing)
}

/// The cases for all combinations of the parameters.
fn all(base: &Case, sizes: &[usize]) -> Vec<Case> {
    let mut cases = Vec::new();
    for concurrency in CONCURRENCIES {
        for crash_rate in CRASH_RATES {
            for keys in KEYS {
                let sized = |&operations: &usize| Case {
                    operations,
                    concurrency,
                    crash_rate,
                    keys,
                    ..base.clone()
                };
                cases.extend(sizes.iter().map(sized));
            }
        }
    }
    cases
}

/// Every size, and variations of one other parameter at a time.
fn star(base: &Case, sizes: &[usize]) -> Vec<Case> {
    let mut cases: Vec<Case> =
        sizes.iter().map(|&operations| Case { operations, ..base.clone() }).collect();
    let largest = sizes.iter().copied().filter(|&size| size <= VARIED_SIZE).max();
    let operations = largest.or(sizes.first().copied()).unwrap_or(VARIED_SIZE);
    let varied = || Case { operations, ..base.clone() };
    cases.extend(CONCURRENCIES[1..].iter().map(|&concurrency| Case { concurrency, ..varied() }));
    cases.extend(CRASH_RATES[1..].iter().map(|&crash_rate| Case { crash_rate, ..varied() }));
    cases.extend(KEYS[1..].iter().map(|&keys| Case { keys, ..varied() }));
    cases
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn args(full: bool) -> CheckerBenchArgs {
        CheckerBenchArgs {
            models: vec!["counter".to_owned(), "total-queue".to_owned()],
            sizes: vec![1000, 100],
            huge: false,
            full,
            case_time_limit: Duration::from_secs(1),
            case_memory_limit: 1 << 30,
            case: None,
            seed: 1,
            json: false,
        }
    }

    #[test]
    fn each_checker_meets_valid_and_invalid_histories_of_each_size() {
        let (cases, missing) = grid(&args(false), 1);
        assert!(missing.is_empty(), "{missing:?}");
        for property in ["counter-bounds", "exactly-once", "total-queue"] {
            for size in [100, 1000] {
                let matching = |case: &&Case| case.property == property && case.operations == size;
                assert!(cases.iter().filter(matching).any(|case| case.violation.is_none()));
                assert!(cases.iter().filter(matching).any(|case| case.violation.is_some()));
            }
        }
    }

    #[test]
    fn the_full_grid_has_all_combinations() {
        let (cases, _) = grid(&args(true), 1);
        assert_eq!(cases.len(), 3 * 2 * 2 * 3 * 3 * 2);
        let one = &cases[0];
        assert_eq!(cases.iter().filter(|case| same_series(case, one)).count(), 2);
    }
}
