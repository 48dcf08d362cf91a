//! The checkers for isolation levels: one row for each level of each model.

use history::{Operation, Value};

use super::judge::check_list_append;
use super::judge_registers::check_rw_register;
use super::level::Level;
use crate::model::{Initial, UnsuitableOperation};
use crate::{AnomalyFilter, Budget, Check, CheckOptions, CheckerInfo};

/// Number of levels.
const LEVELS: usize = Level::ALL.len();

/// Checks list-append transactions at the `LEVEL`th isolation level, counted from the strongest.
fn list_append<const LEVEL: usize>(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let level = Level::ALL[LEVELS - 1 - LEVEL];
    check_list_append(operations, level, options.witness, &AnomalyFilter::default(), budget)
}

/// Checks register transactions at the `LEVEL`th isolation level, counted from the strongest.
fn rw_register<const LEVEL: usize>(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let level = Level::ALL[LEVELS - 1 - LEVEL];
    check_rw_register(operations, level, &initial(options), &AnomalyFilter::default(), budget)
}

fn initial(options: &CheckOptions) -> Initial {
    options.initial.clone().unwrap_or(Initial::Value(Value::Null))
}

/// Judges a level of a model of transactions.
pub(super) fn check_level(
    model: &str,
    level: Level,
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let filter = AnomalyFilter::default();
    if model == "list-append" {
        check_list_append(operations, level, options.witness, &filter, budget)
    } else {
        check_rw_register(operations, level, &initial(options), &filter, budget)
    }
}

/// Judges a level, but leaves out some kinds of anomalies. None if the checker is for something
/// else.
pub(crate) fn check_filtered(
    checker: &CheckerInfo,
    filter: &AnomalyFilter,
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Option<Result<Check, UnsuitableOperation>> {
    let level = *Level::ALL.iter().find(|level| level.name() == checker.property)?;
    match checker.models {
        ["list-append"] => {
            Some(check_list_append(operations, level, options.witness, filter, budget))
        }
        ["rw-register"] => {
            Some(check_rw_register(operations, level, &initial(options), filter, budget))
        }
        _ => None,
    }
}

macro_rules! rows {
    ($check:ident, $model:literal: $($number:literal)*) => {
        [$(CheckerInfo {
            models: &[$model],
            property: Level::ALL[LEVELS - 1 - $number].name(),
            about: Level::ALL[LEVELS - 1 - $number].about(),
            check: $check::<$number>,
        }),*]
    };
}

/// All levels of both models, the strongest first.
const ROWS: [[CheckerInfo; LEVELS]; 2] = [
    rows!(list_append, "list-append":
        0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24),
    rows!(rw_register, "rw-register":
        0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24),
];

/// Checkers of isolation levels. The strongest level of each model comes first, and is its default.
pub const CHECKERS: &[CheckerInfo] = ROWS.as_flattened();
