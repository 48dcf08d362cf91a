//! The parts of `doctor` that depend on whether clients or test commands make the load.

use std::collections::BTreeSet;

use campaign::executor::controls;
use platform::NodeId;
use runner::run::RunSpec;
use runner::run::prepare::resolved::ResolvedRun;
use runner::usage::BadUsage;
use systems::Adapter;
use workloads::generator::GeneratorOptions;

use super::checklist::{Checklist, Halted};
use super::operators::EFFECT_TIMEOUT;
use super::trial::{Stage, Trial, Tried};
use super::{LOAD, RATE, operations};

pub(super) fn of(adapter_file: &Adapter) -> &'static dyn TriedLoad {
    if adapter_file.has_own_load() { &TestCommands } else { &Clients }
}

pub(super) trait TriedLoad {
    /// The roles that Breakwater has guessed for the services, so that the user can correct them.
    fn roles(&self, adapter_file: &Adapter) -> Vec<String>;

    /// The parts of the start of a cluster.
    fn stages(&self) -> &'static [Stage];

    /// The run that tries the workload of `spec`.
    fn short_run(&self, spec: RunSpec) -> Result<ResolvedRun, BadUsage>;

    /// Lists the results of that run, apart from the parts that are `listed` already.
    fn list(
        &self,
        checklist: &mut Checklist,
        trial: &Trial,
        tried: &Tried,
        listed: &mut BTreeSet<String>,
    ) -> Result<(), Halted>;

    /// Sends a few operations to `node`, if the harness can do that, and ignores their results.
    fn add_writes(&self, trial: &Trial, node: NodeId);
}

struct Clients;

impl TriedLoad for Clients {
    fn roles(&self, adapter_file: &Adapter) -> Vec<String> {
        adapter_file.translation().map(|_| adapter_file.describe_roles()).unwrap_or_default()
    }

    fn stages(&self) -> &'static [Stage] {
        &[Stage::Start, Stage::Init, Stage::Open, Stage::Status, Stage::Leader]
    }

    /// With `hold`, the check `cluster` restarts the nodes that it has killed.
    fn short_run(&self, spec: RunSpec) -> Result<ResolvedRun, BadUsage> {
        ResolvedRun::resolve(spec.rate(RATE).duration(LOAD).hold(true))
    }

    fn list(
        &self,
        checklist: &mut Checklist,
        trial: &Trial,
        tried: &Tried,
        _: &mut BTreeSet<String>,
    ) -> Result<(), Halted> {
        let part = format!("workload {}", trial.options.first().workload.name);
        checklist.check(&part, || operations::check_workload(trial, tried))
    }

    fn add_writes(&self, trial: &Trial, node: NodeId) {
        const OPERATIONS: usize = 20;
        let ResolvedRun { concurrency, seed, spec, .. } = &trial.options;
        let options = GeneratorOptions { concurrency: *concurrency, keys: 1, seed: *seed };
        let mut generator = trial.adapter_file.generator(trial.options.first().workload, &options);
        let send = async {
            let mut client = trial.client(node);
            for _ in 0..OPERATIONS {
                client.open().await?;
                client.invoke(&generator.next(0), spec.operation_timeout).await;
            }
            Ok::<(), String>(())
        };
        let _ = trial.block_on(async { tokio::time::timeout(EFFECT_TIMEOUT, send).await });
    }
}

struct TestCommands;

impl TriedLoad for TestCommands {
    fn roles(&self, adapter_file: &Adapter) -> Vec<String> {
        adapter_file.describe_roles()
    }

    fn stages(&self) -> &'static [Stage] {
        &[Stage::Start, Stage::Init]
    }

    /// A negative control begins by running each test command once.
    fn short_run(&self, spec: RunSpec) -> Result<ResolvedRun, BadUsage> {
        let workload = ResolvedRun::resolve(spec.clone())?.first().workload;
        ResolvedRun::resolve(controls::of_workload(workload, &spec, true)?)
    }

    fn list(
        &self,
        checklist: &mut Checklist,
        trial: &Trial,
        tried: &Tried,
        listed: &mut BTreeSet<String>,
    ) -> Result<(), Halted> {
        operations::list_commands(checklist, trial, tried, listed)
    }

    fn add_writes(&self, _: &Trial, _: NodeId) {}
}
