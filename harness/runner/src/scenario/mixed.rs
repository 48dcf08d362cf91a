//! The episodes of a mixed run, for `--mixed` and for `hunt`. Pure.
//!
//! ```text
//! ████ storm   ██████ lag █   █ █ █ crashes   ███ maintenance   ████ storm   ...
//! ```
//!
//! Many bugs need what one kind of episode leaves behind, such as a lagging node or an unsynced snapshot, when another
//! kind strikes. So the episodes are short, and follow each other without a recovery. Each run has only some kinds,
//! because one kind can also repair what another has broken. All times are multiples of the system's failover time.

use std::ops::Range;
use std::time::Duration;

use nemesis::fault::{ClusterShape, fault_kind};
use nemesis::sequence::EPISODE_GAP;
use nemesis::spec::FaultSpec;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::{Setting, Step, possible};

/// The kinds of fault that episodes are made of.
pub const FAULTS: [&str; 13] = [
    "partition",
    "pause",
    "kill",
    "power-loss",
    "hold",
    "delay",
    "slow-disk",
    "snapshot",
    "transfer",
    "command",
    "membership",
    "wipe",
    "restart",
];
const OUTAGES: [&str; 3] = ["kill", "pause", "partition"];
/// Power losses are listed twice, because they test more.
const CRASHES: [&str; 3] = ["kill", "power-loss", "power-loss"];
/// The events at which nodes crash. Listing one twice doubles its probability.
const EVENTS: [&str; 6] =
    ["before sync", "before sync", "after sync", "after message", "after answer", "after rename"];
/// The events at which a thread stalls.
const STALL_EVENTS: [&str; 4] = ["after sync", "after create", "after create", "after rename"];
/// The time for which a node is down if it is to return before the others notice.
const INSTANT: Duration = Duration::from_millis(2);
/// The time allowed for a maintenance command, and (below) the least time for a change of members.
const WORK: Duration = Duration::from_secs(1);
const CHANGE_MIN: Duration = Duration::from_secs(2);
/// The share of the runs that have only one kind of episode.
const PURE_SHARE: f64 = 0.3;
/// The share of the runs that wait for recoveries although their episodes do not need that.
const WAITING_SHARE: f64 = 0.125;
/// Maximum number of episodes in a run.
const EPISODES_MAX: usize = 200;

/// A kind of episode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EpisodeKind {
    /// An election storm on slow links, perhaps with crashes right after a promise.
    Storm,
    /// One node falls behind. As it returns, it crashes or the leader is lost.
    Lag,
    /// Short crashes at the next syncs, messages, answers or renames, often during slow syncs.
    Crashes,
    /// The leader is paused while messages are on their way, or one thread stalls while its node is cut off.
    Stalls,
    /// A maintenance command, while a node is away or before a crash.
    Maintenance,
    /// A change of members.
    Members,
}

impl EpisodeKind {
    /// All kinds.
    pub const ALL: [EpisodeKind; 6] =
        [Self::Storm, Self::Lag, Self::Crashes, Self::Stalls, Self::Maintenance, Self::Members];

    /// The share of the runs with several kinds that have this one.
    fn share(self) -> f64 {
        [0.5, 0.7, 0.75, 0.7, 0.5, 0.2][self as usize]
    }

    /// The weight of this kind among the kinds of a run.
    fn weight(self) -> u32 {
        [2, 2, 3, 2, 1, 1][self as usize]
    }

    /// The weight with which this is the only kind of a run. Some bugs of elections need many in a row.
    fn weight_alone(self) -> u32 {
        [6, 1, 1, 1, 1, 1][self as usize]
    }
}

/// The choices that hold for a whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Mix {
    /// The kinds of episode.
    pub kinds: Vec<EpisodeKind>,
    /// Whether each episode waits for the recovery from the one before.
    pub waits: bool,
}

impl Mix {
    /// Whether the run has nothing but storms.
    pub fn is_pure_storm(&self) -> bool {
        self.kinds == [EpisodeKind::Storm]
    }
}

/// Draws episodes for one cluster. An episode is a list of steps whose times count from its start. At least one of
/// them waits for no event, so that the run is sure to have a fault.
#[derive(Debug, Clone, Copy)]
pub struct Mixer<'a> {
    /// The cluster.
    pub cluster: ClusterShape,
    /// The time that the system needs to replace a lost leader.
    pub failover: Duration,
    /// The kinds of fault that episodes may have.
    pub faults: &'a [&'static str],
    /// The names of the maintenance commands of the adapter file.
    pub commands: &'a [String],
    /// Whether steps can wait for events.
    pub is_simulated: bool,
    /// Whether the nodes sync their files all the time.
    pub has_syncs: bool,
}

