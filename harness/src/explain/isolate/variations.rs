//! Makes runs that have only some of the faults and settings of a failed one, or milder faults in
//! their places.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use nemesis::aim::{split_service, with_service};
use nemesis::fault::{ClusterShape, FAULTS};
use report::recorded_run;
use sealed::events::Kind;
use sealed::triggers::Trigger;
use systems::Adapter;

use super::excerpt::{TAIL, excerpt};
use crate::explain::kept_test::begun_steps;
use crate::explain::sighting::Sighting;
use crate::run::prepare::fit::missing_fault;
use crate::run::prepare::moved;
use crate::run::spec::Ending;
use crate::run::{RunSpec, World};
use crate::scenario::{self, BegunStep, FaultClass, Needs, Scenario, Setting, Step, variant_for};

/// The options that change the system under test.
const OPTIONS: [&str; 7] =
    ["disk-model", "first-start", "fsync", "setup", "shards", "snapshot-entries", "storage"];
/// The words with which variants name their nodes.
const TARGETS: [&str; 5] = ["one", "leader", "minority", "majority", "all"];
/// Most smaller runs that are tried before the experiments.
const SMALLER_MAX: usize = 3;
/// Least length of an outage that stands for a restart, which takes time of its own.
const OUTAGE_MIN: Duration = Duration::from_secs(1);

/// The values that a run has without a setting or an option, and the faults that it may get.
#[derive(Debug, Clone, Default)]
pub(crate) struct Baseline {
    /// By the name of the setting, and by `--NAME` for an option.
    values: BTreeMap<String, String>,
    /// The value of each setting that a run does not name.
    defaults: BTreeMap<String, String>,
    kinds: Vec<&'static str>,
}

impl Baseline {
    /// The defaults of a system, with all faults that it can have.
    pub(crate) fn new(description: &Adapter) -> Baseline {
        let first = |setting: &systems::Setting| {
            Some((setting.name.to_owned(), (*setting.values.first()?).to_owned()))
        };
        let defaults: BTreeMap<_, _> = description.settings().iter().filter_map(first).collect();
        let usual = RunSpec::default().disk_model(platform::disk::DiskModel::default());
        let options =
            OPTIONS.iter().filter_map(|name| Some((format!("--{name}"), usual.text(name)?)));
        let kinds = FAULTS.iter().filter(|kind| missing_fault(description, kind).is_none());
        Baseline {
            values: defaults.clone().into_iter().chain(options).collect(),
            defaults,
            kinds: kinds.map(|kind| kind.name).collect(),
        }
    }

    /// Allows a setting, or the option `--NAME`, only these values. A system may promise nothing with
    /// its default.
    pub(crate) fn restrict(&mut self, name: &str, allowed: &[&str]) {
        if let Some((value, first)) = self.values.get_mut(name).zip(allowed.first())
            && !allowed.contains(&value.as_str())
        {
            (*first).clone_into(value);
        }
    }

    /// Allows only these kinds of fault.
    pub(crate) fn restrict_faults(&mut self, allowed: &[&str]) {
        self.kinds.retain(|kind| allowed.contains(kind));
    }

    /// All settings of a run by their names, those with their defaults included.
    pub(crate) fn settings_of(&self, spec: &RunSpec) -> BTreeMap<String, String> {
        let given = spec.settings.iter().flat_map(|settings| settings.split(','));
        let given = given.filter_map(|setting| setting.trim().split_once('='));
        let mut all = self.defaults.clone();
        all.extend(given.map(|(name, value)| (name.to_owned(), value.to_owned())));
        all
    }

    /// The kinds of fault that can stand for a class.
    fn kinds_of(&self, class: FaultClass) -> Vec<&'static str> {
        let plain = ["kill", "pause", "partition"].into_iter();
        plain.filter(|kind| FaultClass::of(kind) == class && self.kinds.contains(kind)).collect()
    }
}

