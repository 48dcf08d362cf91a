//! Decides which faults and runs the system of an adapter file supports.

use std::collections::BTreeSet;
use std::time::Duration;

use nemesis::fault::{FAULTS, FaultKind, split_faults};
use nemesis::faults::{MEMBERSHIP, SNAPSHOT, TRANSFER, WIPE};
use systems::{Adapter, Operator};
use workloads::history::Value;
use workloads::workload::Workload;

use super::resolved::ResolvedRun;
use crate::run::spec::FinalReads;
use crate::run::{RunSpec, read_only};
use crate::scenario::Scenario;
use crate::usage::BadUsage;

/// Minimum time between two comparisons of the replicas.
const COMPARISON_MIN: Duration = Duration::from_millis(100);

/// A fault that needs a command of `[operators]`.
struct AdminCommandFault {
    kind: &'static FaultKind,
    operator: Operator,
    reason: &'static str,
}

const OPERATOR_FAULTS: [AdminCommandFault; 4] = [
    AdminCommandFault {
        kind: &MEMBERSHIP,
        operator: Operator::Members,
        reason: "it needs operators.members in the adapter file",
    },
    AdminCommandFault {
        kind: &WIPE,
        operator: Operator::Members,
        reason: "it needs operators.members in the adapter file",
    },
    AdminCommandFault {
        kind: &TRANSFER,
        operator: Operator::Transfer,
        reason: "it needs operators.transfer in the adapter file",
    },
    AdminCommandFault {
        kind: &SNAPSHOT,
        operator: Operator::Snapshot,
        reason: "it needs operators.snapshot in the adapter file",
    },
];

/// The reason why the system cannot have this fault, or none if it can.
pub fn missing_fault(adapter_file: &Adapter, kind: &FaultKind) -> Option<&'static str> {
    if adapter_file.external.is_some() && !kind.is_outside_nodes() {
        return Some("it needs nodes that the harness runs");
    }
    if kind.needs_adapter() && adapter_file.own_faults().is_empty() {
        return Some("it needs a [[fault]]");
    }
    if let Some(reason) = crate::run::load_source::of(adapter_file).missing_fault(kind) {
        return Some(reason);
    }
    if adapter_file.has_services() && !nemesis::aim::can_have(kind, &adapter_file.services(0)) {
        return Some("too many nodes are exempt from this fault by `spare` in the adapter file");
    }
    let fault = OPERATOR_FAULTS.iter().find(|fault| fault.kind == kind)?;
    (!adapter_file.has_operator(fault.operator)).then_some(fault.reason)
}

/// Whether a fault would show only that the nodes keep no data, as the adapter file has declared.
pub fn needs_kept_data(adapter_file: &Adapter, kind: &FaultKind) -> bool {
    // A custom workload can override the value of `[node]`, which the empty name asks for.
    let mut workloads = adapter_file.offered_workloads().into_iter().map(|it| it.name).chain([""]);
    kind.forgets && !workloads.any(|name| adapter_file.keeps_data(name))
}

/// The faults that `all` in this list does not stand for, because the nodes keep no data. A fault
/// that the list also names is not among them.
pub fn omitted_faults(adapter_file: &Adapter, list: &str) -> Vec<&'static FaultKind> {
    let names = Vec::from_iter(split_faults(list).into_iter().map(|(name, _)| name));
    let is_implied = |kind: &FaultKind| names.contains(&"all") && !names.contains(&kind.name);
    FAULTS
        .iter()
        .copied()
        .filter(|it| is_implied(it) && needs_kept_data(adapter_file, it))
        .collect()
}

/// Tells the user why these [`omitted_faults`] are left out.
pub fn note_omitted_faults(kinds: &[&FaultKind]) {
    if !kinds.is_empty() {
        platform::output::note(&format!(
            "note: `keeps-data = false` leaves out the faults that restart a node or need its \
             disk: {}\n\
             hint: name one in --faults to inject it anyway",
            Vec::from_iter(kinds.iter().map(|kind| kind.name)).join(", ")
        ));
    }
}

/// The reason why the system does not support this run, on one line. `None` if it does.
pub fn refusal_reason(spec: &RunSpec) -> Option<String> {
    ResolvedRun::resolve(spec.clone()).err().map(|BadUsage(reason)| reason.replace('\n', "; "))
}

