use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use runner::run::combined;
use runner::run::prepare::fit::refusal_reason;
use runner::run::prepare::subject::Subject;

use super::*;
use crate::search::basics::{self, Basic};
use crate::search::corpus::REACHED;
use crate::search::places::Places;
use crate::search::plan::Common;
use crate::search::space::Space;
use crate::search::steering::Seen;
use crate::search::switches::example;

impl Search {
    /// The next run, in which all switches act. With one job it ends at once.
    fn step(&mut self, corpus: &mut Corpus) -> Job {
        let world = self.free_world(corpus, Duration::MAX).unwrap();
        let job = self.next(corpus, world, Duration::MAX);
        corpus.pairs.add_acted(&self.started[&job.name].freely_chosen_switches());
        corpus.basics.extend(self.started[&job.name].chain.basic.map(Basic::name));
        self.occupy(&job);
        if self.plan.places == Places::Jobs(1) {
            self.release(&job, Duration::from_secs(1));
        }
        job
    }
}

fn built_in(name: &str) -> Space {
    Space::new(&Subject::resolve(name, None, Path::new("results")).unwrap(), "").unwrap()
}

/// The choices for a user's file with this text, with these settings fixed.
fn adapted(text: &str, fixed: &str) -> Result<Space, String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("mine.toml");
    std::fs::write(&path, text).unwrap();
    let subject = Subject::resolve("command", Some(&path), folder.path());
    subject.and_then(|subject| Space::new(&subject, fixed)).map_err(|error| error.0)
}

/// The choices for etcd, also on a machine without it.
fn etcd() -> Space {
    let text = systems::adapter_file_text("etcd").unwrap();
    let text = text.replace("{{ program('etcd') }}", "echo");
    adapted(&text.replace("--version", "etcd Version: 3.5.0"), "").unwrap()
}

/// An adapter file with two workloads, followed by these tables.
fn mine(more: &str) -> String {
    let start = "format = 2\nworkloads = ['register', 'set']\n[node]\nstart = ['true']\n";
    format!("{start}[client]\nrun = ['true']\n{more}")
}

fn search(world: Option<World>, jobs: usize) -> Search {
    let space = etcd();
    Search::new(Plan {
        seed: 1,
        space,
        world,
        places: Places::Jobs(jobs),
        common: Common::default(),
        without: Vec::new(),
    })
}

/// The first runs of a search in both worlds.
fn jobs(space: Space) -> Vec<Job> {
    let plan = Plan {
        seed: 1,
        space,
        world: None,
        places: Places::Jobs(1),
        common: Common::default(),
        without: Vec::new(),
    };
    let mut search = Search::new(plan);
    let mut corpus = Corpus::default();
    (0..200).map(|_| search.step(&mut corpus)).collect()
}

fn values(jobs: &[Job], option: &str) -> Vec<String> {
    let values: BTreeSet<String> = jobs.iter().filter_map(|job| job.spec.text(option)).collect();
    values.into_iter().collect()
}

fn kinds(jobs: &[Job]) -> BTreeSet<&str> {
    jobs.iter().flat_map(kinds_of).collect()
}

fn kinds_of(job: &Job) -> impl Iterator<Item = &str> {
    job.spec.steps.iter().map(|step| step.kind()).chain(job.spec.faults.split(','))
}

fn faults(world: World) -> Vec<&'static str> {
    built_in("store").faults(world)
}

fn has(job: &Job, argument: &str) -> bool {
    let (name, value) = argument[2..].split_once('=').unwrap();
    job.spec.text(name).is_some_and(|own| own == value)
}

#[test]
fn only_the_store_is_searched_with_local_reads() {
    for (space, expected) in [(built_in("store"), 3), (etcd(), 0)] {
        let mut search = Search::new(Plan { space, ..search(None, 1).plan });
        let mut corpus = Corpus::default();
        let jobs: Vec<Job> = (0..80).map(|_| search.step(&mut corpus)).collect();
        let local = jobs.iter().filter(|job| has(job, "--read-mode=local"));
        let workloads: BTreeSet<_> =
            local.flat_map(|job| combined::workload_names(&job.spec.workload)).collect();
        assert_eq!(workloads.len(), expected);
    }
}

