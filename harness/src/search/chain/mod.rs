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
mod survey;
#[cfg(test)]
mod tests;
mod windows;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;

use self::episode::{Cluster, Episode, millis};
use super::load::turn_cost;
use super::sites::{Cause, Opening, Site, Sites, Timing, Window};
use super::space::Space;
use super::trial::Trial;
use crate::run::prepare::resolved::ENDING_LEAD;
use crate::run::spec::Ending;
use crate::run::{World, combined};
use crate::scenario::Step;

/// The time after which a chain begins no further episode, unless its time limit is given.
const LENGTH: Duration = Duration::from_secs(24);
const SHORT_LENGTH: Duration = Duration::from_secs(6);
/// Operations cost most of the time of a sealed run. So its chain is shorter if it would have more
/// than these on so many nodes, but not shorter than this.
const SEALED_OPERATIONS: f64 = 1_400.0;
const USUAL_NODES: f64 = 3.0;
const LENGTH_MIN: Duration = Duration::from_secs(9);
/// Time before the first episode, in which the workloads write something that can be lost.
const START: Duration = Duration::from_millis(900);
/// A share of the chains begins later, to see what a cluster does by itself in its first seconds.
const LATE_START_SHARE: f64 = 0.3;
const LATE_START: Duration = Duration::from_secs(3);
/// Time that a cluster gets after an episode, before the next one is due.
const PAUSE: Duration = Duration::from_millis(1_500);
/// Time that the last episode leaves before a given time limit, and before one that follows from it.
const END: Duration = Duration::from_millis(1_200);
const OWN_END: Duration = Duration::from_millis(400);
/// An episode is not begun with less time than this.
const EPISODE_MIN: Duration = Duration::from_millis(800);
/// Share of the episodes of a broad chain that hold a window open, if a site fits.
const WINDOW_SHARE: f64 = 0.25;

/// The reason for a chain.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose<'a> {
    /// It goes on with the survey, of which so many episodes are done.
    Survey(usize),
    /// It has windows only, beginning with this one.
    Windows(Opening<'a>),
    /// It has many workloads, and mostly blind episodes.
    Broad,
    /// The same with an outage of this length.
    Outage(Duration),
}

/// The inputs of a chain.
pub(super) struct Outline<'a> {
    pub(super) space: &'a Space,
    pub(super) purpose: Purpose<'a>,
    /// The kinds of fault of its blind episodes.
    pub(super) palette: Vec<&'static str>,
    /// A kind that its first blind episode must have.
    pub(super) untried: Option<&'static str>,
    /// The kinds of fault that its other episodes may have.
    pub(super) usable: &'a [&'static str],
    /// The sites for its windows; none for blind episodes only.
    pub(super) sites: Option<&'a Sites>,
    /// A violation wastes the rest of its chain, and the experiments on a short one cost less.
    pub(super) is_short: bool,
}

/// A window that a chain tries to open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Attempt {
    /// The key of its site.
    pub(super) site: String,
    pub(super) window: Window,
    /// The key of the cause that is repeated for it; none if it shares the episode of another one.
    pub(super) cause: Option<String>,
    /// The step that waits for the site.
    pub(super) step: Step,
}

/// What the search must remember of a chain.
#[derive(Debug, Clone, Default)]
pub(super) struct Chain {
    pub(super) attempts: Vec<Attempt>,
    pub(super) has_outage: bool,
    /// The state of the survey after it, if it is a part of that.
    pub(super) survey: Option<Survey>,
}

/// The progress of the survey.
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

/// The episodes of a chain, one after the other.
struct Episodes<'a> {
    outline: &'a Outline<'a>,
    trial: &'a Trial,
    cluster: Cluster<'a>,
    /// The rest of the survey, the next one last.
    surveyed: Vec<Episode>,
    first: Option<Opening<'a>>,
    outage: Option<Duration>,
    untried: Option<&'static str>,
    /// The keys of the sites that have had a window.
    taken: BTreeSet<String>,
}

impl Episodes<'_> {
    /// With `is_sure` it has a fault that waits for nothing.
    fn next(&mut self, is_sure: bool, rng: &mut ChaCha8Rng) -> Option<Episode> {
        let episode = match self.outage.take() {
            Some(outage) => blind::outage(outage, &self.cluster, rng),
            None if is_sure && self.surveyed.is_empty() => None,
            None => self.surveyed.pop().or_else(|| self.window(rng)),
        };
        episode.or_else(|| {
            blind::draw(&self.outline.palette, self.untried.take(), &self.cluster, !is_sure, rng)
        })
    }

    fn window(&mut self, rng: &mut ChaCha8Rng) -> Option<Episode> {
        let Outline { space, purpose, sites, .. } = *self.outline;
        let sites = sites?;
        let windows: &[Window] = match purpose {
            Purpose::Windows(_) => &Window::ALL,
            _ if rng.random_bool(WINDOW_SHARE) => &Window::OF_OPERATIONS,
            _ => return None,
        };
        let options = space.system_options(&self.trial.spec);
        let fits = |site: &Site, cause: &Cause| {
            cause.fits(self.trial, &options)
                && (site.is_busy_sync() || !self.taken.contains(&site.key()))
        };
        let comes_again =
            |site: &Site, cause: &Cause| cause.timing != Timing::Early && fits(site, cause);
        let opening = self.first.take().or_else(|| sites.draw(windows, comes_again, rng))?;
        let episode = windows::draw(sites, opening, fits, &self.cluster, rng)?;
        self.taken.extend(episode.attempts.iter().map(|attempt| attempt.site.clone()));
        Some(episode)
    }
}

