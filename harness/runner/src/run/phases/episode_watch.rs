//! Begins the episodes of a run, and checks the cluster's recovery after each while the operations go on.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use nemesis::sequence::{Healed, Sequence};
use report::results::RunFacts;
use report::words;
use systems::System;
use tokio::time::{sleep, sleep_until, timeout};
use workloads::checker::Check;

use crate::run::load::proof_under_load::ProofUnderLoad;
use crate::run::load::scheduler::Timetable;
use crate::run::nodes::cluster::Cluster;
use crate::run::phases::recovery::{self, Recovery};
use crate::run::phases::remedies::Remedies;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::watchers::replica_watch::Compared;

/// Time between a recovery and the postponed episode, in which `--bursts` can start operations.
const NOTICE: Duration = Duration::from_millis(20);
const CRASH_POLL: Duration = Duration::from_secs(2);

/// The episodes of a run, and what was seen after them.
pub(in crate::run) struct EpisodeWatch<'a> {
    options: &'a ResolvedRun,
    sequence: Arc<Sequence>,
    began: Instant,
    proof: Arc<ProofUnderLoad>,
    /// The planned time from which the end of the run takes over, because the operations stop.
    end: Duration,
    compared: Compared,
    /// The heal from which the cluster has not recovered yet.
    awaited: Option<Healed>,
    /// The recovery from that heal, if it has reached its limit.
    failed: Option<Recovery>,
}

