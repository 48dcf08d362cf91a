//! Records and heals the faults that the tracer of a simulation begins at events.
//!
//! ```text
//! tracer ── Struck ──> thread: record, hold the nodes ── wait ── heal, record
//! ```
//!
//! They are not in the plan of this injector, and get the indexes after it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use platform::NodeId;
use serde_json::json;
use tracer::events::Kind;
use tracer::requests::{self, Request};
use tracer::triggers::{Effect, Hit, Scope, Struck};

use crate::context::Observation;
use crate::faults::{describe_losses, kind_of};
use crate::injector::{Injector, mark_skipped, planned_record, record_observation};
use crate::record::{EVENT, FaultRecord};

/// Maximum length of an event's name in a description, in characters.
const NAME_MAX: usize = 120;

impl Injector {
    /// Records and heals each event-triggered fault until [`Self::end_strikes`], and then heals those that are active.
    pub(super) fn follow_strikes(&self, report: &(dyn Fn(FaultRecord) + Sync)) {
        std::thread::scope(|scope| {
            let mut ends = Vec::new();
            while let Ok(Some(struck)) = requests::send::<Option<Struck>>(&Request::NextStrike) {
                if struck.hit.is_ok() {
                    self.control.note_strike();
                }
                let (end, ended) = mpsc::channel();
                let end = Arc::new(end);
                let permit = self
                    .sequence
                    .quiet
                    .permit(self.plan.len() + struck.index, Arc::downgrade(&end));
                // Without its sender, a strike is healed at once.
                ends.extend(permit.is_some().then_some(end));
                scope.spawn(move || {
                    self.follow_strike(&struck, &ended, report);
                    drop(permit);
                    self.sequence.finish(self.plan.len() + struck.index, || self.began.elapsed());
                });
            }
        });
    }

    /// Cancels the event-triggered faults whose event has not come.
    pub(super) fn end_strikes(&self) {
        // A world that does not answer has ended.
        let _ = requests::send::<()>(&Request::EndStrikes);
    }

    fn follow_strike(&self, struck: &Struck, ended: &Receiver<()>, report: &dyn Fn(FaultRecord)) {
        let index = self.plan.len() + struck.index;
        let strike = &struck.strike;
        let trigger = strike.trigger.to_string();
        let from = u64::try_from(strike.from.as_nanos()).unwrap_or(u64::MAX);
        let mut record = planned_record(index, kind_of(strike.effect).name, &trigger, from);
        record.parameters = json!({ EVENT: trigger, "seen": struck.seen });
        let hit = match &struck.hit {
            Ok(hit) => hit,
            Err(reason) => return report(mark_skipped(record, reason.clone())),
        };
        record.targets = hit.nodes.iter().copied().map(NodeId).collect();
        record.description = description(struck, hit, self.nodes.len());
        record.planned_time = hit.time;
        if struck.seen == 0 {
            // A listed crash of a storm has a step with a whole millisecond, and no event.
            record.parameters = json!({});
            record.planned_time -= hit.time % 1_000_000;
        }
        (record.began_time, record.installed_time) = (Some(hit.time), Some(hit.time));
        self.control.note_states();
        let context = self.context(index);
        record.parameters["quorum_left"] = context.leaves_quorum(hit.nodes.len()).into();
        if hit.is_in_first_start {
            // The start of the cluster has healed it.
            record.healed_time = Some(0);
            record_observation(&mut record, "install", self.evidence(strike.effect, hit));
            return report(record);
        }
        if strike.effect == Effect::Pause {
            self.holds.note_stall(index);
        }
        if strike.effect != Effect::Cut {
            self.holds.set(index, &record.targets);
        }
        let seen = self.evidence(strike.effect, hit);
        record_observation(&mut record, "install", seen);
        report(record.clone());

        let end = Duration::from_nanos(hit.time).saturating_add(strike.length);
        let _ = ended.recv_timeout(end.saturating_sub(self.began.elapsed()));
        let seen = match self.heal_strike(struck.index) {
            Ok(summary) => Observation::Confirmed { evidence: json!({}), summary },
            Err(reason) => {
                record.heal_failure = Some(reason.clone());
                Observation::Unconfirmed { reason, evidence: json!({}) }
            }
        };
        record.healed_time = Some(context.now());
        self.control.note_states();
        self.holds.release(index);
        record_observation(&mut record, "heal", seen);
        report(record);
    }

    fn evidence(&self, effect: Effect, hit: &Hit) -> Observation {
        let mut summary =
            "the simulator injected the fault at the event that triggers it".to_owned();
        let mut evidence = BTreeMap::new();
        if effect == Effect::PowerLoss {
            let mut reports = Vec::new();
            for node in hit.nodes.iter().copied().map(NodeId) {
                let report = self.control.disk(node).ok().and_then(|disk| disk.last_loss());
                evidence.insert(node.to_string(), json!({ "disk": report }));
                reports.extend(report);
            }
            summary += &format!(", with {}", describe_losses(hit.lost, &reports));
        }
        Observation::Confirmed { evidence: json!(evidence), summary }
    }

    /// Heals an event-triggered fault. Returns a description of what was done.
    fn heal_strike(&self, index: usize) -> Result<String, String> {
        let down: Vec<u16> = requests::send(&Request::HealStrike(index))
            .map_err(|error| format!("cannot heal a fault: {error}"))?;
        let restart = |node: u16| {
            let node = NodeId(node);
            self.control
                .restart(node)
                .map_err(|error| format!("cannot restart {node}: {error}"))?;
            Ok(node.to_string())
        };
        // One failure must not keep the other nodes down.
        let started: Vec<Result<String, String>> = down.into_iter().map(restart).collect();
        Ok(match started.into_iter().collect::<Result<Vec<_>, _>>()? {
            names if names.is_empty() => "it was undone".to_owned(),
            names => format!("{} started again", names.join(", ")),
        })
    }
}

/// Describes the fault, such as `power loss of all nodes, right after n2 renamed a file to snap/db`.
fn description(struck: &Struck, hit: &Hit, nodes: usize) -> String {
    let trigger = &struck.strike.trigger;
    let names = Vec::from_iter(hit.nodes.iter().map(|node| NodeId(*node).to_string())).join(", ");
    let names = if hit.nodes.len() == nodes && nodes > 1 { "all nodes" } else { &names };
    let fault = match struck.strike.effect {
        Effect::Kill => "kill of",
        Effect::PowerLoss if trigger.is_torn => "power loss, torn, of",
        Effect::PowerLoss => "power loss of",
        Effect::Pause if trigger.scope == Scope::Thread => "pause of one thread of",
        Effect::Pause => "pause of",
        _ => "partition around",
    };
    if struck.seen == 0 {
        return format!("{fault} {names}");
    }
    let deed = match trigger.kind {
        Kind::Call => "called",
        Kind::Create => "created",
        Kind::Rename => "renamed a file to",
        Kind::Unlink => "removed",
        Kind::Truncate => "truncated",
        Kind::Sync => "synced",
        Kind::Log => "logged",
        Kind::Message => "sent a message to",
        Kind::Answer => "answered a client",
        _ => "was seen as",
    };
    let side = if trigger.is_after { "after" } else { "before" };
    let name: String = hit.name.chars().take(NAME_MAX).collect();
    let when = if hit.is_in_first_start { " during the first start" } else { "" };
    format!("{fault} {names}{when}, right {side} n{} {deed} {name}", hit.node).trim_end().to_owned()
}
