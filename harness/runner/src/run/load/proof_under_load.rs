//! A proof of service in the middle of a run, from the operations that run anyway. The watcher of the
//! episodes asks for it, and the dispatcher serves it.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;
use workloads::history::Event;

use crate::run::load::proof_of_service::{
    OVERTIME_MAX, OVERTIME_STEP, ProofOfService, ProofOutcome,
};
use crate::run::load::scheduler::{Demand, Timetable};

pub(crate) struct ProofUnderLoad {
    /// The time before which no fault has begun.
    healthy_time: Duration,
    /// The completions from before the first fault.
    healthy: Mutex<Vec<Event>>,
    open: Mutex<Option<Open>>,
    timetable: Mutex<Option<Timetable>>,
    has_ended: AtomicBool,
    completed: Notify,
    asked: Notify,
}

struct Open {
    proof: ProofOfService,
    since: Instant,
    until: Instant,
    /// The time from which writes must be attempted, even if reads should come first.
    writes_from: Instant,
    /// An operation that begins later may still be open at the limit without any fault of the system.
    half_time: Instant,
}

/// Closes the proof, also if the wait for it is cancelled.
struct Closing<'a>(&'a Mutex<Option<Open>>);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        *self.0.lock() = None;
    }
}

impl ProofUnderLoad {
    pub(in crate::run) fn new(healthy_time: Duration) -> ProofUnderLoad {
        ProofUnderLoad {
            healthy_time,
            healthy: Mutex::default(),
            open: Mutex::default(),
            timetable: Mutex::default(),
            has_ended: AtomicBool::new(false),
            completed: Notify::new(),
            asked: Notify::new(),
        }
    }

    /// Waits for the proof that `make` derives from the healthy events.
    pub(in crate::run) async fn prove(
        &self,
        make: impl FnOnce(&[Event]) -> ProofOfService,
        limit: Duration,
    ) -> ProofOutcome {
        let began = Instant::now();
        let proof = make(&self.healthy.lock());
        *self.open.lock() = Some(Open {
            proof,
            since: began,
            until: began + limit,
            writes_from: began + limit / 4,
            half_time: began + limit / 2,
        });
        let _closing = Closing(&self.open);
        self.asked.notify_one();
        let holds = |condition: fn(&ProofOfService) -> bool| {
            self.open.lock().as_ref().is_some_and(|open| condition(&open.proof))
        };
        let complete = || async {
            while !holds(ProofOfService::is_complete) {
                self.completed.notified().await;
            }
        };
        // The gaps tell whether a limit was reached.
        let _ = timeout(limit, complete()).await;
        let took = (!holds(ProofOfService::awaits_attempts)).then(|| began.elapsed());
        while holds(ProofOfService::awaits_attempts) && began.elapsed() < limit + OVERTIME_MAX {
            let _ = timeout(OVERTIME_STEP, complete()).await;
        }
        let gaps = self.open.lock().as_ref().map_or_default(|open| open.proof.unserved_failures());
        ProofOutcome { gaps, took: took.unwrap_or_default() }
    }

    /// Asks the dispatcher to end the main phase.
    pub(in crate::run) fn end_load(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
        self.asked.notify_one();
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// The operations that the open proof still needs, with times that count from `began`. `None` unless a proof is
    /// open.
    pub(crate) fn needed_operations(&self, began: Instant) -> Option<Demand> {
        let open = self.open.lock();
        let Open { proof, since, until, writes_from, .. } = open.as_ref()?;
        Some(Demand {
            since: since.saturating_duration_since(began),
            until: until.saturating_duration_since(began),
            awaited: proof.awaited_workers(),
            untried: proof.untried_workers(),
            writes_from: writes_from.saturating_duration_since(began),
        })
    }

    pub(in crate::run) fn set_timetable(&self, timetable: Timetable) {
        *self.timetable.lock() = Some(timetable);
        self.asked.notify_one();
    }

    /// None for a run whose episodes have fixed times.
    pub(crate) fn timetable(&self) -> Option<Timetable> {
        *self.timetable.lock()
    }

    /// Waits until a proof is opened, the timetable changes, or the load must end.
    pub(crate) async fn wait_for_change(&self) {
        self.asked.notified().await;
    }

    /// See [`ProofOfService::excuse`].
    pub(crate) fn excuse(&self, is_idle: impl Fn(Range<usize>, &str) -> bool) {
        if let Some(Open { proof, .. }) = self.open.lock().as_mut() {
            proof.excuse(is_idle);
            if proof.is_complete() {
                self.completed.notify_one();
            }
        }
    }

    /// Notes the start of an operation.
    pub(crate) fn observe_invocation(&self, invocation: &Event) {
        if let Some(open) = self.open.lock().as_mut().filter(|open| Instant::now() < open.half_time)
        {
            open.proof.observe_invocation(invocation);
        }
    }

    /// Notes the completion of an operation.
    pub(crate) fn observe(&self, completion: &Event) {
        if Duration::from_nanos(completion.time) < self.healthy_time {
            self.healthy.lock().push(completion.clone());
        }
        if let Some(Open { proof, .. }) = self.open.lock().as_mut() {
            proof.observe(completion);
            if proof.is_complete() {
                self.completed.notify_one();
            }
        }
    }
}
