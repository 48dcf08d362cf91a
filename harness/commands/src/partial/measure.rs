//! The effects of a partial partition in one run, and in all runs of a system.

use std::path::Path;

use record::FaultOutcome;
use report::results::{RoleSample, election_times};
use report::words;
use runner::run::Run;
use serde::Serialize;
use workloads::checker::Check;

/// The placeholder for a metric in a cell whose runs show no effect.
const NOT_MEASURED: &str = "not measured";

/// The effects of the partition in one run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Effect {
    /// The folder of the run, relative to that of the table.
    pub(super) folder: String,
    /// The longest time without a successful write, as in the summary of the run, in nanoseconds.
    pub(super) without_service: u64,
    /// Number of times that another node became the leader while the partition was in force.
    pub(super) leader_changes: u64,
    /// Number of acknowledged elements that were lost; none if the workload does not count them.
    pub(super) lost: Option<u64>,
    pub(super) exit_code: i32,
}

impl Effect {
    /// Reads the files of a run. None if the partition was not in force.
    pub(super) fn read(
        root: &Path,
        folder: &str,
        exit_code: i32,
    ) -> anyhow::Result<Option<Effect>> {
        let run = Run::read(&root.join(folder))?;
        let results = run.checked()?;
        let fault = run.faults.iter().find(|fault| fault.outcome == FaultOutcome::Installed);
        let times = fault.and_then(|fault| fault.until_healed().map(|it| (it.start, it.end)));
        let Some((from, to)) = times else { return Ok(None) };
        let metrics = run.metrics.clone().unwrap_or_default();
        let Some(outage) = metrics.faults.iter().find_map(|fault| fault.write_outage) else {
            return Ok(None);
        };
        Ok(Some(Effect {
            folder: folder.to_owned(),
            without_service: outage.time,
            leader_changes: leader_changes(run.roles(), from, to),
            lost: results.checks.iter().filter_map(lost).reduce(u64::saturating_add),
            exit_code,
        }))
    }
}

/// Number of leader changes between two times. If several nodes believe they lead, the one with the highest term
/// counts.
fn leader_changes(samples: &[RoleSample], from: u64, to: u64) -> u64 {
    election_times(samples).iter().filter(|time| (from..=to).contains(*time)).count() as u64
}

fn lost(check: &Check) -> Option<u64> {
    let lost = check.measurements.iter().find(|measured| measured.name == "lost");
    lost.and_then(|measured| measured.value.as_u64())
}

/// The runs of one system in one scenario.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Cell {
    pub(super) system: String,
    pub(super) scenario: &'static str,
    pub(super) effects: Vec<Effect>,
    /// Reasons why runs have no effect to show.
    pub(super) failures: Vec<String>,
}

impl Cell {
    /// The median of the time without service, with the shortest and the longest.
    pub(super) fn without_service(&self) -> String {
        let times = self.effects.iter().map(|effect| effect.without_service);
        let Some([least, middle, most]) = spread(times) else { return NOT_MEASURED.to_owned() };
        let seconds = |time: u64| format!("{:.1}", time as f64 / 1e9);
        format!("{} s ({} to {})", seconds(middle), seconds(least), seconds(most))
    }

    /// The median number of leader changes, with the lowest and the highest.
    pub(super) fn leader_changes(&self) -> String {
        let changes = self.effects.iter().map(|effect| effect.leader_changes);
        let Some([least, middle, most]) = spread(changes) else { return NOT_MEASURED.to_owned() };
        format!("{middle} ({least} to {most})")
    }

    /// The number of lost elements in all runs.
    pub(super) fn lost_count_text(&self) -> String {
        let lost = self.effects.iter().filter_map(|effect| effect.lost).reduce(u64::saturating_add);
        lost.map_or(NOT_MEASURED.to_owned(), words::count)
    }
}

/// The least, the middle and the greatest value; none without any.
fn spread(values: impl Iterator<Item = u64>) -> Option<[u64; 3]> {
    let mut values: Vec<u64> = values.collect();
    values.sort_unstable();
    Some([*values.first()?, values[values.len() / 2], *values.last()?])
}

#[cfg(test)]
mod tests {
    use record::NodeId;
    use report::results::NodeRole;

    use super::*;

    fn sample(time: u64, leaders: &[(u16, u64)]) -> RoleSample {
        let role = |term| NodeRole { role: "leader".to_owned(), term, committed: None };
        let nodes = leaders.iter().map(|&(node, term)| (NodeId(node), role(term)));
        RoleSample { time, nodes: nodes.collect() }
    }

    #[test]
    fn the_leader_with_the_highest_term_counts() {
        let samples = [
            sample(1, &[(1, 1)]),
            sample(2, &[(2, 2)]),
            // The old leader does not know yet.
            sample(11, &[(2, 2), (3, 3)]),
            sample(12, &[]),
            sample(13, &[(3, 3)]),
            sample(14, &[(2, 4)]),
            sample(21, &[(1, 5)]),
        ];
        assert_eq!(leader_changes(&samples, 10, 20), 2);
    }

    #[test]
    fn a_spread_has_the_middle_value() {
        assert_eq!(spread([5, 1, 9, 2, 3].into_iter()), Some([1, 3, 9]));
        assert_eq!(spread(std::iter::empty()), None);
    }
}
