//! Decides which failed runs share a page. No exit code depends on that: a failure that is not
//! accepted fails the night on whichever page it stands.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use platform::output;
use report::words;
use serde::{Deserialize, Serialize};

use super::finding::{Finding, Id};
use super::trial::GeneratedCase;
use crate::failure::{RECOVERY, Signature};

/// Most steps of an explanation that are printed.
const STEPS_MAX: usize = 6;

/// A run that is made again, to confirm a finding.
pub(crate) struct Repetition<'a> {
    pub(crate) trial: &'a GeneratedCase,
    pub(crate) seed: u64,
    /// A name that no other repetition has.
    pub(crate) name: String,
    /// The time by which the run had shown all its findings.
    pub(crate) stop_at: Option<Duration>,
}

/// All findings.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Findings(pub(crate) Vec<Finding>);

/// Runs share a page if they have the same failure and no experiment sets them apart. Different
/// anomalies share a page if a run had both and experiments have isolated the same trigger.
fn share_a_page(known: &Finding, new: &Finding) -> bool {
    if known.accepted.is_some() || new.accepted.is_some() {
        return known.accepted == new.accepted;
    }
    if !known.has_system_of(new) {
        return false;
    }
    let is_same = known.is_about(&new.lead) || new.symptoms.contains(&known.lead);
    match known.needs.as_ref().zip(new.needs.as_ref()) {
        None => is_same && known.explains(new) && new.explains(known),
        // The answers of a cluster that hangs depend on who asks first.
        Some((own, other))
            if own == other && [known, new].iter().all(|it| it.lead.check == RECOVERY) =>
        {
            true
        }
        Some(_) if !known.lead.is_wrong_data() => {
            is_same && (known.explains(new) || new.explains(known))
        }
        Some((own, other)) => {
            let have_met = known.occurrences.has(&new.lead) || new.occurrences.has(&known.lead);
            let are_alike =
                known.lead.is_stale_read() == new.lead.is_stale_read() && !own.is_empty();
            own.faults == other.faults && is_same || own == other && have_met && are_alike
        }
    }
}

impl Findings {
    /// Adds the finding of a run that ended after so many seconds. Returns a text about what is new.
    pub(crate) fn add(&mut self, mut finding: Finding, after: f64) -> Option<String> {
        let took = words::duration((after * 1e9) as u64);
        finding.after = after;
        if let Some((number, known)) =
            (1..).zip(&mut self.0).find(|(_, known)| share_a_page(known, &finding))
        {
            let new = Vec::from_iter(
                finding.also.keys().filter(|also| !known.also.contains_key(*also)).cloned(),
            )
            .join("; ");
            known.join(finding);
            let is_news = known.accepted.is_none() && !new.is_empty();
            return is_news.then(|| {
                format!("\nafter {took}: a run with finding {number} also violates {new}\n")
            });
        }
        let text = match &finding.accepted {
            Some(label) => format!("\naccepted, after {took}: {label}\n"),
            None => format!("\nfinding {} after {took}: {}", self.0.len() + 1, details(&finding)),
        };
        self.0.push(finding);
        self.0.iter_mut().for_each(|finding| finding.is_written = false);
        Some(text)
    }

    pub(crate) fn get_mut(&mut self, id: Id) -> Option<&mut Finding> {
        self.0.iter_mut().find(|finding| finding.id == id)
    }

    /// The number of a finding, from 1.
    pub(crate) fn number(&self, id: Id) -> Option<usize> {
        Some(1 + self.0.iter().position(|finding| finding.id == id)?)
    }

    /// Those that fail the search.
    pub(crate) fn counting(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter().filter(|finding| finding.counts())
    }

    /// The folders of the runs that the pages of the findings show.
    pub(crate) fn shown_runs(&self) -> Vec<String> {
        let folders =
            self.0.iter().flat_map(|finding| [&finding.smallest().folder, &finding.folder]);
        Vec::from_iter(BTreeSet::from_iter(folders.flatten().cloned()))
    }

    /// Whether a finding needs the files of the run in this folder, or of a run below it.
    pub(crate) fn keep(&self, folder: &str) -> bool {
        self.0.iter().flat_map(Finding::runs).any(|run| Path::new(run).starts_with(folder))
    }

    /// Joins a finding whose needs are known now with another finding, under the lower number. Returns a
    /// sentence about that.
    pub(crate) fn reunite(&mut self, id: Id) -> Option<String> {
        let changed = self.number(id)? - 1;
        let same = self.0.iter().position(|other| {
            other.id != id
                && (other.needs.is_some() || self.0[changed].symptoms.contains(&other.lead))
                && share_a_page(other, &self.0[changed])
        })?;
        let first = changed.min(same);
        let second = changed.max(same);
        let removed = self.0.remove(second);
        self.0[first].join(removed);
        self.0.iter_mut().for_each(|finding| finding.is_written = false);
        Some(format!(
            "\nfindings {} and {} share a trigger, and are now finding {0}\n",
            first + 1,
            second + 1
        ))
    }

