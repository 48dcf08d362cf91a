//! Makes runs that have only some of the faults of a failed run, milder faults in their places, or
//! another setting.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use nemesis::FaultClass;
use nemesis::fault::{FAULTS, FaultKind};
use nemesis::faults::{HOLD, KILL, PARTITION, PAUSE};
use nemesis::spec::Target;
use platform::disk::DiskModel;
use record::FaultRecord;
use report::recorded_run;
use systems::Adapter;

use crate::explain::candidates::{FailingPlan, FailureHints, SuspectStep, possible_steps};
use crate::explain::kept_test::{begun_steps, faults_of};
use crate::failure::{Failure, FaultsAndSettings, is_limit};
use crate::run::detection::evidence::{SYSTEM_OPTIONS, unusual_options, usual_options};
use crate::run::prepare::fit::missing_fault;
use crate::run::prepare::moved;
use crate::run::{RunSpec, World};
use crate::scenario::{self, BegunStep, Scenario, Step};

/// Least length of an outage that stands for a restart, which takes time of its own.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
/// The kinds that can stand in the place of a stronger fault.
const STAND_INS: [&FaultKind; 3] = [&KILL, &PAUSE, &PARTITION];

/// The values and the faults that experiments may give a run.
#[derive(Debug, Clone, Default)]
pub(crate) struct Baseline {
    settings: &'static [systems::Setting],
    /// By the name of the setting, and by `--NAME` for an option, which may get only its usual value.
    allowed: BTreeMap<String, Vec<String>>,
    kinds: Vec<&'static str>,
    /// Whether a real run may be tried in a sealed world.
    pub(crate) may_seal: bool,
}

impl Baseline {
    /// All values and all faults that a system can have.
    pub(crate) fn new(description: &Adapter) -> Baseline {
        let values = |setting: &systems::Setting| {
            (setting.name.to_owned(), setting.values.iter().map(ToString::to_string).collect())
        };
        let usual = usual_options();
        let options = SYSTEM_OPTIONS
            .iter()
            .map(|name| (format!("--{name}"), Vec::from_iter(usual.text(name))));
        let kinds = FAULTS.iter().filter(|kind| missing_fault(description, kind).is_none());
        Baseline {
            settings: description.settings(),
            allowed: description.settings().iter().map(values).chain(options).collect(),
            kinds: kinds.map(|kind| kind.name).collect(),
            may_seal: description.external.is_none(),
        }
    }

    /// Allows a setting only these values. A system may guarantee nothing with its other values.
    pub(crate) fn restrict(&mut self, name: &str, allowed: &[&str]) {
        self.allowed
            .get_mut(name)
            .into_iter()
            .for_each(|values| values.retain(|value| allowed.contains(&value.as_str())));
    }

    /// Allows only these kinds of fault.
    pub(crate) fn restrict_faults(&mut self, allowed: &[&str]) {
        self.kinds.retain(|kind| allowed.contains(kind));
    }

    /// All settings of a run by their names, defaults included.
    pub(crate) fn settings_of(&self, spec: &RunSpec) -> BTreeMap<String, String> {
        let settings =
            systems::Settings::parse(spec.settings.as_deref().unwrap_or_default(), self.settings);
        settings
            .unwrap_or_default()
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    fn stand_ins(&self, class: FaultClass) -> Vec<&'static FaultKind> {
        STAND_INS
            .into_iter()
            .filter(|kind| {
                FaultClass::of(kind.name) == Some(class) && self.kinds.contains(&kind.name)
            })
            .collect()
    }
}

/// A change of the failed run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Variant {
    /// A step of another class gets the strongest of these that its class includes, or is left out.
    pub(super) faults: BTreeSet<FaultClass>,
    /// The one setting or option that differs, as `NAME=VALUE`.
    pub(super) setting: Option<String>,
}

/// A setting or an unusual option of the failed run. The texts are `NAME=VALUE`.
pub(super) struct VariedSetting {
    pub(super) own: String,
    /// The other values that may be tried.
    pub(super) others: Vec<String>,
    /// Number of all its values. An option is either usual or not.
    pub(super) values: usize,
}

