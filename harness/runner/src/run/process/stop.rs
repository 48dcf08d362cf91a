//! The request to stop, as the asynchronous parts of a run wait for it. [`record::stop`] has the signals.

use std::time::Duration;

use futures_util::future::OptionFuture;
use record::stop;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Time that a wait gets if the user has stopped the run before it. A healthy cluster recovers in this time, so its
/// final reads can still show a lost write.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time that a wait gets after the user has stopped the run during it.
const LAST_CHANCE: Duration = Duration::from_secs(1);

/// Tells the parts of a run that it should stop.
#[derive(Clone)]
pub struct Stop {
    requested: watch::Receiver<bool>,
    /// Whether only the faults should end.
    ends_faults: watch::Receiver<bool>,
}

impl Stop {
    /// Follows the requests to this process, whose caller has chosen to [wind down](stop::Reaction::WindDown). Must be
    /// called inside the runtime.
    pub fn of_process() -> Stop {
        let (sender, requested) = watch::channel(stop::is_requested());
        tokio::spawn(async move {
            while !stop::is_requested() {
                tokio::time::sleep(stop::POLL_INTERVAL).await;
            }
            let _ = sender.send(true);
        });
        Stop { requested, ends_faults: watch::channel(false).1 }
    }

    /// Listens for the signals of the tracer, because polling would add events to the simulation. The tracer sends
    /// SIGUSR1 to end the faults when the simulation branches. Must be called inside the runtime.
    pub(crate) fn in_simulation() -> std::io::Result<Stop> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup =
            (!stop::hangup_is_ignored()).then(|| signal(SignalKind::hangup())).transpose()?;
        let (sender, requested) = watch::channel(false);
        tokio::spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
                Some(_) = OptionFuture::from(hangup.as_mut().map(Signal::recv)) => {}
            }
            let _ = sender.send(true);
        });
        let mut branched = signal(SignalKind::user_defined1())?;
        let (sender, ends_faults) = watch::channel(false);
        tokio::spawn(async move {
            branched.recv().await;
            let _ = sender.send(true);
        });
        Ok(Stop { requested, ends_faults })
    }

    /// Completes a `wait` that records nothing of value, or gives it up soon after the user has stopped a real run.
    pub(crate) async fn unless_given_up<T>(mut self, wait: impl Future<Output = T>) -> Option<T> {
        let time = if self.is_requested() { PATIENCE } else { LAST_CHANCE };
        let give_up = async {
            self.wait().await;
            if !stop::is_by_user() {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(time).await;
        };
        tokio::select! {
            biased;
            result = wait => Some(result),
            () = give_up => None,
        }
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
