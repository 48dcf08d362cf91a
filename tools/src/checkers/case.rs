//! Measures one case, in a separate process.

use std::time::Duration;

use check::budget::CheckBudget;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeVal;
use platform::memory;
use serde::{Deserialize, Serialize};
use synthetic::{SyntheticOptions, find_synthetic_model, generate};
use thiserror::Error;
use workloads::checker::{CheckOptions, Verdict, checker};
use workloads::history::Operation;

use super::grid::Case;

/// Number of seeds to try until a history has a suitable operation for the violation.
const SEEDS_MAX: u64 = 8;

/// The measurement of a case.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Measured {
    /// The verdict. None if the violation could not be planted.
    pub(super) verdict: Option<Verdict>,
    /// Summary of the verdict, or the reason why there is none.
    pub(super) summary: String,
    /// Number of operations in the history.
    pub(super) operations: usize,
    /// CPU time of the check, user and system.
    pub(super) cpu_seconds: f64,
    /// Memory of the process before the check, mostly the history.
    pub(super) history_bytes: u64,
    /// Peak memory of the process during the check, including the history.
    pub(super) peak_bytes: u64,
}

/// A case that could not be measured.
#[derive(Debug, Error)]
pub(super) enum CaseError {
    #[error("there is no checker, or no test histories, for {0}")]
    Unknown(String),
    #[error("cannot read the CPU time")]
    Cpu(#[source] nix::Error),
    #[error("cannot check the history")]
    Judge(#[source] workloads::model::UnsuitableOperation),
}

impl Case {
    /// Generates the history. None if the violation could not be planted.
    pub(super) fn generate_history(&self) -> Result<Option<Vec<Operation>>, CaseError> {
        let model = find_synthetic_model(&self.model).ok_or_else(|| self.unknown())?;
        let violation = match &self.violation {
            None => None,
            Some(name) => Some(model.violation(name).ok_or_else(|| self.unknown())?),
        };
        let history = (self.seed..self.seed + SEEDS_MAX).find_map(|seed| {
            let options = SyntheticOptions {
                operations: self.operations,
                concurrency: self.concurrency,
                crash_rate: self.crash_rate,
                keys: self.keys,
                at: 0.5,
                seed,
            };
            generate(model, violation, &options)
        });
        Ok(history.map(|(history, _)| history))
    }

    fn unknown(&self) -> CaseError {
        CaseError::Unknown(format!("{} {}", self.model, self.property))
    }
}

/// Generates the history and judges it.
pub(super) fn measure(case: &Case, time: Duration, bytes: usize) -> Result<Measured, CaseError> {
    let unknown = || case.unknown();
    let judge = checker(&case.model, Some(&case.property)).ok_or_else(unknown)?;
    let Some(history) = case.generate_history()? else {
        return Ok(Measured {
            verdict: None,
            summary: format!(
                "no history with the intended violation could be generated in {SEEDS_MAX} seeds"
            ),
            operations: 0,
            cpu_seconds: 0.0,
            history_bytes: 0,
            peak_bytes: 0,
        });
    };
    reset_peak();
    let history_bytes = memory::of_process(std::process::id()).unwrap_or(0);
    let options = CheckOptions::default();
    let before = cpu().map_err(CaseError::Cpu)?;
    let budget = CheckBudget::start(time, bytes);
    let check = (judge.check)(&history, &options, &budget).map_err(CaseError::Judge)?;
    Ok(Measured {
        verdict: Some(check.verdict),
        summary: check.reason.unwrap_or(check.summary),
        operations: history.len(),
        cpu_seconds: cpu().map_err(CaseError::Cpu)? - before,
        history_bytes,
        peak_bytes: memory::peak_of_process(std::process::id()).unwrap_or(0),
    })
}

/// CPU seconds of this process, user and system.
fn cpu() -> Result<f64, nix::Error> {
    let usage = getrusage(UsageWho::RUSAGE_SELF)?;
    Ok(seconds(usage.user_time()) + seconds(usage.system_time()))
}

/// Converts a time of the kernel to seconds.
fn seconds(time: TimeVal) -> f64 {
    time.tv_sec() as f64 + time.tv_usec() as f64 / 1e6
}

/// Resets the kernel's peak memory of this process (proc(5), `/proc/pid/clear_refs`).
fn reset_peak() {
    // If this fails, the peak includes the generation of the history.
    let _ = std::fs::write("/proc/self/clear_refs", "5");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(violation: Option<&str>) -> Case {
        Case {
            model: "counter".to_owned(),
            property: "counter-bounds".to_owned(),
            violation: violation.map(str::to_owned),
            operations: 500,
            concurrency: 5,
            crash_rate: 0.01,
            keys: 1,
            seed: 1,
        }
    }

    #[test]
    fn verdicts_are_those_of_the_construction() {
        let verdict = |violation| {
            measure(&case(violation), Duration::from_secs(60), 1 << 30).unwrap().verdict
        };
        assert_eq!(verdict(None), Some(Verdict::Valid));
        assert_eq!(verdict(Some("counter-too-high")), Some(Verdict::Invalid));
    }

    #[test]
    fn memory_and_time_are_measured() {
        let measured = measure(&case(None), Duration::from_secs(60), 1 << 30).unwrap();
        assert!(measured.peak_bytes >= measured.history_bytes && measured.history_bytes > 0);
        assert!(measured.cpu_seconds >= 0.0);
    }

    #[test]
    fn a_model_without_a_checker_is_refused() {
        let case = Case { property: "kettle".to_owned(), ..case(None) };
        assert!(measure(&case, Duration::from_secs(1), 1).is_err());
    }
}
