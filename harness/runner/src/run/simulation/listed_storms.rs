//! Storms whose decisions a scenario lists as steps.
//!
//! The tracer performs these steps, and the harness inside gets the storm without them. So the run is exactly the same
//! as the run in which the storm made these decisions itself, and `shrink` can then drop them one by one.

use std::time::Duration;

use nemesis::faults::{HOLD, STORM_STEPS};
use nemesis::spec::Target;
use record::{FaultOutcome, FaultRecord};
use serde_json::json;
use tracer::storms::{DOWN, Listed, Stall};

use crate::scenario::Step;

/// Takes the decisions of listed storms out of the steps, and makes these storms look like any other.
pub(super) fn take_decisions(steps: &mut Vec<Step>) -> Listed {
    let storms = Vec::from_iter(steps.iter().filter(|it| it.fault.is_listed_storm()).cloned());
    let has_storm = |of_holds| storms.iter().any(|it| (*it.fault.kind == HOLD) == of_holds);
    let mut listed =
        Listed { stalls: has_storm(true).then(Vec::new), crashes: has_storm(false).then(Vec::new) };
    steps.retain(|step| {
        let is_during = |storm: &Step| {
            storm.kind() == step.kind() && (storm.at..=storm.end()).contains(&step.at)
        };
        let [from, until] = [step.at, step.end()].map(|time| time.as_nanos() as u64);
        match (&step.fault.target, &step.fault.named_nodes()[..]) {
            _ if step.fault.has_parameters() || !storms.iter().any(is_during) => return true,
            (Target::Link(sender, receiver), _) => {
                listed.stalls.get_or_insert_default().push(Stall {
                    link: (sender.0, receiver.0),
                    from,
                    until,
                });
            }
            (Target::Nodes(_), [node]) if step.length == DOWN => {
                listed.crashes.get_or_insert_default().push((from, node.0))
            }
            _ => return true,
        }
        false
    });
    for storm in steps.iter_mut().filter(|step| step.fault.is_listed_storm()) {
        storm.fault.set_listed(false);
    }
    listed
}

/// The records of the listed holds that have kept a message back, which the record of their storm names. They follow
/// the other `faults` of the run.
pub(super) fn records_of_holds(steps: &[Step], faults: &[FaultRecord]) -> Vec<FaultRecord> {
    if take_decisions(&mut steps.to_vec()).stalls.is_none() {
        return Vec::new();
    }
    let texts =
        faults.iter().filter_map(|storm| storm.parameters[STORM_STEPS].as_array()).flatten();
    let holds = texts.filter_map(|text| text.as_str()?.parse::<Step>().ok());
    let nanoseconds = |time: Duration| time.as_nanos() as u64;
    let record = |(index, hold): (u64, Step)| {
        let targets = hold.fault.named_nodes();
        let [from, to] = [targets[0], targets[1]];
        FaultRecord {
            index,
            kind: HOLD.name.to_owned(),
            description: format!("hold: packets from {from} to {to}"),
            targets,
            parameters: json!({ "links": [format!("{from}->{to}")], "quorum_left": false }),
            planned_time: nanoseconds(hold.at),
            began_time: None,
            installed_time: Some(nanoseconds(hold.at)),
            healed_time: Some(nanoseconds(hold.end())),
            outcome: FaultOutcome::Installed,
            reason: None,
            heal_failure: None,
            evidence: json!({ "summary": "the simulator kept messages of the nodes back" }),
        }
    };
    let first = faults.iter().map(|fault| fault.index + 1).max().unwrap_or(0);
    (first..).zip(holds).map(record).collect()
}

#[cfg(test)]
#[test]
fn only_named_faults_during_a_listed_storm_of_their_kind_are_its_decisions() {
    let parse = |texts: &[&str]| Vec::from_iter(texts.iter().map(|it| it.parse::<Step>().unwrap()));
    let others = ["2s for 1s: kill n1", "2s for 1s: hold to leader", "5s for 1s: hold n1 to n2"];
    let mut steps = parse(&["1s for 3s: hold storm, 1s, listed", "2s for 1s: hold n2 to n3"]);
    steps.extend(parse(&others));
    let listed = take_decisions(&mut steps);
    assert_eq!(steps, [parse(&["1s for 3s: hold storm, 1s"]), parse(&others)].concat());
    let stall = Stall { link: (2, 3), from: 2_000_000_000, until: 3_000_000_000 };
    assert_eq!((listed.stalls, listed.crashes), (Some(vec![stall]), None));
}
