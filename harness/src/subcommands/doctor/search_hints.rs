//! The parts of a description that give `hunt` more to find.

use systems::{Adapter, Operator, OwnFault};

use super::checklist::Checklist;

/// The setting that makes snapshots and compaction frequent, by convention.
const LIMITS: &str = "limits";

struct Lack {
    part: &'static str,
    benefit: &'static str,
}

pub(super) fn name_lacks(checklist: &Checklist, description: &Adapter) {
    lacks(description).iter().for_each(|lack| checklist.absent(lack.part, lack.benefit));
    if description.has_process_per_client() {
        let benefit =
            "would let one process serve all clients of a node, which saves most of their CPU time";
        checklist.absent("client.concurrent", benefit);
    }
    for name in ["nodes", "without-operations"] {
        let is_general = description.run_options().any(|(own, _)| own == name);
        let values = description.hunt().options.get(name).filter(|_| !is_general);
        if !description.is_built_in() && values.is_some_and(|it| it.len() == 1 || name != "nodes") {
            let benefit =
                format!("would apply `{name}` of `hunt.options` to `run` and `suite` too");
            checklist.absent(&format!("options.{name}"), &benefit);
        }
    }
}

fn lacks(description: &Adapter) -> Vec<Lack> {
    let drawn = description.drawn_settings();
    let has_guarantee = drawn.iter().any(|(name, _)| *name != LIMITS);
    let has_limits = drawn.iter().any(|(name, _)| *name == LIMITS)
        || description.uses_option("snapshot_entries");
    let has_maintenance = description.own_faults().iter().any(OwnFault::is_administrative)
        || description.has_operator(Operator::Snapshot);
    let lacks = [
        (!has_guarantee).then_some(Lack { part: "settings.NAME.hunt", benefit: "would let `hunt` test the strongest guarantee, if that is not the default" }),
        (!has_limits).then_some(Lack { part: "settings.limits.hunt", benefit: "would give `hunt` small limits, which make snapshots and compaction frequent" }),
        (!has_maintenance).then_some(Lack { part: "fault.run", benefit: "would let `hunt` crash nodes during maintenance commands, such as a compaction" }),
    ];
    lacks.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_missing_parts_are_named() {
        let parts = |name| {
            Vec::from_iter(lacks(&systems::description(name).unwrap()).iter().map(|lack| lack.part))
        };
        assert_eq!(parts("rabbitmq"), ["settings.NAME.hunt", "settings.limits.hunt", "fault.run"]);
        assert_eq!(parts("nats"), [""; 0]);
    }
}