#[test_tiers::tier(ci)]
fn both_worlds_have_faults_of_packets() {
    let mut search = search(None, 1);
    let mut corpus = Corpus::default();
    let jobs = (0..400).map(|_| search.step(&mut corpus));
    let of_packets: Vec<_> = jobs.filter(|job| kinds_of(job).any(|kind| kind == "reset")).collect();
    for world in ["--world=real", "--world=sealed"] {
        assert!(of_packets.iter().any(|job| has(job, world)), "{world}");
    }
}

#[test]
fn a_search_of_simulated_runs_explores_no_replicas() {
    let plan = |world| Plan { space: built_in("store"), ..search(world, 1).plan };
    assert!(plan(None).should_explore_replicas());
    assert!(!plan(Some(World::Sealed)).should_explore_replicas());
}

#[test]
fn a_machine_without_simulations_makes_real_runs() {
    let mut search = search(None, 2);
    let mut corpus = Corpus::default();
    let [simulated, real] = [(); 2].map(|()| search.step(&mut corpus));
    let [simulated, real] =
        [simulated, real].map(|job| search.record_job_end(&job.name).unwrap().trial);
    assert!(!search.gives_up_simulation(&real, true));
    assert!(search.gives_up_simulation(&simulated, true));
    assert!((0..5).all(|_| has(&search.step(&mut corpus), "--world=real")));
}

#[test]
fn a_continued_search_goes_on_as_if_it_had_not_ended() {
    let mut whole = search(Some(World::Sealed), 1);
    let mut corpus = Corpus::default();
    for _ in 0..40 {
        whole.step(&mut corpus);
    }
    let mut read = serde_json::from_slice(&serde_json::to_vec(&corpus).unwrap()).unwrap();
    let mut continued = search(Some(World::Sealed), 1);
    for _ in 0..20 {
        let one = whole.step(&mut corpus);
        let other = continued.step(&mut read);
        assert_eq!(one, other);
    }
}

#[test]
fn a_simulation_that_has_worked_is_given_up_after_three_failures_in_a_row() {
    let mut search = search(None, 2);
    let job = search.step(&mut Corpus::default());
    let simulated = search.record_job_end(&job.name).unwrap().trial;
    let failures = [false, true, true, false, true, true, true, true];
    let given_up = failures.map(|has_failed| search.gives_up_simulation(&simulated, has_failed));
    assert_eq!(given_up, [false, false, false, false, false, false, true, false]);
}

#[test_tiers::tier(ci)]
fn a_copy_of_a_built_in_adapter_file_gives_the_same_runs() {
    let copy = adapted(systems::adapter_file_text("store").unwrap(), "").unwrap();
    assert_eq!(jobs(copy), jobs(built_in("store")));
}

#[test]
fn a_plain_adapter_file_gets_three_nodes_and_no_faults_of_operators() {
    let jobs = jobs(adapted(&mine(""), "").unwrap());
    assert_eq!(values(&jobs, "nodes"), ["3"]);
    assert_eq!(values(&jobs, "settings"), [""; 0]);
    let kinds = kinds(&jobs);
    assert!(kinds.contains("kill") && kinds.contains("disk-full"));
    let lacking = ["membership", "wipe", "transfer", "snapshot", "command"];
    assert!(lacking.iter().all(|kind| !kinds.contains(kind)), "{kinds:?}");
}

#[test]
fn an_adapter_file_that_refuses_three_nodes_gets_as_many_as_it_needs() {
    let space = adapted(&mine("[[refuse]]\nif = 'nodes < 6'\nreason = 'too few'"), "");
    assert_eq!(values(&jobs(space.unwrap()), "nodes"), ["6"]);
}

