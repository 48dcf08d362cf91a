//! Chooses the workloads of a run, and their operations. Pure.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use runner::failure::Failure;
use runner::run::prepare::fit::without_operations;
use runner::run::{RunSpec, combined};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind};
use workloads::workload::{Interface, Workload};

use super::space::Space;
use super::steering::Steering;
use super::switches::{Chooser, Kind, Offer, Switch, Switches};

/// The feature whose workloads show every write that is lost or repeated.
const COLLECTIONS: &str = "collections";
/// The weight of a workload in which one operation takes about four requests.
const COSTLY_WEIGHT: f64 = 0.25;
/// The weight of the operations of a feature that is suspected of a defect, because defects tend to cluster.
const SUSPECTED_WEIGHT: f64 = 2.0;
/// The fraction of its optional operations that a run enables: few or most. Some bugs need two operations, and others
/// are hidden by an operation.
const OPTIONAL_SHARES: [f64; 2] = [0.35, 0.8];

/// The part of a system that a workload uses. Workloads of one feature mostly send the same requests.
fn feature(workload: &Workload) -> &'static str {
    use Interface::*;
    match workload.interface {
        _ if !workload.is_built_in() => workload.name,
        Register | KeyValue => "registers",
        SizedRegister => "large values",
        MultiRegister | ListAppend | ReadWrite | WriteOnce | Bank => "transactions",
        Lease | Lock | LockSet => "leases",
        Watch => "watches",
        _ => COLLECTIONS,
    }
}

fn weight(workload: &Workload) -> f64 {
    use Interface::*;
    if matches!(workload.interface, Lock | LockSet | Sequential) { COSTLY_WEIGHT } else { 1.0 }
}

fn operation(workload: &Workload, name: &str) -> Switch {
    Kind::Operation.named(format!("{}/{name}", feature(workload)))
}

/// The names of all operations of a workload. A test template has none, and counts as one operation.
pub(super) fn operations(workload: &'static Workload) -> impl Iterator<Item = &'static str> {
    let optional = workload.optional_operations().iter().map(|optional| optional.name);
    workload
        .required
        .iter()
        .copied()
        .chain(optional)
        .chain(workload.required.is_empty().then_some(workload.name))
}

/// The inputs for choosing the workloads of a run.
pub(super) struct Wanted<'a> {
    pub(super) space: &'a Space,
    pub(super) steering: &'a Steering,
    /// The workloads that the run must have.
    pub(super) needed: Vec<&'a str>,
    pub(super) count_max: usize,
}

