//! The choices for one run, and the ranges from which they are drawn.

mod stored;

use std::collections::BTreeSet;
use std::time::Duration;

use nemesis::fault::fault_kind;
use nemesis::plan::{MARGIN, Program};
use platform::disk::DiskModel;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use systems::ReadMode;

use super::space::Space;
use crate::run::spec::{Ending, FinalReads};
use crate::run::{RunSpec, World, combined};

use crate::run::read_only;
use crate::scenario::Step;

/// The options that are drawn for every system. Those of a description take precedence.
const ALWAYS_DRAWN: [&str; 7] =
    ["fault-order", "faults-at-once", "keys", "rate", "interval", "time-limit", "world"];
/// Those that mean nothing to a run with steps.
const OF_INTERVALS: [&str; 3] = ["fault-order", "faults-at-once", "interval"];
const ORDERS: [Program; 2] = [Program::Mix, Program::Swarm];
const FAULTS_AT_ONCE: [u8; 2] = [2, 3];
const KEYS: [u16; 3] = [1, 3, 3];
/// The runs of a slow system get their length once for each such part of its start, 2 to 4 times.
const STRETCH_UNIT: Duration = Duration::from_secs(10);
/// A slow system may need so many times as long to recover as to start.
const RECOVERY_STARTS: u32 = 3;
/// Intervals between faults, each with a time limit. The first 3 s and the last 2 s of a run have no
/// faults, so only the first runs of a search take the shortest.
const REAL_PACES: [Pace; 5] = [pace(2, 11), pace(2, 17), pace(2, 17), pace(3, 20), pace(7, 30)];
/// The same for sealed runs.
const SEALED_PACES: [Pace; 7] =
    [pace(2, 9), pace(2, 9), pace(2, 11), pace(4, 9), pace(4, 12), pace(4, 12), pace(8, 12)];
/// The shortest interval between faults.
pub(super) const INTERVAL_MIN: Duration = REAL_PACES[0].interval;
/// Options with which all faults of a run are in force together, for some seconds.
const TOGETHER: Preset =
    |spec| pace(9, 14).applied_to(spec.fault_order(Program::Mix).faults_at_once(3));
/// Options with which every interval has a fault, which often hits the leader.
const SWEEP: Preset = |spec| spec.fault_order(Program::Mix).nodes(3);
/// The kinds with staged variants: three turns for those of `corrupt-file`, and one on five nodes for
/// that of `membership`.
const STAGED: [Staged; 2] = [
    Staged {
        kind: "corrupt-file",
        preset: |spec| pace(9, 28).applied_to(spec.fault_order(Program::Single)),
    },
    Staged {
        kind: "membership",
        preset: |spec| pace(9, 14).applied_to(spec.fault_order(Program::Single).nodes(5)),
    },
];
/// Share of the runs that have staged variants only.
const STAGED_SHARE: f64 = 0.08;
/// An operation costs several times as much in a sealed world, so most high rates are left to the
/// real one.
const SEALED_RATES: [f64; 7] = [20.0, 20.0, 30.0, 30.0, 40.0, 80.0, 200.0];
const REAL_RATES: [f64; 3] = [150.0, 300.0, 500.0];
/// Every run has one of these faults, if the system has them. Most others only slow a cluster down.
pub(super) const STRONG: &[&str] = &[
    "partition",
    "kill",
    "pause",
    "restart",
    "power-loss",
    "transfer",
    "membership",
    "wipe",
    "snapshot",
    "command",
];
/// Ways to bring hidden damage to light. One of each list is drawn.
const EXPOSURES: [&[Exposure]; 4] = [
    &[
        NO_EXPOSURE,
        NO_EXPOSURE,
        Exposure { preset: |spec| spec.ending(Ending::Restart), needs: Some("kill") },
        Exposure { preset: |spec| spec.ending(Ending::PowerLoss), needs: Some("power-loss") },
    ],
    &[
        // These reads can take more operations than the rest of the run.
        NO_EXPOSURE,
        NO_EXPOSURE,
        NO_EXPOSURE,
        NO_EXPOSURE,
        NO_EXPOSURE,
        NO_EXPOSURE,
        NO_EXPOSURE,
        Exposure {
            preset: |spec| spec.final_reads(FinalReads::EachLeader),
            needs: Some("transfer"),
        },
    ],
    &[
        Exposure { preset: |spec| spec.compare_every(Duration::from_millis(500)), needs: None },
        Exposure { preset: |spec| spec.compare_every(Duration::from_secs(2)), needs: None },
    ],
    &[
        NO_EXPOSURE,
        NO_EXPOSURE,
        NO_EXPOSURE,
        Exposure { preset: |spec| spec.read_only_nodes(1), needs: None },
    ],
];
const NO_EXPOSURE: Exposure = Exposure { preset: UNCHANGED, needs: None };
const UNCHANGED: Preset = |spec| spec;
/// Share of the other runs whose faults are in force together.
const TOGETHER_SHARE: f64 = 0.15;
/// Share of the runs with a second strong fault.
const SECOND_SHARE: f64 = 0.5;
/// Most kinds of fault in a run. With few kinds each occurs often, and together with the others.
const KINDS_MAX: usize = 4;
const NO_FAULTS: &str = "none";

