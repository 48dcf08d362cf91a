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

/// In these runs the only copy of an entry is on a node that keeps no log in memory.
#[test_tiers::tier(ci)]
fn a_peer_without_memory_for_its_log_answers_a_repair() {
    let without_memory = "plain,nodes=3,damage=2,log-memory=0";
    for (seed, setup) in [(0, without_memory), (2943, "damage=2"), (2976, "damage=2")] {
        let setup = setup.parse().expect("it is a setup");
        let standard = SimulationOptions::standard(seed);
        let report = run(&SimulationOptions { setup, trace: TraceMode::Text, ..standard });
        assert_eq!(report.violation, None, "seed {seed}");
        let trace = report.trace.expect("the trace was asked for");
        assert!(trace.contains("has a bad record, with others"), "seed {seed}");
        assert!(trace.contains("MsgReadIndexResp"), "with seed {seed} no peer sent entries");
    }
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

/// Checks that the run of a file in `tests/plans` is valid. Returns its trace.
#[track_caller]
fn valid_plan(name: &str) -> String {
    let plan = format!("{}/tests/plans/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let report = run_plan_file(plan.as_ref(), None).expect("it is a plan");
    assert_eq!(report.violation, None);
    assert!(report.coverage.completed_operations() > 0, "no operation was answered");
    report.trace.expect("the report has the trace")
}

#[track_caller]
fn assert_in_order(trace: &str, events: &[&str]) {
    let mut lines = trace.lines();
    for event in events {
        assert!(lines.any(|line| line.contains(event)), "the run lacks `{event}`");
    }
}

#[test]
fn a_snapshot_during_an_installation_is_no_violation() {
    valid_plan("snapshot-during-install");
}

#[test]
fn a_leader_that_is_elected_again_renews_no_revoked_lease() {
    let trace = valid_plan("keep-alive-across-terms");
    assert_in_order(&trace, &["n2 leader of 102", "n2 leader of 105", "n2 applied 137"]);
}

#[test]
fn no_snapshot_fails_after_the_heal() {
    let trace = valid_plan("snapshot-after-heal");
    assert_in_order(
        &trace,
        &[" heal", "operator at n1/1 Add", "n1/1 snapshot 6", "n3 is replaced"],
    );
}

#[test]
fn a_replaced_member_may_vote_in_a_term_in_which_the_old_one_did() {
    let trace = valid_plan("vote-after-replacement");
    let grant = "n3 hears n1 MsgRequestVoteResponse 4 0/0 c0 r0/";
    assert_in_order(&trace, &["n1 candidate of 4", "n1 is replaced", grant]);
}

#[test]
fn a_quiet_cluster_serves_everybody_without_retries_for_long() {
    let options = SimulationOptions { faults: FaultIntensity::None, ..plain(7) };
    let report = run(&options);
    assert_eq!(report.violation, None);
    assert_eq!(report.coverage.get(Counter::LeaderChanges), 1);
    assert_eq!(report.coverage.get(Counter::Indeterminate), 0);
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
    fn double_vote_is_found_in_the_history() {
        is_found(Bug::DoubleVote, 300);
    }

    #[test_tiers::tier(ci)]
    fn double_vote_is_found_in_the_votes() {
        breaks(Bug::DoubleVote, "one-vote-a-term", 300);
    }

    #[test_tiers::tier(ci)]
    fn unchecked_error_is_found_in_the_history() {
        is_found(Bug::UncheckedError, 300);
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

    #[test_tiers::tier(ci)]
    fn read_before_apply_is_found_in_the_history() {
        is_found(Bug::ReadBeforeApply, 300);
    }
}
