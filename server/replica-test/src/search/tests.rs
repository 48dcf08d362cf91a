//! Tests of the search on a store without a bug. `harness/tests/explore.rs` has those with bugs.

use super::super::plan::{Action, Rule};
use super::super::signal::{Condition, Facts, ReplicaEvent, Signal};
use super::*;

fn trace(plan: &Plan) -> String {
    run_plan(plan, TraceMode::Text).report.trace.expect("the text was asked for")
}

#[test_tiers::tier(full)]
fn a_search_finds_no_violation_and_meets_every_event_and_condition_at_full_size() {
    let mut search = Search::new(1, None);
    for _ in 0..300 {
        if let Some(Found { plan, violation }) = search.step() {
            panic!("{violation}\n{}", plan.to_toml());
        }
    }
    let met = || search.corpus.iter().map(|it| run_plan(&it.plan, TraceMode::Hash).behaviour);
    let features: Vec<Feature> = met().flat_map(|it| it.features).map(|(it, _)| it).collect();
    for &event in ReplicaEvent::ALL {
        assert!(features.iter().any(|it| it.signal() == Signal::Event(event)), "{event:?}");
    }
    for &condition in Condition::ALL {
        let holds = |it: &Feature| it.facts().includes(Facts::new(&[condition], &[]));
        assert!(features.iter().any(holds), "{condition:?}");
    }
}

#[test_tiers::tier(ci)]
fn the_same_seed_gives_the_same_search() {
    let after_some_runs = |seed| {
        let mut search = Search::new(seed, None);
        (0..15).for_each(|_| drop(search.step()));
        search.runs_with
    };
    assert!(after_some_runs(2) == after_some_runs(2) && after_some_runs(2) != after_some_runs(3));
}

#[test]
fn a_plan_comes_back_from_its_file() {
    let (mut rng, folder) = (rng_stream(4, "test"), tempfile::tempdir().unwrap());
    let path = folder.path().join("plan.toml");
    for _ in 0..50 {
        let plan = draw::random_plan(&mut rng);
        std::fs::write(&path, plan.to_toml()).unwrap();
        assert_eq!(Plan::read(&path), Ok(plan));
    }
    let Found { plan, .. } = Found::example(9);
    let plan = Plan { seed: u64::MAX, bug: Some(Bug::EarlyAck), ..plan };
    assert_eq!(Plan::parse(&plan.to_toml()), Ok(plan));
}

#[test_tiers::tier(ci)]
fn a_branch_repeats_its_parent_up_to_its_fault() {
    let mut rng = rng_stream(5, "test");
    let mut parent = draw::random_plan(&mut rng);
    parent.rules.truncate(1);
    let behaviour = run_plan(&parent, TraceMode::Hash).behaviour;
    let stepping_down =
        |(it, _): &(Feature, u64)| it.signal() == Signal::Event(ReplicaEvent::StepDown);
    let feature = behaviour.features.into_iter().find(stepping_down).expect("a leader is deposed");
    let mut branch = draw::branch(&parent, feature, &mut rng);
    branch.rules.truncate(2);
    branch.rules[1].action = Action::Storm;

    let (old, new) = (trace(&parent), trace(&branch));
    let same = old.lines().zip(new.lines()).take_while(|(old, new)| old == new).count();
    assert!(same > 100, "{same}");
    assert!(new.lines().nth(same).is_some_and(|line| line.contains("nemesis Storm")));
}

#[test]
fn a_rule_that_is_never_triggered_changes_nothing_wherever_it_stands() {
    let plan = draw::random_plan(&mut rng_stream(6, "test"));
    let mut longer = plan.clone();
    let (on, conditions) = (Signal::Enters(Condition::Leader), vec![Condition::Learner]);
    longer.rules.insert(0, Rule { on: Some(on), conditions, ..plan.rules[0].clone() });
    assert!(trace(&longer) == trace(&plan));
}
