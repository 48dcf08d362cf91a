//! Draws the faults of a run as a chain of episodes. Pure.
//!
//! ```text
//! ── episode ──┤ recovery ├── episode ──┤ recovery ├── episode ── ...
//!      │                         └── a window: what once led to a site, and a fault right there
//!      └── blind: one to three overlapping faults, mostly around the leader
//! ```
//!
//! The run judges the recovery after each episode (`--await-recovery`), so no fault cures a node that an
//! earlier one has left stuck. Only a dense mixed run waits just once, at its end.
//!
//! No chain repeats an earlier run: a site brings along the options and
//! the faults that led to it, and they lead to it again in a run with another seed.

mod basic;
mod blind;
mod catch_up;
mod episode;
pub(super) mod faults;
pub(super) mod minority;
mod survey;
#[cfg(test)]
mod tests;
mod windows;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use report::metrics::Limit;
use runner::run::prepare::resolved::ENDING_LEAD;
use runner::run::spec::Ending;
use runner::scenario::Step;
use runner::scenario::mixed::EpisodeKind;

use self::episode::{Cluster, Episode, MOMENT, random_millis, step};
use self::faults::{Choice, FaultPool};
use super::basics::{Basic, DAMAGE};
use super::mixed::Mixed;
use super::plan::Technique;
use super::sites::{Cause, Opening, Site, Sites, Timing, Window};
use super::space::Space;
use super::switches::Chooser;
use crate::outcome::GeneratedCase;

/// Time before the first episode, in which the workloads write something that can be lost.
const START: Duration = Duration::from_millis(900);
/// Fault-free time in which a calibration run sees the injection points that occur without a fault. A third of the
/// other schedules start this much later, to observe the cluster's first seconds.
const CALM: Duration = Duration::from_millis(1_500);
/// The planned time between two episodes. The run extends it until the cluster has recovered.
const PAUSE: Duration = nemesis::sequence::EPISODE_GAP;
/// The time between the last episode and a given time limit, reserved for the fault of `--ending`.
const END: Duration = Duration::from_millis(1_200);
/// Minimum remaining time in which an episode is started.
const EPISODE_MIN: Duration = Duration::from_millis(800);
/// Maximum number of episodes in a fault schedule.
const EPISODES_MAX: usize = 1_000;

/// The kinds of fault that can begin an upgrade, the gentlest first.
pub(super) const RESTARTS: [&str; 4] = ["restart", "kill", "power-loss", "rolling-restart"];

/// The goal of a fault schedule, which decides the episodes that it gets.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose<'a> {
    /// One of the first schedules of a search.
    Basic(Basic),
    /// Continues the calibration episodes (the survey), of which this many are done.
    Survey(usize),
    /// Has only faults that target injection points, beginning with this one.
    Windows(Opening<'a>),
    /// Has episodes of several kinds.
    Mixed(&'a Mixed),
    /// Has one outage of this length, and then unguided episodes.
    Outage(Duration),
    /// In each episode a minority stays broken for longer than this limit on the failover.
    Minority(&'a Limit),
    /// Aims at a conclusive run. Has a single fault, because each further fault could make the run inconclusive.
    Verdict,
}

/// The inputs for generating a fault schedule.
pub(super) struct ScheduleInputs<'a> {
    pub(super) space: &'a Space,
    pub(super) purpose: Purpose<'a>,
    pub(super) chooser: &'a Chooser<'a>,
    /// The kinds of fault that the schedule may have.
    pub(super) usable: &'a [&'static str],
    /// The injection points that faults can target. `None` allows only unguided episodes.
    pub(super) sites: Option<&'a Sites>,
    pub(super) failover: Duration,
    /// The time after which no further episode begins, unless the run's time limit is fixed.
    pub(super) length: Duration,
    /// The time by which the schedule must end.
    pub(super) length_max: Duration,
    /// Whether a node must restart, so that the cluster has two versions.
    pub(super) upgrades: bool,
}

