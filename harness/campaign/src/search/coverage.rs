//! Combinations that runs have reached: a fault with a workload, with another fault, with an election,
//! or with a node that installs a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::record::{FaultOutcome, FaultRecord};
use nemesis::sequence::NEVER_DUE;
use platform::NodeId;
use report::results::{RoleSample, election_times};
use report::words;
use runner::run::combined;
use serde::{Deserialize, Serialize};

use super::chain::faults::OUTAGES;
use super::sites::Window;
use crate::executor::maps::join_maps;

/// Number of runs after which a fault whose effect was never confirmed is not tried again.
const SKIPS_MAX: u32 = 3;
pub(super) const ELECTION: &str = "a change of the leader";
pub(super) const INSTALLATION: &str = "the installation of a snapshot";

/// The combinations reached so far. Only faults whose effect was confirmed count.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Coverage {
    /// For each kind of fault, the workloads, faults and events with which it has coincided.
    met: BTreeMap<String, BTreeSet<String>>,
    /// For each kind the number of runs in which it was skipped or not seen to act, and the last reason.
    skipped: BTreeMap<String, (u32, String)>,
    /// For each kind of targeted fault, the workloads with which it has run.
    #[serde(default)]
    windows: BTreeMap<Window, BTreeSet<String>>,
    /// The longest time for which a node was cut off, stopped or down, in nanoseconds.
    #[serde(default)]
    pub(super) longest_outage: u64,
    #[serde(default)]
    pub(super) has_seen_leader: bool,
    /// Number of changes of the leader.
    #[serde(default)]
    pub(super) elections: u64,
    #[serde(default)]
    pub(super) has_seen_installation: bool,
    #[serde(default)]
    counts: FaultCounts,
}

/// Counts the faults that were scheduled in the runs of a search.
#[derive(Debug, Default, Serialize, Deserialize)]
struct FaultCounts {
    due: u64,
    /// Number of faults whose trigger event never came, and (below) of the other faults that were skipped.
    missed_events: u64,
    skipped: u64,
    /// Number of faults that began, but whose effect no probe confirmed.
    #[serde(default)]
    unconfirmed: u64,
}

/// The combinations of one kind of fault that no run has reached.
pub(super) struct Gap<'a> {
    pub(super) fault: &'static str,
    /// The reason why the fault never took effect, if it never did; empty if no run had the fault.
    pub(super) never_acted: Option<String>,
    pub(super) workloads: Vec<&'a str>,
    pub(super) events: Vec<&'static str>,
}

impl Coverage {
    /// Adds a run. Only one that `is_calm` can show that a kind of fault does not work, because a failure or a dense
    /// schedule prevents faults too.
    pub(super) fn add(
        &mut self,
        workload: &str,
        faults: &[FaultRecord],
        roles: &[RoleSample],
        installed: &[(u64, NodeId)],
        is_calm: bool,
    ) {
        let due = || faults.iter().filter(|fault| fault.reason.as_deref() != Some(NEVER_DUE));
        let with = |outcome| due().filter(move |fault| fault.outcome == outcome);
        self.has_seen_installation |= !installed.is_empty();
        self.counts.due += due().count() as u64;
        for fault in with(FaultOutcome::Skipped) {
            match fault.parameters.get(record::EVENT) {
                Some(_) => self.counts.missed_events += 1,
                None => self.counts.skipped += 1,
            }
        }
        self.counts.unconfirmed += with(FaultOutcome::Indeterminate).count() as u64;
        let unconfirmed = with(FaultOutcome::Indeterminate).chain(with(FaultOutcome::Skipped));
        let skipped: BTreeMap<_, _> = unconfirmed.map(|fault| (&fault.kind, fault)).collect();
        for (kind, fault) in skipped {
            let (runs, reason) = self.skipped.entry(kind.clone()).or_default();
            *runs += u32::from(is_calm);
            *reason = fault.reason.clone().unwrap_or_else(|| "its effect was not seen".to_owned());
        }
        let span = |fault: &FaultRecord| fault.in_force().unwrap_or(0..u64::MAX);
        let elections = election_times(roles);
        self.elections += elections.len() as u64;
        let mut all_roles = roles.iter().flat_map(|sample| sample.nodes.values());
        self.has_seen_leader |= all_roles.any(|node| node.is_leader());
        let elections = elections.into_iter().map(|time| (time, ELECTION));
        let installations = installed.iter().map(|&(time, _)| (time, INSTALLATION));
        let events: Vec<(u64, &str)> = elections.chain(installations).collect();
        for fault in with(FaultOutcome::Installed) {
            let met = self.met.entry(fault.kind.clone()).or_default();
            let own = span(fault);
            met.extend(combined::workload_names(workload).map(str::to_owned));
            if OUTAGES.contains(&fault.kind.as_str()) && fault.healed_time.is_some() {
                self.longest_outage = self.longest_outage.max(own.end.saturating_sub(own.start));
            }
            let overlaps =
                |other: &&FaultRecord| span(other).start < own.end && own.start < span(other).end;
            met.extend(
                with(FaultOutcome::Installed).filter(overlaps).map(|other| other.kind.clone()),
            );
            let during = events.iter().filter(|(time, _)| own.contains(time));
            met.extend(during.map(|&(_, event)| event.to_owned()));
        }
    }

    pub(super) fn add_window(&mut self, window: Window, workload: &str) {
        self.windows
            .entry(window)
            .or_default()
            .extend(combined::workload_names(workload).map(str::to_owned));
    }

    pub(super) fn has_met_window(&self, window: Window, workload: &str) -> bool {
        self.windows.get(&window).is_some_and(|met| met.contains(workload))
    }

