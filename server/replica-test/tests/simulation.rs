//! Tests of the simulated world: it is deterministic, valid without bugs, and finds planted bugs.

use std::process::Command;
use std::time::Duration;

use replica_test::{
    Counter, FaultIntensity, SimulationOptions, TraceMode, run, run_plan_file, run_seeds,
};
use systems::setup::SetupSpec;

/// Environment variable of the second process in the test that compares two processes.
const CHILD: &str = "SIMULATION_TRACE_CHILD";

/// The standard simulation, with the plainest setup of the cluster.
fn plain(seed: u64) -> SimulationOptions {
    SimulationOptions { setup: SetupSpec::plain(), ..SimulationOptions::standard(seed) }
}

#[test_tiers::tier(quick = 5, ci = 50, full = 1_000)]
fn storms_are_valid(seeds: u64) {
    let summary = run_seeds(0..seeds, &plain(0), 2);
    assert_eq!(summary.findings, 0, "{summary}");
    assert!(summary.cluster_time >= Duration::from_secs(10 * seeds), "{summary}");
    assert!(summary.coverage.completed_operations() >= 100 * seeds, "{summary}");
    assert!(summary.runs_with_leader_change >= seeds * 9 / 10, "{summary}");
    assert!(summary.runs_with_crash >= seeds * 9 / 10, "{summary}");
}

#[test_tiers::tier(quick = 4, ci = 30)]
fn random_setups_are_valid(seeds: u64) {
    let summary = run_seeds(0..seeds, &SimulationOptions::standard(0), 2);
    assert_eq!(summary.findings, 0, "{summary}");
    assert!(summary.coverage.completed_operations() >= 100 * seeds, "{summary}");
}

#[test_tiers::tier(full)]
fn any_way_to_set_up_and_use_the_store_is_valid_at_full_size() {
    let summary = run_seeds(0..200, &SimulationOptions::standard(0), 2);
    assert_eq!(summary.findings, 0, "{summary}");
    for counter in Counter::ALL {
        assert!(summary.coverage.get(*counter) > 0, "never seen: {}\n{summary}", counter.name());
    }
}

/// Three nodes, of which one at a time is damaged.
fn with_damage(seed: u64) -> SimulationOptions {
    let setup = "plain,nodes=3,damage=1".parse().expect("it is a setup");
    SimulationOptions { setup, ..SimulationOptions::standard(seed) }
}

#[test_tiers::tier(quick = 4, ci = 40)]
fn damaged_files_and_torn_writes_are_repaired(seeds: u64) {
    let summary = run_seeds(0..seeds, &with_damage(0), 2);
    assert_eq!(summary.findings, 0, "{summary}");
    assert!(summary.coverage.completed_operations() >= 25 * seeds, "{summary}");
}

/// The only copy of an entry is on a node that keeps no log in memory.
#[test_tiers::tier(ci)]
fn a_peer_without_memory_for_its_log_answers_a_repair() {
    let setup = "plain,nodes=3,damage=2,log-memory=0".parse().expect("it is a setup");
    let options = SimulationOptions { setup, trace: TraceMode::Text, ..plain(0) };
    let has_repair = |seed| {
        let report = run(&SimulationOptions { seed, ..options.clone() });
        assert_eq!(report.violation, None, "seed {seed}");
        let trace = report.trace.expect("the trace was asked for");
        trace.contains("has a bad record, with others") && trace.contains("MsgReadIndexResp")
    };
    assert!((0..50).any(has_repair), "no peer sent entries");
}

#[test_tiers::tier(ci)]
fn damage_on_several_nodes_loses_no_write_that_has_a_copy() {
    let setup = "plain,nodes=3,damage=2".parse().expect("it is a setup");
    let options = SimulationOptions { setup, trace: TraceMode::Text, ..with_damage(0) };
    let mut unseen = vec!["has a bad record", "loses its state", "cannot read its state"];
    for seed in 0..40 {
        let report = run(&SimulationOptions { seed, ..options.clone() });
        assert_eq!(report.violation, None, "seed {seed}");
        let trace = report.trace.expect("the trace was asked for");
        unseen.retain(|kind| !trace.contains(&format!("{kind}, with others")));
    }
    assert_eq!(unseen, [""; 0]);
}

#[test_tiers::tier(full)]
fn damage_on_several_nodes_is_survived_in_any_setup_at_full_size() {
    let setup = "lost-disks=0,damage=2".parse().expect("it is a setup");
    let summary = run_seeds(0..500, &SimulationOptions { setup, ..with_damage(0) }, 2);
    assert_eq!(summary.findings, 0, "{summary}");
}

/// Each of these plans once failed. Any change of the store may change their timing.
#[test]
fn stored_plans_open_and_are_valid() {
    let folder = format!("{}/tests/plans", env!("CARGO_MANIFEST_DIR"));
    let plans = Vec::from_iter(std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()));
    assert!(!plans.is_empty());
    for plan in plans {
        let report = run_plan_file(&plan, None).expect("it is a plan");
        assert_eq!(report.violation, None, "{}", plan.display());
        assert!(report.coverage.completed_operations() > 0, "no operation was answered");
    }
}

#[test]
fn a_quiet_cluster_serves_everybody_without_retries_for_long() {
    let options = SimulationOptions { faults: FaultIntensity::None, ..plain(7) };
    let report = run(&options);
    assert_eq!(report.violation, None);
    assert_eq!(report.coverage.get(Counter::LeaderChanges), 1);
    assert_eq!(report.coverage.get(Counter::Indeterminate), 0);
    assert!(report.coverage.get(Counter::Forwarded) > 0);
}

