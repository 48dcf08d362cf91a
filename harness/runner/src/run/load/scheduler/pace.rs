//! Lets the system's reactions decide when the faults of a plan begin and heal. Pure.
//!
//! ```text
//! planned   ███   ███ ███
//! paced     ░░░░███▒▒   ░░░███ ░░░░███      ░ until the other nodes serve a write   ▒ until all serve again
//! ```
//!
//! The length of a step counts from the failover, and its pause from the recovery. A pause below
//! [`EPISODE_GAP`] counts from the heal, if nodes served under the fault. Steps only ever move to later
//! times, the end of the run stays, and every wait has a limit. These rules choose what to try; no
//! verdict depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nemesis::Action;
use nemesis::plan::{PlannedFault, lead_out};
use nemesis::record::{FaultOutcome, FaultRecord};
use nemesis::sequence::EPISODE_GAP;
use platform::NodeId;

use super::slots::Sent;

/// Minimum length of a fault. Kinds that act repeatedly need that long to prove their effect.
const LENGTH_MIN: Duration = Duration::from_secs(1);
/// The usual timeout of a wait for the system. The first waits get a third of the run, until one has timed out.
const PATIENCE: Duration = Duration::from_secs(5);
/// A kind of fault whose failover is known gets this many times its longest failover as a timeout, if that is more.
const FAILOVERS_AWAITED: u32 = 2;

/// A fault that was given to the nemesis.
struct Fault {
    begun: Duration,
    leader: Option<NodeId>,
    /// None until the nemesis reports it.
    installed: Option<Installed>,
    is_skipped: bool,
}

struct Installed {
    time: Duration,
    targets: Vec<NodeId>,
    hits_leader: bool,
    /// Whether other nodes can take over.
    awaits_service: bool,
    /// The time at which one of the other nodes served a write.
    served: Option<Duration>,
}

/// Reads or writes, on one node or on any node.
type Service = (bool, Option<NodeId>);

/// The pause after the latest heal.
#[derive(Default)]
struct Rest {
    /// The time at which the heal was due, and its time in the plan.
    begun: Duration,
    planned: Duration,
    /// The faults whose heal the nemesis has not reported yet.
    healing: BTreeSet<usize>,
    healed: Duration,
    /// Whether the fault left nodes that could serve, so that there is a leader for the next fault.
    has_served: bool,
    missing: BTreeSet<Service>,
    /// The position in the log that all nodes must reach.
    goal: Option<u64>,
    recovered: Option<Duration>,
}

pub(crate) struct Pace {
    plan: Vec<PlannedFault>,
    time_limit: Duration,
    nodes: Vec<NodeId>,
    /// The last step that must run, because it is the first of its kind.
    last_essential: usize,
    /// The time by which the rest of the plan is postponed.
    delay: Duration,
    active: BTreeMap<usize, Fault>,
    /// None before the first heal.
    rest: Option<Rest>,
    leader: Option<NodeId>,
    /// Before the first fault: whether each node has served reads and writes, and the nodes with a position.
    baseline: BTreeMap<(bool, NodeId), bool>,
    reporting: BTreeSet<NodeId>,
    /// The measured failover times, by kind of fault.
    failovers: BTreeMap<&'static str, Vec<Duration>>,
    /// The kinds of fault after which the wait for the other nodes timed out.
    missed_failovers: BTreeSet<&'static str>,
    /// Whether the other nodes have served throughout a long fault of the leader.
    has_outlived_fault: bool,
    has_missed_recovery: bool,
}

impl Pace {
    /// `nodes` are those that clients talk to. With `needs_each_kind`, waits leave time for every kind.
    pub(in crate::run) fn new(
        plan: &[PlannedFault],
        time_limit: Duration,
        nodes: Vec<NodeId>,
        needs_each_kind: bool,
    ) -> Pace {
        let mut kinds = BTreeSet::new();
        let firsts = (0..plan.len()).filter(|&index| kinds.insert(plan[index].kind.name));
        Pace {
            plan: plan.to_vec(),
            time_limit,
            nodes,
            last_essential: firsts.max().filter(|_| needs_each_kind).unwrap_or(0),
            delay: Duration::ZERO,
            active: BTreeMap::new(),
            rest: None,
            leader: None,
            baseline: BTreeMap::new(),
            reporting: BTreeSet::new(),
            failovers: BTreeMap::new(),
            missed_failovers: BTreeSet::new(),
            has_outlived_fault: false,
            has_missed_recovery: false,
        }
    }

    pub(crate) fn delay(&self) -> Duration {
        self.delay
    }

