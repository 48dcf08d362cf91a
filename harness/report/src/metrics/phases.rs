//! Decides for each operation whether it met a fault, a recovery or a quiet system.

use std::collections::BTreeMap;

use record::FaultRecord;

use super::outages::FOLLOWS_AT_ONCE;
use super::{ClientGroup, FaultMetrics, LoadRecord, Outcome, Phase, ScheduledOperation, Scope};

/// The state of the system that an operation met.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    #[default]
    Quiet,
    UnderFault {
        /// The kinds of the active faults, and for each whether it hit the node of the operation.
        kinds: BTreeMap<String, bool>,
        is_at_majority: bool,
    },
    Recovery {
        is_hit: bool,
        is_at_majority: bool,
    },
}

impl Situation {
    /// The scopes of all operations in this situation.
    pub(super) fn scopes(&self) -> Vec<Scope> {
        let of =
            |phase: &Phase, clients| Scope { phase: phase.clone(), clients, ..Scope::default() };
        let mut scopes = vec![Scope::default()];
        let mut add = |phase: Phase, is_hit: bool| {
            let clients = if is_hit { ClientGroup::Hit } else { ClientGroup::Others };
            scopes.extend([of(&phase, clients), of(&phase, ClientGroup::All)]);
        };
        match self {
            Situation::Quiet => scopes.push(of(&Phase::Quiet, ClientGroup::All)),
            Situation::Recovery { is_hit, .. } => add(Phase::Recovery, *is_hit),
            Situation::UnderFault { kinds, is_at_majority } => {
                add(Phase::UnderFault, self.is_hit());
                kinds.iter().for_each(|(kind, is_hit)| add(Phase::Fault(kind.clone()), *is_hit));
                scopes
                    .extend(is_at_majority.then(|| of(&Phase::UnderFault, ClientGroup::Majority)));
            }
        }
        scopes.extend(self.is_at_majority().then(|| of(&Phase::All, ClientGroup::Majority)));
        scopes
    }

    pub(super) fn is_in(&self, scope: &Scope) -> bool {
        self.scopes().iter().any(|own| own.phase == scope.phase && own.clients == scope.clients)
    }

    fn is_hit(&self) -> bool {
        match self {
            Situation::Quiet => false,
            Situation::UnderFault { kinds, .. } => kinds.values().any(|is_hit| *is_hit),
            Situation::Recovery { is_hit, .. } => *is_hit,
        }
    }

    fn is_at_majority(&self) -> bool {
        match self {
            Situation::Quiet => true,
            Situation::UnderFault { is_at_majority, .. }
            | Situation::Recovery { is_at_majority, .. } => *is_at_majority,
        }
    }
}

/// A fault with the whole time in which it can affect operations.
struct Influence<'a> {
    fault: &'a FaultMetrics,
    targets: Vec<String>,
    /// The time at which the fault's injection began. Its recorded start is the time at which the injection was
    /// complete.
    from: u64,
    /// The end of its recovery.
    until: u64,
}

/// The latest operation that a client sent.
struct Latest {
    end: u64,
    situation: usize,
}

/// Sets the situation of each operation, as a position in the returned list.
pub(super) fn assign(
    operations: &mut [ScheduledOperation<'_>],
    faults: &[FaultMetrics],
    records: &[FaultRecord],
    load: &LoadRecord,
) -> Vec<Situation> {
    let mut influences = Vec::from_iter(faults.iter().map(|it| influence(it, faults, records)));
    influences.sort_by_key(|influence| influence.from);
    let mut remaining = influences.as_slice();
    let mut situations: Vec<Situation> = Vec::new();
    let mut positions: BTreeMap<Situation, usize> = BTreeMap::new();
    let mut latest: BTreeMap<usize, Latest> = BTreeMap::new();
    for operation in operations {
        while remaining.first().is_some_and(|first| first.until < operation.due) {
            remaining = &remaining[1..];
        }
        let begun = remaining.iter().take_while(|it| it.from <= operation.end).count();
        let follows_leader = load.following.contains(&operation.client);
        let mut situation = situation(operation, &remaining[..begun], follows_leader);
        // A backlog that a fault has caused is no part of the quiet time.
        if situation == Situation::Quiet
            && operation.may_have_waited
            && let Some(awaited) = latest.get(&operation.client).filter(|it| it.end > operation.due)
            && situations[awaited.situation] != Situation::Quiet
        {
            let cause = &situations[awaited.situation];
            situation = Situation::Recovery {
                is_hit: cause.is_hit(),
                is_at_majority: cause.is_at_majority(),
            };
        }
        operation.situation = *positions.entry(situation).or_insert_with_key(|situation| {
            situations.push(situation.clone());
            situations.len() - 1
        });
        if operation.outcome != Outcome::Dropped {
            let ScheduledOperation { client, end, situation, .. } = *operation;
            latest.insert(client, Latest { end, situation });
        }
    }
    situations
}

fn influence<'a>(
    fault: &'a FaultMetrics,
    all: &[FaultMetrics],
    records: &[FaultRecord],
) -> Influence<'a> {
    let record = records.iter().find(|record| record.index == fault.index);
    let next_start = all.iter().map(|other| other.start).find(|start| *start > fault.end);
    Influence {
        fault,
        targets: fault.targets.iter().map(ToString::to_string).collect(),
        from: record.and_then(FaultRecord::install_began).unwrap_or(fault.start),
        until: match fault.recovery {
            None => {
                next_start.filter(|next| *next < fault.end + FOLLOWS_AT_ONCE).unwrap_or(fault.end)
            }
            Some(recovery) => recovery.end().or(next_start).unwrap_or(u64::MAX),
        },
    }
}

/// `begun` are the faults that were being installed by the end of the operation.
fn situation(
    operation: &ScheduledOperation<'_>,
    begun: &[Influence<'_>],
    follows_leader: bool,
) -> Situation {
    let hits = |it: &Influence<'_>| it.targets.iter().any(|node| Some(&**node) == operation.node);
    let unhealed = || begun.iter().filter(|it| operation.due < it.fault.end);
    let is_installed = |it: &Influence<'_>| it.fault.start <= operation.end;
    // A fault can wait for the nodes of another, so it counts early only if it is alone.
    let counts_early = !unhealed().any(is_installed);
    let mut kinds: BTreeMap<String, bool> = BTreeMap::new();
    for active in unhealed().filter(|it| counts_early || is_installed(it)) {
        *kinds.entry(active.fault.kind.clone()).or_default() |= hits(active);
    }
    let felt = || begun.iter().filter(|it| operation.due < it.until);
    // A client that follows the leader is a client of the majority even while it still asks the old leader.
    let is_at_majority =
        felt().all(|it| !it.fault.has_no_majority && (follows_leader || !hits(it)));
    if !kinds.is_empty() {
        return Situation::UnderFault { kinds, is_at_majority };
    }
    let is_hit = felt().map(hits).max();
    is_hit.map_or(Situation::Quiet, |is_hit| Situation::Recovery { is_hit, is_at_majority })
}