/// The variants of one failed run.
pub(super) struct Variations {
    pub(super) spec: RunSpec,
    pub(super) baseline: Baseline,
}

/// The options of a run that has ended, and its steps that had a part.
struct Recorded {
    spec: RunSpec,
    begun: Vec<BegunStep>,
}

fn recorded(run: &Path) -> anyhow::Result<Recorded> {
    let path = run.join(scenario::FILE);
    let written = Scenario::read(&path)?;
    let mut spec = moved::followed_from(RunSpec::with_steps_of(&written)?, &written.options, &path);
    // Other seeds would draw another setup.
    if let Some(setup) = recorded_run::info(run)?.setup.and_then(|setup| setup.parse().ok()) {
        spec.setup = setup;
    }
    let begun = begun_steps(&spec, &faults_of(run)?);
    Ok(Recorded { spec, begun })
}

/// The sealed run in this folder for the real world, with its faults at the times of their events.
pub(crate) fn in_real_world(run: &Path, attempt: u32) -> anyhow::Result<RunSpec> {
    let Recorded { spec, begun } = recorded(run)?;
    let seed = spec.seed.unwrap_or_default().wrapping_add(attempt.into());
    // The node of an event cannot be named, so each attempt draws a node.
    let timed = begun.iter().map(BegunStep::timed).map(|step| Step {
        length: step.length.min(spec.time_limit.saturating_sub(step.at)),
        ..step
    });
    let steps = possible_steps(timed.collect(), &spec);
    Ok(spec.world(World::Real).seed(seed).steps(steps))
}

impl Variations {
    pub(super) fn new(run: &Path, baseline: &Baseline) -> anyhow::Result<Variations> {
        let Recorded { spec, begun } = recorded(run)?;
        Ok(Variations {
            spec: spec.steps(begun.into_iter().map(|begun| begun.step).collect()),
            baseline: baseline.clone(),
        })
    }

    /// Smaller runs that may have this failure of its run too, in the order in which to try them.
    pub(super) fn smaller(
        &self,
        run: &Path,
        failure: &Failure,
    ) -> anyhow::Result<VecDeque<RunSpec>> {
        let faults = faults_of(run)?;
        let in_steps = |time: u64| scenario::time_in_steps(&faults, Duration::from_nanos(time));
        let steps = recorded(run)?.spec.steps;
        let suspect = |BegunStep { step, time }: BegunStep| {
            let time = time.as_nanos() as u64;
            let is_own =
                |it: &&FaultRecord| it.kind == step.fault && it.installed_time == Some(time);
            let fault = faults.iter().find(is_own)?;
            // A crash may come before the effect of its fault is confirmed.
            let due = if step.is_at_event() { time } else { fault.planned_time };
            let end = in_steps(due).max(step.at) + step.length;
            let pinned = self.pinned(&step, fault).unwrap_or_else(|| step.clone());
            failure.span.as_ref().is_none_or(|span| due <= span.end).then_some(SuspectStep {
                step,
                pinned,
                end,
            })
        };
        let mut suspects =
            Vec::from_iter(BegunStep::all(&steps, &faults).into_iter().filter_map(suspect));
        scenario::sort(&mut suspects, |suspect| &suspect.step);
        let hints = FailureHints {
            is_outage: failure.signature.is_outage(),
            workload: failure.signature.workload.clone(),
            began: failure.span.as_ref().map(|span| in_steps(span.start)),
            ..FailureHints::default()
        };
        // Virtual time says nothing about a limit that real time has missed.
        let may_simulate = self.baseline.may_seal && !is_limit(&failure.signature.check);
        Ok(FailingPlan { spec: &self.spec, suspects }.shortlist(&hints, may_simulate))
    }

    /// The step on the nodes that it has hit; none if it cannot name them.
    fn pinned(&self, step: &Step, record: &FaultRecord) -> Option<Step> {
        let mut fault =
            step.spec().ok().filter(|it| it.trigger().is_none() && !it.kind.needs_adapter())?;
        let is_choice = (1..usize::from(self.spec.nodes)).contains(&record.targets.len());
        fault.target = match record.targets[..] {
            [from, to] if *fault.kind == HOLD => Target::Link(from, to),
            _ => Target::Nodes(vec![record.targets.clone()]),
        };
        possible_steps(vec![step.with_fault(&fault)], &self.spec).pop().filter(|_| is_choice)
    }

