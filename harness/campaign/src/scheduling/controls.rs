//! Runs the negative controls of a campaign, and records their failures like those of any other run.

use platform::output;
use report::checklist::CONTROL;
use runner::run::RunSpec;
use runner::run::phases::control::Observed;
use runner::run::spec::random_seed;
use systems::Adapter;

use super::read_outcome::{FinishedRun, read_outcome};
use super::started::{note_start, remove_note};
use super::{Driver, RunPlan};
use crate::evaluation::controls::{has_passed, title};
use crate::executor::controls::{self, Control};
use crate::executor::folder::RUNS;
use crate::executor::jobs::Job;
use crate::outcome::RunPurpose;

/// Runs that share their negative controls, because they have the same system, settings and `--world`.
pub(crate) struct ControlGroup<'a> {
    pub system: &'a Adapter,
    /// A label that tells this group from the campaign's other groups. Empty if there is only one group.
    pub setting: String,
    pub(crate) specs: Vec<RunSpec>,
    /// Whether the runs have disk faults. Only then must the nodes keep their data where those faults act.
    pub(crate) tests_disks: bool,
}

impl Driver<'_> {
    /// Runs the controls of each group, and warns at once if one fails. The results replace those of an
    /// earlier command, because the user may have repaired the adapter file since.
    pub(crate) fn run_controls(&mut self, groups: &[ControlGroup<'_>]) -> anyhow::Result<()> {
        if !groups.is_empty() && !self.has_disk_space() {
            return Ok(());
        }
        self.recorder.campaign.journal.controls.clear();
        for group in groups.iter().filter(|group| group.system.external.is_none()) {
            for spec in controls::plan(group.system, &group.specs, group.tests_disks)? {
                let observed = controls::with_attempts(&spec, |spec| self.run_control(spec))?;
                if self.runs.is_stopped() {
                    return Ok(());
                }
                let setting = group.setting.clone();
                let control = Control { workload: spec.workload.clone(), setting, observed };
                if !has_passed(&control) {
                    output::note(&format!("warning: {}", title(&control)));
                }
                self.recorder.campaign.journal.controls.push(control);
            }
        }
        Ok(())
    }

    /// Executes one control run. Also returns whether the run may have failed, or was stopped.
    fn run_control(&mut self, spec: RunSpec) -> anyhow::Result<(Observed, bool)> {
        let root = self.recorder.root.clone();
        let name = format!("{CONTROL}-{}-{}", spec.workload, random_seed());
        let mut job = Job::new(&name, spec.clone(), spec.seed.unwrap_or_default(), name.clone());
        let plan = RunPlan { purpose: RunPurpose::Preflight, ..RunPlan::default() };
        let plan = note_start(&root, &mut job, plan)?;
        let out = root.join(RUNS).join(job.slot);
        let Some(child) = controls::execute(self.runs, &spec, &out)? else {
            remove_note(&out)?;
            return Ok((Observed::NotMade { reason: "stopped".to_owned() }, true));
        };
        let (observed, evidence) = (child.control_result(), &child.evidence());
        let has_failed = !evidence.failures.is_empty() || evidence.was_disk_too_full();
        if has_failed {
            let run = FinishedRun {
                spec: &spec,
                child: &child,
                evidence,
                error: "",
                was_cut_short: false,
            };
            self.record(vec![read_outcome(&root, plan, &run)]);
        } else if observed.has_failed() {
            remove_note(&out)?;
        } else {
            child.remove();
        }
        Ok((observed, has_failed || child.interrupted))
    }
}