/// Gives a trial the steps and the time limit of a chain, in place of its drawn faults.
pub(super) fn draw(trial: &mut Trial, outline: &Outline<'_>, rng: &mut ChaCha8Rng) -> Chain {
    let Outline { space, purpose, .. } = *outline;
    let mut episodes = Episodes {
        outline,
        trial,
        cluster: Cluster::new(space, &trial.spec, outline.usable),
        surveyed: Vec::new(),
        first: None,
        outage: None,
        untried: outline.untried,
        taken: BTreeSet::new(),
    };
    let mut length = if outline.is_short { SHORT_LENGTH } else { length(trial) };
    let given_end = space.names("time-limit").then(|| trial.spec.time_limit.saturating_sub(END));
    let is_late = given_end.is_none() && rng.random_bool(LATE_START_SHARE);
    let mut at = START + millis(rng, 0..=400);
    match purpose {
        Purpose::Survey(done) => {
            episodes.surveyed =
                survey::episodes(&episodes.cluster).into_iter().skip(done).rev().collect();
        }
        Purpose::Windows(first) => episodes.first = Some(first),
        Purpose::Outage(outage) => {
            episodes.outage = Some(outage);
            length = length / 2 + outage;
        }
        Purpose::Broad => {}
    }
    match purpose {
        Purpose::Windows(first) if first.cause.timing == Timing::Early => at = Duration::ZERO,
        Purpose::Windows(_) => {}
        _ if is_late => at = LATE_START,
        _ => {}
    }
    // A description that names an interval asks for as much rest between faults.
    let rest = if space.names("interval") { trial.spec.interval / 2 } else { Duration::ZERO };
    let unsurveyed = episodes.surveyed.len();
    let mut chain = Chain { has_outage: episodes.outage.is_some(), ..Chain::default() };
    let mut steps = Vec::new();
    let mut end = at;
    loop {
        // A run in which no fault acts has no verdict, and an event may never come.
        let needs_sure_fault =
            steps.iter().all(|step: &Step| step.is_dependent() || step.is_at_event());
        let has_time = at + EPISODE_MIN <= given_end.unwrap_or(length);
        if !has_time && (given_end.is_some() || !needs_sure_fault || at > LENGTH + length) {
            break;
        }
        let may_wait = has_time && given_end.is_none() && matches!(purpose, Purpose::Windows(_));
        let is_sure = needs_sure_fault && !may_wait && episodes.first.is_none();
        let Some(episode) = episodes.next(is_sure, rng) else { break };
        let episode = episode.within(given_end.map_or(Duration::MAX, |end| end - at));
        let episode = episode.possible_in(&episodes.cluster).moved_by(at);
        chain.attempts.extend(episode.attempts);
        steps.extend(episode.steps);
        end = at + episode.length;
        at = end + PAUSE.max(rest) + millis(rng, 0..=200);
    }
    if let Purpose::Survey(done) = purpose {
        let left = episodes.surveyed.len();
        chain.survey = Some(Survey { is_complete: left == 0, episodes: done + unsurveyed - left });
    }
    if given_end.is_none() {
        end_after(trial, end);
    }
    trial.set_episodes(steps);
    chain
}

/// The trial of a chain with only one of its timed faults; none if it has no such fault.
pub(super) fn with_one_fault(trial: &Trial, space: &Space, rng: &mut ChaCha8Rng) -> Option<Trial> {
    let timed = trial.spec.steps.iter().filter(|step| !step.is_dependent() && !step.is_at_event());
    let mut step = timed.choose(rng)?.clone();
    let mut trial = trial.clone();
    if !space.names("time-limit") {
        step.at = START;
        end_after(&mut trial, step.end());
    }
    trial.set_episodes(vec![step]);
    Some(trial)
}

/// Sets the time limit of a chain whose last episode ends at this time.
fn end_after(trial: &mut Trial, end: Duration) {
    // The fault of `--ending` is an episode of its own.
    let end = end + if trial.spec.ending != Ending::None { PAUSE + ENDING_LEAD } else { OWN_END };
    trial.spec.time_limit = Duration::from_millis(end.as_millis().next_multiple_of(100) as u64);
}

fn length(trial: &Trial) -> Duration {
    let costs = combined::parts(&trial.spec.workload).map(|workload| turn_cost(workload).max(1.0));
    let rate = trial.spec.rate * costs.sum::<f64>() * f64::from(trial.spec.nodes) / USUAL_NODES;
    match Duration::try_from_secs_f64(SEALED_OPERATIONS / rate) {
        _ if !trial.is_in(World::Sealed) => LENGTH,
        affordable => affordable.unwrap_or_default().clamp(LENGTH_MIN, LENGTH),
    }
}
