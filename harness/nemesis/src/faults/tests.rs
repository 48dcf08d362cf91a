//! Tests of the kinds of fault on a cluster without processes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use platform::NodeId;
use serde_json::json;
use systems::MemberRole;

use super::*;
use crate::Action;
use crate::fake::FakeCluster;
use crate::fault::{ClusterShape, FaultKind};
use crate::pausable::PausableClients;
use crate::plan::PlannedFault;
use crate::record::{FaultOutcome, FaultRecord};

const SITUATION: ClusterShape = ClusterShape { nodes: 5, keep_quorum: false };

/// Plans each variant of these kinds once. The tests ignore the times.
fn planned(kinds: &[&'static FaultKind]) -> Vec<PlannedFault> {
    let of_kind = |kind: &&'static FaultKind| {
        let kind = *kind;
        (kind.variants)(SITUATION).into_iter().map(move |fault| PlannedFault {
            start: Duration::ZERO,
            stop: Duration::ZERO,
            kind,
            fault,
            seed: 7,
        })
    };
    kinds.iter().flat_map(of_kind).collect()
}

fn only(records: Vec<FaultRecord>) -> FaultRecord {
    let [record] = <[_; 1]>::try_from(records).expect("one record");
    record
}

#[test]
fn every_variant_is_seen_to_act_and_leaves_the_cluster_as_it_was() {
    let kinds = [
        &KILL,
        &PAUSE,
        &CRASH_LOOP,
        &RESTART,
        &ROLLING_RESTART,
        &PAUSE_KILL,
        &SLOW,
        &WIPE,
        &MEMBERSHIP,
        &TRANSFER,
        &SNAPSHOT,
    ];
    // Side by side, because some variants wait for seconds.
    std::thread::scope(|scope| {
        for plan in planned(&kinds).chunks(2).map(<[PlannedFault]>::to_vec) {
            scope.spawn(move || acts_and_is_undone(&plan));
        }
    });
}

fn acts_and_is_undone(plan: &[PlannedFault]) {
    let cluster = Arc::new(FakeCluster::new(5));
    let mut injector = cluster.injector(plan.to_vec());
    for (index, planned) in plan.iter().enumerate() {
        let (mut quorum_left, began) = (json!(null), Instant::now());
        for action in [Action::Install(index), Action::Heal(index)] {
            let record = only(injector.perform(action));
            quorum_left = record.parameters["quorum_left"].clone();
            assert_eq!(record.outcome, FaultOutcome::Installed, "{record:#?}");
            assert!(record.installed_time.is_some(), "{record:#?}");
            assert_eq!(record.healed_time.is_some(), action == Action::Heal(index), "{record:#?}");
        }
        let name = (planned.kind, planned.fault.variant());
        if name.1.ends_with("comes-as-before") {
            assert!(began.elapsed() > Duration::from_secs(2), "{name:?} had no time to start");
        }
        let takes_majority = ["majority", "all"].iter().any(|it| name.1.starts_with(it));
        let is_in_turn = planned.kind == &ROLLING_RESTART;
        assert_eq!(quorum_left, json!(!takes_majority || is_in_turn), "{name:?}");
        assert!(cluster.all_run(), "{name:?}");
        assert!(cluster.members().values().all(|role| role.is_voter()), "{name:?}");
        assert_eq!(cluster.members().len(), 5, "{name:?}");
        assert!(cluster.wiped.lock().is_empty(), "{name:?}");
    }
}

fn variant(kind: &'static FaultKind, name: &str) -> PlannedFault {
    let mut variants = planned(&[kind]).into_iter();
    variants.find(|planned| planned.fault.variant() == name).expect("the kind has this variant")
}

#[test]
fn a_fault_of_several_steps_is_dated_from_the_first() {
    for kind in [&RESTART, &ROLLING_RESTART, &CRASH_LOOP, &WIPE] {
        let cluster = Arc::new(FakeCluster::new(5));
        let mut injector = cluster.injector(vec![planned(&[kind]).swap_remove(0)]);
        let record = only(injector.perform(Action::Install(0)));
        let installed = injector.began + Duration::from_nanos(record.installed_time.unwrap());
        assert!(installed <= *cluster.first_end.get().unwrap(), "{kind:?}");
    }
}

#[test]
fn nodes_get_the_title_of_their_selector_only_if_it_is_true() {
    let description = |held: Option<&str>, selector| {
        let pause = held.map(|held| variant(&PAUSE, held));
        let plan: Vec<_> = pause.into_iter().chain([variant(&KILL, selector)]).collect();
        let mut injector = Arc::new(FakeCluster::new(5)).injector(plan.clone());
        let records = (0..plan.len()).map(|index| only(injector.perform(Action::Install(index))));
        records.collect::<Vec<_>>().pop().unwrap().description
    };
    assert_eq!(description(None, "leader"), "kill the leader: n1");
    assert_eq!(description(None, "all"), "kill all nodes: n1, n2, n3, n4, n5");
    assert!(description(Some("leader"), "majority").starts_with("kill a majority: n"));
    assert!(description(Some("leader"), "leader").starts_with("kill n"));
    assert_eq!(description(Some("leader"), "all"), "kill n2, n3, n4, n5");
    assert!(description(Some("majority"), "majority").starts_with("kill n"));
}

