//! Reads and checks one history, and verifies the result if requested.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use serde::Serialize;
use workloads::checker::{
    Budget, Check, CheckOptions, Method, Verdict, doubt_vacuous, explain_lookalikes,
};
use workloads::evidence::{self, Evidence};
use workloads::history::{Operation, Process, Recording};

use crate::anomalies::of_job;
use crate::checker::Checker;
use crate::history::Source;
use crate::memory;
use crate::promise::Part;
use crate::spending::STOPPED;
use crate::spending::{Ended, Spending, run_with_watchdog};

/// A history to check, with the options of the check.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) source: Source,
    pub(crate) model: String,
    pub(crate) checker: Checker,
    pub(crate) options: CheckOptions,
    pub(crate) time: Duration,
    pub(crate) memory: usize,
    pub(crate) doublecheck: bool,
    /// The workload of a combined run whose operations are checked. `None` for all operations.
    pub(crate) part: Option<Part>,
    /// The file or the folder that was given.
    pub(crate) path: PathBuf,
}

/// The result of a job.
pub(crate) struct Judged {
    pub(crate) check: Check,
    /// The operations. None if the checker was abandoned and still uses them.
    pub(crate) operations: Vec<Operation>,
    pub(crate) events: u64,
    pub(crate) notes: Vec<String>,
    /// A contradiction between two algorithms, or between a check and the verifier.
    pub(crate) contradiction: Option<String>,
    /// Whether the verifier confirmed the evidence, if it was asked.
    pub(crate) proved: Option<bool>,
    pub(crate) spent: Spent,
    /// Whether the checker did not stop, and still uses memory and threads.
    pub(crate) left_behind: bool,
}

impl Judged {
    /// Makes a valid verdict unknown after a contradiction or a signal. The signal may also have
    /// ended the writer of the history, so that only a part was read.
    fn doubt_valid(&mut self, is_stopped: bool) {
        let reason = match self.contradiction {
            Some(_) => "a defect of the checker",
            None if is_stopped => STOPPED,
            None => return,
        };
        if self.check.verdict == Verdict::Valid {
            let summary =
                "no violation was found, but that does not prove this history valid".to_owned();
            let unknown = Check::new(&self.check.name, Verdict::Unknown, summary);
            self.check = Check { reason: Some(reason.to_owned()), ..unknown };
            self.proved = self.proved.and(Some(false));
        }
    }
}

/// Resources used by a job.
#[derive(Debug, Clone, Copy, Default, Serialize, serde::Deserialize)]
pub(crate) struct Spent {
    /// Wall-clock time of the whole job.
    pub(crate) seconds: f64,
    /// The part of `seconds` that was spent reading the history.
    pub(crate) read_seconds: f64,
    /// CPU time of all threads.
    pub(crate) cpu_seconds: f64,
    /// The part of `cpu_seconds` that was spent reading the history.
    pub(crate) read_cpu_seconds: f64,
    /// Peak resident memory, without the executable.
    pub(crate) peak_memory_bytes: usize,
}

/// Executes a job within its budgets.
pub(crate) fn run_check_job(job: &Job) -> anyhow::Result<Judged> {
    memory::forget_peak();
    let cpu = memory::cpu_time();
    let spending = Arc::new(Spending::begin(job.time, job.memory));
    let name = job.source.name();
    let theirs = job.clone();
    let work = move |spending: &Spending| read_and_judge(&theirs, spending, cpu);
    let ended = run_with_watchdog(&spending, &name, work).context("cannot start a thread")?;
    let mut judged = match ended {
        Ended::Done(judged) => judged?,
        Ended::Panicked => return Err(CheckerPanicked.into()),
        Ended::LeftBehind(spent) => Judged {
            check: unknown(job, "the history could not be decided", spent),
            operations: Vec::new(),
            events: 0,
            notes: vec!["the checker did not stop in time and was abandoned".to_owned()],
            contradiction: None,
            proved: None,
            spent: Spent::default(),
            left_behind: true,
        },
    };
    judged.doubt_valid(record::stop::is_requested());
    if let Some(part) = job.part {
        judged.check = part.labelled(judged.check);
    }
    judged.spent.seconds = spending.elapsed().as_secs_f64();
    judged.spent.cpu_seconds = (memory::cpu_time() - cpu).as_secs_f64();
    judged.spent.peak_memory_bytes = memory::peak_resident_bytes();
    Ok(judged)
}

