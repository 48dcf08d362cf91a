//! Sites: the places in the nodes' code at which a fault can begin, and what leads to each. Pure.
//!
//! A site is a function, or the pattern of a file operation, a log line or a role. The sites
//! take turns for each [`Window`]: the rarer one is and the less often it has had that window, the
//! more likely it is drawn.

mod learning;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use sealed::events::Kind;
use sealed::functions;
use serde::{Deserialize, Serialize};

pub(super) use self::learning::Source;
pub(super) use self::window::Window;
use super::merge::join_maps;
use super::trial::Trial;
use crate::run::combined;
use crate::scenario::Step;

/// Most sites. A program may write other words into every log line.
const SITES_MAX: usize = 20_000;
/// Factor of the chance of a stall at a site that comes all the time. Every write may pass it.
const BUSY_FACTOR: f64 = 20.0;
const BUSY_DELAY_MAX: Duration = Duration::from_millis(600);
/// Factor of the chance of an outage at a site that a fault leads to, such as one of a recovery.
const CAUSED_FACTOR: f64 = 3.0;
/// A window whose site did not come counts as so much of one that opened.
const MISSED: f64 = 0.4;
/// A file operation that has had so many crashes gets further ones only when it is drawn.
const ADDED_CRASHES_MAX: f64 = 3.0;
/// Most that the number of runs with a file operation lowers its chance. Programs have few of them.
const COMMON_FILE_MAX: f64 = 3.0;

/// The faults that have led to a site, and its timing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Cause {
    /// Faults, with times from the first one's start; none for a site that comes by itself.
    pub(super) steps: Vec<Step>,
    /// The time after which the site has probably come.
    pub(super) delay: Duration,
    pub(super) timing: Timing,
}

/// When a site comes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Timing {
    /// After the steps of its cause; without any, at a time that is not known.
    #[default]
    Caused,
    /// All through a run.
    Regular,
    /// Before the first fault, and perhaps only then. Its delay counts from the start of the load.
    Early,
}

impl Cause {
    /// The lower, the surer it leads to its site. A rare event without a fault may not come again.
    fn rank(&self) -> usize {
        match self.timing {
            Timing::Regular => 0,
            Timing::Early => 1,
            Timing::Caused if self.steps.is_empty() => usize::MAX,
            Timing::Caused => self.steps.len(),
        }
    }

    fn has_restart(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.fault.as_str(), "kill" | "power-loss"))
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Site {
    pub(super) kind: Kind,
    /// The name of the function, or the pattern.
    pub(super) name: String,
    /// The cause with the fewest faults, and whether the site stayed away when it was last repeated.
    pub(super) cause: Cause,
    is_cause_doubtful: bool,
    /// For each kind of operator's command during which it came: that command.
    commands: BTreeMap<String, Cause>,
    /// The options of the system, and the workloads, that all runs with it had.
    options: BTreeMap<String, String>,
    workloads: BTreeSet<String>,
    pub(super) is_on_leader: bool,
    /// Whether a run had it on every node.
    is_on_all: bool,
    /// Number of runs that reached it.
    runs: u32,
    /// A factor of its chance, for the size of the task that it belongs to.
    weight: f64,
    /// Number of windows that were tried, and those that have opened.
    tries: BTreeMap<Window, f64>,
    opened: BTreeSet<Window>,
}

fn key(kind: Kind, name: &str) -> String {
    format!("{} {name}", kind.word())
}

impl Site {
    pub(super) fn key(&self) -> String {
        key(self.kind, &self.name)
    }

    /// Whether this trial has all that the runs with the site had in common.
    pub(super) fn fits(&self, trial: &Trial) -> bool {
        let has_part = |name: &String| combined::parts(&trial.spec.workload).any(|own| own == name);
        self.workloads.iter().all(has_part)
            && self
                .options
                .iter()
                .all(|(name, value)| trial.spec.text(name).as_ref() == Some(value))
    }

