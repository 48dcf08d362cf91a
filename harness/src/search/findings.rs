//! The defects that were found, each once.

use std::collections::BTreeSet;
use std::path::Path;

use platform::output;
use report::words;
use serde::{Deserialize, Serialize};

use super::bug_report;
use super::finding::{Finding, Id};
use super::trial::Trial;

/// Most steps of an explanation that are printed.
const STEPS_MAX: usize = 6;

/// The part of a violation that is new, with a text for people.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Novelty {
    Finding(String),
    /// It is a known finding, but its run has milder faults, or a violation that no run had before.
    Symptom(String),
    /// It is a known finding, and its run is one of the examples that are kept.
    Example,
    None,
}

/// A run that is made again, to confirm a finding.
pub(super) struct Repetition<'a> {
    pub(super) trial: &'a Trial,
    pub(super) seed: u64,
    /// A name that no other repetition has.
    pub(super) name: String,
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
        let also = finding.others().map(|(text, _)| text).collect::<Vec<_>>().join("; ");
        if let Some((number, known)) =
            (1..).zip(&mut self.0).find(|(_, known)| known.is_same(&finding))
        {
            let is_milder = finding.is_better_than(known) && finding.severity < known.severity;
            let milder = is_milder.then(|| {
                let faults = finding.severity.words();
                format!(
                    "\nafter {took}: finding {number} also occurs {faults}: {}",
                    details(&finding, &also)
                )
            });
            let is_example = known.merge(finding);
            if known.accepted.is_some() {
                return if is_example { Novelty::Example } else { Novelty::None };
            }
            if let Some(text) = milder {
                return Novelty::Symptom(text);
            }
            if also.is_empty() {
                return if is_example { Novelty::Example } else { Novelty::None };
            }
            return Novelty::Symptom(format!(
                "\nafter {took}: a run with finding {number} also violates {also}\n"
            ));
        }
        let text = match &finding.accepted {
            Some(label) => format!("\naccepted, after {took}: {label}\n"),
            None => {
                format!("\nfinding {} after {took}: {}", self.0.len() + 1, details(&finding, &also))
            }
        };
        let own = finding.own_symptoms();
        for known in &mut self.0 {
            known.also.retain(|symptom, _| !own.contains(symptom));
            known.is_written = false;
        }
        finding.after = after;
        finding.times = 1;
        self.0.push(finding);
        Novelty::Finding(text)
    }

    pub(super) fn get_mut(&mut self, id: Id) -> Option<&mut Finding> {
        self.0.iter_mut().find(|finding| finding.id == id)
    }

    /// The number of a finding, from 1.
    pub(super) fn number(&self, id: Id) -> Option<usize> {
        Some(1 + self.0.iter().position(|finding| finding.id == id)?)
    }

    /// Those that fail the search.
    pub(super) fn counting(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter().filter(|finding| finding.counts())
    }

    /// Joins a finding whose needs have changed with one that has the same. The result has the lower
    /// number. Returns a sentence about that.
    pub(super) fn reunite(&mut self, id: Id) -> Option<String> {
        let changed = self.number(id)? - 1;
        let is_same = |other: &Finding| {
            other.id != id && other.needs.is_some() && other.is_same(&self.0[changed])
        };
        let same = self.0.iter().position(is_same)?;
        let first = changed.min(same);
        let second = changed.max(same);
        let removed = self.0.remove(second);
        self.0[first].join(removed);
        self.0.iter_mut().for_each(|finding| finding.is_written = false);
        Some(format!(
            "\nfindings {} and {} are one defect, and now finding {0}\n",
            first + 1,
            second + 1
        ))
    }

    /// Marks the findings that a refused call may have caused. `harmless` are the calls that valid
    /// runs were refused too.
    pub(super) fn mark_suspects(&mut self, harmless: &BTreeSet<String>) {
        for finding in &mut self.0 {
            let is_suspected = finding.accepted.is_none()
                && !finding.refused.is_subset(harmless)
                && finding.in_real_world.failed == 0;
            finding.is_written &= finding.is_suspected == is_suspected;
            finding.is_suspected = is_suspected;
        }
    }

    /// Adds the findings of another shard.
    pub(super) fn join(&mut self, other: Findings) {
        for finding in other.0 {
            let same = self.0.iter().position(|known| {
                known.own_symptoms() == finding.own_symptoms() && known.is_same(&finding)
            });
            match same.or_else(|| self.0.iter().position(|known| known.is_same(&finding))) {
                Some(position) => self.0[position].join(finding),
                None => self.0.push(finding),
            }
        }
        let own: BTreeSet<_> = self.0.iter().flat_map(Finding::own_symptoms).collect();
        self.0
            .iter_mut()
            .for_each(|finding| finding.also.retain(|symptom, _| !own.contains(symptom)));
    }

    /// Number of runs with the finding that this violation belongs to; 0 if it is new.
    #[cfg(feature = "simulation")]
    pub(super) fn runs_like(&self, finding: &Finding) -> u64 {
        self.0.iter().find(|known| known.is_same(finding)).map_or(0, |known| known.times)
    }

    /// A repetition that is due.
    pub(super) fn start_repetition(&mut self) -> Option<Repetition<'_>> {
        let (position, number) = (0..)
            .zip(&mut self.0)
            .find_map(|(position, known)| Some((position, known.start_repetition()?)))?;
        let seed = self.0[position].seed;
        let trial = self.0[position].trial()?.clone();
        for known in self.0.iter_mut().filter(|known| known.has_run(&trial, seed)) {
            known.start_repetition();
        }
        let name = format!("{}-{number}", position + 1);
        Some(Repetition { trial: self.0[position].trial()?, seed, name })
    }

    /// Counts a repetition of a run, with the violations that it had.
    pub(super) fn add_repetition(&mut self, trial: &Trial, seed: u64, found: &[Finding]) {
        for known in self.0.iter_mut().filter(|known| known.has_run(trial, seed)) {
            known.end_repetition(found);
        }
    }

    /// The last lines: each finding that is not accepted with its number of runs, and its page in the
    /// folder `root`.
    pub(super) fn summary(&self, root: &Path) -> String {
        let mut text = format!("findings    {}\n", self.counting().count());
        let numbered = || (1..).zip(&self.0);
        text.extend(
            numbered()
                .filter(|(_, finding)| finding.counts())
                .map(|(number, finding)| lines(number, finding, root)),
        );
        let suspects: Vec<_> = numbered().filter(|(_, finding)| finding.is_suspected).collect();
        if !suspects.is_empty() {
            text += &format!(
                "suspected   {}, for which the sealed world may be to blame\n",
                suspects.len()
            );
        }
        text.extend(suspects.into_iter().map(|(number, finding)| lines(number, finding, root)));
        text
    }
}