/// The variations of one failed run.
pub(super) struct Variations {
    /// The run, without the steps that cannot have had a part in its violation.
    spec: RunSpec,
    /// The time of its violation.
    span: Option<RangeInclusive<Duration>>,
    baseline: Baseline,
    /// Its settings and options as [`Needs`] has them, and those that differ from the baseline.
    present: BTreeSet<String>,
    unusual: BTreeSet<String>,
}

/// The options and faults of a run that has ended.
struct Recorded {
    spec: RunSpec,
    begun: Vec<BegunStep>,
    /// The time at which its last fault began, in nanoseconds.
    last_fault: Option<u64>,
}

fn recorded(run: &Path) -> anyhow::Result<Recorded> {
    let path = run.join(scenario::FILE);
    let written = Scenario::read(&path)?;
    let mut spec = moved::followed_from(RunSpec::with_steps_of(&written)?, &written.options, &path);
    // Other seeds would draw another one.
    if let Some(setup) = recorded_run::info(run)?.setup.and_then(|setup| setup.parse().ok()) {
        spec.setup = setup;
    }
    let faults = recorded_run::faults(run)?;
    let begun = begun_steps(&spec, &faults);
    let last_fault = faults.iter().filter_map(|fault| fault.installed_time).max();
    Ok(Recorded { spec, begun, last_fault })
}

/// The sealed run in this folder for the real world, with its faults at the times of their events.
pub(crate) fn in_real_world(run: &Path, attempt: u32) -> anyhow::Result<RunSpec> {
    let Recorded { spec, begun, .. } = recorded(run)?;
    let seed = spec.seed.unwrap_or_default().wrapping_add(attempt.into());
    // The node of an event cannot be named, so each attempt draws one.
    let timed = begun.iter().map(BegunStep::timed).map(|step| Step {
        length: step.length.min(spec.time_limit.saturating_sub(step.at)),
        ..step
    });
    let steps = possible(timed.collect(), &spec);
    Ok(spec.world(World::Real).seed(seed).steps(steps))
}

impl Variations {
    pub(super) fn new(
        run: &Path,
        sighting: &Sighting,
        baseline: &Baseline,
    ) -> anyhow::Result<Variations> {
        let Recorded { spec, begun, last_fault } = recorded(run)?;
        let end =
            sighting.span.as_ref().map_or(Duration::MAX, |span| Duration::from_nanos(span.end));
        let steps = begun.into_iter().filter(|begun| begun.time <= end).map(|begun| begun.step);
        let mut steps: Vec<Step> = steps.collect();
        scenario::sort(&mut steps, |step| step);
        // A cluster that does not recover gets no further fault.
        let span = sighting.span.clone().or(last_fault.map(|time| time..time));
        let span =
            span.map(|span| Duration::from_nanos(span.start)..=Duration::from_nanos(span.end));
        let mut spec = spec.steps(steps);
        if let Some(span) = span.as_ref().filter(|_| spec.episodes && spec.ending == Ending::None) {
            let ends = spec.steps.iter().map(|step| step.at + step.length);
            spec.time_limit = spec.time_limit.min(ends.fold(*span.end(), Duration::max) + TAIL);
        }
        Ok(Variations { span, ..Variations::of(spec, baseline) })
    }

    pub(super) fn of(spec: RunSpec, baseline: &Baseline) -> Variations {
        let is_unusual = |name: &str, value: &String| {
            baseline.values.get(name).is_some_and(|usual| usual != value)
        };
        let mut present = BTreeSet::new();
        let mut unusual = BTreeSet::new();
        for (name, value) in baseline.settings_of(&spec) {
            unusual.extend(is_unusual(&name, &value).then(|| format!("{name}={value}")));
            present.insert(format!("{name}={value}"));
        }
        for name in OPTIONS {
            let option = format!("--{name}");
            if spec.text(name).is_some_and(|value| is_unusual(&option, &value)) {
                present.insert(option.clone());
                unusual.insert(option);
            }
        }
        Variations { spec, span: None, baseline: baseline.clone(), present, unusual }
    }

