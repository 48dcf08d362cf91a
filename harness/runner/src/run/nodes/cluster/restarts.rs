//! Restart policies, and the rule that a node has recovered only if it stays up.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use platform::{NodeId, PlatformError, ProcessState};
use systems::service::RestartPolicy;

use super::Cluster;
use crate::failure::Failure;
use crate::run::logs::crashes::final_lines;

/// The time for which a node must run. Docker too counts a start as successful from then on.
const STAY_UP: Duration = Duration::from_secs(10);
/// Minimum time between two starts by a policy, so that a node that keeps exiting leaves the processor to others.
const START_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// The number of exits that show a slow crash loop. Fewer may be the late effects of a fault.
const LOOP_EXITS: u64 = 3;
/// Maximum uptime that counts for a process during which a fault began. The fault may have ended a node that had worked
/// for hours, and the run must not wait that long again.
const FAULTED_LIFE_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);

/// The latest start of a node whose service must stay up.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProcessUptime {
    started: Instant,
    cause: Cause,
    /// The starts by its policy since the harness last started it.
    restarts: u32,
    /// The first of the failures after which it has not stayed up.
    failing_since: Option<Instant>,
    /// Whether a fault has begun since this start.
    has_met_fault: bool,
    /// The longest time from a restart of the node to an exit with an error.
    longest_failed: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    FirstStart,
    Heal,
    Exit { status: i32 },
}

impl ProcessUptime {
    /// Whether the process has stayed up for `time`. A first start always counts, and so does a restart after exit
    /// status 0, because a worker that exits with 0 again and again does so on purpose.
    fn has_lasted(&self, time: Duration) -> bool {
        matches!(self.cause, Cause::FirstStart | Cause::Exit { status: 0 })
            || self.started.elapsed() >= time
    }

    fn is_stable(&self) -> bool {
        self.has_lasted(STAY_UP)
    }

    /// The time after which the node is not in a crash loop as slow as its earlier failures.
    fn time_to_outlive(&self) -> Duration {
        STAY_UP.max(2 * self.longest_failed)
    }

    /// The value of `longest_failed` once this life has ended with `status`.
    fn longest_failed_after(&self, status: i32) -> Duration {
        if status == 0 || self.cause == Cause::FirstStart {
            return self.longest_failed;
        }
        let limit = if self.has_met_fault { FAULTED_LIFE_MAX } else { Duration::MAX };
        self.longest_failed.max(self.started.elapsed().min(limit))
    }
}

impl Cluster {
    pub(super) fn has_restart_policies(&self) -> bool {
        self.services.iter().any(|service| service.restarts != RestartPolicy::Never)
    }

    pub(super) fn note_start(&self, node: NodeId) {
        if self.service_of(node).must_stay_up {
            let mut lives = self.lives.lock();
            let last = lives.get(&node);
            let life = ProcessUptime {
                started: Instant::now(),
                cause: if last.is_some() { Cause::Heal } else { Cause::FirstStart },
                restarts: 0,
                failing_since: None,
                has_met_fault: false,
                longest_failed: last.map_or(Duration::ZERO, |last| last.longest_failed),
            };
            lives.insert(node, life);
        }
    }

    pub(super) fn note_fault_in_lives(&self) {
        self.lives.lock().values_mut().for_each(|life| life.has_met_fault = true);
    }

    fn life(&self, node: NodeId) -> Option<ProcessUptime> {
        self.lives.lock().get(&node).copied()
    }

    /// The first of its recent failures, if a node has not stayed up since.
    pub(super) fn failing_since(&self, node: NodeId) -> Option<Instant> {
        self.life(node).filter(|life| !life.is_stable())?.failing_since
    }

    /// Whether its policy covers this end of a node.
    pub(super) fn restarts_after(&self, node: NodeId, status: i32) -> bool {
        let service = self.service_of(node);
        let restarts = self.life(node).map_or(0, |life| life.restarts);
        service.restarts_after(status)
            && !service.is_finished_by(status)
            && service.restart_limit.is_none_or(|limit| restarts < limit)
    }

