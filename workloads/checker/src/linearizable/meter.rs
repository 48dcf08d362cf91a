//! Measures the resources of a check.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::Budget;

/// A budget without limits.
#[derive(Debug, Clone, Copy)]
pub struct Unlimited;

impl Budget for Unlimited {
    fn exhausted(&self, _bytes: usize) -> Option<String> {
        None
    }
}

/// A budget with a limited number of queries, for tests.
///
/// Checkers query their budget about once in a thousand steps.
#[derive(Debug)]
pub struct StepBudget {
    questions: AtomicU64,
    limit: u64,
}

impl StepBudget {
    /// A budget that is exhausted after `limit` queries.
    pub fn new(limit: u64) -> Self {
        Self { questions: AtomicU64::new(0), limit }
    }
}

impl Budget for StepBudget {
    fn exhausted(&self, _bytes: usize) -> Option<String> {
        let asked = self.questions.fetch_add(1, Ordering::Relaxed);
        (asked >= self.limit).then(|| format!("budget of {} queries to the model", self.limit))
    }
}

/// Number of steps between two queries of the budget.
const STEPS_PER_QUESTION: u64 = 1024;

/// Charges a check to its budget, and optionally to a smaller one for a single attempt.
pub(crate) struct Meter<'a> {
    budget: &'a dyn Budget,
    steps: u64,
    allowance: u64,
    reached: u64,
}

impl<'a> Meter<'a> {
    /// A meter for the whole budget.
    pub(crate) fn new(budget: &'a dyn Budget) -> Self {
        Self { budget, steps: 0, allowance: u64::MAX, reached: 0 }
    }

    /// A meter for at most `steps` steps of the same budget.
    pub(crate) fn with_step_limit(&self, steps: u64) -> Meter<'a> {
        Meter { budget: self.budget, steps: 0, allowance: steps, reached: 0 }
    }

    /// The latest moment up to which some order explains the history; 0 if that was not tracked.
    pub(super) fn explained_until(&self) -> u64 {
        self.reached
    }

    /// Records that some order explains the history up to `moment`.
    pub(super) fn record_explained_until(&mut self, moment: u64) {
        self.reached = self.reached.max(moment);
    }

    /// Number of steps so far.
    pub(super) fn steps_spent(&self) -> u64 {
        self.steps
    }

    /// Counts a step. The error names the exhausted budget. `bytes` is the memory in use.
    pub(crate) fn step(&mut self, bytes: impl FnOnce() -> usize) -> Result<(), String> {
        self.steps += 1;
        if self.steps > self.allowance {
            return Err(format!("allowance of {} steps", self.allowance));
        }
        if self.steps.is_multiple_of(STEPS_PER_QUESTION)
            && let Some(spent) = self.budget.exhausted(bytes())
        {
            return Err(spent);
        }
        Ok(())
    }

    /// Queries the budget at once, before work that is not counted in steps.
    pub(crate) fn check_budget(&self, bytes: usize) -> Result<(), String> {
        self.budget.exhausted(bytes).map_or(Ok(()), Err)
    }
}
