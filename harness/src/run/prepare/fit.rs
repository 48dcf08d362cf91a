//! Decides which faults and runs a described system can have.

use nemesis::fault::{FaultKind, is_all};
use nemesis::faults::{MEMBERSHIP, SNAPSHOT, TRANSFER, WIPE};
use systems::{Adapter, Operator};

use super::resolved::ResolvedRun;
use crate::run::RunSpec;
use crate::usage::BadUsage;

/// The faults that need a command of `[operators]`, each with that command.
const OF_OPERATORS: [(&FaultKind, Operator, &str); 4] = [
    (&MEMBERSHIP, Operator::Members, "it needs operators.members"),
    (&WIPE, Operator::Members, "it needs operators.members"),
    (&TRANSFER, Operator::Transfer, "it needs operators.transfer"),
    (&SNAPSHOT, Operator::Snapshot, "it needs operators.snapshot"),
];

/// The reason why the system cannot have this fault, or none if it can.
pub(crate) fn missing_fault(description: &Adapter, kind: &FaultKind) -> Option<&'static str> {
    if description.external.is_some() && !kind.is_outside_nodes() {
        return Some("it needs nodes that the harness runs");
    }
    if kind.needs_adapter() && description.fault_commands().is_empty() {
        return Some("it needs a [[fault]]");
    }
    let (_, operator, reason) = OF_OPERATORS.iter().find(|(known, ..)| *known == kind)?;
    (!description.has_operator(*operator)).then_some(reason)
}

/// The reason why the system of a run cannot have it, on one line; none if it can.
pub(crate) fn refusal(spec: &RunSpec) -> Option<String> {
    let run = match ResolvedRun::resolve(spec.clone()) {
        Ok(run) => run,
        Err(BadUsage(reason)) => return Some(reason.replace('\n', "; ")),
    };
    let description = run.description();
    let mut requested = run.faults.iter().filter(|_| !is_all(&run.faults));
    requested.find_map(|kind| {
        let reason = missing_fault(&description, kind)?;
        Some(format!("the system does not have the fault {}: {reason}", kind.name))
    })
}
