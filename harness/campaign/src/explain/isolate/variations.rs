//! Derives the experiments of an isolation from a failed run: runs with only some of its faults,
//! with milder faults in their place, or with another setting.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use nemesis::FaultClass;
use nemesis::fault::{FAULTS, FaultKind};
use nemesis::faults::{HOLD, KILL, PARTITION, PAUSE};
use nemesis::spec::Target;
use record::FaultRecord;
use runner::failure::{Failure, FaultsAndSettings, is_limit};
use runner::run::Run;
use runner::run::prepare::fit::missing_fault;
use runner::run::prepare::moved;
use runner::run::spec::unusual::{SYSTEM_OPTIONS, unusual_options, usual_options};
use runner::run::story::Story;
use runner::run::{RunSpec, World};
use runner::scenario::{self, BegunStep, Scenario, Step};
use systems::Adapter;

use crate::explain::candidates::{FailingPlan, FailureHints, SuspectStep, possible_steps};
use crate::explain::kept_test::begun_steps;

/// Minimum length of a pause or partition that replaces a restart, because a restart itself takes
/// time.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
/// The kinds of fault that can replace a stronger fault in an experiment.
const MILDER_KINDS: [&FaultKind; 3] = [&KILL, &PAUSE, &PARTITION];

/// The settings and kinds of fault that experiments on a system are allowed to use.
#[derive(Debug, Clone, Default)]
pub struct ExperimentSpace {
    settings: &'static [systems::Setting],
    /// The allowed values by the name of the setting. An option of the harness has the key
    /// `--NAME`, and only its usual value is allowed.
    allowed: BTreeMap<String, Vec<String>>,
    kinds: Vec<&'static str>,
    /// Whether experiments may try to reproduce the failure of a real run in a simulation.
    pub(crate) may_simulate: bool,
}

impl ExperimentSpace {
    /// Allows all values of settings and all faults that the adapter file `description` supports.
    pub fn new(adapter_file: &Adapter) -> ExperimentSpace {
        let values = |setting: &systems::Setting| {
            (setting.name.to_owned(), setting.values.iter().map(ToString::to_string).collect())
        };
        let usual = usual_options();
        let options = SYSTEM_OPTIONS
            .iter()
            .map(|name| (format!("--{name}"), Vec::from_iter(usual.text(name))));
        let kinds = FAULTS.iter().filter(|kind| missing_fault(adapter_file, kind).is_none());
        ExperimentSpace {
            settings: adapter_file.settings(),
            allowed: adapter_file.settings().iter().map(values).chain(options).collect(),
            kinds: kinds.map(|kind| kind.name).collect(),
            may_simulate: adapter_file.external.is_none(),
        }
    }

    /// Limits the setting `name` to the `allowed` values. A system may guarantee nothing with its
    /// other values.
    pub(crate) fn restrict(&mut self, name: &str, allowed: &[&str]) {
        self.allowed
            .get_mut(name)
            .into_iter()
            .for_each(|values| values.retain(|value| allowed.contains(&value.as_str())));
    }

    /// Limits experiments to the `allowed` kinds of fault.
    pub(crate) fn restrict_faults(&mut self, allowed: &[&str]) {
        self.kinds.retain(|kind| allowed.contains(kind));
    }

    /// The value of each setting of the system in `spec`, defaults included.
    pub(crate) fn settings_of(&self, spec: &RunSpec) -> BTreeMap<String, String> {
        let settings =
            systems::Settings::parse(spec.settings.as_deref().unwrap_or_default(), self.settings);
        settings
            .unwrap_or_default()
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    fn milder_kinds(&self, class: FaultClass) -> Vec<&'static FaultKind> {
        MILDER_KINDS
            .into_iter()
            .filter(|kind| {
                FaultClass::of(kind.name) == Some(class) && self.kinds.contains(&kind.name)
            })
            .collect()
    }
}

/// Describes an experiment by how it differs from the failed run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunVariant {
    /// The fault classes to keep. A step of another class is weakened to the strongest kept class
    /// that its own class includes, or else dropped.
    pub(super) faults: BTreeSet<FaultClass>,
    /// The one setting or option that differs from the failed run, as `NAME=VALUE`.
    pub(super) setting: Option<String>,
}

