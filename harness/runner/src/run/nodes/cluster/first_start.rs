//! Heals the faults that the tracer begins during the first start of the nodes.
//!
//! ```text
//! nodes start ── they have a leader, or 5 s have passed ──┤ set-up ├── the run
//! └───────────────── events count ───────────────────────┘        └── events count again
//! ```
//!
//! No fault meets the set-up (`post-start`, `cluster.init`, and that of a protocol), because it may not be safe to
//! repeat. The nemesis records these faults once the run has begun.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use platform::{NodeId, PlatformError, output};
use tokio::time::sleep;
use tracer::requests::{self, Request};
use tracer::triggers::Struck;

use super::{Cluster, ClusterError, POLL_INTERVAL};

/// Maximum wait for a leader while events count. Some clusters elect one only after their set-up.
const LENGTH_MAX: Duration = Duration::from_secs(5);
/// The precision of the lengths of these faults.
const HEAL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Faults {
    /// Whether a fault can still begin.
    are_expected: bool,
    /// The faults that have begun, by their index in the tracer.
    begun: BTreeMap<usize, Progress>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    ActiveUntil(Instant),
    Healed,
}

impl Cluster {
    /// Notes that a step of the run reaches the first start. Must be called before the start.
    pub(in crate::run) fn expect_faults_in_first_start(&self) {
        self.first_start.lock().are_expected = true;
    }

    pub(in crate::run) fn had_fault_in_first_start(&self) -> bool {
        !self.first_start.lock().begun.is_empty()
    }

    /// Heals faults during `start`. If the start fails after a fault, the run begins anyway, so that it records the
    /// fault and reports a crash or a failed recovery.
    pub(super) async fn with_faults_of_first_start(
        &self,
        start: impl Future<Output = Result<(), ClusterError>>,
    ) -> Result<(), ClusterError> {
        if !self.first_start.lock().are_expected {
            return start.await;
        }
        let heal = async {
            while self.heal_due_faults()? || self.first_start.lock().are_expected {
                sleep(HEAL_INTERVAL).await;
            }
            std::future::pending().await
        };
        let started = tokio::select! {
            biased;
            result = start => result,
            error = heal => error,
        };
        self.end_faults_of_first_start().await?;
        match started {
            Err(error @ ClusterError::Platform(_)) => Err(error),
            Err(error) if self.had_fault_in_first_start() => {
                output::note(&format!("after a fault in the first start: {error}"));
                let started = self.started.lock().clone();
                for &node in self.nodes.iter().filter(|node| !started.contains(node)) {
                    self.start_node(node)?;
                }
                Ok(())
            }
            started => started,
        }
    }

    /// Gives the faults the time in which the nodes start and elect their first leader, and then ends them.
    pub(super) async fn await_end_of_first_start(&self) -> Result<(), ClusterError> {
        let began = Instant::now();
        while self.first_start.lock().are_expected && began.elapsed() < LENGTH_MAX {
            self.handle_early_ends()?;
            // A client program learns the addresses from this question.
            self.system.is_first_node_ready(&self.addresses()).await;
            let statuses = self.statuses().await;
            if statuses.len() == self.served.len() && statuses.values().any(|it| it.leads) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        self.end_faults_of_first_start().await
    }

    /// Lets no further fault begin before the run does, and waits until all are healed.
    pub(super) async fn end_faults_of_first_start(&self) -> Result<(), ClusterError> {
        let were_expected = std::mem::take(&mut self.first_start.lock().are_expected);
        if were_expected {
            self.tell_world(&Request::EndFirstStart);
        }
        while (were_expected || self.had_fault_in_first_start()) && self.heal_due_faults()? {
            sleep(HEAL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns whether a fault is still active.
    fn heal_due_faults(&self) -> Result<bool, ClusterError> {
        let failed = |error: &dyn std::fmt::Display| {
            PlatformError::Unsupported(format!("cannot heal a fault of the first start: {error}"))
        };
        let reports: Vec<Struck> =
            requests::send(&Request::PeekStrikes).map_err(|it| failed(&it))?;
        let mut faults = self.first_start.lock();
        for struck in reports.iter().filter(|struck| struck.hit.is_ok()) {
            self.note_strike();
            let now = Instant::now();
            let active = Progress::ActiveUntil(now + struck.strike.length);
            let progress = faults.begun.entry(struck.index).or_insert(active);
            if matches!(*progress, Progress::ActiveUntil(end) if end <= now) {
                *progress = Progress::Healed;
                let down: Vec<u16> =
                    requests::send(&Request::HealStrike(struck.index)).map_err(|it| failed(&it))?;
                for node in down {
                    self.start_node(NodeId(node))?;
                }
            }
        }
        Ok(faults.begun.values().any(|progress| *progress != Progress::Healed))
    }
}
