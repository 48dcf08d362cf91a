//! Draws one run of a search: its workloads, options and faults. Pure.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::chain::{self, Outline};
use super::corpus::{Corpus, WORKLOADS_MAX};
use super::plan::{Plan, Technique};
use super::sites::Site;
use super::space::Space;
use super::strategy::Started;
use super::trial::{Course, Ranges, STRONG, Trial};
use crate::run::{World, combined};

/// Share of the real runs that are chains. The others have their faults in intervals.
const REAL_CHAIN_SHARE: f64 = 0.5;
/// Share of the chains that take their options from a site, and begin with it.
const FROM_SITE_SHARE: f64 = 0.6;
/// Share of the chains with partitions, which let the other faults meet a change of the leader.
const PARTITION_SHARE: f64 = 0.6;
/// Numbers of strong kinds of fault in a chain, and of those whose turn it is.
const STRONG_KINDS: [usize; 2] = [1, 2];
const DUE_KINDS: [usize; 2] = [1, 2];
/// One of so many chains has a long outage, beginning with the third.
const OUTAGE_EVERY: u64 = 6;
const FIRST_OUTAGE: u64 = 2;
/// Their lengths in seconds, which take turns. They outlast timeouts of 5, 10, 15, 30 and 60 s.
const OUTAGES: [u64; 8] = [13, 18, 13, 35, 13, 7, 18, 65];
/// Time that a cluster gets after an episode, before the next one is due.
const PAUSE: Duration = Duration::from_millis(1_600);
/// Share of the runs whose load is drawn too.
const VARIED_LOAD_SHARE: f64 = 0.6;
/// Numbers of workloads in a run, once each has had one. Fewer get more operations each.
const WORKLOAD_COUNTS: [usize; 4] = [2, 3, WORKLOADS_MAX, WORKLOADS_MAX];
/// Several workloads together get so many times the rate of one.
const SHARED_RATE_FACTOR: f64 = 1.4;

/// The inputs for drawing a run.
pub(super) struct Draw<'a> {
    pub(super) plan: &'a Plan,
    pub(super) corpus: &'a Corpus,
    pub(super) world: World,
    /// An earlier run whose options, workloads and kinds of fault it takes.
    pub(super) parent: Option<&'a Trial>,
}

impl Draw<'_> {
    pub(super) fn run(&self, rng: &mut ChaCha8Rng) -> Started {
        let Draw { plan, corpus, world, parent } = *self;
        let space = &plan.space;
        let mut usable = space.faults(world);
        usable.retain(|kind| corpus.coverage.is_usable(kind));
        let is_short = !space.workloads.iter().all(|workload| corpus.has_tried(workload));
        let is_chain = plan.has(Technique::Episodes)
            && space.slow_start.is_none()
            && (world == World::Sealed || rng.random_bool(REAL_CHAIN_SHARE));
        let sites = Some(&corpus.sites)
            .filter(|_| is_chain && world == World::Sealed && plan.has(Technique::Windows));
        let first = sites
            .filter(|_| !is_short && parent.is_none() && rng.random_bool(FROM_SITE_SHARE))
            .and_then(|sites| sites.draw(|_| true, rng));

        let site = first.map(|first| first.site);
        let workload = self.workloads(site, is_short, rng);
        let due = corpus.kinds_in_turn(&usable, rng);
        let course = if is_short || is_chain { Course::Short } else { Course::draw(rng) };
        let ranges =
            Ranges { space, world, workload: &workload, faults: &usable, due: &due, course };
        let mut trial = parent.cloned().unwrap_or_else(|| Trial::draw(rng, &ranges));

        if let Some(site) = site {
            trial = space.with_options(&trial, site.needed_options()).unwrap_or(trial);
        }
        if parent.is_none() && plan.has(Technique::Workloads) {
            draw_load(&mut trial, space, rng);
        }
        trial.fit(space);
        if !is_chain {
            return Started { trial, ..Started::default() };
        }

        let palette = match parent {
            Some(parent) => due.into_iter().filter(|kind| parent.kinds().contains(kind)).collect(),
            None => palette(&due, rng),
        };
        let outage = (corpus.chains >= FIRST_OUTAGE + corpus.outages * OUTAGE_EVERY)
            .then(|| Duration::from_secs(OUTAGES[corpus.outages as usize % OUTAGES.len()]));

        let outline = Outline {
            space,
            palette,
            usable: &usable,
            sites,
            first: first.filter(|first| first.site.fits(&trial)),
            pause: PAUSE,
            outage,
            is_short,
        };
        let attempts = chain::draw(&mut trial, &outline, rng);
        Started { trial, attempts, has_outage: outage.is_some(), ..Started::default() }
    }

    /// The workloads that a site needs, and those whose turn it is, as far as they go together.
    fn workloads(&self, site: Option<&Site>, is_short: bool, rng: &mut ChaCha8Rng) -> String {
        let space = &self.plan.space;
        let needed = site.into_iter().flat_map(Site::needed_workloads).map(String::as_str);
        let needed: Vec<&str> = needed.filter(|name| space.workloads.contains(name)).collect();
        let most = match self.plan.has(Technique::Workloads) {
            true if is_short => WORKLOADS_MAX,
            true => *WORKLOAD_COUNTS.choose(rng).unwrap_or(&1),
            false => 1,
        };
        let most = most.max(needed.len());
        let mut chosen: Vec<&str> = Vec::new();
        for name in needed.into_iter().chain(self.corpus.workloads_in_turn(&space.workloads, rng)) {
            if chosen.len() < most && !chosen.contains(&name) {
                chosen.push(name);
                if chosen.len() > 1 && !combined::can_combine(&space.description, &chosen) {
                    chosen.pop();
                }
            }
        }
        chosen.join("+")
    }
}

/// Divides the load of a trial between its workloads, which would each get all of it, and may vary it.
fn draw_load(trial: &mut Trial, space: &Space, rng: &mut ChaCha8Rng) {
    let spec = &mut trial.spec;
    if !space.names("vary-load") {
        spec.vary_load = rng.random_bool(VARIED_LOAD_SHARE);
    }
    let workloads = combined::parts(&spec.workload).count() as f64;
    if workloads > 1.0 {
        let factor = if space.names("rate") { 1.0 } else { SHARED_RATE_FACTOR };
        spec.rate = (spec.rate * factor / workloads).ceil();
    }
}

/// The few kinds of fault of one chain, so that each occurs often and together with the others.
/// `due` has all kinds in the order of their turns.
fn palette(due: &[&'static str], rng: &mut ChaCha8Rng) -> Vec<&'static str> {
    let mut strong: Vec<_> = due.iter().copied().filter(|kind| STRONG.contains(kind)).collect();
    strong.shuffle(rng);
    let mut kinds: Vec<&str> = Vec::new();
    kinds.extend(due.iter().find(|kind| **kind == "partition" && rng.random_bool(PARTITION_SHARE)));
    for (candidates, counts) in [(&strong[..], STRONG_KINDS), (due, DUE_KINDS)] {
        let others = candidates.iter().filter(|kind| !kinds.contains(kind));
        let others: Vec<&str> = others.take(*counts.choose(rng).unwrap_or(&1)).copied().collect();
        kinds.extend(others);
    }
    kinds
}
