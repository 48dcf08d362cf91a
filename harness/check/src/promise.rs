//! The properties that a run must have, and their checks.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use record::ReadMode;
use report::combined::Clients;
use report::recorded_run;
use report::results::RunInfo;
use report::run_options::RunOptions;
use workloads::checker::{Budget, Check, CheckOptions, CheckerInfo, Verdict};
use workloads::history::{Event, Operation, operations};
use workloads::registry::{checker, checkers};
use workloads::workload::{Expectation, Interface, Workload};

use crate::checker::Checker;
use crate::table;

/// The guarantees against which a run is checked.
#[derive(Debug, Clone, Copy)]
pub struct Promise {
    /// The read mode, on which the guarantees of a workload depend.
    pub read_mode: ReadMode,
    /// A property that replaces the workload's guarantees, such as `snapshot-isolation`.
    pub property: Option<&'static str>,
}

impl Promise {
    /// The guarantees against which a recorded run is checked. Old runs without a read mode have the only one that
    /// existed then.
    fn of_run(
        options: &RunOptions,
        property: Option<&str>,
        workload: &Workload,
    ) -> anyhow::Result<Promise> {
        let read_mode = match &options.judged_read_mode {
            None => ReadMode::Linearizable,
            Some(mode) => serde_json::from_value(mode.as_str().into())
                .with_context(|| format!("run.json: unknown read mode {mode:?}"))?,
        };
        let property = property.map(|name| {
            checkable_properties(workload)
                .find(|offered| name == *offered)
                .with_context(|| format!("run.json: unknown property {name:?}"))
        });
        Ok(Promise { read_mode, property: property.transpose()? })
    }

    /// The expected properties of a workload. Not empty if the property is [`checkable_properties`] for it.
    pub fn expectations(self, workload: &Workload) -> Vec<Expectation> {
        let expectations = match self.read_mode {
            ReadMode::Linearizable => workload.expectations,
            ReadMode::Local => workload.local_expectations,
        };
        let Some(property) = self.property else { return expectations.to_vec() };
        let mut judged: Vec<Expectation> = expectations
            .iter()
            .filter(|expected| checker(expected.model, Some(property)).is_some())
            .map(|expected| Expectation { property, ..*expected })
            .collect();
        // Several expectations of one model become the same.
        judged.dedup();
        judged
    }
}

/// One workload of a run.
#[derive(Clone, Copy)]
pub struct Part {
    /// The workload.
    pub workload: &'static Workload,
    /// The guarantees against which the workload is checked.
    pub promise: Promise,
    /// The workers that run the workload.
    pub clients: Clients,
}

impl Part {
    /// The properties that the workload is expected to have.
    pub fn expectations(&self) -> Vec<Expectation> {
        self.promise.expectations(self.workload)
    }

    /// The name of the workload, if the run has others too.
    pub fn label(&self) -> Option<&'static str> {
        (!self.clients.are_all()).then_some(self.workload.name)
    }

    /// Labels `check` with the name of the workload, if the run has other workloads too.
    pub fn labelled(&self, check: Check) -> Check {
        Check { workload: self.label().map(str::to_owned), ..check }
    }
}

/// The workloads of a recorded run; at least one.
pub fn parts_of_run(folder: &Path, info: &RunInfo) -> anyhow::Result<Vec<Part>> {
    let left_out = info.options.without_operations.as_deref();
    let Some(recorded) = info.options.parts.clone() else {
        let workload = without_operations(recorded_run::workload(folder, info)?, left_out);
        let promise = Promise::of_run(&info.options, info.options.property.as_deref(), workload)?;
        return Ok(vec![Part { workload, promise, clients: Clients::all(1) }]);
    };
    let counts: Vec<usize> = recorded.iter().map(|part| part.clients).collect();
    let is_possible = |count: &usize| (1..=usize::from(u16::MAX)).contains(count);
    anyhow::ensure!(
        counts.len() > 1 && counts.iter().all(is_possible),
        "run.json: expected several workloads, each with its number of clients"
    );
    let mut parts = Vec::new();
    for (part, clients) in recorded.into_iter().zip(Clients::divide(&counts)) {
        let workload =
            without_operations(recorded_run::read_part_workload(folder, &part.name)?, left_out);
        let promise = Promise::of_run(&info.options, part.property.as_deref(), workload)?;
        parts.push(Part { workload, promise, clients });
    }
    Ok(parts)
}

