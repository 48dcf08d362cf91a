//! Damage at different places on several members of a group, which leaves one copy of everything.
//!
//! ```text
//! records    the logs of several members have a bad record each; every entry is intact on some member
//! states     several members lose their states; another one has the entries before their logs
//! passing    the states of some or all members are unreadable for a while; they may be the last copies
//! ```
//!
//! These are the cases in which `docs/store/damage.md` promises service. So the usual checks are those
//! of protocol-aware recovery: a lost write shows as a leader without it, or as a group that does not
//! serve after the heal.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use server::log_store::{EntryRecord, LogPosition};
use server::state_machine::StateStore;
use server::types::{GroupId, LogIndex};

use super::damage::DamageStep;
use super::disk::Crash;
use super::event::Event;
use super::nemesis::FaultId;
use super::node::{HostedReplica, ReplicaId};
use super::story::Topic;
use super::world::World;

/// Maximum number of draws of records to damage. The fault is skipped if no draw leaves a copy of each entry.
const DRAWS_MAX: usize = 8;
/// Probability that the damage hits log records, and otherwise that it hits the states of all members.
const RECORDS: f64 = 0.5;
const ALL_STATES: f64 = 0.25;

/// A log whose entries after its applied state are all of the newest term.
#[derive(Debug)]
struct CurrentLog {
    at: ReplicaId,
    base: u64,
    applied: u64,
    last: u64,
    bad: Option<EntryRecord>,
}

impl World {
    /// Stops all members, damages several, and starts them again.
    pub(super) fn damage_several(&mut self, group: GroupId) {
        let nodes = self.members(group);
        nodes.iter().for_each(|node| self.crash_node(*node, Crash::Kill));
        let members = nodes.iter().map(|node| ReplicaId { node: *node, group });
        let mut members: Vec<ReplicaId> = members.filter(|at| self.knows_members(*at)).collect();
        members.shuffle(&mut self.damage_rng);
        if self.all_are_whole() && !self.groups[&group].latest.1.is_joint() {
            if self.damage_rng.random_bool(RECORDS) {
                self.damage_records(&members);
            } else {
                self.damage_states(&members);
            }
        }
        for node in nodes {
            let away = self.damage_rng.random_range(1_000..200_000);
            self.schedule(away, Event::Undo(FaultId::Down(node)));
        }
    }

    /// Ends temporary damage, and restarts the nodes that wait for that.
    pub(super) fn end_temporary_damage(&mut self, victims: &[ReplicaId]) {
        for at in victims {
            let Some(hosted) = self.hosted_mut(*at) else { continue };
            hosted.states.end_damage();
            if self.running_replica(*at).is_none_or(|running| running.replica.is_under_repair()) {
                self.trace.record_event(self.now, format_args!("{at} is mended"));
                self.crash_node(at.node, Crash::Kill);
                self.start_node(at.node);
            }
        }
    }

    fn damage_states(&mut self, members: &[ReplicaId]) {
        let count = if members.len() < 3 || self.damage_rng.random_bool(ALL_STATES) {
            members.len()
        } else {
            self.damage_rng.random_range(2..members.len())
        };
        let (victims, others) = members.split_at(count);
        let is_lost = others.iter().any(|other| self.has_all_before(*other, victims));
        for at in victims {
            let kind = if is_lost { "loses its state" } else { "cannot read its state" };
            self.tell_of_damage(*at, kind);
            let destroys = self.start_destroys;
            let Some(hosted) = self.hosted_mut(*at) else { continue };
            hosted.states.is_damaged = true;
            if is_lost || destroys {
                hosted.states.delete_all();
            }
            if destroys && let Err(error) = hosted.disk.empty_log(at.group) {
                self.cannot_start(at.node, &error);
            }
        }
        if !is_lost {
            let delay = self.damage_rng.random_range(250_000..900_000);
            self.schedule(delay, Event::Damage(DamageStep::Mend { victims: victims.to_vec() }));
        }
    }

    /// Whether this is a voter whose state and log reach the base of each victim's log.
    fn has_all_before(&self, holder: ReplicaId, victims: &[ReplicaId]) -> bool {
        let log = self.hosted(holder).disk.durable_log();
        let has = |base: LogPosition| {
            log.covers(base.index.0)
                || log.get(base.index.0).is_some_and(|entry| entry.term == base.term.0)
        };
        self.groups[&holder.group].latest.1.voters.contains(&self.nodes[holder.node].id.0)
            && victims.iter().all(|victim| has(self.hosted(*victim).disk.log_base()))
    }

