//! Injects and heals planned faults, and records the evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use platform::{NodeId, Platform};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use systems::service::Service;

use super::aim::{Availability, FaultScope};
use super::context::{FaultContext, Installed, NodeControl, Observation, Skipped};
use super::fault::ActiveFault;
use super::holds::Holds;
use super::network::Network;
use super::plan::PlannedFault;
use super::record::{FaultOutcome, FaultRecord, replace_or_push};
use super::sequence::Sequence;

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

/// Performs the actions of the nemesis. Every call blocks.
pub struct Injector {
    pub(super) platform: Arc<dyn Platform>,
    network: Arc<Network>,
    pub(super) control: Arc<dyn NodeControl>,
    pub(super) nodes: Vec<NodeId>,
    pub(super) plan: Vec<PlannedFault>,
    pub(super) began: Instant,
    pub(super) holds: Holds,
    pub(super) sequence: Arc<Sequence>,
    /// The nodes that were damaged or missed a change of members, until they are seen to catch up.
    behind: Mutex<BTreeSet<NodeId>>,
    /// Empty if all nodes are alike.
    services: Vec<Service>,
    /// For each fault of the plan, its nodes among the services. Set when the fault is scheduled to begin.
    aims: Vec<OnceLock<FaultScope>>,
    /// The faults in force, by their index in the plan. One that is being healed is not among them.
    active: Mutex<BTreeMap<usize, Active>>,
}

struct Active {
    fault: Box<dyn ActiveFault>,
    record: FaultRecord,
    /// Whether an attempt to heal it has failed.
    is_deferred: bool,
}