/// The workload for a run that leaves out these operations, which then need not succeed. A changed workload is leaked,
/// like the workloads of adapter files.
pub fn without_operations(workload: &'static Workload, names: Option<&str>) -> &'static Workload {
    let is_kept = |f: &&str| names.unwrap_or_default().split(',').all(|name| name.trim() != *f);
    let required = Vec::from_iter(workload.required.iter().copied().filter(is_kept));
    if required == workload.required {
        return workload;
    }
    Box::leak(Box::new(Workload { required: required.leak(), ..*workload }))
}

/// The expected properties of a recorded run, in the order of its checks.
pub fn expectations_of_run(folder: &Path) -> anyhow::Result<Vec<Expectation>> {
    let parts = parts_of_run(folder, &recorded_run::info(folder)?)?;
    Ok(parts.iter().flat_map(Part::expectations).collect())
}

/// The properties against which runs of a workload can be checked.
pub fn checkable_properties(workload: &Workload) -> impl Iterator<Item = &'static str> {
    let judges = |it: &&CheckerInfo| {
        workload.expectations.iter().any(|expected| it.models.contains(&expected.model))
    };
    let offered: BTreeSet<_> = checkers().filter(judges).map(|info| info.property).collect();
    offered.into_iter()
}

/// Runs all checks of a workload on a recorded history. A check that cannot decide is unknown, and
/// gives the reason.
pub fn checks(
    workload: &Workload,
    promise: Promise,
    events: &[Event],
    budget: &dyn Budget,
) -> Vec<Check> {
    let operations = match operations(events) {
        Ok(operations) => operations,
        Err(error) => return vec![not_judged(&error.to_string())],
    };
    let mut checks: Vec<Check> = promise
        .expectations(workload)
        .iter()
        .map(|expected| property(&operations, expected, workload, budget))
        .collect();
    // The commands of a test template have a check of their own.
    if !workload.expectations.is_empty() || !workload.required.is_empty() {
        checks.push(workloads::checker::check_exercised(&operations, workload.required));
    }
    if matches!(workload.interface, Interface::Lock | Interface::Lease) && workload.is_built_in() {
        checks.extend(workloads::checker::check_expiry(&operations));
    }
    checks
}

/// Checks whether the history has the expected property.
fn property(
    operations: &[Operation],
    expected: &Expectation,
    workload: &Workload,
    budget: &dyn Budget,
) -> Check {
    if operations.is_empty() {
        return nothing_recorded();
    }
    let options =
        CheckOptions { threads: threads(), total: workload.total, ..CheckOptions::default() };
    let checked = checker_of(expected).and_then(|checker| match checker {
        // Its hints name options of `check`.
        Checker::Known(info, _) => Ok((info.check)(operations, &options, budget)?),
        Checker::Own(_) => checker.check(operations, &options, budget),
    });
    checked.unwrap_or_else(|error| not_judged(&error.to_string()))
}

fn checker_of(expected: &Expectation) -> anyhow::Result<Checker> {
    table::find(expected.model, Some(expected.property), Default::default())
}

/// Rejects a workload that cannot be checked, because it has no checker or a faulty model.
pub fn check_models(workload: &Workload) -> Result<(), String> {
    let name = workload.name;
    if workload.expectations.is_empty() || workload.local_expectations.is_empty() {
        return Err(format!("the workload {name} expects no property"));
    }
    for expected in workload.expectations {
        checker_of(expected).map_err(|error| format!("the workload {name}: {error}"))?;
    }
    Ok(())
}

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn nothing_recorded() -> Check {
    unknown("no operation was recorded", "a history without operations is inconclusive")
}

/// The check that is reported if a checker panicked. That is a defect of the harness, so the verdict is unknown.
pub fn checker_panicked() -> Check {
    unknown(
        "the checker panicked; this is a defect of the harness",
        "the checker panicked; its message is above",
    )
}

fn not_judged(reason: &str) -> Check {
    unknown("the history could not be checked", reason)
}

fn unknown(summary: &str, reason: &str) -> Check {
    Check {
        reason: Some(reason.to_owned()),
        ..Check::new("linearizable", Verdict::Unknown, summary.to_owned())
    }
}
