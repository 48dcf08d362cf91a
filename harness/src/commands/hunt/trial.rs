//! The choices for one run, and the ranges from which they are drawn.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nemesis::fault::fault_kind;
use nemesis::plan::MARGIN;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::space::Space;
use crate::cli::World;
use crate::commands::suite::Case;
use crate::run::read_only;

/// Options that every system has, with their values. Those of a description take precedence.
const OPTIONS: [(&str, &[&str]); 3] =
    [("fault-order", &["mix", "swarm"]), ("faults-at-once", &["2", "3"]), ("keys", &["1", "3"])];
/// The runs of a slow system get their length once for each such part of its start, 2 to 4 times.
const STRETCH_UNIT: Duration = Duration::from_secs(10);
/// A slow system may need so many times as long to recover as to start.
const RECOVERY_STARTS: u32 = 3;
/// Intervals between faults, each with a time limit. The first 3 s and the last 2 s of a run have no
/// faults, so only the first runs of a search take the shortest.
const REAL_PACES: [(&str, &str); 5] =
    [("2s", "11s"), ("2s", "17s"), ("2s", "17s"), ("3s", "20s"), ("7s", "30s")];
/// The same for sealed runs. They are short, because strikes repeat them.
const SEALED_PACES: [(&str, &str); 7] = [
    ("2s", "9s"),
    ("2s", "9s"),
    ("2s", "11s"),
    ("4s", "9s"),
    ("4s", "12s"),
    ("4s", "12s"),
    ("8s", "12s"),
];
/// Options with which all faults of a run are in force together, for some seconds.
const TOGETHER: [(&str, &str); 4] =
    [("fault-order", "mix"), ("faults-at-once", "3"), ("interval", "9s"), ("time-limit", "14s")];
/// Options with which every interval has a fault, which often hits the leader.
const SWEEP: [(&str, &str); 2] = [("fault-order", "mix"), ("nodes", "3")];
/// The kinds with staged variants, and the options that give these room: three turns for the variants
/// of `corrupt-file`, and one on five nodes for that of `membership`.
const STAGED: [(&str, &[(&str, &str)]); 2] = [
    ("corrupt-file", &[("fault-order", "single"), ("interval", "9s"), ("time-limit", "28s")]),
    (
        "membership",
        &[("fault-order", "single"), ("interval", "9s"), ("time-limit", "14s"), ("nodes", "5")],
    ),
];
/// Share of the runs that have staged variants only.
const STAGED_SHARE: f64 = 0.08;
/// An operation costs several times as much in a sealed world, so most high rates are left to the
/// real one.
const SEALED_RATES: [&str; 7] = ["20", "20", "30", "30", "40", "80", "200"];
const REAL_RATES: [&str; 3] = ["150", "300", "500"];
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
/// Ways to bring hidden damage to light, each with the fault that the system must have for it. An
/// empty value stands for none.
const EXPOSURES: [(&str, &[(&str, &str)]); 4] = [
    ("ending", &[("", ""), ("", ""), ("restart", "kill"), ("power-loss", "power-loss")]),
    ("final-reads", &[("", ""), ("each-leader", "transfer")]),
    ("compare-every", &[("500ms", ""), ("2s", "")]),
    ("read-only-nodes", &[("", ""), ("", ""), ("", ""), ("1", "")]),
];
/// Share of the other runs whose faults are in force together.
const TOGETHER_SHARE: f64 = 0.15;
/// Share of the runs with a second strong fault.
const SECOND_SHARE: f64 = 0.5;
/// Most kinds of fault in a run. With few kinds each occurs often, and together with the others.
const KINDS_MAX: usize = 4;

/// The choices for one run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trial {
    pub(super) workload: String,
    pub(super) faults: Vec<String>,
    pub(super) options: BTreeMap<String, String>,
    /// Its faults at events, as `--step` takes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) steps: Vec<String>,
}