#[test]
fn operators_and_own_faults_are_drawn() {
    let more = "[operators]\ntransfer = ['true']\n\
                [[fault]]\nname = 'own'\ninstall = ['true']\nheal = ['true']";
    let jobs = jobs(adapted(&mine(more), "").unwrap());
    let kinds = kinds(&jobs);
    assert!(kinds.contains("transfer") && kinds.contains("command") && !kinds.contains("wipe"));
    assert!(
        jobs.iter()
            .all(|job| kinds_of(job).all(|kind| kind != "command") || has(job, "--world=real"))
    );
}

const SETTINGS: &str = "[settings.w]\nabout = 'w'\nvalues = ['all', '1', '0']\nhunt = ['all', '1']\n\
    [settings.j]\nabout = 'j'\nvalues = ['on', 'off']\n\
    [[refuse]]\nif = \"settings.w == 'all' and nodes == 1\"\nreason = 'it needs a second node'\n";

#[test_tiers::tier(ci)]
fn settings_are_drawn_from_their_values_for_a_search_unless_they_are_fixed() {
    let drawn =
        |fixed| values(&jobs(adapted(&mine(SETTINGS), fixed).unwrap()), "settings").join(" ");
    assert_eq!(drawn(""), "w=1 w=all");
    assert_eq!(drawn("j=off"), "j=off,w=1 j=off,w=all");
    assert_eq!(drawn("w=0"), "w=0");
    assert!(adapted(&mine(SETTINGS), "w=2").err().unwrap().contains("w cannot be"));
}

#[test_tiers::tier(ci)]
fn every_run_is_one_that_the_adapter_file_accepts() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("mine.toml");
    let options = "nodes = [1, 2], time-limit = ['9s'], faults = ['kill', 'partition', 'partial']";
    let text = mine(&format!("{SETTINGS}[hunt]\noptions = {{ {options} }}"));
    let text = text.replacen("['true']", "['true', '{{ settings.w }}']", 1);
    std::fs::write(&path, &text).unwrap();
    let jobs = jobs(adapted(&text, "").unwrap());
    assert_eq!(values(&jobs, "nodes"), ["1", "2"]);
    assert!(kinds(&jobs).is_subset(&["kill", "partition", "none"].into()));
    for Job { spec, .. } in jobs {
        let spec = spec.adapter(&path);
        assert_eq!(refusal_reason(&spec), None, "{spec:?}");
    }
}

#[test]
fn options_that_no_run_takes_are_refused_before_the_search() {
    for (options, reason) in [
        ("nodes = [3, 0]", "invalid value '0'"),
        ("world = ['real']", "unknown name"),
        ("shards = [1, 2]", "--shards has no effect"),
        ("faults = ['transfer']", "it needs operators.transfer"),
        ("workload = ['bank']", "unknown workload"),
    ] {
        let refused = adapted(&mine(&format!("[hunt]\noptions = {{ {options} }}")), "");
        let message = refused.err().unwrap();
        assert!(message.contains("mine.toml") && message.contains(reason), "{message}");
    }
    let one_node = mine(&format!("{SETTINGS}[hunt]\noptions = {{ nodes = [1] }}"));
    assert!(adapted(&one_node, "w=all").err().unwrap().contains("it needs a second node"));
}

#[test]
fn the_first_runs_have_every_workload() {
    let mut search =
        Search::new(Plan { space: built_in("store"), ..search(Some(World::Sealed), 1).plan });
    let mut corpus = Corpus::default();
    let mut missing = search.plan.space.workloads.clone();
    let runs = 2 * missing.len() + basics::list(&faults(World::Sealed), 3).len();
    for _ in 0..runs {
        let Job { spec, .. } = search.step(&mut corpus);
        assert!(spec.episodes);
        missing.retain(|name| combined::workload_names(&spec.workload).all(|part| part != *name));
    }
    assert_eq!(missing, [""; 0]);
}

