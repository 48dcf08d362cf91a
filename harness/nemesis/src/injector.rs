//! Injects and heals planned faults, and records the evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use platform::{NodeId, Platform};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::context::{FaultContext, Installed, NodeControl, Observation, Skipped};
use super::fault::ActiveFault;
use super::network::Network;
use super::plan::PlannedFault;
use super::record::{FaultOutcome, FaultRecord, replace_or_push};

/// A command for the injector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Install the fault with this index in the plan.
    Install(usize),
    /// Heal the fault with this index.
    Heal(usize),
    /// Heal all faults: in the final phase, or when the user stops the run.
    HealAll,
}

/// Performs the actions of the nemesis. Runs on its own thread, because every call blocks.
pub struct Injector {
    platform: Arc<dyn Platform>,
    network: Arc<Network>,
    control: Arc<dyn NodeControl>,
    nodes: Vec<NodeId>,
    plan: Vec<PlannedFault>,
    began: Instant,
    active: BTreeMap<usize, (Box<dyn ActiveFault>, FaultRecord)>,
    /// Active faults that could not be healed yet.
    postponed: BTreeSet<usize>,
}

/// Rounds of healing at the end of a run: a fault may have to wait for others to heal.
const FINAL_ROUNDS_MAX: u32 = 4;

impl Injector {
    /// An injector without active faults. Times count from `began`.
    pub fn new(
        platform: Arc<dyn Platform>,
        control: Arc<dyn NodeControl>,
        nodes: Vec<NodeId>,
        plan: Vec<PlannedFault>,
        began: Instant,
    ) -> Injector {
        let network = Network::new(Arc::clone(&platform));
        Injector {
            platform,
            network,
            control,
            nodes,
            plan,
            began,
            active: BTreeMap::new(),
            postponed: BTreeSet::new(),
        }
    }

    /// Performs one action. Returns the records of the faults that it installed or healed. An
    /// active fault has no `healed_time` yet; a later record replaces the earlier one.
    pub fn perform(&mut self, action: Action) -> Vec<FaultRecord> {
        let held = self.context().held;
        for &node in self.nodes.iter().filter(|node| !held.contains(node)) {
            self.control.restart_if_given_up(node);
        }
        match action {
            Action::Install(index) => self.install(index).into_iter().collect(),
            Action::Heal(index) => {
                let mut records: Vec<FaultRecord> = self.heal(index).into_iter().collect();
                // Postponed faults may have waited for this one.
                let postponed: Vec<usize> = self.postponed.iter().copied().collect();
                for earlier in postponed.into_iter().filter(|earlier| *earlier != index) {
                    records.extend(self.heal(earlier));
                }
                records
            }
            Action::HealAll => self.heal_all(),
        }
    }

    fn heal_all(&mut self) -> Vec<FaultRecord> {
        let mut records = Vec::new();
        for _ in 0..FINAL_ROUNDS_MAX {
            let active: Vec<usize> = self.active.keys().copied().collect();
            for index in active {
                if let Some(record) = self.heal(index) {
                    replace_or_push(&mut records, record);
                }
            }
        }
        // Give up on faults that cannot be healed; the recovery check reports a cluster that stays
        // down.
        self.active.clear();
        self.postponed.clear();
        records
    }

    /// Short descriptions of the active faults.
    pub fn in_force(&self) -> Vec<String> {
        self.active.values().map(|(_, record)| record.description.clone()).collect()
    }

    fn install(&mut self, index: usize) -> Option<FaultRecord> {
        let planned = self.plan.get(index)?.clone();
        let context = self.context();
        let mut record = FaultRecord {
            index: index as u64,
            kind: planned.kind.name.to_owned(),
            description: String::new(),
            targets: Vec::new(),
            parameters: json!({}),
            planned_time: planned.start.as_nanos() as u64,
            installed_time: None,
            healed_time: None,
            outcome: FaultOutcome::Indeterminate,
            reason: None,
            heal_failure: None,
            evidence: json!({}),
        };
        let mut rng = ChaCha8Rng::seed_from_u64(planned.seed);
        match planned.fault.install(&context, &mut rng, &mut record) {
            Ok(Installed { fault, observation, quorum_left }) => {
                record.parameters["quorum_left"] = json!(quorum_left);
                note(&mut record, "install", observation);
                tracing::info!(fault = %record.description, outcome = ?record.outcome, "fault on");
                self.active.insert(index, (fault, record.clone()));
            }
            Err(Skipped { reason }) => {
                tracing::info!(fault = %record.description, reason, "fault skipped");
                record.outcome = FaultOutcome::Skipped;
                record.evidence = json!({ "install": {}, "summary": reason });
                record.reason = Some(reason);
            }
        }
        Some(record)
    }

    fn heal(&mut self, index: usize) -> Option<FaultRecord> {
        let (fault, mut record) = self.active.remove(&index)?;
        let context = self.context();
        let observation = fault.heal(&context, &mut record);
        if let Observation::Deferred { reason, fault } = observation {
            tracing::info!(fault = %record.description, reason, "fault cannot be healed yet");
            let unclear = Observation::Unconfirmed { reason: reason.clone(), evidence: json!({}) };
            let before = record.clone();
            note(&mut record, "heal", unclear);
            // The record of the final heal does not mention the failed attempts.
            self.active.insert(index, (fault, before));
            self.postponed.insert(index);
            return Some(record);
        }
        self.postponed.remove(&index);
        note(&mut record, "heal", observation);
        tracing::info!(fault = %record.description, outcome = ?record.outcome, "fault off");
        Some(record)
    }

    fn context(&self) -> FaultContext<'_> {
        let held: BTreeSet<NodeId> =
            self.active.values().flat_map(|(fault, _)| fault.holds()).copied().collect();
        FaultContext {
            platform: &self.platform,
            network: &self.network,
            control: &self.control,
            nodes: &self.nodes,
            held,
            began: self.began,
        }
    }
}

impl Drop for Injector {
    fn drop(&mut self) {
        self.perform(Action::HealAll);
    }
}

/// Merges an observation into the record. A fault counts as installed only if probes confirmed both
/// its effect and its end.
fn note(record: &mut FaultRecord, phase: &str, observation: Observation) {
    let is_heal = phase == "heal";
    let (evidence, sentence) = match observation {
        Observation::Confirmed { evidence, summary } => {
            if !is_heal {
                record.outcome = FaultOutcome::Installed;
            }
            (evidence, summary)
        }
        Observation::Unconfirmed { reason, evidence } => {
            record.outcome = FaultOutcome::Indeterminate;
            let sentence = reason.clone();
            record.reason = Some(match record.reason.take() {
                Some(earlier) => format!("{earlier}; {reason}"),
                None => reason,
            });
            (evidence, sentence)
        }
        Observation::Deferred { reason, .. } => {
            record.outcome = FaultOutcome::Skipped;
            record.reason = Some(reason.clone());
            (json!({}), reason)
        }
    };
    record.evidence[phase] = evidence;
    let summary = match record.evidence.get("summary").and_then(|value| value.as_str()) {
        Some(earlier) => format!("{earlier}; {sentence}"),
        None => sentence,
    };
    record.evidence["summary"] = json!(summary);
}