/// Sets some options of a run.
pub(super) type Preset = fn(RunSpec) -> RunSpec;

#[derive(Clone, Copy)]
struct Pace {
    interval: Duration,
    time_limit: Duration,
}

const fn pace(interval_seconds: u64, limit_seconds: u64) -> Pace {
    Pace {
        interval: Duration::from_secs(interval_seconds),
        time_limit: Duration::from_secs(limit_seconds),
    }
}

impl Pace {
    fn applied_to(self, spec: RunSpec) -> RunSpec {
        spec.time_limit(self.time_limit, self.interval)
    }
}

#[derive(Clone, Copy)]
struct Staged {
    kind: &'static str,
    /// The options that give its variants their time.
    preset: Preset,
}

struct Exposure {
    preset: Preset,
    /// The fault that the system must have for it.
    needs: Option<&'static str>,
}

/// The choices for one run.
#[derive(Debug, Clone)]
pub(super) struct Trial {
    /// The run without its system and its seed.
    pub(super) spec: RunSpec,
    /// The options that count as choices also if they have their default values.
    drawn: BTreeSet<String>,
}

impl Default for Trial {
    fn default() -> Trial {
        Trial::new(RunSpec::default().faults(NO_FAULTS))
    }
}

impl PartialEq for Trial {
    fn eq(&self, other: &Trial) -> bool {
        self.spec == other.spec
    }
}

/// The ranges from which a trial is drawn.
pub(super) struct Ranges<'a> {
    pub(super) space: &'a Space,
    pub(super) world: World,
    pub(super) workload: &'a str,
    pub(super) faults: &'a [&'static str],
    /// The kinds in the order of their turns, for wherever any kind may be drawn.
    pub(super) due: &'a [&'static str],
    pub(super) course: Course,
}

/// The way in which the faults of a run follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Course {
    /// In intervals, in one of the shortest runs.
    Short,
    /// In intervals of any length.
    Intervals,
    /// All at the same time.
    Together,
    /// In short intervals, with all faults of the ranges.
    Sweep,
    /// One kind in long intervals, in its staged variants.
    Staged,
}

impl Course {
    pub(super) fn draw(rng: &mut ChaCha8Rng) -> Course {
        if rng.random_bool(STAGED_SHARE) {
            Course::Staged
        } else if rng.random_bool(TOGETHER_SHARE) {
            Course::Together
        } else {
            Course::Intervals
        }
    }
}

