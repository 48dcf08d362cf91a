//! Judges queues, stacks and the like: all operations that still matter, again and again.
//!
//! ```text
//! events ──> kept ── now and then ──> the exact check ──> violations
//!             └────── an element that was put in and taken out before any open operation began,
//!                     is forgotten: without it, all other results stay as right as they were
//! ```
//!
//! Forgetting raises no violation, but it may hide one, so that the stream is not known to be valid:
//! where a forgotten operation told something about an element that stays, or may have been the
//! work of a removal of unknown outcome.

use history::{Operation, Outcome, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::Violation;
use crate::linearizable::StepBudget;
use crate::model::{is_insertion, is_peek};
use crate::order::acknowledged_at;
use crate::{Check, CheckOptions, CheckerInfo, Verdict};

/// The models that are checked online as collections.
const MODELS: &[&str] = &[
    "queue",
    "fifo-queue",
    "unordered-queue",
    "bag",
    "stack",
    "priority-queue",
    "max-priority-queue",
];
/// Maximum number of operations that are kept. Beyond that, nothing is checked any more.
const KEPT_MAX: usize = 1 << 18;
/// Minimum number of new operations after which a check starts by itself, without a `probe`.
const BATCH: usize = 1 << 15;
/// Maximum number of times that a check polls its budget; a check of unique values polls it less often.
const QUESTIONS_MAX: u64 = 2_000;

/// Judges collections, by key.
pub(super) struct Collections {
    checker: &'static CheckerInfo,
    options: CheckOptions,
    /// Completed operations that did not fail.
    kept: Vec<Operation>,
    open: FxHashMap<u64, Operation>,
    /// Keys with a violation, which are not judged any more.
    ended: FxHashSet<Option<Value>>,
    obstacle: Option<String>,
    /// The reason why forgetting may have hidden a violation.
    doubt: Option<&'static str>,
    /// The number of kept operations at which a check starts by itself.
    due: usize,
    /// Whether a completion came since the last check.
    is_new: bool,
}

impl Collections {
    /// None if the model is no collection.
    pub(super) fn new(
        model: &str,
        checker: &'static CheckerInfo,
        options: &CheckOptions,
    ) -> Option<Self> {
        MODELS.contains(&model).then(|| Self {
            checker,
            options: options.clone(),
            kept: Vec::new(),
            open: FxHashMap::default(),
            ended: FxHashSet::default(),
            obstacle: None,
            doubt: None,
            due: BATCH,
            is_new: false,
        })
    }

    /// An operation begins.
    pub(super) fn invoke(&mut self, operation: &Operation) {
        if self.obstacle.is_none() && !self.ended.contains(&operation.key) {
            self.open.insert(operation.process, operation.clone());
        }
    }

    /// An operation ends. Returns the violations that were found meanwhile.
    pub(super) fn complete(&mut self, operation: Operation) -> Vec<Violation> {
        if self.open.remove(&operation.process).is_none() {
            return Vec::new();
        }
        self.is_new = true;
        if operation.outcome != Outcome::Fail {
            self.kept.push(operation);
        }
        if self.kept.len() >= self.due { self.check_now() } else { Vec::new() }
    }

    /// Judges the operations that still matter. Returns the violations.
    pub(super) fn check_now(&mut self) -> Vec<Violation> {
        if !std::mem::take(&mut self.is_new) || self.obstacle.is_some() {
            return Vec::new();
        }
        let mut operations: Vec<Operation> =
            self.kept.iter().chain(self.open.values()).cloned().collect();
        operations.sort_by_cached_key(|operation| operation.invoke_index);
        let check =
            (self.checker.check)(&operations, &self.options, &StepBudget::new(QUESTIONS_MAX));
        let found = match check {
            Err(error) => {
                self.give_up(error.to_string());
                return Vec::new();
            }
            Ok(Check { verdict: Verdict::Unknown, reason, .. }) => {
                self.give_up(reason.unwrap_or_default());
                return Vec::new();
            }
            Ok(Check { verdict: Verdict::Valid, .. }) => Vec::new(),
            Ok(check) => check.counterexamples,
        };
        let found: Vec<Violation> = found
            .into_iter()
            .map(|counterexample| Violation::of_counterexample(counterexample, &operations))
            .collect();
        for violation in &found {
            self.ended.insert(violation.key.clone());
        }
        let ended = &self.ended;
        self.kept.retain(|operation| !ended.contains(&operation.key));
        self.open.retain(|_, operation| !ended.contains(&operation.key));
        // A check shows only some of its counterexamples; the others are left for the next one.
        if found.is_empty() {
            self.forget();
        } else {
            self.is_new = true;
        }
        self.due = self.kept.len() + BATCH;
        if self.kept.len() > KEPT_MAX {
            self.give_up(format!("more than {KEPT_MAX} operations may still matter"));
        }
        found
    }

    /// Number of stored operations.
    pub(super) fn stored_count(&self) -> usize {
        self.kept.len() + self.open.len()
    }

    /// The reasons why something is not decided.
    pub(super) fn undecided_reasons(&self) -> Vec<String> {
        let doubt = self.doubt.map(|why| format!("elements that are gone were forgotten, {why}"));
        self.obstacle.iter().cloned().chain(doubt).collect()
    }

    fn give_up(&mut self, why: String) {
        self.obstacle = Some(why);
        self.kept = Vec::new();
        self.open = FxHashMap::default();
    }

    /// Forgets observations, and elements that are gone, if all that overlaps them was judged with
    /// its result.
    fn forget(&mut self) {
        let began = |operation: &Operation| operation.invoke_index;
        let oldest = self.open.values().map(began).min().unwrap_or(u64::MAX);
        let recent = self.kept.iter().filter(|kept| kept.complete_index >= Some(oldest));
        let horizon = recent.map(began).fold(oldest, u64::min);
        let is_over = |kept: &Operation| kept.complete_index.is_some_and(|end| end < horizon);
        // For each element: how often it was put in and taken out, and whether all that is over.
        let mut elements: FxHashMap<(&Option<Value>, &Value), (u32, u32, bool)> =
            FxHashMap::default();
        for operation in self.kept.iter().chain(self.open.values()) {
            if is_peek(&operation.f) && !is_over(operation) {
                elements.entry((&operation.key, &operation.result)).or_insert((0, 0, true)).2 =
                    false;
            }
            let Some((value, is_inserted)) = element(operation) else { continue };
            let (inserted, removed, are_over) =
                elements.entry((&operation.key, value)).or_insert((0, 0, true));
            *inserted += u32::from(is_inserted);
            *removed += u32::from(!is_inserted);
            *are_over &= is_over(operation);
        }
        let is_kept: Vec<bool> = self
            .kept
            .iter()
            .map(|operation| match element(operation) {
                Some((value, _)) => elements[&(&operation.key, value)] != (1, 1, true),
                None => operation.outcome == Outcome::Info || !is_over(operation),
            })
            .collect();
        let has_repeats = elements.values().any(|&(inserted, ..)| inserted > 1);
        if self.doubt.is_none() && is_kept.contains(&false) {
            self.doubt = self.loss(&is_kept, has_repeats);
        }
        let mut is_kept = is_kept.into_iter();
        self.kept.retain(|_| is_kept.next().unwrap_or(true));
    }

    /// The reason why forgetting the operations that are not kept may hide a violation.
    fn loss(&self, is_kept: &[bool], has_repeats: bool) -> Option<&'static str> {
        let is_blind = |operation: &Operation| {
            operation.outcome == Outcome::Info
                && !is_insertion(&operation.f)
                && !is_peek(&operation.f)
        };
        if self.kept.iter().any(is_blind) {
            return Some("although removals of unknown outcome could have taken them");
        }
        if has_repeats {
            return Some("although some elements come more than once");
        }
        let marked = || self.kept.iter().zip(is_kept);
        if marked().any(|(operation, is_kept)| !is_kept && is_peek(&operation.f)) {
            return Some("with the peeks, which show the order of the others");
        }
        if self.checker.models != ["stack"] {
            return None;
        }
        // In a stack, an element that is gone limits the places of the operations that overlap its
        // own.
        let mut spans: Vec<(u64, u64, bool)> = marked()
            .chain(self.open.values().map(|open| (open, &true)))
            .map(|(operation, &is_kept)| {
                let end = acknowledged_at(operation).unwrap_or(u64::MAX);
                (operation.invoke_index, end, is_kept)
            })
            .collect();
        spans.sort_unstable();
        // The latest end of a forgotten operation, and of a kept one.
        let mut ends = [0, 0];
        for (began, end, is_kept) in spans {
            if began < ends[usize::from(!is_kept)] {
                return Some("although they limit the order of the others in the stack");
            }
            ends[usize::from(is_kept)] = end.max(ends[usize::from(is_kept)]);
        }
        None
    }
}

/// The element that an operation puts in or takes out, and whether it puts it in. None for
/// observations, and for removals without a known result.
fn element(operation: &Operation) -> Option<(&Value, bool)> {
    if is_insertion(&operation.f) {
        return Some((&operation.invoked, true));
    }
    let is_removal = operation.outcome == Outcome::Ok && !is_peek(&operation.f);
    (is_removal && !operation.result.is_null()).then_some((&operation.result, false))
}
