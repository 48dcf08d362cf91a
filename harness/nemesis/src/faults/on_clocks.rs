//! Faults of wall clocks: set the clocks of some nodes, confirm the change, and correct them.
//!
//! The platform confirms that a node runs on the clock that was set. A node that reports its time
//! is asked too, until its answers can come from the new setting only.
//!
//! The nodes are not held: other faults may hit them meanwhile. A node that is down is not asked;
//! its clock keeps its setting until it starts. A node whose clock is already set by another fault
//! is left alone.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::{ClockSetting, Clocks, NodeId, ProcessState, SetClock};
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};
use systems::ClockReading;

use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

pub(super) const MILLISECOND: i64 = 1_000_000;
pub(super) const SECOND: i64 = 1000 * MILLISECOND;

/// Time for all nodes together to show the clocks that were set.
const ASK_TIMEOUT: Duration = Duration::from_millis(800);
/// Pause between two clock queries to a node, so that it can answer clients too.
const ASK_AGAIN: Duration = Duration::from_millis(5);
/// Minimum number of readings in a row that rule out a strobing clock.
const STROBE_READINGS: usize = 5;
/// Tolerance for the resolution of coarse clocks, on top of a reading's own uncertainty.
const SLACK: i64 = 5 * MILLISECOND;

/// A way to move clocks.
pub(super) trait ClockMotion: fmt::Debug + Clone + Copy + Send + Sync + 'static {
    /// The fault in words: `clock jump`.
    const VERB: &'static str;

    /// Name of the variant; empty if the kind has only one.
    fn variant(self) -> &'static str;

    /// Draws the setting for one node's clock.
    fn draw(self, rng: &mut ChaCha8Rng) -> ClockSetting;
}

#[derive(Debug)]
struct OnClocks<M> {
    motion: M,
    selector: Selector,
}

/// One variant for each motion and each selection of nodes that makes sense.
pub(super) fn on_clocks<M: ClockMotion>(
    motions: &[M],
    cluster: ClusterShape,
) -> Vec<Arc<dyn Fault>> {
    // Nodes keep running, so a quorum is left in any case.
    let selectors = Selector::variants(ClusterShape { keep_quorum: false, ..cluster });
    let pairs = motions.iter().flat_map(|&motion| {
        selectors.iter().map(move |&selector| Arc::new(OnClocks { motion, selector }) as _)
    });
    pairs.collect()
}

impl<M: ClockMotion> Fault for OnClocks<M> {
    fn variant(&self) -> String {
        match self.motion.variant() {
            "" => self.selector.variant().to_owned(),
            motion => format!("{}, {motion}", self.selector.variant()),
        }
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::holding(0)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let verb = format!("{} {}", M::VERB, self.motion.variant());
        let verb = verb.trim_end();
        record.description = format!("{verb} {}", self.selector);
        let Some(clocks) = context.platform.clocks() else {
            return Err(Skipped::new(
                "clocks of nodes cannot be set on this machine, see the command `doctor`",
            ));
        };
        let leader = self.selector.leader_if_needed(context);
        let chosen = self.selector.select(context, leader, rng)?;
        let is_true =
            |node| clocks.current(node).is_some_and(|it| it.setting == ClockSetting::TRUE);
        let chosen: Vec<NodeId> =
            chosen.into_iter().filter(|&node| is_true(node) && is_running(context, node)).collect();
        if chosen.is_empty() {
            let reason = "another fault has set these clocks, or the nodes are down";
            return Err(Skipped::new(reason));
        }
        record.description = self.selector.describe(verb, &chosen, context.nodes, leader);
        record.targets.clone_from(&chosen);
        let mut settings = Map::new();
        let mut watched = Vec::new();
        let mut problems = Vec::new();
        for &node in &chosen {
            let setting = self.motion.draw(rng);
            settings.insert(node.to_string(), json!(setting));
            let before = clocks.current(node);
            match (before, clocks.set(node, setting)) {
                (Some(before), Ok(after)) => watched.push(Change { node, before, after }),
                (_, Err(error)) => problems.push(format!("{node}: {error}")),
                (None, Ok(_)) => problems.push(format!("{node} has no clock")),
            }
        }
        record.parameters = json!({ "selector": self.selector, "settings": settings });
        record.installed_time = Some(context.now());
        let seen = watch(&watched, problems, context);
        Ok(Installed::new(ActiveOnClocks { nodes: chosen }, seen, true))
    }
}

