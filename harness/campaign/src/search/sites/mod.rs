//! Sites: the places in the nodes' code at which a fault can begin, and what leads to each. Pure.
//!
//! A site is a function, or the pattern of a file operation, a log line or a role. The sites
//! take turns for each [`Window`]: the surer its [`Cause`] and the less often it has had that window,
//! the more likely it is drawn.
//!
//! A search repeats causes and not whole runs, because a run that repeats an earlier one up to a
//! new fault spends most of its time on what is known. The search keeps the few faults and settings
//! that led to a site, and puts them into a new fault schedule.

mod cause;
mod learning;
mod window;

use std::collections::{BTreeMap, BTreeSet};

use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tracer::events::Kind;
use tracer::functions;

pub(super) use self::cause::{Cause, Timing};
pub(super) use self::learning::Source;
pub(super) use self::window::Window;
use super::chain::Attempt;
use crate::executor::maps::join_maps;

/// Maximum number of injection points. A program may write different words into every log line.
const SITES_MAX: usize = 20_000;
/// Maximum number of causes per injection point, besides admin commands. Below: only causes with this fraction of the
/// best one's score are used.
const CAUSES_MAX: usize = 8;
const WORTH_MIN: f64 = 0.4;
/// Weight factor for a stall at an injection point that is reached all the time, since every write may pass it.
const BUSY_FACTOR: f64 = 20.0;

/// Weight factor for a fault at an injection point in the work that follows an outage.
const CAUSED_FACTOR: f64 = 6.0;
/// Weight factor for a crash at a function during an admin command, which calls many functions.
const CALL_FACTOR: f64 = 0.02;
/// Weight factor for an injection point that has had no fault of any kind yet.
const UNTRIED_FACTOR: f64 = 2.0;
/// An attempt that did not reach its injection point counts as this fraction of one that did.
const MISSED: f64 = 0.4;
/// After this many crashes, an injection point gets further crashes only when it is picked as the main target.
const ADDED_CRASHES_MAX: f64 = 3.0;
const BUSY_CRASHES: usize = 2;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Site {
    pub(super) kind: Kind,
    /// The name of the function, or the pattern.
    pub(super) name: String,
    /// The causes that lead to this point, by their keys.
    causes: BTreeMap<String, Cause>,
    pub(super) is_on_leader: bool,
    /// Whether some run reached this point on every node.
    is_on_all: bool,
    /// A weight factor for picking this point, which reflects the size of the task that it belongs to.
    weight: f64,
    /// Number of attempts with each kind of targeted fault. Below: the kinds that have hit this point.
    tries: BTreeMap<Window, f64>,
    opened: BTreeSet<Window>,
}

fn key(kind: Kind, name: &str) -> String {
    format!("{} {name}", kind.keyword())
}

impl Site {
    pub(super) fn key(&self) -> String {
        key(self.kind, &self.name)
    }

    pub(super) fn supports_window(&self, window: Window) -> bool {
        match window {
            Window::Crash | Window::Disruption => true,
            Window::Stall => self.kind != Kind::Role,
            Window::Together => self.kind != Kind::Role && self.is_on_all,
            Window::Interrupted => {
                self.causes.values().any(|cause| cause.admin_command_kind().is_some())
            }
        }
    }

    fn tries(&self, window: Window) -> f64 {
        self.tries.get(&window).copied().unwrap_or(0.0)
    }

    /// Whether this point is a sync that client operations reach all the time.
    pub(super) fn is_busy_sync(&self) -> bool {
        self.kind == Kind::Sync && self.causes.values().any(Cause::is_busy)
    }

    /// The causes that are about as good as the best cause of this point.
    fn good_causes(&self) -> impl Iterator<Item = &Cause> {
        let best = self.causes.values().map(Cause::hit_rate_score).fold(0.0, f64::max);
        self.causes.values().filter(move |cause| cause.hit_rate_score() >= best * WORTH_MIN)
    }

