//! Tests of the model-checked world: it is valid within its bounds, and finds planted bugs.

use std::time::Duration;

use replica_test::model_check::{Limits, Memory, ModelOptions, SCOPES, model_check};

/// The number of states decides how far a scope is explored. The time only ends a search that hangs.
const LIMITS: Limits =
    Limits { depth: 60, states: 4_500_000, time: Duration::from_secs(600), threads: 2 };

#[track_caller]
fn scope_is_valid(name: &str) {
    let scope = SCOPES.iter().find(|scope| scope.name == name).expect("the scope is in the table");
    let report = model_check(&(scope.options)(None), LIMITS);
    assert!(report.findings.is_empty(), "{report}");
    for name in scope.meets {
        assert!(report.covered.contains(name), "never met: {name}\n{report}");
    }
    assert!(report.exhausted || report.states >= 1_000_000, "{report}");
}

#[test_tiers::tier(full)]
fn a_leader_change_between_a_write_and_a_read_is_linearizable_at_full_size() {
    scope_is_valid("leader-change");
}

#[test_tiers::tier(full)]
fn power_loss_of_any_unsynced_suffix_is_linearizable_at_full_size() {
    scope_is_valid("power-loss");
}

#[test_tiers::tier(full)]
fn two_leaders_duplicates_and_a_crash_are_linearizable_at_full_size() {
    scope_is_valid("everything");
}

#[test_tiers::tier(full)]
fn a_leader_that_got_its_state_as_a_snapshot_is_linearizable_at_full_size() {
    scope_is_valid("snapshot");
}

#[test_tiers::tier(full)]
fn power_loss_between_any_steps_of_a_snapshot_is_survived_at_full_size() {
    scope_is_valid("snapshot-power-loss");
}

#[test_tiers::tier(quick = 5_000, ci = 100_000)]
fn the_first_states_of_every_scope_are_valid(states: usize) {
    for scope in SCOPES {
        let report = model_check(&(scope.options)(None), Limits { states, ..LIMITS });
        assert!(report.findings.is_empty(), "{}\n{report}", scope.name);
        assert!(report.exhausted || report.states >= states / 5, "{}\n{report}", scope.name);
    }
}

#[test_tiers::tier(full)]
fn nodes_with_one_fingerprint_behave_alike_at_full_size() {
    for scope in SCOPES {
        let options = ModelOptions { memory: Memory::Verify, ..(scope.options)(None) };
        let report = model_check(&options, Limits { states: 100_000, ..LIMITS });
        assert!(report.findings.is_empty(), "{}\n{report}", scope.name);
    }
}

mod planted {
    use planted_bugs::Bug;
    use replica_test::model_check::{SCOPES, model_check};

    use super::LIMITS;

    #[track_caller]
    fn breaks(bug: Bug, scope: &str, property: &str) {
        let scope =
            SCOPES.iter().find(|entry| entry.name == scope).expect("the scope is in the table");
        let report = model_check(&(scope.options)(Some(bug)), LIMITS);
        let broken = report.findings.iter().any(|finding| finding.property == property);
        assert!(broken, "{} does not break `{property}`\n{report}", bug.name());
    }

    #[test_tiers::tier(ci)]
    fn local_reads_break_linearizability() {
        breaks(Bug::LocalReads, "leader-change", "linearizable");
    }

    #[test_tiers::tier(ci)]
    fn early_ack_breaks_linearizability() {
        breaks(Bug::EarlyAck, "everything", "linearizable");
    }

    #[test_tiers::tier(ci)]
    fn lease_reads_break_linearizability() {
        breaks(Bug::LeaseReads, "everything", "linearizable");
    }

    #[test_tiers::tier(ci)]
    fn a_reused_read_context_breaks_linearizability() {
        breaks(Bug::ReusedReadContext, "everything", "linearizable");
    }

    #[test_tiers::tier(ci)]
    fn an_ignored_snapshot_breaks_linearizability() {
        breaks(Bug::SnapshotIgnored, "snapshot", "linearizable");
    }

    #[test_tiers::tier(ci)]
    fn a_missing_fsync_makes_a_restarted_replica_panic() {
        breaks(Bug::MissingFsync, "power-loss", "no replica panics");
    }
}
