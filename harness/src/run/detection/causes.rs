//! Links the failures of nodes to the crash that caused them. Pure.
//!
//! A panic often ends only one thread. The process then panics elsewhere too, exits, spins, or stays
//! alive without serving. All of that is one defect. Another node's failure is linked only if so many nodes
//! have crashed that no majority is left.

use std::collections::BTreeMap;

use record::NodeId;

use crate::failure::{CRASH, Failure, RECOVERY, Signature};

/// Sets [`Failure::caused_by`] of each exit, endless loop and failed recovery in a run with this number of `nodes`.
/// The log lines of one process are already linked to each other.
pub(super) fn link_to_crashes(failures: &mut [Failure], nodes: u16) {
    let is_exit = |it: &Failure| it.signature.check == CRASH && it.signature.ended.is_some();
    // The first crash of each node's last process. Without such a log line, the exit itself is the crash.
    let crashes = failures
        .iter()
        .filter(|it| is_exit(it))
        .chain(failures.iter().filter(|it| it.is_first_of_last_process));
    let crashes: BTreeMap<NodeId, Signature> =
        crashes.filter_map(|it| Some((it.node?, it.signature.clone()))).collect();
    let exits = failures.iter().filter(|it| is_exit(it) && it.signature.name.is_none());
    let exits = BTreeMap::from_iter(exits.filter_map(|it| it.node.zip(it.signature.ended.clone())));
    let is_majority = |count: usize| count * 2 >= usize::from(nodes);

    for failure in failures.iter_mut().filter(|it| it.signature.is_standstill() || is_exit(it)) {
        let is_recovery = failure.signature.check == RECOVERY;
        failure.caused_by = match failure.node.and_then(|node| crashes.get(&node)) {
            Some(own) => Vec::from_iter(Some(own.clone()).filter(|own| *own != failure.signature)),
            // If every node answers its status and the cluster still does not serve, no node is to blame
            // but the one that has crashed.
            None if failure.signature.is_standstill() && failure.node.is_none()
                || is_recovery && is_majority(crashes.len()) =>
            {
                crashes.values().cloned().collect()
            }
            None => Vec::new(),
        };
        // The error of a node that has exited is only that of a refused connection.
        let of_majority = exits.values().next().filter(|_| is_majority(exits.len()));
        if let Some(ended) =
            failure.node.and_then(|node| exits.get(&node)).or(of_majority).filter(|_| is_recovery)
        {
            failure.signature.ended = Some(ended.clone());
            failure.signature.message = None;
        }
    }
}

/// Keeps one failure of each signature.
pub(super) fn without_duplicates(failures: Vec<Failure>) -> Vec<Failure> {
    let mut distinct: Vec<Failure> = Vec::new();
    for failure in failures {
        match distinct.iter_mut().find(|known| known.signature == failure.signature) {
            None => distinct.push(failure),
            Some(known) => known.add_repetition(failure),
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acceptance::{Accepted, Entry};
    use crate::failure::Evidence;
    use crate::grouping::group_failures;

    const PANIC: &str = "check = 'crash', message = 'panicked: x'";
    const EXIT: &str = "check = 'crash', message = 'panicked: y', ended = 'status 101'";
    const LOOP: &str = "check = 'progress'";
    const DEAF: &str = "check = 'recovery', asked = 'status', message = 'timeout'";

    /// The number of findings in a run of three nodes, and the number that remain if `PANIC` is accepted
    /// by an entry that also lists the hangs as consequences.
    fn counts(failures: &[(&str, &str)]) -> (usize, usize) {
        let mut failures = Vec::from_iter(failures.iter().map(|(node, signature)| Failure {
            is_first_of_last_process: *signature == PANIC,
            ..Failure::new(
                Signature::example(signature),
                node.to_string().try_into().ok(),
                String::new(),
            )
        }));
        link_to_crashes(&mut failures, 3);
        let failures = without_duplicates(failures);
        let mut run = Evidence::example(&[], &[]);
        run.set_failures(&failures);
        run.conditions.nodes = Some(3);
        let entry = Entry {
            consequences: [DEAF, LOOP].map(Signature::example).into(),
            ..Entry::example(&[], &[PANIC])
        };
        (group_failures(failures).len(), Accepted { entries: vec![entry] }.remaining(&run).len())
    }

    #[test]
    fn the_exit_and_the_failed_recovery_of_a_node_belong_to_its_panic() {
        assert_eq!(counts(&[("n1", DEAF), ("n1", PANIC)]), (1, 0));
        assert_eq!(counts(&[("n1", DEAF), ("n1", EXIT), ("n1", PANIC)]), (1, 0));
        assert_eq!(counts(&[("", DEAF), ("n1", PANIC)]), (1, 0));
    }

    #[test]
    fn an_endless_loop_belongs_to_a_panic_unless_another_node_spins() {
        let with_spin = |node| counts(&[(node, LOOP), ("n1", PANIC)]);
        assert_eq!(["n1", "", "n2"].map(with_spin), [(1, 0), (1, 0), (2, 1)]);
    }

    #[test]
    fn the_hang_of_another_node_belongs_to_a_panic_only_if_no_majority_is_left() {
        assert_eq!(counts(&[("n2", DEAF), ("n1", PANIC)]), (2, 1));
        assert_eq!(counts(&[("n1", DEAF), ("n2", DEAF), ("n1", PANIC)]), (2, 1));
        assert_eq!(counts(&[("n1", DEAF), ("n2", DEAF), ("n1", EXIT), ("n1", PANIC)]), (2, 1));
        assert_eq!(counts(&[("n3", DEAF), ("n1", PANIC), ("n2", PANIC)]), (1, 0));
    }
}
