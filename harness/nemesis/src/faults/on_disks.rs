//! Faults of disks: choose nodes, break their disks, confirm it with I/O of the harness, and
//! restart nodes that gave up.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::disk::{Disk, DiskConditions, DiskCounters, SyncProbe};
use platform::{NodeId, ProcessState};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::POWER_LOSS;
use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// Exit code of a node that gives up on its disk: EX_IOERR of `sysexits.h`.
const EXIT_STORAGE: i32 = 74;
/// The errno values that disk faults inject.
const EIO: i32 = 5;
const ENOSPC: i32 = 28;
/// Timeout of a probe. An intact disk answers at once, except on a loaded machine.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time after which a hanging fsync counts as stuck.
const STUCK: Duration = Duration::from_millis(200);
/// Attempts to provoke an error: enough even for a failure rate far below a third.
const ATTEMPTS_MAX: usize = 64;
/// Time for a node to end after an I/O error.
const END_PATIENCE: Duration = Duration::from_secs(2);
/// The time for the rest of a heal, after the wait for the node's exit.
const HEAL_MARGIN: Duration = Duration::from_millis(100);
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// Draws nodes, with their disks.
///
/// # Errors
/// Fails if no node is free, or a node has no disk that can fail.
pub(super) fn choose(
    selector: Selector,
    what: &str,
    context: &FaultContext<'_>,
    rng: &mut ChaCha8Rng,
    record: &mut FaultRecord,
) -> Result<BTreeMap<NodeId, Arc<Disk>>, String> {
    let chosen = selector.select_and_hold(what, context, rng, record)?;
    let disks = chosen.into_iter().map(|node| Ok((node, context.control.disk(node)?)));
    disks.collect()
}

/// Effect of a disk fault that the harness can observe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Symptom {
    /// A new file is refused with ENOSPC.
    NoRoom,
    /// Some writes fail with EIO.
    FailingWrites,
    /// Some fsyncs fail with EIO.
    FailingSyncs,
    /// An fsync takes at least this long.
    SlowSync(Duration),
    /// An fsync does not end.
    StuckSync,
}

/// A kind of disk fault.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskFault {
    /// The fault in words, before the names of the nodes: `full disk of`.
    pub(super) what: &'static str,
    /// Name of the variant, such as `writes`; empty if the kind has only one.
    pub(super) name: &'static str,
    /// The effect on the disk.
    pub(super) conditions: DiskConditions,
    /// The symptom that confirms it.
    pub(super) symptom: Symptom,
}

/// One variant for each kind and each selector that makes sense for this cluster.
pub(super) fn on_disks(kinds: &[DiskFault], cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let selectors = Selector::variants(cluster);
    let of_kind = |&kind: &DiskFault| {
        let of_selector = |&selector| Arc::new(OnDisks { kind, selector }) as Arc<dyn Fault>;
        selectors.iter().map(of_selector).collect::<Vec<_>>()
    };
    kinds.iter().flat_map(of_kind).collect()
}

/// A planned disk fault.
#[derive(Debug)]
struct OnDisks {
    kind: DiskFault,
    selector: Selector,
}

impl Fault for OnDisks {
    fn variant(&self) -> String {
        match self.kind.name {
            "" => self.selector.variant().to_owned(),
            name => format!("{}, {name}", self.selector.variant()),
        }
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::holding(self.selector.node_count(nodes))
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let DiskFault { what, conditions, symptom, .. } = self.kind;
        let disks = choose(self.selector, what, context, rng, record)?;
        let nodes: Vec<NodeId> = disks.keys().copied().collect();
        record.parameters = json!({ "selector": self.selector, "symptom": format!("{symptom:?}") });
        let mut active = ActiveOnDisks { nodes, disks: BTreeMap::new(), stuck: BTreeMap::new() };
        for (node, disk) in disks {
            context.control.excuse_errors(node, true);
            match symptom {
                Symptom::NoRoom => context.control.note_disk_error(node, ENOSPC),
                Symptom::FailingWrites | Symptom::FailingSyncs => {
                    context.control.note_disk_error(node, EIO)
                }
                Symptom::SlowSync(_) | Symptom::StuckSync => {}
            }
            let before = disk.counters();
            disk.set_conditions(conditions, rng.random());
            active.disks.insert(node, (disk, before));
        }
        record.installed_time = Some(context.now());
        let mut seen = BTreeMap::new();
        let mut problems = Vec::new();
        for (&node, (disk, _)) in &active.disks {
            match symptom.shows_on(disk) {
                Ok((sentence, stuck)) => {
                    active.stuck.extend(stuck.map(|probe| (node, probe)));
                    seen.insert(node.to_string(), sentence);
                }
                Err(reason) => problems.push(format!("{node}: {reason}")),
            }
        }
        let evidence: Value = json!(seen);
        let seen = if problems.is_empty() {
            let seen: Vec<String> = seen.iter().map(|(node, it)| format!("{node}: {it}")).collect();
            Observation::Confirmed { evidence, summary: seen.join(", ") }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        };
        let quorum_left = context.leaves_quorum(active.nodes.len());
        Ok(Installed::new(active, seen, quorum_left))
    }
}

