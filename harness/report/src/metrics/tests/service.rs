//! The service that was possible, its level, and the questions that a run asked.

use serde_json::json;

use super::*;

/// From this time on the server answers one request of every `count`.
fn serves_one_of(count: u64, from: u64) -> Run {
    down_if(move |it| it.due >= from && !(it.due / 20).is_multiple_of(count))
}

impl Run {
    fn shortfall(&self) -> Option<String> {
        shortfall(&self.events, &self.faults, self.load.clone()).map(|it| it.sentence)
    }

    fn hitting(mut self, targets: &[u16]) -> Run {
        self.faults.last_mut().unwrap().targets = targets.iter().copied().map(NodeId).collect();
        self
    }
}

#[test]
fn service_below_its_earlier_level_has_not_recovered() {
    let mut run = serves_one_of(3, 3_000).kill(2_000..3_000);
    assert!(run.shortfall().unwrap().contains("the system serves 33."), "{:?}", run.shortfall());
    run.facts.recovery = None;
    assert_eq!(run.limit("recovery under 2s"), Invalid);

    let one_function =
        down_if(|it| it.due > 3_000 && it.node == 2 && it.f == "read" && it.due % 100 < 30);
    assert!(one_function.kill(2_000..3_000).shortfall().is_some());
}

#[test]
fn a_system_that_stays_a_hundred_times_slower_has_not_recovered() {
    let slow_during = |span: Range<u64>, after: u64| {
        let answer = |it: Request| Answer {
            after: if span.contains(&it.due) { after } else { 1 },
            error: None,
        };
        paced(200, 0, &["write", "read"], answer).kill(2_000..3_000).shortfall()
    };
    let sentence = slow_during(3_000..10_000, 100).unwrap();
    assert!(sentence.contains("on n1 take 100 ms, and took 1 ms"), "{sentence}");
    assert_eq!(slow_during(3_000..9_000, 100), None, "it is quick again");
    assert_eq!(slow_during(3_000..10_000, 10), None, "a new leader may be further away");
    assert_eq!(slow_during(0..10_000, 100), None, "it was never quicker");
}

#[test]
fn failures_under_the_added_load_of_a_recovery_are_no_shortfall() {
    let mut run = serves_one_of(3, 9_000).kill(8_000..9_000);
    assert!(run.shortfall().is_some());
    run.load.added = (9_000..10_000).step_by(10).map(|due| due * MS).collect();
    assert_eq!(run.shortfall(), None);
}

#[test]
fn what_a_starved_harness_sees_missed_is_unknown() {
    let mut run = down_if(|it| (3_000..7_000).contains(&it.due)).kill(2_000..3_000);
    let outcomes = |run: &Run| {
        let measurement = run.measure();
        let mut recovery = crate::recovery_check::judge(&run.facts, &measurement, &[]);
        let check = crate::recovery_check::excuse_starved(&mut recovery, &run.facts, &measurement);
        let limits = ["recovery under 2s", "availability over 90%"].map(|it| run.limit(it));
        (recovery.outcome, check.map(|it| it.reason.unwrap().contains("lower --rate")), limits)
    };
    let missed = (RecoveryOutcome::NotRecovered, None, [Invalid, Invalid]);
    assert_eq!(outcomes(&run), missed);
    run.load.starved = vec![nanoseconds(0..3_500), nanoseconds(8_000..10_000)];
    assert_eq!(outcomes(&run), missed, "most of the outage was observed fairly");
    run.load.starved = vec![nanoseconds(3_000..5_000), nanoseconds(5_100..7_000)];
    assert_eq!(outcomes(&run), (RecoveryOutcome::NotMeasured, Some(true), [Unknown, Unknown]));
}

#[test]
fn a_system_that_was_never_better_is_at_its_level() {
    let run = serves_one_of(3, 0).kill(2_000..3_000);
    assert_eq!(run.shortfall(), None);
    assert_eq!(run.limit("recovery under 100ms"), Valid);
}

#[test]
fn random_failures_at_a_steady_share_are_no_dip() {
    for (percent, seed) in
        [1, 5, 30, 70].into_iter().flat_map(|it| (0..10).map(move |seed| (it, seed)))
    {
        let fails = |it: Request| {
            let mut hasher = std::hash::DefaultHasher::new();
            std::hash::Hash::hash(&(it.due, it.node, seed), &mut hasher);
            std::hash::Hasher::finish(&hasher) % 100 < percent
        };
        let run = down_if(fails).kill(2_000..3_000);
        assert_eq!(run.limit("recovery under 1s"), Valid, "{percent} %, seed {seed}");
    }
}

#[test]
fn recovery_ends_when_service_stays() {
    let run = down_if(|it| (3_500..6_000).contains(&it.due)).kill(2_000..3_000);
    assert_eq!(run.recoveries(), ["3.01 s"]);
    assert_eq!(run.shortfall(), None);
    assert_eq!(run.limit("recovery under 2s"), Invalid);
}

#[test]
fn a_dip_long_after_the_heal_has_another_cause() {
    let run = down_if(|it| (7_000..7_500).contains(&it.due)).kill(2_000..3_000);
    assert_eq!(run.limit("recovery under 100ms"), Valid);
}

#[test]
fn an_unmarked_no_that_follows_the_data_does_not_lower_the_level() {
    let fails = |it: Request| it.f == "add" && it.due % 1_000 < it.due / 10;
    let server = |it| Answer { after: 1, error: fails(it).then_some("duplicate") };
    assert_eq!(paced(10, 0, &["add", "read"], server).kill(2_000..3_000).shortfall(), None);
}