/// The ranges from which a trial is drawn.
pub(super) struct Ranges<'a> {
    pub(super) space: &'a Space,
    pub(super) world: World,
    pub(super) workload: &'a str,
    pub(super) faults: &'a [&'static str],
    /// Kinds that take precedence wherever any kind may be drawn.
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
            Course::Staged => match self.one_of(&STAGED.map(|(kind, _)| kind), &[], rng) {
                Some(kind) => return vec![kind],
                None => KINDS_MAX,
            },
        };
        let mut faults = Vec::from_iter(self.one_of(STRONG, &[], rng));
        if rng.random_bool(SECOND_SHARE) {
            faults.extend(self.one_of(STRONG, &faults, rng));
        }
        for _ in faults.len()..rng.random_range(2..=most) {
            let due = self.one_of(self.due, &faults, rng);
            faults.extend(due.or_else(|| self.one_of(self.faults, &faults, rng)));
        }
        faults
    }

    /// One of these kinds that is in the ranges and not yet taken.
    fn one_of(&self, kinds: &[&str], taken: &[String], rng: &mut ChaCha8Rng) -> Option<String> {
        let is_free =
            |kind: &&&str| self.faults.contains(kind) && !taken.iter().any(|it| it == *kind);
        kinds.iter().filter(is_free).choose(rng).map(|&kind| kind.to_owned())
    }
}

impl Trial {
    pub(super) fn draw(rng: &mut ChaCha8Rng, ranges: &Ranges<'_>) -> Trial {
        let faults = ranges.draw_faults(rng);
        let mut trial = Trial { workload: ranges.workload.to_owned(), faults, ..Trial::default() };
        let (rates, paces): (&[&str], &[(&str, &str)]) = match ranges.world {
            World::Sealed => (&SEALED_RATES, &SEALED_PACES),
            World::Real => (&REAL_RATES, &REAL_PACES),
        };
        let options = OPTIONS.into_iter().chain([("rate", rates)]);
        trial.set(options.filter_map(|(name, values)| Some((name, *values.choose(rng)?))));
        let (interval, time_limit) = match ranges.course {
            Course::Short => paces[0],
            Course::Sweep => paces[1],
            _ => paces[rng.random_range(1..paces.len())],
        };
        let world = ranges.world.to_string();
        trial.set([("interval", interval), ("time-limit", time_limit), ("world", &world)]);
        let fixed = match ranges.course {
            Course::Short | Course::Intervals => &[][..],
            Course::Together => &TOGETHER,
            Course::Sweep => &SWEEP,
            Course::Staged => trial.staged_options().unwrap_or_default(),
        };
        let space = ranges.space;
        trial.replace(fixed);
        if let Some(start) = space.slow_start {
            trial.stretch(start, space);
        }
        if space.description.hunt().local_reads.iter().any(|name| name == ranges.workload) {
            trial.set([("read-mode", "local")]);
        }
        let kinds = space.faults(ranges.world);
        for (name, values) in EXPOSURES {
            let possible =
                values.iter().filter(|(_, fault)| fault.is_empty() || kinds.contains(fault));
            trial.set(
                possible
                    .choose(rng)
                    .filter(|(value, _)| !value.is_empty())
                    .map(|(value, _)| (name, *value)),
            );
        }
        if ranges.world == World::Sealed && kinds.contains(&"power-loss") {
            // With disks that can fail, a strike can take the power.
            trial.set([("disk-model", "ext4")]);
        }
        trial.options.extend(space.draw(rng, fixed));
        trial.make_room(space);
        trial
    }

    /// Removes the choices that do not fit to its workload and its number of nodes.
    pub(super) fn fit(&mut self, space: &Space) {
        let nodes = space.nodes(&self.options);
        self.faults.retain(|name| fault_kind(name).is_ok_and(|kind| kind.nodes_min <= nodes));
        let description = &space.description;
        let workload = description
            .offered_workloads()
            .into_iter()
            .find(|workload| workload.name == self.workload);
        if nodes == 1
            || workload.is_none_or(|workload| read_only::refusal(description, workload).is_some())
        {
            self.options.remove("read-only-nodes");
        }
        if nodes == 1 {
            self.options.remove("final-reads");
        }
    }

    /// Gives nodes that start slowly the time to return between faults, and after the last one.
    fn stretch(&mut self, start: Duration, space: &Space) {
        self.set_time("recovery-limit", start * RECOVERY_STARTS);
        if space.names("time-limit") {
            return;
        }
        let factor = (start.div_duration_f64(STRETCH_UNIT) as u32).clamp(2, 4);
        for name in ["interval", "time-limit"] {
            self.set_time(name, self.time(name) * factor);
        }
    }

