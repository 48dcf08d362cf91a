//! Decides which faults and runs a described system can have.

use nemesis::fault::{FaultKind, Requirement, is_all};
use nemesis::faults::{MEMBERSHIP, SNAPSHOT, TRANSFER, WIPE};
use systems::{Adapter, Operator};

use super::resolved::ResolvedRun;
use crate::run::RunSpec;
use crate::usage::BadUsage;

/// A fault that needs a command of `[operators]`.
struct OperatorFault {
    kind: &'static FaultKind,
    operator: Operator,
    reason: &'static str,
}

const OPERATOR_FAULTS: [OperatorFault; 4] = [
    OperatorFault {
        kind: &MEMBERSHIP,
        operator: Operator::Members,
        reason: "it needs operators.members",
    },
    OperatorFault {
        kind: &WIPE,
        operator: Operator::Members,
        reason: "it needs operators.members",
    },
    OperatorFault {
        kind: &TRANSFER,
        operator: Operator::Transfer,
        reason: "it needs operators.transfer",
    },
    OperatorFault {
        kind: &SNAPSHOT,
        operator: Operator::Snapshot,
        reason: "it needs operators.snapshot",
    },
];

/// The reason why the system cannot have this fault, or none if it can.
pub(crate) fn missing_fault(description: &Adapter, kind: &FaultKind) -> Option<&'static str> {
    if description.external.is_some() && !kind.is_outside_nodes() {
        return Some("it needs nodes that the harness runs");
    }
    if kind.needs_adapter() && description.own_faults().is_empty() {
        return Some("it needs a [[fault]]");
    }
    if description.has_own_load() && kind.requirements.contains(&Requirement::Clients) {
        return Some("it needs a client");
    }
    if description.has_services() && !nemesis::aim::can_have(kind, &description.services(0)) {
        return Some("too few nodes are not spared from it");
    }
    let fault = OPERATOR_FAULTS.iter().find(|fault| fault.kind == kind)?;
    (!description.has_operator(fault.operator)).then_some(fault.reason)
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