impl Symptom {
    /// Probes the disk for the symptom. Returns a description, and the probe that hangs if the disk is stuck.
    fn shows_on(self, disk: &Disk) -> Result<(String, Option<SyncProbe>), String> {
        let sync = || {
            let probe = disk.probe_sync().map_err(|error| error.to_string())?;
            probe.wait(PATIENCE).ok_or_else(|| format!("a sync hangs for {PATIENCE:?}"))
        };
        match self {
            Symptom::NoRoom => match disk.probe_room() {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    Ok((format!("a new file was refused: {error}"), None))
                }
                Err(error) => Err(format!(
                    "creating a file to verify the disk fault failed with an unexpected \
                         error: {error}"
                )),
                Ok(()) => Err("a new file was accepted".to_owned()),
            },
            Symptom::FailingWrites => (1..=ATTEMPTS_MAX)
                .find_map(|attempt| Some((attempt, disk.probe_write().err()?)))
                .map(|(attempt, error)| {
                    (format!("write {attempt} of a probe failed: {error}"), None)
                })
                .ok_or_else(|| format!("{ATTEMPTS_MAX} writes succeeded")),
            Symptom::FailingSyncs => {
                for attempt in 1..=ATTEMPTS_MAX {
                    if let (Err(error), _) = sync()? {
                        return Ok((format!("sync {attempt} of a probe failed: {error}"), None));
                    }
                }
                Err(format!("{ATTEMPTS_MAX} syncs succeeded"))
            }
            Symptom::SlowSync(least) => match sync()? {
                (Ok(()), took) if took >= least => Ok((format!("a sync took {took:.0?}"), None)),
                (Ok(()), took) => Err(format!("a sync took only {took:?}")),
                (Err(error), _) => Err(format!("a sync failed: {error}")),
            },
            Symptom::StuckSync => {
                let probe = disk.probe_sync().map_err(|error| error.to_string())?;
                match probe.wait(STUCK) {
                    None => Ok((format!("a sync hangs after {STUCK:?}"), Some(probe))),
                    Some((_, took)) => Err(format!("a sync ended after {took:?}")),
                }
            }
        }
    }
}

/// Disks with an active fault.
struct ActiveOnDisks {
    nodes: Vec<NodeId>,
    /// The disks, with their counters from before the fault.
    disks: BTreeMap<NodeId, (Arc<Disk>, DiskCounters)>,
    stuck: BTreeMap<NodeId, SyncProbe>,
}

impl ActiveFault for ActiveOnDisks {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        for (disk, _) in self.disks.values() {
            disk.set_conditions(DiskConditions::NONE, 0);
        }
        record.healed_time = Some(context.now());
        let mut evidence = BTreeMap::new();
        let mut problems = Vec::new();
        let mut sentences = Vec::new();
        let deadline = end_deadline(context);
        for (&node, (disk, before)) in &self.disks {
            let done = disk.counters().since(*before);
            let has_crashed = context.holds.was_taken_over(context.index, node);
            let healed = if belongs_to_other_fault(node, context) {
                // A probe could meet the disk while a power loss mounts it again.
                Ok(format!("{node} is down because of another fault"))
            } else {
                self.is_sound(node, disk, has_crashed)
                    .and_then(|()| bring_back(node, done, deadline, context))
            };
            match healed {
                Ok(sentence) => sentences.push(sentence),
                Err(HealProblem::Unconfirmed(reason)) => problems.push(format!("{node}: {reason}")),
                Err(HealProblem::NotStarted(reason)) => {
                    let reason = format!("cannot restart {node}: {reason}");
                    record.heal_failure = Some(reason.clone());
                    problems.push(reason);
                }
            }
            context.control.excuse_errors(node, false);
            evidence.insert(node.to_string(), done);
        }
        let evidence = json!(evidence);
        if problems.is_empty() {
            Observation::Confirmed { evidence, summary: sentences.join(", ") }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        }
    }
}

