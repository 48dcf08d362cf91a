//! The operations of the workload that must succeed after the last heal. Pure.
//!
//! These are a write and a read, on any node, because in some systems only the leader serves.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use check::promise::Part;
use report::combined::Clients;
use report::effects::RunEffects;
use report::words;
use workloads::history::effect::{Effect, Effects};
use workloads::history::{Event, EventKind};

use crate::failure::Failure;

/// Longest error in a sentence, in characters.
const ERROR_MAX: usize = 200;

/// Extra time beyond the recovery limit for operations that the workload has not attempted yet. Below: the interval at
/// which they are polled.
pub(crate) const OVERTIME_MAX: Duration = Duration::from_secs(10);
pub(crate) const OVERTIME_STEP: Duration = Duration::from_secs(1);

/// Proves that a system serves again: tracks the operations that must succeed, and have not yet.
#[derive(Debug, Default)]
pub(crate) struct ProofOfService {
    missing: Vec<Wanted>,
}

/// The end of the wait for a proof.
pub(crate) struct ProofOutcome {
    /// A failure for each operation that has not succeeded.
    pub gaps: Vec<Failure>,
    /// The time that counts against the system. It is zero if the proof had to wait for attempts.
    pub took: Duration,
}

#[derive(Debug)]
struct Wanted {
    f: &'static str,
    effects: Effects,
    /// The name of the workload, if the run has several.
    workload: Option<&'static str>,
    clients: Clients,
    /// None for any node.
    node: Option<String>,
    /// The errors of the attempts, with their numbers.
    errors: BTreeMap<String, u64>,
    last_error: Option<String>,
    /// Whether an attempt has begun. One that hangs has no error yet.
    is_invoked: bool,
}