#[test]
fn long_runs_follow_the_basics_and_never_precede_them() {
    let space = adapted(&format!("limit = ['failover under 9s']\n{}", mine("")), "").unwrap();
    let basics = basics::list(&space.faults(World::Sealed), 3).len();
    assert_eq!(space.failover_limits.len(), 1);
    let jobs = jobs(space);
    assert!(jobs[..basics].iter().all(|job| job.spec.time_limit.as_secs() < 15));
    let longest = |jobs: &[Job]| {
        jobs.iter().flat_map(|job| &job.spec.steps).map(|step| step.length.as_secs()).max()
    };
    assert_eq!(longest(&jobs[basics..=basics]), Some(12));
    assert!(longest(&jobs[..basics + 13]) > Some(15) && longest(&jobs) > Some(60));
}

#[test]
fn a_basic_run_whose_cluster_does_not_start_is_made_again_a_few_times() {
    let (mut search, mut corpus) = (search(Some(World::Sealed), 1), Corpus::default());
    let mut failing_run = |_| {
        let job = search.next(&mut corpus, World::Sealed, Duration::MAX);
        corpus.count_early_failure(&search.started[&job.name]);
        search.started[&job.name].chain.basic
    };
    let basics = Vec::from_iter((0..7).map(&mut failing_run));
    assert!(basics[..6].iter().all(|it| *it == basics[0]) && basics[6] != basics[0], "{basics:?}");
}

/// A simulated search of a system with a failover of 300 ms, whose basics are made.
fn past_the_basics() -> (Search, Corpus) {
    let text = mine("concurrent = true").replacen("'true'", "'true', '{{ peers | length }}'", 1);
    let space = adapted(&text, "").unwrap();
    let measured = serde_json::json!({ "measured": { "failovers": [0.3] } });
    let mut corpus: Corpus = serde_json::from_value(measured).unwrap();
    corpus
        .basics
        .extend(basics::list(&space.faults(World::Sealed), 3).into_iter().map(Basic::name));
    (Search::new(Plan { space, ..search(Some(World::Sealed), 1).plan }), corpus)
}

fn has_storm(job: &Job) -> bool {
    job.spec.steps.iter().any(|step| step.fault.storm().is_some())
}

#[test]
fn some_mixed_runs_have_five_nodes_a_backlog_or_waits() {
    let (mut search, mut corpus) = past_the_basics();
    let mut jobs = Vec::from_iter((0..100).map(|_| search.step(&mut corpus)));
    assert!(jobs[..10].iter().filter(|job| job.spec.episode_gap.is_some()).count() > 4);
    jobs.retain(has_storm);
    let is_some = |has: fn(&Job) -> bool| {
        (1..jobs.len() / 2).contains(&jobs.iter().filter(|it| has(it)).count())
    };
    assert!(is_some(|job| job.spec.nodes == 5));
    assert!(is_some(|job| job.spec.concurrency > 0));
    assert!(is_some(|job| job.spec.episode_gap.is_none()));
}

#[test]
fn after_findings_in_storms_mixed_runs_go_on_and_a_few_keep_their_storms() {
    let (mut search, mut corpus) = past_the_basics();
    let trigger = crate::search::switches::Kind::Variant.named("hold storm");
    for _ in 0..200 {
        let seen = Seen::example("").or_trigger(Some(trigger.clone()));
        corpus.steering.add_run(&[trigger.clone()].into(), &[seen]);
    }
    let mut jobs = Vec::from_iter((0..100).map(|_| search.step(&mut corpus)));
    jobs.retain(|job| job.spec.episode_gap.is_some());
    let storms = jobs.iter().filter(|job| has_storm(job)).count();
    assert!(storms > 0 && storms * 4 < jobs.len(), "{storms} of {}", jobs.len());
    assert!(corpus.survey.is_complete && kinds(&jobs).is_superset(&["kill", "pause"].into()));
}

#[test]
fn a_basic_run_without_effect_is_made_again_only_by_the_next_command() {
    let mut search = search(Some(World::Sealed), 1);
    let mut corpus = Corpus::default();
    search.next(&mut corpus, World::Sealed, Duration::MAX);
    let next = |corpus: &Corpus| corpus.next_basic(&search.plan.space, World::Sealed);
    assert_eq!(next(&corpus), Some(Basic::Outage("kill")));
    let read = serde_json::from_slice(&serde_json::to_vec(&corpus).unwrap()).unwrap();
    assert_eq!(next(&read), Some(Basic::Outage("partition")));
}