/// Reason for a disk or node that is not confirmed to be healthy again.
enum HealProblem {
    /// The fault may be over, but the probe did not show it.
    Unconfirmed(String),
    /// The harness could not start the node again.
    NotStarted(String),
}

impl ActiveOnDisks {
    fn is_sound(&self, node: NodeId, disk: &Disk, has_crashed: bool) -> Result<(), HealProblem> {
        let unclear = |reason: String| HealProblem::Unconfirmed(reason);
        // A power loss ends the hanging probe too.
        let probe = match self.stuck.get(&node).filter(|_| !has_crashed) {
            Some(probe) => probe,
            None => &disk.probe_sync().map_err(|error| unclear(error.to_string()))?,
        };
        match probe.wait(PATIENCE) {
            Some((Ok(()), _)) => {}
            Some((Err(error), _)) => return Err(unclear(format!("an fsync still fails: {error}"))),
            None => return Err(unclear("a sync still hangs".to_owned())),
        }
        disk.probe_room().map_err(|error| unclear(format!("a new file is still refused: {error}")))
    }
}

/// The time until which nodes may end after errors of their disks. A power loss that is planned
/// earlier must find them free, because it shows the data that failed fsyncs have dropped.
fn end_deadline(context: &FaultContext<'_>) -> Instant {
    let now = Instant::now();
    let losses = context.plan.iter().enumerate().filter(|(_, it)| it.kind.name == POWER_LOSS.name);
    let due = losses.map(|(index, planned)| planned.start + context.sequence.pace_of_step(index));
    let starts = due.map(|start| context.began + start).filter(|start| *start > now);
    starts.map(|start| start - HEAL_MARGIN).fold(now + END_PATIENCE, Instant::min)
}

fn belongs_to_other_fault(node: NodeId, context: &FaultContext<'_>) -> bool {
    context.holds.was_taken_over(context.index, node) && context.held_nodes().contains(&node)
}

/// Restarts a node that has exited because of its disk by the deadline. Returns a description of its exit.
fn bring_back(
    node: NodeId,
    done: DiskCounters,
    deadline: Instant,
    context: &FaultContext<'_>,
) -> Result<String, HealProblem> {
    let process = context.platform.process();
    let failures = done.refused_full + done.failed_writes + done.failed_syncs;
    // The node may be about to end.
    while failures > 0
        && !matches!(process.state(node), ProcessState::Gone { .. })
        && Instant::now() < deadline
    {
        std::thread::sleep(LOOK_AGAIN);
    }
    let restart = |how: &str| {
        let restarted = context.control.restart(node);
        restarted.map_err(|error| HealProblem::NotStarted(error.to_string()))?;
        Ok(format!("{node} exited ({how}) and was started again"))
    };
    match process.state(node) {
        // A kill may have come during the wait.
        _ if belongs_to_other_fault(node, context) => {
            Ok(format!("{node} is down because of another fault"))
        }
        ProcessState::Gone { status: Some(status) }
            if status == EXIT_STORAGE
                || (failures > 0 && context.control.gives_up_with(status)) =>
        {
            restart(&format!("status {status}"))
        }
        ProcessState::Gone { status } => {
            let status = status.map_or("no status".to_owned(), |status| format!("status {status}"));
            Err(HealProblem::Unconfirmed(format!("ended with {status}")))
        }
        ProcessState::Running { .. } | ProcessState::Stopped { .. } => {
            if failures > 0 {
                context.control.outlived_disk_errors(node);
                if context.control.end_after_disk_panic(node) {
                    return restart("with a panic");
                }
            }
            Ok(format!("{node} kept running"))
        }
    }
}
