//! Ctrl-C: the first one ends the run in an orderly way, the second one ends the process. SIGTERM
//! does the same. SIGHUP only ever counts as the first, because a closed terminal sends several.

use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use platform::own_process::hangup_is_ignored;
use report::exit_code;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Signals closer together than this count as one: `timeout` sends one to the process and one to
/// the group, while a person takes longer to press Ctrl-C again.
const REPEAT_GAP: Duration = Duration::from_millis(100);

/// Tells the parts of a run that the user wants to stop it.
#[derive(Clone)]
pub struct Stop {
    requested: watch::Receiver<bool>,
    /// Whether only the faults should end.
    ends_faults: watch::Receiver<bool>,
}

impl Stop {
    /// Starts to listen for SIGINT, SIGTERM and SIGHUP. Must be called inside the runtime.
    pub fn listen() -> std::io::Result<Stop> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        // A handler would undo `nohup`.
        let mut hangup =
            (!hangup_is_ignored()).then(|| signal(SignalKind::hangup())).transpose()?;
        let (sender, requested) = watch::channel(false);
        tokio::spawn(async move {
            let mut first: Option<Instant> = None;
            loop {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                    Some(_) = OptionFuture::from(hangup.as_mut().map(Signal::recv)), if first.is_none() => {}
                }
                match first {
                    Some(first) if first.elapsed() < REPEAT_GAP => continue,
                    // All processes in the harness's namespaces end with this process.
                    Some(_) => std::process::exit(exit_code::INTERRUPTED_TWICE),
                    None => first = Some(Instant::now()),
                }
                tracing::warn!(
                    "stopping: healing faults and checking the history so far; press Ctrl-C again \
                     to exit at once"
                );
                let _ = sender.send(true);
            }
        });
        Ok(Stop { requested, ends_faults: watch::channel(false).1 })
    }

    /// Also listens for SIGUSR1, with which a simulation ends the faults when it branches.
    pub(crate) fn with_branches(self) -> std::io::Result<Stop> {
        let mut branched = signal(SignalKind::user_defined1())?;
        let (sender, ends_faults) = watch::channel(false);
        tokio::spawn(async move {
            branched.recv().await;
            let _ = sender.send(true);
        });
        Ok(Stop { ends_faults, ..self })
    }

    /// Completes when the faults should end, and the operations go on.
    pub(crate) fn end_of_faults(&self) -> impl Future<Output = ()> + use<> {
        let mut ends_faults = self.ends_faults.clone();
        async move { until_set(&mut ends_faults).await }
    }

    /// Whether a stop was requested.
    pub fn is_requested(&self) -> bool {
        *self.requested.borrow()
    }

    /// Waits until a stop is requested.
    pub async fn wait(&mut self) {
        until_set(&mut self.requested).await;
    }
}

async fn until_set(flag: &mut watch::Receiver<bool>) {
    if flag.wait_for(|is_set| *is_set).await.is_err() {
        std::future::pending::<()>().await;
    }
}