    /// Marks the findings that the sealed world may have caused. `harmless` are the calls that valid
    /// runs were refused too.
    pub(crate) fn mark_suspects(&mut self, harmless: &BTreeSet<String>) {
        for finding in &mut self.0 {
            let is_suspected = finding.accepted.is_none()
                && (finding.is_spin() || !finding.refused.is_subset(harmless))
                && finding.in_real_world.failed == 0;
            finding.is_written &= finding.is_suspected == is_suspected;
            finding.is_suspected = is_suspected;
        }
    }

    /// Adds the findings of another shard.
    pub(crate) fn join(&mut self, other: Findings) {
        for finding in other.0 {
            let after = finding.after;
            self.add(finding, after);
        }
    }

    /// A repetition that is due.
    pub(crate) fn start_repetition(&mut self) -> Option<Repetition<'_>> {
        let mut positions = Vec::from_iter(0..self.0.len());
        positions.sort_by_key(|position| self.0[*position].repeated);
        let (position, number) = positions
            .into_iter()
            .find_map(|position| Some((position, self.0[position].start_repetition()?)))?;
        let seed = self.0[position].seed;
        let trial = self.0[position].trial()?.clone();
        for known in self.0.iter_mut().filter(|known| known.has_run(&trial, seed)) {
            known.start_repetition();
        }
        let ends =
            self.0.iter().filter(|known| known.has_run(&trial, seed)).map(|known| known.visible_at);
        let stop_at =
            ends.collect::<Option<Vec<Duration>>>().and_then(|ends| ends.into_iter().max());
        let name =
            format!("{}-{number}{}", position + 1, if stop_at.is_some() { "-short" } else { "" });
        Some(Repetition { trial: self.0[position].trial()?, seed, name, stop_at })
    }

    /// Counts a repetition of the run of a case or of a drawn run, with the failures that it had.
    pub(crate) fn add_repetition(&mut self, case: Option<&str>, seed: u64, failures: &[Signature]) {
        for known in self.0.iter_mut().filter(|known| known.seed == seed) {
            if case.map_or(known.trial().is_some(), |case| known.subjects().any(|own| own == case))
            {
                known.end_repetition(failures);
            }
        }
    }
}

/// A sentence about the part that the sealed world may have in a finding, if any.
pub(crate) fn suspicion(finding: &Finding) -> Option<String> {
    let calls = Vec::from_iter(&finding.refused);
    let cause = match calls[..] {
        _ if finding.is_spin() => "A busy wait never ends in a sealed world".to_owned(),
        [] => return None,
        _ => format!("The sealed world refused {}", words::list(&calls)),
    };
    let real = finding.in_real_world;
    let in_real_world = match real.runs {
        0 => "It was not tried in the real world".to_owned(),
        _ => format!("In the real world it failed in {real} runs"),
    };
    let conclusion = match real.failed {
        0 if finding.is_suspected => ", so it does not count: a correct system may fail after that",
        0 if finding.counts() => ", but valid runs were refused the same",
        _ => "",
    };
    Some(output::one_line(&format!("{cause}. {in_real_world}{conclusion}.")))
}

