//! Draws the faults of a run as a chain of episodes. Pure.
//!
//! ```text
//! ── episode ──┤ recovery ├── episode ──┤ recovery ├── episode ── ...
//!      │                         └── a window: what once led to a site, and a fault right there
//!      └── blind: one to three overlapping faults, mostly around the leader
//! ```
//!
//! The run judges the recovery after each episode (`--episodes`), so no fault cures a node that an
//! earlier one has left stuck. No chain repeats an earlier run: a site brings along the options and
//! the faults that led to it, and they lead to it again in a run with another seed.

mod blind;
mod episode;

/// Lowers the rate of a sealed run that needs little load. Returns the length of its chain.
fn limit_load(trial: &mut Trial, outline: &Outline<'_>) -> Duration {
    let length = if outline.is_short { SHORT_LENGTH } else { LENGTH };
    if !trial.is_in(World::Sealed) {
        return length;
    }
    let workloads = combined::parts(&trial.spec.workload).count() as f64;
    if !outline.space.names("rate") {
        let is_quiet = outline.outage.is_some() || outline.first.is_some();
        let most = if is_quiet { QUIET_RATE_MAX } else { RATE_MAX };
        trial.spec.rate = trial.spec.rate.min((most / workloads).ceil());
    }
    let affordable = Duration::try_from_secs_f64(SEALED_OPERATIONS / (trial.spec.rate * workloads));
    affordable.unwrap_or_default().clamp(LENGTH_MIN, length)
}

#[cfg(test)]
mod tests;
mod windows;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use self::episode::{Cluster, Episode, millis};
use super::sites::{Opening, Sites, Timing, Window};
use super::space::Space;
use super::trial::Trial;
use crate::run::{World, combined};
use crate::scenario::Step;

/// The time after which a chain begins no further episode, unless its time limit is given.
const LENGTH: Duration = Duration::from_secs(20);
const SHORT_LENGTH: Duration = Duration::from_secs(8);
/// Operations cost most of the time of a sealed run. So its chain is shorter if it would have more
/// than these, but not shorter than this.
const SEALED_OPERATIONS: f64 = 700.0;
const LENGTH_MIN: Duration = Duration::from_secs(7);
/// Time before the first episode, in which the workloads write something that can be lost.
const START: Duration = Duration::from_millis(1_200);
/// A share of the chains begins later, to see what a cluster does by itself in its first seconds.
const LATE_START_SHARE: f64 = 0.5;
const LATE_START: Duration = Duration::from_secs(3);
/// Time that the last episode leaves before the time limit.
const END: Duration = Duration::from_millis(1_200);
/// An episode is not begun with less time than this.
const EPISODE_MIN: Duration = Duration::from_millis(800);
/// Share of the episodes that hold a window open, if a site fits.
const WINDOW_SHARE: f64 = 0.55;
/// Most operations in a second of a sealed chain, and of one that is there for a long outage or
/// for its windows.
const RATE_MAX: f64 = 110.0;
const QUIET_RATE_MAX: f64 = 24.0;

/// The inputs of a chain.
pub(super) struct Outline<'a> {
    pub(super) space: &'a Space,
    /// The kinds of fault of its blind episodes.
    pub(super) palette: Vec<&'static str>,
    /// The kinds of fault that its windows may have.
    pub(super) usable: &'a [&'static str],
    /// The sites for its windows; none for blind episodes only.
    pub(super) sites: Option<&'a Sites>,
    /// The window with which it begins.
    pub(super) first: Option<Opening<'a>>,
    /// Time that the cluster gets to recover after an episode.
    pub(super) pause: Duration,
    /// The length of an outage that it must have.
    pub(super) outage: Option<Duration>,
    pub(super) is_short: bool,
}

/// A window that a chain tries to open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Attempt {
    /// The key of its site.
    pub(super) site: String,
    pub(super) window: Window,
    /// The step that waits for the site.
    pub(super) step: Step,
}

/// Gives a trial the steps and the time limit of a chain, in place of its drawn faults.
pub(super) fn draw(trial: &mut Trial, outline: &Outline<'_>, rng: &mut ChaCha8Rng) -> Vec<Attempt> {
    let space = outline.space;
    let cluster = Cluster::new(space, &trial.spec, outline.usable);
    let given_end = space.names("time-limit").then(|| trial.spec.time_limit.saturating_sub(END));
    // A description that names an interval asks for as much rest between faults.
    let rest = if space.names("interval") { trial.spec.interval / 2 } else { Duration::ZERO };
    let pause = outline.pause.max(rest);
    let mut first = outline.first;
    let mut length = limit_load(trial, outline);
    let mut outage = outline.outage;
    let mut taken = BTreeSet::new();
    let mut attempts = Vec::new();
    let mut steps = Vec::new();
    let mut at = match first {
        Some(Opening { site, window })
            if site.cause.timing == Timing::Early && window != Window::Interrupted =>
        {
            Duration::ZERO
        }
        None if given_end.is_none() && rng.random_bool(LATE_START_SHARE) => LATE_START,
        _ => START + millis(rng, 0..=400),
    };
    let mut end = at;
    loop {
        // A run in which no fault acts has no verdict, and an event may never come.
        let has_sure_fault =
            steps.iter().any(|step: &Step| !step.is_dependent() && !step.is_at_event());
        let has_time = at + EPISODE_MIN <= given_end.unwrap_or(length);
        let is_incomplete = (outage.is_some() || !has_sure_fault) && at < LENGTH + length;
        if !has_time && (given_end.is_some() || !is_incomplete) {
            break;
        }
        let may_miss = has_sure_fault || has_time && given_end.is_none();
        let sites =
            outline.sites.filter(|_| first.is_some() || may_miss && rng.random_bool(WINDOW_SHARE));
        let episode = match outage.take_if(|_| !steps.is_empty() || given_end.is_some()) {
            Some(outage) => {
                length += outage / 2;
                blind::outage(outage, &cluster, rng)
            }
            None => sites
                .and_then(|sites| windows::draw(sites, first.take(), trial, &taken, &cluster, rng)),
        };
        let blind = || blind::draw(&outline.palette, &cluster, has_sure_fault, rng);
        let Some(episode) = episode.or_else(blind) else {
            break;
        };
        let episode: Episode = episode.within(given_end.map_or(Duration::MAX, |end| end - at));
        let episode = episode.possible_in(&cluster).moved_by(at);
        taken.extend(episode.attempts.iter().map(|attempt| attempt.site.clone()));
        attempts.extend(episode.attempts);
        steps.extend(episode.steps);
        end = at + episode.length;
        at = end + pause + millis(rng, 0..=400);
    }
    if given_end.is_none() {
        trial.spec.time_limit = Duration::from_secs((end + END).as_secs_f64().ceil() as u64);
    }
    trial.set_episodes(steps);
    attempts
}
