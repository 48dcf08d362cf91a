//! The thread of the nemesis, which installs and probes faults with blocking calls.

use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use nemesis::record::FaultRecord;
use nemesis::{Action, Injector, Report};
use parking_lot::Mutex;
use tokio::sync::mpsc as async_mpsc;

/// A running nemesis. Dropping it heals all faults, and waits for that.
pub struct NemesisThread {
    actions: Option<mpsc::Sender<Action>>,
    reports: async_mpsc::UnboundedReceiver<Report>,
    in_force: Arc<Mutex<Vec<String>>>,
    outstanding: usize,
    thread: Option<JoinHandle<()>>,
}

impl NemesisThread {
    /// Starts the thread.
    pub fn spawn_thread(injector: Injector) -> std::io::Result<NemesisThread> {
        // Both queues are bounded by the length of the plan.
        let (actions, inbox) = mpsc::channel::<Action>();
        let (outbox, reports) = async_mpsc::unbounded_channel();
        let in_force = Arc::new(Mutex::new(Vec::new()));
        let shared = in_force.clone();
        let thread = std::thread::Builder::new().name("nemesis".to_owned()).spawn(move || {
            injector.serve(&inbox, &|report| {
                let mut in_force = shared.lock();
                *in_force = injector.in_force();
                // Faults are healed also if the dispatcher is gone.
                let _ = outbox.send(report);
            });
        })?;
        Ok(NemesisThread {
            actions: Some(actions),
            reports,
            in_force,
            outstanding: 0,
            thread: Some(thread),
        })
    }

    /// Requests an action, and returns at once.
    pub fn perform(&mut self, action: Action) {
        if let Some(actions) = &self.actions
            && actions.send(action).is_ok()
        {
            self.outstanding += 1;
        }
    }

    /// Waits until a fault was installed or healed, or an action was begun. Returns the new records;
    /// none if the thread ended by itself.
    pub async fn wait_for_records(&mut self) -> Option<Vec<FaultRecord>> {
        if let Report::Record(record) = self.reports.recv().await? {
            return Some(vec![*record]);
        }
        self.outstanding -= 1;
        Some(Vec::new())
    }

    /// Number of requested actions that have not begun. [`Action::HealAll`] counts until it is done.
    pub(crate) fn outstanding(&self) -> usize {
        self.outstanding
    }

    /// Descriptions of the active faults.
    pub fn in_force(&self) -> Vec<String> {
        self.in_force.lock().clone()
    }
}

impl Drop for NemesisThread {
    fn drop(&mut self) {
        drop(self.actions.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