    pub(super) fn needed_options(&self) -> &BTreeMap<String, String> {
        &self.options
    }

    pub(super) fn needed_workloads(&self) -> &BTreeSet<String> {
        &self.workloads
    }

    pub(super) fn has(&self, window: Window) -> bool {
        match window {
            Window::Crash | Window::Disruption => true,
            Window::Stall => self.kind != Kind::Role,
            Window::Together => self.kind != Kind::Role && self.is_on_all,
            Window::Interrupted => !self.commands.is_empty(),
        }
    }

    fn tries(&self, window: Window) -> f64 {
        self.tries.get(&window).copied().unwrap_or(0.0)
    }

    pub(super) fn cause_for(&self, window: Window, rng: &mut ChaCha8Rng) -> &Cause {
        let command = self.commands.values().choose(rng);
        command.filter(|_| window == Window::Interrupted).unwrap_or(&self.cause)
    }

    /// Sites of one class share the windows that [`Window::share`] gives their kind.
    fn class(&self) -> &str {
        if self.kind.is_of_file() { "files" } else { self.kind.word() }
    }

    /// Sites of one group compete, so that a large library does not get all windows.
    fn group(&self) -> &str {
        match self.kind {
            Kind::Call => functions::module(&self.name).split("::").next().unwrap_or_default(),
            _ => self.class(),
        }
    }

    fn score(&self, window: Window) -> f64 {
        let commonness = f64::from(self.runs).sqrt();
        let commonness =
            if self.kind.is_of_file() { commonness.min(COMMON_FILE_MAX) } else { commonness };
        // Each file operation of a task leaves other files for a crash. For other windows they are alike.
        let is_alike = self.kind.is_of_file() && window != Window::Crash;
        let weight = if is_alike { self.weight.recip() } else { self.weight };
        let is_busy = self.cause.timing == Timing::Regular && self.cause.delay <= BUSY_DELAY_MAX;
        let factor = match window {
            Window::Stall | Window::Together if is_busy => BUSY_FACTOR,
            Window::Disruption if !self.cause.steps.is_empty() => CAUSED_FACTOR,
            _ => 1.0,
        };
        weight * factor / (commonness * (1.0 + self.tries(window)).powi(2))
    }

    /// Adds what another run or another shard has seen of it, without the counts.
    fn merge(&mut self, other: Site, replaces_equal: bool) {
        let [own, others] = [&self.cause, &other.cause].map(Cause::rank);
        if others < own || others == own && replaces_equal || self.is_cause_doubtful {
            self.is_cause_doubtful = false;
            self.cause = other.cause;
            self.weight = other.weight;
        }
        self.commands.extend(other.commands);
        self.options.retain(|name, value| other.options.get(name) == Some(value));
        self.workloads.retain(|name| other.workloads.contains(name));
        self.is_on_leader |= other.is_on_leader;
        self.is_on_all |= other.is_on_all;
    }
}

/// A window at a site.
#[derive(Debug, Clone, Copy)]
pub(super) struct Opening<'a> {
    pub(super) site: &'a Site,
    pub(super) window: Window,
}

/// The sites that can have a window, and those at which it has opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) window: Window,
    pub(super) opened: usize,
    pub(super) all: usize,
}

/// All sites by their keys.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sites(BTreeMap<String, Site>);

impl Sites {
    pub(super) fn get(&self, key: &str) -> Option<&Site> {
        self.0.get(key)
    }

