//! Violations that were found, each kind once.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::{exit_code, recorded_run, terminal, words};
use serde::{Deserialize, Serialize};
use workloads::checker::{Check, Verdict, checker};

use super::behaviour::shape;
use crate::commands::suite::RunRecord;

/// Most steps of an explanation that are printed.
const STEPS_MAX: usize = 6;
/// The promise of the checks that are not about the history.
const HEALTHY_NODES: &str = "Nodes keep running, and agree on their state.";

/// A kind of violation, described by the first one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Finding {
    /// The check, and for checks without explanations the shape of its summary.
    kind: String,
    /// The kinds of anomaly. One defect often shows as several, so one in common is enough. The
    /// guarantees of watches and revisions break one by one, so only the first anomaly counts there.
    anomalies: BTreeSet<String>,
    /// Further violations in its runs, such as `watch: reliable`, each with the folder of the first
    /// run that had it. They may be consequences, or defects that this one would otherwise hide.
    pub(super) also: BTreeMap<String, String>,
    /// Time from the start of the search to the first one, in seconds.
    pub(super) after: f64,
    /// The broken promise.
    pub(super) promise: String,
    pub(super) summary: String,
    /// The operations that the explanation names.
    pub(super) operations: Vec<String>,
    pub(super) explanation: Vec<String>,
    /// The command that repeats it.
    pub(super) command: String,
    /// The folder of the run, relative to that of the search; none for a simulated cluster.
    pub(super) folder: Option<String>,
    seed: u64,
    /// Number of runs with it, without repetitions.
    times: u64,
    /// Number of repetitions, and of those that had the violation again.
    repeated: u32,
    confirmed: u32,
}

impl Finding {
    /// The violation of a run, if it has one.
    pub(super) fn of_run(root: &Path, run: &RunRecord) -> Option<Finding> {
        let folder =
            root.join(run.folder.as_ref().filter(|_| run.exit_code == exit_code::INVALID)?);
        let results = recorded_run::results(&folder).ok()?;
        let check = results.checks.iter().find(|check| check.verdict == Verdict::Invalid)?;
        // An early progress notification also makes changes seem to be missing.
        let cause = check.anomalies.iter().min_by_key(|it| it.kind != "bookmarkable");
        let anomaly = cause.map(|it| (&it.operations[..], &it.explanation[..]));
        let other =
            check.counterexamples.first().map(|it| (&it.operations[..], &it.explanation[..]));
        let (operations, explanation) = anomaly.or(other).unwrap_or_default();
        let summary = format!("{}: {}", check.name, check.summary);
        let expected = ::check::promise::expectations_of_run(&folder).unwrap_or_default();
        let expected = expected.iter().find(|it| it.property == check.name);
        let is_of_watches = expected.is_some_and(|it| it.model == "watch");
        let checker = expected.and_then(|it| checker(it.model, Some(it.property)));
        let mut finding = Finding {
            kind: kind(check),
            anomalies: match cause {
                Some(cause) if is_of_watches => BTreeSet::from([cause.kind.clone()]),
                _ => check.anomalies.iter().map(|it| it.kind.clone()).collect(),
            },
            promise: checker.map_or(HEALTHY_NODES, |it| it.about).to_owned(),
            summary,
            operations: operations.iter().map(terminal::operation_line).collect(),
            explanation: explanation.to_vec(),
            command: run.command.clone(),
            folder: run.folder.clone(),
            seed: run.seed,
            ..Finding::default()
        };
        let invalid = results.checks.iter().filter(|it| it.verdict == Verdict::Invalid);
        let mut others: BTreeSet<String> = invalid
            .flat_map(|it| symptoms(&kind(it), it.anomalies.iter().map(|it| &it.kind)))
            .collect();
        for own in symptoms(&finding.kind, finding.anomalies.iter()) {
            others.remove(&own);
        }
        finding.also = others.into_iter().zip(run.folder.iter().cloned().cycle()).collect();
        Some(finding)
    }

    /// All violations of its run, its own included.
    pub(super) fn symptoms(&self) -> BTreeSet<String> {
        let mut all = symptoms(&self.kind, self.anomalies.iter());
        all.extend(self.also.keys().cloned());
        all
    }

    /// The violation of a simulated cluster. `more` has further arguments of its command.
    #[cfg(feature = "simulation")]
    pub(super) fn simulated(seed: u64, violation: &str, more: &str) -> Finding {
        let mut lines = violation.lines().map(str::to_owned);
        let summary = lines.next().unwrap_or_default();
        let arguments = [format!("simulate --seeds {seed} --trace{more}")];
        Finding {
            kind: format!("simulated: {}", shape(&summary)),
            promise: "The invariants of Raft hold, and the history is linearizable.".to_owned(),
            summary: format!("in a simulated cluster: {summary}"),
            explanation: lines.collect(),
            command: crate::run::command_line::with_arguments(&arguments),
            ..Finding::default()
        }
    }

    fn is_like(&self, other: &Finding) -> bool {
        self.kind == other.kind
            && (self.anomalies == other.anomalies || !self.anomalies.is_disjoint(&other.anomalies))
    }

    /// Such as `in 4 runs, and in 3 of 3 repetitions`.
    pub(super) fn frequency(&self) -> String {
        let runs = format!("in {}", words::counted(self.times, "run"));
        match self.repeated {
            0 => runs,
            all => format!("{runs}, and in {} of {all} repetitions", self.confirmed),
        }
    }
}

/// The name of a check. A check without explanations, such as `crash`, can fail for unrelated causes,
/// so the shape of its first cause is added.
fn kind(check: &Check) -> String {
    if check.anomalies.is_empty() && check.counterexamples.is_empty() {
        let first = check.summary.split(" (and ").next().unwrap_or_default();
        shape(&format!("{}: {first}", check.name))
    } else {
        check.name.clone()
    }
}