/// A setting or an unusual option of the failed run, with the values that experiments can give it.
pub(super) struct VariedSetting {
    /// The value in the failed run, as `NAME=VALUE`.
    pub(super) own: String,
    /// The other values that experiments may try, each as `NAME=VALUE`.
    pub(super) others: Vec<String>,
    /// Number of values that the setting has, allowed or not. An option counts as having two: usual
    /// and unusual.
    pub(super) values: usize,
}

/// Generates the [`RunVariant`]s of one failed run, and the options of their runs.
pub(super) struct Variations {
    pub(super) spec: RunSpec,
    pub(super) baseline: ExperimentSpace,
}

/// The options of a finished run, and the steps that took part in it.
struct RecordedPlan {
    spec: RunSpec,
    begun: Vec<BegunStep>,
}

fn recorded(run: &Run) -> anyhow::Result<RecordedPlan> {
    let path = run.folder().join(scenario::FILE);
    let written = Scenario::read(&path)?;
    let mut spec = moved::followed_from(RunSpec::with_steps_of(&written)?, &written.options, &path);
    // Other seeds would draw another setup.
    if let Some(setup) = run.info.setup.as_ref().and_then(|setup| setup.parse().ok()) {
        spec.setup = setup;
    }
    let begun = begun_steps(&spec, &run.faults);
    Ok(RecordedPlan { spec, begun })
}

/// Converts the simulated run in the folder `run` to a real run. A fault that waited for an event
/// is injected at the time at which that event came. `attempt` varies the seed.
pub(crate) fn in_real_world(run: &Path, attempt: u32) -> anyhow::Result<RunSpec> {
    let RecordedPlan { spec, begun } = recorded(&Run::read(run)?)?;
    let seed = spec.seed.unwrap_or_default().wrapping_add(attempt.into());
    // The node of an event cannot be named, so each attempt draws a node.
    let timed = begun.iter().map(BegunStep::timed).map(|step| Step {
        length: step.length.min(spec.time_limit.saturating_sub(step.at)),
        ..step
    });
    let steps = possible_steps(timed.collect(), &spec);
    Ok(spec.world(World::Real).seed(seed).steps(steps))
}

/// `count` short simulated runs that may show `failure` of the real `run`, in the order in which to try them.
pub(crate) fn short_simulations(
    run: &Run,
    failure: &Failure,
    count: usize,
) -> anyhow::Result<Vec<RunSpec>> {
    let variations = Variations::new(run, &ExperimentSpace::default())?;
    let (plan, hints) = variations.failing_plan(run, failure)?;
    Ok(plan.short_simulations(&hints).take(count).collect())
}

impl Variations {
    pub(super) fn new(run: &Run, baseline: &ExperimentSpace) -> anyhow::Result<Variations> {
        let RecordedPlan { spec, begun } = recorded(run)?;
        Ok(Variations {
            spec: spec.steps(begun.into_iter().map(|begun| begun.step).collect()),
            baseline: baseline.clone(),
        })
    }

    /// Smaller runs that may also show `failure` of the run in the folder `run`, in the order in
    /// which to try them.
    pub(super) fn smaller(
        &self,
        run: &Run,
        failure: &Failure,
    ) -> anyhow::Result<VecDeque<RunSpec>> {
        // A storm needs its seed and all its parts, so only `shrink` can reduce it.
        if self.spec.steps.iter().any(|step| step.fault.storm().is_some()) {
            return Ok(VecDeque::new());
        }
        let (plan, hints) = self.failing_plan(run, failure)?;
        // Virtual time says nothing about a limit that real time has missed.
        let may_simulate = self.baseline.may_simulate && !is_limit(&failure.signature.check);
        Ok(plan.promising_candidates(&hints, may_simulate))
    }