/// An attempt of a fault schedule to hit an injection point with a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Attempt {
    /// The key of the injection point.
    pub(super) site: String,
    pub(super) window: Window,
    /// The key of the cause that is repeated to reach the point. `None` if the attempt shares another attempt's
    /// episode.
    pub(super) cause: Option<String>,
    /// The step that waits for the injection point.
    pub(super) step: Step,
}

/// The facts that the search must remember about a generated fault schedule.
#[derive(Debug, Clone, Default)]
pub struct Chain {
    pub(super) attempts: Vec<Attempt>,
    pub(super) has_outage: bool,
    pub(super) has_catch_up: bool,
    pub(super) is_dense: bool,
    /// The techniques that the run uses. The benchmark compares runs with and without each.
    pub techniques: BTreeSet<Technique>,
    pub(super) basic: Option<Basic>,
    /// The progress of the calibration after this schedule, if the schedule is part of it.
    pub(super) survey: Option<Survey>,
}

/// The progress of the survey: the calibration episodes with which a search begins.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
pub(super) struct Survey {
    pub(super) is_complete: bool,
    pub(super) episodes: usize,
}

/// Generates the episodes of a fault schedule, one after the other.
struct Episodes<'a> {
    outline: &'a ScheduleInputs<'a>,
    trial: &'a GeneratedCase,
    cluster: Cluster<'a>,
    /// The remaining episodes that the purpose dictates, in reverse order.
    prepared: Vec<Episode>,
    first: Option<Opening<'a>>,
    outage: Option<Duration>,
    menu: FaultPool,
    /// The restart with which an upgrade begins.
    upgrade: Option<Episode>,
    /// The keys of the injection points that this schedule has already targeted.
    taken: BTreeSet<String>,
}

impl Episodes<'_> {
    /// The next episode. With `is_sure` it has a fault that waits for no event, and so is certain to fire.
    fn next(&mut self, is_sure: bool, rng: &mut ChaCha8Rng) -> Option<Episode> {
        if self.upgrade.is_some() {
            return self.upgrade.take();
        }
        let episode = match (self.outage.take(), self.outline.purpose) {
            (Some(outage), _) => blind::leader_outage_episode(outage, &self.cluster, rng),
            (_, Purpose::Verdict) => {
                blind::single_fault_episode(&mut self.menu, &self.cluster, rng)
            }
            (_, Purpose::Basic(_)) => self
                .prepared
                .pop()
                .or_else(|| blind::single_fault_episode(&mut self.menu, &self.cluster, rng)),
            (_, Purpose::Mixed(mixed)) => self.mixed(mixed, is_sure, rng),
            (_, Purpose::Minority(limit)) => {
                minority::generate_episode(limit, &mut self.menu, &self.cluster, rng)
            }
            _ if is_sure && self.prepared.is_empty() => None,
            (_, Purpose::Windows(_)) => self.window(&Window::ALL, rng),
            _ => self.prepared.pop(),
        };
        episode.or_else(|| blind::generate_episode(&mut self.menu, &self.cluster, !is_sure, rng))
    }

    fn mixed(&mut self, mixed: &Mixed, is_sure: bool, rng: &mut ChaCha8Rng) -> Option<Episode> {
        let windows: &[Window] = match mixed.is_dense {
            true => &[Window::Crash],
            false if self.cluster.shape.nodes > 1 => &Window::OF_OPERATIONS,
            false => &[],
        };
        if !is_sure
            && rng.random_bool(mixed.aimed_share)
            && let Some(episode) = self.window(windows, rng)
        {
            return Some(episode);
        }
        let mixer = self.cluster.mixer();
        let kind = mixer.next_kind(&mixed.mix, rng).filter(|kind| {
            *kind != EpisodeKind::Lag || self.outline.chooser.allows(&Choice::CatchUp.switch())
        });
        let mut steps = match kind {
            // Unguided episodes need a cluster that has recovered, so they cannot stand in.
            None if mixed.is_dense => Vec::new(),
            _ if rng.random_bool(mixed.blind_share) => return None,
            Some(EpisodeKind::Lag) if !mixed.is_dense => {
                return catch_up::generate_episode(&self.cluster, false, rng);
            }
            _ => mixer.episode(kind?, &mixed.mix, rng),
        };
        let is_storm_crash = |step: &Step| step.fault.storm().is_some() && step.kind() != "hold";
        steps.retain(|step| mixed.has_storm_crashes || !is_storm_crash(step));
        Some(Episode { is_catch_up: kind == Some(EpisodeKind::Lag), ..Episode::from_steps(steps) })
    }

    fn window(&mut self, windows: &[Window], rng: &mut ChaCha8Rng) -> Option<Episode> {
        let ScheduleInputs { space, sites, .. } = *self.outline;
        let sites = sites?;
        let options = space.system_options(&self.trial.spec);
        let fits = |site: &Site, cause: &Cause| {
            cause.fits(self.trial, &options)
                && cause.steps.iter().all(|step| self.cluster.has(step.kind()))
                && (site.is_busy_sync() || !self.taken.contains(&site.key()))
        };
        let comes_again =
            |site: &Site, cause: &Cause| cause.timing != Timing::Early && fits(site, cause);
        let mut attempt = || {
            let opening = self
                .first
                .take()
                .or_else(|| sites.pick_targeted_fault(windows, comes_again, rng))?;
            let episode = windows::generate_episode(sites, opening, fits, &self.cluster, rng)?
                .retain_possible_steps(&self.cluster);
            // A cause may be from another number of nodes, or conflict with the window.
            opening.cause.steps.iter().all(|step| episode.steps.contains(step)).then_some(episode)
        };
        let episode = attempt().or_else(attempt)?;
        self.taken.extend(episode.attempts.iter().map(|attempt| attempt.site.clone()));
        Some(episode)
    }
}

