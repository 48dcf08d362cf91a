use runner::scenario::StepSeed;

use super::*;

/// Fails if all of these kinds of fault are present, and at least three nodes.
struct NeedsKinds {
    kinds: Vec<&'static str>,
    asked: Vec<String>,
}

impl CandidateTest for NeedsKinds {
    fn fails(&mut self, what: &str, candidate: &RunSpec) -> bool {
        self.asked.push(what.to_owned());
        let has = |kind: &&str| candidate.steps.iter().any(|step| step.kind() == *kind);
        self.kinds.iter().all(has) && candidate.nodes >= 3
    }
}

fn scenario() -> RunSpec {
    let step = |(position, fault): (u64, &str)| Step {
        at: Duration::from_secs(3 + 9 * position),
        length: Duration::from_secs(4),
        fault: nemesis::spec::FaultSpec::named(fault, None).unwrap(),
        seed: Some(StepSeed(position)),
    };
    let kinds = ["kill", "pause", "partition", "kill", "clock-jump", "pause"];
    RunSpec::default().concurrency(15).steps((0..).zip(kinds).map(step).collect())
}

#[test]
fn everything_that_is_not_needed_goes() {
    let mut test = NeedsKinds { kinds: vec!["partition", "clock-jump"], asked: Vec::new() };
    let smallest = minimise(scenario(), &FailureHints::default(), &mut test);
    let steps: Vec<(u64, u64, &str)> = smallest
        .steps
        .iter()
        .map(|step| (step.at.as_secs(), step.length.as_secs(), step.kind()))
        .collect();
    assert_eq!(steps, [(3, 1, "partition"), (7, 1, "clock-jump")]);
    assert_eq!((smallest.nodes, smallest.keys, smallest.concurrency), (3, 1, 0));
    assert_eq!(smallest.time_limit, Duration::from_secs(13));
    assert!(smallest.rate < 40.0);
    // The seeds are kept, so that each step does the same as before.
    assert_eq!(smallest.steps[0].seed, Some(StepSeed(2)));
}

#[test]
fn what_comes_after_the_failure_goes_first() {
    let mut test = NeedsKinds { kinds: vec!["kill"], asked: Vec::new() };
    let smallest = minimise(
        scenario(),
        &FailureHints { ended: Some(Duration::from_secs(10)), ..FailureHints::default() },
        &mut test,
    );
    assert_eq!(test.asked[0], "nothing after the failure");
    assert_eq!(smallest.steps.len(), 1);
}

#[test]
fn the_violated_workload_is_tried_alone_first() {
    let mut test = NeedsKinds { kinds: vec!["kill"], asked: Vec::new() };
    let start = scenario().workload("set+lease+watch").vary_load(true);
    let failure = FailureHints { workload: Some("lease".to_owned()), ..FailureHints::default() };
    let smallest = minimise(start.clone(), &failure, &mut test);
    assert_eq!(test.asked[0], "only the workload lease");
    assert_eq!((smallest.workload.as_str(), smallest.vary_load), ("lease", false));
    assert_eq!(minimise(start, &FailureHints::default(), &mut test).workload, "watch");
}

#[test]
fn nothing_is_changed_where_nothing_fails_again() {
    let mut test = NeedsKinds { kinds: vec!["earthquake"], asked: Vec::new() };
    assert_eq!(minimise(scenario(), &FailureHints::default(), &mut test), scenario());
}

/// Fails if the steps with all the `needed` seeds are present.
struct NeedsSteps {
    needed: Vec<u64>,
    asked: Vec<Vec<Step>>,
}

impl CandidateTest for NeedsSteps {
    fn fails(&mut self, change: &str, candidate: &RunSpec) -> bool {
        if change.ends_with(" steps") && !self.asked.contains(&candidate.steps) {
            self.asked.push(candidate.steps.clone());
        }
        let has = |seed: &u64| candidate.steps.iter().any(|it| it.seed == Some(StepSeed(*seed)));
        self.needed.iter().all(has)
    }
}

