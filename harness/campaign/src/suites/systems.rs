//! The systems that the cases of a suite test, and all that follows from their adapter files.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nemesis::fault::is_all;
use platform::{FabricChoice, PlatformChoice};
use runner::run::RunSpec;
use runner::run::prepare::fit::{missing_fault, omitted_faults};
use runner::run::prepare::subject::Subject;
use runner::usage::BadUsage;

use super::definition::Case;
use super::record::Skipped;
use crate::acceptance::{Accepted, AcceptedFile};
use crate::evaluation::Untested;
use crate::executor::controls::faults_of;
use crate::executor::machine::Machine;
use crate::executor::programs::Programs;
use crate::explain::isolate::ExperimentSpace;
use crate::scheduling::ControlGroup;

/// The systems of a suite, by the options `system` and `adapter`.
pub(super) struct Systems(BTreeMap<(String, Option<PathBuf>), Subject>);

impl Systems {
    /// Reads the systems of `cases`. Fails for a faulty adapter file. A system that this build lacks is left to the
    /// runs to report.
    pub(super) fn read(cases: &[Case], out: &Path) -> Result<Systems, BadUsage> {
        let mut all = BTreeMap::new();
        for Case { spec, .. } in cases {
            if let Entry::Vacant(new) = all.entry((spec.system.clone(), spec.adapter.clone())) {
                match Subject::resolve(&spec.system, spec.adapter.as_deref(), out) {
                    Err(_) if spec.adapter.is_none() => continue,
                    subject => new.insert(subject?),
                };
            }
        }
        Ok(Systems(all))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Subject> {
        self.0.values()
    }

    pub(super) fn system_for(&self, spec: &RunSpec) -> Option<&Subject> {
        self.0.get(&(spec.system.clone(), spec.adapter.clone()))
    }

    /// The programs of all these cases.
    pub(super) fn programs(&self, cases: &[Case]) -> Programs {
        let (mut programs, mut seen) = (Programs::default(), BTreeSet::new());
        for Case { spec, .. } in cases {
            let Some(subject) = self.system_for(spec) else { continue };
            for version in
                [spec.programs.as_deref()].into_iter().chain(spec.upgrade_to.as_deref().map(Some))
            {
                if seen.insert((&spec.system, &spec.adapter, version)) {
                    programs.add(subject, version);
                }
            }
        }
        programs
    }

    /// Whether a case runs on a cluster that the harness does not start.
    pub(super) fn has_external(&self) -> bool {
        self.all().any(|it| it.adapter_file.external.is_some())
    }

    pub(super) fn accepted_findings(&self, file: &AcceptedFile) -> Result<Accepted, BadUsage> {
        let file = self.all().fold(file.clone(), |file, it| file.or_beside(it.adapter.as_deref()));
        self.all().try_fold(file.read()?, |all, it| all.and_documented(&it.adapter_file))
    }

    /// Removes the cases that the machine cannot run, and records what it lacks.
    pub(super) fn fit_to(
        &self,
        machine: &Machine,
        cases: &mut Vec<Case>,
        untested: &mut Untested,
    ) -> Vec<Skipped> {
        let impossible = cases.extract_if(.., |Case { spec, .. }| {
            let Some(Subject { adapter_file, .. }) = self.system_for(spec) else { return false };
            if !untested.check_run(machine, spec, adapter_file) {
                return true;
            }
            let mut kinds = faults_of(spec);
            // `all` asks for the kinds that the chosen platform has, and uses those that are left.
            let needs_each = !is_all(&kinds);
            if !needs_each
                && (spec.platform == PlatformChoice::Loopback
                    || spec.fabric == FabricChoice::Iptables)
            {
                return false;
            }
            let omitted = omitted_faults(adapter_file, &spec.faults);
            kinds.retain(|kind| {
                missing_fault(adapter_file, kind).is_none()
                    && !omitted.contains(kind)
                    && !untested.check_fault(machine, spec, kind)
            });
            needs_each && !kinds.is_empty()
        });
        impossible
            .map(|case| Skipped {
                case: case.record.id,
                reason: "this machine cannot run it".to_owned(),
            })
            .collect()
    }

    /// The choices for experiments on each system: only the faults and the values of settings that the suite uses.
    pub(super) fn experiment_spaces(
        &self,
        cases: &[Case],
    ) -> BTreeMap<&'static str, ExperimentSpace> {
        let baseline = |subject: &Subject| {
            let is_own = |spec: &&RunSpec| {
                self.system_for(spec).is_some_and(|it| it.name() == subject.name())
            };
            let own = || cases.iter().map(|case| &case.spec).filter(is_own);
            let mut baseline = ExperimentSpace::new(&subject.adapter_file);
            baseline
                .restrict_faults(&Vec::from_iter(own().flat_map(faults_of).map(|kind| kind.name)));
            let used = BTreeSet::from_iter(own().flat_map(|spec| baseline.settings_of(spec)));
            for (name, _) in &used {
                let values = used.iter().filter(|it| it.0 == *name).map(|it| it.1.as_str());
                baseline.restrict(name, &Vec::from_iter(values));
            }
            (subject.name(), baseline)
        };
        self.all().map(baseline).collect()
    }

    /// The groups of these cases that share their controls.
    pub(super) fn control_groups<'a>(
        &self,
        cases: impl Iterator<Item = &'a Case>,
    ) -> Vec<ControlGroup<'_>> {
        let mut groups = BTreeMap::new();
        for (spec, subject) in
            cases.filter_map(|case| Some((&case.spec, self.system_for(&case.spec)?)))
        {
            let system = spec
                .text("adapter")
                .map_or(subject.name().to_owned(), |path| record::program::portable(&path));
            let parts = [system, spec.world.to_string()].into_iter().chain(spec.settings.clone());
            let setting = Vec::from_iter(parts).join(", ");
            let new = ControlGroup {
                system: &subject.adapter_file,
                setting: setting.clone(),
                specs: Vec::new(),
                tests_disks: false,
            };
            let group = groups.entry(setting).or_insert(new);
            group.specs.push(subject.applied_to(spec.clone()));
            group.tests_disks |=
                faults_of(spec).into_iter().any(crate::executor::controls::tests_disks);
        }
        groups.into_values().collect()
    }
}
