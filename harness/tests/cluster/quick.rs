//! The end-to-end tests of the quick tier. A run of a cluster takes seconds, so a test is in the ci
//! tier unless it is listed here.

use test_runner::Test;

/// Prefixes of test names.
const QUICK: &[&str] = &[
    "a_cluster_whose_init_fails",
    "a_workload_of_a_description",
    "again::a_scenario_that_cannot",
    "answers::",
    "bad_input::",
    "bench::without_etcd",
    // A real run that finds a planted bug.
    "bugs::local_reads_are_found",
    // A sealed run that finds a planted bug.
    "combined::a_violation_names",
    "doctor::mistakes_of_the_file",
    "examples::every_description",
    "exit_codes::a_client_that_crashes",
    "exit_codes::a_hangup",
    "figures::recovery_counts",
    "first_steps::init_",
    "held::commands_reach_the_nodes_namespaces",
    "images::files_are_written",
    "lies::an_honest_system",
    "lies::no_write",
    "manual::every_",
    "nights::other_files",
    "program_name::manuals",
    "replicas_with_different_digests",
    "running_damage::sealed::an_unchecked",
    "scripts::",
    "sealed::what_does_not_work",
    "services::start_in_order",
    // The README's run, shortened.
    "valid_runs::a_partition_leaves",
];

pub(crate) fn assign_tiers(tests: Vec<Test>) -> Vec<Test> {
    for prefix in QUICK {
        assert!(tests.iter().any(|test| test.name().starts_with(prefix)), "no test is {prefix}");
    }
    let is_quick = |test: &Test| QUICK.iter().any(|prefix| test.name().starts_with(prefix));
    tests.into_iter().map(|test| if is_quick(&test) { test } else { test.ci() }).collect()
}
