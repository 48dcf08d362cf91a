//! Supervises a running job of a campaign: pauses, stops, aborts or kills its process.
//!
//! A run that is asked to finish heals its faults, waits for the recovery and checks its
//! history. The run gets time for that as long as it records anything. Otherwise it is aborted
//! (SIGTERM), and finally killed.

use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use platform::output;
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::process::overtime::EXTRA_LIMITS;
use runner::run::recorded::has_ended;
use runner::run::simulation;

use super::child_runs::{ask_to_finish, pass_on, signal_tracer};
use super::folder::timestamp_now;
use super::jobs::Job;
use super::pool::{LATEST, OVERTIME};
use super::progress::{HangDetector, ProgressSnapshot};

/// A stopped run is aborted if it records nothing for this long. An aborted simulation then reports
/// whether a node was spinning.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Maximum time that a stopped run gets to finish, on top of its own limits for recovery and
/// checking.
const FINISH_TIME_MAX: Duration = Duration::from_secs(150);
/// Time between aborting a run and killing it. A run that is checking its history also gets its
/// time budget for checks.
const KILL_DELAY: Duration = Duration::from_secs(10);
/// Time between the two signals that stop and abort a run. A quicker second signal would be
/// ignored.
const SIGNAL_GAP: Duration = Duration::from_secs(1);
/// Maximum time for which a simulated run is paused without a break. After two minutes, its tracer
/// would mistake the pause for a thread that spins.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A job whose process is running, with the state needed to enforce its limits. The *age* of a run
/// is its wall-clock time without pauses.
pub(super) struct Running {
    pub(super) job: Job,
    pub(super) out: PathBuf,
    pub(super) started: String,
    /// When the run started, moved forward by the length of its pauses, so that they do not count
    /// towards its age.
    began: Instant,
    paused_at: Option<Instant>,
    /// The age of the run when it was asked to finish.
    pub(super) stopped: Option<Duration>,
    /// The age of the run when it was aborted (SIGTERM).
    aborted: Option<Duration>,
    /// The total size of the run's history and role files, and the age of the run when they last
    /// grew.
    recorded: (u64, Duration),
    /// Whether the run was stopped because the campaign's time budget was used up.
    pub(super) is_late: bool,
    progress: HangDetector,
    /// Set if the run burns CPU time without progress: a description of the hang, and its virtual time.
    pub(super) hang: Option<(String, Duration)>,
}

impl Running {
    pub(super) fn new(job: Job, out: PathBuf) -> Running {
        Running {
            job,
            out,
            started: timestamp_now(),
            began: Instant::now(),
            paused_at: None,
            stopped: None,
            aborted: None,
            recorded: (u64::MAX, Duration::ZERO),
            is_late: false,
            progress: HangDetector::default(),
            hang: None,
        }
    }

    /// Updates [`Running::hang`] of a simulated run. A real run needs no hang detection, because
    /// its limits count real time.
    fn look_for_hang(&mut self, child: &Child) {
        // Clients that restart during an outage burn CPU time too, which says nothing about the
        // system.
        let cpu = || runner::host::cpu_time_of_tree(child.id(), simulation::is_harness_inside);
        let sample = ProgressSnapshot::read(&self.out.join(LATEST), cpu);
        let is_steady = || {
            ResolvedRun::resolve(self.job.spec.clone())
                .is_ok_and(|run| run.load_source().is_steady())
        };
        let hang =
            sample.and_then(|sample| Some((self.progress.detect_hang(sample)?, sample.time)));
        self.hang = hang.filter(|_| is_steady());
    }

    /// Whether the run asks other runs to pause, because its cluster has missed a time limit and is
    /// getting extra time.
    pub(super) fn asks_others_to_pause(&self) -> bool {
        self.out.join(OVERTIME).exists()
    }

    /// Pauses or resumes a simulated run. A real run is never paused: its clocks would go on, and a
    /// correct system could miss a time limit.
    pub(super) fn set_paused(&mut self, child: &Child, is_paused: bool) {
        if let Some(since) =
            self.paused_at.take_if(|since| !is_paused || since.elapsed() > PAUSE_MAX)
        {
            self.began += since.elapsed();
            signal_tracer(child, Signal::SIGCONT);
        } else if is_paused && self.job.spec.is_simulated() && self.aborted.is_none() {
            self.paused_at.get_or_insert_with(Instant::now);
            signal_tracer(child, Signal::SIGSTOP);
        }
    }

    /// Stops, aborts or kills the run if a limit requires that. `is_late` means that the campaign's
    /// budget is used up. A short run is stopped once it has run for `overrun`.
    pub(super) fn enforce_limits(&mut self, child: &Child, is_late: bool, overrun: Duration) {
        if self.paused_at.is_some() {
            return;
        }
        if self.job.spec.is_simulated() && self.aborted.is_none() {
            self.look_for_hang(child);
        }
        let age = self.began.elapsed();
        let Job { name, seed, spec, is_short, .. } = &self.job;
        let Some(stopped) = self.stopped else {
            if is_late {
                output::note(&format!(
                    "the time budget is used up: the run {name}, seed {seed} heals its faults and finishes"
                ));
            }
            if is_late || self.hang.is_some() || *is_short && age >= overrun {
                self.is_late = is_late;
                self.stopped = Some(age);
                ask_to_finish(child);
            }
            return;
        };
        let run = self.out.join(LATEST);
        let files =
            ["history.jsonl", "roles.jsonl"].into_iter().flat_map(|file| run.join(file).metadata());
        let size = files.map(|file| file.len()).sum();
        if size != self.recorded.0 || has_ended(&run) {
            self.recorded = (size, age);
        }
        let recovery = spec.recovery_limit * (1 + EXTRA_LIMITS);
        let end = stopped + FINISH_TIME_MAX + recovery + spec.check_time_budget;
        let judging = if has_ended(&run) { spec.check_time_budget } else { Duration::ZERO };
        // A real cluster may take long to stop, and records nothing meanwhile.
        let is_stuck = age >= self.recorded.1 + SILENCE_MAX && (spec.is_simulated() || size == 0);
        match self.aborted {
            Some(aborted) if age >= aborted + KILL_DELAY + judging => {
                pass_on(child, Signal::SIGKILL)
            }
            None if age >= end
                || is_stuck
                || self.hang.is_some() && age >= stopped + SIGNAL_GAP =>
            {
                output::note(&format!(
                    "the run {name}, seed {seed} did not finish in time, and is aborted"
                ));
                self.aborted = Some(age);
                pass_on(child, Signal::SIGTERM);
            }
            _ => {}
        }
    }
}
