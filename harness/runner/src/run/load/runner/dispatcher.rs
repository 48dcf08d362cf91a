//! The dispatcher: asks the scheduler for decisions, hands operations to workers, and records all
//! events.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nemesis::Action;
use nemesis::faults::{KILL, POWER_LOSS};
use nemesis::record::{FaultRecord, replace_or_push};
use nemesis::sequence::Sequence;
use report::metrics::{LoadRecord, Shortfall, shortfall};
use systems::Completion;
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Process};

use super::FailFast;
use super::Progress;
use super::nemesis_thread::NemesisThread;
use super::stalls::Stalls;
use super::worker::{Report, WorkerGone, Workers};
use crate::failure::Failure;
use crate::run::load::following::LeaderFollowing;
use crate::run::load::proof_of_service::{
    OVERTIME_MAX, OVERTIME_STEP, ProofOfService, ProofOutcome,
};
use crate::run::load::proof_under_load::ProofUnderLoad;
use crate::run::load::recorder::{HistoryRecorder, Recorder};
use crate::run::load::scheduler::{Decision, Scheduler};
use crate::run::nodes::cluster::Cluster;
use crate::run::process::stop::Stop;

/// Options of the dispatcher.
pub struct DispatcherOptions {
    /// The start of the run, from which the times of events count.
    pub began: Instant,
    /// The name of each worker's node.
    pub nodes_of_workers: Vec<String>,
    /// Callback for progress, about once a second.
    pub progress: Box<dyn FnMut(&Progress<'_>) + Send>,
    /// Ends the main phase when a violation is proved; none without --fail-fast.
    pub fail_fast: Option<FailFast>,
}

/// The result of the main phase.
#[derive(Debug, Default)]
pub struct Dispatched {
    /// The latest record of every fault.
    pub faults: Vec<FaultRecord>,
    /// Whether the user stopped the run.
    pub interrupted: bool,
    /// The proved violation that ended the main phase early, in a sentence.
    pub proved: Option<String>,
}

/// The harness itself failed.
#[derive(Debug, thiserror::Error)]
pub enum RunnerError {
    /// The history or the schedule cannot be written.
    #[error("cannot write the history: {0}")]
    Record(#[from] io::Error),
    /// A client panicked.
    #[error(transparent)]
    Worker(#[from] WorkerGone),
    /// All workers ended.
    #[error("all client workers exited unexpectedly")]
    Workers,
    /// The nemesis panicked.
    #[error("the nemesis exited unexpectedly")]
    Nemesis,
}

/// Runs the phases of a schedule.
pub struct Dispatcher {
    options: DispatcherOptions,
    scheduler: Scheduler,
    workers: Workers,
    /// The open operation of each slot: process and invocation.
    open: BTreeMap<usize, (u64, Invocation)>,
    history: HistoryRecorder,
    schedule: Recorder,
    stop: Stop,
    /// During the recovery: the operations that must still succeed, and the time when all had.
    proof: Option<(ProofOfService, Option<Duration>)>,
    /// Moves the workers, if they follow the leader.
    following: Option<Arc<LeaderFollowing>>,
    /// The position in the plan of the fault that ends the load.
    ending: Option<usize>,
    /// The nodes, after whose outages reads come first.
    cluster: Option<Arc<Cluster>>,
    /// The sequence of steps, which is notified when a plan with adaptive timing is delayed.
    sequence: Arc<Sequence>,
    /// The proof of service between episodes.
    proof_under_load: Option<Arc<ProofUnderLoad>>,
    /// Whether the main phase ends while operations are still open.
    leaves_operations_open: bool,
    stop_at: Option<Duration>,
    stalls: Stalls,
}

/// Time for which operations still start once the fault that ends the load is in force.
const LOAD_UNDER_ENDING: Duration = Duration::from_millis(200);
/// Minimum time for which the load goes on before the success rate is checked again.
const LEVEL_STEP: Duration = Duration::from_millis(500);
/// Interval of the progress callback.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

impl Dispatcher {
    /// A dispatcher for these parts, which are already running.
    pub fn new(
        options: DispatcherOptions,
        mut scheduler: Scheduler,
        workers: Workers,
        history: HistoryRecorder,
        schedule: Recorder,
        stop: Stop,
    ) -> Dispatcher {
        scheduler.set_usual_start(workers.usual_start());
        Dispatcher {
            options,
            scheduler,
            workers,
            open: BTreeMap::new(),
            history,
            schedule,
            stop,
            proof: None,
            following: None,
            ending: None,
            cluster: None,
            sequence: Arc::default(),
            proof_under_load: None,
            leaves_operations_open: false,
            stop_at: None,
            stalls: Stalls::default(),
        }
    }

    /// Lets the workers follow the leader.
    pub fn follow(&mut self, following: Option<Arc<LeaderFollowing>>) {
        self.following = following;
        let nodes = self.options.nodes_of_workers.iter().map(|name| name.clone().try_into());
        for (worker, node) in nodes.enumerate().filter(|_| self.following.is_none()) {
            node.into_iter().for_each(|node| self.scheduler.set_node(worker, node));
        }
        self.move_workers();
    }

    fn move_workers(&mut self) {
        for (worker, node) in self.following.iter().flat_map(|it| it.nodes()).enumerate() {
            self.scheduler.set_node(worker, node);
        }
    }

    /// Notifies this sequence when a plan with adaptive timing postpones a step.
    pub(crate) fn report_delays_to(&mut self, sequence: Arc<Sequence>) {
        self.sequence = sequence;
    }

    /// Lets reads come first whenever all nodes of this cluster were down.
    pub(crate) fn read_first_after_outages(&mut self, cluster: Arc<Cluster>) {
        self.cluster = Some(cluster);
    }

    /// Lets the operations of the main phase serve this proof.
    pub(crate) fn serve_proof(&mut self, proof: Arc<ProofUnderLoad>) {
        self.proof_under_load = Some(proof);
    }

    /// Ends the main phase soon after this time. A timer for that would change a simulated run.
    pub fn stop_at(&mut self, time: Option<Duration>) {
        self.stop_at = time;
    }

    /// Lets operations outlast the main phase, until [`Dispatcher::await_open_operations`].
    pub(crate) fn leave_operations_open(&mut self) {
        self.leaves_operations_open = true;
    }

    pub(crate) async fn await_open_operations(&mut self) -> Result<(), RunnerError> {
        self.scheduler.stop();
        self.drive(None, &mut Dispatched::default()).await
    }

    /// Lets no operation start after this fault, so that reads come first when it has healed.
    pub(crate) fn end_load_with(&mut self, fault: Option<usize>) {
        self.ending = fault;
    }

    /// Runs the main phase until its time limit, or until the user stops it. When it returns, all
    /// faults are healed and no operation is open.
    ///
    /// If it fails, `out` still has the results so far.
    pub(crate) async fn run_main(
        &mut self,
        nemesis: &mut NemesisThread,
        out: &mut Dispatched,
    ) -> Result<(), RunnerError> {
        let result = self.drive(Some(nemesis), out).await;
        self.heal_all(nemesis, out).await.and(result)
    }

    /// Ends the main phase after [`Dispatcher::run_main`] was cancelled. Open operations stay open.
    pub(crate) async fn abandon_main(
        &mut self,
        nemesis: &mut NemesisThread,
        out: &mut Dispatched,
    ) -> Result<(), RunnerError> {
        self.scheduler.end_load_at(self.options.began.elapsed());
        self.heal_all(nemesis, out).await
    }

    async fn heal_all(
        &mut self,
        nemesis: &mut NemesisThread,
        out: &mut Dispatched,
    ) -> Result<(), RunnerError> {
        let mut result = Ok(());
        nemesis.perform(Action::HealAll);
        while nemesis.outstanding() > 0 {
            let records = nemesis.wait_for_records().await.ok_or(RunnerError::Nemesis)?;
            // The heal continues even if its record cannot be written.
            result = self.record_faults(records, out).and(result);
        }
        result
    }

    /// Starts operations again until the proof is complete or the limit is reached.
    pub(crate) async fn run_recovery(
        &mut self,
        mut proof: ProofOfService,
        limit: Duration,
    ) -> Result<ProofOutcome, RunnerError> {
        proof.excuse(|workers, node| self.are_paused(workers, node));
        if proof.is_complete() {
            return Ok(ProofOutcome { gaps: Vec::new(), took: Duration::ZERO });
        }
        let start = self.options.began.elapsed();
        self.proof = Some((proof, None));
        self.scheduler.resume(start, start + limit);
        let mut result = self.drive(None, &mut Dispatched::default()).await;
        let mut has_waited_for_attempts = false;
        while result.is_ok()
            && self.proof.as_ref().is_some_and(|(proof, _)| proof.awaits_attempts())
            && self.options.began.elapsed() < start + limit + OVERTIME_MAX
        {
            has_waited_for_attempts = true;
            let now = self.options.began.elapsed();
            self.scheduler.resume(now, now + OVERTIME_STEP);
            result = self.drive(None, &mut Dispatched::default()).await;
        }
        let (proof, completed) = self.proof.take().unwrap_or_default();
        let took = completed.map_or(limit, |time| time - start);
        let took = if has_waited_for_attempts { Duration::ZERO } else { took };
        result.map(|()| ProofOutcome { gaps: proof.unserved_failures(), took })
    }

    /// Goes on with the load, at the rate of the run, until service is back at its level from before
    /// these faults, at most for `limit`.
    pub(crate) async fn await_level(
        &mut self,
        faults: &[FaultRecord],
        limit: Duration,
    ) -> Result<ProofOutcome, RunnerError> {
        let mut took = Duration::ZERO;
        loop {
            // Failures of the operations that a recovery has added are a reason to look for longer, but
            // no evidence against the system: the harness may have overloaded it.
            let mut load = self.load_record();
            load.added.clear();
            if shortfall(self.history.events(), faults, load).is_none() {
                return Ok(ProofOutcome { gaps: Vec::new(), took });
            }
            if took >= limit {
                return Ok(match shortfall(self.history.events(), faults, self.load_record()) {
                    Some(Shortfall { error, sentence, .. }) => {
                        let gap = Failure::unrecovered(None, "level", error.as_deref(), sentence);
                        ProofOutcome { gaps: vec![gap], took }
                    }
                    None => ProofOutcome { gaps: Vec::new(), took: Duration::ZERO },
                });
            }
            let start = self.options.began.elapsed();
            let end = start + LEVEL_STEP.max(took / 4).min(limit - took);
            self.scheduler.resume_at_own_rate(start, end);
            self.drive(None, &mut Dispatched::default()).await?;
            took += self.options.began.elapsed() - start;
        }
    }

    /// Writes the further events into the file `path`. They stay part of [`Dispatcher::events`].
    pub(crate) fn continue_history_in(&mut self, path: &std::path::Path) -> io::Result<()> {
        self.history.continue_in(path)
    }

    /// The history so far.
    pub fn events(&self) -> &[Event] {
        self.history.events()
    }

    /// Runs the last operations.
    pub(crate) async fn run_final(&mut self) -> Result<(), RunnerError> {
        self.scheduler.begin_final();
        self.drive(None, &mut Dispatched::default()).await
    }

    /// The earliest time from which a workload needs further operations to complete its test.
    pub(crate) fn unfinished_until(&self) -> Option<Duration> {
        self.scheduler.unfinished_until()
    }

    /// Runs one more operation on each worker of such a workload.
    pub(crate) async fn run_unfinished(&mut self) -> Result<(), RunnerError> {
        let operations = self.scheduler.unfinished_operations();
        self.run_operations(operations).await
    }

    /// Whether a proof cannot be given on `node`, because those of the `workers` that use it have paused.
    fn are_paused(&self, workers: Range<usize>, node: &str) -> bool {
        let mut own = workers.filter(|worker| self.node_of(*worker) == node).peekable();
        own.peek().is_some() && own.all(|worker| !self.scheduler.is_ready(worker))
    }

    /// Draws the last operations of each worker.
    pub(crate) fn final_operations(&mut self) -> Vec<Vec<Invocation>> {
        self.scheduler.final_operations()
    }

    /// Runs these operations, in sequence on each worker.
    pub(crate) async fn run_operations(
        &mut self,
        operations: Vec<Vec<Invocation>>,
    ) -> Result<(), RunnerError> {
        self.scheduler.begin_operations(operations);
        self.drive(None, &mut Dispatched::default()).await
    }

    /// The facts about the load that its history lacks.
    pub(crate) fn load_record(&self) -> LoadRecord {
        let mut record = self.scheduler.load_record();
        record.stalls.clone_from(&self.stalls.spans);
        record.following = self.following.iter().flat_map(|it| it.eager_workers()).collect();
        record
    }

    /// The history, and the number of scheduled operations that were dropped.
    pub fn finish(self) -> (Vec<Event>, u64) {
        (self.history.into_events(), self.scheduler.dropped_count())
    }

    async fn drive(
        &mut self,
        mut nemesis: Option<&mut NemesisThread>,
        out: &mut Dispatched,
    ) -> Result<(), RunnerError> {
        let mut progress_due = PROGRESS_INTERVAL;
        let mut end_of_faults = std::pin::pin!(self.stop.end_of_faults());
        let mut injects = nemesis.is_some();
        let under_load = self.proof_under_load.clone().filter(|_| nemesis.is_some());
        loop {
            while let Some((slot, report)) = self.workers.report_now() {
                self.take_report(slot, report)?;
            }
            self.move_workers();
            if nemesis.is_some() {
                self.stop_if_asked_or_proved(out);
            }
            let now = self.options.began.elapsed();
            if nemesis.is_some() {
                self.stalls.note_turn(now);
            }
            if now >= progress_due {
                progress_due = now + PROGRESS_INTERVAL;
                let faults = nemesis.as_ref().map_or_default(|nemesis| nemesis.in_force());
                let events = self.history.events();
                (self.options.progress)(&Progress { elapsed: now, events, faults: &faults });
            }
            self.observe_cluster(now);
            if nemesis.is_some() && self.stop_at.take_if(|time| *time <= now).is_some() {
                self.scheduler.stop();
            }
            if let Some(proof) = &under_load {
                self.serve(proof, now);
            }
            if self.leaves_operations_open && nemesis.is_some() && self.scheduler.is_over(now) {
                return Ok(());
            }
            let wake = match self.scheduler.next(now) {
                Decision::Invoke { worker, process, invocation, scheduled } => {
                    self.invoke(worker, process, invocation, scheduled)?;
                    continue;
                }
                Decision::Fault(action) => {
                    if let (Action::Install(index), Some(pace)) = (action, self.scheduler.pace()) {
                        self.sequence.postpone_step(index, pace.delay());
                    }
                    if let Some(nemesis) = nemesis.as_mut().filter(|_| injects) {
                        nemesis.perform(action);
                    }
                    continue;
                }
                Decision::WaitUntil(time) => time.min(progress_due),
                Decision::Pending => progress_due,
                Decision::Done => return Ok(()),
            };
            for slot in self.scheduler.take_openings(now) {
                self.following.iter().for_each(|following| following.assign(slot));
                self.workers.open(slot)?;
            }
            self.stalls.note_sleep(wake);
            let may_be_stopped = nemesis.is_some() && !out.interrupted;
            let nemesis_done = async {
                match nemesis.as_mut() {
                    Some(nemesis) => nemesis.wait_for_records().await,
                    None => std::future::pending().await,
                }
            };
            let proof_asked = async {
                match &under_load {
                    Some(proof) => proof.wait_for_change().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = &mut end_of_faults, if injects => {
                    injects = false;
                    if let Some(nemesis) = nemesis.as_mut() {
                        nemesis.perform(Action::HealAll);
                    }
                }
                report = self.workers.report() => {
                    let (slot, report) = report.ok_or(RunnerError::Workers)?;
                    self.take_report(slot, report)?;
                }
                records = nemesis_done => {
                    let records = records.ok_or(RunnerError::Nemesis)?;
                    self.observe_faults(&records);
                    self.record_faults(records, out)?;
                    // A short fault would otherwise begin and end between two progress lines.
                    progress_due = Duration::ZERO;
                }
                () = proof_asked => {}
                () = self.stop.wait(), if may_be_stopped => {}
                () = tokio::time::sleep_until((self.options.began + wake).into()) => {}
            }
        }
    }

    /// Ends the main phase if the user has stopped the run, or a violation is proved.
    fn stop_if_asked_or_proved(&mut self, out: &mut Dispatched) {
        if self.stop.is_requested() && !out.interrupted {
            out.interrupted = true;
            self.scheduler.stop();
        }
        if out.proved.is_none() {
            out.proved = self.options.fail_fast.as_ref().and_then(FailFast::proved_violation);
            if out.proved.is_some() {
                self.scheduler.stop();
            }
        }
    }

    /// Tells the scheduler of an outage that has ended, and of the leader and the positions of the nodes.
    fn observe_cluster(&mut self, now: Duration) {
        if self.cluster.as_ref().is_some_and(|cluster| cluster.take_outage()) {
            self.scheduler.note_restart(now);
        }
        if let (Some(pace), Some(cluster)) = (self.scheduler.pace(), &self.cluster) {
            pace.note_nodes(cluster.known_leaders().pop(), &cluster.known_positions(), now);
        }
    }

    /// Schedules the operations that prove the recovery from an episode.
    fn serve(&mut self, proof: &ProofUnderLoad, now: Duration) {
        if proof.has_ended() {
            self.scheduler.stop();
        }
        proof.excuse(|workers, node| self.are_paused(workers, node));
        if let Some(timetable) = proof.timetable() {
            self.scheduler.apply_timetable(timetable, now);
        }
        self.scheduler.start_recovery_operations(proof.needed_operations(self.options.began), now);
    }

    /// Tells the scheduler of faults that have begun or ended.
    fn observe_faults(&mut self, records: &[FaultRecord]) {
        records.iter().for_each(|record| self.note_outage(record));
        if records.iter().any(|record| record.healed_time.is_some()) {
            self.scheduler.note_heal();
        }
        if let Some(pace) = self.scheduler.pace() {
            let now = self.options.began.elapsed();
            records.iter().for_each(|record| pace.note_fault(record, now));
        }
    }

    /// Tells the scheduler of a fault that keeps all nodes down. The cluster notices an outage only when
    /// it ends, and not that of a fault at an event.
    fn note_outage(&mut self, fault: &FaultRecord) {
        let Some(cluster) = &self.cluster else { return };
        let is_outage = [KILL.name, POWER_LOSS.name].contains(&fault.kind.as_str())
            && fault.was_injected()
            && fault.targets.len() == cluster.nodes().len();
        match fault.healed_time {
            _ if !is_outage => {}
            None => self.scheduler.note_outage(),
            Some(_) => self.scheduler.note_restart(self.options.began.elapsed()),
        }
    }

    fn take_report(&mut self, slot: usize, report: Report) -> Result<(), RunnerError> {
        match report {
            Report::Opened { is_open } => {
                self.scheduler.record_open_result(slot, is_open, self.options.began.elapsed());
            }
            Report::Completed { completion, is_open } => {
                self.complete(slot, completion)?;
                if !is_open {
                    self.scheduler.record_closed(slot);
                }
            }
        }
        Ok(())
    }

    fn node_of(&self, slot: usize) -> String {
        let nodes = &self.options.nodes_of_workers;
        let followed = self.following.as_ref().map(|following| following.node(slot).to_string());
        followed.unwrap_or_else(|| nodes[slot % nodes.len()].clone())
    }

    fn invoke(
        &mut self,
        slot: usize,
        process: u64,
        invocation: Invocation,
        scheduled: Duration,
    ) -> Result<(), RunnerError> {
        let time = self.now();
        let scheduled = scheduled.as_nanos() as u64;
        let event = Event {
            index: 0,
            time,
            scheduled: Some(scheduled).filter(|&scheduled| scheduled < time),
            process: Process::Client(process),
            kind: EventKind::Invoke,
            f: invocation.f.into(),
            key: invocation.key.clone(),
            value: invocation.value.clone(),
            error: None,
            node: Some(self.node_of(slot).into()),
        };
        let event = self.history.append(event)?;
        if let Some(watch) = &mut self.options.fail_fast {
            watch.push(event);
        }
        if let Some(proof) = &self.proof_under_load {
            proof.observe_invocation(event);
        }
        self.open.insert(slot, (process, invocation.clone()));
        Ok(self.workers.invoke(slot, invocation)?)
    }

    fn complete(&mut self, slot: usize, completion: Completion) -> Result<(), RunnerError> {
        let (process, invocation) =
            self.open.remove(&slot).expect("a completion follows an invocation");
        let event = Event {
            index: 0,
            time: self.now(),
            scheduled: None,
            process: Process::Client(process),
            kind: completion.kind,
            f: invocation.f.into(),
            key: invocation.key,
            value: completion.value,
            error: completion.error.map(Into::into),
            node: Some(self.node_of(slot).into()),
        };
        let now = self.options.began.elapsed();
        let event = self.history.append(event)?;
        if let Some(watch) = &mut self.options.fail_fast {
            watch.push(event);
        }
        self.scheduler.record_completion(slot, event, now);
        if let Some(following) = &self.following {
            following.record_completion(slot, event.kind);
        }
        if let Some(proof) = &self.proof_under_load {
            proof.observe(event);
        }
        if let Some((proof, completed @ None)) = &mut self.proof {
            proof.observe(event);
            if proof.is_complete() {
                *completed = Some(now);
                self.scheduler.stop();
            }
        }
        Ok(())
    }

    /// Adds records to the schedule; each replaces an earlier one of its fault.
    pub(crate) fn record_faults(
        &mut self,
        records: Vec<FaultRecord>,
        out: &mut Dispatched,
    ) -> Result<(), RunnerError> {
        for record in records {
            if self.ending.take_if(|ending| *ending as u64 == record.index).is_some() {
                self.scheduler.end_load_at(self.options.began.elapsed() + LOAD_UNDER_ENDING);
            }
            let written = self.schedule.append(&record);
            replace_or_push(&mut out.faults, record);
            written?;
        }
        Ok(())
    }

    fn now(&self) -> u64 {
        self.options.began.elapsed().as_nanos() as u64
    }
}
