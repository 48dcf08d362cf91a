//! Draws the workloads of a run, and their load. Pure.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use workloads::workload::{Interface, REVISIONS};

use super::chain::Purpose;
use super::space::Space;
use super::trial::Trial;
use crate::run::{World, combined};

/// Most workloads of a run, and of one that is there for its windows.
const WORKLOADS_MAX: usize = 5;
const LEAN_WORKLOADS: usize = 2;
/// A system with few features still gets so many workloads in a run.
const WORKLOADS_MIN: usize = 3;
/// Operations in a second of a sealed chain, over all its workloads.
const BROAD_RATES: [f64; 3] = [45.0, 60.0, 90.0];
const LEAN_RATE: f64 = 36.0;
/// Only under a steady, high load does a watch fall behind.
const REVISIONS_RATE: f64 = 200.0;

/// In other runs several workloads together get so many times the rate of one.
const SHARED_RATE_FACTOR: f64 = 1.4;
/// Share of the runs with `--vary-load`.
const VARIED_SHARE: f64 = 0.4;

/// The turns that a run counts as for a dear workload, and for one that is wanted more often.
const DEAR_TURNS: f64 = 4.0;
const FREQUENT_TURNS: f64 = 0.35;

/// A part of a system with code of its own. Workloads of one feature mostly find the same defects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Feature {
    Registers,
    /// These show every write that is lost or repeated.
    Collections,
    Transactions,
    Leases,
    Watches,
    /// That of a workload which is not built in.
    Own(&'static str),
}

fn feature(space: &Space, name: &'static str) -> Feature {
    use Interface::*;
    let offered = space.description.offered_workloads();
    let built_in = offered.iter().find(|workload| workload.name == name && workload.is_built_in());
    match built_in.map(|workload| workload.interface) {
        Some(Register | SizedRegister | KeyValue) => Feature::Registers,
        Some(MultiRegister | ListAppend | ReadWrite | WriteOnce | Bank) => Feature::Transactions,
        Some(Lease | Lock | LockSet) => Feature::Leases,
        Some(Watch) => Feature::Watches,
        Some(_) => Feature::Collections,
        None => Feature::Own(name),
    }
}

/// The number of turns that a run with this workload counts as. One operation of some takes many
/// requests. Only large values make writes that a disk can tear, and `revisions` covers several
/// features, but shares no run.
pub(super) fn turn_cost(workload: &str) -> f64 {
    use Interface::*;
    match workloads::registry::workload(workload).map(|workload| workload.interface) {
        Some(Lock | LockSet | Sequential) => DEAR_TURNS,
        Some(SizedRegister) => FREQUENT_TURNS,
        _ if workload == REVISIONS.name => FREQUENT_TURNS,
        _ => 1.0,
    }
}

/// The workloads that the purpose needs, and one for each further feature, as far as they go together.
/// `due` has all workloads in the order of their turns.
pub(super) fn workloads(space: &Space, purpose: Purpose<'_>, due: &[&'static str]) -> String {
    let feature = |name: &&'static str| feature(space, name);
    let mut chosen: Vec<&'static str> = Vec::new();
    let add = |chosen: &mut Vec<&'static str>, name: &'static str| {
        if !chosen.contains(&name) {
            chosen.push(name);
            if chosen.len() > 1 && !combined::can_combine(&space.description, chosen) {
                chosen.pop();
            }
        }
    };
    let mut most = WORKLOADS_MAX;
    if let Purpose::Windows(first) = purpose {
        let is_needed =
            |name: &&&str| first.cause.needed_workloads().any(|needed| needed == **name);
        due.iter().filter(is_needed).for_each(|name| add(&mut chosen, name));
    }
    if matches!(purpose, Purpose::Survey(_) | Purpose::Windows(_)) {
        most = LEAN_WORKLOADS;
        // Leases and watches cost time even in a lull.
        let plain = |name: &&&'static str| {
            matches!(feature(name), Feature::Registers | Feature::Transactions)
        };
        let shows_losses =
            due.iter().find(|name| feature(name) == Feature::Collections && turn_cost(name) == 1.0);
        for name in shows_losses.into_iter().chain(due.iter().filter(plain)) {
            if chosen.len() < most {
                add(&mut chosen, name);
            }
        }
    }
    for name in due {
        if chosen.len() < most && chosen.iter().all(|other| feature(other) != feature(name)) {
            add(&mut chosen, name);
        }
    }
    for name in due {
        if chosen.len() < most.min(WORKLOADS_MIN) {
            add(&mut chosen, name);
        }
    }
    chosen.join("+")
}

/// Gives a trial the rate for its purpose, which is none unless it is a chain. Each of its workloads
/// gets the rate of a run, so that is divided between them.
pub(super) fn set_rate(
    trial: &mut Trial,
    space: &Space,
    purpose: Option<Purpose<'_>>,
    rng: &mut ChaCha8Rng,
) {
    let workloads = combined::parts(&trial.spec.workload).count() as f64;
    let whole = match purpose.filter(|_| trial.is_in(World::Sealed)) {
        _ if space.names("rate") => trial.spec.rate,
        Some(_) if trial.spec.workload == REVISIONS.name => REVISIONS_RATE,
        Some(Purpose::Survey(_) | Purpose::Windows(_) | Purpose::Outage(_)) => LEAN_RATE,
        Some(Purpose::Broad) => *BROAD_RATES.choose(rng).unwrap_or(&LEAN_RATE),
        None if workloads > 1.0 => trial.spec.rate * SHARED_RATE_FACTOR,
        None => trial.spec.rate,
    };
    trial.spec.rate = if workloads > 1.0 { (whole / workloads).ceil() } else { whole };
}

/// Draws whether the shares and sizes of its operations vary. The load of a sealed chain
/// follows its faults.
pub(super) fn vary(trial: &mut Trial, space: &Space, is_chain: bool, rng: &mut ChaCha8Rng) {
    if !space.names("vary-load") {
        trial.spec.vary_load = rng.random_bool(VARIED_SHARE);
    }
    if !space.names("bursts") {
        trial.spec.bursts =
            is_chain && trial.is_in(World::Sealed) && trial.spec.workload != REVISIONS.name;
    }
}
