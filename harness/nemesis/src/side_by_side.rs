//! Follows a plan with a thread for each fault, so that a slow command or probe delays no other fault.
//!
//! ```text
//! Install ──> thread: install (again while it is skipped) ── wait ── heal (again while deferred)
//! Heal ──────────────────────────────────────────────────────┘
//! ```
//!
//! Only faults that share a mechanism take turns: those of links, whose probes would measure each
//! other, and changes of members.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Weak};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::footprint::LENGTH_MIN;
use crate::injector::{Action, Injector};
use crate::plan::PlannedFault;
use crate::quiet;
use crate::record::{FaultOutcome, FaultRecord};

/// Longest wait for an action before the next one begins. Quick actions thus keep their order.
const ORDER_TIMEOUT: Duration = Duration::from_millis(50);
/// Pause before a skipped fault is attempted again.
const INSTALL_RETRY: Duration = Duration::from_millis(200);
/// Pause before a deferred heal is attempted again.
const HEAL_RETRY: Duration = Duration::from_millis(500);
/// The interval at which the injector polls for nodes that have exited.
const RESTART_INTERVAL: Duration = Duration::from_millis(100);
/// A fault that has waited this long to begin is skipped if it is already time for its heal.
const LATE: Duration = Duration::from_secs(1);

/// A message of [`Injector::serve`].
#[derive(Debug)]
pub enum Report {
    /// A fault was installed, skipped or healed.
    Record(Box<FaultRecord>),
    /// An action was begun. After [`Action::HealAll`], all records were reported.
    Accepted,
}

/// The thread of a fault.
struct FaultThread<'scope> {
    /// A message asks for the heal. Without this sender, the thread ends after one attempt at it.
    heal: Arc<Sender<()>>,
    /// Has a message for each reported record.
    reported: Receiver<()>,
    handle: ScopedJoinHandle<'scope, ()>,
}

#[derive(Default)]
struct Turns {
    links: Mutex<()>,
    members: Mutex<()>,
}

impl Injector {
    /// Performs actions until their sender is dropped, and then heals all faults.
    pub fn serve(&self, actions: &Receiver<Action>, report: &(dyn Fn(Report) + Sync)) {
        let turns = &Turns::default();
        let record = &|mut record: FaultRecord| {
            self.sequence.record_step(&mut record);
            report(Report::Record(Box::new(record)));
        };
        std::thread::scope(|scope| {
            let mut threads: BTreeMap<usize, FaultThread<'_>> = BTreeMap::new();
            let (_is_serving, served) = mpsc::channel();
            if self.control.has_restart_policies() {
                scope.spawn(move || self.follow_restart_policies(&served));
            }
            let is_simulated = self.platform.name() == "sealed";
            let mut strikes =
                is_simulated.then(|| scope.spawn(move || self.follow_strikes(record)));
            let mut end_strikes = || {
                self.sequence.stop_starting_steps();
                if let Some(Err(panic)) =
                    strikes.take().inspect(|_| self.end_strikes()).map(ScopedJoinHandle::join)
                {
                    std::panic::resume_unwind(panic);
                }
            };
            for action in actions {
                match action {
                    Action::Install(index) => {
                        let (heal, signals) = mpsc::channel();
                        let heal = Arc::new(heal);
                        let early_heal = Arc::downgrade(&heal);
                        let (notify, reported) = mpsc::channel();
                        let handle = scope.spawn(move || {
                            self.follow(index, turns, &signals, early_heal, |latest| {
                                record(latest);
                                let _ = notify.send(());
                            });
                        });
                        if !self.sequence.follows_another(index) {
                            let _ = reported.recv_timeout(ORDER_TIMEOUT);
                        }
                        threads.insert(index, FaultThread { heal, reported, handle });
                    }
                    // Its thread knows when it began, and so when it ends.
                    Action::Heal(index) if self.sequence.follows_another(index) => {}
                    Action::Heal(index) => {
                        if let Some(thread) = threads.get(&index) {
                            thread.reported.try_iter().for_each(drop);
                            // The thread of a skipped fault has ended.
                            let _ = thread.heal.send(());
                            let _ = thread.reported.recv_timeout(ORDER_TIMEOUT);
                        }
                    }
                    Action::HealAll => {
                        end_strikes();
                        join(std::mem::take(&mut threads).into_values());
                        self.heal_all().into_iter().for_each(record);
                    }
                }
                let ended = threads.extract_if(.., |_, thread| thread.handle.is_finished());
                join(ended.map(|(_, thread)| thread));
                report(Report::Accepted);
            }
            end_strikes();
        });
    }

    /// Runs until the sender is dropped. A node that a fault holds waits for the heal, because the fault
    /// may be changing its disk.
    fn follow_restart_policies(&self, served: &Receiver<()>) {
        while served.recv_timeout(RESTART_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            self.holds.for_each_free(&self.nodes, |node| self.control.follow_restart_policy(node));
        }
    }

