//! Notices a simulated run that burns CPU time without progress, as when nodes spin or flood each
//! other with messages. Virtual time hardly moves then, so no timeout inside the run would end it.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

/// Minimum CPU time that a simulated run must use after its last successful operation to count as
/// hung.
const HANG_CPU_MIN: Duration = Duration::from_secs(10);
/// A run counts as hung only after this many times the CPU time of its cluster's start. Faults
/// restart nodes, which is costly for some systems.
const START_COST_FACTOR: u32 = 5;
/// Minimum CPU seconds per simulated second of a hung run. A run that advances faster is merely in
/// a long outage.
const SLOWDOWN_MIN: u32 = 2;
/// Number of bytes at the end of a file that are searched for its latest records.
const TAIL_BYTES: u64 = 256 << 10;

/// A snapshot of how far a simulated run has got, and how much CPU time it has used.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ProgressSnapshot {
    pub(super) cpu: Duration,
    /// The virtual time of the run's latest record.
    pub(super) time: Duration,
    /// The virtual time of the run's latest successful operation.
    last_success: Duration,
}

impl ProgressSnapshot {
    /// Takes a snapshot from the files in the folder `run`. Returns `None` before the load has
    /// begun and after it has ended, because the start and the checkers may take long without any
    /// operation.
    pub(super) fn read(run: &Path, cpu: impl FnOnce() -> Duration) -> Option<ProgressSnapshot> {
        let history = tail(&run.join("history.jsonl"));
        if history.is_empty() || run.join("load.json").exists() {
            return None;
        }
        let roles = tail(&run.join("roles.jsonl"));
        let time = [&history, &roles].map(|text| latest_time(text, "")).into_iter().max()?;
        Some(ProgressSnapshot {
            cpu: cpu(),
            time,
            last_success: latest_time(&history, r#""type":"ok""#),
        })
    }
}

fn tail(path: &Path) -> String {
    let mut bytes = Vec::new();
    // A file that cannot be read shows no record.
    let _ = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(&mut bytes)
    });
    String::from_utf8_lossy_owned(bytes)
}

/// The time of the last complete JSON line that contains `part`; zero if there is none.
fn latest_time(lines: &str, part: &str) -> Duration {
    let time = |line| serde_json::from_str::<serde_json::Value>(line).ok()?["time"].as_u64();
    let latest = lines.lines().rev().filter(|line| line.contains(part)).find_map(time);
    Duration::from_nanos(latest.unwrap_or_default())
}

/// Decides from successive snapshots whether a simulated run hangs.
#[derive(Debug, Default)]
pub(super) struct HangDetector {
    /// The first snapshot of the run, and the first snapshot that showed its latest successful
    /// operation.
    first_and_last_success: Option<(ProgressSnapshot, ProgressSnapshot)>,
}

impl HangDetector {
    /// Records the snapshot `now`. Returns a description of the hang if the run is stuck.
    pub(super) fn detect_hang(&mut self, now: ProgressSnapshot) -> Option<String> {
        let (first, success) = self.first_and_last_success.get_or_insert((now, now));
        if now.last_success > success.last_success {
            *success = now;
        }
        let burned = now.cpu.saturating_sub(success.cpu);
        let simulated = now.time.saturating_sub(success.time);
        (burned >= HANG_CPU_MIN.max(first.cpu * START_COST_FACTOR) && burned >= simulated * SLOWDOWN_MIN).then(|| {
            format!(
                "the cluster hangs: its nodes used {} s of CPU time in {:.1} s of simulated time, and no \
                 operation succeeded",
                burned.as_secs(),
                simulated.as_secs_f64()
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each sample has the seconds of CPU time, of virtual time, and of the last success.
    fn is_stuck(samples: &[[u64; 3]]) -> bool {
        let mut progress = HangDetector::default();
        let mut results = samples.iter().map(|seconds| {
            let [cpu, time, last_success] = seconds.map(Duration::from_secs);
            progress.detect_hang(ProgressSnapshot { cpu, time, last_success })
        });
        results.any(|result| result.is_some())
    }

    #[test]
    fn only_cpu_time_without_successes_and_with_little_virtual_time_is_a_hang() {
        assert!(is_stuck(&[[1, 1, 1], [4, 6, 5], [15, 7, 5]]));
        assert!(!is_stuck(&[[1, 1, 1], [15, 2, 2], [30, 3, 3]]), "a heavy load");
        assert!(!is_stuck(&[[1, 1, 1], [40, 66, 1]]), "a long outage");
        assert!(!is_stuck(&[[20, 1, 1], [45, 3, 1]]), "the restart of a costly system");
    }

    #[test]
    fn a_torn_last_line_is_skipped() {
        let lines = "{\"time\":5,\"type\":\"ok\"}\n{\"time\":7,\"type\":\"fail\"}\n{\"time\":9,";
        let times = ["", r#""type":"ok""#].map(|part| latest_time(lines, part).as_nanos());
        assert_eq!(times, [7, 5]);
    }
}
