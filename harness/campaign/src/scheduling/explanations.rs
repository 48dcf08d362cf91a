//! Shrinks, traces and measures the findings after a campaign's last run. Every finding gets one pass
//! before any finding gets the next, so that a small budget leaves none of them out.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::output;
use report::trace::Trace;
use runner::failure::Failure;
use runner::failure::{FaultEffects, is_limit};
use runner::run::Run;
use runner::run::records::own_files;

use super::read_outcome::read_smaller_run;
use super::{Driver, RunSource};
use crate::executor::node_data;
use crate::executor::pool::cores;
use crate::explain::kept_test::KeptTest;
use crate::explain::oracle::Oracle;
use crate::explain::seeds::{SeedSweep, is_measured};
use crate::explain::seek::Seek;
use crate::explain::shrink::{self, ShrinkSpec, ShrinkTarget};
use crate::explain::why::{self, WhySpec};
use crate::explain::{Verbosity, crash_stack, trace};
use crate::grouping::Finding;
use crate::outcome::{Explanation, ShrinkStage};

/// One kind of work that is done for each finding in turn, such as shrinking.
struct ExplanationPass {
    /// The words before `finding 1` in the progress message.
    activity: &'static str,
    /// The fraction of the remaining time that the pass may take for all findings together.
    share: f64,
    /// Minimum time in which the pass achieves anything for a simulated run.
    simulated_min: Duration,
    /// Minimum time in which the pass achieves anything for a real run.
    real_min: Duration,
    /// Whether the pass helps with a missed limit, which holds only for the load of its run.
    suits_limits: bool,
    is_due: fn(&Driver<'_>, &Finding) -> bool,
    /// Works on a finding for about the given time, and returns the finding's new explanation.
    work: fn(&Driver<'_>, &Finding, Duration) -> anyhow::Result<Explanation>,
}

const SHRINKING: ExplanationPass = ExplanationPass {
    activity: "shrinking",
    share: 0.6,
    simulated_min: Duration::from_secs(5),
    real_min: Duration::from_secs(120),
    suits_limits: false,
    is_due: |_, finding| finding.explanation.shrink_stage() < Some(ShrinkStage::Shrunk),
    work: |driver, finding, time| driver.shrink(finding, time),
};

const PASSES: [ExplanationPass; 7] = [
    ExplanationPass {
        activity: "getting the stack of",
        share: 0.5,
        simulated_min: Duration::MAX,
        real_min: Duration::from_secs(5),
        suits_limits: false,
        is_due: |driver, finding| {
            let lacks_stack =
                |run: Run| run.find(finding.signature()).is_some_and(Failure::lacks_stack);
            finding.explanation.stack.is_none()
                && Run::read(&driver.smallest_run(finding)).is_ok_and(lacks_stack)
        },
        work: |driver, finding, time| {
            let (run, deadline) = (driver.smallest_run(finding), Instant::now() + time);
            let stack = crash_stack::find(driver.runs, &run, finding.signature(), deadline)?;
            Ok(Explanation { stack, ..finding.explanation.clone() })
        },
    },
    ExplanationPass {
        activity: "looking in short simulated runs for",
        share: 0.4,
        simulated_min: Duration::MAX,
        real_min: Duration::from_secs(5),
        suits_limits: false,
        is_due: |driver, finding| {
            let system = finding.profile.system.as_str();
            driver.follow_ups.spaces.get(system).is_some_and(|it| it.may_simulate)
        },
        work: |driver, finding, time| driver.seek(finding, time),
    },
    SHRINKING,
    // Findings that were quick to shrink have left time for the others.
    ExplanationPass { share: 0.4, ..SHRINKING },
    ExplanationPass {
        activity: "tracing",
        share: 1.0,
        simulated_min: Duration::from_secs(2),
        real_min: Duration::MAX,
        suits_limits: false,
        is_due: |driver, finding| Trace::read(&driver.smallest_run(finding)).is_none(),
        work: |driver, finding, _| {
            trace::trace(driver.runs, &driver.smallest_run(finding), &[])?;
            Ok(finding.explanation.clone())
        },
    },
    ExplanationPass {
        activity: "measuring the failure rate of",
        share: 0.6,
        suits_limits: true,
        is_due: |_, finding| finding.explanation.rate.is_none_or(|rate| !is_measured(rate)),
        work: |driver, finding, time| driver.measure_rate(finding, time),
        ..SHRINKING
    },
    ExplanationPass {
        activity: "collecting diagnostics for",
        share: 1.0,
        simulated_min: Duration::from_secs(15),
        real_min: Duration::MAX,
        suits_limits: false,
        is_due: |driver, finding| !driver.smallest_run(finding).join("why.txt").exists(),
        work: |driver, finding, time| driver.why(finding, time),
    },
];

/// The fraction of its time in which `why` starts runs. It needs the rest to compare and trace them.
const BISECTING_SHARE: f64 = 0.6;

impl Driver<'_> {
    /// Runs all passes until `deadline` or until the user interrupts. The pages are updated after each step.
    pub(super) fn explain_findings(
        &mut self,
        source: &mut dyn RunSource,
        deadline: Instant,
    ) -> anyhow::Result<()> {
        let left = |end: Instant| end.saturating_duration_since(Instant::now());
        for pass in &PASSES {
            let end = Instant::now() + left(deadline).mul_f64(pass.share);
            let minimum = |finding: &Finding| {
                if finding.smallest.run.is_simulated { pass.simulated_min } else { pass.real_min }
            };
            let findings = (1..).zip(self.recorder.evaluation.findings.clone());
            let due = Vec::from_iter(findings.filter(|(_, it)| {
                it.can_be_explained()
                    && (pass.suits_limits || !is_limit(&it.signature().check))
                    && minimum(it) <= left(deadline)
                    && (pass.is_due)(self, it)
            }));
            for (position, (number, finding)) in due.iter().enumerate() {
                let time = (left(end) / (due.len() - position) as u32).max(minimum(finding));
                if self.runs.is_stopped()
                    || time > left(deadline) + Duration::from_millis(100)
                    || !self.has_disk_space()
                {
                    continue;
                }
                output::note(&format!("{} finding {number}", pass.activity));
                match (pass.work)(self, finding, time) {
                    Ok(explanation) => self.recorder.record_explanation(explanation),
                    // The finding counts whether or not it can be explained.
                    Err(error) => output::note(&format!(
                        "warning: {}",
                        output::format_error_chain(error.as_ref())
                    )),
                }
                // The pass has put its runs below the folder of the run that it explains.
                node_data::make_sparse(&self.smallest_run(finding));
                self.save(source)?;
            }
        }
        Ok(())
    }

    fn smallest_run(&self, finding: &Finding) -> PathBuf {
        self.recorder.root.join(finding.smallest.run.folder.as_deref().unwrap_or_default())
    }

    /// Number of concurrent runs for explanations. They are mostly simulated, and keep a core busy each.
    fn busy_jobs(&self) -> u16 {
        u16::try_from(self.jobs.min(cores())).unwrap_or(u16::MAX)
    }

    fn oracle(&self, finding: &Finding) -> Oracle {
        Oracle {
            wanted: vec![finding.signature().in_any_workload()],
            consequences: Vec::new(),
            accepted: self.recorder.campaign.accepted.clone(),
            faults: FaultEffects::Required,
        }
    }

    /// The explanation of `finding` with the run in `folder` as its smallest, if that run can be read.
    fn with_smaller_run(
        &self,
        finding: &Finding,
        folder: Option<PathBuf>,
        stage: ShrinkStage,
    ) -> Explanation {
        let explanation = finding.explanation.clone();
        match folder.and_then(|it| read_smaller_run(&self.recorder.root, &it, finding.signature()))
        {
            // The measured rate was that of the larger run.
            Some(run) => {
                Explanation { smaller_run: Some(Arc::new(run)), stage, rate: None, ..explanation }
            }
            None => explanation,
        }
    }

    fn seek(&self, finding: &Finding, time: Duration) -> anyhow::Result<Explanation> {
        let seek = Seek {
            run: &self.smallest_run(finding),
            oracle: &self.oracle(finding),
            needs: &finding.required_faults_and_settings().cloned().unwrap_or_default(),
            jobs: self.busy_jobs().into(),
            deadline: Instant::now() + time,
        };
        Ok(self.with_smaller_run(finding, seek.first_hit(self.runs)?, ShrinkStage::Reduced))
    }

    fn shrink(&self, finding: &Finding, budget: Duration) -> anyhow::Result<Explanation> {
        let start = self.smallest_run(finding);
        let mut spec = ShrinkSpec { budget, tries: 2, ..ShrinkSpec::new(&start) };
        spec.rerun.jobs = self.busy_jobs();
        let target = ShrinkTarget {
            failures: vec![finding.signature().in_any_workload()],
            accepted: self.recorder.campaign.accepted.clone(),
            needs: finding.required_faults_and_settings().cloned().unwrap_or_default(),
        };
        let shrunk = shrink::shrink_finding(self.runs, &spec, &target)?;
        let (folder, stage) = match shrunk.is_complete {
            true => (shrunk.run.or(Some(start)), ShrinkStage::Shrunk),
            false => (shrunk.run, ShrinkStage::PartlyShrunk),
        };
        Ok(self.with_smaller_run(finding, folder, stage))
    }

    /// Runs the finding's smallest scenario with further seeds, and counts how often it fails.
    fn measure_rate(&self, finding: &Finding, time: Duration) -> anyhow::Result<Explanation> {
        let run = self.smallest_run(finding);
        let mut rate = finding.explanation.rate.unwrap_or_default();
        let mut spec = KeptTest::of_run(&Run::read(&run)?, &[])?.spec(None)?;
        spec.seed = spec.seed.map(|seed| seed.wrapping_add(1 + u64::from(rate.runs)));
        let oracle = &self.oracle(finding);
        let folder = &run.join("seeds");
        let sweep = SeedSweep {
            spec,
            oracle,
            folder,
            jobs: self.busy_jobs().into(),
            deadline: Instant::now() + time,
        };
        let added = sweep.repeat(self.runs, is_measured)?.rate;
        rate.failed += added.failed;
        rate.runs += added.runs;
        own_files::delete_recorded_files(folder)?;
        Ok(Explanation {
            rate: Some(rate).filter(|rate| rate.runs > 0),
            ..finding.explanation.clone()
        })
    }

    fn why(&self, finding: &Finding, time: Duration) -> anyhow::Result<Explanation> {
        let budget = time.mul_f64(BISECTING_SHARE);
        let mut spec = WhySpec { budget, futures: 2, ..WhySpec::new(self.smallest_run(finding)) };
        spec.rerun.jobs = self.busy_jobs();
        why::why(self.runs, &spec, Verbosity::Silent)?;
        Ok(finding.explanation.clone())
    }
}
