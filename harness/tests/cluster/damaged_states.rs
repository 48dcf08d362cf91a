//! The store keeps its data when the states of several nodes, or of its only member, are damaged.

use test_runner::Requirement::{Fuse, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("damaged_states::a_majority_is_repaired", &[Fuse], || {
            a_majority_is_repaired(REAL)
        }),
        Test::ci("damaged_states::a_simulated_majority_is_repaired", &[Simulation], || {
            a_majority_is_repaired(SIMULATED);
        }),
        Test::ci("damaged_states::the_last_copy_stays", &[Fuse], || the_last_copy_stays(REAL)),
        Test::ci("damaged_states::the_last_simulated_copy_stays", &[Simulation], || {
            the_last_copy_stays(SIMULATED);
        }),
    ]
}

const REAL: &[&str] = &["--recovery-limit=60s"];
const SIMULATED: &[&str] = &["--world=sealed", "--rate=30", "--snapshot-entries=200"];

/// Runs a scenario, which must be valid. Returns the records of its faults.
fn installed(scenario: &str, world: &[&str]) -> String {
    let dir = TestFolder::new();
    dir.expect_run(0, &[&["--scenario", scenario, "--seed=7"], world].concat());
    let faults = dir.only_run().installed("corrupt-file");
    faults.iter().map(ToString::to_string).collect()
}

fn a_majority_is_repaired(world: &[&str]) {
    let faults = installed("spread-damage", world);
    let pairs = ["n1+n2", "n1+n3", "n2+n3"];
    assert!(pairs.iter().any(|pair| faults.contains(&format!("state of {pair}"))), "{faults}");
}

fn the_last_copy_stays(world: &[&str]) {
    let faults = installed("last-copy", world);
    assert!(faults.contains("state/0/CURRENT") && faults.contains("vote again"), "{faults}");
}
