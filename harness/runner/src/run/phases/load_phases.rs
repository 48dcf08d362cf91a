//! The steps of a run that depend on the source of its load.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join, ready};
use nemesis::record::FaultRecord;
use report::metrics::{LoadRecord, Pacing};
use systems::own_load::is_final_check;
use systems::{Adapter, System};
use workloads::checker::Check;
use workloads::history::Event;

use super::control::{self, HealthyExecutions};
use super::final_reads;
use super::recording::Running;
use super::recovery::{self, Recovery};
use crate::run::RunSpec;
use crate::run::judging::test_commands;
use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::load_source::{Clients, LoadSource, TestCommands};
use crate::run::nodes::cluster::Cluster;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::stop::Stop;

/// A step that ends in an error if the harness itself fails.
type Step<'a, T = ()> = LocalBoxFuture<'a, Result<T, RunnerError>>;

/// One execution of each test command on a healthy cluster, or the reason why that has failed.
pub(super) type Rehearsal = Result<HealthyExecutions, String>;

pub(super) fn of(adapter_file: &Adapter) -> &'static dyn LoadPhases {
    if adapter_file.has_own_load() { &TestCommands } else { &Clients }
}

pub(super) trait LoadPhases: LoadSource {
    /// Prepares the system, before the clients connect.
    fn before_load<'a>(
        &self,
        spec: &RunSpec,
        system: &'a dyn System,
        cluster: &'a Cluster,
    ) -> LocalBoxFuture<'a, ()>;

    fn configure(&self, dispatcher: &mut Dispatcher);

    /// Does what a negative control needs in place of the load. `None` if the run has an ordinary load.
    fn rehearse<'a>(&self, run: &'a mut Running<'_>) -> LocalBoxFuture<'a, Option<Rehearsal>>;

    /// Ends the load, and measures the recovery, of which `waited` has passed. Without `waited` the recovery
    /// has failed already.
    fn recover<'a>(
        &self,
        run: &'a mut Running<'_>,
        waited: Option<Duration>,
        recovery: &'a mut Recovery,
    ) -> Step<'a>;

    /// Measures a recovery that has failed once more, with the `longer` limit.
    fn recover_again<'a>(
        &self,
        run: &'a mut Running<'_>,
        longer: &'a ResolvedRun,
        waited: Duration,
        recovery: &'a mut Recovery,
    ) -> Step<'a>;

    /// Ends the load after [`LoadPhases::recover`] was cancelled.
    fn give_up<'a>(&self, dispatcher: &'a mut Dispatcher) -> Step<'a>;

    /// Runs the final operations, and returns their checks. Adds the nodes that serve none to `recovery`.
    fn final_operations<'a>(
        &self,
        run: &'a mut Running<'_>,
        recovery: &'a mut Recovery,
    ) -> Step<'a, Vec<Check>>;

    /// Corrects the dispatcher's record of the schedule.
    fn describe(&self, load: &mut LoadRecord);

    /// The check of a history that has no model.
    fn check_results(
        &self,
        options: &ResolvedRun,
        events: &[Event],
        faults: &[FaultRecord],
    ) -> Option<Check>;
}

impl LoadPhases for Clients {
    fn before_load<'a>(
        &self,
        _: &RunSpec,
        system: &'a dyn System,
        cluster: &'a Cluster,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async { cluster.supervise(system.before_load()).await })
    }

    fn configure(&self, _: &mut Dispatcher) {}

    fn rehearse<'a>(&self, _: &'a mut Running<'_>) -> LocalBoxFuture<'a, Option<Rehearsal>> {
        Box::pin(ready(None))
    }

    fn recover<'a>(
        &self,
        run: &'a mut Running<'_>,
        waited: Option<Duration>,
        recovery: &'a mut Recovery,
    ) -> Step<'a> {
        match waited {
            Some(waited) => self.recover_again(run, run.options, waited, recovery),
            None => Box::pin(ready(Ok(()))),
        }
    }

    fn recover_again<'a>(
        &self,
        run: &'a mut Running<'_>,
        options: &'a ResolvedRun,
        waited: Duration,
        recovery: &'a mut Recovery,
    ) -> Step<'a> {
        let faults = run.is_harness_sound().then_some(&run.dispatched.faults[..]);
        let (system, cluster, dispatcher) = (run.system, run.cluster, &mut run.dispatcher);
        Box::pin(recovery::measure(system, cluster, dispatcher, options, waited, faults, recovery))
    }

    fn give_up<'a>(&self, _: &'a mut Dispatcher) -> Step<'a> {
        Box::pin(ready(Ok(())))
    }

    fn final_operations<'a>(
        &self,
        run: &'a mut Running<'_>,
        recovery: &'a mut Recovery,
    ) -> Step<'a, Vec<Check>> {
        Box::pin(async {
            let Running { options, dispatcher, facts, addresses, .. } = run;
            if facts.recovery.is_none() {
                return dispatcher.run_final().await.map(|()| Vec::new());
            }
            // Ctrl-C ends the client programs too.
            let limit = (!facts.interrupted).then(|| options.recovery_limit());
            let unread =
                final_reads::read(dispatcher, &options.parts, addresses.len(), limit).await;
            facts.interrupted |= record::stop::is_by_user();
            let unread = unread?;
            recovery.failures.extend(unread.failures);
            recovery.note(facts);
            Ok(unread.checks)
        })
    }

    fn describe(&self, _: &mut LoadRecord) {}

    fn check_results(&self, _: &ResolvedRun, _: &[Event], _: &[FaultRecord]) -> Option<Check> {
        None
    }
}