fn lines(number: usize, finding: &Finding, root: &Path) -> String {
    let mut text = format!("  {number}. {}\n", output::one_line(finding.title()));
    text += &format!("    {} ({})\n", finding.summary, finding.frequency());
    text.extend(finding.needs.iter().map(|needs| format!("    needs {needs}\n")));
    text.extend(finding.others().map(|(symptom, _)| format!("    also {symptom}\n")));
    text.extend(refusal(finding).map(|sentence| format!("    {sentence}\n")));
    text + &format!("    page {}\n", root.join(bug_report::file(number, "html")).display())
}

/// A sentence about the calls that the sealed world has refused in the runs of a finding, if any.
pub(super) fn refusal(finding: &Finding) -> Option<String> {
    let calls: Vec<&String> = finding.refused.iter().collect();
    let real = finding.in_real_world;
    let in_real_world = match real.runs {
        0 => "It was not tried in the real world".to_owned(),
        _ => format!("In the real world it failed in {real} runs"),
    };
    let conclusion = match real.failed {
        0 if finding.is_suspected => ", so it does not count: a correct system may fail after that",
        0 => ", but valid runs were refused the same",
        _ => "",
    };
    (!calls.is_empty()).then(|| {
        output::one_line(&format!(
            "The sealed world refused {}. {in_real_world}{conclusion}.",
            words::list(&calls)
        ))
    })
}