#[test]
fn only_the_needed_steps_are_left() {
    let mut start = long_run();
    start.steps.truncate(20);
    (0..).zip(&mut start.steps).for_each(|(number, step)| step.seed = Some(StepSeed(number)));
    for needed in [vec![], vec![7], vec![19], vec![0, 19], vec![3, 4, 11]] {
        let mut test = NeedsSteps { needed, asked: Vec::new() };
        let left = minimise(start.clone(), &FailureHints::default(), &mut test).steps;
        assert_eq!(Vec::from_iter(left.iter().map(|step| step.seed.unwrap().0)), test.needed);
        assert!(test.asked.len() < 50, "{} candidates", test.asked.len());
    }
}

fn shortlist(spec: &RunSpec, may_simulate: bool) -> VecDeque<RunSpec> {
    FailingPlan::of(spec).promising_candidates(&FailureHints::default(), may_simulate)
}

fn long_run() -> RunSpec {
    let step = |number: usize| {
        let fault = match number {
            5 => "disk-full n2",
            27 => "kill n2",
            _ => ["pause n1", "kill n3", "clock-jump"][number % 3],
        };
        format!("{}s for 1s: {fault}", 2 + 2 * number).parse().unwrap()
    };
    RunSpec::default().steps((0..28).map(step).collect()).duration(Duration::from_secs(60))
}

/// Follows the shortlists for a failure that has `needed` faults. Returns the remaining steps and
/// the number of runs.
fn shrunk(needed: &[&str]) -> (Vec<String>, usize) {
    let texts = |spec: &RunSpec| Vec::from_iter(spec.steps.iter().map(Step::to_string));
    let mut spec = long_run();
    let mut runs = 0;
    while let Some(smaller) = shortlist(&spec, false).into_iter().find(|it| {
        runs += 1;
        needed.iter().all(|fault| texts(it).iter().any(|step| step.ends_with(fault)))
    }) {
        spec = smaller;
    }
    (texts(&spec), runs)
}

#[test]
fn the_failing_episode_is_tried_first() {
    assert_eq!(shrunk(&["kill n2"]), (vec!["1s 200ms for 1s: kill n2".to_owned()], 1));
}

#[test]
fn a_few_runs_find_the_earlier_step_that_is_needed_too() {
    let (steps, runs) = shrunk(&["disk-full n2", "kill n2"]);
    assert_eq!(steps, ["1s 200ms for 1s: disk-full n2", "3s 200ms for 1s: kill n2"]);
    assert!(runs <= 7, "{runs}");
    assert_eq!(shrunk(&["pause n1", "kill n3", "disk-full n2"]).0.len(), 3);
}

#[test]
fn a_real_run_is_first_tried_in_a_simulation() {
    let proposals = shortlist(&long_run(), true);
    assert!(proposals[0].is_simulated() && proposals[0].steps.len() == 1);
    assert!(proposals.iter().any(|spec| !spec.is_simulated()));
    assert!(!shortlist(&long_run(), false).iter().any(RunSpec::is_simulated));
}

#[test]
fn short_simulations_have_no_fault_first_and_then_each_pair_of_kinds() {
    let spec = scenario();
    let (plan, hints) = (FailingPlan::of(&spec), FailureHints::default());
    let runs = Vec::from_iter(plan.short_simulations(&hints).take(60));
    let kinds = |spec: &RunSpec| Vec::from_iter(spec.steps.iter().map(Step::kind));
    assert!(runs[..FAULT_FREE_RUNS].iter().all(|it| it.steps.is_empty()));
    assert_eq!(kinds(&runs[FAULT_FREE_RUNS]), ["clock-jump", "pause"]);
    for pair in [["kill", "kill"], ["pause", "partition"], ["partition", "pause"]] {
        assert!(runs.iter().filter(|it| kinds(it) == pair).count() >= 2, "{pair:?}");
    }
    assert!(runs.iter().all(|it| it.is_simulated() && it.time_limit <= seconds(25)));
    assert_eq!(BTreeSet::from_iter(runs.iter().map(|it| it.seed)).len(), runs.len());
}