/// Nodes with wrong clocks.
struct ActiveOnClocks {
    nodes: Vec<NodeId>,
}

impl ActiveFault for ActiveOnClocks {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let mut changes = Vec::new();
        let mut problems = Vec::new();
        for &node in &self.nodes {
            match context.platform.clocks().map(|clocks| set_right(clocks, node)) {
                Some(Ok(change)) => changes.push(change),
                Some(Err(reason)) => {
                    record.heal_failure = Some(reason.clone());
                    problems.push(reason);
                }
                None => {
                    problems.push(format!("the harness no longer controls the clock of {node}"))
                }
            }
        }
        record.healed_time = Some(context.now());
        watch(&changes, problems, context)
    }
}

fn set_right(clocks: &dyn Clocks, node: NodeId) -> Result<Change, String> {
    let before = clocks.current(node).ok_or_else(|| format!("{node} has no clock"))?;
    let after = clocks
        .set(node, ClockSetting::TRUE)
        .map_err(|error| format!("cannot reset the clock of {node}: {error}"))?;
    Ok(Change { node, before, after })
}

fn is_running(context: &FaultContext<'_>, node: NodeId) -> bool {
    matches!(context.platform.process().state(node), ProcessState::Running { .. })
}

/// A new setting of a clock.
#[derive(Debug, Clone, Copy)]
struct Change {
    node: NodeId,
    before: SetClock,
    after: SetClock,
}

impl Change {
    /// The offsets that the node may show at this time.
    fn expected(self, at: i64) -> Vec<i64> {
        self.after.setting.offsets(at - self.after.since)
    }

    /// Whether these readings confirm an offset. A clock that strobed before was right half of the
    /// time, so it needs several readings over a whole period.
    fn is_confirmed_by(self, readings: &[ClockReading]) -> bool {
        let (Some(first), Some(last)) = (readings.first(), readings.last()) else { return false };
        self.before.setting.strobe.is_none_or(|strobe| {
            readings.len() >= STROBE_READINGS
                && last.at.abs_diff(first.at) >= 2 * strobe.half_period
        })
    }

    fn fit(self, reading: ClockReading) -> Fit {
        let expected = self.expected(reading.at);
        let earlier = self.before.setting.offsets(reading.at - self.before.since);
        // The clock may have drifted while the question was under way.
        let drifted = self.expected(reading.at + reading.uncertainty)[0] - expected[0];
        let tolerance = reading.uncertainty + drifted.abs() + SLACK;
        let fits = |offset: &i64| (reading.ahead - offset).abs() <= tolerance;
        let Some(shown) = expected.iter().position(fits) else { return Fit::Contradicts };
        let mut others = expected.iter().chain(&earlier).filter(|&&it| it != expected[shown]);
        if others.any(fits) { Fit::Ambiguous } else { Fit::Confirms(shown) }
    }

    /// Adds a reading to those of the offset that it confirms. A contradiction voids all of them.
    fn note(self, reading: ClockReading, seen: &mut [Vec<ClockReading>]) {
        match self.fit(reading) {
            Fit::Confirms(shown) => seen[shown].push(reading),
            Fit::Ambiguous => {}
            Fit::Contradicts => seen.iter_mut().for_each(Vec::clear),
        }
    }
}

/// The meaning of one reading for a new setting.
#[derive(Debug, PartialEq, Eq)]
enum Fit {
    /// Only the expected offset with this index can give the reading.
    Confirms(usize),
    /// An expected offset can give it, but so can another one or the setting before.
    Ambiguous,
    /// No expected offset can give it.
    Contradicts,
}

/// Confirms the new setting of each node.
fn watch(changes: &[Change], mut problems: Vec<String>, context: &FaultContext<'_>) -> Observation {
    let mut evidence = Map::new();
    let mut sentences = Vec::new();
    let deadline = Instant::now() + ASK_TIMEOUT;
    for change in changes {
        match confirm(*change, context, deadline) {
            Ok((seen, sentence)) => {
                evidence.insert(change.node.to_string(), seen);
                sentences.push(sentence);
            }
            Err(reason) => problems.push(reason),
        }
    }
    let evidence = Value::Object(evidence);
    if problems.is_empty() {
        Observation::Confirmed { evidence, summary: sentences.join(", ") }
    } else {
        Observation::Unconfirmed { reason: problems.join("; "), evidence }
    }
}

