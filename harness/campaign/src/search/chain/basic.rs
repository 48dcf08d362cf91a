//! The episodes of the basic runs.

use std::time::Duration;

use nemesis::spec::FaultSpec;
use rand_chacha::ChaCha8Rng;
use runner::scenario::mixed::Mixer;

use super::blind;
use super::episode::{Cluster, Episode, MOMENT, step};
use super::faults::COMMAND;
use crate::search::basics::Basic;

/// Maximum number of commands in one run, which must stay short. Mixed runs have the others.
const COMMANDS_MAX: usize = 8;
const COMMAND_LENGTH: Duration = Duration::from_millis(1_500);

/// The episodes that this run must have. Empty if any one fault of its kind will do.
pub(super) fn episodes(basic: Basic, cluster: &Cluster<'_>, rng: &mut ChaCha8Rng) -> Vec<Episode> {
    let mixer = Mixer { commands: &cluster.commands, ..cluster.mixer() };
    let tasks = |kind: &str| {
        let own = mixer.tasks().into_iter().filter(|task: &FaultSpec| task.kind.name == kind);
        Vec::from_iter(own.take(if kind == COMMAND { COMMANDS_MAX } else { 1 })).into_iter()
    };
    match basic {
        // It outlasts a failover, so that it also measures the failover.
        Basic::Outage(_) => {
            let length = cluster.past_failover(Duration::from_millis(2_500));
            Vec::from_iter(blind::leader_outage_episode(length, cluster, rng))
        }
        Basic::OneKind(COMMAND) => {
            let names = cluster.commands.iter().take(COMMANDS_MAX);
            let steps = names.map(|name| step(Duration::ZERO, COMMAND_LENGTH, COMMAND, name));
            steps.map(Episode::from_step).collect()
        }
        Basic::OneKind(_) => Vec::new(),
        Basic::AllNodes(kind) => {
            vec![Episode::from_step(step(Duration::ZERO, MOMENT, kind, "all"))]
        }
        Basic::DuringOutage(kind, outage) => {
            tasks(kind).map(|task| Episode::from_steps(mixer.task_during(task, outage))).collect()
        }
        Basic::BeforePowerLoss(kind) => tasks(kind)
            .map(|task| Episode::from_steps(mixer.task_before(task, "power-loss")))
            .collect(),
    }
}