    /// Smaller runs that may have the violation too, in the order in which to try them: the episodes
    /// around it, and only its workload.
    pub(super) fn smaller(&self, workload: Option<&str>) -> VecDeque<RunSpec> {
        let alone = self.spec.clone().workload(workload.unwrap_or(&self.spec.workload));
        let short = self.span.as_ref().and_then(|span| excerpt(&alone, span));
        let forms = short.iter().chain(workload.map(|_| &alone));
        let seed = self.spec.seed.unwrap_or_default();
        let tries =
            |form: &RunSpec| [0, 1].map(|attempt| form.clone().seed(seed.wrapping_add(attempt)));
        forms.flat_map(tries).take(SMALLER_MAX).collect()
    }

    /// The classes of the faults around the violation, if the run has other episodes too.
    pub(super) fn nearby(&self) -> Option<Needs> {
        let short = excerpt(&self.spec, self.span.as_ref()?)?;
        let faults = short.steps.iter().map(|step| FaultClass::of(&step.fault)).collect();
        Some(Needs { faults, ..Needs::default() })
    }

    /// Goes on with one of the smaller runs, which has failed.
    pub(super) fn go_on_with(&mut self, smaller: RunSpec) {
        self.spec = smaller;
        self.span = None;
    }

    /// Everything that the run has.
    pub(super) fn all(&self) -> Needs {
        let faults = self.spec.steps.iter().map(|step| FaultClass::of(&step.fault)).collect();
        Needs { faults, settings: self.unusual.clone() }
    }

    /// The next milder class for which the system may get a fault.
    pub(super) fn milder(&self, class: FaultClass) -> Option<FaultClass> {
        self.forms(class).nth(1)
    }

    /// A class, and the milder ones that can stand in its place.
    fn forms(&self, class: FaultClass) -> impl Iterator<Item = FaultClass> {
        let is_possible =
            move |form: &FaultClass| *form == class || !self.baseline.kinds_of(*form).is_empty();
        class.and_milder().filter(is_possible)
    }

    /// The class that a step has in a run with these.
    fn form_in(&self, step: &Step, kept: &Needs) -> Option<FaultClass> {
        self.forms(FaultClass::of(&step.fault)).find(|form| kept.faults.contains(form))
    }

    /// The part of `kept` that its run really has. Equal runs have equal values.
    pub(super) fn effective(&self, kept: &Needs) -> Needs {
        Needs {
            faults: self.spec.steps.iter().filter_map(|step| self.form_in(step, kept)).collect(),
            settings: &kept.settings & &self.unusual,
        }
    }

    /// Those of a finding's needs that the run with `kept` has, perhaps by stronger faults.
    pub(super) fn shared(&self, kept: &Needs, needs: &Needs) -> Needs {
        let forms: BTreeSet<_> = kept.faults.iter().flat_map(|class| class.and_milder()).collect();
        let mut shared = Needs { faults: &needs.faults & &forms, ..Needs::default() };
        // A class without a fault of its own stays in its stronger form.
        let is_made = self.effective(&shared).faults;
        shared
            .faults
            .retain(|class| is_made.contains(class) || self.baseline.kinds_of(*class).is_empty());
        let left_out = &self.unusual - &kept.settings;
        shared.settings = &(&needs.settings & &self.present) - &left_out;
        shared
    }

    /// The run with `kept`, but without these needs. A fault that includes one of them takes its
    /// strongest form that does not.
    pub(super) fn without(&self, kept: &Needs, needs: &Needs) -> Needs {
        let is_free =
            |form: &FaultClass| form.and_milder().all(|part| !needs.faults.contains(&part));
        let faults =
            kept.faults.iter().filter_map(|class| self.forms(*class).find(is_free)).collect();
        self.effective(&Needs { faults, settings: &kept.settings - &needs.settings })
    }

