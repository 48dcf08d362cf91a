//! The parts of an adapter file that give `hunt` more to find.

use systems::{Adapter, Operator, OwnFault};

use super::checklist::Checklist;

/// The setting that makes snapshots and compaction frequent, by convention.
const LIMITS: &str = "limits";
/// The setting that makes elections quick, by convention.
const TIMEOUTS: &str = "timeouts";

pub(super) fn name_lacks(checklist: &mut Checklist, adapter_file: &Adapter) {
    lacks(adapter_file).into_iter().for_each(|part| checklist.record_missing_optional(part));
    if adapter_file.has_process_per_client() {
        checklist.record_missing_optional("client.concurrent");
    }
    for name in ["nodes", "without-operations"] {
        let is_general = adapter_file.run_options().any(|(own, _)| own == name);
        let values = adapter_file.hunt().options.get(name).filter(|_| !is_general);
        if !adapter_file.is_built_in() && values.is_some_and(|it| it.len() == 1 || name != "nodes")
        {
            checklist.record_missing_optional(&format!("options.{name}"));
        }
    }
}

fn lacks(adapter_file: &Adapter) -> Vec<&'static str> {
    let drawn = adapter_file.drawn_settings();
    let has_guarantee = drawn.iter().any(|(name, _)| ![LIMITS, TIMEOUTS].contains(name));
    let has_limits = drawn.iter().any(|(name, _)| *name == LIMITS)
        || adapter_file.uses_option("snapshot_entries");
    let lacks_timeouts = adapter_file.has_failover()
        && !adapter_file.is_built_in()
        && drawn.iter().all(|(name, _)| *name != TIMEOUTS);
    let has_maintenance = adapter_file.own_faults().iter().any(OwnFault::is_administrative)
        || adapter_file.has_operator(Operator::Snapshot);
    let lacks = [
        (!has_guarantee).then_some("settings.NAME.hunt"),
        (!has_limits).then_some("settings.limits.hunt"),
        lacks_timeouts.then_some("settings.timeouts.hunt"),
        (!has_maintenance).then_some("fault.run"),
    ];
    lacks.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_missing_parts_are_named() {
        let parts = |name| lacks(&systems::adapter_file(name).unwrap());
        assert_eq!(parts("rabbitmq"), ["settings.NAME.hunt", "settings.limits.hunt", "fault.run"]);
        assert_eq!(parts("nats"), [""; 0]);
    }
}
