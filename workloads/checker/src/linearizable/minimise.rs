//! Minimises a counterexample.
//!
//! A binary search first finds the shortest prefix in time that fails, since linearizability is
//! prefix-closed (Herlihy and Wing 1990). Then operations are removed in ever smaller chunks, as
//! long as the rest still fails (Zeller and Hildebrandt 2002). Operations that may depend on a
//! removed one are removed with it, so that no contradiction appears that the history does not
//! have.

use super::decide::decide;
use super::meter::Meter;
use crate::model::{Decision, Entry, Model, OPEN};

/// Maximum number of steps of one attempt at a smaller set. An attempt that needs more is abandoned.
const STEPS_PER_ATTEMPT: u64 = 100_000;

/// Maximum number of steps of all attempts, in addition to twice the steps of the decision.
const STEPS_MAX: u64 = 3_000_000;

/// Maximum number of attempts at a smaller set.
const ATTEMPTS_MAX: usize = 10_000;

/// Largest set that is tried again with the exact cas operations.
const EXACT_MAX: usize = 64;

/// A small subset of `entries` that no order explains, sorted by invocation.
///
/// `entries` as a whole must be impossible. If a budget is exhausted, the subset may be larger.
///
/// A crashed operation that depends on another one (a cas needs a value to replace) would add all
/// operations that may have written that value, and so on back to the start. The function therefore
/// first tries whether the history is impossible even if crashed operations depend on nothing,
/// which proves more.
pub(crate) fn minimise<M: Model>(
    model: &M,
    entries: &[Entry<M::Op>],
    meter: &Meter<'_>,
) -> Vec<Entry<M::Op>> {
    let known = model.conflict(entries).map(|known| -> Vec<Entry<M::Op>> {
        model.narrow(known.into_iter().map(|position| entries[position].clone()).collect())
    });
    let known = known.or_else(|| impossible_part(model, entries, meter));
    // A known conflict makes all other operations irrelevant.
    let mut entries = known
        .filter(|known| {
            let mut meter = meter.with_step_limit(STEPS_PER_ATTEMPT);
            decide(model, known, &mut meter) == Ok(Decision::Impossible)
        })
        .unwrap_or_else(|| entries.to_vec());
    entries.sort_by_cached_key(|entry| entry.invoked);
    let mut weakened = entries.clone();
    for entry in weakened.iter_mut().filter(|entry| entry.is_crashed()) {
        entry.op = model.weaken(&entry.op);
    }
    let pick = |entries: &[Entry<M::Op>], positions: Vec<usize>| -> Vec<Entry<M::Op>> {
        positions.into_iter().map(|position| entries[position].clone()).collect()
    };
    let mut exact = Minimiser::new(model, &entries, meter);
    exact.allowance = STEPS_PER_ATTEMPT.max(meter.steps_spent().saturating_mul(2));
    if weakened != entries && exact.impossible(&weakened) {
        let small = Minimiser::new(model, &weakened, meter).run();
        // A closed superset of an impossible closed set is impossible too.
        let whole = exact.complete(&small);
        if whole.len() <= EXACT_MAX {
            exact.allowance = STEPS_PER_ATTEMPT;
            let shrunk = exact.shrink(whole);
            if shrunk.len() <= small.len() {
                return pick(&entries, shrunk);
            }
        }
        return pick(&weakened, small);
    }
    let small = exact.run();
    pick(&entries, small)
}

/// A part that is impossible by itself, if the entries have parts. Operations on other parts of the
/// state cannot support it.
fn impossible_part<M: Model>(
    model: &M,
    entries: &[Entry<M::Op>],
    meter: &Meter<'_>,
) -> Option<Vec<Entry<M::Op>>> {
    let parts = model.parts(entries)?;
    let parts = parts.into_iter().map(|part| -> Vec<Entry<M::Op>> {
        part.into_iter().map(|position| entries[position].clone()).collect()
    });
    let mut left = meter.steps_spent().saturating_mul(2).saturating_add(STEPS_MAX);
    for part in parts {
        let mut attempt = meter.with_step_limit(left);
        let decision = decide(model, &part, &mut attempt);
        left = left.saturating_sub(attempt.steps_spent()).max(1);
        if decision == Ok(Decision::Impossible) {
            return Some(part);
        }
    }
    None
}

struct Minimiser<'a, 'b, M: Model> {
    model: &'a M,
    entries: &'a [Entry<M::Op>],
    support: Vec<Vec<usize>>,
    /// Scratch memory of `close`: entries with the current stamp are kept.
    kept: Vec<u64>,
    stamp: u64,
    attempts: usize,
    /// Maximum number of steps of one attempt; `left` has the remaining steps of all attempts.
    allowance: u64,
    left: u64,
    meter: &'a Meter<'b>,
}

impl<'a, 'b, M: Model> Minimiser<'a, 'b, M> {
    /// `entries` must be sorted by invocation.
    fn new(model: &'a M, entries: &'a [Entry<M::Op>], meter: &'a Meter<'b>) -> Self {
        let support = model.support(entries);
        Self {
            model,
            entries,
            support,
            kept: vec![0; entries.len()],
            stamp: 0,
            attempts: 0,
            allowance: STEPS_PER_ATTEMPT,
            left: meter.steps_spent().saturating_mul(2).saturating_add(STEPS_MAX),
            meter,
        }
    }