#[test]
fn a_rolling_restart_names_only_the_nodes_that_had_their_turn() {
    let cluster = Arc::new(FakeCluster::new(5));
    cluster.is_silent.store(true, Ordering::Relaxed);
    let mut injector = cluster.injector(planned(&[&ROLLING_RESTART]));
    injector.perform(Action::Install(0));
    let record = only(injector.perform(Action::Heal(0)));
    assert_eq!(record.description, "rolling restart of n1");
    assert_eq!(record.targets, [NodeId(1)]);
}

#[test]
fn what_cannot_be_undone_yet_is_undone_when_others_are_healed() {
    let cluster = Arc::new(FakeCluster::new(5));
    let shrink = planned(&[&MEMBERSHIP]).swap_remove(0);
    let pause = planned(&[&PAUSE]).swap_remove(0);
    let mut injector = cluster.injector(vec![shrink, pause]);
    injector.perform(Action::Install(0));
    injector.perform(Action::Install(1));
    cluster.refuses.store(true, Ordering::Relaxed);
    let record = only(injector.perform(Action::Heal(0)));
    assert_eq!(record.outcome, FaultOutcome::Indeterminate);
    assert_eq!(record.healed_time, None);
    assert_eq!(injector.in_force().len(), 2);
    cluster.refuses.store(false, Ordering::Relaxed);
    let records = injector.perform(Action::Heal(1));
    assert!(records.iter().all(|it| it.outcome == FaultOutcome::Installed), "{records:#?}");
    assert_eq!((records.len(), cluster.members().len()), (2, 5));
    assert!(injector.in_force().is_empty());
}

#[test]
fn no_member_changes_until_the_voter_that_missed_the_newcomer_has_caught_up() {
    let cluster = Arc::new(FakeCluster::new(5));
    let mut plan = planned(&[&MEMBERSHIP]);
    plan.retain(|planned| ["newcomer-leads", "shrink, one"].contains(&&*planned.fault.variant()));
    let mut injector = cluster.injector(plan);
    let record = only(injector.perform(Action::Install(1)));
    assert_eq!(cluster.members()[&record.targets[0]], MemberRole::Leader);
    assert!(!cluster.all_run());
    cluster.lags.store(true, Ordering::Relaxed);
    assert_eq!(only(injector.perform(Action::Heal(1))).outcome, FaultOutcome::Installed);
    assert_eq!(only(injector.perform(Action::Install(0))).outcome, FaultOutcome::Skipped);
    cluster.lags.store(false, Ordering::Relaxed);
    assert_eq!(only(injector.perform(Action::Install(0))).outcome, FaultOutcome::Installed);
}

#[test]
fn no_further_copy_is_taken_until_a_damaged_node_has_caught_up() {
    let cluster = Arc::new(FakeCluster::new(5));
    let first = |kind| planned(&[kind]).swap_remove(0);
    let mut injector = cluster.injector(vec![first(&CORRUPT_FILE), first(&WIPE)]);
    cluster.lags.store(true, Ordering::Relaxed);
    assert_eq!(injector.context(0).begin_damage(&[NodeId(2)]), Ok(()));
    let refusal = "n2 has not caught up since an earlier fault";
    assert_eq!(injector.context(0).begin_damage(&[NodeId(3)]).unwrap_err(), refusal);
    assert_eq!(only(injector.perform(Action::Install(1))).reason.as_deref(), Some(refusal));
    cluster.lags.store(false, Ordering::Relaxed);
    assert_eq!(only(injector.perform(Action::Install(1))).outcome, FaultOutcome::Installed);
    assert!(injector.context(0).begin_damage(&[NodeId(3)]).unwrap_err().contains("removed"));
}

#[test]
fn no_majority_is_ever_wiped_or_out() {
    let cluster = Arc::new(FakeCluster::new(5));
    let plan: Vec<PlannedFault> = planned(&[&WIPE, &MEMBERSHIP])
        .into_iter()
        .filter(|planned| planned.fault.variant().contains("minority"))
        .collect();
    let mut injector = cluster.injector(plan.clone());
    let first = only(injector.perform(Action::Install(0)));
    assert_eq!((first.outcome, first.targets.len()), (FaultOutcome::Installed, 2));
    for index in 1..plan.len() {
        let record = only(injector.perform(Action::Install(index)));
        assert_eq!(record.outcome, FaultOutcome::Skipped, "{record:#?}");
    }
    assert_eq!(cluster.wiped.lock().len(), 2);
    drop(injector);
    assert!(cluster.all_run() && cluster.members().contains_key(&NodeId(5)));
}

