//! Episodes that target an injection point: they repeat the faults that led to it, and add a fault that waits for it.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use runner::scenario::Step;
use tracer::events::Kind;
use tracer::triggers::{Effect, Scope, Trigger, Whose};

use super::Attempt;
use super::episode::{Cluster, Episode, MOMENT, for_power_loss, random_millis, step};
use crate::search::sites::{Cause, Opening, Site, Sites, Window};

/// A fault to inject at an injection point. Listing a choice twice doubles its probability.
struct Choice {
    effect: Effect,
    scope: Scope,
    /// The possible lengths of the fault, in milliseconds; see [`Cluster::past_failover`].
    lengths: &'static [u64],
}

impl Choice {
    const fn new(effect: Effect, scope: Scope, lengths: &'static [u64]) -> Choice {
        Choice { effect, scope, lengths }
    }
}

/// Crashes that test a node's recovery from its files. They are too short for a snapshot to repair the files.
const CRASHES: [Choice; 4] = [
    Choice::new(Effect::Kill, Scope::One, &[100]),
    Choice::new(Effect::Kill, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::All, &[100]),
];
/// Crashes of a single node. The other nodes keep running, so that further crashes can follow.
const CRASHES_OF_ONE: [Choice; 2] = [
    Choice::new(Effect::Kill, Scope::One, &[100]),
    Choice::new(Effect::PowerLoss, Scope::One, &[100]),
];
const POWER_LOSS: [Choice; 1] = [Choice::new(Effect::PowerLoss, Scope::One, &[100])];
/// Crashes during an admin command. The long ones outlast the wait for the node.
const INTERRUPTIONS: [Choice; 4] = [
    Choice::new(Effect::Kill, Scope::One, &[100, 1_500]),
    Choice::new(Effect::Kill, Scope::One, &[1_500]),
    Choice::new(Effect::PowerLoss, Scope::One, &[100, 1_500]),
    Choice::new(Effect::Cut, Scope::One, &[1_500]),
];
/// Faults under which one node and the rest of the cluster diverge.
const DISRUPTIONS: [Choice; 8] = [
    Choice::new(Effect::Kill, Scope::One, &[1_500, 3_000]),
    Choice::new(Effect::Kill, Scope::Peer, &[300, 1_500]),
    Choice::new(Effect::PowerLoss, Scope::Peer, &[300, 1_500]),
    Choice::new(Effect::Kill, Scope::Others, &[300]),
    Choice::new(Effect::PowerLoss, Scope::Majority, &[100, 1_500]),
    Choice::new(Effect::Pause, Scope::Thread, &[100, 600]),
    Choice::new(Effect::Cut, Scope::One, &[600, 1_500, 3_000]),
    Choice::new(Effect::Cut, Scope::One, &[600, 1_500, 3_000]),
];
/// Maximum number of extra crashes in one episode: at files and log lines, and (below) at functions. A crash is cheap,
/// and each restart reaches the injection points of the startup code.
const ADDED_CRASHES: usize = 6;
const FUNCTION_CRASHES: usize = 10;
/// The time for which a node is cut off: long enough for the others to elect a leader and go on.
const CUT: Duration = Duration::from_millis(2_400);
/// Lengths of a stall, in milliseconds: it ends while its node is cut off, or afterwards.
const STALLS: [u64; 2] = [2_000, 3_400];
/// The fraction of stalls and outages that are followed by a crash, so that nodes must recover from their files.
const FOLLOWED_SHARE: f64 = 0.4;
/// The time for which all nodes are held at an injection point before they crash.
const GATHERING: Duration = Duration::from_millis(600);

/// Generates an episode with this targeted fault, and with crashes at further injection points that fit. If the cluster
/// does not allow the fault, the point gets another kind of fault.
pub(super) fn generate_episode(
    sites: &Sites,
    Opening { site, window, cause }: Opening<'_>,
    fits: impl Fn(&Site, &Cause) -> bool,
    cluster: &Cluster<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Episode> {
    let target = Target { site, cause, cluster };
    let others = Window::ALL.into_iter().filter(|other| *other != Window::Interrupted);
    std::iter::once(window).chain(others).filter(|window| site.supports_window(*window)).find_map(
        |window| {
            let mut episode = Episode::default();
            for step in &cause.steps {
                episode.add(step.clone(), step.at);
            }
            let step = match window {
                Window::Crash => target.hit(&CRASHES, &mut episode, rng),
                Window::Interrupted => target.hit(&INTERRUPTIONS, &mut episode, rng),
                Window::Disruption => target.hit(&DISRUPTIONS, &mut episode, rng),
                Window::Stall => target.stall(&mut episode, rng),
                Window::Together => target.gather(&mut episode, rng),
            }?;
            episode.attempts.push(Attempt {
                site: site.key(),
                window,
                cause: Some(cause.key()),
                step,
            });
            match window {
                Window::Crash if !cluster.shape.keep_quorum => {
                    let is_other =
                        |other: &Site, own: &Cause| !std::ptr::eq(other, site) && fits(other, own);
                    target.add_crashes(
                        sites.due_for_crash(cause, is_other, rng),
                        &mut episode,
                        rng,
                    );
                }
                Window::Stall | Window::Disruption if rng.random_bool(FOLLOWED_SHARE) => {
                    episode.end_with_crash(cluster, rng);
                }
                _ => {}
            }
            Some(episode)
        },
    )
}

/// An injection point, and the cause that leads to it. The methods that add a targeted fault return the step that waits
/// for the point, or `None` if the cluster does not allow their faults.
struct Target<'a> {
    site: &'a Site,
    cause: &'a Cause,
    cluster: &'a Cluster<'a>,
}

