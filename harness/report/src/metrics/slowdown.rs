//! Whether a system that serves its operations again has stayed far slower than before the first fault.

use std::collections::BTreeMap;

use workloads::checker::{Check, Verdict};

use super::{Measurement, ScheduledOperation, Shortfall, outages};
use crate::checklist::{self, BASELINE};
use crate::words;

/// An operation is slow if it takes this many times the usual time. The usual time comes from the first seconds of a
/// run, which may be twice as slow as the rest, so this catches a slowdown of 100 times.
const FACTOR: u64 = 50;
/// An operation faster than this never counts as slow: one delayed TCP acknowledgement takes 40 ms. In nanoseconds.
const SLOW_MIN: u64 = 50_000_000;
/// A node is slow if this many of its latest reads, or writes, were all slow.
const LATEST: usize = 5;
/// A node that has served nothing for this many nanoseconds is ignored: either it gets no requests, like an old leader,
/// or it fails them, which `level` notices.
const RECENT: u64 = 5_000_000_000;

/// The reads or the writes of one node.
type Series<'a> = (Option<&'a str>, bool);

/// The first node whose latest reads or writes after the `heal` were all slow.
pub(super) fn after_heal(
    operations: &[ScheduledOperation<'_>],
    first_fault: u64,
    heal: u64,
) -> Option<Shortfall> {
    // After a failover a node may have another role, so the slowest node sets the usual time.
    let mut usual = BTreeMap::<bool, u64>::new();
    for ((_, is_write), served) in served(operations, |it| it.end < first_fault) {
        let slowest = usual.entry(is_write).or_default();
        *slowest = median_time(&served).max(*slowest);
    }
    let end = operations.iter().map(|it| it.sent).max()?;
    served(operations, |it| it.sent >= heal).into_iter().find_map(|((node, is_write), served)| {
        let usual = *usual.get(&is_write)?;
        let latest = &served[served.len().saturating_sub(LATEST)..];
        let is_slow = latest.iter().all(|it| it.end - it.sent >= SLOW_MIN.max(usual * FACTOR));
        (is_slow && latest.last()?.sent + RECENT >= end).then(|| Shortfall {
            error: None,
            sentence: format!(
                "service has not returned to its speed: {} on {} take {}, and took {} before the \
                 first fault",
                if is_write { "writes" } else { "reads" },
                node.unwrap_or("the system"),
                words::duration(median_time(latest)),
                words::duration(usual),
            ),
        })
    })
}

impl Measurement<'_> {
    /// The check `baseline`: whether the run can tell that service came back as before. That needs reads
    /// and writes from before the first fault, unless the last ones were all served, and fast.
    pub(crate) fn baseline_check(&self) -> Check {
        let first_fault = outages::first_start(self.recording.faults);
        let heal = self.recording.faults.iter().filter_map(|fault| fault.healed_time).max();
        let all = super::due::operations(self.recording, &self.load, &[]).operations;
        let usual = served(&all, |it| it.end < first_fault);
        let mut late = BTreeMap::<Series<'_>, Vec<&ScheduledOperation<'_>>>::new();
        for operation in all.iter().filter(|it| heal.is_some_and(|heal| it.sent >= heal)) {
            late.entry((operation.node, operation.is_write)).or_default().push(operation);
        }
        let end = all.iter().map(|it| it.sent).max().unwrap_or_default();
        let is_good =
            |it: &&ScheduledOperation<'_>| it.outcome.is_served() && it.end - it.sent < SLOW_MIN;
        let in_doubt = late.iter().find(|((_, is_write), operations)| {
            let latest = &operations[operations.len().saturating_sub(LATEST)..];
            let served = Vec::from_iter(latest.iter().filter(|it| it.outcome.is_served()));
            usual.keys().all(|(_, writes)| writes != is_write)
                && served.last().is_some_and(|last| last.sent + RECENT >= end)
                && !latest.iter().any(is_good)
        });
        if !all.iter().any(|it| it.outcome.is_served()) {
            return Check::new(BASELINE, Verdict::Unknown, "no operation succeeded".to_owned());
        }
        let Some(((node, is_write), _)) = in_doubt else {
            let summary = "service after the last heal could be compared with healthy service";
            return Check::new(BASELINE, Verdict::Valid, summary.to_owned());
        };
        let kind = if *is_write { "write" } else { "read" };
        let summary = format!(
            "the last {kind}s on {} took {} or more",
            node.unwrap_or("the system"),
            words::duration(SLOW_MIN)
        );
        let reason = format!(
            "no {kind} succeeded before the first fault, so the system may have stayed slower; begin \
             the first fault later"
        );
        checklist::unknown_check(BASELINE, summary, reason)
    }
}

fn served<'s, 'a>(
    operations: &'s [ScheduledOperation<'a>],
    counts: impl Fn(&ScheduledOperation<'a>) -> bool,
) -> BTreeMap<Series<'a>, Vec<&'s ScheduledOperation<'a>>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for operation in operations.iter().filter(|it| it.outcome.is_served() && counts(it)) {
        all.entry((operation.node, operation.is_write)).or_default().push(operation);
    }
    all
}

/// `operations` must not be empty.
fn median_time(operations: &[&ScheduledOperation<'_>]) -> u64 {
    let mut times = Vec::from_iter(operations.iter().map(|it| it.end - it.sent));
    *times.select_nth_unstable(operations.len() / 2).1
}