/// A panic of the checker: a defect of the harness, which must not look like bad input.
#[derive(Debug, thiserror::Error)]
#[error(
    "the checker panicked; this is a defect of the harness, and says nothing about the history"
)]
pub(crate) struct CheckerPanicked;

fn read_and_judge(job: &Job, spending: &Spending, cpu: Duration) -> anyhow::Result<Judged> {
    let history = job.source.operations(job.checker.ignores_times(), spending)?;
    let Recording { mut operations, events, mut notes } = history.recording;
    if let Some(part) = job.part {
        operations
            .retain(|operation| part.clients.contains_process(Process::Client(operation.process)));
    }
    let spent = Spent {
        read_seconds: spending.elapsed().as_secs_f64(),
        read_cpu_seconds: (memory::cpu_time() - cpu).as_secs_f64(),
        ..Spent::default()
    };
    let (mut contradiction, mut proved) = (None, None);
    let check = match history.spent {
        Some(spent) => unknown(job, "the history could not be read to the end", spent),
        None if operations.is_empty() => unknown(
            job,
            "no operation was recorded",
            "a history without operations is inconclusive".to_owned(),
        ),
        None => {
            let judging = || format!("judge {}", job.source.name());
            let mut check =
                job.checker.check(&operations, &job.options, spending).with_context(judging)?;
            if job.doublecheck {
                (contradiction, proved) = second_opinion(job, &check, &operations, spending)?;
            }
            if proved == Some(false) && contradiction.is_none() {
                notes.push("the verifier could not confirm the verdict".to_owned());
            }
            check = of_job::name(check, job, &operations, spending);
            let (kind, initial) = (job.checker.model_kind(), job.options.initial.as_ref());
            doubt_vacuous(&mut check, &operations, kind, initial);
            explain_lookalikes(&mut check, &operations);
            check
        }
    };
    Ok(Judged {
        check,
        operations,
        events,
        notes,
        contradiction,
        proved,
        spent,
        left_behind: false,
    })
}

/// Checks the history again with the general search, and verifies the evidence. Returns the contradiction, if there is
/// one, and whether the evidence is a proof.
fn second_opinion(
    job: &Job,
    check: &Check,
    operations: &[Operation],
    budget: &dyn Budget,
) -> anyhow::Result<(Option<String>, Option<bool>)> {
    if check.verdict == Verdict::Unknown {
        return Ok((None, None));
    }
    let evidence = Evidence::of(check, &job.model, job.checker.property(), &job.options);
    let proved = match evidence::verify(&evidence, operations).outcome {
        evidence::Outcome::Refuted(why) => {
            return Ok((Some(format!("the evidence is wrong: {why}")), Some(false)));
        }
        outcome => Some(outcome == evidence::Outcome::Confirmed),
    };
    let options = CheckOptions { method: Method::Search, ..job.options.clone() };
    let second = job
        .checker
        .check(operations, &options, budget)
        .map_err(|error| anyhow!("cannot check {} again: {error}", job.source.name()))?;
    let differs = second.verdict != Verdict::Unknown && second.verdict != check.verdict;
    let contradiction = differs.then(|| {
        format!(
            "the checkers disagree: the fastest algorithm says {:?}, the search says {:?}",
            check.verdict, second.verdict
        )
    });
    Ok((contradiction, proved))
}

fn unknown(job: &Job, summary: &str, reason: String) -> Check {
    let check = Check::new(job.checker.property(), Verdict::Unknown, summary.to_owned());
    Check { reason: Some(reason), ..check }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contradiction_or_a_signal_leaves_no_valid_verdict() {
        let after = |verdict, contradiction: Option<&str>, is_stopped| {
            let mut judged = Judged {
                check: Check::new("linearizable", verdict, String::new()),
                operations: Vec::new(),
                events: 0,
                notes: Vec::new(),
                contradiction: contradiction.map(str::to_owned),
                proved: None,
                spent: Spent::default(),
                left_behind: false,
            };
            judged.doubt_valid(is_stopped);
            judged.check.verdict
        };
        assert_eq!(after(Verdict::Valid, None, false), Verdict::Valid);
        assert_eq!(after(Verdict::Valid, None, true), Verdict::Unknown);
        assert_eq!(after(Verdict::Valid, Some("they differ"), false), Verdict::Unknown);
        assert_eq!(after(Verdict::Invalid, None, true), Verdict::Invalid);
    }
}
