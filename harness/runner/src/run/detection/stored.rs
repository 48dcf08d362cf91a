//! Reconstructs crashes and failed recoveries for the runs of earlier releases, which recorded them
//! only as sentences.

use std::path::Path;

use platform::NodeId;
use report::results::RunFacts;
use systems::LogRules;

use crate::failure::{Failure, RECOVERY, Signature};
use crate::run::logs::crashes::{self, ProcessLog};
use crate::run::logs::expected_errors::Expected;

pub(super) fn of_nodes(run: &Path, facts: &RunFacts) -> Vec<Failure> {
    let crashes = facts.node_findings.iter().map(|sentence| {
        crash(run, sentence).unwrap_or_else(|| crashes::reported(sentence.clone()))
    });
    // These sentences lack the last answer.
    let unrecovered = facts.unrecovered.iter().map(|sentence| {
        Failure::new(Signature::any_of_check(RECOVERY), first_node(sentence), sentence.clone())
    });
    crashes.chain(unrecovered).collect()
}

fn first_node(sentence: &str) -> Option<NodeId> {
    sentence.split(' ').next()?.to_owned().try_into().ok()
}

fn crash(run: &Path, sentence: &str) -> Option<Failure> {
    let node = first_node(sentence)?;
    let log = run.join("nodes").join(node.to_string()).join("log");
    let (_, deed) = sentence.split_once(' ')?;
    let rules = &LogRules::default();
    if let Some(rest) = deed.strip_prefix("ended by itself with status ") {
        let status = rest.split(':').next()?.parse().ok();
        return Some(ProcessLog { log: &log, from: 0, rules }.exit(node, status));
    }
    if let Some(rest) = deed.strip_prefix("had a child process that died of ") {
        let (signal, program) = rest.split_once(": ")?;
        return Some(crashes::of_child(node, signal, program));
    }
    let signature = crashes::reported(deed.strip_prefix("logged: ")?.to_owned()).signature;
    let logged = crashes::of_node(node, &log, Vec::new(), &Expected::default(), rules);
    let same = logged.into_iter().find(|failure| failure.sentence().starts_with(sentence));
    Some(same.unwrap_or_else(|| Failure::new(signature, Some(node), sentence.to_owned())))
}
