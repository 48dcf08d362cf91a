//! The administrative commands of an adapter file, such as a compaction, as the fault `command` gives
//! them.
//!
//! Other faults may make a command fail. So one that has not succeeded by the end of its step is tried
//! until it does, or until it keeps failing in a healthy cluster. That tells a crashed node from a
//! wrong command.

use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::admin_loop::{COMMANDS_MAX, Tally};
use super::background::{Background, StopFlag};
use crate::context::{FaultContext, Installed, NodeControl, Observation, Skipped};
use crate::fault::ActiveFault;
use crate::record::{FaultOutcome, FaultRecord};

/// Range of the pause between two commands, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 100..500;
/// Maximum wait for a leader before each attempt after the end of the step.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// A command is given up after this many attempts past the end of its step have failed in a healthy cluster.
const FAILURES_MAX: u32 = 10;

/// Runs the command with this name, and repeats it in the background.
pub(super) fn install(
    context: &FaultContext<'_>,
    name: &str,
    rng: &mut ChaCha8Rng,
    record: &mut FaultRecord,
) -> Result<Installed, Skipped> {
    record.targets = context.nodes.to_vec();
    record.parameters = json!({ "administrative": name });
    let mut command = Command {
        name: name.to_owned(),
        control: Arc::clone(context.control),
        nodes: context.nodes.to_vec(),
        rng: ChaCha8Rng::from_rng(rng),
        done: Tally::default(),
        failures_when_healthy: 0,
    };
    record.installed_time = Some(context.now());
    command.give();
    let evidence = json!(command.done);
    let seen = match command.done.answers.last() {
        Some(answer) => Observation::Confirmed { evidence, summary: answer.clone() },
        None => Observation::Unconfirmed { reason: command.done.failure_reason(), evidence },
    };
    let background = Background::start("commands", move |stop| {
        for _ in 0..COMMANDS_MAX {
            if stop.wait(Duration::from_millis(command.rng.random_range(PAUSE_MS))) {
                break;
            }
            command.give();
        }
        command
    });
    let background = background.map_err(|error| format!("cannot start a thread: {error}"))?;
    Ok(Installed::new(Repeated(background), seen, true))
}

struct Command {
    name: String,
    control: Arc<dyn NodeControl>,
    nodes: Vec<NodeId>,
    rng: ChaCha8Rng,
    done: Tally,
    failures_when_healthy: u32,
}

impl Command {
    /// Runs the command once, for a random node that answers.
    fn give(&mut self) {
        self.nodes.shuffle(&mut self.rng);
        let answer = match self.nodes.iter().find(|&&node| self.control.serves(node)) {
            Some(&target) => self.control.run_command(&self.name, target),
            None => Err("no node answers".to_owned()),
        };
        self.done.record_answer(answer);
    }

    /// Ends the fault if the command has succeeded, and defers the heal otherwise. `when` says when the command
    /// succeeded.
    fn end(self, context: &FaultContext<'_>, record: &mut FaultRecord, when: &str) -> Observation {
        record.reason = None;
        let Tally { succeeded, failed, .. } = self.done;
        if succeeded == 0 && self.failures_when_healthy < FAILURES_MAX {
            return Observation::Deferred {
                reason: self.done.failure_reason(),
                fault: Box::new(self),
            };
        }
        record.healed_time = Some(context.now());
        let evidence = json!({ "commands": self.done });
        if succeeded == 0 {
            return Observation::Unconfirmed { reason: self.done.failure_reason(), evidence };
        }
        record.outcome = FaultOutcome::Installed;
        let summary = format!("{succeeded} of {} commands succeeded{when}", succeeded + failed);
        Observation::Confirmed { evidence, summary }
    }
}

/// A command whose step has ended without a success.
impl ActiveFault for Command {
    fn heal(
        mut self: Box<Self>,
        context: &FaultContext<'_>,
        record: &mut FaultRecord,
    ) -> Observation {
        let has_leader = || self.control.leader().is_some();
        let is_healthy = StopFlag::default().wait_until(ELECTION_TIMEOUT, has_leader)
            && context.held_nodes().is_empty()
            && self.nodes.iter().all(|&node| self.control.serves(node));
        self.give();
        self.failures_when_healthy += u32::from(is_healthy && self.done.succeeded == 0);
        self.end(context, record, ", after the planned end")
    }
}

/// A command that is being repeated while its step lasts.
struct Repeated(Background<Command>);

impl ActiveFault for Repeated {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let Some(command) = self.0.stop() else {
            record.healed_time = Some(context.now());
            let reason = "the thread that gave the commands ended by itself".to_owned();
            return Observation::Unconfirmed { reason, evidence: json!({}) };
        };
        command.end(context, record, "")
    }
}
