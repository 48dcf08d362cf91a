//! Lets a run outlast a lease. If no lease has run out by the end of the load, the run waits for its paused
//! holder without any load, which costs a simulated run almost nothing.

use std::time::{Duration, Instant};

use platform::output;
use report::checklist::EXPIRY;

use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::stop::Stop;

/// The longest wait of a real run, and (below) of a simulated one.
const REAL_WAIT_MAX: Duration = Duration::from_secs(60);
const SIMULATED_WAIT_MAX: Duration = Duration::from_secs(600);
/// Maximum number of rounds in which each client sends one operation, and (below) the least time between two.
const ROUNDS_MAX: usize = 100;
const ROUND_GAP: Duration = Duration::from_millis(20);

/// Sends operations until every workload has completed its test, or until that would take too long.
pub(super) async fn outlast_lease(
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    began: Instant,
    stop: &mut Stop,
) -> Result<(), RunnerError> {
    let spec = &options.spec;
    let is_wanted =
        spec.control.is_none() && !spec.rate_probe && spec.waivers().all(|name| name != EXPIRY);
    let Some(first) = dispatcher.unfinished_until().filter(|_| is_wanted) else { return Ok(()) };
    if first > began.elapsed() {
        output::note("the load has ended, and a client still waits for its lease to run out");
    }
    let wait_max = if spec.is_simulated() { SIMULATED_WAIT_MAX } else { REAL_WAIT_MAX };
    let deadline = (began.elapsed() + wait_max).min(spec.stop_at.unwrap_or(Duration::MAX));
    for _ in 0..ROUNDS_MAX {
        let due = dispatcher.unfinished_until().map(|due| due.max(began.elapsed()));
        let Some(due) = due.filter(|due| *due <= deadline) else { break };
        tokio::select! {
            biased;
            () = stop.wait() => break,
            () = tokio::time::sleep_until((began + due + ROUND_GAP).into()) => {}
        }
        dispatcher.run_unfinished().await?;
    }
    Ok(())
}
