//! Decides for each operation whether it met a fault, a recovery or a quiet system.

use std::collections::BTreeMap;

use record::FaultRecord;

use super::{ClientGroup, DueOperation, FaultFigures, Operations, Outcome, Phase, Scope};

/// The state of the system that an operation met.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    #[default]
    Quiet,
    /// The kinds of the active faults, and for each whether it hit the node of the operation.
    UnderFault(BTreeMap<String, bool>),
    Recovery {
        is_hit: bool,
    },
}

impl Situation {
    /// The scopes of all operations in this situation.
    pub(super) fn scopes(&self) -> Vec<Scope> {
        let mut scopes = vec![Scope::default()];
        let mut add = |phase: Phase, is_hit: bool| {
            let all = Scope::new(phase, Operations::All);
            let clients = if is_hit { ClientGroup::Hit } else { ClientGroup::Others };
            scopes.extend([Scope { clients, ..all.clone() }, all]);
        };
        match self {
            Situation::Quiet => scopes.push(Scope::new(Phase::Quiet, Operations::All)),
            Situation::Recovery { is_hit } => add(Phase::Recovery, *is_hit),
            Situation::UnderFault(kinds) => {
                add(Phase::UnderFault, self.is_hit());
                kinds.iter().for_each(|(kind, is_hit)| add(Phase::Fault(kind.clone()), *is_hit));
            }
        }
        scopes
    }

    pub(super) fn is_in(&self, scope: &Scope) -> bool {
        self.scopes().iter().any(|own| own.phase == scope.phase && own.clients == scope.clients)
    }

    fn is_hit(&self) -> bool {
        match self {
            Situation::Quiet => false,
            Situation::UnderFault(kinds) => kinds.values().any(|is_hit| *is_hit),
            Situation::Recovery { is_hit } => *is_hit,
        }
    }
}

/// A fault with the whole time in which it can affect operations.
struct Influence<'a> {
    fault: &'a FaultFigures,
    targets: Vec<String>,
    /// The time from which it was being installed. Its start is recorded when that is complete.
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
    operations: &mut [DueOperation<'_>],
    faults: &[FaultFigures],
    records: &[FaultRecord],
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
        let mut situation = situation(operation, &remaining[..begun]);
        // A backlog that a fault has caused is no part of the quiet time.
        if situation == Situation::Quiet
            && let Some(awaited) = latest.get(&operation.client).filter(|it| it.end > operation.due)
            && situations[awaited.situation] != Situation::Quiet
        {
            situation = Situation::Recovery { is_hit: situations[awaited.situation].is_hit() };
        }
        operation.situation = *positions.entry(situation).or_insert_with_key(|situation| {
            situations.push(situation.clone());
            situations.len() - 1
        });
        if operation.outcome != Outcome::Dropped {
            let DueOperation { client, end, situation, .. } = *operation;
            latest.insert(client, Latest { end, situation });
        }
    }
    situations
}

fn influence<'a>(
    fault: &'a FaultFigures,
    all: &[FaultFigures],
    records: &[FaultRecord],
) -> Influence<'a> {
    let record = records.iter().find(|record| record.index == fault.index);
    let timed = record.filter(|record| record.parameters.get(record::EVENT).is_none());
    let next_start = all.iter().map(|other| other.start).find(|start| *start > fault.end);
    Influence {
        fault,
        targets: fault.targets.iter().map(ToString::to_string).collect(),
        from: timed.map_or(fault.start, |record| record.planned_time.min(fault.start)),
        until: match fault.recovery {
            None => fault.end,
            Some(recovery) => recovery.end().or(next_start).unwrap_or(u64::MAX),
        },
    }
}

/// `begun` are the faults that were being installed by the end of the operation.
fn situation(operation: &DueOperation<'_>, begun: &[Influence<'_>]) -> Situation {
    let hits = |it: &Influence<'_>| it.targets.iter().any(|node| Some(&**node) == operation.node);
    let unhealed = || begun.iter().filter(|it| operation.due < it.fault.end);
    let is_installed = |it: &Influence<'_>| it.fault.start <= operation.end;
    // A fault can wait for the nodes of another, so it counts early only if it is alone.
    let counts_early = !unhealed().any(is_installed);
    let mut kinds: BTreeMap<String, bool> = BTreeMap::new();
    for active in unhealed().filter(|it| counts_early || is_installed(it)) {
        *kinds.entry(active.fault.kind.clone()).or_default() |= hits(active);
    }
    if !kinds.is_empty() {
        return Situation::UnderFault(kinds);
    }
    let recovering = begun.iter().filter(|it| operation.due < it.until);
    recovering.map(hits).max().map_or(Situation::Quiet, |is_hit| Situation::Recovery { is_hit })
}