#[test]
fn the_first_runs_have_one_ordinary_kind_of_fault_each_and_file_damage_comes_last() {
    let jobs = jobs(adapted(&mine(""), "").unwrap());
    for (job, kind) in jobs.chunks(1).zip(["partition", "kill", "pause"]) {
        assert_eq!(kinds(job), [kind, "none"].into());
        assert_eq!(job[0].spec.ending, runner::run::spec::Ending::None);
    }
    let has_damage = |job: &Job| kinds_of(job).any(|kind| kind == "corrupt-file");
    let before = kinds(&jobs[..jobs.iter().position(has_damage).unwrap()]);
    assert!(
        ["power-loss", "disk-full", "disk-error", "restart"].iter().all(|it| before.contains(it))
    );
    for (job, fault) in jobs[3..].iter().zip(["kill all", "power-loss all"]) {
        assert_eq!(Vec::from_iter(job.spec.steps.iter().map(|it| it.fault.to_string())), [fault]);
        assert_eq!(job.spec.workload, "set");
    }
}

#[test]
fn the_options_of_an_adapter_file_hold_unless_the_search_has_choices() {
    let options =
        "[options]\nnodes = 4\nkeys = 2\nwithout-operations = 'cas'\nfaults = 'kill,pause'";
    let space = adapted(&mine(&format!("{options}\n[hunt.options]\nkeys = [1, 3]")), "").unwrap();
    assert_eq!(space.without_operations.as_deref(), Some("cas"));
    let jobs = jobs(space);
    assert_eq!([values(&jobs, "nodes"), values(&jobs, "keys")].concat(), ["4", "1", "3"]);
    assert_eq!(kinds(&jobs), ["kill", "pause", "none"].into());
    for (options, reason) in [("nodes = 0", "options.nodes: invalid"), ("node = 3", "unknown name")]
    {
        let refused = adapted(&mine(&format!("[options]\n{options}")), "").err().unwrap();
        assert!(refused.contains("mine.toml") && refused.contains(reason), "{refused}");
    }
}

#[test]
fn later_runs_avoid_each_trigger_of_a_failure() {
    let space = adapted(&mine(""), "").unwrap();
    let mut search = Search::new(Plan { space, ..search(Some(World::Sealed), 1).plan });
    let mut corpus = Corpus::default();
    let triggers = example("fault:partition fault:pause");
    let mut failed = 0;
    for _ in 0..40 {
        let job = search.step(&mut corpus);
        let switches = search.record_job_end(&job.name).unwrap().switches;
        let trigger = triggers.intersection(&switches).next().cloned();
        let failures = Vec::from_iter(trigger.map(|it| Seen::example("").or_trigger(Some(it))));
        corpus.steering.add_run(&switches, &failures);
        failed += failures.len();
    }
    assert!((2..10).contains(&failed), "{failed}");
}

#[test]
fn a_run_that_reached_an_assertion_is_varied_and_one_with_a_new_log_line_is_not() {
    for (behaviour, is_varied) in [(format!("{REACHED}sometimes"), true), ("log a".into(), false)] {
        let mut search = search(Some(World::Sealed), 1);
        let mut corpus = Corpus::default();
        let first = search.step(&mut corpus);
        let mut trial = search.record_job_end(&first.name).unwrap().trial;
        trial.spec.rate = 1.0;
        assert_eq!(corpus.learn_behaviour(trial, BTreeSet::from([behaviour])), 1);
        let later: Vec<Job> = (0..40).map(|_| search.step(&mut corpus)).collect();
        assert_eq!(later.iter().any(|job| job.spec.rate == 1.0), is_varied);
    }
}

