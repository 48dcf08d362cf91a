//! Runs stateright on the model, and reports the findings.

use std::fmt;
use std::time::{Duration, Instant};

use stateright::{Checker, HasDiscoveries, Model, Property};
use workloads::checker::Verdict;

use super::cluster::Cluster;
use super::model::{Action, ClusterModel, ModelOptions};
use super::prefix::Start;

/// Limits of an exploration, which also ends with the first finding.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum number of actions from a starting state.
    pub depth: usize,
    /// Maximum number of generated states, including duplicates.
    pub states: usize,
    /// Maximum real time.
    pub time: Duration,
    /// Number of threads. They do not limit the exploration, but speed it up.
    pub threads: usize,
}

/// A violated property, with the actions that violate it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The property.
    pub property: &'static str,
    /// The starting state.
    pub start: Start,
    /// The actions from there. With one thread this is a shortest path.
    pub actions: Vec<String>,
}

/// Result of an exploration.
#[derive(Debug, Clone)]
pub struct ModelCheckReport {
    /// Number of generated states, including duplicates.
    pub generated: usize,
    /// Distinct states.
    pub states: usize,
    /// The longest path, as a number of states.
    pub depth_max: usize,
    /// The duration.
    pub elapsed: Duration,
    /// Whether everything within the bounds was explored.
    pub exhausted: bool,
    /// Violated properties.
    pub findings: Vec<Finding>,
    /// Coverage properties that held in some state.
    pub covered: Vec<&'static str>,
    /// Coverage properties that held in no state.
    pub uncovered: Vec<&'static str>,
}

/// Explores the model breadth first.
pub fn model_check(options: &ModelOptions, limits: Limits) -> ModelCheckReport {
    let start = Instant::now();
    let properties: Vec<Property<ClusterModel>> = ClusterModel::new(options.clone()).properties();
    let checker = ClusterModel::new(options.clone())
        .checker()
        .threads(limits.threads)
        .target_max_depth(limits.depth)
        .target_state_count(limits.states)
        .timeout(limits.time)
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join();
    let elapsed = start.elapsed();
    let discoveries = checker.discoveries();
    let discoveries_are_harmless = properties
        .iter()
        .filter(|property| property.expectation.discovery_is_failure())
        .all(|property| !discoveries.contains_key(property.name));
    let mut report = ModelCheckReport {
        generated: checker.state_count(),
        states: checker.unique_state_count(),
        depth_max: checker.max_depth(),
        elapsed,
        exhausted: discoveries_are_harmless
            && checker.max_depth() < limits.depth
            && checker.state_count() < limits.states
            && elapsed < limits.time,
        findings: Vec::new(),
        covered: Vec::new(),
        uncovered: Vec::new(),
    };
    for property in properties {
        let discovery = discoveries.get(property.name);
        match (property.expectation.discovery_is_failure(), discovery) {
            (true, None) => {}
            (true, Some(path)) => {
                let steps: Vec<(Cluster, Option<Action>)> = path.clone().into_vec();
                let start = steps.first().map_or(Start::Fresh, |(state, _)| state.start);
                let actions = steps
                    .into_iter()
                    .filter_map(|(state, action)| Some(state.describe(action?)))
                    .collect();
                report.findings.push(Finding { property: property.name, start, actions });
            }
            (false, Some(_)) => report.covered.push(property.name),
            (false, None) => report.uncovered.push(property.name),
        }
    }
    report
}

impl ModelCheckReport {
    /// Unknown without a state, or if one of the `required` coverage properties was never seen.
    pub(super) fn verdict(&self, required: &[&str]) -> Verdict {
        let is_seen = |name: &&str| self.covered.iter().any(|covered| covered == name);
        if !self.findings.is_empty() {
            Verdict::Invalid
        } else if self.states > 0 && required.iter().all(is_seen) {
            Verdict::Valid
        } else {
            Verdict::Unknown
        }
    }

    /// The report as text, with the verdict for these coverage properties.
    pub(super) fn text(&self, required: &[&str]) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = self.write(&mut text, required);
        text
    }

    fn write(&self, f: &mut impl fmt::Write, required: &[&str]) -> fmt::Result {
        writeln!(f, "states:    {} distinct, {} generated", self.states, self.generated)?;
        writeln!(f, "depth:     {}", self.depth_max)?;
        writeln!(f, "time:      {:.1} s", self.elapsed.as_secs_f64())?;
        let end = if self.exhausted { "everything within the bounds" } else { "a limit was hit" };
        writeln!(f, "explored:  {end}")?;
        for name in &self.covered {
            writeln!(f, "seen:      {name}")?;
        }
        for name in &self.uncovered {
            writeln!(f, "not seen:  {name}")?;
        }
        for finding in &self.findings {
            writeln!(f, "broken:    {}, from {:?}", finding.property, finding.start)?;
            for action in &finding.actions {
                writeln!(f, "           {action}")?;
            }
        }
        let verdict = match self.verdict(required) {
            Verdict::Valid if self.exhausted => "valid within the bounds",
            Verdict::Valid => "valid in the explored states; others within the bounds are left",
            Verdict::Unknown => "unknown: the states that this scope is about were not reached",
            Verdict::Invalid => "invalid",
        };
        writeln!(f, "verdict:   {verdict}")
    }
}

impl fmt::Display for ModelCheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &[])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_claims_only_the_explored_states() {
        let report = ModelCheckReport {
            generated: 9,
            states: 5,
            depth_max: 2,
            elapsed: Duration::ZERO,
            exhausted: true,
            findings: Vec::new(),
            covered: vec!["restart"],
            uncovered: vec!["snapshot"],
        };
        assert!(report.text(&["restart"]).ends_with("valid within the bounds\n"));
        assert!(report.text(&["snapshot"]).contains("verdict:   unknown"));
        let limited = ModelCheckReport { exhausted: false, ..report };
        assert!(limited.text(&["restart"]).contains("valid in the explored states"));
        assert_eq!(ModelCheckReport { states: 0, ..limited }.verdict(&[]), Verdict::Unknown);
    }
}
