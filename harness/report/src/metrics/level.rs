//! Whether service is back at its level from before the first fault, and stays there.
//!
//! The level is the share of the sent operations that are served: of all operations, of each function and
//! of each node. A cumulative sum (Page, "Continuous Inspection Schemes", 1954) finds the dips below it:
//!
//! ```text
//! served   ✓ ✓ ✕ ✓ ✓ ✓ ✕ ✕ ✕ ✓ ✕ ✕ ✕ ✕ ✕ ✕ ✕ ✕ ✕ ✓ ✓ ✓ ✓ ✓ ✓ ✓ ✓ ✓ ✓ ✓
//!              chance  ├───────── dip ─────────┤ ├─ confirmation ──┤
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::due::without_numbers;
use super::{Outcome, ScheduledOperation};
use crate::words;

/// The fraction of the fault-free success rate that still counts as the same level of service.
const TOLERANCE: f64 = 0.95;
/// The number of standard deviations by which the fault-free success rate may have been high by chance.
const LUCK: f64 = 3.0;
/// A drop in the success rate needs this many more failures than the usual level allows. Its end is confirmed once this
/// many failures fewer have occurred than during the drop.
const FAILURES_MIN: f64 = 10.0;
/// By chance alone, a healthy system shows a drop in its success rate about once in e to this power operations.
const CHANCE_EXPONENT: f64 = 12.0;
/// Longest error in a sentence, in characters.
const ERROR_MAX: usize = 200;

/// A group of operations with a success rate of its own. `None` stands for all functions, or for all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Series<'a> {
    node: Option<&'a str>,
    f: Option<&'a str>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Share {
    served: u64,
    sent: u64,
}

impl Share {
    fn of(attempts: &[&ScheduledOperation<'_>]) -> Share {
        let served = attempts.iter().filter(|it| it.outcome.is_served()).count();
        Share { served: served as u64, sent: attempts.len() as u64 }
    }

    fn ratio(self) -> f64 {
        self.served as f64 / self.sent.max(1) as f64
    }

    /// The lowest success rate that still counts as the same level. Uses Wilson's score interval.
    fn floor(self) -> f64 {
        let (share, count) = (self.ratio(), self.sent.max(1) as f64);
        let pull = LUCK * LUCK / count;
        let spread = (pull * share * (1.0 - share) + pull * pull / 4.0).sqrt();
        TOLERANCE * (share + pull / 2.0 - spread) / (1.0 + pull)
    }
}

/// A success rate that is still below its fault-free level at the end of the operations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortfall {
    /// The last error.
    pub error: Option<String>,
    /// The sentence for a summary.
    pub sentence: String,
}

/// The drops in the success rate of one series after a heal.
pub(super) struct SuccessRateDrops {
    /// The total duration of the drops.
    pub(super) time: u64,
    /// The time by which the last drop had ended, or the shortfall if it never did.
    pub(super) ended: Result<u64, Shortfall>,
}

/// The success rates ("levels") of the healthy system.
pub(super) struct Levels<'a> {
    shares: BTreeMap<Series<'a>, Share>,
    /// The functions that every node serves. Of any other function only the leader's operations count.
    everywhere: BTreeSet<&'a str>,
    /// Errors that a single function got, even from the healthy system. Such an error may be a correct
    /// "no" that its client does not mark, and whose share follows the data.
    usual_errors: BTreeSet<String>,
}

impl<'a> Levels<'a> {
    /// `healthy` are the operations before the first fault.
    pub(super) fn new(
        healthy: &[&ScheduledOperation<'a>],
        all: &[ScheduledOperation<'a>],
    ) -> Levels<'a> {
        let mut asked: BTreeMap<&str, BTreeMap<Option<&str>, bool>> = BTreeMap::new();
        for operation in healthy.iter().filter(|it| it.outcome != Outcome::Dropped) {
            let nodes = asked.entry(operation.f).or_default();
            *nodes.entry(operation.node).or_default() |= operation.outcome.is_served();
        }
        asked.retain(|_, nodes| nodes.len() > 1 && nodes.values().all(|is_served| *is_served));
        let mut levels = Levels {
            shares: BTreeMap::new(),
            everywhere: asked.into_keys().collect(),
            usual_errors: usual_errors(healthy, all),
        };
        let series = levels.series(healthy.iter().copied());
        levels.shares = series.iter().map(|(series, all)| (*series, Share::of(all))).collect();
        levels
    }

    /// The drops in the success rate after a heal. Once service has stayed at its level for `horizon`, a later drop has
    /// another cause, unless it never ends.
    pub(super) fn success_rate_drops<'s>(
        &self,
        heal: u64,
        operations: impl Iterator<Item = &'s ScheduledOperation<'a>>,
        horizon: u64,
    ) -> Vec<SuccessRateDrops>
    where
        'a: 's,
    {
        // The first failure of a client may come from a connection that the fault broke.
        let mut clients = BTreeSet::new();
        let operations =
            operations.filter(|it| !clients.insert(it.client) || it.outcome.is_served());
        let of_series = |(series, attempts): (Series<'_>, Vec<&ScheduledOperation<'_>>)| {
            let level = *self.shares.get(&series)?;
            // The time before the first success is the subject of other conditions.
            let attempts = &attempts[attempts.iter().position(|it| it.outcome.is_served())?..];
            let mut all = SuccessRateDrops { time: 0, ended: Ok(heal) };
            for dip in dips(attempts, level) {
                let (during, after) = (&attempts[dip.clone()], &attempts[dip.end..]);
                let (first, last) = (during[0], during[during.len() - 1]);
                let is_over = confirms_end(during, after);
                if is_over
                    && all.ended.as_ref().is_ok_and(|end| first.sent > end.saturating_add(horizon))
                {
                    continue;
                }
                all.time += last.sent - first.sent;
                all.ended = match after.first().filter(|_| is_over) {
                    Some(success) => Ok(success.end),
                    None => Err(shortfall(series, level, &attempts[dip.start..], last)),
                };
            }
            Some(all)
        };
        self.series(operations).into_iter().filter_map(of_series).collect()
    }

