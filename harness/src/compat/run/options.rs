//! The checked options of a run, as programs construct and read them.

use std::sync::Arc;
use std::time::Duration;

use check::promise::{Part, Promise};
use nemesis::fault::{FaultKind, Requirement};
use nemesis::plan::PlannedFault;
use report::combined::Clients;
use systems::setup::Setup;
use systems::{Adapter, Settings, SystemEntry};
use workloads::workload::Workload;

use crate::run::load::runner::Limits;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::spec::{RunArgs, RunSpec};
use crate::usage::BadUsage;

/// Valid options of a run.
#[derive(Clone)]
pub struct RunOptions {
    /// The command-line options.
    pub args: RunArgs,
    /// The workload.
    pub workload: &'static Workload,
    /// The guarantees by which it is judged.
    pub promise: Promise,
    /// The kinds of fault.
    pub faults: Vec<&'static FaultKind>,
    /// Whether they were asked for as `all`, of which a run draws as many as fit.
    pub all_faults: bool,
    /// The planned faults, drawn or from a scenario.
    pub plan: Vec<PlannedFault>,
    /// The system.
    pub system: &'static SystemEntry,
    /// The chosen settings of the system.
    pub settings: Settings,
    /// Setup of the Breakwater store or of etcd; none for the default one.
    pub setup: Option<Setup>,
    /// The adapter file, for the systems `command` and `external`.
    pub adapter: Option<Arc<Adapter>>,
    /// Number of workers.
    pub concurrency: usize,
    /// The seed, which makes the run's choices repeatable.
    pub seed: u64,
}

impl RunOptions {
    /// Checks the options. Draws a seed if none was given.
    pub fn resolve(args: RunArgs) -> Result<RunOptions, BadUsage> {
        let ResolvedRun {
            spec,
            parts,
            faults,
            all_faults,
            plan,
            system,
            settings,
            setup,
            adapter,
            concurrency,
            seed,
            ..
        } = ResolvedRun::resolve(RunSpec { args, ..RunSpec::default() })?;
        let [Part { workload, promise, .. }] = parts[..] else {
            return Err(BadUsage("a run of several workloads needs a RunSpec".to_owned()));
        };
        Ok(RunOptions {
            args: spec.args,
            workload,
            promise,
            faults,
            all_faults,
            plan,
            system,
            settings,
            setup,
            adapter,
            concurrency,
            seed,
        })
    }

    pub(in crate::compat) fn resolved(&self) -> ResolvedRun {
        let RunOptions {
            args,
            workload,
            promise,
            faults,
            all_faults,
            plan,
            system,
            settings,
            setup,
            adapter,
            concurrency,
            seed,
        } = self.clone();
        ResolvedRun {
            spec: RunSpec {
                paced: args.interval.is_zero() && args.scenario.is_none(),
                args,
                ..RunSpec::default()
            },
            earlier_checks: Vec::new(),
            parts: vec![Part { workload, promise, clients: Clients::all(concurrency) }],
            faults,
            all_faults,
            plan,
            system,
            settings,
            setup,
            adapter,
            concurrency,
            seed,
        }
    }

    /// The description of the system.
    pub fn description(&self) -> Arc<Adapter> {
        self.resolved().description()
    }

    /// Whether nothing is printed but results and errors.
    pub fn is_silent(&self) -> bool {
        self.resolved().is_silent()
    }

    /// Names of the kinds of fault for which the run is too short.
    pub fn left_out(&self) -> Vec<&'static str> {
        self.resolved().left_out()
    }

    /// Whether a fault of this run has this requirement.
    pub fn needs(&self, requirement: Requirement) -> bool {
        self.resolved().needs(requirement)
    }

    /// Longest time for which a node may refuse clients after the last fault.
    pub fn recovery_limit(&self) -> Duration {
        self.resolved().recovery_limit()
    }

    /// Time limits of operations.
    pub fn limits(&self) -> Limits {
        self.resolved().limits()
    }

    /// The faults whose effect must be proved.
    pub fn promised_faults(&self) -> Vec<String> {
        self.resolved().promised_faults()
    }

    /// The faults in the run's name.
    pub fn fault_names(&self) -> String {
        self.resolved().fault_names()
    }
}