impl Mixer<'_> {
    /// The kinds of episode that the cluster and the faults allow.
    pub fn possible_kinds(&self) -> Vec<EpisodeKind> {
        let has_any = |kinds: &[&str]| kinds.iter().any(|kind| self.has(kind));
        let is_possible = |kind: &EpisodeKind| match kind {
            EpisodeKind::Storm => {
                self.is_simulated && self.has("hold") && !self.cluster.keep_quorum
            }
            EpisodeKind::Lag => self.cluster.nodes >= 3 && has_any(&OUTAGES),
            EpisodeKind::Crashes => self.is_simulated && has_any(&CRASHES),
            EpisodeKind::Stalls => {
                self.is_simulated
                    && self.cluster.nodes >= 3
                    && self.has("pause")
                    && self.has("delay")
            }
            EpisodeKind::Maintenance => !self.tasks().is_empty(),
            EpisodeKind::Members => has_any(&["membership", "wipe"]),
        };
        EpisodeKind::ALL.into_iter().filter(is_possible).collect()
    }

    /// Draws the choices of a run. It has no kind of episode only if none is possible.
    pub fn mix(&self, rng: &mut ChaCha8Rng) -> Mix {
        let all = self.possible_kinds();
        let mut kinds = all.clone();
        kinds.retain(|kind| rng.random_bool(kind.share()));
        if rng.random_bool(PURE_SHARE) || kinds.is_empty() {
            kinds = Vec::from_iter(all.choose_weighted(rng, |it| it.weight_alone()).ok().copied());
        }
        // A change of members can be completed only in a cluster that serves.
        let waits = kinds.contains(&EpisodeKind::Members) || rng.random_bool(WAITING_SHARE);
        Mix { kinds, waits }
    }

    /// The kind of the next episode: one of the mix, or any other if none of those is possible.
    pub fn next_kind(&self, mix: &Mix, rng: &mut ChaCha8Rng) -> Option<EpisodeKind> {
        let mut kinds = self.possible_kinds();
        let has_own = kinds.iter().any(|kind| mix.kinds.contains(kind));
        kinds.retain(|kind| match has_own {
            true => mix.kinds.contains(kind),
            false => mix.waits || *kind != EpisodeKind::Members,
        });
        kinds.choose_weighted(rng, |kind| kind.weight()).ok().copied()
    }

    /// Draws an episode of a possible kind.
    pub fn episode(&self, kind: EpisodeKind, mix: &Mix, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let steps = match kind {
            EpisodeKind::Storm => Some(self.storm(mix, rng)),
            EpisodeKind::Lag => self.lag(rng),
            EpisodeKind::Crashes => self.crashes(rng),
            EpisodeKind::Stalls => self.stalls(rng),
            EpisodeKind::Maintenance => self.maintenance(rng),
            EpisodeKind::Members => self.members(rng),
        };
        steps.unwrap_or_default()
    }

    /// The time between two episodes.
    pub fn pause(&self, mix: &Mix, rng: &mut ChaCha8Rng) -> Duration {
        let pause = self.failovers(0.5..2.0, rng);
        if mix.waits { pause.max(EPISODE_GAP) } else { pause }
    }

    /// The time before the first episode, in which the workloads write something that can be lost.
    pub fn start(&self) -> Duration {
        self.failover * 2
    }

    /// Draws the steps of a whole run, which all end by `end`.
    pub fn steps(&self, mix: &Mix, end: Duration, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let setting = Setting { cluster: self.cluster, time_limit: end, seed: 0 };
        let (mut steps, mut at) = (Vec::new(), self.start());
        for _ in 0..EPISODES_MAX {
            let Some(kind) = self.next_kind(mix, rng).filter(|_| at < end) else { break };
            let mut episode = self.episode(kind, mix, rng);
            let length = episode.iter().map(Step::end).max().unwrap_or_default();
            for step in &mut episode {
                step.at += at;
                step.length = step.length.min(end.saturating_sub(step.at));
            }
            steps.extend(possible(episode, &setting, |_| true));
            at += length + self.pause(mix, rng);
        }
        steps
    }

    /// The maintenance that the system offers.
    pub fn tasks(&self) -> Vec<FaultSpec> {
        let commands = self.commands.iter().map(|name| ("command", name.as_str()));
        let all = [("snapshot", "leader"), ("snapshot", "any"), ("transfer", "anybody")];
        let tasks = all.into_iter().chain(commands).filter(|(kind, _)| self.has(kind));
        tasks.filter_map(|(kind, variant)| FaultSpec::named(kind, Some(variant)).ok()).collect()
    }

    /// An episode in which the other nodes do this maintenance while one has an `outage`.
    pub fn task_during(&self, task: FaultSpec, outage: &str) -> Vec<Step> {
        // The node may be the leader.
        let at = self.failover * 2;
        vec![away(outage, at + WORK), Step { at, length: WORK, fault: task, seed: None }]
    }

    /// An episode in which this maintenance is followed at once by a `crash` of all nodes.
    pub fn task_before(&self, task: FaultSpec, crash: &str) -> Vec<Step> {
        let task = Step { at: Duration::ZERO, length: WORK, fault: task, seed: None };
        vec![task, step(WORK + WORK / 10, WORK / 4, crash, "all")]
    }

    fn storm(&self, mix: &Mix, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let scale = if rng.random_ratio(1, 3) { 2 } else { 1 };
        let failovers = if mix.is_pure_storm() { 30.0..50.0 } else { 2.0..5.0 };
        let length = self.failovers(failovers, rng) * scale;
        let delay = self.slow_links(length, rng);
        let storm = |time: Duration| format!("storm, {}ms", time.as_millis());
        let during = |kind, variant: String| step(Duration::ZERO, length, kind, &variant);
        let mut steps = Vec::from_iter(self.has("delay").then_some(delay));
        // Longer holds leave an old leader alone while a new one commits.
        steps.push(during("hold", storm(self.failover * scale)));
        // Without syncs there are no promises.
        let crash = self.pick(&CRASHES[..2], rng).filter(|_| self.has_syncs && rng.random());
        steps.extend(crash.map(|kind| during(kind, storm(self.failover))));
        steps
    }

    fn lag(&self, rng: &mut ChaCha8Rng) -> Option<Vec<Step>> {
        let length = self.failovers(4.0..7.0, rng);
        let at = length + Duration::from_millis(1);
        let mut hits = Vec::new();
        for (kind, variant) in [("partition", "leader, both"), ("pause", "leader")] {
            let is_possible = self.has(kind) && !self.cluster.keep_quorum;
            hits.extend(is_possible.then(|| vec![step(at, self.failover * 2, kind, variant)]));
        }
        if let Some(kind) = self.pick(&CRASHES, rng).filter(|_| self.is_simulated) {
            let event = if self.has_syncs && rng.random() { "sync" } else { "message" };
            let variant = format!("one, after {event} {} of same", rng.random_range(1..=4));
            let down = if rng.random() { INSTANT } else { self.part(2) };
            let crash = step(at, down, kind, &variant);
            // The node that has caught up only in part must then help to elect a leader.
            let loss = hits.choose(rng).map(|it| Step { at: at + self.part(4), ..it[0].clone() });
            hits.extend(loss.map(|loss| vec![crash.clone(), loss]));
            hits.push(vec![crash]);
        }
        let away = away(self.pick(&OUTAGES, rng)?, length);
        Some([away].into_iter().chain(hits.choose(rng).into_iter().flatten().cloned()).collect())
    }

    fn crashes(&self, rng: &mut ChaCha8Rng) -> Option<Vec<Step>> {
        let mut span = self.failovers(2.0..5.0, rng);
        // Long syncs let other threads and messages overtake them.
        let (first, at) = if self.has("slow-disk") && self.has_syncs && rng.random_bool(0.6) {
            let nodes = ["leader", "majority", "all"].choose(rng)?;
            let slow = step(Duration::ZERO, span, "slow-disk", nodes);
            let at = whole(span / 2);
            span = at + self.failover;
            (slow, at)
        } else {
            (step(Duration::ZERO, self.part(3), self.pick(&CRASHES, rng)?, "one"), self.part(2))
        };
        let crashes = (0..3).filter_map(|part| self.crash(at + whole(span * part / 3), rng));
        let mut steps = Vec::from_iter([first].into_iter().chain(crashes));
        // On slow links, the answers to a node's requests outlive its restart.
        if self.has("delay") && self.cluster.nodes > 1 && rng.random() {
            steps.insert(0, self.slow_links(at + span, rng));
        }
        Some(steps)
    }

    fn stalls(&self, rng: &mut ChaCha8Rng) -> Option<Vec<Step>> {
        let mut steps = Vec::new();
        if self.has_syncs && self.has("partition") && rng.random() {
            // The thread goes on while its node is away, or once the node has caught up.
            let cut = self.failovers(3.0..6.0, rng);
            let stall = cut + self.failovers(0.0..2.0, rng) - self.part(2);
            let thread = format!("thread, {}", STALL_EVENTS.choose(rng)?);
            steps.push(step(Duration::ZERO, stall, "pause", &thread));
            steps.push(step(Duration::ZERO, cut, "partition", "same, both"));
            // Only a restart shows what the thread has done to the files.
            let crash = self.pick(&CRASHES, rng).filter(|_| rng.random());
            steps.extend(
                crash.map(|kind| step(stall.max(cut) + self.part(3), INSTANT, kind, "same")),
            );
        } else {
            let mut at = self.part(2);
            for _ in 0..2 {
                let length = self.failovers(1.3..2.2, rng);
                let leader = format!("one, after message {} of leader", rng.random_range(1..=4));
                steps.push(step(at, length, "pause", &leader));
                at += length + self.failover;
            }
        }
        steps.insert(0, self.slow_links(steps.iter().map(Step::end).max()?, rng));
        Some(steps)
    }

    /// Delays all messages by up to a tenth or a third of the failover time.
    fn slow_links(&self, length: Duration, rng: &mut ChaCha8Rng) -> Step {
        let latency = self.failover.mul_f64(if rng.random() { 0.1 } else { 0.3 }).as_millis();
        step(Duration::ZERO, length, "delay", &format!("all, 0ms..{}ms", latency.max(1)))
    }

    /// A short crash at one of the next events.
    fn crash(&self, at: Duration, rng: &mut ChaCha8Rng) -> Option<Step> {
        let kind = self.pick(&CRASHES, rng)?;
        let is_alone = self.cluster.nodes == 1;
        let mut events = EVENTS.to_vec();
        events.retain(|it| self.has_syncs || !it.ends_with("sync"));
        events.retain(|it| !is_alone || !it.ends_with("message"));
        let event = events.choose(rng)?;
        let number = if event.ends_with("rename") { 1 } else { rng.random_range(1..=4) };
        let scopes: &[&str] = match is_alone || self.cluster.keep_quorum {
            true => &["one"],
            false => &["one", "one", "peer", "majority", "all"],
        };
        let torn = if kind == "power-loss" && rng.random_bool(0.6) { ", torn" } else { "" };
        let variant = format!("{}, {event} {number}{torn}", scopes.choose(rng)?);
        let down = if rng.random_ratio(2, 3) { INSTANT } else { self.part(3) };
        Some(step(at, down, kind, &variant))
    }

    fn maintenance(&self, rng: &mut ChaCha8Rng) -> Option<Vec<Step>> {
        let task = self.tasks().choose(rng)?.clone();
        let alone = Step { at: Duration::ZERO, length: WORK, fault: task.clone(), seed: None };
        let outage = self.pick(&OUTAGES, rng).filter(|_| self.cluster.nodes >= 3);
        let crash = self.pick(&CRASHES, rng).filter(|_| !self.cluster.keep_quorum);
        let interruption = self.crash(Duration::ZERO, rng).filter(|_| self.is_simulated);
        let episodes = [
            outage.map(|kind| self.task_during(task.clone(), kind)),
            crash.map(|kind| self.task_before(task.clone(), kind)),
            interruption.map(|crash| vec![alone.clone(), crash]),
        ];
        let episodes = Vec::from_iter(episodes.into_iter().flatten());
        Some(episodes.choose(rng).cloned().unwrap_or_else(|| vec![alone]))
    }

    fn members(&self, rng: &mut ChaCha8Rng) -> Option<Vec<Step>> {
        let kind = fault_kind(self.pick(&["membership", "membership", "wipe"], rng)?).ok()?;
        let mut variants = (kind.variants)(self.cluster);
        variants.retain(|fault| fault.length_min().is_none());
        let length = self.failovers(3.0..6.0, rng).max(CHANGE_MIN);
        let change = step(Duration::ZERO, length, kind.name, &variants.choose(rng)?.variant());
        // A restarted node must remember the change.
        let restart = self.pick(&["kill", "power-loss", "restart"], rng).filter(|_| rng.random());
        let restart = restart.map(|kind| step(length + EPISODE_GAP, WORK, kind, "leader"));
        Some([change].into_iter().chain(restart).collect())
    }

    fn has(&self, kind: &str) -> bool {
        self.faults.contains(&kind)
            && fault_kind(kind).is_ok_and(|kind| kind.nodes_min <= self.cluster.nodes)
    }

    fn pick(&self, kinds: &[&'static str], rng: &mut ChaCha8Rng) -> Option<&'static str> {
        Vec::from_iter(kinds.iter().copied().filter(|kind| self.has(kind))).choose(rng).copied()
    }

    fn failovers(&self, range: Range<f64>, rng: &mut ChaCha8Rng) -> Duration {
        whole(self.failover.mul_f64(rng.random_range(range)))
    }

    fn part(&self, divisor: u32) -> Duration {
        whole(self.failover / divisor)
    }
}

fn away(kind: &str, length: Duration) -> Step {
    step(Duration::ZERO, length, kind, if kind == "partition" { "one, both" } else { "one" })
}

fn step(at: Duration, length: Duration, kind: &str, variant: &str) -> Step {
    let fault = FaultSpec::named(kind, Some(variant)).expect("episodes have only known faults");
    Step { at, length, fault, seed: None }
}

fn whole(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;
    use crate::scenario::planned;

    const END: Duration = Duration::from_secs(12);

    fn mixer<'a>(nodes: u16, faults: &'a [&'static str], commands: &'a [String]) -> Mixer<'a> {
        Mixer {
            cluster: ClusterShape { nodes, keep_quorum: false },
            failover: Duration::from_millis(300),
            faults,
            commands,
            is_simulated: true,
            has_syncs: true,
        }
    }

    #[test]
    fn no_step_of_an_episode_is_impossible_and_one_waits_for_no_event() {
        let commands = ["vacuum".to_owned()];
        let mut kinds = BTreeSet::new();
        for seed in 0..60 {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let mixer = mixer([3, 5][seed as usize % 2], &FAULTS, &commands);
            let setting = Setting { cluster: mixer.cluster, time_limit: Duration::MAX, seed };
            for kind in EpisodeKind::ALL {
                let steps = mixer.episode(kind, &mixer.mix(rng), rng);
                planned(&steps, &setting).unwrap_or_else(|error| panic!("{error}: {steps:?}"));
                assert!(steps.iter().any(|step| !step.is_at_event()), "{steps:?}");
                kinds.extend(steps.iter().map(Step::kind));
            }
        }
        assert_eq!(kinds, FAULTS.into());
    }

    #[test]
    fn a_run_has_only_its_faults_and_ends_in_time() {
        for seed in 0..60 {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let faults = ["kill", "hold", "snapshot"];
            let is_simulated = seed % 2 == 0;
            let mixer = Mixer { is_simulated, ..mixer([1, 3, 5][seed as usize % 3], &faults, &[]) };
            let steps = mixer.steps(&mixer.mix(rng), END, rng);
            let setting = Setting { cluster: mixer.cluster, time_limit: END, seed };
            assert!(!steps.is_empty() && planned(&steps, &setting).is_ok(), "{steps:?}");
            assert!(steps.iter().all(|step| faults.contains(&step.kind())), "{steps:?}");
            let needs_tracer = |step: &Step| step.is_at_event() || step.fault.storm().is_some();
            assert!(is_simulated || !steps.iter().any(needs_tracer), "{steps:?}");
        }
    }

    #[test]
    fn runs_differ_in_their_kinds_and_most_do_not_wait() {
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let mixes = Vec::from_iter((0..200).map(|_| mixer(3, &FAULTS, &[]).mix(rng)));
        assert!(BTreeSet::from_iter(mixes.iter().map(|mix| &mix.kinds)).len() > 15);
        assert!((20..80).contains(&mixes.iter().filter(|mix| mix.waits).count()));
        assert!(mixes.iter().all(|mix| mix.waits || !mix.kinds.contains(&EpisodeKind::Members)));
    }
}
