use runner::failure::{InconclusiveCheck, InconclusiveKind, Signature};
use runner::scenario::Step;

use super::*;

const ADAPTER_FILE: &str = "format = 2\nworkloads = ['register']\n[node]\nstart = ['true']\n\
    [client]\nrun = ['true']\n[settings.sync]\nabout = ''\nvalues = ['off', 'batch', 'on']\n";
const LOST: &str = "anomaly = 'lost-element'";

fn variations(steps: &[&str]) -> Variations {
    let adapter_file = systems::Adapter::parse(ADAPTER_FILE, "db.toml", Path::new("/")).unwrap();
    let spec =
        RunSpec::default().seed(0).steps(steps.iter().map(|text| text.parse().unwrap()).collect());
    Variations { spec, baseline: ExperimentSpace::new(&adapter_file) }
}

fn had(spec: &RunSpec) -> FaultsAndSettings {
    FaultsAndSettings {
        faults: spec.steps.iter().filter_map(Step::class).collect(),
        ..FaultsAndSettings::default()
    }
}

/// Whether a run has a fault of the class of this kind, or of a stronger class.
fn has(spec: &RunSpec, kind: &str) -> bool {
    had(spec).satisfies(&FaultsAndSettings::example(&[kind]))
}

/// Isolates the trigger on a fake system. `fails` returns `None` for an inconclusive run.
fn isolated(fails: impl Fn(&RunSpec) -> Option<bool>) -> Option<Trigger> {
    let variations =
        variations(&["3s for 1s: clock-jump", "6s for 1s: partition", "9s for 1s: power-loss all"]);
    let first = FailedExperiment { folder: "run".into(), faults: had(&variations.spec).faults };
    let mut specimen = Isolation::of(
        Oracle::new(vec![Signature::example(LOST)], FaultEffects::Required),
        variations,
        first,
    );
    loop {
        let wanted = match specimen.trigger() {
            Ok(trigger) => return trigger,
            Err(wanted) => wanted,
        };
        let spec = specimen.spec(&wanted);
        let mut run =
            Evidence::example(&[], if fails(&spec) == Some(true) { &[LOST] } else { &[] });
        run.conditions.had = had(&spec);
        run.inconclusive.extend(fails(&spec).is_none().then(|| {
            InconclusiveCheck::new(InconclusiveKind::NothingTested, "faults", String::new())
        }));
        specimen.record(wanted, &run, Some(Path::new("again")), &Accepted::default());
    }
}

fn is_synced(spec: &RunSpec) -> bool {
    spec.settings.as_deref() == Some("sync=on")
}

#[test]
fn a_defect_needs_its_mildest_faults_and_its_settings_although_they_are_the_default() {
    let needs =
        |fails: fn(&RunSpec) -> bool| isolated(|spec| Some(fails(spec))).unwrap().needs.to_string();
    assert_eq!(needs(|_| true), "no fault");
    assert_eq!(needs(|spec| has(spec, "pause")), "an outage");
    assert_eq!(
        needs(|spec| has(spec, "kill") && has(spec, "clock-jump")),
        "a restart and a clock fault"
    );
    assert_eq!(
        needs(|spec| has(spec, "power-loss") && !is_synced(spec)),
        "a power loss and sync=batch or sync=off"
    );
}

#[test]
fn a_failure_that_does_not_repeat_is_not_isolated() {
    assert_eq!(isolated(|_| Some(false)), None);
}

#[test]
fn runs_without_a_verdict_show_no_need() {
    assert_eq!(isolated(|spec| has(spec, "power-loss").then_some(true)), None);
    let trigger = isolated(|spec| (!is_synced(spec)).then(|| has(spec, "kill"))).unwrap();
    assert_eq!(trigger.needs, FaultsAndSettings::example(&["kill"]));
    assert_eq!(Vec::from_iter(trigger.untested), ["sync=batch", "sync=off"]);
}

#[test]
fn a_step_does_not_depend_on_the_step_that_chose_its_node() {
    let target = |second: &str, attempt| {
        let variations = variations(&["1s for 2s: clock-jump leader, forward", second]);
        variations
            .spec(&variations.without(&variations.unchanged_variant(), FaultClass::Clock), attempt)
            .steps
            .pop()?
            .fault
            .variant()
    };
    assert_eq!(target("2s for 1s: pause same", 0).as_deref(), Some("one"));
    assert_eq!(target("2s for 1s: pause leader", 0).as_deref(), Some("leader"));
    assert_eq!(target("2s for 1s: pause leader", 1).as_deref(), Some("one"));
}

#[test]
fn an_experiment_without_faults_counts_for_another_finding_if_it_has_its_settings_and_load() {
    let asks_for_faultless_run = |other: RunSpec| {
        let variations = variations(&["6s for 1s: partition"]);
        let first = FailedExperiment { folder: "run".into(), faults: had(&variations.spec).faults };
        let oracle = Oracle::new(vec![Signature::example(LOST)], FaultEffects::Required);
        let mut isolation = Isolation::of(oracle, variations, first);
        let passed = vec![(other, Evidence::example(&[], &[])); TRIES];
        isolation.count_fault_free(&passed, &Accepted::default());
        isolation.spec(&isolation.trigger().unwrap_err()).steps.is_empty()
    };
    let same = RunSpec::default;
    assert!(!asks_for_faultless_run(same()));
    for other in [
        same().settings("sync=on"),
        same().rate(1.0),
        same().workload("set"),
        same().duration(std::time::Duration::from_secs(1)),
    ] {
        assert!(asks_for_faultless_run(other));
    }
}

/// An isolation of a lost element after a power loss, under two unusual options.
fn with_unusual_options() -> Isolation {
    let mut variations = variations(&["1s for 1s: pause", "3s for 1s: power-loss all"]);
    variations.spec.set_from_text("disk-model", "posix").unwrap();
    variations.spec.set_from_text("first-start", "unsynced").unwrap();
    let first = FailedExperiment { folder: "run".into(), faults: had(&variations.spec).faults };
    let oracle = Oracle::new(vec![Signature::example(LOST)], FaultEffects::Required);
    let smaller = [variations.spec.clone().steps(Vec::new())].into();
    Isolation { smaller, ..Isolation::of(oracle, variations, first) }
}

#[test]
fn the_first_experiments_put_back_the_usual_options_for_all_findings_of_a_run() {
    let (mut own, mut other) = (with_unusual_options(), with_unusual_options());
    let (passed, accepted) = (Evidence::example(&[], &[]), Accepted::default());
    for option in [["disk-model"; TRIES], ["first-start"; TRIES]].concat() {
        assert!(
            own.needed_options().iter().all(|it| !it.contains(option)),
            "one pass proves nothing"
        );
        let next = own.trigger().unwrap_err();
        let spec = own.spec(&next);
        assert_eq!(spec.clone().seed(0).differences(&own.variations.spec), [option]);
        own.record(next, &passed, None, &accepted);
        other.adopt(&spec, &passed, None, &accepted);
    }
    for isolation in [own, other] {
        let needed = Vec::from_iter(isolation.needed_options());
        assert_eq!(needed, ["--disk-model=posix", "--first-start=unsynced"]);
        assert!(isolation.spec(&isolation.trigger().unwrap_err()).steps.is_empty());
    }
}