    /// The run with only `kept`. Its first attempt has the seed of the failed run.
    pub(super) fn spec(&self, kept: &Needs, attempt: usize) -> RunSpec {
        let mut steps = Vec::new();
        let mut lacks_step_before = false;
        for step in &self.spec.steps {
            let varied = self.form_in(step, kept).and_then(|form| match form {
                form if form == FaultClass::of(&step.fault) => Some(step.clone()),
                form => self.in_form(step, form, attempt),
            });
            let is_left_out = varied.is_none();
            steps.extend(varied.map(|step| match lacks_step_before {
                true => self.retargeted(&step, attempt).unwrap_or(step),
                false => step,
            }));
            lacks_step_before = is_left_out;
        }
        let seed = self.spec.seed.unwrap_or_default().wrapping_add(attempt as u64);
        let mut spec = self.spec.clone().seed(seed).steps(possible(steps, &self.spec));
        let mut settings = self.baseline.settings_of(&spec);
        for left_out in self.unusual.difference(&kept.settings) {
            let name = left_out.split('=').next().unwrap_or_default();
            let Some(usual) = self.baseline.values.get(name) else { continue };
            if let Some(option) = name.strip_prefix("--") {
                // A value that cannot be set stays, and so counts as not needed.
                let _ = spec.set_from_text(option, usual);
            } else {
                settings.insert(name.to_owned(), usual.clone());
                let all: Vec<_> =
                    settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
                spec.settings = Some(all.join(","));
            }
        }
        spec
    }

    /// A step on any one node, if its own target depended on the step before it, which is left out.
    /// That step may have moved the leader, so further attempts try other nodes.
    fn retargeted(&self, step: &Step, attempt: usize) -> Option<Step> {
        let is_relative = |word: &str| word == "same" || word == "leader" && attempt > 0;
        let words = step.variant.as_deref().filter(|_| !step.is_at_event())?.split(", ");
        let words: Vec<&str> =
            words.map(|word| if is_relative(word) { "one" } else { word }).collect();
        let variant =
            Some(words.join(", ")).filter(|variant| Some(variant) != step.variant.as_ref())?;
        possible(vec![Step { variant: Some(variant), seed: None, ..step.clone() }], &self.spec)
            .pop()
    }

    /// A step of a milder class at the same time and on the same nodes. Its kinds take turns.
    fn in_form(&self, step: &Step, form: FaultClass, attempt: usize) -> Option<Step> {
        let kinds = self.baseline.kinds_of(form);
        let length =
            if form == FaultClass::Outage { step.length.max(OUTAGE_MIN) } else { step.length };
        let length = length.min(self.spec.time_limit.saturating_sub(step.at));
        let of_kind = |kind: &&str| {
            let variant = match trigger(step) {
                Some(mut trigger) => {
                    trigger.is_torn = false;
                    trigger.is_after |= *kind == "pause" && trigger.kind == Kind::Sync;
                    trigger.to_string()
                }
                None => {
                    let mut words = step.variant.iter().flat_map(|variant| variant.split(", "));
                    let plain = variant_for(
                        kind,
                        words.find(|word| TARGETS.contains(word)).unwrap_or("one"),
                    );
                    with_service(
                        &plain,
                        step.variant.as_deref().and_then(|own| split_service(own).1),
                    )
                }
            };
            Step { length, fault: (*kind).to_owned(), variant: Some(variant), ..step.clone() }
        };
        let mut steps = kinds.iter().cycle().skip(attempt).take(kinds.len()).map(of_kind);
        steps.find(|step| !possible(vec![step.clone()], &self.spec).is_empty())
    }
}

fn trigger(step: &Step) -> Option<Trigger> {
    step.variant.as_deref().filter(|_| step.is_at_event())?.parse().ok()
}

/// Those of the steps that a run can have. Two of one kind must not overlap.
fn possible(steps: Vec<Step>, spec: &RunSpec) -> Vec<Step> {
    scenario::possible(steps, &setting(spec), |_| true)
}

pub(super) fn setting(spec: &RunSpec) -> Setting {
    let cluster = ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum };
    Setting { cluster, time_limit: spec.time_limit, seed: 0 }
}