/// Generates a fault schedule, and gives a test case its steps and its time limit.
pub(super) fn draw(
    trial: &mut GeneratedCase,
    outline: &ScheduleInputs<'_>,
    rng: &mut ChaCha8Rng,
) -> Chain {
    let ScheduleInputs { space, purpose, mut length, length_max, .. } = *outline;
    let cluster = Cluster::new(outline, &trial.spec);
    let restart = RESTARTS.into_iter().find(|kind| outline.upgrades && cluster.has(kind));
    let upgrade = restart.and_then(|kind| {
        Some(Episode::from_step(step(
            Duration::ZERO,
            EPISODE_MIN,
            kind,
            &cluster.variants(kind).first()?.variant(),
        )))
    });
    let mut episodes = Episodes {
        outline,
        trial,
        menu: FaultPool::new(&cluster, outline.chooser, rng),
        cluster,
        upgrade,
        prepared: Vec::new(),
        first: None,
        outage: None,
        taken: BTreeSet::new(),
    };
    let given_end =
        space.has_values_for("time-limit").then(|| trial.spec.time_limit.saturating_sub(END));
    let dense = match purpose {
        Purpose::Mixed(mixed) if mixed.is_dense => Some(&mixed.mix),
        _ => None,
    };
    // A dense run cuts its last episode short, which may be a long storm.
    let is_cut = dense.is_some() && !length.is_zero();
    let length_max = if is_cut { length_max.min(length + PAUSE + END) } else { length_max };
    let latest_end = given_end.unwrap_or(length_max.saturating_sub(END));
    let mut at = START + random_millis(rng, 0..=400);
    // An adapter file that names an interval asks for as much rest between faults.
    let mut pause =
        if space.has_values_for("interval") { PAUSE.max(trial.spec.interval / 2) } else { PAUSE };
    match purpose {
        Purpose::Survey(done) => {
            episodes.prepared =
                survey::episodes(&episodes.cluster, rng).into_iter().skip(done).rev().collect();
            pause = pause.max(CALM);
        }
        Purpose::Basic(basic) => {
            episodes.prepared = basic::episodes(basic, &episodes.cluster, rng);
            episodes.prepared.reverse();
            // Crashes, maintenance and damage need data that was written a while ago.
            if !episodes.prepared.is_empty() && !matches!(basic, Basic::Outage(_))
                || basic == DAMAGE
            {
                at = (at + CALM).min(latest_end.saturating_sub(EPISODE_MIN).max(at));
            }
            length = match basic {
                Basic::Outage(_) => length,
                // Many variants find no file to damage.
                DAMAGE => length + CALM * 2,
                _ => Duration::ZERO,
            };
        }
        Purpose::Windows(first) => {
            episodes.first = Some(first);
            if first.cause.timing == Timing::Early {
                // From zero on, the events of the first start would count too.
                at = Duration::from_millis(1);
            }
        }
        Purpose::Outage(outage) => {
            episodes.outage = Some(outage);
            length = length / 2 + outage;
        }
        Purpose::Mixed(mixed) if mixed.is_dense => {
            at = episodes.cluster.mixer().start().min(latest_end / 4)
        }
        Purpose::Mixed(_) if given_end.is_none() && rng.random_ratio(1, 3) => at += CALM,
        _ => {}
    }

    let prepared = episodes.prepared.len();
    let mut chain = Chain {
        has_outage: episodes.outage.is_some(),
        is_dense: dense.is_some(),
        basic: if let Purpose::Basic(basic) = purpose { Some(basic) } else { None },
        ..Chain::default()
    };
    let mut steps = Vec::new();
    let mut end = length.max(at).min(latest_end);
    for _ in 0..EPISODES_MAX {
        // A run in which no fault acts has no verdict, and an event may never come.
        let needs_sure_fault =
            steps.iter().all(|step: &Step| step.is_dependent() || step.is_at_event());
        let wants_more = at + EPISODE_MIN <= given_end.unwrap_or(length)
            && !matches!(purpose, Purpose::Verdict)
            || chain.basic.is_some() && !episodes.prepared.is_empty();
        if at + EPISODE_MIN > latest_end || !wants_more && !needs_sure_fault {
            break;
        }
        let may_wait = wants_more && given_end.is_none() && matches!(purpose, Purpose::Windows(_));
        let is_sure = needs_sure_fault && !may_wait && episodes.first.is_none();
        let Some(episode) = episodes.next(is_sure, rng) else { break };
        let episode = episode
            .shortened_to(latest_end - at)
            .retain_possible_steps(&episodes.cluster)
            .moved_by(at);
        if episode.steps.is_empty() {
            continue;
        }
        chain.has_catch_up |= episode.is_catch_up;
        chain.attempts.extend(episode.attempts);
        steps.extend(episode.steps);
        end = at + episode.length;
        at = end
            + match dense {
                Some(mix) => episodes.cluster.mixer().pause(mix, rng),
                None => pause + random_millis(rng, 20..=200),
            };
    }
    if let Purpose::Survey(done) = purpose {
        let left = episodes.prepared.len();
        chain.survey = Some(Survey { is_complete: left == 0, episodes: done + prepared - left });
    }
    if given_end.is_none() {
        // A survey also wants the sites that follow its last fault.
        let end = if chain.survey.is_some() { end + CALM } else { end };
        // The fault of `--ending` is an episode of its own.
        let end =
            end + if trial.spec.ending == Ending::None { MOMENT } else { PAUSE + ENDING_LEAD };
        trial.spec.time_limit = Duration::from_millis(end.as_millis().next_multiple_of(100) as u64);
    }
    trial.set_episodes(steps);
    trial.spec.episode_gap = dense.filter(|mix| !mix.waits).map(|_| trial.spec.time_limit);
    chain
}
