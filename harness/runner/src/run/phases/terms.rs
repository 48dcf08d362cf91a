//! The check `terms`: a term has at most one leader (Election Safety, figure 3 of the Raft paper). Pure.

use std::collections::BTreeMap;
use std::ops::Range;

use platform::NodeId;
use report::checklist::unknown_check;
use report::results::RoleSample;
use report::words;
use workloads::checker::{Check, Verdict};

use crate::failure::TERMS;

/// Two nodes that have claimed to lead one term.
pub(in crate::run) struct Conflict {
    term: u64,
    nodes: [NodeId; 2],
    /// From the first claim to the second claim.
    pub(in crate::run) span: Range<u64>,
}

/// The terms and nodes of the leaders. A status without a term has the term 0.
fn claims(sample: &RoleSample) -> impl Iterator<Item = (u64, NodeId)> {
    let leaders = sample.nodes.iter().filter(|(_, role)| role.is_leader() && role.term > 0);
    leaders.map(|(node, role)| (role.term, *node))
}

/// The number of terms with a leader, or the first conflict.
pub(in crate::run) fn count(samples: &[RoleSample]) -> Result<usize, Conflict> {
    let mut leaders = BTreeMap::new();
    for sample in samples {
        for (term, node) in claims(sample) {
            let (first, since) = *leaders.entry(term).or_insert((node, sample.time));
            if first != node {
                return Err(Conflict { term, nodes: [first, node], span: since..sample.time });
            }
        }
    }
    Ok(leaders.len())
}

/// The check `terms`. `are_true` is the field `true-terms` of the adapter file, which says that a term has at most one
/// leader. If it is missing, only two nodes that lead one term at the same time raise the question.
pub fn check(samples: &[RoleSample], are_true: Option<bool>) -> Check {
    let valid = |summary: String| Check::new(TERMS, Verdict::Valid, summary);
    if are_true != Some(true) {
        // In a system without a leader, all nodes claim to lead from the start.
        let has_leader = samples.first().is_some_and(|first| claims(first).count() == 1);
        let conflict = samples.chunks(1).find_map(|sample| count(sample).err());
        let remedy = "set `true-terms = true` in [client] if the system guarantees at most one \
                      leader per term, and `false` otherwise";
        return match conflict.filter(|_| has_leader) {
            Some(conflict) => unknown_check(TERMS, conflict.sentence(), remedy),
            None => valid("no leader had a rival in its term at the same time".to_owned()),
        };
    }
    match count(samples) {
        Err(conflict) => Check {
            span: Some(conflict.span.clone()),
            ..Check::new(TERMS, Verdict::Invalid, conflict.sentence())
        },
        Ok(0) => unknown_check(
            TERMS,
            "no leader has reported a term",
            "`true-terms` (at most one leader per term) needs a `term` above 0 in the status",
        ),
        Ok(terms) => valid(format!(
            "no second leader was seen in {}",
            words::format_count(terms as u64, "term")
        )),
    }
}

impl Conflict {
    fn sentence(&self) -> String {
        let Conflict { term, nodes: [first, second], span } = self;
        let [since, time] = [span.start, span.end].map(words::format_time);
        format!("term {term} has two leaders: {first} at {since}, and {second} at {time}")
    }
}

#[cfg(test)]
mod tests {
    use report::results::NodeRole;

    use super::*;

    /// Each sample has the term in which each node leads.
    fn verdicts(samples: &[[Option<u64>; 2]]) -> [Verdict; 2] {
        let role = |term: Option<u64>| NodeRole {
            role: if term.is_some() { "leader" } else { "follower" }.into(),
            term: term.unwrap_or(7),
            committed: None,
        };
        let samples = Vec::from_iter(samples.iter().map(|terms| RoleSample {
            time: 0,
            nodes: (1..).map(NodeId).zip(terms.map(role)).collect(),
        }));
        [Some(true), None].map(|it| check(&samples, it).verdict)
    }

    #[test]
    fn two_leaders_of_one_term_fail_only_with_true_terms() {
        use Verdict::*;
        let first = [Some(7), None];
        assert_eq!(verdicts(&[first, [Some(7), Some(8)]]), [Valid, Valid]);
        assert_eq!(verdicts(&[first, [None, Some(7)]]), [Invalid, Valid]);
        assert_eq!(verdicts(&[first, [Some(7); 2]]), [Invalid, Unknown]);
        assert_eq!(verdicts(&[[Some(7); 2]]), [Invalid, Valid]);
        assert_eq!(verdicts(&[[Some(0), None], [Some(0); 2]]), [Unknown, Valid]);
    }
}