impl<'a> EpisodeWatch<'a> {
    pub(in crate::run) fn new(
        options: &'a ResolvedRun,
        sequence: Arc<Sequence>,
        began: Instant,
    ) -> EpisodeWatch<'a> {
        let ending = options.final_restart_index().map(|position| options.plan[position].start);
        EpisodeWatch {
            options,
            sequence,
            began,
            proof: Arc::new(ProofUnderLoad::new(recovery::healthy_time(options))),
            end: ending.unwrap_or(options.spec.time_limit),
            compared: Compared::default(),
            awaited: None,
            failed: None,
        }
    }

    /// The proof of service, for which the dispatcher sends the operations.
    pub(in crate::run) fn proof(&self) -> Arc<ProofUnderLoad> {
        self.proof.clone()
    }

    /// Watches for as long as the main phase of the run lasts, and returns its result.
    pub(in crate::run) async fn during<T>(
        &mut self,
        system: &dyn System,
        cluster: &Cluster,
        main: impl Future<Output = T>,
    ) -> T {
        let sequence = self.sequence.clone();
        let began = self.began;
        let proof = self.proof.clone();
        let options = self.options;
        let planned_end = self.end;
        if options.spec.await_recovery {
            let next_episode = sequence.episodes().first().map(|episode| episode.start);
            proof.set_timetable(Timetable { delay: Duration::ZERO, next_episode });
        }
        let decide = async {
            let delay = begin_episodes(&sequence, &proof, options, began).await;
            sleep_until((began + planned_end + delay).into()).await;
        };
        let judge = async {
            self.judge(system, cluster).await;
            std::future::pending::<()>().await
        };
        let watch = async {
            tokio::select! { biased; () = decide => {} () = judge => {} }
        };
        let mut main = std::pin::pin!(main);
        tokio::select! {
            biased;
            result = &mut main => result,
            () = watch => main.await,
        }
    }

    /// The time by which the end of the run is postponed.
    pub(in crate::run) fn delay(&self) -> Duration {
        self.proof.timetable().unwrap_or_default().delay
    }

    /// Returns when a recovery has failed.
    async fn judge(&mut self, system: &dyn System, cluster: &Cluster) {
        let mut unconfirmed = self.sequence.watch_unconfirmed_recovery();
        loop {
            self.awaited = *unconfirmed.borrow_and_update();
            let recovery = async {
                let Some(healed) = self.awaited else { return std::future::pending().await };
                let count = self.sequence.latest_episode().map_or(0, |latest| latest + 1);
                let kinds = self.sequence.episodes()[..count].iter().flat_map(|it| &it.kinds);
                let remedies = Remedies::after(self.options, kinds.map(AsRef::as_ref));
                let measured = recovery::measure_under_load(
                    system,
                    cluster,
                    &self.proof,
                    self.options,
                    remedies,
                );
                (healed, measured.await)
            };
            let (healed, recovery) = tokio::select! {
                biased;
                // An event of the episode may come late, and begin another fault.
                _ = unconfirmed.changed() => continue,
                measured = recovery => measured,
                // The end of the run waits for the rest of the limit, without the cost of a load.
                () = crash(cluster), if self.awaited.is_some() && self.options.spec.await_recovery => {
                    return self.proof.end_load();
                }
            };
            if recovery.time.is_none() {
                self.failed = Some(recovery);
                return self.proof.end_load();
            }
            self.awaited = None;
            self.compared.compare_all(system, &cluster.addresses(), self.began).await;
            self.sequence.confirm_recovery(healed);
        }
    }

    /// Notes the last heal if the cluster has not recovered from it. Returns the part of the recovery
    /// limit that is used up, and none if the recovery has failed.
    pub(in crate::run) fn hand_over(
        &mut self,
        facts: &mut RunFacts,
        recovery: &mut Recovery,
    ) -> Option<Duration> {
        if let Some(failed) = self.failed.take() {
            facts.final_heal = self.awaited.map(nanoseconds);
            *recovery = failed;
            return None;
        }
        let latest = *self.sequence.watch_unconfirmed_recovery().borrow();
        let Some(healed) = self.awaited.filter(|healed| Some(*healed) == latest) else {
            return Some(Duration::ZERO);
        };
        facts.final_heal = Some(nanoseconds(healed));
        Some((self.end + self.delay()).min(self.began.elapsed()).saturating_sub(healed.time))
    }

    /// Names the episode from which the cluster has not recovered, if there is one.
    pub(in crate::run) fn name_episode(&self, recovery: &mut Recovery) {
        let Some(position) = self.sequence.latest_episode() else { return };
        let Some(failure) = recovery.failures.last_mut() else { return };
        let episode = &self.sequence.episodes()[position];
        failure.check.summary += &format!(
            ", after episode {} ({} at {})",
            position + 1,
            episode.kinds.join(", "),
            words::format_time(
                (episode.start + self.sequence.delay_of_episode(position)).as_nanos() as u64
            )
        );
    }

    /// Adds the comparisons of the replicas to the check at the end of the run.
    pub(in crate::run) fn finish(self, at_end: Option<Check>) -> Option<Check> {
        self.compared.add_to(at_end, "after episodes")
    }
}

/// Begins or skips each episode at its scheduled time. Returns the time by which the last episode was postponed.
async fn begin_episodes(
    sequence: &Sequence,
    proof: &ProofUnderLoad,
    options: &ResolvedRun,
    began: Instant,
) -> Duration {
    let mut delay = Duration::ZERO;
    let mut waits = options.spec.await_recovery;
    for (position, episode) in sequence.episodes().iter().enumerate() {
        sleep_until((began + episode.start + delay).into()).await;
        if waits && sequence.wait_until_ready().now_or_never().is_none() {
            // If a fault cannot be healed, the remaining episodes keep their distances and are skipped.
            waits = timeout(options.episode_timeout(), sequence.wait_until_ready()).await.is_ok();
            delay = began.elapsed().saturating_sub(episode.start) + NOTICE;
        }
        sequence.decide_next_episode(delay);
        if options.spec.await_recovery {
            let next_episode = sequence.episodes().get(position + 1).map(|next| next.start);
            proof.set_timetable(Timetable { delay, next_episode });
        }
    }
    delay
}

/// Returns once a node is down for good.
async fn crash(cluster: &Cluster) {
    loop {
        sleep(CRASH_POLL).await;
        if cluster.has_crashed_node() {
            return;
        }
    }
}

fn nanoseconds(healed: Healed) -> u64 {
    healed.time.as_nanos() as u64
}