    /// Installs and heals one fault.
    fn follow(
        &self,
        index: usize,
        turns: &Turns,
        signals: &Receiver<()>,
        early_heal: Weak<Sender<()>>,
        report: impl Fn(FaultRecord),
    ) {
        let Some(planned) = self.plan.get(index) else { return };
        let finish = || self.sequence.finish(index, || self.began.elapsed());
        if let Err(reason) = self.sequence.wait_for_permission(index) {
            report(self.skip(index, reason));
            return finish();
        }
        let Some(permit) = self.sequence.quiet.permit(index, early_heal) else {
            report(self.skip(index, quiet::REASON));
            return finish();
        };
        let follows_another = self.sequence.follows_another(index);
        let start = if follows_another {
            self.began.elapsed()
        } else {
            planned.start + self.sequence.delay_of_step(index)
        };
        let stop = start + (planned.stop - planned.start);
        let may_retry = |pause| signals.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
        let install = || {
            let _turn = self.turn(planned, turns);
            if self.began.elapsed() > stop.max(start + LATE) {
                return self
                    .skip(index, "the fault could not begin until its scheduled time had passed");
            }
            self.install(index)
        };
        let heal = || {
            let _turn = self.turn(planned, turns);
            self.heal(index)
        };

        let mut record = install();
        while record.outcome == FaultOutcome::Skipped {
            let has_time = self.began.elapsed() + INSTALL_RETRY + LENGTH_MIN < stop;
            if !has_time || !may_retry(INSTALL_RETRY) {
                report(record);
                return finish();
            }
            record = install();
        }
        report(record);
        if follows_another {
            let _ = signals.recv_timeout(stop.saturating_sub(self.began.elapsed()));
        } else {
            let _ = signals.recv();
        }
        heal().into_iter().for_each(&report);
        while self.is_deferred(index) && may_retry(HEAL_RETRY) {
            heal().filter(|_| !self.is_deferred(index)).into_iter().for_each(&report);
        }
        if !self.is_deferred(index) {
            finish();
        }
        drop(permit);
        // Checked now, because the next fault that needs the answer may find the node cut off.
        if planned.fault.footprint(self.nodes.len()).takes_copies() {
            while may_retry(HEAL_RETRY) && self.context(index).check_caught_up().is_err() {}
        }
    }

    fn turn<'a>(&self, planned: &PlannedFault, turns: &'a Turns) -> Option<MutexGuard<'a, ()>> {
        let footprint = planned.fault.footprint(self.nodes.len());
        let links = footprint.changes_links.then_some(&turns.links);
        let turn = links.or(footprint.changes_members().then_some(&turns.members))?;
        Some(turn.lock())
    }
}

/// Tells all threads to heal their faults, and waits for them. Passes a panic on.
fn join<'scope>(threads: impl Iterator<Item = FaultThread<'scope>>) {
    let handles: Vec<_> = threads.map(|thread| thread.handle).collect();
    for handle in handles {
        if let Err(panic) = handle.join() {
            std::panic::resume_unwind(panic);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::Ordering;

    use super::*;
    use crate::fake::FakeCluster;
    use crate::fault::{ClusterShape, fault_kind};

    fn planned(name: &str, variant: &str) -> PlannedFault {
        let kind = fault_kind(name).unwrap();
        let variants = (kind.variants)(ClusterShape { nodes: 5, keep_quorum: false });
        let fault = variants.into_iter().find(|fault| fault.variant() == variant).unwrap();
        PlannedFault { start: Duration::ZERO, stop: Duration::from_secs(600), kind, fault, seed: 7 }
    }

    /// Serves a plan. The test sends actions, and waits for the next record.
    fn serve(
        cluster: &Arc<FakeCluster>,
        plan: Vec<PlannedFault>,
        test: impl FnOnce(&dyn Fn(Action), &dyn Fn() -> (u64, FaultOutcome, bool)),
    ) {
        let injector = cluster.injector(plan);
        let (sender, records) = mpsc::channel();
        std::thread::scope(|scope| {
            let (actions, inbox) = mpsc::channel();
            let injector = &injector;
            scope.spawn(move || {
                injector.serve(&inbox, &|report| {
                    if let Report::Record(record) = report {
                        sender.send(record).unwrap();
                    }
                });
            });
            test(&|action| actions.send(action).unwrap(), &|| {
                let record = records.recv_timeout(Duration::from_secs(60)).unwrap();
                (record.index, record.outcome, record.healed_time.is_some())
            });
        });
    }

    #[test]
    fn a_slow_heal_delays_no_other_fault() {
        let cluster = Arc::new(FakeCluster::new(5));
        let plan = vec![planned("membership", "shrink, one"), planned("pause", "one")];
        serve(&cluster, plan, |perform, next| {
            perform(Action::Install(0));
            assert_eq!(next(), (0, FaultOutcome::Installed, false));
            cluster.refuses.store(true, Ordering::Relaxed);
            [Action::Heal(0), Action::Install(1), Action::Heal(1)].into_iter().for_each(perform);
            assert_eq!(next(), (1, FaultOutcome::Installed, false));
            assert_eq!(next(), (1, FaultOutcome::Installed, true));
            cluster.refuses.store(false, Ordering::Relaxed);
            assert_eq!(next(), (0, FaultOutcome::Installed, true));
        });
    }

    #[test]
    fn a_prevented_fault_begins_as_soon_as_it_can() {
        let cluster = Arc::new(FakeCluster::new(5));
        serve(&cluster, vec![planned("kill", "all"), planned("pause", "one")], |perform, next| {
            perform(Action::Install(0));
            assert_eq!(next(), (0, FaultOutcome::Installed, false));
            [Action::Install(1), Action::Heal(0)].into_iter().for_each(perform);
            let mut records = [next(), next()];
            records.sort_by_key(|(index, ..)| *index);
            let installed = FaultOutcome::Installed;
            assert_eq!(records, [(0, installed, true), (1, installed, false)]);
        });
        assert!(cluster.all_run());
    }
}
