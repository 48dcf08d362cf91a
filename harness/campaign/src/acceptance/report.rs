//! What a campaign tells the user about each accepted finding.

use report::words;
use serde::{Deserialize, Serialize};

use super::{Entry, Label};

/// The remarks about one accepted finding, and the result of running its scenario.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EntryReport {
    pub label: Label,
    /// Number of times that the campaign ran the entry's scenario.
    pub runs: u32,
    /// The result of the scenario's runs, for example `its scenario still fails`.
    #[serde(default)]
    pub scenario: Option<String>,
    /// Warnings, for example that the entry is for another system.
    #[serde(default)]
    pub remarks: Vec<String>,
    /// Number of occurrences that an earlier release counted without storing their failures.
    #[serde(default)]
    pub earlier_runs: u64,
}

impl EntryReport {
    /// `mismatch` is the reason why the entry cannot apply to any run of the campaign, if there is one.
    pub(crate) fn new(entry: &Entry, mismatch: Option<String>) -> EntryReport {
        let remark = mismatch
            .map(|reason| format!("the entry does not apply: {reason}"))
            .or_else(|| entry.too_wide_warning());
        EntryReport { remarks: Vec::from_iter(remark), ..EntryReport::empty(entry.label()) }
    }

    pub(crate) fn empty(label: Label) -> EntryReport {
        EntryReport { label, runs: 0, scenario: None, remarks: Vec::new(), earlier_runs: 0 }
    }

    /// One report for each entry. Only one shard runs an entry's scenario, and its report is kept.
    pub(crate) fn without_duplicates(reports: &[EntryReport]) -> Vec<EntryReport> {
        let mut all: Vec<EntryReport> = Vec::new();
        for report in reports {
            let Some(known) = all.iter_mut().find(|known| known.label == report.label) else {
                all.push(report.clone());
                continue;
            };
            let earlier_runs = known.earlier_runs + report.earlier_runs;
            if known.runs < report.runs {
                known.clone_from(report);
            }
            known.earlier_runs = earlier_runs;
        }
        all
    }

    /// For example `occurred in 3 runs; its scenario still fails`.
    pub(crate) fn describe(&self, occurrences: u64) -> String {
        let mut parts = vec![match occurrences {
            0 => "not seen".to_owned(),
            runs => format!("occurred in {}", words::format_count(runs, "run")),
        }];
        parts.extend(
            self.scenario.iter().chain(&self.remarks).map(|part| platform::output::one_line(part)),
        );
        parts.join("; ")
    }
}