impl Ranges<'_> {
    fn draw_faults(&self, rng: &mut ChaCha8Rng) -> Vec<String> {
        let most = match self.course {
            Course::Short | Course::Intervals => KINDS_MAX,
            Course::Together => 3,
            Course::Sweep => return self.faults.iter().map(|&kind| kind.to_owned()).collect(),
            Course::Staged => match self.one_of(&STAGED.map(|staged| staged.kind), &[], rng) {
                Some(kind) => return vec![kind],
                None => KINDS_MAX,
            },
        };
        let mut faults: Vec<String> = self.one_of(STRONG, &[], rng).into_iter().collect();
        if rng.random_bool(SECOND_SHARE) {
            faults.extend(self.one_of(STRONG, &faults, rng));
        }
        for _ in faults.len()..rng.random_range(2..=most) {
            let due = self.due.iter().find(|due| faults.iter().all(|kind| kind != *due));
            let due = due.map(|&kind| kind.to_owned());
            faults.extend(due.or_else(|| self.one_of(self.faults, &faults, rng)));
        }
        faults
    }

    /// Draws the options that every system has.
    fn draw_load(&self, spec: RunSpec, rng: &mut ChaCha8Rng) -> RunSpec {
        let is_sealed = self.world == World::Sealed;
        let rates: &[f64] = if is_sealed { &SEALED_RATES } else { &REAL_RATES };
        let paces: &[Pace] = if is_sealed { &SEALED_PACES } else { &REAL_PACES };
        let spec = spec
            .fault_order(pick(&ORDERS, rng))
            .faults_at_once(pick(&FAULTS_AT_ONCE, rng))
            .keys(pick(&KEYS, rng))
            .rate(pick(rates, rng));
        let pace = match self.course {
            Course::Short => paces[0],
            Course::Sweep => paces[1],
            _ => paces[rng.random_range(1..paces.len())],
        };
        pace.applied_to(spec)
    }

    /// One of these kinds that is in the ranges and not yet taken.
    fn one_of(&self, kinds: &[&str], taken: &[String], rng: &mut ChaCha8Rng) -> Option<String> {
        let is_free =
            |kind: &&&str| self.faults.contains(kind) && !taken.iter().any(|other| other == *kind);
        kinds.iter().filter(is_free).choose(rng).map(|&kind| kind.to_owned())
    }
}

impl Trial {
    /// A trial whose choices are the options that differ from their defaults.
    pub(super) fn new(spec: RunSpec) -> Trial {
        Trial { spec, drawn: BTreeSet::new() }
    }

    pub(super) fn draw(rng: &mut ChaCha8Rng, ranges: &Ranges<'_>) -> Trial {
        let space = ranges.space;
        let drawn =
            ALWAYS_DRAWN.into_iter().chain(space.described_options()).map(str::to_owned).collect();
        let mut trial =
            Trial { spec: RunSpec::default().workload(ranges.workload).world(ranges.world), drawn };
        trial.set_faults(&ranges.draw_faults(rng));
        let preset = match ranges.course {
            Course::Short | Course::Intervals => UNCHANGED,
            Course::Together => TOGETHER,
            Course::Sweep => SWEEP,
            Course::Staged => trial.staged_preset().unwrap_or(UNCHANGED),
        };
        // Only the description decides on the number of nodes.
        let nodes = trial.spec.nodes;
        let mut spec = preset(ranges.draw_load(trial.spec, rng)).nodes(nodes);
        if let Some(start) = space.slow_start {
            spec = stretched(spec, start, space);
        }
        let local_reads = &space.description.hunt().local_reads;
        if combined::parts(ranges.workload).any(|part| local_reads.iter().any(|name| name == part))
        {
            spec.read_mode = ReadMode::Local;
        }
        let kinds = space.faults(ranges.world);
        for exposures in EXPOSURES {
            let possible = exposures
                .iter()
                .filter(|exposure| exposure.needs.is_none_or(|kind| kinds.contains(&kind)));
            spec = possible.choose(rng).map_or(UNCHANGED, |exposure| exposure.preset)(spec);
        }
        if ranges.world == World::Sealed && kinds.contains(&"power-loss") {
            // With disks that can fail, a triggered fault can take the power.
            spec.disk_model = Some(DiskModel::Ext4);
        }
        Trial {
            spec: with_time_for_a_fault(space.draw(rng, &spec, preset), space),
            drawn: trial.drawn,
        }
    }

    /// Its kinds of fault, without those of its steps.
    pub(super) fn faults(&self) -> Vec<&str> {
        self.spec.faults.split(',').filter(|kind| *kind != NO_FAULTS).collect()
    }

    /// Its kinds of fault, with those of its steps.
    pub(super) fn kinds(&self) -> BTreeSet<&str> {
        let of_steps = self.spec.steps.iter().map(|step| step.fault.as_str());
        of_steps.chain(self.faults()).collect()
    }

    /// Replaces its drawn faults by episodes with these steps.
    pub(super) fn set_episodes(&mut self, steps: Vec<Step>) {
        self.set_faults(&[]);
        self.spec.episodes = !steps.is_empty();
        self.spec.steps = steps;
        let usual = RunSpec::default();
        for name in OF_INTERVALS {
            self.drawn.remove(name);
            let value = usual.text(name).unwrap_or_default();
            self.spec.set_from_text(name, &value).expect("an option takes its default");
        }
    }