#[test]
fn the_knowledge_of_an_earlier_release_is_read() {
    let stored = serde_json::json!({
        "coverage": { "met": { "kill": ["set"] }, "skipped": {} },
        "parents": [], "behaviours": ["log a"], "trials": 9, "repeated": 3, "costs": {},
        "sites": { "sites": { "sync x": {} }, "routes": { "routes": [], "crashes": {} } },
    });
    let mut corpus: Corpus = serde_json::from_value(stored).unwrap();
    let job = search(None, 1).step(&mut corpus);
    assert!(job.name.starts_with("0010-") && corpus.behaviours.contains("log a"));
}

#[test]
fn the_first_runs_have_every_kind_of_fault() {
    let mut search = Search::new(Plan { space: built_in("store"), ..search(None, 1).plan });
    let mut corpus = Corpus::default();
    let jobs = Vec::from_iter((0..60).map(|_| search.step(&mut corpus)));
    let missing =
        Vec::from_iter(faults(World::Real).into_iter().filter(|kind| !kinds(&jobs).contains(kind)));
    assert_eq!(missing, [""; 0]);
}

#[test]
fn a_long_outage_gets_twice_its_length_to_recover_unless_the_adapter_file_has_a_limit() {
    let limits = |hunt: &str| {
        let space = adapted(&mine(hunt), "").unwrap();
        let mut search = Search::new(Plan { space, ..search(Some(World::Sealed), 1).plan });
        let mut corpus = Corpus::default();
        let jobs = Vec::from_iter((0..80).map(|_| search.step(&mut corpus)));
        let has_outage = |job: &&Job| job.spec.steps.iter().any(|step| step.length.as_secs() == 65);
        BTreeSet::from_iter(
            jobs.iter().filter(has_outage).map(|job| job.spec.recovery_limit.as_secs()),
        )
    };
    assert_eq!(limits(""), [130].into());
    assert_eq!(limits("[hunt.options]\nrecovery-limit = ['10s']"), [10].into());
}

#[test]
fn a_slow_system_gets_long_runs_a_low_rate_and_outages_around_its_failover() {
    let mut search = Search::new(Plan {
        space: adapted(&mine(""), "").unwrap(),
        ..search(Some(World::Real), 1).plan
    });
    let measured = serde_json::json!({ "measured": { "starts": [12], "failovers": [21] } });
    let mut corpus = serde_json::from_value(measured).unwrap();
    let jobs = Vec::from_iter((0..35).map(|_| search.step(&mut corpus)));
    assert_eq!(jobs.iter().map(|job| job.spec.recovery_limit.as_secs()).min(), Some(3 * 21));
    // The other basic runs have a single fault.
    let basics = basics::list(&search.plan.space.faults(World::Real), 3).len();
    assert!(jobs[..3].iter().chain(&jobs[basics..]).all(|job| job.spec.time_limit.as_secs() > 70
        && job.spec.rate < 60.0
        && job.spec.await_recovery));
    let pauses = jobs.iter().flat_map(|job| &job.spec.steps).filter(|step| step.kind() == "pause");
    let lengths = BTreeSet::from_iter(pauses.map(|step| step.length.as_secs()));
    assert!(
        [10..20, 20..23, 23..27].into_iter().all(|range| lengths.range(range).count() > 0),
        "{lengths:?}"
    );
}

#[test_tiers::tier(ci)]
fn after_a_failure_most_runs_keep_the_workload_without_its_guilty_operation() {
    let mut search = search(Some(World::Sealed), 1);
    let mut corpus = Corpus::default();
    let guilty = example("operation:watches/read-put");
    let mut runs = 0;
    let mut failed = 0;
    for number in 0..120 {
        let job = search.step(&mut corpus);
        let switches = search.record_job_end(&job.name).unwrap().switches;
        let failures = Vec::from_iter(guilty.is_subset(&switches).then(|| Seen::example("")));
        corpus.steering.add_run(&switches, &failures);
        if number == 40 {
            corpus = serde_json::from_slice(&serde_json::to_vec(&corpus).unwrap()).unwrap();
        } else if number > 40 {
            runs += usize::from(job.spec.workload == "revisions");
            failed += failures.len();
        }
    }
    assert!(runs > 25 && failed * 4 < runs, "{failed} of {runs}");
}

