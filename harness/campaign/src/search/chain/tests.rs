use std::path::Path;

use nemesis::fault::ClusterShape;
use rand_chacha::rand_core::SeedableRng;
use report::results::{NodeRole, RoleSample};
use runner::run::prepare::subject::Subject;
use runner::run::{RunSpec, World};
use runner::scenario::mixed::Mix;
use runner::scenario::{self, BegunStep, Setting};
use tracer::events::{Event, Kind, Observed};

use super::*;
use crate::search::function_coverage::FunctionCoverage;
use crate::search::sites::Source;

fn store() -> Space {
    Space::new(&Subject::resolve("store", None, Path::new("results")).unwrap(), "").unwrap()
}

fn simulated() -> GeneratedCase {
    GeneratedCase::new(
        RunSpec::default().world(World::Sealed).nodes(3).duration(Duration::from_secs(20)),
    )
}

fn event(milliseconds: i64, node: u16, kind: Kind, name: &str) -> Event {
    let time = milliseconds * 1_000_000;
    Event { time, node, kind, name: name.to_owned(), stack: Vec::new(), is_struck: false }
}

/// A log that all nodes sync all the time, a file that n2 renames before the first fault, one that
/// it renames after a partition, and one that it creates during a command.
fn sites() -> Sites {
    let syncs =
        (0..1200).map(|number| event(number * 30, 1 + number as u16 % 3, Kind::Sync, "log"));
    let mut observed = Observed { events: syncs.collect(), ..Observed::default() };
    observed.events.push(event(1_500, 2, Kind::Rename, "next-log"));
    observed.events.push(event(19_800, 2, Kind::Create, "after-ending"));
    observed.events.push(event(7_400, 2, Kind::Rename, "installed"));
    observed.events.push(event(14_100, 2, Kind::Create, "copy"));
    let settings = ["settings:", "[limits]", "keys = many", "bytes = few"];
    observed.events.extend(settings.map(|line| event(7_501, 2, Kind::Log, line)));
    observed.events.sort_by_key(|event| event.time);
    let begun = ["5s for 2s: partition one, both", "14s for 1s: snapshot any"].map(|text| {
        let step: Step = text.parse().unwrap();
        BegunStep { time: step.at, step }
    });
    let leader: NodeRole = serde_json::from_str(r#"{ "role": "leader", "term": 1 }"#).unwrap();
    let roles = [RoleSample { time: 0, nodes: [(platform::NodeId(1), leader)].into() }];
    let source = Source {
        trial: &simulated(),
        options: [("snapshot-entries".to_owned(), "0".to_owned())].into(),
        begun: &begun,
        roles: &roles,
        observed: &observed,
        length: Duration::from_secs(20),
        failover: Duration::from_secs(1),
    };
    let mut sites = Sites::default();
    let new = sites.add(&source, &FunctionCoverage::default());
    assert_eq!(new, 4);
    sites
}

fn chain(
    space: &Space,
    sites: &Sites,
    purpose: Purpose<'_>,
    trial: &mut GeneratedCase,
    seed: u64,
) -> Chain {
    let usable = space.faults(trial.spec.world);
    let outline = ScheduleInputs {
        space,
        purpose,
        chooser: &Chooser {
            pairs: &Default::default(),
            left_out: &Default::default(),
            chosen: Default::default(),
        },
        usable: &usable,
        sites: Some(sites),
        failover: Duration::from_secs(1),
        length: Duration::from_secs(if seed.is_multiple_of(11) { 6 } else { 24 }),
        length_max: Duration::MAX,
        upgrades: false,
    };
    draw(trial, &outline, &mut ChaCha8Rng::seed_from_u64(seed))
}

fn mixed(kinds: &[EpisodeKind], is_dense: bool) -> Mixed {
    Mixed {
        mix: Mix { kinds: kinds.to_vec(), waits: !is_dense },
        is_dense,
        has_storm_crashes: true,
        aimed_share: 0.25,
        blind_share: if is_dense { 0.0 } else { 0.5 },
        ..Mixed::default()
    }
}

fn windows<'a>(sites: &'a Sites, key: &str, window: Window) -> Purpose<'a> {
    let openings = sites.get(key).unwrap().targeted_faults(|_| true);
    Purpose::Windows(openings.into_iter().find(|opening| opening.window == window).unwrap())
}