    fn damage_records(&mut self, members: &[ReplicaId]) {
        let mut logs = self.current_logs(members);
        for log in &logs {
            let Some(hosted) = self.hosted_mut(log.at) else { continue };
            if let Err(error) = hosted.disk.close_files(log.at.group) {
                return self.cannot_start(log.at.node, &error);
            }
        }
        for _ in 0..DRAWS_MAX {
            for log in &mut logs {
                log.bad = self.draw_record(log);
            }
            if logs.iter().filter(|log| log.bad.is_some()).count() > 1 && has_each_entry(&logs) {
                return self.flip_records(&logs);
            }
        }
    }

    fn current_logs(&self, members: &[ReplicaId]) -> Vec<CurrentLog> {
        let term_at = |at: ReplicaId, index: u64| {
            self.hosted(at).disk.durable_log().get(index).map(|entry| entry.term)
        };
        let logs = members.iter().map(|at| {
            let hosted = self.hosted(*at);
            let base = hosted.disk.log_base().index.0;
            let applied = hosted.states.flushed.applied().index.0;
            CurrentLog { at: *at, base, applied, last: hosted.disk.durable_log().len(), bad: None }
        });
        let mut logs: Vec<CurrentLog> = logs.collect();
        let newest = logs.iter().filter_map(|log| term_at(log.at, log.last)).max();
        logs.retain(|log| {
            let state = self.hosted(log.at).states.flushed.applied().term.0;
            Some(state) == newest && term_at(log.at, log.applied) == newest
        });
        logs
    }

    /// Draws a log record to damage, usually one with an entry that the state lacks. `None` leaves the log intact.
    fn draw_record(&mut self, log: &CurrentLog) -> Option<EntryRecord> {
        let starts = [Some(log.applied), Some(log.applied), Some(log.base), None];
        let start = (*starts.choose(&mut self.damage_rng)?).filter(|start| *start < log.last)?;
        let index = LogIndex(self.damage_rng.random_range(start + 1..=log.last));
        self.hosted(log.at).disk.record_of(log.at.group, index)
    }

    fn flip_records(&mut self, logs: &[CurrentLog]) {
        for CurrentLog { at, bad, .. } in logs {
            let Some(record) = bad else { continue };
            self.tell_of_damage(*at, "has a bad record");
            let Some(hosted) = self.hosted_mut(*at) else { continue };
            if let Err(error) = hosted.disk.flip_bit(at.group, record) {
                self.cannot_start(at.node, &error);
            }
        }
    }

    /// Whether the state on disk has the newest configuration.
    fn knows_members(&self, at: ReplicaId) -> bool {
        let since = self.groups[&at.group].latest.0;
        self.nodes[at.node].hosted.get(&at.group).is_some_and(|hosted| {
            hosted.states.has_data() && hosted.states.flushed.applied().index >= since
        })
    }

    fn tell_of_damage(&mut self, at: ReplicaId, what: &str) {
        self.trace.record_event(self.now, format_args!("{at} {what}, with others"));
        self.trace.note(self.now, Topic::Damage("corrupt-file"), at, format_args!("{what}"));
        self.remember_log(at);
    }

    fn hosted(&self, at: ReplicaId) -> &HostedReplica {
        &self.nodes[at.node].hosted[&at.group]
    }
}

/// Whether each entry is in a state or in an intact record. All are of one term, so they are the same
/// in all logs.
fn has_each_entry(logs: &[CurrentLog]) -> bool {
    let mut copies: BTreeMap<u64, usize> = BTreeMap::new();
    let applied = logs.iter().map(|log| log.applied).max().unwrap_or(0);
    for log in logs {
        let lost = log.bad.as_ref().map_or(&[][..], |record| &record.entries);
        for index in applied + 1..=log.last {
            *copies.entry(index).or_default() += usize::from(!lost.contains(&LogIndex(index)));
        }
    }
    copies.values().all(|copies| *copies > 0)
}

#[cfg(test)]
mod tests {
    use crate::options::{SimulationOptions, TraceMode};
    use crate::world::run_with_destroying_starts;

    /// Earlier versions emptied the log of a damaged state, and deleted the state.
    #[test_tiers::tier(ci)]
    fn starts_that_destroy_the_last_state_or_the_last_logs_are_found() {
        let setup = "plain,nodes=3,damage=2".parse().unwrap();
        let standard = SimulationOptions::standard(0);
        let options = SimulationOptions { setup, trace: TraceMode::Text, ..standard };
        let mut unseen = vec!["cannot read its state", "loses its state"];
        for seed in 0..100 {
            let report = run_with_destroying_starts(&SimulationOptions { seed, ..options.clone() });
            let Some(violation) = report.violation else { continue };
            assert_eq!(violation.check(), "liveness", "{violation}");
            let trace = report.trace.unwrap();
            let cause = trace.lines().rfind(|line| line.ends_with(", with others")).unwrap();
            unseen.retain(|kind| !cause.contains(kind));
            if unseen.is_empty() {
                return;
            }
        }
        panic!("no loss was found after: {unseen:?}");
    }
}