    /// Draws a window at one of the sites that fit.
    pub(super) fn draw(
        &self,
        fits: impl Fn(&Site) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<Opening<'_>> {
        let fitting = self.0.values().filter(|site| fits(site));
        let all = fitting.flat_map(|site| Window::ALL.map(|window| Opening { site, window }));
        let all: Vec<Opening<'_>> =
            all.filter(|Opening { site, window }| site.has(*window)).collect();
        let mut groups: BTreeMap<(Window, &str, &str), f64> = BTreeMap::new();
        for &Opening { site, window } in &all {
            *groups.entry((window, site.class(), site.group())).or_default() += site.score(window);
        }
        let mut classes: BTreeMap<(Window, &str), f64> = BTreeMap::new();
        for (&(window, class, _), sum) in &groups {
            *classes.entry((window, class)).or_default() += sum.sqrt();
        }
        let chance = |&Opening { site, window }: &Opening<'_>| {
            let group = groups[&(window, site.class(), site.group())];
            // A class whose sites have all had this window leaves its share to the others.
            let share = window.share(site.kind) / (1.0 + site.tries(window));
            share * site.score(window) / group.sqrt() / classes[&(window, site.class())]
        };
        all.choose_weighted(rng, chance).ok().copied()
    }

    /// The file operations that come in an episode with this cause and a crash, those with the fewest
    /// crashes first.
    pub(super) fn due_for_crash(&self, cause: &Cause, fits: impl Fn(&Site) -> bool) -> Vec<&Site> {
        let comes = |own: &Cause| {
            own.timing == Timing::Regular
                || own.timing == cause.timing && own.steps == cause.steps
                || own.steps.len() == 1 && own.has_restart()
        };
        let is_due = |site: &&Site| site.tries(Window::Crash) < ADDED_CRASHES_MAX;
        let of_files = self.0.values().filter(|site| site.kind.is_of_file()).filter(is_due);
        let mut due: Vec<&Site> =
            of_files.filter(|site| comes(&site.cause) && fits(site)).collect();
        due.sort_by(|one, other| one.tries(Window::Crash).total_cmp(&other.tries(Window::Crash)));
        due
    }

    /// Counts a window when its run starts, so that the runs beside it take others.
    pub(super) fn count_try(&mut self, key: &str, window: Window) {
        self.change(key, |site| *site.tries.entry(window).or_default() += 1.0);
    }

    /// Notes whether the site of that window has come.
    pub(super) fn count_result(&mut self, key: &str, window: Window, has_opened: bool) {
        self.change(key, |site| {
            site.is_cause_doubtful = !has_opened && window != Window::Interrupted;
            if has_opened {
                site.opened.insert(window);
            } else if let Some(tries) = site.tries.get_mut(&window) {
                *tries = (*tries - 1.0).max(0.0) + MISSED;
            }
        });
    }

    fn change(&mut self, key: &str, change: impl FnOnce(&mut Site)) {
        self.0.get_mut(key).map(change);
    }

    pub(super) fn join(&mut self, mut other: Sites) {
        let mut free = SITES_MAX.saturating_sub(self.0.len());
        other.0.retain(|key, _| {
            self.0.contains_key(key) || free.checked_sub(1).map(|less| free = less).is_some()
        });
        join_maps(&mut self.0, other.0, |own, mut other| {
            own.runs = own.runs.max(other.runs);
            own.opened.append(&mut other.opened);
            let tries = std::mem::take(&mut other.tries);
            join_maps(&mut own.tries, tries, |own, other| *own = own.max(other));
            own.merge(other, false);
        });
    }

    /// The progress of each window that some site can have.
    pub(super) fn progress(&self) -> Vec<Progress> {
        let progress = |window: Window| {
            let sites = || self.0.values().filter(move |site| site.has(window));
            let opened = sites().filter(|site| site.opened.contains(&window)).count();
            Progress { window, opened, all: sites().count() }
        };
        Window::ALL.map(progress).into_iter().filter(|progress| progress.all > 0).collect()
    }

    /// Such as `120 of 3,400 had a fault`; none without sites.
    pub(super) fn totals(&self) -> Option<String> {
        let hit = self.0.values().filter(|site| !site.opened.is_empty()).count();
        let [hit, all] = [hit, self.0.len()].map(|count| report::words::count(count as u64));
        (!self.0.is_empty()).then(|| format!("{hit} of {all} had a fault"))
    }
}
