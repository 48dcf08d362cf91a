//! The lines of `doctor` about the machine.

use campaign::evaluation::Untested;
use campaign::executor::machine::{Machine, MissingCapability};
use nemesis::fault::FAULTS;
use runner::run::prepare::fit::missing_fault;
use runner::run::{RunSpec, World};
use systems::Adapter;

use super::checklist::Checklist;

/// The table of `doctor` without a system.
pub(super) fn table() -> anyhow::Result<String> {
    let machine = Machine::probe(Some(&std::env::temp_dir()))?;
    let simulated = machine
        .without_simulation
        .map_or("yes".to_owned(), |MissingCapability { reason, remedy }| {
            format!("no   {reason}\n{:25}enable: {remedy}", "")
        });
    Ok(format!(
        "{:20}{simulated}\n{}",
        "simulation",
        platform::render_report(&machine.capabilities)
    ))
}

/// Lists the execution modes and faults that this machine cannot offer the system. Returns whether its nodes can run.
pub(super) fn check(
    checklist: &Checklist,
    system: &Adapter,
    spec: &RunSpec,
) -> anyhow::Result<bool> {
    let folder = std::env::temp_dir();
    let machine = Machine::probe(system.simulated_refusal().is_none().then_some(&folder))?;
    let mut untested = Untested::default();
    untested.check_run(&machine, &spec.clone().world(World::Sealed), system);
    let can_run = untested.check_run(&machine, spec, system);
    for kind in FAULTS.iter().filter(|kind| can_run && missing_fault(system, kind).is_none()) {
        untested.check_fault(&machine, spec, kind);
    }
    for (MissingCapability { reason, remedy }, names) in untested.by_capability() {
        let names = names.join(", ");
        checklist.note("machine", &format!("{reason}, so it cannot test {names}; hint: {remedy}"));
    }
    Ok(can_run)
}