/// The evidence of one node, and a sentence about it.
fn confirm(
    change: Change,
    context: &FaultContext<'_>,
    deadline: Instant,
) -> Result<(Value, String), String> {
    let node = change.node;
    let of_node = |reason| format!("{node}: {reason}");
    if let ProcessState::Running { pid } = context.platform.process().state(node)
        && let Some(shown) = ask(change, context, deadline)?
    {
        // The answer comes from only one of its processes.
        if let Some(clocks) = context.platform.clocks() {
            clocks.check_reach(pid).map_err(of_node)?;
        }
        return Ok(shown);
    }
    let state = context.platform.process().state(node);
    let (ProcessState::Running { pid }, Some(clocks)) = (state, context.platform.clocks()) else {
        // A node that another fault has stopped finds its clock set when it continues.
        return Ok((json!({ "not_asked": "not running" }), format!("{node} set while it is down")));
    };
    let seen = clocks.confirm(pid).map_err(of_node)?;
    clocks.check_reach(pid).map_err(of_node)?;
    Ok((json!({ "platform": seen }), format!("{node}: {seen}")))
}

/// Asks a node until it has shown its new setting. None if it does not report its time, or if its
/// answers decide nothing by the deadline.
fn ask(
    change: Change,
    context: &FaultContext<'_>,
    deadline: Instant,
) -> Result<Option<(Value, String)>, String> {
    let node = change.node;
    let mut seen = vec![Vec::new(); change.expected(change.after.since).len()];
    let mut last: Option<ClockReading> = None;
    while !seen.iter().all(|readings| change.is_confirmed_by(readings)) {
        if Instant::now() >= deadline {
            return match last.filter(|&last| change.fit(last) == Fit::Contradicts) {
                Some(last) => Err(format!(
                    "the clock of {node} shows {}, which does not match the injected clock fault",
                    in_words(last)
                )),
                None => Ok(None),
            };
        }
        if last.is_some() {
            std::thread::sleep(ASK_AGAIN);
        }
        let Some(reading) = context.control.wall_clock(node) else { return Ok(None) };
        last = Some(reading);
        change.note(reading, &mut seen);
    }
    let mut readings = Vec::new();
    let mut words = Vec::new();
    for (shown, of_offset) in seen.iter().enumerate() {
        let reading = of_offset.last().expect("the loop above ends only with readings");
        let asked = change.expected(reading.at)[shown];
        words.push(in_words(*reading));
        readings.push(json!({
            "asked_ns": asked,
            "measured_ns": reading.ahead,
            "uncertainty_ns": reading.uncertainty,
        }));
    }
    Ok(Some((Value::Array(readings), format!("{node} seen at {}", words.join(" and ")))))
}

/// Formats a reading: `+1.500 s (give or take 0.002 s)`.
fn in_words(reading: ClockReading) -> String {
    format!("{} (give or take {})", signed(reading.ahead), seconds(reading.uncertainty))
}

/// Formats an offset: `+1.500 s`.
fn signed(nanoseconds: i64) -> String {
    let sign = if nanoseconds < 0 { '-' } else { '+' };
    format!("{sign}{}", seconds(nanoseconds))
}

fn seconds(nanoseconds: i64) -> String {
    let milliseconds = nanoseconds.unsigned_abs() / MILLISECOND.unsigned_abs();
    format!("{}.{:03} s", milliseconds / 1000, milliseconds % 1000)
}

#[cfg(test)]
mod tests {
    use platform::Strobe;

    use super::*;

    const TRUE: SetClock = SetClock { setting: ClockSetting::TRUE, since: 0 };

    fn change(setting: ClockSetting) -> Change {
        Change { node: NodeId(1), before: TRUE, after: SetClock { setting, since: 0 } }
    }

    fn reading(at: i64, ahead: i64, uncertainty: i64) -> ClockReading {
        ClockReading { at, ahead, uncertainty }
    }