    /// The steps of `run` that may have caused `failure`, and what is known about that failure.
    fn failing_plan(
        &self,
        run: &Run,
        failure: &Failure,
    ) -> anyhow::Result<(FailingPlan<'_>, FailureHints)> {
        let in_steps = |time: u64| scenario::time_in_steps(&run.faults, Duration::from_nanos(time));
        let story = Story::new(run, failure);
        let suspect = |(step, fault): (&Step, &FaultRecord)| SuspectStep {
            step: step.clone(),
            pinned: self.pinned(step, fault).unwrap_or_else(|| step.clone()),
            end: in_steps(fault.planned_time).max(step.at) + step.length,
        };
        let early =
            run.injected_steps()?.into_iter().filter(|(_, it)| it.had_begun_by(story.moment));
        let mut suspects = Vec::from_iter(early.map(suspect));
        scenario::sort(&mut suspects, |suspect| &suspect.step);
        let hints = FailureHints {
            is_outage: failure.signature.is_outage(),
            workload: failure.signature.workload.clone(),
            began: failure.span.exact().map(|span| in_steps(span.start)),
            ..FailureHints::default()
        };
        Ok((FailingPlan { spec: &self.spec, suspects }, hints))
    }

    /// Rewrites `step` to target the nodes that it hit according to `record`, such as `kill n2` for
    /// `kill leader`. `None` if the step cannot name its nodes, or hit all of them.
    fn pinned(&self, step: &Step, record: &FaultRecord) -> Option<Step> {
        let mut fault = Some(step.fault.clone()).filter(|it| {
            it.trigger().is_none() && it.storm().is_none() && !it.kind.needs_adapter()
        })?;
        let is_choice = (1..usize::from(self.spec.nodes)).contains(&record.targets.len());
        fault.target = match record.targets[..] {
            [from, to] if *fault.kind == HOLD => Target::Link(from, to),
            _ => Target::Nodes(vec![record.targets.clone()]),
        };
        possible_steps(vec![step.with_fault(fault)], &self.spec).pop().filter(|_| is_choice)
    }

    /// Each unusual option of the failed run, such as `--disk-model=posix`, and the variant with all faults that
    /// has the option's usual value. Settings of the system are left alone, because their defaults may promise less.
    pub(super) fn with_usual_options(&self) -> Vec<(String, RunVariant)> {
        let options = self.settings().into_iter().filter(|it| it.own.starts_with("--"));
        let variant = |setting| RunVariant { setting: Some(setting), ..self.unchanged_variant() };
        options.filter_map(|mut it| Some((it.own, variant(it.others.pop()?)))).collect()
    }

    /// Whether another run tests the same system as the failed run, with the same settings.
    pub(super) fn has_system_of(&self, other: &RunSpec) -> bool {
        let is_of_system = |name: &&str| {
            SYSTEM_OPTIONS.contains(name)
                || ["system", "adapter", "settings", "nodes", "world"].contains(name)
        };
        !self.spec.differences(other).iter().any(is_of_system)
    }

    /// The variant that changes nothing about the failed run.
    pub(super) fn unchanged_variant(&self) -> RunVariant {
        RunVariant {
            faults: self.spec.steps.iter().filter_map(Step::class).collect(),
            setting: None,
        }
    }

    /// The variants one step smaller than `variant`: without any fault, without one class, and with
    /// one class replaced by a milder class.
    pub(super) fn reductions(&self, variant: &RunVariant) -> Vec<RunVariant> {
        let classes = || variant.faults.iter().rev().copied();
        let milder = classes().filter_map(|class| {
            let mut less = self.without(variant, class).faults;
            less.insert(self.class_and_milder(class).nth(1)?);
            Some(self.with_only(&less))
        });
        let all = [RunVariant::default()]
            .into_iter()
            .chain(classes().map(|class| self.without(variant, class)))
            .chain(milder);
        all.filter(|less| less != variant).collect()
    }

    pub(super) fn without(&self, variant: &RunVariant, class: FaultClass) -> RunVariant {
        self.with_only(&(&variant.faults - &BTreeSet::from([class])))
    }

    /// The variant that keeps the classes `kept`. Classes that no step would get are omitted, so
    /// that equal runs have equal variants.
    fn with_only(&self, kept: &BTreeSet<FaultClass>) -> RunVariant {
        RunVariant {
            faults: self
                .spec
                .steps
                .iter()
                .filter_map(|step| self.class_in_variant(step, kept))
                .collect(),
            setting: None,
        }
    }