impl LoadPhases for TestCommands {
    /// A negative control runs the first commands as a part of its rehearsal.
    fn before_load<'a>(
        &self,
        spec: &RunSpec,
        system: &'a dyn System,
        cluster: &'a Cluster,
    ) -> LocalBoxFuture<'a, ()> {
        match spec.control {
            Some(_) => Box::pin(ready(())),
            None => Box::pin(async { cluster.supervise(system.before_load()).await }),
        }
    }

    fn configure(&self, dispatcher: &mut Dispatcher) {
        dispatcher.leave_operations_open();
    }

    fn rehearse<'a>(&self, run: &'a mut Running<'_>) -> LocalBoxFuture<'a, Option<Rehearsal>> {
        match run.options.spec.control {
            Some(_) => Box::pin(control::rehearse(run.subject_of_control()).map(Some)),
            None => Box::pin(ready(None)),
        }
    }

    fn recover<'a>(
        &self,
        run: &'a mut Running<'_>,
        waited: Option<Duration>,
        recovery: &'a mut Recovery,
    ) -> Step<'a> {
        Box::pin(async move {
            let (system, cluster, options) = (run.system, run.cluster, run.options);
            let measured = async {
                if let Some(waited) = waited {
                    recovery::measure_services(system, cluster, options, waited, recovery).await;
                }
            };
            let open = until_stopped(system, &mut run.stop, run.dispatcher.await_open_operations());
            let ((), ended) = join(measured, open).await;
            run.facts.interrupted |= run.stop.is_requested();
            ended
        })
    }

    fn recover_again<'a>(
        &self,
        run: &'a mut Running<'_>,
        longer: &'a ResolvedRun,
        waited: Duration,
        recovery: &'a mut Recovery,
    ) -> Step<'a> {
        let measured =
            recovery::measure_services(run.system, run.cluster, longer, waited, recovery);
        Box::pin(measured.map(Ok))
    }

    fn give_up<'a>(&self, dispatcher: &'a mut Dispatcher) -> Step<'a> {
        Box::pin(dispatcher.await_open_operations())
    }

    /// Test commands are not repeated, and may wait for minutes.
    fn final_operations<'a>(
        &self,
        run: &'a mut Running<'_>,
        _: &'a mut Recovery,
    ) -> Step<'a, Vec<Check>> {
        Box::pin(async {
            if run.has_recovered() && !run.facts.interrupted {
                // A final check may be waiting for the recovery, so a stop lets it finish.
                run.dispatcher.run_final().await?;
            }
            Ok(Vec::new())
        })
    }

    fn describe(&self, load: &mut LoadRecord) {
        load.pacing = Pacing::Commands;
        // Test commands have no schedule that they could miss.
        load.dropped.clear();
    }

    fn check_results(
        &self,
        options: &ResolvedRun,
        events: &[Event],
        faults: &[FaultRecord],
    ) -> Option<Check> {
        let adapter_file = options.adapter_file();
        let has_final_check =
            adapter_file.test_commands(&options.spec.workload).any(is_final_check);
        Some(test_commands::check(events, faults, has_final_check))
    }
}

/// Waits for test commands, and ends them if the user stops the run.
pub(super) async fn until_stopped<T>(
    system: &dyn System,
    stop: &mut Stop,
    commands: impl Future<Output = T>,
) -> T {
    let mut commands = std::pin::pin!(commands);
    tokio::select! {
        biased;
        result = &mut commands => return result,
        () = stop.wait() => system.abandon_load(),
    }
    commands.await
}