/// A new finding for the terminal.
fn details(finding: &Finding) -> String {
    let mut text = format!("{}\n", output::one_line(&finding.title()));
    if finding.title() != finding.summary {
        text += &format!("  {}\n", output::one_line(&finding.summary));
    }
    for operation in &finding.operations {
        text += &format!("{operation}\n");
    }
    for (number, step) in (1..).zip(finding.explanation.iter().take(STEPS_MAX)) {
        text += &format!("  {number}. {step}\n");
    }
    text.extend(finding.also.keys().map(|failure| format!("  also    {failure}\n")));
    text.extend(finding.refused.iter().map(|call| {
        format!("  refused {}, so it is tried in the real world too\n", output::one_line(call))
    }));
    text + &format!("  repeat  {}\n", finding.command)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::FaultsAndSettings;
    use crate::run::{RunSpec, World};

    const LOST: &str = "check = 'set', anomaly = 'lost-element'";
    const LOW: &str = "check = 'counter', anomaly = 'too-low'";
    const PANIC: &str = "check = 'crash', message = 'x', location = 'a.rs'";

    fn needing(needs: &[&str], failures: &[&str]) -> Finding {
        let mut finding = Finding::example("run", needs, failures);
        finding.needs = Some(FaultsAndSettings::example(needs));
        finding
    }

    #[test]
    fn a_second_run_is_counted_and_only_news_are_told_and_kept() {
        let mut findings = Findings::default();
        let mut add =
            |folder, had, failures| findings.add(Finding::example(folder, had, failures), 1.5);
        assert!(add("1", &["kill"], &[LOST]).unwrap().contains("finding 1 after 1.5 s"));
        assert_eq!(
            ["2", "3", "4"].map(|folder| add(folder, &["kill"], &[LOST])),
            [None, None, None]
        );
        assert!(
            add("5", &["kill"], &[LOST, LOW]).unwrap().contains("also violates counter: too-low")
        );
        assert_eq!(add("6", &["pause"], &[LOST]), None);
        assert!(add("7", &["kill"], &[LOW]).unwrap().contains("finding 2"));
        assert_eq!(findings.0[0].runs(), ["1", "2", "3", "5", "6"].into());
        assert_eq!([findings.0[0].times, findings.0[0].occurrences.times()], [6, 6]);
    }

    #[test]
    fn a_run_without_the_needed_fault_gets_its_own_page_and_inherits_no_needs() {
        let mut findings = Findings(vec![needing(&["power-loss"], &[LOST])]);
        findings.add(Finding::example("2", &["kill"], &[LOST]), 1.0);
        assert!(findings.0[1].trigger().unwrap().contains("not isolated"));
        assert!(!findings.0[1].is_same_defect(&findings.0[0]));
    }

    #[test]
    fn a_run_without_the_needed_setting_refutes_it() {
        let mut findings = Findings(vec![needing(&["kill", "sync=off", "--fsync=off"], &[LOST])]);
        findings.add(Finding::example("2", &["kill", "sync=on"], &[LOST]), 1.0);
        assert_eq!(findings.0[0].trigger().unwrap(), "needs a restart");
        assert_eq!(Vec::from_iter(&findings.0[0].untested), ["sync=off", "sync=on"]);
    }

    #[test]
    fn only_experiments_join_different_anomalies() {
        let both = needing(&["kill"], &[LOST, LOW]);
        assert!(share_a_page(&both, &needing(&["kill"], &[LOW])));
        assert!(!share_a_page(&both, &needing(&["pause"], &[LOW])));
        assert!(!share_a_page(&both, &needing(&["pause"], &[LOST])));
        assert!(!share_a_page(&needing(&["kill"], &[LOST]), &needing(&["kill"], &[LOW])));
    }

    #[test]
    fn shards_have_one_crash_once_with_its_mildest_trigger() {
        let mut whole = Findings(vec![needing(&["kill"], &[PANIC])]);
        let elsewhere = PANIC.replace("a.rs", "b.rs");
        whole
            .join(Findings(vec![needing(&["pause"], &[PANIC]), needing(&["kill"], &[&elsewhere])]));
        assert_eq!(Vec::from_iter(whole.0.iter().map(|finding| finding.times)), [2, 1]);
        assert_eq!(whole.0[0].trigger().unwrap(), "needs an outage");
    }

    #[test]
    fn a_finding_is_repeated_until_it_is_confirmed_also_in_a_continued_search() {
        let in_world = |world| {
            Finding::example("run", &[], &[LOST])
                .with_trial(GeneratedCase::new(RunSpec::default().world(world)), "")
        };
        let mut findings = Findings(vec![in_world(World::Real)]);
        assert!(findings.start_repetition().is_some() && findings.start_repetition().is_none());
        findings = serde_json::from_str(&serde_json::to_string(&findings).unwrap()).unwrap();
        let repeat = |findings: &mut Findings, failure| {
            while let Some(Repetition { seed, .. }) = findings.start_repetition() {
                findings.add_repetition(None, seed, &[Signature::example(failure)]);
            }
            findings.0[0].frequency()
        };
        assert_eq!(repeat(&mut findings, LOW), "in 1 run, and in 0 of 8 repetitions");
        findings.add(in_world(World::Sealed), 2.0);
        assert_eq!(repeat(&mut findings, LOST), "in 2 runs, and in 1 of 1 repetitions");
    }

    #[test]
    fn a_spin_and_a_refused_call_that_no_valid_run_has_need_the_real_world() {
        let mut findings =
            Findings([PANIC, "check = 'progress'"].map(|failure| needing(&[], &[failure])).into());
        let calls = BTreeSet::from(["futex of db".to_owned()]);
        findings.0[0].refused.clone_from(&calls);
        let mut counts = |harmless: &BTreeSet<String>, failed| {
            findings.0.iter_mut().for_each(|finding| finding.in_real_world.failed = failed);
            findings.mark_suspects(harmless);
            findings.counting().count()
        };
        let none = BTreeSet::new();
        assert_eq!([counts(&none, 0), counts(&calls, 0), counts(&none, 1)], [0, 1, 2]);
    }
}