impl Target<'_> {
    fn trigger(&self, effect: Effect, scope: Scope, rng: &mut ChaCha8Rng) -> Trigger {
        let mut trigger = Trigger::after_named(self.site.kind, &self.site.name);
        trigger.scope = scope;
        trigger.is_after = match trigger.kind {
            Kind::Call => false,
            // Only a crash can come before a sync.
            Kind::Sync => {
                !matches!(effect, Effect::Kill | Effect::PowerLoss) || rng.random_bool(0.5)
            }
            _ => true,
        };
        trigger
    }

    /// Picks one of these faults, as a step that waits for the injection point from the time `at` on.
    fn fault(&self, choices: &[Choice], at: Duration, rng: &mut ChaCha8Rng) -> Option<Step> {
        let possible = choices.iter().filter_map(|choice| {
            let mut trigger = self.trigger(choice.effect, choice.scope, rng);
            if choice.effect == Effect::PowerLoss {
                for_power_loss(&mut trigger, rng);
            }
            let length =
                self.cluster.past_failover(Duration::from_millis(*choice.lengths.choose(rng)?));
            self.cluster.step_at_event(choice.effect, &trigger, at, length)
        });
        possible.collect::<Vec<_>>().choose(rng).cloned()
    }

    fn hit(&self, choices: &[Choice], episode: &mut Episode, rng: &mut ChaCha8Rng) -> Option<Step> {
        let step = self.fault(choices, Duration::ZERO, rng)?;
        episode.add(step.clone(), self.cause.delay);
        Some(step)
    }

    /// Adds a crash at each of the first few of these other injection points.
    fn add_crashes(&self, sites: Vec<&Site>, episode: &mut Episode, rng: &mut ChaCha8Rng) {
        let (functions, others): (Vec<_>, Vec<_>) =
            sites.into_iter().partition(|site| site.kind == Kind::Call);
        let functions = functions.into_iter().take(FUNCTION_CRASHES);
        let sites = others.into_iter().take(ADDED_CRASHES).chain(functions);
        for (site, number) in sites.zip(1..) {
            let choices = match number as usize {
                ADDED_CRASHES => &CRASHES[..],
                _ if site.is_busy_sync() => &POWER_LOSS,
                _ => &CRASHES_OF_ONE,
            };
            let other = Target { site, ..*self };
            let Some(step) = other.fault(choices, MOMENT * number, rng) else { continue };
            episode.add(step.clone(), self.cause.delay);
            episode.length += MOMENT;
            episode.attempts.push(Attempt {
                site: site.key(),
                window: Window::Crash,
                cause: None,
                step,
            });
        }
    }

    /// Stalls a thread at the injection point, while its node is cut off and the others move on.
    fn stall(&self, episode: &mut Episode, rng: &mut ChaCha8Rng) -> Option<Step> {
        let mut trigger = self.trigger(Effect::Pause, Scope::Thread, rng);
        if self.site.is_on_leader && self.cause.steps.is_empty() {
            trigger.whose = Some(Whose::Leader);
        }
        let length = self.cluster.past_failover(Duration::from_millis(*STALLS.choose(rng)?));
        let stall = self.cluster.step_at_event(Effect::Pause, &trigger, Duration::ZERO, length)?;
        episode.add(stall.clone(), self.cause.delay);
        // The other threads of the node may go on for a moment. No step must come between the two.
        let latest = if self.cause.steps.is_empty() && rng.random_bool(0.5) { 450 } else { 0 };
        let cut = step(
            random_millis(rng, 0..=latest),
            self.cluster.past_failover(CUT),
            "partition",
            "same, both",
        );
        episode.add(cut, self.cause.delay);
        Some(stall)
    }

    /// Holds all nodes at the injection point, and then crashes them.
    fn gather(&self, episode: &mut Episode, rng: &mut ChaCha8Rng) -> Option<Step> {
        let kind = self.cluster.crash_of_all(rng)?;
        let crash_at = episode.length.max(self.cause.delay) + GATHERING;
        let mut trigger = self.trigger(Effect::Pause, Scope::Thread, rng);
        let mut first = None;
        for node in 1..=self.cluster.shape.nodes {
            trigger.node = Some(node);
            let length = crash_at + MOMENT;
            let wait =
                self.cluster.step_at_event(Effect::Pause, &trigger, Duration::ZERO, length)?;
            first.get_or_insert_with(|| wait.clone());
            episode.add(wait, Duration::ZERO);
        }
        episode.add(step(crash_at, MOMENT, kind, "all"), crash_at);
        first
    }
}