    pub(super) fn set_faults(&mut self, kinds: &[String]) {
        self.spec.faults = if kinds.is_empty() { NO_FAULTS.to_owned() } else { kinds.join(",") };
    }

    /// Changes its kinds of fault.
    pub(super) fn change_faults(&mut self, change: impl FnOnce(&mut Vec<String>)) {
        let mut kinds: Vec<String> = self.faults().into_iter().map(str::to_owned).collect();
        change(&mut kinds);
        self.set_faults(&kinds);
    }

    /// Removes the choices that do not fit to its workload and its number of nodes.
    pub(super) fn fit(&mut self, space: &Space) {
        let nodes = space.nodes(&self.spec);
        self.change_faults(|kinds| {
            kinds.retain(|name| fault_kind(name).is_ok_and(|kind| kind.nodes_min <= nodes))
        });
        let description = &space.description;
        let offered = description.offered_workloads();
        let has_readers = |part: &str| {
            let workload = offered.iter().find(|workload| workload.name == part);
            workload.is_some_and(|workload| read_only::refusal(description, workload).is_none())
        };
        let serves_one = description.served_nodes(nodes) == 1;
        if serves_one || !combined::parts(&self.spec.workload).all(has_readers) {
            self.spec.read_only_nodes = 0;
        }
        if serves_one {
            self.spec.final_reads = FinalReads::Once;
        }
    }

    /// The options for the staged variants of its fault, if it has only one kind, with such variants.
    fn staged_preset(&self) -> Option<Preset> {
        STAGED.iter().find(|staged| self.spec.faults == staged.kind).map(|staged| staged.preset)
    }

    /// Whether it was drawn for staged variants.
    pub(super) fn is_staged(&self) -> bool {
        self.staged_preset().is_some_and(|preset| preset(self.spec.clone()) == self.spec)
    }

    /// The chosen options with their values, without workload, faults and steps.
    fn chosen_options(&self) -> impl Iterator<Item = (&str, String)> {
        let mut names: BTreeSet<&str> = self.drawn.iter().map(String::as_str).collect();
        names.extend(self.spec.changed_options());
        names.retain(|name| !["workload", "faults", "step"].contains(name));
        names.into_iter().filter_map(|name| Some((name, self.spec.text(name)?)))
    }

    pub(super) fn is_in(&self, world: World) -> bool {
        self.spec.world == world
    }

    /// This trial in a sealed world, with those of its faults that exist there.
    pub(super) fn in_sealed_world(&self, space: &Space, rng: &mut ChaCha8Rng) -> Trial {
        let faults = space.faults(World::Sealed);
        let mut trial = self.clone();
        trial.change_faults(|kinds| kinds.retain(|kind| faults.contains(&kind.as_str())));
        trial.spec.steps.retain(|step| faults.contains(&step.fault.as_str()));
        trial.spec.episodes &= !trial.spec.steps.is_empty();
        let rate = if space.names("rate") { self.spec.rate } else { pick(&SEALED_RATES, rng) };
        Trial { spec: trial.spec.world(World::Sealed).rate(rate), ..trial }
    }
}

/// Gives nodes that start slowly the time to return between faults, and after the last one.
fn stretched(mut spec: RunSpec, start: Duration, space: &Space) -> RunSpec {
    spec.recovery_limit = whole_seconds(start * RECOVERY_STARTS);
    if !space.names("time-limit") {
        let factor = (start.div_duration_f64(STRETCH_UNIT) as u32).clamp(2, 4);
        spec.interval *= factor;
        spec.time_limit *= factor;
    }
    spec
}

/// Adapts the interval or the time limit to the other one, if that was given and leaves no time for
/// a fault.
fn with_time_for_a_fault(spec: RunSpec, space: &Space) -> RunSpec {
    let interval = spec.interval;
    if spec.time_limit >= interval + MARGIN {
        spec
    } else if space.names("interval") {
        spec.duration(whole_seconds(interval * 2 + MARGIN))
    } else {
        spec.interval(INTERVAL_MIN)
    }
}

fn pick<T: Copy>(values: &[T], rng: &mut ChaCha8Rng) -> T {
    *values.choose(rng).expect("no list of values is empty")
}

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs())
}
