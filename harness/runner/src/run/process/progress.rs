//! Shows the progress of a run on stderr; stdout is for results.

use std::time::{Duration, Instant};

use platform::output;
use record::refusal;
use report::live::{LiveLine, LiveMode, LiveNumbers};
use report::metrics::Percentile;
use report::results::RunInfo;
use workloads::history::{Event, EventKind, Process};

/// The state of a run in progress.
pub struct Progress<'a> {
    /// Time since the start of the run.
    pub elapsed: Duration,
    /// All events so far.
    pub events: &'a [Event],
    /// Descriptions of the active faults.
    pub faults: &'a [String],
}

/// Time over which the live line computes rates and latencies.
const WINDOW: Duration = Duration::from_secs(3);

/// Prints the header and the live line of a run; clears the line when dropped.
pub struct ProgressPrinter {
    quiet: bool,
    time_limit: Duration,
    line: LiveLine,
    began: Option<Instant>,
}

impl ProgressPrinter {
    /// A printer to stderr, or a silent one.
    pub fn new(quiet: bool, time_limit: Duration) -> ProgressPrinter {
        let line = LiveLine::new(LiveMode::for_stream(&std::io::stderr()));
        ProgressPrinter { quiet, time_limit, line, began: None }
    }

    /// Prints the options of the run.
    pub fn header(&self, info: &RunInfo) {
        if self.quiet {
            return;
        }
        let faults = if info.faults.is_empty() {
            "no faults".to_owned()
        } else {
            format!("faults {}", info.faults.join(", "))
        };
        output::note(&format!(
            "workload {}, {faults}, system {}, {}, seed {}",
            info.workload,
            info.system_with_version(),
            workloads::plural::format_count(u64::from(info.nodes), "node"),
            info.seed
        ));
        if let Some(setup) = &info.setup {
            output::note(&format!("setup {setup}"));
        }
        if let Some(services) = info.services_text() {
            output::note(&format!("services {services}"));
        }
        for remark in &info.options.system.remarks {
            output::note(&format!("note: {}", output::one_line(remark)));
        }
        output::note(&info.platform);
    }

    /// Sets the start time of the run.
    pub fn set_start_time(&mut self, began: Instant) {
        self.began = Some(began);
    }

    /// Updates the live line. Called about once a second.
    pub fn update(&mut self, now: &Progress<'_>) {
        if self.quiet {
            return;
        }
        let since = now.elapsed.saturating_sub(WINDOW).as_nanos() as u64;
        let mut latencies = latencies(now.events, since);
        latencies.sort_unstable();
        let percentile = |percentile: Percentile| {
            percentile.of(&latencies, latencies.len() as u64)?.time().map(Duration::from_nanos)
        };
        let window = WINDOW.min(now.elapsed).as_secs_f64().max(0.001);
        let numbers = LiveNumbers {
            elapsed: now.elapsed,
            // Recoveries can take a run beyond it.
            time_limit: Some(self.time_limit)
                .filter(|limit| now.elapsed.as_secs() <= limit.as_secs()),
            ops_per_second: latencies.len() as f64 / window,
            p50: percentile(Percentile::P50),
            p99: percentile(Percentile::P99),
            faults: now.faults.to_vec(),
            verdict: None,
        };
        // A closed terminal must not stop the run.
        let _ = self.line.update(&mut std::io::stderr(), &numbers);
    }
}

impl Drop for ProgressPrinter {
    fn drop(&mut self) {
        if !self.quiet {
            let _ = self.line.clear(&mut std::io::stderr());
        }
    }
}

/// Latencies (ns) of served operations since this time, newest first.
fn latencies(events: &[Event], since: u64) -> Vec<u64> {
    let mut completed: std::collections::BTreeMap<Process, u64> = std::collections::BTreeMap::new();
    let mut latencies = Vec::new();
    for event in events.iter().rev() {
        let is_served =
            event.kind == EventKind::Ok || event.error.as_deref().is_some_and(refusal::is_correct);
        match event.kind {
            _ if is_served && event.time >= since => {
                completed.insert(event.process, event.time);
            }
            EventKind::Invoke => {
                if let Some(end) = completed.remove(&event.process) {
                    latencies.push(end - event.scheduled.unwrap_or(event.time));
                }
            }
            EventKind::Ok | EventKind::Fail | EventKind::Info => {}
        }
        if event.time < since && completed.is_empty() {
            break;
        }
    }
    latencies
}