    /// `class`, followed by each milder fault class of which the experiments may use some kind of fault.
    fn class_and_milder(&self, class: FaultClass) -> impl Iterator<Item = FaultClass> {
        class
            .and_milder()
            .filter(move |form| *form == class || !self.baseline.milder_kinds(*form).is_empty())
    }

    fn class_in_variant(&self, step: &Step, kept: &BTreeSet<FaultClass>) -> Option<FaultClass> {
        self.class_and_milder(step.class()?).find(|form| kept.contains(form))
    }

    pub(super) fn settings(&self) -> Vec<VariedSetting> {
        let own = self
            .baseline
            .settings_of(&self.spec)
            .into_iter()
            .map(|(name, value)| format!("{name}={value}"));
        let varied = |own: String| {
            let name = FaultsAndSettings::name_of(&own);
            let allowed = self.baseline.allowed.get(name).into_iter().flatten();
            let others = allowed
                .map(|value| format!("{name}={value}"))
                .filter(|other| *other != own)
                .collect();
            let declared = self.baseline.settings.iter().find(|setting| setting.name == name);
            VariedSetting {
                others,
                values: declared.map_or(2, |setting| setting.values.len()),
                own,
            }
        };
        own.chain(unusual_options(&self.spec)).map(varied).collect()
    }

    /// The options for run number `attempt` of `variant`. Attempt 0 has the seed of the failed run.
    pub(super) fn spec(&self, variant: &RunVariant, attempt: usize) -> RunSpec {
        let mut steps = Vec::new();
        let mut lacks_step_before = false;
        for step in &self.spec.steps {
            let varied = self.class_in_variant(step, &variant.faults).and_then(|form| match form {
                form if Some(form) == step.class() => Some(step.clone()),
                form => self.weakened_step(step, form, attempt),
            });
            let is_left_out = varied.is_none();
            steps.extend(varied.map(|step| {
                retargeted(&step, attempt).filter(|_| lacks_step_before).unwrap_or(step)
            }));
            lacks_step_before = is_left_out;
        }
        let seed = self.spec.seed.unwrap_or_default().wrapping_add(attempt as u64);
        let mut spec = self.spec.clone().seed(seed).steps(possible_steps(steps, &self.spec));
        let Some((name, value)) =
            variant.setting.as_ref().and_then(|setting| setting.split_once('='))
        else {
            return spec;
        };
        if let Some(option) = name.strip_prefix("--") {
            spec.set_from_text(option, value).expect("an option takes its usual value");
            return spec;
        }
        let mut settings = self.baseline.settings_of(&spec);
        settings.insert(name.to_owned(), value.to_owned());
        spec.settings(
            &Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}={value}")))
                .join(","),
        )
    }

    /// Replaces `step` with a fault of the milder class `form`, at the same time and on the same
    /// nodes. Successive attempts use different kinds of that class.
    fn weakened_step(&self, step: &Step, form: FaultClass, attempt: usize) -> Option<Step> {
        let kinds = self.baseline.milder_kinds(form);
        let length =
            if form == FaultClass::Outage { step.length.max(OUTAGE_MIN) } else { step.length };
        let length = length.min(self.spec.time_limit.saturating_sub(step.at));
        let in_turn = kinds.iter().cycle().skip(attempt).take(kinds.len());
        let mut steps =
            in_turn.map(|kind| Step { length, ..step.with_fault(step.fault.with_kind(kind)) });
        steps.find(|step| !possible_steps(vec![step.clone()], &self.spec).is_empty())
    }
}

/// Points `step` at a random node if its target depended on the preceding step, which was dropped.
/// That holds for the target `same`, and from the second attempt on for `leader`, because the
/// dropped step may have moved the leader. `None` if the step can stay as it is.
fn retargeted(step: &Step, attempt: usize) -> Option<Step> {
    let mut fault = step.fault.clone();
    let has_leader = matches!(&fault.target, Target::Role(role) if role == "leader");
    let is_relative = fault.target == Target::Same
        || has_leader && attempt > 0 && MILDER_KINDS.contains(&fault.kind);
    fault.target = Target::Role("one".to_owned());
    is_relative.then(|| Step { seed: None, ..step.with_fault(fault) })
}