    /// The targeted faults for this point, each with the best cause that fits, and one for each admin command. Startup
    /// code and a running node may do the same to a file in different code, so every second try avoids a restart if it
    /// can.
    pub(super) fn targeted_faults(&self, fits: impl Fn(&Cause) -> bool) -> Vec<Opening<'_>> {
        let by_worth =
            |one: &&Cause, other: &&Cause| one.hit_rate_score().total_cmp(&other.hit_rate_score());
        let best = self.good_causes().filter(|cause| fits(cause)).max_by(by_worth);
        let without_start = self.causes.values().filter(|cause| !cause.has_start() && fits(cause));
        let second = without_start.max_by(by_worth).filter(|_| best.is_some_and(Cause::has_start));
        let opening = |window: Window| {
            let is_second_try = self.tries(window) % 2.0 >= 1.0;
            Some(Opening { site: self, window, cause: second.filter(|_| is_second_try).or(best)? })
        };
        let windows = Window::ALL.into_iter().filter(|window| *window != Window::Interrupted);
        let usual = windows.filter(|window| self.supports_window(*window)).filter_map(opening);
        // Each node waits in this window, so a site that came by chance would waste many faults.
        let usual = usual
            .filter(|opening| opening.window != Window::Together || opening.cause.is_reliable());
        let commands = self
            .causes
            .values()
            .filter(|cause| cause.admin_command_kind().is_some() && fits(cause));
        usual
            .chain(commands.map(|cause| Opening { site: self, window: Window::Interrupted, cause }))
            .collect()
    }

    /// Adds what another run or another shard has seen of this point. `count` joins the counts of a cause.
    fn merge(&mut self, other: Site, count: fn(u32, u32) -> u32) {
        join_maps(&mut self.causes, other.causes, |own, other| {
            own.hits = count(own.hits, other.hits);
            own.misses = count(own.misses, other.misses);
            own.merge(other);
        });
        let mut worths: Vec<f64> = self.causes.values().map(Cause::hit_rate_score).collect();
        worths.sort_by(|one, other| other.total_cmp(one));
        if let Some(least) = worths.get(CAUSES_MAX - 1) {
            self.causes.retain(|_, cause| {
                cause.hit_rate_score() >= *least || cause.admin_command_kind().is_some()
            });
        }
        self.is_on_leader |= other.is_on_leader;
        self.is_on_all |= other.is_on_all;
    }
}

/// A targeted fault at an injection point, and the cause that leads to the point.
#[derive(Debug, Clone, Copy)]
pub(super) struct Opening<'a> {
    pub(super) site: &'a Site,
    pub(super) window: Window,
    pub(super) cause: &'a Cause,
}

/// The targeted faults that together get one of the shares of [`Window::share`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Class<'a> {
    window: Window,
    /// The kind of their injection points, or their admin command.
    kind: &'a str,
}

/// Similar targeted faults. A group's weight grows only with the root of its size, so that a library or a folder with
/// many files does not get all faults.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group<'a> {
    class: Class<'a>,
    name: &'a str,
}

/// The first two folders of a path such as `./state/1/files/CURRENT`, so that a deep tree is one group.
fn upper_folders(path: &str) -> &str {
    let ends = path.match_indices('/').map(|(position, _)| position);
    &path[..ends.take(3).last().unwrap_or(0)]
}

impl<'a> Opening<'a> {
    fn group(&self) -> Group<'a> {
        let Opening { site, window, cause } = *self;
        let kind = if site.kind.is_of_file() { "files" } else { site.kind.keyword() };
        if let Some(command) = cause.admin_command_kind().filter(|_| window == Window::Interrupted)
        {
            return Group { class: Class { window, kind: command }, name: kind };
        }
        let name = match site.kind {
            Kind::Call => functions::module(&site.name).split("::").next().unwrap_or_default(),
            kind if kind.is_of_file() => upper_folders(&site.name),
            _ => "",
        };
        Group { class: Class { window, kind }, name }
    }

    fn score(&self) -> f64 {
        let Opening { site, window, cause } = *self;

        let factor = match window {
            Window::Stall | Window::Together if cause.is_busy() => BUSY_FACTOR,
            Window::Crash | Window::Disruption if cause.is_outage() => CAUSED_FACTOR,
            Window::Interrupted if site.kind == Kind::Call => CALL_FACTOR,
            _ => 1.0,
        };
        let novelty = if site.tries.is_empty() { UNTRIED_FACTOR } else { 1.0 };
        site.weight * factor * novelty * cause.hit_rate_score() / (1.0 + site.tries(window)).powi(2)
    }
}

/// For one kind of targeted fault: the number of injection points that can have it, and of those that it has hit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) window: Window,
    pub(super) opened: usize,
    pub(super) all: usize,
}

/// All known injection points, by their keys.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sites(BTreeMap<String, Site>);

impl Sites {
    pub(super) fn get(&self, key: &str) -> Option<&Site> {
        self.0.get(key)
    }

    pub(super) fn has_busy_sync(&self) -> bool {
        self.0.values().any(Site::is_busy_sync)
    }

