//! The parts of a description that give `hunt` more to find.

use systems::{Adapter, Operator, OwnFault};

use super::checklist::Checklist;

/// The setting that makes snapshots and compaction frequent, by convention.
const LIMITS: &str = "limits";

pub(super) fn name_lacks(checklist: &mut Checklist, description: &Adapter) {
    lacks(description).into_iter().for_each(|part| checklist.optional(part));
    if description.has_process_per_client() {
        checklist.optional("client.concurrent");
    }
    for name in ["nodes", "without-operations"] {
        let is_general = description.run_options().any(|(own, _)| own == name);
        let values = description.hunt().options.get(name).filter(|_| !is_general);
        if !description.is_built_in() && values.is_some_and(|it| it.len() == 1 || name != "nodes") {
            checklist.optional(&format!("options.{name}"));
        }
    }
}

fn lacks(description: &Adapter) -> Vec<&'static str> {
    let drawn = description.drawn_settings();
    let has_guarantee = drawn.iter().any(|(name, _)| *name != LIMITS);
    let has_limits = drawn.iter().any(|(name, _)| *name == LIMITS)
        || description.uses_option("snapshot_entries");
    let has_maintenance = description.own_faults().iter().any(OwnFault::is_administrative)
        || description.has_operator(Operator::Snapshot);
    let lacks = [
        (!has_guarantee).then_some("settings.NAME.hunt"),
        (!has_limits).then_some("settings.limits.hunt"),
        (!has_maintenance).then_some("fault.run"),
    ];
    lacks.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_missing_parts_are_named() {
        let parts = |name| lacks(&systems::description(name).unwrap());
        assert_eq!(parts("rabbitmq"), ["settings.NAME.hunt", "settings.limits.hunt", "fault.run"]);
        assert_eq!(parts("nats"), [""; 0]);
    }
}