/// Maximum number of healing rounds at the end of a run. A fault may have to wait for others to heal.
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
            services: Vec::new(),
            aims: plan.iter().map(|_| OnceLock::new()).collect(),
            plan,
            began,
            holds: Holds::default(),
            sequence: Arc::default(),
            behind: Mutex::default(),
            active: Mutex::default(),
        }
    }

    /// Lets [`Self::serve`] begin the steps as this sequence allows.
    #[must_use]
    pub fn in_sequence(mut self, sequence: Arc<Sequence>) -> Injector {
        self.sequence = sequence;
        self
    }

    /// Restricts each fault to the nodes of those `services` to which it applies.
    #[must_use]
    pub fn with_services(mut self, services: Vec<Service>) -> Injector {
        self.services = services;
        self
    }

    /// Chooses the nodes of a fault, if the system has services.
    fn aim(&self, index: usize) -> Result<Option<&FaultScope>, String> {
        if self.services.is_empty() {
            return Ok(None);
        }
        let held = self.holds.by_others(index);
        let availability = |node| match held.contains(&node) {
            true => Availability::Held,
            false if self.control.has_finished(node) => Availability::Finished,
            false => Availability::Free,
        };
        let aim = FaultScope::choose_nodes(&self.plan[index], &self.services, availability)?;
        Ok(Some(self.aims[index].get_or_init(|| aim)))
    }

    /// Performs one action to its end. Returns the records of the faults that it installed or
    /// healed. An active fault has no `healed_time` yet; a later record replaces the earlier one.
    pub fn perform(&mut self, action: Action) -> Vec<FaultRecord> {
        match action {
            Action::Install(index) if index < self.plan.len() => vec![self.install(index)],
            Action::Install(_) => Vec::new(),
            Action::Heal(index) => {
                // Deferred heals may have waited for this one.
                let is_due = |other: &usize| *other != index && self.is_deferred(*other);
                let due = [index].into_iter().chain((0..self.plan.len()).filter(is_due));
                due.filter_map(|fault| self.heal(fault)).collect()
            }
            Action::HealAll => self.heal_all(),
        }
    }

    pub(super) fn heal_all(&self) -> Vec<FaultRecord> {
        self.restart_nodes_that_gave_up();
        let mut records = Vec::new();
        for _ in 0..FINAL_ROUNDS_MAX {
            let active: Vec<usize> = self.active().keys().copied().collect();
            for record in active.into_iter().filter_map(|index| self.heal(index)) {
                replace_or_push(&mut records, record);
            }
        }
        // Give up on faults that cannot be healed; the recovery check reports a cluster that stays
        // down.
        std::mem::take(&mut *self.active()).into_keys().for_each(|index| self.holds.release(index));
        records
    }

    /// Short descriptions of the active faults.
    pub fn in_force(&self) -> Vec<String> {
        self.active().values().map(|active| active.record.description.clone()).collect()
    }

    pub(super) fn is_deferred(&self, index: usize) -> bool {
        self.active().get(&index).is_some_and(|active| active.is_deferred)
    }

    pub(super) fn install(&self, index: usize) -> FaultRecord {
        self.restart_nodes_that_gave_up();
        let planned = &self.plan[index];
        let mut record = self.new_record(index);
        let mut rng = ChaCha8Rng::seed_from_u64(planned.seed);
        let aim = match self.aim(index) {
            Ok(aim) => aim,
            Err(reason) => return mark_skipped(record, reason),
        };
        self.control.note_fault(crate::FaultClass::of(planned.kind.name));
        self.control.note_states();
        let context = self.context(index);
        record.began_time = Some(context.now());
        let installed = planned.fault.install(&context, &mut rng, &mut record);
        self.control.note_states();
        if let Some(group) = aim.and_then(|aim| aim.group.as_ref()) {
            record.description += &format!(" (in {group})");
        }
        match installed {
            Ok(Installed { fault, observation, quorum_left }) => {
                // A system of several services may need any one of their nodes.
                record.parameters["quorum_left"] = json!(quorum_left && aim.is_none());
                if aim.is_some() {
                    record.parameters[record::QUORUM_LEFT_IN_GROUP] = json!(quorum_left);
                }
                record_observation(&mut record, "install", observation);
                tracing::info!(fault = %record.description, outcome = ?record.outcome, "fault on");
                self.keep(index, Active { fault, record: record.clone(), is_deferred: false });
                record
            }
            Err(Skipped { reason }) => {
                self.holds.release(index);
                mark_skipped(record, reason)
            }
        }
    }

    /// The record of a fault that is not attempted.
    pub(super) fn skip(&self, index: usize, reason: &str) -> FaultRecord {
        mark_skipped(self.new_record(index), reason.to_owned())
    }

    fn new_record(&self, index: usize) -> FaultRecord {
        let planned = &self.plan[index];
        let planned_time = planned.start.as_nanos() as u64;
        planned_record(index, planned.kind.name, &planned.fault.variant(), planned_time)
    }

    pub(super) fn heal(&self, index: usize) -> Option<FaultRecord> {
        self.restart_nodes_that_gave_up();
        let Active { fault, mut record, .. } = self.active().remove(&index)?;
        let context = self.context(index);
        record.parameters[record::HEAL_BEGAN] = context.now().into();
        let observation = fault.heal(&context, &mut record);
        self.control.note_states();
        if let Observation::Deferred { reason, fault } = observation {
            tracing::info!(fault = %record.description, reason, "fault cannot be healed yet");
            // The record of the final heal does not mention the failed attempts.
            self.keep(index, Active { fault, record: record.clone(), is_deferred: true });
            record_observation(
                &mut record,
                "heal",
                Observation::Unconfirmed { reason, evidence: json!({}) },
            );
            return Some(record);
        }
        self.holds.release(index);
        record_observation(&mut record, "heal", observation);
        tracing::info!(fault = %record.description, outcome = ?record.outcome, "fault off");
        Some(record)
    }

    fn keep(&self, index: usize, active: Active) {
        self.holds.set(index, active.fault.holds());
        self.active().insert(index, active);
    }

    fn restart_nodes_that_gave_up(&self) {
        self.holds.for_each_free(&self.nodes, |node| self.control.restart_if_given_up(node));
    }

    fn active(&self) -> MutexGuard<'_, BTreeMap<usize, Active>> {
        self.active.lock()
    }

    pub(super) fn context(&self, index: usize) -> FaultContext<'_> {
        let aim = self.aims.get(index).and_then(OnceLock::get);
        FaultContext {
            aim,
            named: &[],
            amount: None,
            platform: &self.platform,
            network: &self.network,
            control: &self.control,
            nodes: aim.map_or(&self.nodes, |aim| &aim.nodes),
            holds: &self.holds,
            behind: &self.behind,
            plan: &self.plan,
            sequence: &self.sequence,
            index,
            began: self.began,
        }
    }
}

/// The record of a fault that has not begun.
pub(super) fn planned_record(
    index: usize,
    kind: &str,
    variant: &str,
    planned_time: u64,
) -> FaultRecord {
    FaultRecord {
        index: index as u64,
        kind: kind.to_owned(),
        description: format!("{kind}: {variant}"),
        targets: Vec::new(),
        parameters: json!({}),
        planned_time,
        began_time: None,
        installed_time: None,
        healed_time: None,
        outcome: FaultOutcome::Indeterminate,
        reason: None,
        heal_failure: None,
        evidence: json!({}),
    }
}

pub(super) fn mark_skipped(mut record: FaultRecord, reason: String) -> FaultRecord {
    tracing::info!(fault = %record.description, reason, "fault skipped");
    record.outcome = FaultOutcome::Skipped;
    record.evidence = json!({ "install": {}, "summary": reason });
    record.reason = Some(reason);
    record
}

impl Drop for Injector {
    fn drop(&mut self) {
        self.heal_all();
    }
}

/// Merges an observation into the record. A fault counts as installed only if probes confirmed both
/// its effect and its end.
pub(super) fn record_observation(record: &mut FaultRecord, phase: &str, observation: Observation) {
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
