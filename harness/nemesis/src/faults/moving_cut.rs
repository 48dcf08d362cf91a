//! A cut that changes while the fault lasts: a background thread applies one step after the other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use platform::Link;
use serde_json::json;

use super::cut::{heal_cut, link_names, probe_cut};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::ActiveFault;
use crate::network::NetworkClaim;
use crate::record::FaultRecord;

/// A set of cut links, and the time for which it lasts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) links: BTreeSet<Link>,
    pub(super) lasts: Duration,
}

/// Applies the steps until the fault heals or the steps run out. `touched` are the links of all
/// steps.
pub(super) fn install_moving_cut(
    mut steps: impl Iterator<Item = Step> + Send + 'static,
    touched: BTreeSet<Link>,
    quorum_left: bool,
    context: &FaultContext<'_>,
    record: &mut FaultRecord,
) -> Result<Installed, Skipped> {
    let claim = Arc::new(context.network.claim());
    let dropped_before = claim.fabric().dropped();
    let Some(first) = steps.next() else {
        return Err(Skipped::new("there is nothing to cut"));
    };
    claim.cut(&first.links)?;
    record.installed_time = Some(context.now());
    // The first step lasts at least as long as its probes.
    let seen = probe_cut(&claim, &first.links, context.nodes);
    let (stop, stopped) = mpsc::channel();
    let progress = Arc::new(Mutex::new(Progress { steps: 1, ..Progress::default() }));
    let mover = Mover { claim: Arc::clone(&claim), progress: Arc::clone(&progress), stopped };
    let thread = std::thread::Builder::new().name("moving cut".to_owned()).spawn(move || {
        mover.run(first.lasts, steps);
    });
    match thread {
        Ok(thread) => {
            let stop = Stop { stop: Some(stop), thread: Some(thread) };
            let fault = MovingCut { stop, claim, touched, dropped_before, progress };
            Ok(Installed::new(fault, seen, quorum_left))
        }
        Err(error) => Err(Skipped::new(format!("cannot start a thread: {error}"))),
    }
}

/// Steps that the thread has applied.
#[derive(Debug, Default)]
struct Progress {
    steps: u64,
    problem: Option<String>,
}

struct Mover {
    claim: Arc<NetworkClaim>,
    progress: Arc<Mutex<Progress>>,
    stopped: mpsc::Receiver<()>,
}

impl Mover {
    fn run(self, mut lasts: Duration, steps: impl Iterator<Item = Step>) {
        for step in steps {
            match self.stopped.recv_timeout(lasts) {
                Err(RecvTimeoutError::Timeout) => {}
                Ok(()) | Err(RecvTimeoutError::Disconnected) => return,
            }
            let changed = self.claim.cut(&step.links);
            let mut progress = self.progress.lock();
            match changed {
                Ok(()) => progress.steps += 1,
                Err(error) => {
                    progress.problem = Some(format!("cannot cut other links: {error}"));
                    return;
                }
            }
            lasts = step.lasts;
        }
    }
}

/// Stops the thread when dropped.
struct Stop {
    stop: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Stop {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

struct MovingCut {
    // Dropped before the claim, so that the thread cuts nothing after the claim was released.
    stop: Stop,
    claim: Arc<NetworkClaim>,
    touched: BTreeSet<Link>,
    dropped_before: Option<u64>,
    progress: Arc<Mutex<Progress>>,
}

impl ActiveFault for MovingCut {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let MovingCut { stop, claim, touched, dropped_before, progress } = *self;
        drop(stop);
        let seen = heal_cut(&claim, &touched, dropped_before, context, record);
        let progress = progress.lock();
        record.parameters["steps"] = json!(progress.steps);
        record.parameters["links"] = json!(link_names(&touched));
        match (&progress.problem, seen) {
            (
                Some(problem),
                Observation::Confirmed { evidence, .. } | Observation::Unconfirmed { evidence, .. },
            ) => Observation::Unconfirmed { reason: problem.clone(), evidence },
            (None, Observation::Confirmed { evidence, summary }) => {
                let steps = workloads::plural::format_count(progress.steps, "step");
                Observation::Confirmed { evidence, summary: format!("{steps}; {summary}") }
            }
            (_, seen) => seen,
        }
    }
}