    /// Starts a node that has ended, if its policy says so. Returns whether the policy covers its end.
    pub(super) fn follow_restart_policy(&self, node: NodeId) -> Result<bool, PlatformError> {
        if self.service_of(node).restarts == RestartPolicy::Never {
            return Ok(false);
        }
        let _turn = self.restarting.lock();
        let (ProcessState::Gone { status: Some(status) }, Some(last)) =
            (self.platform.process().state(node), self.life(node))
        else {
            return Ok(false);
        };
        if self.killed().contains(&node) || !self.restarts_after(node, status) {
            return Ok(false);
        }
        if last.started.elapsed() >= START_INTERVAL_MIN {
            let started = Instant::now();
            let failing_since = (status != 0).then(|| self.failing_since(node).unwrap_or(started));
            self.start_node(node)?;
            if status != 0 {
                *self.covered_exits.lock().entry(node).or_default() += 1;
            }
            let life = ProcessUptime {
                started,
                cause: Cause::Exit { status },
                restarts: last.restarts + 1,
                failing_since,
                has_met_fault: false,
                longest_failed: last.longest_failed_after(status),
            };
            self.lives.lock().insert(node, life);
        }
        Ok(true)
    }

    /// Like `follow_restart_policy`, but only logs an error, for callers that try again.
    pub(super) fn try_restart_policy(&self, node: NodeId) -> bool {
        self.follow_restart_policy(node).unwrap_or_else(|error| {
            tracing::warn!("start {node}: {error}");
            true
        })
    }

    /// Follows the policies during some work. Once there is a nemesis, it does that instead.
    pub(crate) async fn supervise<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        while self.has_restart_policies() {
            if let Ok(result) = tokio::time::timeout(POLL, &mut work).await {
                return result;
            }
            for &node in &self.nodes {
                self.try_restart_policy(node);
            }
        }
        work.await
    }

    /// Waits until each node has stayed up after a start before the deadline. Returns the latest start that
    /// followed a failure, or the nodes that keep ending.
    pub(in crate::run) async fn await_stability(
        &self,
        deadline: Instant,
    ) -> Result<Option<Instant>, Vec<Failure>> {
        let mut latest = None;
        let mut failures = Vec::new();
        for result in
            join_all(self.nodes.iter().map(|&node| self.await_stable_node(node, deadline))).await
        {
            match result {
                Ok(start) => latest = latest.max(start),
                Err(failure) => failures.push(*failure),
            }
        }
        if failures.is_empty() { Ok(latest) } else { Err(failures) }
    }

    /// A node that has stayed up for [`STAY_UP`] may still be in a slower crash loop, so it is watched until
    /// it has outlived its earlier failures. That time does not count for the recovery.
    async fn await_stable_node(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> Result<Option<Instant>, Box<Failure>> {
        let exits = || self.covered_exits.lock().get(&node).copied().unwrap_or(0);
        // The first life that has stayed up, and the number of exits before it.
        let mut stable: Option<(ProcessUptime, u64)> = None;
        while self.service_of(node).must_stay_up && !self.has_finished(node) {
            self.restart_if_given_up(node);
            let (state, life) = {
                let _turn = self.restarting.lock();
                (self.platform.process().state(node), self.life(node))
            };
            let Some(life) = life else { break };
            // A node that is paused, or cannot be started again, must not keep the run waiting.
            let is_stuck = life.started.elapsed() > life.time_to_outlive() + 2 * STAY_UP;
            let is_late = match stable {
                None => life.started > deadline || Instant::now() > deadline + 2 * STAY_UP,
                Some((_, earlier)) => {
                    life.started > deadline && exits() >= earlier + LOOP_EXITS || is_stuck
                }
            };
            let status = match (state, life.cause) {
                (ProcessState::Gone { status: Some(0) }, _) if self.restarts_after(node, 0) => {
                    break;
                }
                (ProcessState::Gone { status }, _) if is_late || !self.has_expected_end(node) => {
                    status.unwrap_or(-1)
                }
                (ProcessState::Running { .. }, _) if life.is_stable() => {
                    stable.get_or_insert((life, exits()));
                    if life.has_lasted(life.time_to_outlive()) {
                        break;
                    }
                    tokio::time::sleep(POLL).await;
                    continue;
                }
                (_, Cause::Exit { status }) if is_late => status,
                _ if is_late => -1,
                _ => {
                    tokio::time::sleep(POLL).await;
                    continue;
                }
            };
            let line = platform::output::one_line(&final_lines(&self.log(node), 1));
            let error = format!(
                "it ends with status {status}{}{line}",
                if line.is_empty() { "" } else { ": " }
            );
            let fault = match stable {
                None => format!("does not stay up for {STAY_UP:?}"),
                Some(_) => "keeps exiting after the heal".to_owned(),
            };
            let sentence = format!("{node} of {} {fault} ({error})", self.service_of(node).name);
            return Err(Box::new(Failure::unrecovered(
                Some(node),
                "stay up",
                Some(&error),
                sentence,
            )));
        }
        Ok(stable.and_then(|(life, _)| life.failing_since.map(|_| life.started)))
    }
}