/// Names of the violations of a check: one for each kind of anomaly, or else that of the check.
fn symptoms<'a>(check: &str, anomalies: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    let mut names: BTreeSet<String> = anomalies.map(|kind| format!("{check}: {kind}")).collect();
    if names.is_empty() {
        names.insert(check.to_owned());
    }
    names
}

/// The part of a violation that is new, with a text for people.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Novelty {
    Finding(String),
    /// It is a known finding, but its run has another violation that no run had before.
    Symptom(String),
    None,
}

/// All findings.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Findings(pub(super) Vec<Finding>);

impl Findings {
    /// Adds a violation that was found after so many seconds.
    pub(super) fn add(&mut self, mut finding: Finding, after: f64) -> Novelty {
        let took = words::duration((after * 1e9) as u64);
        let seen: BTreeSet<String> = self.0.iter().flat_map(Finding::symptoms).collect();
        finding.also.retain(|symptom, _| !seen.contains(symptom));
        let also = finding.also.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        if let Some((number, known)) = (1..).zip(&mut self.0).find(|(_, it)| it.is_like(&finding)) {
            known.times += 1;
            known.also.append(&mut finding.also);
            if also.is_empty() {
                return Novelty::None;
            }
            return Novelty::Symptom(format!(
                "\nafter {took}: a run with finding {number} also violates {also}\n"
            ));
        }
        let mut text =
            format!("\nfinding {} after {took}: {}\n", self.0.len() + 1, finding.summary);
        for operation in &finding.operations {
            text += &format!("{operation}\n");
        }
        for (number, step) in (1..).zip(finding.explanation.iter().take(STEPS_MAX)) {
            text += &format!("  {number}. {step}\n");
        }
        if !also.is_empty() {
            text += &format!("  also    {also}\n");
        }
        text += &format!("  repeat  {}\n", finding.command);
        let own = symptoms(&finding.kind, finding.anomalies.iter());
        for known in &mut self.0 {
            known.also.retain(|symptom, _| !own.contains(symptom));
        }
        self.0.push(Finding { after, times: 1, ..finding });
        Novelty::Finding(text)
    }

    /// Counts a repetition of the run with this seed, with the violation that it had.
    pub(super) fn add_repetition(&mut self, seed: u64, found: Option<&Finding>) {
        if let Some(known) = self.0.iter_mut().find(|known| known.seed == seed) {
            known.repeated += 1;
            known.confirmed += u32::from(found.is_some_and(|found| known.is_like(found)));
        }
    }

    /// The last lines: each kind with its number of runs.
    pub(super) fn summary(&self) -> String {
        let mut text = String::new();
        for finding in &self.0 {
            text += &format!("  {} ({})\n", finding.summary, finding.frequency());
            text.extend(finding.also.keys().map(|symptom| format!("    also {symptom}\n")));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(kind: &str, anomalies: &[&str], also: &[&str]) -> Finding {
        Finding {
            kind: kind.to_owned(),
            anomalies: anomalies.iter().map(|&it| it.to_owned()).collect(),
            also: also.iter().map(|&it| (it.to_owned(), "runs/1".to_owned())).collect(),
            summary: kind.to_owned(),
            explanation: vec!["A was lost.".to_owned()],
            ..Finding::default()
        }
    }

    #[test]
    fn a_second_violation_of_a_kind_is_counted_and_not_told() {
        let mut findings = Findings::default();
        let mut add = |kind, all| findings.add(finding(kind, all, &[]), 1.5);
        let Novelty::Finding(told) = add("append", &["G0", "G1c"]) else { panic!("it is new") };
        assert!(
            told.contains("finding 1 after 1.5 s") && told.contains("1. A was lost."),
            "{told}"
        );
        assert_eq!(add("append", &["G1c"]), Novelty::None);
        assert_ne!(add("append", &["G2"]), Novelty::None);
        assert_ne!(add("linearizable", &[]), Novelty::None);
        assert_eq!(add("linearizable", &[]), Novelty::None);
        findings.add_repetition(0, Some(&finding("append", &["G0"], &[])));
        findings.add_repetition(0, None);
        assert!(findings.summary().starts_with("  append (in 2 runs, and in 1 of 2 repetitions)"));
    }

    #[test]
    fn crashes_are_told_apart_by_their_first_cause() {
        let of = |summary: &str| kind(&Check::new("crash", Verdict::Invalid, summary.to_owned()));
        let lost = of("n1 ended by itself with status 2: panic: page 5 is lost");
        let twice = "n3 ended by itself with status 2: panic: page 7 is lost (and 1 more finding)";
        assert_eq!(of(twice), lost);
        assert_ne!(of("n1 ended by itself with status 2: panic: no such member"), lost);
    }

    #[test]
    fn a_known_finding_hides_no_other_violation_of_its_run() {
        let mut findings = Findings::default();
        let both = || finding("watch", &["bookmarkable"], &["watch: reliable"]);
        findings.add(finding("watch", &["bookmarkable"], &[]), 1.0);
        let Novelty::Symptom(told) = findings.add(both(), 2.0) else { panic!("a part is new") };
        assert!(told.contains("a run with finding 1 also violates watch: reliable"), "{told}");
        assert_eq!(findings.add(both(), 3.0), Novelty::None);
        assert!(findings.summary().contains("also watch: reliable"));

        let alone = findings.add(finding("watch", &["reliable"], &[]), 4.0);
        assert!(matches!(alone, Novelty::Finding(_)));
        assert!(!findings.summary().contains("also"), "it is a finding of its own now");
    }
}