    /// Cuts the history, then shrinks it.
    fn run(&mut self) -> Vec<usize> {
        let before = |minimiser: &Self, moment: u64| -> Vec<usize> {
            (0..minimiser.entries.len())
                .filter(|&position| minimiser.entries[position].invoked < moment)
                .collect()
        };
        // The moment at which the search got stuck is the best start, and known without a further
        // search.
        let stuck = before(self, self.meter.explained_until());
        if let Some(window) = self.window(&stuck) {
            return self.shrink(window);
        }
        // A prefix is about as hard as the whole history, but only few are tried.
        self.allowance = STEPS_PER_ATTEMPT.max(self.meter.steps_spent().saturating_mul(2));
        let cut = self.cut();
        let early = before(self, cut);
        let start = self.window(&early).unwrap_or_else(|| {
            let early = self.close(early);
            if self.fails(&early) { early } else { (0..self.entries.len()).collect() }
        });
        self.allowance = STEPS_PER_ATTEMPT;
        self.shrink(start)
    }

    /// The last few entries of `early` that fail. The violation is mostly near the end, and small sets are decided
    /// quickly even if the whole is hard.
    fn window(&mut self, early: &[usize]) -> Option<Vec<usize>> {
        let mut size = 8;
        while size < early.len() {
            let last = self.close(early[early.len() - size..].to_vec());
            if self.fails(&last) {
                return Some(last);
            }
            size *= 2;
        }
        None
    }

    /// Adds all entries that an entry may depend on.
    fn complete(&mut self, subset: &[usize]) -> Vec<usize> {
        let mut wanted = vec![false; self.entries.len()];
        let mut pending = subset.to_vec();
        while let Some(position) = pending.pop() {
            if !std::mem::replace(&mut wanted[position], true) {
                pending.extend(&self.support[position]);
            }
        }
        (0..wanted.len()).filter(|&position| wanted[position]).collect()
    }

    /// The first completion at which the history so far fails.
    fn cut(&mut self) -> u64 {
        let mut completions: Vec<u64> = self
            .entries
            .iter()
            .filter(|entry| !entry.is_crashed())
            .map(|entry| entry.completed)
            .collect();
        completions.sort_unstable();
        // All prefixes in `..low` hold or are unknown, and `high` fails.
        let (mut low, mut high) = (0, completions.len().saturating_sub(1));
        while low < high {
            let middle = low + (high - low) / 2;
            let prefix = self.prefix(completions[middle]);
            if self.impossible(&prefix) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        completions.get(high).copied().unwrap_or(OPEN)
    }

    /// The entries as known at `moment`.
    fn prefix(&self, moment: u64) -> Vec<Entry<M::Op>> {
        self.entries
            .iter()
            .filter(|entry| entry.invoked < moment)
            .filter(|entry| entry.completed <= moment || !self.model.is_read_only(&entry.op))
            .cloned()
            .map(|mut entry| {
                if entry.completed > moment {
                    entry.completed = OPEN;
                }
                entry
            })
            .collect()
    }

    /// Removes entries that may depend on a missing one.
    fn close(&mut self, mut subset: Vec<usize>) -> Vec<usize> {
        self.stamp += 1;
        for &position in &subset {
            self.kept[position] = self.stamp;
        }
        loop {
            let before = subset.len();
            subset.retain(|&position| {
                let stays =
                    self.support[position].iter().all(|&source| self.kept[source] == self.stamp);
                if !stays {
                    self.kept[position] = 0;
                }
                stays
            });
            if subset.len() == before {
                return subset;
            }
        }
    }

    fn fails(&mut self, subset: &[usize]) -> bool {
        let entries: Vec<_> =
            subset.iter().map(|&position| self.entries[position].clone()).collect();
        self.impossible(&entries)
    }

    fn impossible(&mut self, entries: &[Entry<M::Op>]) -> bool {
        self.attempts += 1;
        if self.attempts > ATTEMPTS_MAX || self.left == 0 || self.meter.check_budget(0).is_err() {
            return false;
        }
        let mut meter = self.meter.with_step_limit(self.allowance.min(self.left));
        let decision = decide(self.model, entries, &mut meter);
        self.left -= meter.steps_spent().min(self.left);
        decision == Ok(Decision::Impossible)
    }

    /// Removes chunks, then single entries, until no more can be removed.
    fn shrink(&mut self, mut subset: Vec<usize>) -> Vec<usize> {
        let mut chunk = subset.len().div_ceil(2).max(1);
        loop {
            let mut start = 0;
            let mut shrunk = false;
            while start < subset.len() {
                let end = (start + chunk).min(subset.len());
                let rest: Vec<usize> =
                    subset[..start].iter().chain(&subset[end..]).copied().collect();
                let rest = self.close(rest);
                if !rest.is_empty() && self.fails(&rest) {
                    subset = rest;
                    shrunk = true;
                } else {
                    start = end;
                }
            }
            if chunk == 1 && !shrunk {
                return subset;
            }
            chunk = chunk.div_ceil(2).min(subset.len().max(1));
        }
    }
}