#[test]
fn each_feature_soon_meets_a_catch_up_and_most_runs_have_three_nodes() {
    let mut search = search(Some(World::Sealed), 1);
    let mut corpus = Corpus::default();
    let mut missing = example("feature:leases feature:transactions operation:watches/future-watch");
    let mut usual = 0;
    for _ in 0..100 {
        let job = search.step(&mut corpus);
        let switches = search.record_job_end(&job.name).unwrap().switches;
        if example("fault:catch-up setting:--snapshot-entries=20").is_subset(&switches) {
            missing = &missing - &switches;
        }
        usual += usize::from(job.spec.nodes == 3);
    }
    assert!(missing.is_empty() && usual > 50, "{missing:?}, {usual}");
}

#[test]
fn a_documented_loss_keeps_its_fault_only_out_of_the_runs_with_its_setting() {
    let mut space = adapted(&mine(SETTINGS), "").unwrap();
    space.exclude(&"fault:power-loss".parse().unwrap(), &["w=1".to_owned()].into(), 3);
    let mut jobs = jobs(space);
    jobs.retain(|job| {
        kinds_of(job).any(|kind| kind == "power-loss") || has(job, "--ending=power-loss")
    });
    assert_eq!(values(&jobs, "settings"), ["w=all"]);
}

#[test_tiers::tier(ci)]
fn most_runs_leave_out_the_trigger_of_an_accepted_finding() {
    let kills = |triggers: &[nemesis::FaultClass]| {
        let mut search = search(Some(World::Sealed), 1);
        let mut corpus = Corpus::default();
        corpus.accepted_triggers.extend(triggers);
        let jobs = Vec::from_iter((0..150).map(|_| search.step(&mut corpus)));
        // The basics have every fault.
        jobs[20..].iter().filter(|job| kinds_of(job).any(|kind| kind == "kill")).count()
    };
    let fewer = kills(&[nemesis::FaultClass::Restart]);
    assert!(fewer > 0 && fewer < kills(&[]) / 2, "{fewer}");
}

#[test]
fn after_a_finding_its_exact_fault_is_rare_and_its_class_is_not() {
    let mut search = search(Some(World::Real), 1);
    let mut corpus = Corpus::default();
    let trigger = crate::search::switches::Kind::Variant.named("kill leader");
    let mut had = example("fault:kill");
    had.extend(crate::search::chain::faults::classes("kill").chain([trigger.clone()]));
    for _ in 0..20 {
        corpus.steering.add_run(&had, &[Seen::example("").or_trigger(Some(trigger.clone()))]);
    }
    let jobs = Vec::from_iter((0..150).map(|_| search.step(&mut corpus)));
    let kills = jobs[5..].iter().flat_map(|job| &job.spec.steps).filter(|it| it.kind() == "kill");
    let (of_leader, others): (Vec<_>, Vec<_>) =
        kills.partition(|it| it.fault.to_string() == "kill leader");
    assert!(others.len() > 20 && of_leader.len() * 8 < others.len(), "{of_leader:?}");
}

#[test]
fn only_simulated_runs_have_short_timeouts_or_a_crash_in_the_first_start() {
    let counts = |world| {
        let (mut search, mut corpus) = (search(Some(world), 1), Corpus::default());
        let specs = Vec::from_iter((0..40).map(|_| search.step(&mut corpus).spec));
        let is_short = |it: &&String| it.contains("timeouts=short");
        let early = specs.iter().filter(|it| it.steps.iter().any(|it| it.reaches_first_start()));
        (specs.iter().flat_map(|it| &it.settings).filter(is_short).count(), early.count())
    };
    assert_eq!(counts(World::Real), (0, 0));
    let (short, early) = counts(World::Sealed);
    assert!(short == 30 && (1..20).contains(&early), "{short} {early}");
}
