//! Prepares the findings for a maintainer after a night. All findings get one pass before any gets
//! the next, so that a small budget leaves none of them out.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;
use report::trace::Trace;

use super::driver::Source;
use super::finding::{Finding, Stage};
use crate::acceptance::Accepted;
use crate::executor::child_runs::ChildRuns;
use crate::executor::file_tree::remove_folder;
use crate::executor::pool::cores;
use crate::explain::kept_test::KeptTest;
use crate::explain::oracle::Oracle;
use crate::explain::seeds::{SeedSweep, is_measured};
use crate::explain::shrink::{self, ShrinkSpec, ShrinkTarget};
use crate::explain::why::{self, WhySpec};
use crate::explain::{Verbosity, trace};
use crate::failure::FaultEffects;

/// One kind of work on all findings.
struct Pass {
    /// Its name for the user.
    doing: &'static str,
    /// The share of the remaining time that it may take.
    share: f64,
    /// Least time in which it is of use, for a sealed run and for a real one.
    sealed_min: Duration,
    real_min: Duration,
    is_due: fn(&Explainer<'_>, &Finding) -> bool,
    work: fn(&Explainer<'_>, &mut Finding, Duration) -> anyhow::Result<()>,
}

const SHRINKING: Pass = Pass {
    doing: "shrinking",
    share: 0.6,
    sealed_min: Duration::from_secs(5),
    real_min: Duration::from_secs(120),
    is_due: |_, finding| finding.progress() < Some(Stage::Shrunk),
    work: |explainer, finding, time| explainer.shrink(finding, time),
};

const PASSES: [Pass; 5] = [
    SHRINKING,
    Pass { share: 0.4, ..SHRINKING },
    Pass {
        doing: "tracing",
        share: 1.0,
        sealed_min: Duration::from_secs(2),
        real_min: Duration::MAX,
        is_due: |explainer, finding| Trace::read(&explainer.run_of(finding)).is_none(),
        work: |explainer, finding, _| {
            trace::trace(explainer.runs, &explainer.run_of(finding), &[]).map(drop)
        },
    },
    Pass {
        doing: "measuring the rate of",
        share: 0.6,
        is_due: |_, finding| finding.rate.is_none_or(|rate| !is_measured(rate)),
        work: |explainer, finding, time| explainer.measure(finding, time),
        ..SHRINKING
    },
    Pass {
        doing: "gathering the cause of",
        share: 1.0,
        sealed_min: Duration::from_secs(15),
        real_min: Duration::MAX,
        is_due: |explainer, finding| !explainer.run_of(finding).join("why.txt").exists(),
        work: |explainer, finding, time| explainer.why(finding, time),
    },
];

/// The share of its time in which `why` starts futures. It compares and traces them afterwards.
const BISECTING: f64 = 0.6;

/// Explains the findings of the search in `root`.
struct Explainer<'a> {
    runs: &'a ChildRuns,
    root: &'a Path,
    accepted: &'a Accepted,
    jobs: u16,
}

impl Explainer<'_> {
    fn run_of(&self, finding: &Finding) -> PathBuf {
        self.root.join(finding.smallest().folder.as_deref().unwrap_or_default())
    }

    fn shrink(&self, finding: &mut Finding, budget: Duration) -> anyhow::Result<()> {
        let run = self.run_of(finding);
        let mut spec = ShrinkSpec { budget, tries: 2, ..ShrinkSpec::new(&run) };
        spec.rerun.jobs = self.jobs;
        let needs = finding.needs.clone().unwrap_or_default();
        let goal = ShrinkTarget {
            failures: vec![finding.lead.in_any_workload()],
            accepted: self.accepted.clone(),
            needs,
        };
        let smaller = shrink::shrink_finding(self.runs, &spec, &goal)?;
        match smaller.run {
            _ if smaller.is_complete => {
                finding.set_smallest(self.root, &smaller.run.unwrap_or(run), Stage::Shrunk)
            }
            Some(run) => finding.set_smallest(self.root, &run, Stage::PartlyShrunk),
            None => {}
        }
        Ok(())
    }

    /// Adds runs with further seeds to its rate.
    fn measure(&self, finding: &mut Finding, time: Duration) -> anyhow::Result<()> {
        let run = self.run_of(finding);
        let mut rate = finding.rate.unwrap_or_default();
        let mut spec = KeptTest::of_run(&run, &[])?.spec(None)?;
        spec.seed = spec.seed.map(|seed| seed.wrapping_add(1 + u64::from(rate.runs)));
        let folder = run.join("seeds");
        let seeds = SeedSweep {
            spec,
            oracle: &Oracle {
                wanted: vec![finding.lead.in_any_workload()],
                accepted: self.accepted.clone(),
                faults: FaultEffects::Required,
            },
            folder: &folder,
            jobs: self.jobs.into(),
            deadline: Instant::now() + time,
        };
        let added = seeds.repeat(self.runs, is_measured)?.rate;
        rate.failed += added.failed;
        rate.runs += added.runs;
        finding.rate = Some(rate).filter(|rate| rate.runs > 0);
        remove_folder(&folder)
    }

    fn why(&self, finding: &Finding, time: Duration) -> anyhow::Result<()> {
        let budget = time.mul_f64(BISECTING);
        let mut spec = WhySpec { budget, futures: 2, ..WhySpec::new(self.run_of(finding)) };
        spec.rerun.jobs = self.jobs;
        why::why(self.runs, &spec, Verbosity::Silent).map(drop)
    }
}

/// Explains the findings that count until the deadline, unless the user stops that. Their pages
/// follow each step.
pub(crate) fn explain(
    runs: &ChildRuns,
    root: &Path,
    source: &mut dyn Source,
    accepted: &Accepted,
    deadline: Instant,
    jobs: usize,
) -> anyhow::Result<()> {
    let explainer = Explainer {
        runs,
        root,
        accepted,
        jobs: u16::try_from(jobs.min(cores())).unwrap_or(u16::MAX),
    };
    let left = |end: Instant| end.saturating_duration_since(Instant::now());
    for pass in &PASSES {
        let end = Instant::now() + left(deadline).mul_f64(pass.share);
        let least = |finding: &Finding| {
            if finding.smallest().is_sealed() { pass.sealed_min } else { pass.real_min }
        };
        let is_due = |finding: &Finding| {
            finding.counts()
                && finding.can_be_varied()
                && least(finding) <= left(deadline)
                && (pass.is_due)(&explainer, finding)
        };
        let mut due: Vec<usize> = (0..source.judge().findings.0.len())
            .filter(|position| is_due(&source.judge().findings.0[*position]))
            .collect();
        due.reverse();
        while let Some(position) = due.pop() {
            let finding = &mut source.judge().findings.0[position];
            let time = (left(end) / (due.len() as u32 + 1)).max(least(finding));
            if runs.is_stopped() || time > left(deadline) + Duration::from_millis(100) {
                continue;
            }
            output::note(&format!("{} finding {}", pass.doing, position + 1));
            // A finding stays one if it cannot be explained.
            if let Err(error) = (pass.work)(&explainer, finding, time) {
                output::note(&format!("warning: {}", output::chain(error.as_ref())));
            }
            finding.is_written = false;
            source.save()?;
        }
    }
    Ok(())
}
