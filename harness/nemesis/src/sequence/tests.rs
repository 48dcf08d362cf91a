use super::*;
use crate::fault::{ClusterShape, fault_kind};
use crate::faults::{at_moment, on_same_node};
use crate::injector::planned_record;

/// A step such as `kill one`, with its times in milliseconds.
fn step(start: u64, stop: u64, text: &str) -> PlannedFault {
    let (name, variant) = text.split_once(' ').unwrap();
    let kind = fault_kind(name).unwrap();
    let cluster = ClusterShape { nodes: 3, keep_quorum: false };
    let listed = (kind.variants)(cluster).into_iter().find(|fault| fault.variant() == variant);
    let fault = listed
        .or(on_same_node(kind, variant, cluster))
        .or(variant.parse().ok().and_then(|it| at_moment(kind, &it, 3).ok()));
    let [start, stop] = [start, stop].map(Duration::from_millis);
    PlannedFault { start, stop, kind, fault: fault.unwrap(), seed: 0 }
}

fn begin(sequence: &Sequence, index: usize, node: u16) {
    let mut record = planned_record(index, "kill", "one", 0);
    record.outcome = FaultOutcome::Installed;
    record.targets = vec![NodeId(node)];
    sequence.record_step(&mut record);
}

#[test]
fn near_steps_form_an_episode_and_the_ending_is_one_of_its_own() {
    let plan = [
        step(1000, 3000, "pause one"),
        step(1100, 1200, "kill one"),
        step(3499, 3600, "kill one"),
        step(4100, 4200, "kill one, after sync"),
        step(0, 600, "partition same, both"),
        step(4400, 4700, "kill all"),
    ];
    let sequence = Sequence::in_episodes(&plan, EPISODE_GAP, Some(5));
    let described = |episode: &Episode| format!("{:?} {}", episode.start, episode.kinds.join("+"));
    assert_eq!(
        Vec::from_iter(sequence.episodes().iter().map(described)),
        ["1s pause+kill", "4.1s kill+partition", "4.4s kill"]
    );
}

#[test]
fn an_episode_begins_only_after_a_confirmed_recovery() {
    let plan = [1000, 2000, 3000, 4000].map(|start| step(start, start + 100, "kill one"));
    let sequence = Sequence::in_episodes(&plan, EPISODE_GAP, None);
    let begins = |index: usize| {
        sequence.decide_next_episode(Duration::ZERO);
        sequence.wait_for_permission(index).is_ok()
    };
    assert!(begins(0));
    begin(&sequence, 0, 1);
    assert!(!begins(1), "the fault is in force");
    assert_eq!(*sequence.watch_unconfirmed_recovery().borrow(), None);
    sequence.finish(0, || Duration::from_millis(2500));
    assert!(!begins(2), "the cluster has not recovered");
    let healed = sequence.watch_unconfirmed_recovery().borrow().unwrap();
    sequence.confirm_recovery(healed);
    assert!(begins(3));
    assert_eq!(sequence.latest_episode(), Some(0));
}

#[test]
fn same_is_the_node_of_the_step_before_in_the_list() {
    // The record of the step at an event has the last index.
    let plan = [
        step(0, 100, "pause one"),
        step(0, 100, "pause thread, after sync"),
        step(0, 100, "kill same"),
        step(0, 100, "partition same, both"),
    ];
    let sequence = Sequence::new(&plan);
    begin(&sequence, 0, 1);
    assert_eq!(sequence.same_node(1), None);
    begin(&sequence, 3, 2);
    assert_eq!(sequence.wait_for_permission(1), Ok(()));
    assert_eq!(sequence.same_node(1), Some(NodeId(2)));
    sequence.finish(1, || Duration::ZERO);
    assert_eq!(sequence.wait_for_permission(2), Err("the step before never began"));
}