/// A violation for the terminal. `also` names the others of its run.
fn details(finding: &Finding, also: &str) -> String {
    let mut text = format!("{}\n", output::one_line(finding.title()));
    if finding.title() != finding.summary {
        text += &format!("  {}\n", finding.summary);
    }
    for operation in &finding.operations {
        text += &format!("{operation}\n");
    }
    for (number, step) in (1..).zip(finding.explanation.iter().take(STEPS_MAX)) {
        text += &format!("  {number}. {step}\n");
    }
    if !also.is_empty() {
        text += &format!("  also    {also}\n");
    }
    text.extend(finding.needs.iter().map(|needs| format!("  needs   {needs}\n")));
    text.extend(finding.refused.iter().map(|call| {
        format!("  refused {}, so it is tried in the real world too\n", output::one_line(call))
    }));
    text + &format!("  repeat  {}\n", finding.command)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{RunSpec, World};
    use crate::search::severity::Severity;

    fn finding(kind: &str, anomalies: &[&str], also: &[&str]) -> Finding {
        let mut finding = Finding::default();
        finding.symptom = crate::scenario::Symptom::example(kind, anomalies, None);
        finding.summary = kind.to_owned();

        finding.also =
            also.iter().map(|&symptom| (symptom.to_owned(), "runs/1".to_owned())).collect();
        finding.explanation = vec!["A was lost.".to_owned()];
        finding.with_trial(Trial::default(), false)
    }

    #[test]
    fn the_run_with_the_mildest_faults_is_the_example() {
        let under = |severity, folder: &str| {
            let mut found = finding("linearizable", &[], &[]);
            found.severity = severity;
            found.folder = Some(folder.to_owned());
            found
        };
        let mut findings = Findings::default();
        findings.add(under(Severity::DamagedFiles, "damaged"), 1.0);
        let Novelty::Symptom(told) = findings.add(under(Severity::Restarts, "killed"), 2.0) else {
            panic!("it is milder")
        };
        assert!(told.contains("finding 1 also occurs with restarts"), "{told}");
        findings.add(under(Severity::Disks, "powerless"), 3.0);
        assert_eq!(findings.0[0].runs().collect::<Vec<_>>(), ["killed", "damaged"]);
        findings.join(Findings(vec![under(Severity::NoFaults, "quiet")]));
        assert_eq!(findings.0[0].runs().collect::<Vec<_>>(), ["quiet", "damaged", "killed"]);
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
        assert_eq!(add("append", &["G1c", "G2"]), Novelty::Example);
        assert!(matches!(add("append", &["G1c"]), Novelty::Finding(_)), "it occurs alone");
        assert!(matches!(add("append", &["G2"]), Novelty::Finding(_)));
        assert!(matches!(add("linearizable", &[]), Novelty::Finding(_)));
        let later = [(); 3].map(|()| add("linearizable", &[]));
        assert_eq!(later, [Novelty::Example, Novelty::Example, Novelty::None]);
        findings.add_repetition(&Trial::default(), 0, &[finding("append", &["G0", "G1c"], &[])]);
        findings.add_repetition(&Trial::default(), 0, &[]);
        assert!(
            findings
                .summary(Path::new(""))
                .contains("  append (in 2 runs, and in 1 of 2 repetitions)")
        );
    }

    #[test]
    fn anomalies_of_two_guarantees_in_one_run_stay_two_findings() {
        let takes = |other: Finding| {
            let mut known = finding("watch", &["missed-event"], &[]);
            known.companions.push(other.symptom.clone());
            known.is_same(&other)
        };
        assert!(!takes(finding("lease", &["expired-early"], &[])));
        assert!(takes(finding("linearizable", &[], &[])), "it is another view of the same runs");
    }

    /// A violation in a run with this seed in this world.
    fn in_world(world: World, seed: u64) -> Finding {
        let trial = Trial::new(RunSpec::default().workload("set").world(world));
        let mut found = finding("set", &[], &[]).with_trial(trial, false);
        found.seed = seed;
        found
    }

    #[test]
    fn a_finding_is_repeated_until_it_is_confirmed_also_in_a_continued_search() {
        let mut findings = Findings::default();
        findings.add(in_world(World::Real, 1), 1.0);
        assert!(findings.start_repetition().is_some() && findings.start_repetition().is_none());
        findings = serde_json::from_str(&serde_json::to_string(&findings).unwrap()).unwrap();
        let repeat = |findings: &mut Findings, found: Option<Finding>| {
            while let Some(Repetition { trial, seed, .. }) = findings.start_repetition() {
                let trial = trial.clone();
                findings.add_repetition(&trial, seed, found.as_slice());
            }
            (findings.0[0].seed, findings.0[0].frequency())
        };
        assert_eq!(repeat(&mut findings, None), (1, "in 1 run, and in 0 of 8 repetitions".into()));

        findings.add(in_world(World::Sealed, 2), 2.0);
        let exact = repeat(&mut findings, Some(in_world(World::Sealed, 2)));
        assert_eq!(exact, (2, "in 2 runs, and in 1 of 1 repetitions".into()));
    }

    #[test]
    fn shards_have_each_finding_once_with_its_best_run() {
        let shard = |found: Vec<Finding>| {
            let mut findings = Findings::default();
            found.into_iter().for_each(|found| drop(findings.add(found, 1.0)));
            findings
        };
        let mut whole =
            shard(vec![in_world(World::Real, 1), finding("watch", &["unique"], &["crash"])]);
        whole.join(shard(vec![
            finding("crash", &[], &[]),
            in_world(World::Sealed, 2),
            in_world(World::Sealed, 3),
        ]));
        let shown = whole
            .0
            .iter()
            .map(|found| (found.symptom.kind.as_str(), found.seed, found.times, found.also.len()));
        assert_eq!(
            shown.collect::<Vec<_>>(),
            [("set", 2, 3, 0), ("watch", 0, 1, 0), ("crash", 0, 1, 0)]
        );
    }

    #[test]
    fn needs_tell_violations_of_one_check_apart_and_join_those_of_several() {
        let lost = |kind: &str, needs: &[&str]| {
            let mut found = finding(kind, &[], &[]);
            found.symptom.damage = Some(crate::scenario::Damage::Lost);
            found.needs = Some(crate::scenario::Needs::example(needs));
            found.folder = Some("runs/1".to_owned());
            found
        };
        let mut findings = Findings::default();
        for (kind, needs) in [("set", &[][..]), ("set", &["kill"]), ("linearizable", &["kill"])] {
            findings.add(lost(kind, needs), 1.0);
        }
        assert_eq!(
            findings.0.iter().map(|found| found.forms().count()).collect::<Vec<_>>(),
            [1, 2]
        );
        assert!(!findings.0[1].was_found_as(&lost("set", &[])));
        assert!(!findings.0[1].was_found_as(&finding("set", &[], &[])), "its needs are not known");
        assert!(findings.0[1].was_found_as(&lost("set", &["kill"])));
    }

    #[test]
    fn a_refused_call_that_no_valid_run_has_needs_the_real_world() {
        let mut findings = Findings(vec![finding("crash", &[], &[])]);
        let calls = BTreeSet::from(["futex of db".to_owned()]);
        findings.0[0].refused.clone_from(&calls);
        let mut counts = |harmless: &BTreeSet<String>, failed| {
            findings.0[0].in_real_world.failed = failed;
            findings.mark_suspects(harmless);
            findings.0[0].counts()
        };
        let none = BTreeSet::new();
        assert_eq!([counts(&none, 0), counts(&calls, 0), counts(&none, 1)], [false, true, true]);
    }

    #[test]
    fn a_known_finding_hides_no_other_violation_of_its_run() {
        let mut findings = Findings::default();
        let both = || finding("watch", &["bookmarkable"], &["watch: reliable"]);
        findings.add(finding("watch", &["bookmarkable"], &[]), 1.0);
        let Novelty::Symptom(told) = findings.add(both(), 2.0) else { panic!("a part is new") };
        assert!(told.contains("a run with finding 1 also violates watch: reliable"), "{told}");
        assert_eq!(findings.add(both(), 3.0), Novelty::Example);
        assert!(findings.summary(Path::new("")).contains("also watch: reliable"));

        let alone = findings.add(finding("watch", &["reliable"], &[]), 4.0);
        assert!(matches!(alone, Novelty::Finding(_)));
        assert!(
            !findings.summary(Path::new("")).contains("also"),
            "it is a finding of its own now"
        );
    }
}
