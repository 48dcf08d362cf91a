//! Measures the resources of a check.

use crate::Budget;
use crate::model::UnsuitableOperation;

/// The reason why a check ends early.
#[derive(Debug)]
pub(super) enum Stop {
    /// The history has an operation that the model does not support.
    Unsuitable(UnsuitableOperation),
    /// A budget is exhausted.
    Spent(String),
}

/// Number of steps between two checks of the budget.
const STEPS_PER_QUESTION: u32 = 4096;

/// Charges a check to its budget.
pub(super) struct Meter<'a> {
    budget: &'a dyn Budget,
    steps: u32,
    /// Memory in use that callers of [`Meter::step`] do not report.
    held: usize,
}

impl<'a> Meter<'a> {
    pub(super) fn new(budget: &'a dyn Budget) -> Self {
        Self { budget, steps: 0, held: 0 }
    }

    /// Records memory that stays in use.
    pub(super) fn record_memory(&mut self, bytes: usize) -> Result<(), Stop> {
        self.held = bytes;
        self.check_budget(0)
    }

    /// Counts a step. `bytes` is additional memory in use.
    pub(super) fn step(&mut self, bytes: impl FnOnce() -> usize) -> Result<(), Stop> {
        self.steps += 1;
        if self.steps < STEPS_PER_QUESTION {
            return Ok(());
        }
        self.steps = 0;
        self.check_budget(bytes())
    }

    /// Checks the budget at once.
    pub(super) fn check_budget(&self, bytes: usize) -> Result<(), Stop> {
        self.budget.exhausted(self.held + bytes).map_or(Ok(()), |spent| Err(Stop::Spent(spent)))
    }
}