#[test]
fn a_member_leaves_an_added_group_too_unless_that_group_needs_it() {
    let mut plan = planned(&[&MEMBERSHIP]);
    plan.retain(|it| it.fault.variant() == "shrink, leader");
    for (voters, during) in [(3, 2), (2, 2)] {
        let cluster = Arc::new(FakeCluster::new(5));
        let added = || cluster.added_group.lock();
        added().extend((1..=voters).map(|node| (NodeId(node), MemberRole::Voter)));
        let mut injector = cluster.injector(plan.clone());
        let record = only(injector.perform(Action::Install(0)));
        let refusal = (voters == 2).then_some("group 2 would keep only 1 of its 2 members");
        assert_eq!(record.reason.as_deref(), refusal, "{record:#?}");
        assert_eq!(added().len(), during);
        injector.perform(Action::HealAll);
        assert_eq!(added().len(), usize::from(voters));
    }
}

#[test]
fn an_added_group_gets_the_repeated_commands_too() {
    for fault in planned(&[&TRANSFER, &SNAPSHOT]) {
        let cluster = Arc::new(FakeCluster::new(5));
        cluster.added_group.lock().insert(NodeId(1), MemberRole::Leader);
        let record = only(cluster.injector(vec![fault]).perform(Action::Install(0)));
        assert_eq!(record.evidence["install"]["succeeded"], 2, "{record:#?}");
    }
}

#[test]
fn a_removal_of_unknown_outcome_is_not_healed_by_a_whole_list_of_members() {
    let cluster = Arc::new(FakeCluster::new(5));
    let mut injector = cluster.injector(vec![planned(&[&MEMBERSHIP]).swap_remove(0)]);
    cluster.refuses.store(true, Ordering::Relaxed);
    assert_eq!(only(injector.perform(Action::Install(0))).outcome, FaultOutcome::Indeterminate);
    assert_eq!(only(injector.perform(Action::Heal(0))).healed_time, None);
    cluster.refuses.store(false, Ordering::Relaxed);
    assert!(only(injector.perform(Action::HealAll)).healed_time.is_some());
    assert_eq!(cluster.members().len(), 5);
}

#[test]
fn members_are_not_changed_where_nodes_have_addresses_of_their_own_for_each_other() {
    let cluster = Arc::new(FakeCluster::with_proxies(5));
    let plan = planned(&[&WIPE, &MEMBERSHIP]);
    let mut injector = cluster.injector(plan.clone());
    for index in 0..plan.len() {
        let record = only(injector.perform(Action::Install(index)));
        assert_eq!(record.outcome, FaultOutcome::Skipped);
        assert!(record.reason.expect("a reason").contains("platform fake"));
    }
}

/// Starts clients that never end their operation. Returns once all are at work.
fn clients_at_work(runtime: &tokio::runtime::Runtime, number: usize) -> PausableClients {
    let clients = PausableClients::new(number);
    for client in (0..number).map(|number| clients.client(number)) {
        let works = client.clone();
        let work = async move {
            works.operation(Duration::from_secs(3_600), std::future::pending::<()>()).await
        };
        runtime.spawn(client.run(work));
    }
    while !(0..number).all(|number| clients.client(number).observe().is_busy) {
        std::thread::yield_now();
    }
    clients
}

#[test]
fn clients_are_stopped_in_the_middle_of_their_operations_and_go_on() {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_time()
        .build()
        .unwrap();
    let clients = clients_at_work(&runtime, 5);
    let cluster = Arc::new(FakeCluster::with_clients(3, clients.clone()));
    let plan = planned(&[&CLIENT_PAUSE]);
    let mut injector = cluster.injector(plan.clone());
    let held = || (0..5).filter(|&it| clients.client(it).observe().is_held).count();
    for (index, planned) in plan.iter().enumerate() {
        let record = only(injector.perform(Action::Install(index)));
        assert_eq!(record.outcome, FaultOutcome::Installed, "{record:#?}");
        let stopped = match planned.fault.variant().as_str() {
            "one" => 1,
            "half" => 3,
            _ => 4,
        };
        assert_eq!(held(), stopped, "{record:#?}");
        assert_eq!(record.evidence["install"]["in_the_middle_of_an_operation"], stopped);
        let record = only(injector.perform(Action::Heal(index)));
        assert_eq!(record.outcome, FaultOutcome::Installed, "{record:#?}");
        assert_eq!(held(), 0);
    }
}

#[test]
fn where_there_are_no_clients_none_are_stopped() {
    let cluster = Arc::new(FakeCluster::new(3));
    let mut injector = cluster.injector(planned(&[&CLIENT_PAUSE]));
    let record = only(injector.perform(Action::Install(0)));
    assert_eq!(record.outcome, FaultOutcome::Skipped);
}