    /// The time of an action, as far as it is known now.
    pub(super) fn due(&self, planned: Duration, action: Action) -> Duration {
        let earliest = planned + self.delay;
        let (wanted, index, waits) = match action {
            Action::Install(index) => (self.start_of(planned), index, 2),
            Action::Heal(index) => (self.end_of(index), index, 1),
            Action::HealAll => return planned,
        };
        let lead_out = lead_out(self.time_limit);
        let latest = match self.last_essential.checked_sub(index) {
            // Each wait up to the last essential step gets an equal share of the spare time.
            Some(steps) => {
                let end = self.plan[self.last_essential].stop + self.delay + lead_out;
                earliest + self.time_limit.saturating_sub(end) / (2 * steps as u32 + waits)
            }
            None => self.time_limit - lead_out / 2,
        };
        wanted.min(latest).max(earliest)
    }

    /// Whether the run has room for an action at this time. A fault needs time for a slow failover too.
    pub(super) fn has_room(&self, action: Action, time: Duration) -> bool {
        let Action::Install(index) = action else { return true };
        let end =
            time + self.length(index) + self.usual_failover() * 3 / 2 + lead_out(self.time_limit);
        index <= self.last_essential || !self.active.is_empty() || end <= self.time_limit
    }

    /// Notes that an action was given to the nemesis.
    pub(super) fn record_action_start(
        &mut self,
        planned: Duration,
        action: Action,
        time: Duration,
    ) {
        self.delay = self.delay.max(time.saturating_sub(planned));
        match action {
            Action::Install(index) => {
                let rest = self.rest.as_ref().filter(|_| self.active.is_empty());
                self.has_missed_recovery |= rest.is_some_and(|rest| {
                    rest.recovered.is_none() && time >= rest.begun + self.patience(false)
                });
                let leader = self.leader;
                self.active.insert(
                    index,
                    Fault { begun: time, leader, installed: None, is_skipped: false },
                );
            }
            Action::Heal(index) => {
                let Some(fault) = self.active.remove(&index) else { return };
                let was_in_vain = |it: &Installed| {
                    it.awaits_service
                        && it.served.is_none()
                        && time >= it.time + self.patience(false)
                };
                if fault.installed.as_ref().is_some_and(was_in_vain) {
                    self.missed_failovers.insert(self.plan[index].kind.name);
                }
                let mut healing = self.rest.take().map(|rest| rest.healing).unwrap_or_default();
                healing.retain(|other| self.plan[*other].stop >= self.plan[index].start);
                healing.extend((!fault.is_skipped).then_some(index));
                let missing = self.services();
                let has_served =
                    fault.is_skipped || fault.installed.is_some_and(|it| it.served.is_some());
                self.rest = Some(Rest {
                    begun: time,
                    planned,
                    healing,
                    healed: time,
                    has_served,
                    missing,
                    ..Rest::default()
                });
            }
            Action::HealAll => {}
        }
    }

    /// Notes a record of the nemesis.
    pub(crate) fn note_fault(&mut self, record: &FaultRecord, now: Duration) {
        let index = record.index as usize;
        let is_skipped = record.outcome == FaultOutcome::Skipped;
        if let Some(fault) = self.active.get_mut(&index) {
            let hits_leader = fault.leader.is_some_and(|leader| record.targets.contains(&leader));
            // A primary and its standby have no majority, but can fail over.
            let can_serve = record.leaves_majority() || hits_leader && record.targets.len() == 1;
            let has_others = self.nodes.iter().any(|node| !record.targets.contains(node));
            fault.is_skipped = is_skipped;
            fault.installed.get_or_insert(Installed {
                time: record.installed_time.map_or(now, Duration::from_nanos),
                targets: record.targets.clone(),
                hits_leader,
                awaits_service: can_serve && has_others && !is_skipped,
                served: None,
            });
        } else if let Some(rest) = &mut self.rest
            && (is_skipped || record.healed_time.is_some())
            && rest.healing.remove(&index)
        {
            rest.healed = now;
        }
    }

    /// Notes the completion of an operation.
    pub(super) fn note_operation(&mut self, node: NodeId, sent: Sent, is_ok: bool, now: Duration) {
        if self.is_before_faults() {
            *self.baseline.entry((sent.is_write, node)).or_default() |= is_ok;
        }
        if !is_ok {
            return;
        }
        // Nodes may serve for a while after their leader is gone, as under a lease.
        let grace = match self.failovers.is_empty() && !self.has_outlived_fault {
            true => PATIENCE.min(self.time_limit / 12),
            false => self.usual_failover(),
        };
        for (index, fault) in self.active.iter_mut().filter(|_| sent.is_write) {
            let is_deposed = self.leader.is_some() && self.leader != fault.leader;
            let Some(it) = fault.installed.as_mut().filter(|it| it.awaits_service) else {
                continue;
            };
            let from = match it.hits_leader && !is_deposed {
                true => it.time + grace.max(LENGTH_MIN),
                false => it.time,
            };
            if it.served.is_some() || sent.time < from || it.targets.contains(&node) {
                continue;
            }
            it.served = Some(now);
            if it.hits_leader && is_deposed {
                self.failovers.entry(self.plan[*index].kind.name).or_default().push(now - it.time);
            }
            self.has_outlived_fault |= it.hits_leader && !is_deposed;
        }
        if let Some(rest) =
            self.rest.as_mut().filter(|it| it.healing.is_empty() && sent.time >= it.begun)
        {
            rest.missing.remove(&(sent.is_write, Some(node)));
            rest.missing.remove(&(sent.is_write, None));
        }
    }