impl ProofOfService {
    /// Requires the first of these functions that writes, and the first that reads. A function of unknown effect may be
    /// the only write, so each of those is required too.
    fn new(functions: &[&'static str], effects: &Effects) -> ProofOfService {
        let first = |effect| functions.iter().find(|f| effects.of_function(f) == Some(effect));
        let change = first(Effect::Write).or_else(|| first(Effect::Removal));
        let unknown = functions.iter().filter(|f| effects.of_function(f).is_none());
        let wanted = |&f| Wanted {
            f,
            effects: effects.clone(),
            workload: None,
            clients: Clients::all(1),
            node: None,
            errors: BTreeMap::new(),
            last_error: None,
            is_invoked: false,
        };
        let asked = change.into_iter().chain(unknown).chain(first(Effect::Read));
        ProofOfService { missing: asked.map(wanted).collect() }
    }

    /// Like `new`, for each workload of a run.
    pub(in crate::run) fn of_parts(parts: &[Part], effects: &RunEffects) -> ProofOfService {
        let mut missing = Vec::new();
        for part in parts {
            let of_part =
                |wanted| Wanted { workload: part.label(), clients: part.clients, ..wanted };
            let proof = ProofOfService::new(part.workload.required, effects.of(part.workload.name));
            missing.extend(proof.missing.into_iter().map(of_part));
        }
        ProofOfService { missing }
    }

    /// Requires a function to succeed on each of these nodes, if they all served it in the `healthy` events.
    pub(in crate::run) fn on_each_node(
        mut self,
        nodes: &BTreeSet<String>,
        healthy: &[Event],
    ) -> Self {
        let mut missing = Vec::new();
        for wanted in self.missing {
            let served = healthy.iter().filter(|event| wanted.is_attempt(event) && is_ok(event));
            let served: BTreeSet<&str> = served.filter_map(|event| event.node.as_deref()).collect();
            if nodes.iter().all(|node| served.contains(node.as_str())) {
                let of_node = |node: &String| Wanted {
                    node: Some(node.clone()),
                    effects: wanted.effects.clone(),
                    errors: BTreeMap::new(),
                    last_error: None,
                    ..wanted
                };
                missing.extend(nodes.iter().map(of_node));
            } else {
                missing.push(wanted);
            }
        }
        self.missing = missing;
        self
    }

    /// Keeps only the operations that are asked of one of these `nodes` in particular.
    pub(in crate::run) fn only_on(mut self, nodes: &BTreeSet<String>) -> Self {
        self.missing.retain(|wanted| wanted.node.as_ref().is_some_and(|it| nodes.contains(it)));
        self
    }

    /// Asks nothing of a node for which `is_idle` holds, given the workers of a workload and the node.
    pub(crate) fn excuse(&mut self, is_idle: impl Fn(Range<usize>, &str) -> bool) {
        let is_excused = |wanted: &Wanted| {
            wanted.node.as_ref().is_some_and(|node| is_idle(wanted.clients.workers(), node))
        };
        self.missing.retain(|wanted| !is_excused(wanted));
    }

    /// Notes the start of an operation that has time enough to complete before the limit.
    pub(in crate::run) fn observe_invocation(&mut self, invocation: &Event) {
        for wanted in self.missing.iter_mut().filter(|wanted| wanted.is_attempt(invocation)) {
            wanted.is_invoked = true;
        }
    }

    /// Notes the completion of an operation.
    pub(crate) fn observe(&mut self, completion: &Event) {
        self.missing.retain(|wanted| !(wanted.is_attempt(completion) && is_ok(completion)));
        for wanted in self.missing.iter_mut().filter(|wanted| wanted.is_attempt(completion)) {
            let error = completion.error.as_deref().filter(|error| !error.is_empty());
            let error = error.unwrap_or("no error");
            wanted.last_error = Some(error.to_owned());
            *wanted.errors.entry(words::shorten(error, ERROR_MAX)).or_default() += 1;
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// The workers of the workloads whose operations have not succeeded yet.
    pub(in crate::run) fn awaited_workers(&self) -> Vec<Range<usize>> {
        self.missing.iter().map(|wanted| wanted.clients.workers()).collect()
    }

    /// The workers of the workloads whose required operations have not even begun.
    pub(in crate::run) fn untried_workers(&self) -> Vec<Range<usize>> {
        self.missing
            .iter()
            .filter(|wanted| wanted.is_untried())
            .map(|wanted| wanted.clients.workers())
            .collect()
    }

    /// Whether the only missing operations are those that were not attempted. They say nothing about the system.
    pub(crate) fn awaits_attempts(&self) -> bool {
        !self.is_complete() && self.missing.iter().all(Wanted::is_untried)
    }

    /// A failure for each operation that has not succeeded.
    pub(crate) fn unserved_failures(&self) -> Vec<Failure> {
        self.missing.iter().map(Wanted::gap).collect()
    }
}

impl Wanted {
    fn is_untried(&self) -> bool {
        self.errors.is_empty() && !self.is_invoked
    }

    /// A transaction that only reads does not show that writes work.
    fn is_attempt(&self, event: &Event) -> bool {
        event.f == self.f
            && self.clients.contains_process(event.process)
            && self.node.as_deref().is_none_or(|node| event.node.as_deref() == Some(node))
            && self.effects.only_reads(self.f, &event.value) == self.is_read()
    }

    fn is_read(&self) -> bool {
        self.effects.of_function(self.f) == Some(Effect::Read)
    }

    fn gap(&self) -> Failure {
        let place = self.node.as_ref().map_or(String::new(), |node| format!(" on {node}"));
        let mut errors: Vec<(&String, &u64)> = self.errors.iter().collect();
        errors.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let commonest = errors.iter().take(2).map(|(error, count)| {
            format!("{} ended by: {error}", words::format_count(**count, "attempt"))
        });
        let reasons = match commonest.collect::<Vec<_>>().join(", ") {
            text if text.is_empty() && self.is_invoked => "no attempt was answered".to_owned(),
            text if text.is_empty() => "none was attempted".to_owned(),
            text => text,
        };
        let workload = self.workload.map_or(String::new(), |name| format!(" of {name}"));
        let sentence = format!("no `{}`{workload} succeeded{place} ({reasons})", self.f);
        let node = self.node.clone().and_then(|node| node.try_into().ok());
        let asked = if self.is_read() { "read" } else { "write" };
        Failure::unrecovered(node, asked, self.last_error.as_deref(), sentence)
    }
}

fn is_ok(event: &Event) -> bool {
    event.kind == EventKind::Ok
}

#[cfg(test)]
mod tests {
    use workloads::history::Process;

    use super::*;

    fn completion(f: &str, value: &str, node: &str, error: Option<&str>) -> Event {
        Event {
            index: 0,
            time: 0,
            scheduled: None,
            process: Process::Client(0),
            kind: if error.is_some() { EventKind::Fail } else { EventKind::Ok },
            f: f.into(),
            key: None,
            value: serde_json::from_str(value).unwrap(),
            error: error.map(Into::into),
            node: Some(node.into()),
        }
    }

    #[test]
    fn reads_alone_prove_no_service() {
        let mut proof = ProofOfService::new(&["read", "write", "cas"], Effects::FAMILIAR);
        proof.observe(&completion("read", "1", "n1", None));
        assert!(proof.awaits_attempts());
        proof.observe(&completion("write", "1", "n1", Some("locked")));
        assert!(!proof.awaits_attempts());
        assert_eq!(
            crate::failure::sentences(&proof.unserved_failures()),
            ["no `write` succeeded (1 attempt ended by: locked)"]
        );
        proof.observe(&completion("write", "1", "n2", None));
        assert!(proof.is_complete());

        let mut proof = ProofOfService::new(&["txn"], Effects::FAMILIAR);
        proof.observe(&completion("txn", r#"[["r",1,[]]]"#, "n1", None));
        assert!(!proof.is_complete());
        proof.observe(&completion("txn", r#"[["r",1,[]],["append",1,2]]"#, "n1", None));
        assert!(proof.is_complete());
    }

    #[test]
    fn no_name_of_a_read_stands_in_for_a_write() {
        for read in ["read", "get", "lookup"] {
            let mut proof = ProofOfService::new(&[read, "store", "scan"], Effects::FAMILIAR);
            [read, "scan"].into_iter().for_each(|f| proof.observe(&completion(f, "1", "n1", None)));
            assert!(!proof.is_complete(), "{read}");
            proof.observe(&completion("store", "1", "n1", None));
            assert!(proof.is_complete(), "{read}");
        }
    }

    #[test]
    fn an_operation_that_hangs_is_an_attempt() {
        let invocation = |f| Event { kind: EventKind::Invoke, ..completion(f, "1", "n1", None) };
        let mut proof = ProofOfService::new(&["read", "write"], Effects::FAMILIAR);
        proof.observe_invocation(&invocation("read"));
        proof.observe(&completion("read", "1", "n1", None));
        assert!(proof.awaits_attempts());
        proof.observe_invocation(&invocation("write"));
        assert!(!proof.awaits_attempts());
        assert_eq!(
            crate::failure::sentences(&proof.unserved_failures()),
            ["no `write` succeeded (no attempt was answered)"]
        );
        proof.observe(&completion("write", "1", "n1", None));
        assert!(proof.is_complete());
    }

    #[test]
    fn each_node_must_serve_again_only_what_all_nodes_served_before() {
        let nodes = ["n1", "n2"].map(str::to_owned).into();
        let healthy = [("read", "n1"), ("read", "n2"), ("add", "n1")]
            .map(|(f, node)| completion(f, "1", node, None));
        let mut proof =
            ProofOfService::new(&["add", "read"], Effects::FAMILIAR).on_each_node(&nodes, &healthy);
        proof.observe(&completion("add", "2", "n2", None));
        proof.observe(&completion("read", "[]", "n2", None));
        assert_eq!(
            crate::failure::sentences(&proof.unserved_failures()),
            ["no `read` succeeded on n1 (none was attempted)"]
        );
    }
}