    pub(super) fn join(&mut self, other: Coverage) {
        join_maps(&mut self.windows, other.windows, Extend::extend);
        self.longest_outage = self.longest_outage.max(other.longest_outage);
        self.has_seen_leader |= other.has_seen_leader;
        self.elections += other.elections;
        self.has_seen_installation |= other.has_seen_installation;
        self.counts.due += other.counts.due;
        self.counts.missed_events += other.counts.missed_events;
        self.counts.unconfirmed += other.counts.unconfirmed;
        self.counts.skipped += other.counts.skipped;
        join_maps(&mut self.met, other.met, Extend::extend);
        join_maps(&mut self.skipped, other.skipped, |(runs, _), (other_runs, _)| {
            *runs = other_runs.max(*runs);
        });
    }

    /// Forgets what the next search must establish again. Its machine may support faults that this one lacked.
    pub(super) fn begin_night(&mut self) {
        self.skipped.clear();
        self.longest_outage = 0;
        self.elections = 0;
        self.counts = FaultCounts::default();
    }

    /// The fault counts as text, such as `400 scheduled, of which 3 were skipped and 9 waited for an event that never
    /// came`.
    pub(super) fn totals_text(&self) -> Option<String> {
        let [due, skipped, missed] =
            [self.counts.due, self.counts.skipped, self.counts.missed_events].map(words::count);
        let changes = self
            .has_seen_leader
            .then(|| format!("; {}", words::format_count(self.elections, "leader change")));
        let were = if self.counts.skipped == 1 { "was" } else { "were" };
        let unconfirmed = match self.counts.unconfirmed {
            0 => String::new(),
            count => format!(", {} had no confirmed effect", words::count(count)),
        };
        (self.counts.due > 0).then(|| {
            format!(
                "{due} scheduled, of which {skipped} {were} skipped{unconfirmed} and {missed} waited for an event that never came{}",
                changes.unwrap_or_default()
            )
        })
    }

    /// Whether a kind of fault is worth trying. False if this system or machine does not seem to support it.
    pub(super) fn is_usable(&self, kind: &str) -> bool {
        self.met.contains_key(kind)
            || self.skipped.get(kind).is_none_or(|(runs, _)| *runs < SKIPS_MAX)
    }

    /// The reason why a kind of fault was tried and never took effect, if that is so.
    pub(super) fn why_idle(&self, kind: &str) -> Option<&str> {
        let (_, reason) = self.skipped.get(kind)?;
        (!self.met.contains_key(kind)).then_some(reason)
    }

    fn has_met(&self, kind: &str, other: &str) -> bool {
        self.met.get(kind).is_some_and(|met| met.contains(other))
    }

    /// The missing combinations of each kind of fault.
    pub(super) fn gaps<'a>(&self, kinds: &[&'static str], workloads: &[&'a str]) -> Vec<Gap<'a>> {
        let gap = |&kind: &&'static str| {
            let is_missing = |other: &&str| !self.has_met(kind, other);
            let others = kinds.iter().filter(|&&other| other != kind && self.is_usable(other));
            let reason = self.skipped.get(kind).map_or("", |(_, reason)| reason);
            Gap {
                fault: kind,
                never_acted: (!self.met.contains_key(kind)).then(|| reason.to_owned()),
                workloads: workloads.iter().copied().filter(is_missing).collect(),
                events: others
                    .copied()
                    .chain([ELECTION, INSTALLATION])
                    .filter(is_missing)
                    .collect(),
            }
        };
        kinds.iter().map(gap).collect()
    }
}

#[cfg(test)]
mod tests {
    use report::fixtures::fault;

    use super::*;

    #[test]
    fn a_named_fault_that_never_acts_fails_the_search_unless_it_is_waived() {
        use super::super::state::State;

        let code = |state: &State| state.evaluate().tally().exit_code();
        let mut state = State::new("db".to_owned(), None, 0);
        state.is_unfinished = false;
        state
            .campaign
            .journal
            .runs
            .push(crate::evaluation::tests::outcome("set", &["kill"], &[]).into());
        state.corpus.coverage.add(
            "set",
            &[fault("wipe", FaultOutcome::Indeterminate)],
            &[],
            &[],
            true,
        );
        assert_eq!(code(&state), 0);
        state.scope.faults = Some(vec!["kill".to_owned(), "wipe".to_owned()]);
        assert_eq!(code(&state), 2);
        state.campaign.request.untested.waived.insert("wipe".to_owned());
        assert_eq!(code(&state), 0);
    }

    #[test]
    fn only_faults_that_acted_at_the_same_time_have_met() {
        let kinds = ["partition", "kill", "pause", "wipe"];
        let acted = |kind| fault(kind, FaultOutcome::Installed);
        let early = FaultRecord { installed_time: Some(1), healed_time: Some(2), ..acted("pause") };
        let faults =
            [acted("partition"), acted("kill"), early, fault("wipe", FaultOutcome::Skipped)];
        let mut coverage = Coverage::default();
        for _ in 0..SKIPS_MAX {
            assert!(coverage.is_usable(kinds[3]));
            coverage.add("set", &faults, &[], &[(1, NodeId(1))], true);
        }
        assert!(!coverage.is_usable(kinds[3]));
        let gaps = coverage.gaps(&kinds, &["set", "watch"]);
        assert_eq!(gaps[0].workloads, ["watch"]);
        assert_eq!(gaps[0].events, ["pause", ELECTION, INSTALLATION]);
        assert_eq!(gaps[2].events, ["partition", "kill", ELECTION]);
        assert!(gaps[0].never_acted.is_none() && gaps[3].never_acted.is_some());
    }
}
