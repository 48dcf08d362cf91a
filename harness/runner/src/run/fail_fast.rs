//! `--fail-fast`: checks the history during the run, and reports the first proved violation.
//!
//! ```text
//! Event ──> Watcher: linearizable `register`, without a thread, so that a simulated run repeats
//!      └──> a thread: all other properties, by checking the history so far again and again
//! ```

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use check::promise::Part;
use report::combined::Clients;
use workloads::checker::online::{Violation, Watcher};
use workloads::checker::{
    AnomalyFilter, Budget, CheckOptions, CheckerInfo, Verdict, check_filtered, checker,
    final_anomalies,
};
use workloads::history::{Event, Pairing, ProcessReuse};
use workloads::workload::Expectation;

/// Shortest pause between two checks. Longer checks have longer pauses, so that they take at most
/// half of a core.
const PAUSE: Duration = Duration::from_millis(100);
/// Time limit for one check. A history that needs longer is checked only after the run.
const CHECK_MAX: Duration = Duration::from_secs(10);
/// Maximum number of operations that the watcher keeps. With more, its pauses to discard old ones would delay
/// operations.
const OPERATIONS_MAX: usize = 2_000;
/// Maximum number of events in the queue for the checker.
const EVENTS_MAX: usize = 1 << 20;

/// Checks the events of a run until one of them proves a violation.
pub struct FailFast {
    workloads: Vec<WorkloadWatch>,
}

/// Checks the events of one workload.
struct WorkloadWatch {
    clients: Clients,
    watcher: Option<Watcher>,
    /// The time of the event at which the watcher was last probed, in nanoseconds.
    probed: u64,
    /// None if there is nothing to check in the background, or no more.
    events: Option<SyncSender<Event>>,
    /// The violation, in a sentence.
    violation: Arc<OnceLock<String>>,
}

impl FailFast {
    /// Whether one of the expected properties can be checked during the run.
    pub fn is_possible(expectations: &[Expectation]) -> bool {
        expectations.iter().any(|expected| repeated(expected).is_some())
    }

    /// A check of the expected properties. None if none of them can be checked during the run.
    /// `total` is the sum of all accounts, if there are some.
    pub fn new(expectations: &[Expectation], total: Option<i64>) -> Option<FailFast> {
        let watch = WorkloadWatch::new(expectations, total, Clients::all(1))?;
        Some(FailFast { workloads: vec![watch] })
    }

    /// A check of all workloads of a run.
    pub(crate) fn of_parts(parts: &[Part]) -> FailFast {
        let watch = |part: &Part| {
            WorkloadWatch::new(&part.expectations(), part.workload.total, part.clients)
        };
        FailFast { workloads: parts.iter().filter_map(watch).collect() }
    }

    /// Takes the next event.
    pub fn push(&mut self, event: &Event) {
        for watch in
            self.workloads.iter_mut().filter(|watch| watch.clients.contains_process(event.process))
        {
            watch.push(event);
        }
    }

    /// The proved violation in a sentence; none so far.
    pub fn proved_violation(&self) -> Option<String> {
        self.workloads.iter().find_map(|watch| watch.violation.get().cloned())
    }
}

impl WorkloadWatch {
    fn new(
        expectations: &[Expectation],
        total: Option<i64>,
        clients: Clients,
    ) -> Option<WorkloadWatch> {
        if !FailFast::is_possible(expectations) {
            return None;
        }
        // With few values, or with deletes, the search would hold up the dispatcher.
        let (registers, others): (Vec<&Expectation>, Vec<_>) =
            expectations.iter().partition(|expected| {
                (expected.model, expected.property) == ("register", "linearizable")
            });
        let watcher = registers.first().and_then(|expected| {
            let watcher = Watcher::new(expected.model, None, &CheckOptions::default())?;
            Some(watcher.with_capacity(OPERATIONS_MAX))
        });
        let checkers: Vec<_> = others.into_iter().filter_map(repeated).collect();
        let violation = Arc::new(OnceLock::new());
        let events = (!checkers.is_empty()).then(|| {
            let (sender, receiver) = sync_channel(EVENTS_MAX);
            let found = Arc::clone(&violation);
            // It ends when the sender is gone.
            std::thread::spawn(move || check_repeatedly(&checkers, total, &receiver, &found));
            sender
        });
        Some(WorkloadWatch { clients, watcher, probed: 0, events, violation })
    }

