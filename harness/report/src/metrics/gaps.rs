//! The times without a successful write.

use std::ops::Range;

use super::outages::Timeline;
use super::{LoadRecord, Outage, Outcome, Pacing, ScheduledOperation};

/// A fault ends in an outage if its last gap is this many times as long as any earlier gap, and has at least
/// `LAST_GAP_WRITES_MIN` attempted writes.
const LAST_GAP_FACTOR: u64 = 2;
const LAST_GAP_WRITES_MIN: usize = 3;

/// A time in which no write waits counts as an outage only up to this length. The usual distance between two writes
/// then still sets a floor, below which the failovers of two runs do not differ.
const IDLE_MAX: u64 = 50_000_000;

/// Some of the writes of a run.
pub(super) struct Writes<'s, 'a> {
    pub(super) timeline: &'s Timeline<'s, 'a>,
    pub(super) load: &'s LoadRecord,
    pub(super) counts: &'s dyn Fn(&ScheduledOperation<'a>) -> bool,
}

impl<'s, 'a> Writes<'s, 'a> {
    fn during(&self, span: Range<u64>) -> impl Iterator<Item = &'s ScheduledOperation<'a>> + Clone {
        self.timeline.during(span).filter(|it| it.is_write && (self.counts)(it))
    }

    /// The longest time without a successful write that begins within `starts`. It is cut short at `cut`.
    /// The bounds hold for all such times, also for those in which no write was scheduled.
    pub(super) fn longest_gap(&self, starts: Range<u64>, cut: u64) -> Option<Outage> {
        let writes = self.during(starts.start..cut);
        writes.clone().next().filter(|_| starts.start < cut)?;
        let successes =
            writes.clone().filter(|write| write.outcome == Outcome::Ok && write.end < cut);
        let mut ends = Vec::from_iter(successes.map(|write| write.end));
        ends.sort_unstable();
        let mut scheduled = writes.clone().filter(|it| it.outcome != Outcome::Refused).peekable();
        let mut waiting: Vec<&ScheduledOperation<'_>> = Vec::new();
        let mut longest_seen = 0..0;
        let mut attempts = Vec::from_iter(writes.filter(|write| is_attempt(write)));
        attempts.sort_by_key(|write| write.sent);
        let mut attempts = attempts.into_iter().peekable();
        let mut open: Vec<&ScheduledOperation<'_>> = Vec::new();
        let mut longest: Option<Outage> = None;
        let mut start = starts.start;
        for end in ends.into_iter().chain([cut]) {
            open.extend(std::iter::from_fn(|| attempts.next_if(|write| write.sent < end)));
            let gap = gap(self.load, start..end, &open);
            waiting.extend(std::iter::from_fn(|| scheduled.next_if(|write| write.due < end)));
            let seen = without_idle_time(self.load, gap, start..end, &waiting);
            if longest.is_none() || seen.end - seen.start > longest_seen.end - longest_seen.start {
                longest_seen = seen;
            }
            waiting.retain(|write| write.end > end);
            // The last gap is an outage with an unknown end only if a write was in trouble.
            let is_cut_short = end == cut && (longest.is_none() || !open.is_empty());
            longest = Some(match longest {
                Some(longest) if longest.time >= gap.time => {
                    Outage { at_least: longest.at_least.max(gap.at_least), ..longest }
                }
                _ => Outage {
                    at_least: gap.at_least.max(longest.map_or(0, |longest| longest.at_least)),
                    at_most: gap.at_most.filter(|_| !is_cut_short),
                    ..gap
                },
            });
            open.retain(|write| write.end > end);
            start = end;
            if start >= starts.end {
                break;
            }
        }
        let Range { start, end } = longest_seen;
        longest.map(|bounds| Outage { start, time: end - start, ..bounds })
    }

    /// Whether the system was not writing when the heal of this fault began.
    pub(super) fn are_down_at_end(&self, fault: Range<u64>) -> bool {
        let attempts =
            self.during(fault.clone()).filter(|it| is_attempt(it) && fault.contains(&it.sent));
        let successes =
            attempts.clone().filter(|it| it.outcome == Outcome::Ok && it.end < fault.end);
        let mut ends = Vec::from_iter(successes.map(|write| write.end));
        ends.sort_unstable();
        let Some(&last) = ends.last() else { return attempts.count() > 0 };
        let usual = ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let last_gap = fault.end - last - self.load.stalled_time(last..fault.end);
        last_gap > LAST_GAP_FACTOR * usual.max(ends[0] - fault.start)
            && attempts.filter(|it| it.sent >= last).count() >= LAST_GAP_WRITES_MIN
    }
}

/// Whether a write counts as an attempt. A correct refusal is no success, and no sign of an outage either.
fn is_attempt(write: &ScheduledOperation<'_>) -> bool {
    !matches!(write.outcome, Outcome::Refused | Outcome::Dropped)
}

/// The start and the length of the outage `gap`, without the idle times before the first write of its `span` and after
/// the last unserved one. `waiting` are the writes that were scheduled or open in the span, by their scheduled time.
fn without_idle_time(
    load: &LoadRecord,
    gap: Outage,
    span: Range<u64>,
    waiting: &[&ScheduledOperation<'_>],
) -> Range<u64> {
    // Without a schedule, a client that waits for a read holds its next write back.
    if load.pacing == Pacing::ClosedLoop {
        return gap.start..gap.start + gap.time;
    }
    let within = |time: u64| time.clamp(span.start, span.end);
    let first = waiting.first().map_or(span.end, |write| within(write.due));
    let unserved = waiting.iter().filter(|write| write.outcome != Outcome::Ok);
    let unserved_until = unserved.map(|write| within(write.end)).fold(first, u64::max);
    let success = waiting.iter().find(|write| write.outcome == Outcome::Ok);
    let asked_again = success.map_or(span.end, |write| within(write.due));
    let [before, after] = [first - span.start, asked_again.saturating_sub(unserved_until)]
        .map(|idle| idle.saturating_sub(IDLE_MAX));
    let time = gap.time.saturating_sub(before + after).max(gap.at_least.min(gap.time));
    gap.start + before..gap.start + before + time
}

/// The outage in a span without a successful write. `attempts` are the writes that were open in it, in
/// the order in which they were sent. A timeout says nothing about the time after its request.
fn gap(load: &LoadRecord, span: Range<u64>, attempts: &[&ScheduledOperation<'_>]) -> Outage {
    let sent = |write: &&ScheduledOperation<'_>| write.sent.clamp(span.start, span.end);
    let first_attempt = attempts.first().map_or(span.end, sent);
    let last_failure = attempts.iter().rfind(|write| write.outcome != Outcome::Ok).map(sent);
    let failed_until = last_failure.unwrap_or(first_attempt);
    let success = attempts.iter().find(|write| write.outcome == Outcome::Ok);
    let awaited_from = success.map_or(span.end, sent).max(failed_until);
    // A stall of the harness, or the start of a client, can only have delayed the news that the outage
    // was over.
    let unasked = last_failure.unwrap_or(span.start);
    let starting = success.map_or(0, |write| write.start_of_client).min(awaited_from - unasked);
    let stalled = load.stalled_time(unasked..span.end);
    // Failures at the old leader say nothing about a new leader that nobody asks.
    let moving = load.leader_switch_time(span.clone());
    let length = span.end - span.start;
    Outage {
        start: span.start,
        time: length.saturating_sub(stalled + starting.max(moving)),
        at_least: (failed_until - first_attempt + span.end - awaited_from)
            .saturating_sub(stalled + load.leader_switch_time(first_attempt..failed_until)),
        at_most: Some(length),
    }
}