    #[test]
    fn a_jump_is_seen_by_a_reading_that_only_it_explains() {
        let jump = change(ClockSetting { offset: -200 * MILLISECOND, ..ClockSetting::TRUE });
        assert_eq!(jump.fit(reading(0, -199 * MILLISECOND, MILLISECOND)), Fit::Confirms(0));
        assert_eq!(jump.fit(reading(0, 0, MILLISECOND)), Fit::Contradicts, "not moved");
        assert_eq!(
            jump.fit(reading(0, 200 * MILLISECOND, MILLISECOND)),
            Fit::Contradicts,
            "wrong way"
        );
        let slow = reading(0, -150 * MILLISECOND, 300 * MILLISECOND);
        assert_eq!(jump.fit(slow), Fit::Ambiguous, "an unmoved clock explains it too");
    }

    #[test]
    fn a_drift_is_seen_once_it_is_far_enough() {
        let drift = change(ClockSetting { drift_ppm: 100_000, ..ClockSetting::TRUE });
        let early = reading(20 * MILLISECOND, 2 * MILLISECOND, MILLISECOND);
        assert_eq!(drift.fit(early), Fit::Ambiguous);
        assert_eq!(drift.fit(reading(SECOND, 100 * MILLISECOND, MILLISECOND)), Fit::Confirms(0));
    }

    #[test]
    fn both_sides_of_a_strobe_are_told_apart() {
        let strobe = Some(Strobe { swing: SECOND, half_period: 1 });
        let strobe = change(ClockSetting { strobe, ..ClockSetting::TRUE });
        assert_eq!(strobe.fit(reading(0, 0, MILLISECOND)), Fit::Confirms(0));
        assert_eq!(strobe.fit(reading(0, SECOND, MILLISECOND)), Fit::Confirms(1));
        assert_eq!(strobe.fit(reading(0, SECOND / 2, MILLISECOND)), Fit::Contradicts);
        assert_eq!(strobe.fit(reading(0, SECOND / 2, SECOND)), Fit::Ambiguous);
    }

    /// Whether readings every 5 ms for 2 s confirm the change. They are cut to `resolution`, and
    /// come from a clock with this strobe.
    fn confirms(change: Change, strobe: Option<Strobe>, resolution: i64) -> bool {
        let mut seen = vec![Vec::new(); change.expected(0).len()];
        (0..400).map(|step| 10 * SECOND + step * 5 * MILLISECOND).any(|at| {
            let swung = strobe.filter(|it| at.unsigned_abs() / it.half_period % 2 == 1);
            let shows = (at + swung.map_or(0, |it| it.swing)) / resolution * resolution;
            change.note(reading(at, shows + resolution / 2 - at, resolution / 2), &mut seen);
            seen.iter().all(|readings| change.is_confirmed_by(readings))
        })
    }

    #[test]
    fn a_strobe_and_its_end_are_confirmed_only_if_they_happen() {
        for swing in [-3 * SECOND, 400 * MILLISECOND] {
            let strobe = Some(Strobe { swing, half_period: 70_000_000 });
            let begun = change(ClockSetting { strobe, ..ClockSetting::TRUE });
            let ended = Change { before: begun.after, after: TRUE, ..begun };
            for resolution in [MILLISECOND, SECOND] {
                assert!(confirms(begun, strobe, resolution), "{swing}, {resolution}");
                assert!(!confirms(begun, None, resolution), "{swing}, {resolution}");
                assert!(confirms(ended, None, resolution), "{swing}, {resolution}");
            }
            assert!(!confirms(ended, strobe, MILLISECOND), "{swing}");
        }
    }

    #[test]
    fn a_clock_that_was_set_right_is_seen_to_be() {
        let setting = ClockSetting { offset: SECOND, ..ClockSetting::TRUE };
        let before = SetClock { setting, since: 0 };
        let after = SetClock { setting: ClockSetting::TRUE, since: 5 };
        let healed = Change { node: NodeId(1), before, after };
        assert_eq!(healed.fit(reading(9, 0, MILLISECOND)), Fit::Confirms(0));
        assert_eq!(healed.fit(reading(9, SECOND, MILLISECOND)), Fit::Contradicts);
    }

    #[test]
    fn amounts_are_written_in_seconds() {
        assert_eq!(signed(-1_500_000_000), "-1.500 s");
        assert_eq!(signed(90 * SECOND + MILLISECOND), "+90.001 s");
    }
}
