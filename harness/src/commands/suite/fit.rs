//! Decides which faults and cases a described system can have.

use std::ffi::OsString;

use clap::Parser;
use nemesis::fault::{FaultKind, is_all};
use nemesis::faults::{MEMBERSHIP, SNAPSHOT, TRANSFER, WIPE};
use systems::{Adapter, Operator};

use super::record::Case;
use crate::run::RunSpec;
use crate::run::args::RunArgs;
use crate::run::options::RunOptions;
use crate::run::subject::Subject;
use crate::scenario;
use crate::usage::BadUsage;

/// The faults that need a command of `[operators]`, each with that command.
const OF_OPERATORS: [(&FaultKind, Operator, &str); 4] = [
    (&MEMBERSHIP, Operator::Members, "it needs operators.members"),
    (&WIPE, Operator::Members, "it needs operators.members"),
    (&TRANSFER, Operator::Transfer, "it needs operators.transfer"),
    (&SNAPSHOT, Operator::Snapshot, "it needs operators.snapshot"),
];

/// The arguments with which a run has this system, from any working directory.
pub(crate) fn system_arguments(subject: &Subject) -> Vec<String> {
    let adapter = subject.adapter.iter().map(|path| format!("--adapter={}", path.display()));
    [format!("--system={}", subject.entry.name)].into_iter().chain(adapter).collect()
}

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

/// The reason why the system that the case names cannot have it, on one line; none if it can.
///
/// # Errors
/// Fails if no system can have it, because its arguments are not those of a run.
pub(crate) fn refusal(case: &Case) -> Result<Option<String>, BadUsage> {
    let options = match RunOptions::resolve(run_args(case)?) {
        Ok(options) => options,
        Err(BadUsage(reason)) => return Ok(Some(reason.replace('\n', "; "))),
    };
    let description = options.description();
    let mut requested = options.faults.iter().filter(|_| !is_all(&options.faults));
    Ok(requested.find_map(|kind| {
        let reason = missing_fault(&description, kind)?;
        Some(format!("the system does not have the fault {}: {reason}", kind.name))
    }))
}

/// The options of a run of this case.
pub(crate) fn run_args(case: &Case) -> Result<RunArgs, BadUsage> {
    let words = ["harness".to_owned(), format!("--workload={}", case.workload)];
    let words = words.into_iter().chain(case.faults_argument()).chain(case.arguments.clone());
    let words = scenario::expand(words.map(OsString::from).collect())
        .map_err(|error| BadUsage(error.to_string()))?;
    let spec = RunSpec::try_parse_from(&words[1..]).map_err(|error| {
        let text = error.to_string();
        BadUsage(text.lines().next().unwrap_or_default().replacen("error: ", "", 1))
    })?;
    Ok(spec.args)
}