    /// The whole run under the disk model ext4; none if it has that model.
    pub(super) fn under_ext4(&self) -> Option<Variant> {
        let setting = Some("--disk-model=ext4".to_owned());
        (self.spec.disk_model == Some(DiskModel::Posix))
            .then(|| Variant { setting, ..self.whole() })
    }

    /// The run as it is.
    pub(super) fn whole(&self) -> Variant {
        Variant { faults: self.spec.steps.iter().filter_map(Step::class).collect(), setting: None }
    }

    /// The next smaller variants: without faults, without one class, and with one class made milder.
    pub(super) fn reductions(&self, variant: &Variant) -> Vec<Variant> {
        let classes = || variant.faults.iter().rev().copied();
        let milder = classes().filter_map(|class| {
            let mut less = self.without(variant, class).faults;
            less.insert(self.forms(class).nth(1)?);
            Some(self.with_only(&less))
        });
        let all = [Variant::default()]
            .into_iter()
            .chain(classes().map(|class| self.without(variant, class)))
            .chain(milder);
        all.filter(|less| less != variant).collect()
    }

    pub(super) fn without(&self, variant: &Variant, class: FaultClass) -> Variant {
        self.with_only(&(&variant.faults - &BTreeSet::from([class])))
    }

    /// Names only the classes that its steps really get, so that equal runs are equal variants.
    fn with_only(&self, kept: &BTreeSet<FaultClass>) -> Variant {
        Variant {
            faults: self.spec.steps.iter().filter_map(|step| self.form_in(step, kept)).collect(),
            setting: None,
        }
    }

    /// A class, and the milder classes that can stand in its place.
    fn forms(&self, class: FaultClass) -> impl Iterator<Item = FaultClass> {
        class
            .and_milder()
            .filter(move |form| *form == class || !self.baseline.stand_ins(*form).is_empty())
    }

    fn form_in(&self, step: &Step, kept: &BTreeSet<FaultClass>) -> Option<FaultClass> {
        self.forms(step.class()?).find(|form| kept.contains(form))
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

    /// The run of a variant. Its first attempt has the seed of the failed run.
    pub(super) fn spec(&self, variant: &Variant, attempt: usize) -> RunSpec {
        let mut steps = Vec::new();
        let mut lacks_step_before = false;
        for step in &self.spec.steps {
            let varied = self.form_in(step, &variant.faults).and_then(|form| match form {
                form if Some(form) == step.class() => Some(step.clone()),
                form => self.in_form(step, form, attempt),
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

    /// A step of a milder class at the same time and on the same nodes. Its kinds take turns.
    fn in_form(&self, step: &Step, form: FaultClass, attempt: usize) -> Option<Step> {
        let kinds = self.baseline.stand_ins(form);
        let length =
            if form == FaultClass::Outage { step.length.max(OUTAGE_MIN) } else { step.length };
        let length = length.min(self.spec.time_limit.saturating_sub(step.at));
        let fault = step.spec().ok()?;
        let in_turn = kinds.iter().cycle().skip(attempt).take(kinds.len());
        let mut steps =
            in_turn.map(|kind| Step { length, ..step.with_fault(&fault.with_kind(kind)) });
        steps.find(|step| !possible_steps(vec![step.clone()], &self.spec).is_empty())
    }
}

/// A step on a random node, if its target depended on the step before it. That step may have moved the
/// leader, so further attempts try other nodes too.
fn retargeted(step: &Step, attempt: usize) -> Option<Step> {
    let mut fault = step.spec().ok()?;
    let has_leader = matches!(&fault.target, Target::Role(role) if role == "leader");
    let is_relative = fault.target == Target::Same
        || has_leader && attempt > 0 && STAND_INS.contains(&fault.kind);
    fault.target = Target::Role("one".to_owned());
    is_relative.then(|| Step { seed: None, ..step.with_fault(&fault) })
}