impl Wanted<'_> {
    /// Gives a run workloads with different features, as far as they are compatible. The second workload is a
    /// collection, unless the first is.
    pub(super) fn choose(
        &self,
        spec: RunSpec,
        chooser: &mut Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) -> RunSpec {
        let mut open = self.space.adapter_file.offered_workloads();
        open.retain(|workload| self.space.workloads.contains(&workload.name));
        prefer(&mut open, |workload| {
            self.count_max == 1 && self.needed.contains(&workload.name)
                || chooser.allows(&Kind::Workload.named(workload.name))
                    && chooser.allows(&Kind::Feature.named(feature(workload)))
        });
        let mut chosen: Vec<&'static Workload> = Vec::new();
        while chosen.len() < self.count_max {
            let mut candidates = open.clone();
            prefer(&mut candidates, |workload| self.needed.contains(&workload.name));
            prefer(&mut candidates, |workload| {
                chosen.len() == 1 && feature(workload) == COLLECTIONS
            });
            let Some(next) = self.pick(&candidates, chooser, rng) else { break };
            chosen.push(next);
            open.retain(|other| {
                let names =
                    Vec::from_iter(chosen.iter().chain([other]).map(|workload| workload.name));
                feature(other) != feature(next)
                    && combined::can_combine(&self.space.adapter_file, &names)
            });
        }
        let names = Vec::from_iter(chosen.iter().map(|workload| workload.name));
        let spec = self.with_operations(spec.workload(&names.join("+")), &chosen, chooser, rng);
        chooser.chosen.extend(switches(self.space, &spec));
        spec
    }

    /// Picks a kind of operation, and then a workload that has it. That way, many similar workloads do not crowd out a
    /// single workload with many kinds of operation.
    fn pick(
        &self,
        workloads: &[&'static Workload],
        chooser: &Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Option<&'static Workload> {
        let mut by_operation: BTreeMap<Switch, Offer<Vec<Offer<&'static Workload>>>> =
            BTreeMap::new();
        for &workload in workloads {
            let is_suspected = self.steering.is_suspected(&Kind::Feature.named(feature(workload)));
            let weight = weight(workload) * if is_suspected { SUSPECTED_WEIGHT } else { 1.0 };
            for switch in operations(workload).map(|name| operation(workload, name)) {
                let offer = by_operation.entry(switch.clone()).or_insert(Offer {
                    value: Vec::new(),
                    switch,
                    weight,
                });
                offer.weight = offer.weight.max(weight);
                offer.value.push(Offer {
                    value: workload,
                    switch: Kind::Workload.named(workload.name),
                    weight,
                });
            }
        }
        // An operation that is left out must not change the workload.
        let chooser = Chooser {
            pairs: chooser.pairs,
            left_out: &Switches::new(),
            chosen: chooser.chosen.clone(),
        };
        let offers = Vec::from_iter(by_operation.into_values());
        let mut workloads = chooser.pick(&offers, rng)?.value.clone();
        prefer(&mut workloads, |offer| chooser.pairs.is_untried(&offer.switch));
        Some(chooser.pick(&workloads, rng)?.value)
    }

    /// Turns each optional operation on or off, and drops the other operations that are left out.
    fn with_operations(
        &self,
        mut spec: RunSpec,
        workloads: &[&'static Workload],
        chooser: &Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) -> RunSpec {
        let share = OPTIONAL_SHARES[rng.random_range(0..OPTIONAL_SHARES.len())];
        let mut with = Vec::new();
        let mut without =
            Vec::from_iter(self.space.without_operations.iter().flat_map(|names| names.split(',')));
        for &workload in workloads {
            for name in workload.optional_operations().iter().map(|optional| optional.name) {
                let is_on = rng.random_bool(share) && chooser.allows(&operation(workload, name));
                if !without.contains(&name) {
                    if is_on { &mut with } else { &mut without }.push(name);
                }
            }
            // The first two prove a recovery, and the meaning of custom operations is not known.
            let spare =
                workload.required.iter().skip(2).filter(|name| {
                    workload.is_built_in() && !Effects::FAMILIAR.is_indispensable(name)
                });
            for name in spare.filter(|name| !chooser.allows(&operation(workload, name))) {
                without.push(name);
                if workloads.iter().any(|other| {
                    without_operations(&self.space.adapter_file, other, Some(&without.join(",")))
                        .is_err()
                }) {
                    without.pop();
                }
            }
        }
        spec.with_operations = (!with.is_empty()).then(|| with.join(","));
        spec.without_operations = (!without.is_empty()).then(|| without.join(","));
        spec
    }
}

/// Keeps only the preferred items, if there are any.
fn prefer<T>(items: &mut Vec<T>, is_preferred: impl Fn(&T) -> bool) {
    if items.iter().any(&is_preferred) {
        items.retain(is_preferred);
    }
}

/// A workload of the search that shows every lost write, if there is one.
pub(super) fn collection(space: &Space) -> Option<&'static str> {
    let mut offered = space.adapter_file.offered_workloads();
    offered.retain(|it| space.workloads.contains(&it.name) && feature(it) == COLLECTIONS);
    prefer(&mut offered, |workload| workload.name == "set");
    Some(offered.first()?.name)
}

pub(super) fn workloads_of(space: &Space, spec: &RunSpec) -> Vec<&'static Workload> {
    let mut workloads = space.adapter_file.offered_workloads();
    workloads.retain(|workload| {
        combined::workload_names(&spec.workload).any(|name| name == workload.name)
    });
    workloads
}

/// The workloads, features and operations of a run.
pub(super) fn switches(space: &Space, spec: &RunSpec) -> Switches {
    let mut switches = Switches::new();
    for workload in workloads_of(space, spec) {
        switches
            .extend([Kind::Workload.named(workload.name), Kind::Feature.named(feature(workload))]);
        let kept = operations(workload)
            .filter(|name| spec.left_out_operations().all(|other| other != *name));
        switches.extend(kept.map(|name| operation(workload, name)));
    }
    switches
}

/// The optional operations in the counterexample of a failure.
pub(super) fn shown_operations(
    space: &Space,
    spec: &RunSpec,
    events: &[Event],
    failure: &Failure,
) -> Switches {
    let shown = failure.check.anomalies.iter().flat_map(|anomaly| &anomaly.operations);
    let shown = shown.filter_map(|shown| events.get(shown.invoke_index as usize));
    let functions = BTreeSet::from_iter(shown.map(|event| event.f.as_str()));
    let mut switches = Switches::new();
    for workload in workloads_of(space, spec) {
        let names = workload.optional_operations().iter().map(|optional| optional.name);
        switches.extend(
            names.filter(|name| functions.contains(name)).map(|name| operation(workload, name)),
        );
    }
    switches
}

/// The operations that never succeeded in a run.
pub(super) fn idle_operations(space: &Space, spec: &RunSpec, events: &[Event]) -> Switches {
    let succeeded = events.iter().filter(|event| event.kind == EventKind::Ok);
    let succeeded = BTreeSet::from_iter(succeeded.map(|event| event.f.as_str()));
    let mut idle = Switches::new();
    for workload in workloads_of(space, spec) {
        let optional = workload
            .optional_operations()
            .iter()
            .filter(|optional| !succeeded.contains(optional.f));
        let required = workload.required.iter().copied().filter(|f| !succeeded.contains(f));
        idle.extend(
            required
                .chain(optional.map(|optional| optional.name))
                .map(|name| operation(workload, name)),
        );
    }
    idle
}