    /// The attempts of each series, in the order in which they were sent.
    fn series<'s>(
        &self,
        operations: impl Iterator<Item = &'s ScheduledOperation<'a>>,
    ) -> BTreeMap<Series<'a>, Vec<&'s ScheduledOperation<'a>>> {
        let counts = |it: &&ScheduledOperation<'_>| match it.outcome {
            Outcome::Dropped => false,
            Outcome::Failed => !self.usual_errors.contains(&pattern(it)),
            Outcome::Ok | Outcome::Refused | Outcome::Unknown => true,
        };
        let mut attempts = Vec::from_iter(operations.filter(counts));
        attempts.sort_by_key(|it| it.sent);
        let leaders = leaders(&attempts);
        let mut all: BTreeMap<Series<'a>, Vec<&ScheduledOperation<'a>>> = BTreeMap::new();
        for attempt in attempts {
            let is_everywhere = self.everywhere.contains(attempt.f);
            if !is_everywhere && leaders.get(attempt.f).is_some_and(|node| *node != attempt.node) {
                continue;
            }
            let own_node = attempt.node.filter(|_| is_everywhere).map(Some);
            for node in [None].into_iter().chain(own_node) {
                for f in [None, Some(attempt.f)] {
                    all.entry(Series { node, f }).or_default().push(attempt);
                }
            }
        }
        all
    }
}

fn pattern(operation: &ScheduledOperation<'_>) -> String {
    without_numbers(operation.error.unwrap_or_default())
}

fn usual_errors(
    healthy: &[&ScheduledOperation<'_>],
    all: &[ScheduledOperation<'_>],
) -> BTreeSet<String> {
    let failed = healthy.iter().filter(|it| it.outcome == Outcome::Failed);
    let mut owners = BTreeMap::from_iter(failed.map(|it| (pattern(it), it.f)));
    for operation in
        all.iter().filter(|it| matches!(it.outcome, Outcome::Failed | Outcome::Unknown))
    {
        let error = pattern(operation);
        if owners.get(&error).is_some_and(|f| *f != operation.f) {
            owners.remove(&error);
        }
    }
    owners.into_keys().collect()
}

/// For each function, the node that served it last.
fn leaders<'a>(attempts: &[&ScheduledOperation<'a>]) -> BTreeMap<&'a str, Option<&'a str>> {
    attempts.iter().filter(|it| it.outcome.is_served()).map(|it| (it.f, it.node)).collect()
}

/// The positions of each drop in the success rate, from its first failure to the failure at which most service was
/// missing.
fn dips(attempts: &[&ScheduledOperation<'_>], level: Share) -> Vec<Range<usize>> {
    let (usual, floor) = (level.ratio(), level.floor());
    if level.served == 0 {
        return Vec::new();
    }
    let alarm = FAILURES_MIN + CHANCE_EXPONENT * usual * (1.0 - usual) / (2.0 * (usual - floor));
    let mut dips = Vec::new();
    let (mut missing, mut peak, mut current) = (0.0, 0.0, 0..0);
    for (position, attempt) in attempts.iter().enumerate() {
        missing += floor - f64::from(u8::from(attempt.outcome.is_served()));
        if missing > peak {
            (peak, current.end) = (missing, position + 1);
        }
        if missing <= 0.0 {
            dips.extend((peak > alarm).then_some(current));
            (missing, peak, current) = (0.0, 0.0, position + 1..position + 1);
        }
    }
    dips.extend((peak > alarm).then_some(current));
    dips
}

/// Whether the operations after a drop in the success rate are served much better than those during it.
fn confirms_end(during: &[&ScheduledOperation<'_>], after: &[&ScheduledOperation<'_>]) -> bool {
    let (during, after) = (Share::of(during), Share::of(after));
    (after.ratio() - during.ratio()) * after.sent as f64 >= FAILURES_MIN
}

fn shortfall(
    Series { node, f }: Series<'_>,
    level: Share,
    since: &[&ScheduledOperation<'_>],
    failure: &ScheduledOperation<'_>,
) -> Shortfall {
    let now = Share::of(since);
    let error = failure.error.map(|error| words::shorten(error, ERROR_MAX));
    let sentence = format!(
        "service has not returned to its level: {} serves {} of {} since {}, and served {} before the \
         first fault{}",
        node.unwrap_or("the system"),
        words::format_percent(now.served, now.sent),
        f.map_or("the operations".to_owned(), |f| format!("`{f}`")),
        words::format_time(since[0].sent),
        words::format_percent(level.served, level.sent),
        error.as_ref().map(|error| format!(" (last error: {error})")).unwrap_or_default(),
    );
    Shortfall { error, sentence }
}