    /// Notes the latest statuses: the newest leader, and the log position of each node that tells it.
    pub(crate) fn note_nodes(
        &mut self,
        leader: Option<NodeId>,
        positions: &BTreeMap<NodeId, u64>,
        now: Duration,
    ) {
        self.leader = leader;
        if self.is_before_faults() {
            self.reporting.extend(positions.keys());
        }
        let Some(rest) = self.rest.as_mut().filter(|rest| rest.recovered.is_none()) else { return };
        let furthest = positions.values().max().copied().unwrap_or_default();
        // A failover that loses writes takes all positions back.
        let goal = furthest.min(*rest.goal.get_or_insert(furthest));
        let has_caught_up = |node| positions.get(node).is_some_and(|position| *position >= goal);
        if rest.healing.is_empty()
            && rest.missing.is_empty()
            && self.reporting.iter().all(has_caught_up)
        {
            rest.recovered = Some(now);
        }
    }

    fn is_before_faults(&self) -> bool {
        self.active.is_empty() && self.rest.is_none()
    }

    /// The services that a recovery needs: each node's, if every node served before the first fault.
    fn services(&self) -> BTreeSet<Service> {
        let of_node = |&(is_write, node): &(bool, NodeId)| {
            let all = || self.baseline.iter().filter(|((other, _), _)| *other == is_write);
            let is_everywhere = all().count() > 1 && all().all(|(_, is_served)| *is_served);
            (is_write, is_everywhere.then_some(node))
        };
        let served = self.baseline.iter().filter(|(_, is_served)| **is_served);
        served.map(|(service, _)| of_node(service)).collect()
    }

    fn length(&self, index: usize) -> Duration {
        self.plan[index].stop - self.plan[index].start
    }

    fn patience(&self, has_waited_in_vain: bool) -> Duration {
        if has_waited_in_vain { PATIENCE } else { PATIENCE.max(self.time_limit / 3) }
    }

    /// The median of all failovers so far.
    fn usual_failover(&self) -> Duration {
        let mut all =
            Vec::from_iter(self.failovers.values().flat_map(|all| all.iter().rev().take(9)));
        all.sort_unstable();
        all.get(all.len() / 2).map_or(Duration::ZERO, |median| **median)
    }

    /// The time at which a fault that is planned for this time should begin.
    fn start_of(&self, planned: Duration) -> Duration {
        let Some(rest) = self.rest.as_ref().filter(|_| self.active.is_empty()) else {
            return Duration::ZERO;
        };
        let pause = planned.saturating_sub(rest.planned);
        let ready = match pause < EPISODE_GAP && rest.has_served {
            true => rest.healing.is_empty().then_some(rest.healed),
            false => rest.recovered,
        };
        ready.map_or(rest.begun + self.patience(self.has_missed_recovery), |ready| ready + pause)
    }

    /// The time at which a fault should heal.
    fn end_of(&self, index: usize) -> Duration {
        let Some(fault) = self.active.get(&index).filter(|fault| !fault.is_skipped) else {
            return Duration::ZERO;
        };
        let Some(it) = &fault.installed else { return fault.begun + PATIENCE };
        // Another fault may have taken the majority.
        let mut others = self.active.values().filter_map(|other| other.installed.as_ref());
        let awaits_service = it.awaits_service && others.all(|other| other.awaits_service);
        if awaits_service && it.served.is_none() {
            let longest =
                self.failovers.get(self.plan[index].kind.name).and_then(|all| all.iter().max());
            let patience = match longest {
                Some(longest) => PATIENCE.max(*longest * FAILOVERS_AWAITED),
                None => self.patience(
                    self.missed_failovers.contains(self.plan[index].kind.name)
                        || self.active.len() > 1,
                ),
            };
            return it.time + patience;
        }
        // A fault that deposes nobody must still outlast the system's timeouts.
        let least =
            if awaits_service && it.hits_leader { Duration::ZERO } else { self.usual_failover() };
        (it.served.unwrap_or(it.time) + self.length(index)).max(it.time + least.max(LENGTH_MIN))
    }
}

#[cfg(test)]
mod tests;
