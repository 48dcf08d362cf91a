use std::time::Duration;

use super::*;
use crate::scenario::{FaultClass, Step};

const DESCRIPTION: &str = "format = 2\nworkloads = ['register']\n[node]\nstart = ['true']\n\
    [client]\nrun = ['true']\n[settings.sync]\nabout = ''\nvalues = ['on', 'off']\n";

/// Whether a run has a fault of the class of this kind, or a stronger one.
fn has(spec: &RunSpec, kind: &str) -> bool {
    let forms = |step: &Step| FaultClass::of(&step.fault).and_milder();
    spec.steps.iter().flat_map(forms).any(|form| form == FaultClass::of(kind))
}

/// The needs of a failed run with these faults and settings, and the number of runs that showed them.
fn isolated(run: &[&str], known: &[&[&str]], fails: impl Fn(&RunSpec) -> bool) -> (Needs, usize) {
    let (settings, kinds): (Vec<&str>, Vec<&str>) = run.iter().partition(|part| part.contains('='));
    let step = |(number, kind): (u64, &&str)| Step {
        at: Duration::from_secs(3 * number),
        length: Duration::from_secs(1),
        fault: (*kind).to_owned(),
        variant: None,
        seed: None,
    };
    let spec = RunSpec::default().seed(0).settings(&settings.join(","));
    let spec = spec.steps((1..).zip(&kinds).map(step).collect());
    assert!(fails(&spec));
    let description = systems::Adapter::parse(DESCRIPTION, "db.toml", Path::new("/")).unwrap();
    let variations = Variations::of(spec, &Baseline::new(&description));
    let mut specimen = Specimen::of(Symptom::default(), variations, Path::new("run"));
    let known = known.iter().map(|needs| Known { needs: Needs::example(needs), has_damage: true });
    let known: Vec<Known> = known.collect();
    loop {
        match specimen.needs(&known) {
            Ok(needs) => return (needs.unwrap(), specimen.runs()),
            Err(wanted) => {
                let has_failed = fails(&specimen.spec(&wanted));
                let attempt =
                    if has_failed { Attempt::Failed("again".into()) } else { Attempt::Passed };
                specimen.add(wanted.0, attempt);
            }
        }
    }
}

#[test]
fn a_defect_needs_its_mildest_faults_and_its_settings() {
    let run = ["clock-jump", "power-loss", "partition", "sync=off"];
    let needs = |fails: &dyn Fn(&RunSpec) -> bool| isolated(&run, &[], fails).0;
    assert_eq!(needs(&|_| true), Needs::default());
    assert_eq!(needs(&|spec| has(spec, "pause")), Needs::example(&["pause"]));
    assert_eq!(needs(&|spec| has(spec, "kill")), Needs::example(&["kill"]));
    let is_unsynced = |spec: &RunSpec| spec.settings.as_deref() == Some("sync=off");
    assert_eq!(
        needs(&|spec| has(spec, "power-loss") && is_unsynced(spec)),
        Needs::example(&["power-loss", "sync=off"])
    );
}

#[test]
fn a_run_that_fails_without_the_needs_of_a_finding_is_another_one() {
    let (needs, _) = isolated(&["kill", "partition"], &[&["kill"]], |spec| has(spec, "pause"));
    assert_eq!(needs, Needs::example(&["pause"]));
}

#[test]
fn a_defect_does_not_hide_behind_a_finding_that_needs_less() {
    for known in [&[][..], &["pause"]] {
        let (needs, _) = isolated(&["kill", "partition"], &[known], |spec| has(spec, "kill"));
        assert_eq!(needs, Needs::example(&["kill"]));
    }
}

#[test]
fn a_known_defect_is_recognised_under_other_faults_in_few_runs() {
    for run in [&["partition"][..], &["kill"], &["power-loss", "clock-jump", "sync=off"]] {
        let (needs, runs) = isolated(run, &[&["pause"]], |spec| has(spec, "pause"));
        assert_eq!(needs, Needs::example(&["pause"]));
        assert!(runs <= 2, "{runs} runs for {run:?}");
    }
}

#[test]
fn a_failure_that_is_too_rare_to_tell_is_no_new_finding() {
    let only_once = |spec: &RunSpec| spec.seed == Some(0) && spec.steps.len() == 2;
    let (needs, runs) =
        isolated(&["partition", "clock-jump", "sync=off"], &[&["pause"]], only_once);
    assert_eq!((needs, runs), (Needs::example(&["pause"]), 6));
}

#[test]
fn the_experiments_go_on_with_the_violated_workload_only_if_it_fails_alone() {
    let after = |attempts: Vec<Attempt>| {
        let spec = RunSpec::default().workload("set+lease").seed(0);
        let variations = Variations::of(spec, &Baseline::default());
        let smaller = variations.smaller(Some("lease"));
        let specimen = Specimen::of(Symptom::default(), variations, Path::new("run"));
        let mut specimen = Specimen { smaller, ..specimen };
        for attempt in attempts {
            let wanted = specimen.needs(&[]).unwrap_err();
            assert_eq!(specimen.spec(&wanted).args.workload, "lease");
            specimen.add(wanted.0, attempt);
        }
        let needs = specimen.needs(&[]).unwrap().unwrap();
        assert_eq!(specimen.runs(), 2);
        let smallest = specimen.smallest_run(&needs).unwrap().display();
        format!("{} in {smallest}", specimen.spec(&Wanted(needs)).workload)
    };
    assert_eq!(after(vec![Attempt::Passed, Attempt::Failed("alone".into())]), "lease in alone");
    assert_eq!(after(vec![Attempt::Passed, Attempt::Passed]), "set+lease in run");
}

#[test]
fn a_step_does_not_depend_on_the_one_that_chose_its_node() {
    let description = systems::Adapter::parse(DESCRIPTION, "db.toml", Path::new("/")).unwrap();
    let target = |second: &str, attempt| {
        let steps =
            ["1s for 2s: clock-jump leader, forward", second].map(|text| text.parse().unwrap());
        let spec = RunSpec::default().seed(0).steps(steps.into());
        let variations = Variations::of(spec, &Baseline::new(&description));
        variations.spec(&Needs::example(&["pause"]), attempt).steps.pop()?.variant
    };
    assert_eq!(target("2s for 1s: pause same", 0).as_deref(), Some("one"));
    assert_eq!(target("2s for 1s: pause leader", 0).as_deref(), Some("leader"));
    assert_eq!(target("2s for 1s: pause leader", 1).as_deref(), Some("one"));
}
