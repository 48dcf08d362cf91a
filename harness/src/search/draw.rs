//! Draws one run of a search: its purpose, and then its workloads, options and faults. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::chain::{self, Outline, Purpose};
use super::corpus::Corpus;
use super::load;
use super::plan::{Plan, Technique};
use super::sites::{Sites, Window};
use super::strategy::Started;
use super::trial::{Course, Ranges, STRONG, Trial};
use crate::run::World;

/// Share of the real runs that are chains. The others have their faults in intervals.
const REAL_CHAIN_SHARE: f64 = 0.5;
/// Whether the sealed chains are there for windows, in turn. A system with known defects probably has
/// more that need no window.
const WINDOW_TURNS: &[bool] = &[true, true, false, true, false];
const WINDOW_TURNS_WITH_DEFECTS: &[bool] = &[false, true, false];
/// A kind of fault with fewer trials is in the first episode of the next broad chain.
const TRIALS_MIN: u64 = 5;
/// Chance that a chain may have a strong kind of fault. Without some, the others reach further.
const STRONG_SHARE: f64 = 0.6;
/// The kinds that are drawn so many times as often as others.
const USUAL_KINDS: [&str; 3] = ["partition", "pause", "kill"];
const USUAL_WEIGHT: usize = 3;
/// Number of kinds in a chain whose turn it is, and their weight.
const DUE_KINDS: usize = 3;
const DUE_WEIGHT: usize = 2;
/// The first chains are short. In a long one several shallow defects would show at once.
const SHORT_CHAINS: u64 = 4;
/// One of so many chains has a long outage, beginning with the third.
const OUTAGE_EVERY: u64 = 10;
const FIRST_OUTAGE: u64 = 2;
/// Their lengths in seconds, which take turns. They outlast timeouts of 5, 10, 15, 30 and 60 s.
const OUTAGES: [u64; 6] = [18, 13, 35, 18, 13, 65];

/// The inputs for drawing a run.
pub(super) struct Draw<'a> {
    pub(super) plan: &'a Plan,
    pub(super) corpus: &'a Corpus,
    pub(super) world: World,
    /// An earlier run whose options, workloads and kinds of fault it takes.
    pub(super) parent: Option<&'a Trial>,
    /// Whether the system has known defects.
    pub(super) expects_violation: bool,
}

impl<'a> Draw<'a> {
    pub(super) fn run(&self, rng: &mut ChaCha8Rng) -> Started {
        let Draw { plan, corpus, world, parent, expects_violation } = *self;
        let space = &plan.space;
        let mut usable = space.faults(world);
        usable.retain(|kind| corpus.coverage.is_usable(kind));
        let due = corpus.kinds_in_turn(&usable, rng);
        let is_chain = plan.has(Technique::Episodes)
            && space.slow_start.is_none()
            && (world == World::Sealed || rng.random_bool(REAL_CHAIN_SHARE));
        let purpose = is_chain.then(|| self.purpose(rng));
        let mut trial = parent.cloned().unwrap_or_else(|| self.trial(purpose, &usable, &due, rng));
        trial.fit(space);
        let Some(purpose) = purpose else { return Started { trial, ..Started::default() } };

        let untried = due
            .first()
            .copied()
            .filter(|kind| corpus.trials_with(kind) < TRIALS_MIN && parent.is_none());
        let palette = match parent {
            Some(parent) => due.into_iter().filter(|kind| parent.kinds().contains(kind)).collect(),
            None => palette(&due, rng),
        };
        let outline = Outline {
            space,
            purpose,
            palette,
            untried,
            usable: &usable,
            sites: self.sites(),
            is_short: expects_violation || corpus.chains < SHORT_CHAINS,
        };
        let chain = chain::draw(&mut trial, &outline, rng);
        Started { trial, chain, ..Started::default() }
    }

    fn sites(&self) -> Option<&'a Sites> {
        let has_windows = self.world == World::Sealed && self.plan.has(Technique::Windows);
        has_windows.then_some(&self.corpus.sites)
    }

    fn purpose(&self, rng: &mut ChaCha8Rng) -> Purpose<'a> {
        let corpus = self.corpus;
        if corpus.chains >= FIRST_OUTAGE + corpus.outages * OUTAGE_EVERY {
            let seconds = OUTAGES[corpus.outages as usize % OUTAGES.len()];
            return Purpose::Outage(Duration::from_secs(seconds));
        }
        let turns = if self.expects_violation { WINDOW_TURNS_WITH_DEFECTS } else { WINDOW_TURNS };
        match self.sites().filter(|_| self.parent.is_none()) {
            Some(_) if !corpus.survey.is_complete => Purpose::Survey(corpus.survey.episodes),
            Some(sites) if turns[corpus.chains as usize % turns.len()] => {
                sites.draw(&Window::ALL, |_, _| true, rng).map_or(Purpose::Broad, Purpose::Windows)
            }
            _ => Purpose::Broad,
        }
    }

    /// Its workloads and options, with faults in intervals.
    fn trial(
        &self,
        purpose: Option<Purpose<'_>>,
        faults: &[&'static str],
        due: &[&'static str],
        rng: &mut ChaCha8Rng,
    ) -> Trial {
        let Draw { plan, corpus, world, .. } = *self;
        let space = &plan.space;
        let workloads = corpus.workloads_in_turn(&space.workloads, rng);
        let workload = match plan.has(Technique::Workloads) {
            true => load::workloads(space, purpose.unwrap_or(Purpose::Broad), &workloads),
            false => workloads[0].to_owned(),
        };
        let is_early = !space.workloads.iter().all(|workload| corpus.has_tried(workload));
        let course = if is_early || purpose.is_some() { Course::Short } else { Course::draw(rng) };
        let mut trial =
            Trial::draw(rng, &Ranges { space, world, workload: &workload, faults, due, course });
        let options = match purpose {
            Some(Purpose::Survey(_)) => Some(space.first_options()),
            Some(Purpose::Windows(first)) => Some(first.cause.options.clone()),
            Some(Purpose::Outage(_)) => Some(BTreeMap::new()),
            _ => None,
        };
        if let Some(options) = options {
            trial = space.with_options(&trial, &options).unwrap_or(trial);
            trial = space.with_fewest_nodes(trial);
        }
        load::set_rate(&mut trial, space, purpose, rng);
        if plan.has(Technique::Workloads) && !matches!(purpose, Some(Purpose::Survey(_))) {
            load::vary(&mut trial, space, purpose.is_some(), rng);
        }
        trial
    }
}

/// The kinds of fault of one chain, each as often as its weight. `due` has all kinds in the order of
/// their turns.
fn palette(due: &[&'static str], rng: &mut ChaCha8Rng) -> Vec<&'static str> {
    let mut kinds = Vec::new();
    for (position, &kind) in due.iter().enumerate() {
        let weight = match kind {
            _ if position < DUE_KINDS => DUE_WEIGHT,
            _ if !STRONG.contains(&kind) || !rng.random_bool(STRONG_SHARE) => 0,
            _ if USUAL_KINDS.contains(&kind) => USUAL_WEIGHT,
            _ => 1,
        };
        kinds.extend(std::iter::repeat_n(kind, weight));
    }
    if kinds.is_empty() {
        kinds.extend(due.first());
    }
    kinds
}