    /// Adapts the interval or the time limit to the other one, if that was given and leaves no room
    /// for a fault.
    fn make_room(&mut self, space: &Space) {
        let interval = self.time("interval");
        if self.time("time-limit") >= interval + MARGIN {
            return;
        }
        if space.names("interval") {
            self.set_time("time-limit", interval * 2 + MARGIN);
        } else {
            self.set([("interval", REAL_PACES[0].0)]);
        }
    }

    pub(super) fn time(&self, option: &str) -> Duration {
        let text = self.options.get(option).map_or("", String::as_str);
        humantime::parse_duration(text).unwrap_or_default()
    }

    fn set_time(&mut self, option: &str, time: Duration) {
        self.options.insert(option.to_owned(), format!("{}s", time.as_secs()));
    }

    /// The options for the staged variants of this trial's fault, if it has only one kind, with such
    /// variants.
    fn staged_options(&self) -> Option<&'static [(&'static str, &'static str)]> {
        STAGED.into_iter().find(|(kind, _)| self.faults == [*kind]).map(|(_, options)| options)
    }

    /// Whether this trial was drawn for staged variants.
    pub(super) fn is_staged(&self) -> bool {
        let has =
            |&(name, value): &(&str, &str)| self.options.get(name).is_some_and(|own| own == value);
        self.staged_options().is_some_and(|options| options.iter().all(has))
    }

    /// Sets those of the options that were drawn; the description decides on the others.
    fn replace(&mut self, options: &[(&str, &str)]) {
        for &(name, value) in options {
            self.options.entry(name.to_owned()).and_modify(|it| *it = value.to_owned());
        }
    }

    fn set<'a>(&mut self, options: impl IntoIterator<Item = (&'a str, &'a str)>) {
        self.options.extend(options.into_iter().map(|(name, it)| (name.to_owned(), it.to_owned())));
    }

    /// Each choice as an argument, such as `--faults=kill`.
    pub(super) fn choices(&self) -> BTreeSet<String> {
        let options = self.options.iter().flat_map(|(name, value)| {
            let parts = if name == "settings" { usize::MAX } else { 1 };
            value.splitn(parts, ',').map(|part| (name.as_str(), part))
        });
        let faults = self.faults.iter().map(|kind| ("faults", kind.as_str()));
        let all = options.chain(faults).chain([("workload", self.workload.as_str())]);
        all.map(|(name, value)| format!("--{name}={value}")).collect()
    }

    pub(super) fn is_in(&self, world: World) -> bool {
        self.options.get("world") == Some(&world.to_string())
    }

    /// This trial in the world of another, with those of its faults that exist there.
    pub(super) fn moved_to(&self, other: &Trial, faults: &[&str]) -> Trial {
        let mut trial = self.clone();
        trial.faults.retain(|kind| faults.contains(&kind.as_str()));
        if trial.faults.is_empty() {
            trial.faults.clone_from(&other.faults);
        }
        trial.set(["world", "rate"].map(|name| (name, other.options[name].as_str())));
        trial
    }

    /// This trial with one part of another: its workload, one of its faults, or its options.
    pub(super) fn mixed_with(mut self, other: Trial, rng: &mut ChaCha8Rng) -> Trial {
        self.steps.clear();
        match rng.random_range(0..3) {
            0 => {
                self.workload = other.workload;
                self.options.remove("read-mode");
                self.options
                    .extend(other.options.into_iter().filter(|(name, _)| name == "read-mode"));
            }
            1 => {
                self.faults.truncate(KINDS_MAX - 1);
                let new = other.faults.into_iter().rfind(|kind| !self.faults.contains(kind));
                self.faults.extend(new);
            }
            _ => {
                let read_mode = self.options.remove_entry("read-mode");
                self.options = other.options;
                self.options.remove("read-mode");
                self.options.extend(read_mode);
            }
        }
        self
    }

    /// The run, with the arguments that all runs have. They replace drawn options of the same name.
    pub(super) fn case(&self, common: &[String]) -> Case {
        let is_fixed = |name| common.iter().any(|it| it.starts_with(&format!("--{name}=")));
        let own = self.options.iter().filter(|(name, _)| !is_fixed(*name));
        let own = own.map(|(name, value)| format!("--{name}={value}"));
        let steps = self.steps.iter().map(|step| format!("--step={step}"));
        let arguments = own.chain(steps).chain(common.to_vec()).collect();
        let faults = if self.faults.is_empty() { "none".to_owned() } else { self.faults.join(",") };
        Case::new(&self.workload, &faults, &[], arguments, 1)
    }
}