#[test]
fn an_outage_that_only_the_heal_ended_meets_no_limit_on_failover() {
    // The second outage follows a short time of service.
    for outage in [2_000..4_000, 2_400..4_000] {
        let run = down_if(|it| outage.contains(&it.due)).kill(2_000..4_000);
        assert!(run.measure().metrics.faults[0].ended_by_heal);
        assert_eq!(run.limit("failover under 6s"), Unknown);
        assert_eq!(run.limit("failover under 1s"), Invalid);
    }
}

#[test]
fn service_during_the_heal_is_no_failover() {
    let mut run = down_if(|it| (2_000..3_900).contains(&it.due)).kill(2_000..4_000);
    assert_eq!(run.limit("failover under 6s"), Valid);
    run.faults[0].parameters = json!({ record::HEAL_BEGAN: 3_850 * MS });
    assert_eq!(run.limit("failover under 6s"), Unknown);
}

#[test]
fn a_fault_without_a_majority_has_no_failover() {
    let with_outage_until = |end| {
        let run = down_if(|it| (1_000..1_500).contains(&it.due) || (4_000..end).contains(&it.due));
        run.kill(1_000..3_000).kill(4_000..7_000).hitting(&[1, 2, 3])
    };
    let run = with_outage_until(7_000);
    assert_eq!(run.limit("failover under 1s"), Valid);
    let metrics = run.measure().metrics;
    assert_eq!(metrics.faults[1].failover, None);
    assert!(metrics.at_majority(Operations::All).unwrap().availability() > 0.95);
    assert!(run.whole().availability() < 0.7);
    assert_eq!(with_outage_until(9_000).limit("failover under 1s"), Invalid);
}

#[test]
fn a_fault_during_a_recovery_has_a_failover_that_no_limit_judges() {
    let run = down_if(|it| (1_900..3_000).contains(&it.due));
    let run = run.kill(1_000..2_000).hitting(&[2, 3]).kill(2_050..5_000).hitting(&[1]);
    let second = run.measure().metrics.faults.remove(1);
    assert_eq!(second.failover, None);
    assert_eq!(second.failover_during_recovery.map(|it| it.time), Some(951 * MS));
}

#[test]
fn writes_of_a_cut_off_node_do_not_hide_a_slow_failover() {
    let run = down_if(|it| it.node == 2 && (2_000..5_000).contains(&it.due)).kill(2_000..6_000);
    assert_eq!(run.limit("failover under 2s"), Invalid);
}

#[test]
fn a_timeout_proves_no_outage_after_its_request() {
    let lost = Answer { after: 3_000, error: Some("timeout") };
    let run = paced(100, 0, &["write"], |it| if it.due == 2_000 { lost } else { QUICK });
    assert_eq!(run.kill(1_950..8_000).limit("failover under 2s"), Unknown);
}

#[test]
fn a_limit_that_depends_on_an_unfamiliar_name_names_the_line_to_add() {
    let server = |it: Request| if it.f == "put" && it.due > 5_000 { DOWN } else { QUICK };
    let mut run = paced(10, 0, &["put", "lookup"], server);
    let check = run.limit_check("write outage under 2s");
    assert_eq!(check.verdict, Unknown);
    assert!(check.reason.unwrap().contains("effect = \"read\""));
    assert_eq!(run.limit("availability over 50%"), Valid);
    run.info.options = json!({ "effects": { &run.info.workload: { "lookup": "read" } } }).into();
    assert_eq!(run.limit("write outage under 2s"), Invalid);
}

#[test]
fn the_start_of_a_client_is_not_charged_to_the_system() {
    let mut run = run(|_| QUICK);
    run.load.dropped.push(Backlog::new(0, nanoseconds(2_000..4_000), 200));
    assert!(run.whole().availability() < 1.0);
    run.load.starts.push((0, nanoseconds(2_000..4_000)));
    assert_eq!(run.whole().availability(), 1.0);
}

#[test]
fn a_leader_is_deposed_from_its_successor_until_the_heal() {
    let asked = |is_running: bool| {
        let run = run(|_| QUICK).kill(2_000..4_000).roles(|time, node| match (time, node) {
            (2_000..4_000, 1) if !is_running => None,
            _ => role(node == if time < 3_000 { 1 } else { 3 }, time),
        });
        run.measure().metrics.asked.unwrap().to_string()
    };
    assert_eq!(asked(true), "1 leader change; 50 reads and 50 writes went to a deposed leader");
    assert_eq!(
        asked(false),
        "1 leader change; 100 reads and 100 writes went to a node under a fault"
    );
}

#[test]
fn an_error_of_cas_that_only_follows_a_fault_is_no_correct_no() {
    let error = |it: Request| match it.f {
        "cas" if it.due >= 3_000 => Some("overloaded"),
        "cas" if it.due.is_multiple_of(3) => Some("mismatch"),
        _ => None,
    };
    let run = paced(10, 0, &["write", "cas"], |it| Answer { after: 1, error: error(it) });
    assert!(run.kill(2_000..3_000).shortfall().unwrap().contains("overloaded"));
}

#[test]
fn the_way_of_slow_clients_to_a_new_leader_is_no_part_of_the_failover() {
    // n3 leads from 3 s on, and the clients ask it from 7 s on.
    let mut run = down_if(|it| (2_000..7_000).contains(&it.due))
        .kill(2_000..8_000)
        .roles(|time, node| role(node == if time < 3_000 { 1 } else { 3 }, time));
    for event in &mut run.events {
        event.node = Some(if event.time < 7_000 * MS { "n1" } else { "n3" }.into());
    }
    assert_eq!(run.limit("failover under 2s"), Invalid);
    run.load.following.push(1);
    run.load.starts.push((1, nanoseconds(3_000..7_000)));
    assert_eq!(run.limit("failover under 2s"), Unknown);
    assert_eq!(run.measure().metrics.longest_failover().unwrap().to_string(), "1 s");
}
