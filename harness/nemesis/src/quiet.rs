//! Periods without faults, which programs ask for with `$ANTITHESIS_STOP_FAULTS`.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// The reason in the record of a fault that was scheduled during a fault-free period.
pub(crate) const REASON: &str = "a program had asked for a period without faults";
const HEAL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct QuietPeriods {
    state: Mutex<State>,
    healed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    until: Option<Instant>,
    /// For each active fault, the channel that asks for its heal.
    active: BTreeMap<usize, Weak<Sender<()>>>,
}

/// A fault counts as active until this is dropped.
pub(crate) struct Permit<'a> {
    periods: &'a QuietPeriods,
    index: usize,
}

impl QuietPeriods {
    /// Permits a fault to begin. `None` during a fault-free period.
    pub(crate) fn permit(&self, index: usize, heal: Weak<Sender<()>>) -> Option<Permit<'_>> {
        let mut state = self.state.lock();
        if state.until.is_some_and(|until| Instant::now() < until) {
            return None;
        }
        state.active.insert(index, heal);
        Some(Permit { periods: self, index })
    }

    /// Asks for the heal of all faults, and returns whether it came in time.
    pub(crate) fn begin(&self, until: Instant) -> bool {
        let mut state = self.state.lock();
        state.until = state.until.max(Some(until));
        let active = state.active.clone();
        for heal in active.values().filter_map(Weak::upgrade) {
            // The fault may have ended meanwhile.
            let _ = heal.send(());
        }
        let remains =
            |state: &mut State| active.keys().any(|index| state.active.contains_key(index));
        !self.healed.wait_while_for(&mut state, remains, HEAL_TIMEOUT).timed_out()
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.periods.state.lock().active.remove(&self.index);
        self.periods.healed.notify_all();
    }
}