    /// Picks one of these kinds of targeted fault, at an injection point with a cause that fits.
    pub(super) fn pick_targeted_fault(
        &self,
        windows: &[Window],
        fits: impl Fn(&Site, &Cause) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<Opening<'_>> {
        let all = self.0.values().flat_map(|site| site.targeted_faults(|cause| fits(site, cause)));
        let all: Vec<Opening<'_>> =
            all.filter(|opening| windows.contains(&opening.window)).collect();
        let mut groups: BTreeMap<Group<'_>, f64> = BTreeMap::new();
        for opening in &all {
            *groups.entry(opening.group()).or_default() += opening.score();
        }
        let mut classes: BTreeMap<Class<'_>, f64> = BTreeMap::new();
        for (group, sum) in &groups {
            *classes.entry(group.class).or_default() += sum.sqrt();
        }
        let chance = |opening: &Opening<'_>| {
            let Opening { site, window, .. } = *opening;
            let group = opening.group();
            // A class whose sites have all had this window leaves its share to the others.
            let share = window.share(site.kind) / (1.0 + site.tries(window)).sqrt();
            share * opening.score() / groups[&group].sqrt() / classes[&group.class]
        };
        all.choose_weighted(rng, chance).ok().copied()
    }

    /// The injection points that an episode with this cause and a crash reaches, those with the fewest crashes first. A
    /// busy sync always comes before them, because chance decides what a power loss tears there. There are so many
    /// functions that each is listed only until its first fault.
    pub(super) fn due_for_crash(
        &self,
        cause: &Cause,
        fits: impl Fn(&Site, &Cause) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Vec<&Site> {
        let key = cause.key();
        let is_due = |site: &&Site| {
            let comes_anyway = |own: &&Cause| {
                own.is_reliable() && (own.timing == Timing::Regular || own.is_restart())
            };
            let mut causes = site.good_causes().filter(comes_anyway).chain(site.causes.get(&key));
            let has_only_missed = site.opened.is_empty() && !site.tries.is_empty();
            site.kind != Kind::Role
                && (site.kind != Kind::Call || site.tries.is_empty())
                && !has_only_missed
                && (site.tries(Window::Crash) < ADDED_CRASHES_MAX || site.is_busy_sync())
                && causes.any(|own| fits(site, own))
        };
        let mut due: Vec<&Site> = self.0.values().filter(is_due).collect();
        due.shuffle(rng);
        let busy = due.iter().copied().find(|site| site.is_busy_sync());
        due.retain(|site| !site.is_busy_sync());
        due.sort_by_key(|site| site.tries(Window::Crash).round() as u64);
        busy.into_iter().cycle().take(BUSY_CRASHES).chain(due).collect()
    }

    /// Counts an attempt when its run starts, so that concurrent runs pick other targets.
    pub(super) fn count_try(&mut self, key: &str, window: Window) {
        self.change(key, |site| *site.tries.entry(window).or_default() += 1.0);
    }

    /// Records whether the attempt has reached its injection point.
    pub(super) fn count_result(&mut self, attempt: &Attempt, has_opened: bool) {
        self.change(&attempt.site, |site| {
            if has_opened {
                site.opened.insert(attempt.window);
                return;
            }
            let tries = site.tries.entry(attempt.window).or_default();
            *tries = (*tries - 1.0).max(0.0) + MISSED;
            if let Some(cause) = attempt.cause.as_ref().and_then(|key| site.causes.get_mut(key)) {
                cause.misses += 1;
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
            own.opened.append(&mut other.opened);
            let tries = std::mem::take(&mut other.tries);
            join_maps(&mut own.tries, tries, |own, other| *own = own.max(other));
            own.merge(other, u32::max);
        });
    }

    /// The progress of each kind of targeted fault that some injection point can have.
    pub(super) fn progress(&self) -> Vec<Progress> {
        let progress = |window: Window| {
            let sites = || self.0.values().filter(move |site| site.supports_window(window));
            let opened = sites().filter(|site| site.opened.contains(&window)).count();
            Progress { window, opened, all: sites().count() }
        };
        Window::ALL.map(progress).into_iter().filter(|progress| progress.all > 0).collect()
    }

    /// Whether every injection point has been targeted, as far as the faults of this search fit the point.
    pub(super) fn have_all_been_tried(&self) -> bool {
        let used = BTreeSet::from_iter(self.0.values().flat_map(|site| &site.opened));
        let is_open = |site: &Site| {
            site.tries.is_empty()
                && site
                    .targeted_faults(|_| true)
                    .iter()
                    .any(|opening| used.is_empty() || used.contains(&opening.window))
        };
        !self.0.values().any(is_open)
    }

    /// The progress as text, such as `120 of 3,400 injection points had a fault`. `None` without injection points.
    pub(super) fn totals_text(&self) -> Option<String> {
        let hit = self.0.values().filter(|site| !site.opened.is_empty()).count();
        let [hit, all] = [hit, self.0.len()].map(|count| report::words::count(count as u64));
        (!self.0.is_empty()).then(|| format!("{hit} of {all} injection points had a fault"))
    }
}