/// The first episode of a chain that begins with this window.
fn episode(key: &str, window: Window) -> String {
    let sites = sites();
    let mut trial = simulated();
    let attempts = chain(&store(), &sites, windows(&sites, key, window), &mut trial, 1).attempts;
    assert_eq!((attempts[0].site.as_str(), attempts[0].window), (key, window));
    let end = attempts[0].step.at + attempts[0].step.length;
    let first = trial.spec.steps.iter().filter(|step| step.at < end);
    first.map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

#[test]
fn a_regular_site_can_have_each_window() {
    let [crash, stall, together, interrupted, _] =
        Window::ALL.map(|window| episode("sync log", window));
    assert!(crash.contains("for 100ms"), "{crash}");
    assert!(stall.contains("sync of leader: ./log") && stall.contains("partition same"), "{stall}");
    assert!(["of n1", "of n2", "of n3", " all"].iter().all(|part| together.contains(part)));
    assert!(interrupted.contains("snapshot any"), "{interrupted}");
}

fn attempt(Opening { site, window, cause }: Opening<'_>) -> Attempt {
    let step = "1s for 1s: kill one".parse().unwrap();
    Attempt { site: site.key(), window, cause: Some(cause.key()), step }
}

#[test]
fn a_cause_after_which_its_site_stays_away_loses_its_turns() {
    let mut sites = sites();
    let turns = |sites: &Sites| {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let drawn = (0..300).map(|_| {
            sites.pick_targeted_fault(&[Window::Stall], |site, _| site.name != "log", &mut rng)
        });
        drawn.filter(|opening| opening.unwrap().site.name == "installed").count()
    };
    let before = turns(&sites);
    let Purpose::Windows(first) = windows(&sites, "rename installed", Window::Crash) else {
        panic!()
    };
    let missed = attempt(first);
    (0..3).for_each(|_| sites.count_result(&missed, false));
    assert!(turns(&sites) * 2 < before, "{before}");
}

#[test]
fn a_list_of_log_lines_gives_sites_only_for_its_start() {
    let sites = sites();
    assert!(sites.get("log settings:").is_some() && sites.get("log keys = many").is_none());
}

#[test]
fn the_survey_has_one_fault_at_a_time_and_goes_on_in_the_next_chain() {
    let mut space = store();
    space.fix_time_limit(Duration::from_secs(10));
    let mut survey = Survey::default();
    let mut kinds = Vec::new();
    while !survey.is_complete {
        let mut trial = GeneratedCase::new(simulated().spec.duration(Duration::from_secs(10)));
        let next =
            chain(&space, &Sites::default(), Purpose::Survey(survey.episodes), &mut trial, 1);
        assert!(next.survey.unwrap() > survey);

        kinds.extend(trial.spec.steps.into_iter().map(|step| step.kind().to_owned()));
        survey = next.survey.unwrap();
    }
    assert_eq!(kinds[..5], ["partition", "kill", "kill", "transfer", "snapshot"]);
    assert!(kinds.contains(&"membership".to_owned()));
}

#[test]
fn every_site_gets_all_its_windows_in_turn() {
    let mut sites = sites();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..400 {
        let attempt =
            attempt(sites.pick_targeted_fault(&Window::ALL, |_, _| true, &mut rng).unwrap());
        sites.count_try(&attempt.site, attempt.window);
        sites.count_result(&attempt, true);
    }
    let progress = sites.progress();
    assert_eq!(progress.len(), Window::ALL.len());
    assert!(progress.iter().all(|window| window.opened == window.all), "{progress:#?}");
}

#[test]
fn a_window_repeats_what_led_to_its_site() {
    for window in [Window::Crash, Window::Stall, Window::Disruption] {
        let episode = episode("rename installed", window);
        assert!(episode.contains("for 2s: partition one, both"), "{episode}");
        assert!(!episode.contains("snapshot any"), "{episode}");
    }
}

#[test]
fn a_site_that_came_before_any_fault_is_awaited_from_the_start() {
    let episode = episode("rename next-log", Window::Crash);
    assert!(episode.starts_with("1ms for 100ms") && episode.contains("next-log"), "{episode}");
}

#[test]
fn a_site_is_left_to_runs_with_the_options_that_it_needs() {
    let mut trial = simulated();
    let sites = sites();
    let purpose = windows(&sites, "sync log", Window::Stall);
    assert!(chain(&store(), &sites, purpose, &mut trial.clone(), 1).attempts.len() > 1);
    trial.spec.snapshot_entries = 20;
    assert_eq!(chain(&store(), &sites, purpose, &mut trial, 1).attempts.len(), 1);
}

#[test_tiers::tier(ci)]
fn a_run_accepts_every_chain_and_a_given_time_limit_holds() {
    let mut short = store();
    short.fix_time_limit(Duration::from_secs(7));
    let sites = sites();
    for seed in 0..300 {
        let mut trial = simulated();
        trial.spec.nodes = [3, 3, 1, 5][seed as usize % 4];
        trial.spec.keep_quorum = seed % 7 == 0 && trial.spec.nodes > 1;
        trial.spec.world = if seed % 3 == 0 { World::Real } else { World::Sealed };
        trial.spec.time_limit = Duration::from_secs(7);
        let is_fixed = seed % 2 == 0;
        let is_dense = seed % 5 == 3 && trial.spec.is_simulated();
        let mixed = mixed(&EpisodeKind::ALL[usize::from(!is_dense)..], is_dense);
        let purpose = match seed % 5 {
            0 => Purpose::Outage(Duration::from_secs(13)),
            1 => Purpose::Survey(0),
            2 => windows(&sites, "sync log", Window::ALL[seed as usize / 5 % Window::ALL.len()]),
            _ => Purpose::Mixed(&mixed),
        };
        chain(&if is_fixed { short.clone() } else { store() }, &sites, purpose, &mut trial, seed);
        let steps = &trial.spec.steps;
        let time_limit = trial.spec.time_limit;
        let cluster = ClusterShape { nodes: trial.spec.nodes, keep_quorum: trial.spec.keep_quorum };
        let setting = Setting { cluster, time_limit, seed };
        assert!(scenario::planned(steps, &setting).is_ok(), "{steps:#?}");
        assert!(
            !steps.is_empty()
                && steps.iter().filter(|step| !step.names_same()).is_sorted_by_key(|step| step.at),
            "{steps:#?}"
        );
        assert!(time_limit.as_secs() == 7 || !is_fixed);
        let is_sure = steps.iter().any(|step| !step.is_at_event() && !step.is_dependent());
        // A given time limit may leave room only for the first window.
        assert!(is_sure || is_fixed && matches!(purpose, Purpose::Windows(_)), "{steps:#?}");
        assert!(trial.is_in(World::Sealed) || !steps.iter().any(Step::is_at_event));
    }
}

#[test]
fn a_dense_run_mixes_its_kinds_with_known_injection_points_and_does_not_wait() {
    let (space, sites) = (store(), sites());
    let mixed = mixed(&[EpisodeKind::Storm, EpisodeKind::Crashes], true);
    let (mut steps, mut attempts) = (Vec::new(), 0);
    for seed in 1..8 {
        let mut trial = simulated();
        attempts += chain(&space, &sites, Purpose::Mixed(&mixed), &mut trial, seed).attempts.len();
        assert_eq!(trial.spec.episode_gap, Some(trial.spec.time_limit));
        steps.extend(trial.spec.steps.iter().map(ToString::to_string));
    }
    for part in ["hold storm", "kill storm", "slow-disk", "for 2ms: power-loss", "after message"] {
        assert!(steps.iter().any(|step| step.contains(part)), "{part}: {steps:#?}");
    }
    assert!(attempts > 0 && !steps.iter().any(|step| step.contains("membership")));
}

#[test]
fn the_basics_pair_maintenance_with_an_outage_and_with_a_power_loss() {
    let steps = |basic| {
        let mut trial = simulated();
        chain(&store(), &sites(), Purpose::Basic(basic), &mut trial, 1);
        <[Step; 2]>::try_from(trial.spec.steps).unwrap()
    };
    let [outage, task] = steps(Basic::DuringOutage("snapshot", "kill"));
    assert_eq!([outage.kind(), task.kind()], ["kill", "snapshot"]);
    assert!(outage.at < task.at && task.end() <= outage.end());
    let [task, crash] = steps(Basic::BeforePowerLoss("snapshot"));
    assert_eq!(crash.fault.to_string(), "power-loss all");
    assert!((task.end()..task.end() + PAUSE).contains(&crash.at));
}