#[test]
fn the_same_seed_gives_the_same_trace_in_two_processes() {
    let options = SimulationOptions { trace: TraceMode::Text, ..SimulationOptions::standard(42) };
    let report = run(&options);
    let trace = report.trace.expect("the text was asked for");
    if std::env::var_os(CHILD).is_some() {
        print_child(&format!("{:016x} {}", report.trace_hash, trace.len()));
        return;
    }
    let executable = std::env::current_exe().expect("a test knows its executable");
    let output = Command::new(executable)
        .args(["--exact", "the_same_seed_gives_the_same_trace_in_two_processes", "--nocapture"])
        .env(CHILD, "1")
        .output()
        .expect("the test can run itself");
    let text = String::from_utf8_lossy(&output.stdout);
    let expected = format!("child: {:016x} {}", report.trace_hash, trace.len());
    assert!(text.contains(&expected), "expected {expected}, got {text}");
    assert!(trace.lines().count() > 10_000);
}

#[test_tiers::tier(ci)]
fn different_seeds_give_different_traces() {
    let one = run(&SimulationOptions::standard(1));
    let two = run(&SimulationOptions::standard(2));
    assert_ne!(one.trace_hash, two.trace_hash);
}

fn print_child(line: &str) {
    use std::io::Write;
    writeln!(std::io::stdout(), "child: {line}").expect("stdout takes a line");
}

mod planted {
    use planted_bugs::Bug;
    use replica_test::{Checks, SimulationOptions, Violation, run};

    /// Checks that the clients' histories reveal the bug within `seeds` seeds.
    #[track_caller]
    fn is_found(bug: Bug, seeds: u64) {
        for seed in 0..seeds {
            let options =
                SimulationOptions { bug: Some(bug), checks: Checks::History, ..super::plain(seed) };
            if let Some(Violation::NotLinearizable { .. }) = run(&options).violation {
                return;
            }
        }
        panic!("{} was not found in {seeds} seeds", bug.name());
    }

    /// Checks that the bug breaks this invariant within `seeds` seeds.
    #[track_caller]
    fn breaks(bug: Bug, invariant: &str, seeds: u64) {
        for seed in 0..seeds {
            let options = SimulationOptions { bug: Some(bug), ..super::plain(seed) };
            match run(&options).violation {
                Some(violation) if violation.check() == invariant => return,
                Some(violation) => panic!("{violation}"),
                None => {}
            }
        }
        panic!("{} was not found in {seeds} seeds", bug.name());
    }

    #[test_tiers::tier(ci)]
    fn trust_in_a_damaged_or_missing_log_is_found_in_the_history() {
        for bug in [Bug::TrustLogEnd, Bug::TrustMissingLog] {
            let options = |seed| SimulationOptions {
                bug: Some(bug),
                checks: Checks::History,
                ..super::with_damage(seed)
            };
            let mut violations = (0..300).filter_map(|seed| run(&options(seed)).violation);
            let is_found =
                violations.any(|found| matches!(found, Violation::NotLinearizable { .. }));
            assert!(is_found, "{} was not found", bug.name());
        }
    }

    #[test_tiers::tier(ci)]
    fn snapshot_ignored_is_found_in_the_history() {
        is_found(Bug::SnapshotIgnored, 300);
    }

    #[test_tiers::tier(ci)]
    fn restore_without_clear_is_found_in_the_states() {
        breaks(Bug::RestoreWithoutClear, "equal-states", 300);
    }

    #[test_tiers::tier(ci)]
    fn unconfirmed_keep_alives_are_found_by_the_holders_of_leases() {
        breaks(Bug::KeepAliveUnconfirmed, "lease-kept", 300);
    }

    #[test_tiers::tier(ci)]
    fn self_double_count_is_found_in_the_history() {
        is_found(Bug::SelfDoubleCount, 300);
    }

    #[test_tiers::tier(ci)]
    fn log_key_order_is_found_in_the_history() {
        is_found(Bug::LogKeyOrder, 300);
    }

    #[test_tiers::tier(ci)]
    fn the_assertions_of_the_driver_run_in_the_simulation() {
        for bug in [Bug::DoubleVote, Bug::UncheckedError, Bug::ReadBeforeApply] {
            breaks(bug, "crash", 300);
        }
    }

    #[test]
    fn local_reads_is_found_in_the_history() {
        is_found(Bug::LocalReads, 300);
    }

    #[test_tiers::tier(ci)]
    fn early_ack_is_found_in_the_history() {
        is_found(Bug::EarlyAck, 300);
    }

    #[test_tiers::tier(ci)]
    fn volatile_log_is_found_in_the_history() {
        is_found(Bug::VolatileLog, 300);
    }

    #[test_tiers::tier(ci)]
    fn missing_fsync_is_found_in_the_history() {
        is_found(Bug::MissingFsync, 300);
    }

    #[test_tiers::tier(ci)]
    fn retry_twice_is_found_in_the_history() {
        is_found(Bug::RetryTwice, 300);
    }

    #[test_tiers::tier(ci)]
    fn reused_read_context_is_found_in_the_history() {
        is_found(Bug::ReusedReadContext, 300);
    }

    #[test_tiers::tier(ci)]
    fn lease_reads_is_found_in_the_history() {
        is_found(Bug::LeaseReads, 300);
    }
}