/// Refuses faults that the system cannot have. `--faults all` skips such faults, and so do the steps
/// that such a run has recorded, which have seeds.
pub(super) fn check_faults(run: &ResolvedRun) -> Result<(), BadUsage> {
    let adapter_file = run.adapter_file();
    for kind in &run.faults {
        let Some(reason) = missing_fault(&adapter_file, kind) else { continue };
        let scenario = run.spec.scenario.as_deref().and_then(|path| Scenario::read(path).ok());
        let is_drawn = run.all_faults && scenario.is_none();
        let steps = scenario.iter().flat_map(|scenario| &scenario.steps).chain(&run.spec.steps);
        let seeds =
            Vec::from_iter(steps.filter(|step| step.kind() == kind.name).map(|step| step.seed));
        if seeds.contains(&None) || seeds.is_empty() && !is_drawn {
            return Err(BadUsage(format!(
                "the system does not support the fault {}: {reason}",
                kind.name
            )));
        }
    }
    Ok(())
}

/// The workload without the operations of `--without-operations`. It must keep a read and a write.
pub fn without_operations(
    adapter_file: &Adapter,
    workload: &'static Workload,
    names: Option<&str>,
) -> Result<&'static Workload, BadUsage> {
    let rest = check::promise::without_operations(workload, names);
    let effects = adapter_file.effects(workload.name);
    let sides = |workload: &Workload| {
        BTreeSet::from_iter(workload.required.iter().map(|f| effects.only_reads(f, &Value::Null)))
    };
    if sides(rest) == sides(workload) && rest.required.len() >= workload.required.len().min(2) {
        return Ok(rest);
    }
    Err(BadUsage(format!(
        "the workload {} tests nothing without {}",
        workload.name,
        names.unwrap_or_default()
    )))
}

/// Refuses steps with a `[[fault]]` that the adapter file does not have in this execution mode.
pub(super) fn check_commands(run: &ResolvedRun) -> Result<(), String> {
    let adapter_file = run.adapter_file();
    let faults = adapter_file.own_faults();
    run.plan.iter().filter(|planned| planned.kind.needs_adapter()).try_for_each(|planned| {
        nemesis::faults::check_command(faults, &planned.fault.variant(), run.spec.is_simulated())
    })
}

/// Refuses ways to expose hidden damage that the system or the workload does not have.
pub(super) fn check_exposures(run: &ResolvedRun) -> Result<(), String> {
    let adapter_file = run.adapter_file();
    if run.spec.final_reads == FinalReads::EachLeader
        && !adapter_file.has_operator(Operator::Transfer)
    {
        return Err(
            "--final-reads each-leader needs operators.transfer in the adapter file".to_owned()
        );
    }
    if run.spec.compare_every.is_some_and(|pause| pause < COMPARISON_MIN) {
        return Err(format!("--compare-every must be at least {COMPARISON_MIN:?}"));
    }
    match run.spec.read_only_nodes {
        0 => Ok(()),
        count if usize::from(count) >= adapter_file.served_nodes(run.spec.nodes) => {
            Err("--read-only-nodes leaves no node for writes".to_owned())
        }
        _ => run
            .parts
            .iter()
            .find_map(|part| read_only::refusal_reason(&adapter_file, part.workload))
            .map_or(Ok(()), |reason| Err(format!("--read-only-nodes: {reason}"))),
    }
}

/// Refuses names in `--with-operations` that no workload of the run has.
pub(super) fn check_added_operations(run: &ResolvedRun) -> Result<(), BadUsage> {
    let optional = run.parts.iter().flat_map(|part| part.workload.optional_operations());
    let known = Vec::from_iter(optional.map(|operation| operation.name));
    match run.spec.added_operations().find(|name| !known.contains(name)) {
        Some(_) if known.is_empty() => Err(BadUsage(format!(
            "--with-operations: the workload {} has no optional operations",
            run.workload_name()
        ))),
        Some(name) => {
            Err(crate::usage::unknown_name_error("optional operation", name, known.into_iter()))
        }
        None => Ok(()),
    }
}

/// A scenario may be shorter than its warm-up, because `shrink` cuts runs.
pub(super) fn check_warm_up(ResolvedRun { spec, .. }: &ResolvedRun) -> Result<(), BadUsage> {
    if spec.scenario.is_none() && spec.warm_up.is_some_and(|time| time >= spec.time_limit) {
        return Err(BadUsage(
            "--warm-up leaves nothing to measure\n\
             hint: the warm-up counts towards --time-limit, so make it shorter"
                .to_owned(),
        ));
    }
    Ok(())
}
