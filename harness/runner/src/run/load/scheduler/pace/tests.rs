//! Times are milliseconds.

use report::fixtures;

use super::*;
use crate::run::RunSpec;
use crate::run::prepare::resolved::ResolvedRun;

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

/// Three nodes that have served writes, and whose leader n1 is cut off at 3 s by the first of these steps.
fn cut_off(steps: &[&str]) -> Pace {
    let steps = steps.iter().map(|step| step.parse().unwrap()).collect();
    let plan = ResolvedRun::resolve(RunSpec::default().faults("none").steps(steps)).unwrap().plan;
    let mut pace = Pace::new(&plan, ms(60_000), [1, 2, 3].map(NodeId).to_vec(), true);
    (1..=3).for_each(|node| write(&mut pace, node, 100));
    pace.note_nodes(Some(NodeId(1)), &BTreeMap::new(), ms(100));
    pace.record_action_start(ms(3_000), Action::Install(0), ms(3_000));
    pace.note_fault(&record(None), ms(3_000));
    pace
}

fn record(healed: Option<u64>) -> FaultRecord {
    FaultRecord {
        installed_time: Some(3_000 * fixtures::MS),
        healed_time: healed.map(|time| time * fixtures::MS),
        ..fixtures::fault("partition", FaultOutcome::Installed)
    }
}

fn write(pace: &mut Pace, node: u16, time: u64) {
    let sent = Sent { number: 0, time: ms(time), is_write: true };
    pace.note_operation(NodeId(node), sent, true, ms(time));
    pace.note_nodes(pace.leader, &BTreeMap::new(), ms(time));
}

const FIRST: &str = "3s for 500ms: partition leader";

#[test]
fn a_fault_lasts_until_another_node_serves_and_the_next_waits_for_all() {
    let mut pace = cut_off(&[FIRST, "4500ms for 1s: partition leader"]);
    let heal = |pace: &Pace| pace.due(ms(3_500), Action::Heal(0));
    write(&mut pace, 1, 3_100);
    assert_eq!(heal(&pace), ms(23_000), "the old leader shows no failover");
    write(&mut pace, 2, 3_300);
    assert_eq!(heal(&pace), ms(23_000), "nor does a write under the old leader's lease");
    pace.note_nodes(Some(NodeId(2)), &BTreeMap::new(), ms(10_900));
    write(&mut pace, 2, 11_000);
    assert_eq!(heal(&pace), ms(11_500));
    pace.record_action_start(ms(3_500), Action::Heal(0), ms(11_500));
    pace.note_fault(&record(Some(11_500)), ms(11_500));
    let next = |pace: &Pace| pace.due(ms(4_500), Action::Install(1));
    [2, 3].into_iter().for_each(|node| write(&mut pace, node, 12_000));
    assert_eq!(next(&pace), ms(31_500));
    write(&mut pace, 1, 14_000);
    assert_eq!(next(&pace), ms(15_000));
    assert!(pace.has_room(Action::Install(1), ms(45_000)));
    assert!(!pace.has_room(Action::Install(1), ms(46_000)), "a failover takes 8 s");
}

#[test]
fn a_fault_that_deposes_nobody_ends_if_the_other_nodes_keep_serving() {
    let mut pace = cut_off(&[FIRST]);
    write(&mut pace, 2, 8_000);
    assert_eq!(pace.due(ms(3_500), Action::Heal(0)), ms(8_500));
}

#[test]
fn a_second_fault_in_a_row_waits_only_for_the_heal() {
    let mut pace = cut_off(&[FIRST, "3550ms for 1s: partition leader"]);
    pace.note_nodes(Some(NodeId(2)), &BTreeMap::new(), ms(4_400));
    write(&mut pace, 2, 4_500);
    pace.record_action_start(ms(3_500), Action::Heal(0), ms(5_000));
    pace.note_fault(&record(Some(5_100)), ms(5_100));
    assert_eq!(pace.due(ms(3_550), Action::Install(1)), ms(5_150));
}

#[test]
fn a_wait_leaves_time_for_the_other_kinds() {
    let pace = cut_off(&[FIRST, "50s for 2s: kill leader"]);
    assert_eq!(pace.due(ms(3_500), Action::Heal(0)), ms(5_500));
}