    fn push(&mut self, event: &Event) {
        if let Some(watcher) = &mut self.watcher {
            let mut found = watcher.push(event);
            if Duration::from_nanos(event.time.saturating_sub(self.probed)) >= PAUSE {
                self.probed = event.time;
                found.extend(watcher.check_now());
            }
            if let Some(violation) = found.first() {
                // The first violation counts.
                let _ = self.violation.set(sentence(violation));
            }
        }
        // Without all events, no check would be sound.
        if let Some(events) = &self.events
            && let Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) =
                events.try_send(event.clone())
        {
            self.events = None;
        }
    }
}

/// The checker for a property that can be checked repeatedly, with those of its anomalies that no later event can undo.
fn repeated(expected: &Expectation) -> Option<(&'static CheckerInfo, AnomalyFilter)> {
    let checker = checker(expected.model, Some(expected.property))?;
    Some((checker, final_anomalies(checker)?))
}

fn sentence(violation: &Violation) -> String {
    let time = Duration::from_nanos(violation.time).as_secs_f64();
    let key = violation.key.as_ref().map_or(String::new(), |key| format!(" of key {key}"));
    format!("event {} at {time:.3} s leaves no possible order{key}", violation.index)
}

/// The time of one check.
struct Deadline(Instant);

impl Budget for Deadline {
    fn exhausted(&self, _bytes: usize) -> Option<String> {
        (self.0.elapsed() > CHECK_MAX).then(|| "the time of a check during the run".to_owned())
    }
}

/// Checks all events so far, until a check finds a violation or takes too long.
fn check_repeatedly(
    checkers: &[(&CheckerInfo, AnomalyFilter)],
    total: Option<i64>,
    events: &Receiver<Event>,
    found: &OnceLock<String>,
) {
    let options = CheckOptions { total, ..CheckOptions::default() };
    let mut pairing = Pairing::new(ProcessReuse::Refuse);
    let mut due = Instant::now() + PAUSE;
    let mut is_new = false;
    loop {
        match events.recv_timeout(due.saturating_duration_since(Instant::now())) {
            Ok(event) => {
                // The check after the run reports events that are no history.
                if pairing.push(&event).is_err() {
                    return;
                }
                is_new = true;
                if Instant::now() < due {
                    continue;
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        // Events that already wait belong to the same check.
        while let Ok(event) = events.try_recv() {
            if pairing.push(&event).is_err() {
                return;
            }
            is_new = true;
        }
        let began = Instant::now();
        for (checker, filter) in checkers.iter().filter(|_| is_new) {
            let check =
                check_filtered(checker, filter, pairing.operations(), &options, &Deadline(began));
            match check {
                Ok(check) if check.verdict == Verdict::Invalid => {
                    let _ = found.set(format!("{} does not hold: {}", check.name, check.summary));
                    return;
                }
                Ok(_) if began.elapsed() < CHECK_MAX => {}
                _ => return,
            }
        }
        is_new = false;
        due = Instant::now() + began.elapsed().max(PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use workloads::history::notation;
    use workloads::registry::{WORKLOADS, workload};

    use super::FailFast;

    #[test]
    fn the_event_that_proves_a_violation_ends_the_run() {
        let mut watch = FailFast::new(workload("register").unwrap().expectations, None).unwrap();
        for mut event in notation::parse("p0 w1 ; p1 w2 ; p0 r1").unwrap() {
            event.time = event.index * super::PAUSE.as_nanos() as u64;
            assert_eq!(watch.proved_violation(), None, "{event:?}");
            watch.push(&event);
        }
        let proved = watch.proved_violation().unwrap();
        assert!(proved.starts_with("event 5 at "), "{proved}");
    }

    #[test]
    fn other_properties_are_checked_in_the_background() {
        let mut watch = FailFast::new(workload("append").unwrap().expectations, None).unwrap();
        let mut events = notation::parse("p0 w1 ; p1 r2").unwrap();
        let values = [r#"[["append","x",1]]"#, r#"[["r","x",null]]"#, r#"[["r","x",[1,9]]]"#];
        for (event, value) in events.iter_mut().zip([0, 0, 1, 2]) {
            (event.f, event.value) = ("txn".into(), values[value].parse().unwrap());
        }
        for event in &events {
            watch.push(event);
        }
        let deadline = Instant::now() + Duration::from_secs(30);
        while watch.proved_violation().is_none() && Instant::now() < deadline {
            std::thread::yield_now();
        }
        let proved = watch.proved_violation().unwrap();
        assert!(proved.contains("thin-air-read"), "{proved}");
    }

    #[test]
    fn all_workloads_can_fail_fast() {
        let unable =
            WORKLOADS.iter().filter(|workload| !FailFast::is_possible(workload.expectations));
        assert_eq!(unable.map(|workload| workload.name).collect::<Vec<_>>(), [""; 0]);
    }
}
