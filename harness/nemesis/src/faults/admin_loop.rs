//! Faults that repeat an admin command until they are healed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde_json::json;
use systems::{AdminAction, Operator};

use super::background::Background;
use super::roster::Memberships;
use crate::context::{FaultContext, Installed, NodeControl, Observation, Skipped};
use crate::fault::{ActiveFault, Fault};
use crate::footprint::Footprint;
use crate::record::{FaultOutcome, FaultRecord};

/// Maximum number of commands in one fault.
pub(super) const COMMANDS_MAX: u32 = 10_000;
/// Maximum number of responses, and of distinct errors, in the fault's record.
const KEPT_MAX: usize = 12;

/// A fault that repeats an admin command.
#[derive(Clone)]
pub(super) struct AdminLoop {
    /// The verb that names the fault in its description.
    pub(super) verb: &'static str,
    /// The commands that the system must have.
    pub(super) operator: Operator,
    /// Name of the variant.
    pub(super) variant: &'static str,
    /// Draws the next command, given all nodes and the leader.
    pub(super) next: fn(&[NodeId], Option<NodeId>, &mut ChaCha8Rng) -> Option<AdminAction>,
    /// Range of the pause between two commands, in milliseconds.
    pub(super) pause_ms: (u64, u64),
}

impl fmt::Debug for AdminLoop {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.verb, self.variant)
    }
}

impl Fault for AdminLoop {
    fn variant(&self) -> String {
        self.variant.to_owned()
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::of_operator(0)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        record.description = format!("{} ({})", self.verb, self.variant);
        record.targets = context.nodes.to_vec();
        record.parameters = json!({ "pause_ms": self.pause_ms });
        context.check_admin(self.operator)?;
        let mut commands = Commands {
            of: self.clone(),
            control: Arc::clone(context.control),
            nodes: context.nodes.to_vec(),
            random: ChaCha8Rng::from_rng(rng),
            done: Tally::default(),
        };
        record.installed_time = Some(context.now());
        commands.give();
        let evidence = json!(commands.done);
        let seen = match commands.done.succeeded {
            0 => Observation::Unconfirmed { reason: commands.done.failure_reason(), evidence },
            _ => Observation::Confirmed { evidence, summary: commands.done.answers.join(", ") },
        };
        let (least, most) = self.pause_ms;
        let background = Background::start("commands", move |stop| {
            for _ in 0..COMMANDS_MAX {
                let pause = commands.random.random_range(least..most);
                if stop.wait(Duration::from_millis(pause)) {
                    break;
                }
                commands.give();
            }
            commands.done
        });
        match background {
            Ok(background) => Ok(Installed::new(ActiveLoop { background }, seen, true)),
            Err(error) => Err(Skipped::new(format!("cannot start a thread: {error}"))),
        }
    }
}

/// The thread that sends the commands.
struct Commands {
    of: AdminLoop,
    control: Arc<dyn NodeControl>,
    nodes: Vec<NodeId>,
    random: ChaCha8Rng,
    done: Tally,
}

impl Commands {
    /// Sends one command to every group.
    fn give(&mut self) {
        let leader = self.control.leader();
        let Some(action) = (self.of.next)(&self.nodes, leader, &mut self.random) else { return };
        for group in groups(self.control.as_ref()) {
            let answer = self.control.administer(group, action);
            self.done.record_answer(answer.map_err(|error| error.to_string()));
        }
    }
}

/// The initial groups, and the groups added during the run once they are complete.
fn groups(control: &dyn NodeControl) -> impl Iterator<Item = u32> {
    (0..control.groups()).chain(control.added_groups().unwrap_or_default())
}

/// Counts and samples of the commands, for the record.
#[derive(Debug, Default, Serialize)]
pub(super) struct Tally {
    pub(super) succeeded: u64,
    pub(super) failed: u64,
    /// The latest answers.
    pub(super) answers: Vec<String>,
    /// Number of errors by text.
    errors: BTreeMap<String, u64>,
}

impl Tally {
    pub(super) fn record_answer(&mut self, answer: Result<String, String>) {
        match answer {
            Ok(answer) => {
                self.succeeded += 1;
                if self.answers.len() == KEPT_MAX {
                    self.answers.remove(0);
                }
                self.answers.push(answer);
            }
            Err(error) => {
                self.failed += 1;
                if self.errors.len() < KEPT_MAX || self.errors.contains_key(&error) {
                    *self.errors.entry(error).or_default() += 1;
                }
            }
        }
    }

    pub(super) fn failure_reason(&self) -> String {
        match self.errors.keys().next() {
            Some(error) => format!("no command succeeded: {error}"),
            None => "there was no leader to receive a command".to_owned(),
        }
    }
}

/// A running command loop.
struct ActiveLoop {
    background: Background<Tally>,
}

impl ActiveFault for ActiveLoop {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let done = self.background.stop();
        record.healed_time = Some(context.now());
        let Some(done) = done else {
            let reason = "the thread that gave the commands ended by itself".to_owned();
            return Observation::Unconfirmed { reason, evidence: json!({}) };
        };
        // The first command may have come during an election.
        if done.succeeded > 0 {
            (record.outcome, record.reason) = (FaultOutcome::Installed, None);
        }
        // These commands do not change the members. The list may be unavailable, and is optional.
        let control = context.control.as_ref();
        let members = Memberships::query_leaders(control, groups(control)).ok();
        let (succeeded, failed) = (done.succeeded, done.failed);
        let evidence = json!({ "commands": done, "members_after": members });
        Observation::Confirmed {
            evidence,
            summary: format!("{succeeded} commands succeeded in the background, {failed} failed"),
        }
    }
}

/// A random node other than the leader, if there is one.
pub(super) fn random_non_leader(
    nodes: &[NodeId],
    leader: Option<NodeId>,
    random: &mut ChaCha8Rng,
) -> Option<NodeId> {
    let others: Vec<NodeId> = nodes.iter().copied().filter(|node| Some(*node) != leader).collect();
    others.choose(random).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leadership_goes_to_somebody_else_and_the_record_stays_small() {
        let nodes = [1, 2, 3].map(NodeId);
        let mut random = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..20 {
            assert_ne!(random_non_leader(&nodes, Some(NodeId(2)), &mut random), Some(NodeId(2)));
        }
        assert_eq!(random_non_leader(&nodes[..1], Some(NodeId(1)), &mut random), None);
        let mut done = Tally::default();
        for number in 0..1_000 {
            done.record_answer(Ok(format!("n{number} leads")));
            done.record_answer(Err(format!("error {number}")));
        }
        assert_eq!((done.succeeded, done.failed), (1_000, 1_000));
        assert_eq!((done.answers.len(), done.errors.len()), (KEPT_MAX, KEPT_MAX));
    }
}
