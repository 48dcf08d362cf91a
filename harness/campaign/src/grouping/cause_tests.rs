//! Tests that the failures which a run links to one cause form one group.

use runner::failure::{Failure, Kind, LoggedLine, Signature};
use runner::run::detection::causes::{link_to_crashes, without_duplicates};

use super::group_failures;

const PANIC: &str = "check = 'crash', message = 'panicked: x'";
const SIGNAL: &str = "check = 'crash', ended = 'SIGSEGV'";
const LOOP: &str = "check = 'progress'";
const DEAF: &str = "check = 'recovery', asked = 'status', message = 'timeout'";

/// The sizes of the groups of failures in a run of three nodes.
fn groups(failures: &[(&str, &str)]) -> Vec<usize> {
    let mut failures = Vec::from_iter(failures.iter().map(|(node, fields)| {
        let signature = Signature::example(fields);
        let mut failure = Failure::new(signature, node.to_string().try_into().ok(), String::new());
        if *fields == PANIC {
            failure.kind = Kind::Logged(LoggedLine { offset: 0, is_first_of_last_process: true });
        }
        failure.stays_down()
    }));
    link_to_crashes(&mut failures, 3);
    group_failures(without_duplicates(failures)).iter().map(|it| it.others.len() + 1).collect()
}

#[test]
fn the_failed_recovery_of_a_node_belongs_to_its_exit_or_else_to_its_panic() {
    assert_eq!(groups(&[("n1", DEAF), ("n1", PANIC)]), [2]);
    assert_eq!(groups(&[("", DEAF), ("n1", PANIC)]), [2]);
    assert_eq!(groups(&[("n1", DEAF), ("n1", SIGNAL), ("n1", PANIC)]), [1, 2]);
}

#[test]
fn an_endless_loop_belongs_to_a_panic_unless_another_node_spins() {
    let with_spin = |node| groups(&[(node, LOOP), ("n1", PANIC)]).len();
    assert_eq!(["n1", "", "n2"].map(with_spin), [1, 1, 2]);
}

#[test]
fn the_hang_of_another_node_belongs_to_a_panic_only_if_no_majority_is_left() {
    assert_eq!(groups(&[("n2", DEAF), ("n1", PANIC)]), [1, 1]);
    assert_eq!(groups(&[("n1", DEAF), ("n2", DEAF), ("n1", PANIC)]), [1, 1]);
    assert_eq!(groups(&[("n3", DEAF), ("n1", PANIC), ("n2", PANIC)]), [2]);
}

#[test]
fn a_missed_limit_belongs_to_a_crash_that_has_left_its_node_down() {
    let limit = "check = 'limit recovery under 2s'";
    assert_eq!(groups(&[("", limit), ("n1", SIGNAL)]), [2]);
    assert_eq!(groups(&[("", limit), ("n1", "check = 'crash', message = 'x'")]), [1, 1]);
}
