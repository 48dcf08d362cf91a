//! Runs, searches and explanations from a test or another program, and their own clients, workloads and checkers.
//!
//! Only a process with one thread can enter a user namespace, and a test has several. So a run is a
//! child process of the same program, which [`embed!`](crate::embed) turns into the harness before
//! its `main` begins.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use campaign::executor::child_runs::ChildRuns;
use campaign::explain::Verbosity;
use campaign::explain::shrink::{ShrinkSpec, shrink};
use campaign::explain::why::{WhySpec, why};
use campaign::search::{self, HuntSpec};
use nix::sys::signal::{SigHandler, Signal, signal};
use report::exit_code::Tally;
use runner::embedded::{CAN_RUN, TASK};
use runner::run::RunSpec;
use runner::run::command_line::{self, EMBEDDED};
use runner::run::prepare::resolved::ResolvedRun;
use runner::usage::{BadUsage, bad_usage};
use serde::{Deserialize, Serialize};
use systems::protocol::Protocol;
use systems::{System, SystemOptions};
use workloads::checker::CheckerInfo;
use workloads::history::effect::{Effect, Effects};
use workloads::workload::{Interface, Workload};

use crate::cli::{guarded, stoppable, unreadable_run};

/// The clients, workloads and checkers that a program adds to the built-in ones.
///
/// `harness/tests/library.rs` has an example of each.
#[derive(Default)]
pub struct Registry {
    protocols: Vec<Protocol>,
    workloads: Vec<Workload>,
    checkers: Vec<CheckerInfo>,
    effects: BTreeMap<&'static str, Effects>,
}

impl Registry {
    /// Adds clients for the workloads of these interfaces. An adapter file chooses them by
    /// `protocol = "NAME"` in `[client]`. The system needs `name`, `status` and `client` only.
    pub fn client(
        mut self,
        name: &'static str,
        interfaces: &'static [Interface],
        build: fn(SystemOptions) -> Box<dyn System>,
    ) -> Registry {
        self.protocols.push(Protocol::new(name, interfaces, build));
        self
    }

    /// Adds a workload. Its expectations name built-in checkers, or added ones.
    pub fn workload(mut self, workload: Workload) -> Registry {
        self.workloads.push(workload);
        self
    }

    /// Declares the effect of a function of an added workload. Familiar names, such as `read` or `put`,
    /// have a default.
    pub fn effect(mut self, workload: &'static str, f: &str, effect: Effect) -> Registry {
        self.effects.entry(workload).or_default().declare(f, effect);
        self
    }

    /// Adds a checker.
    pub fn checker(mut self, checker: CheckerInfo) -> Registry {
        self.checkers.push(checker);
        self
    }

    /// Adds all entries of the registry to the tables of this process.
    fn install(self) -> Result<(), BadUsage> {
        if let Some(name) = self.taken_name() {
            return Err(BadUsage(format!(
                "the registry adds {name}, but that name is already built in"
            )));
        }
        let is_added = |name: &&str| self.workloads.iter().any(|workload| workload.name == *name);
        if let Some(name) = self.effects.keys().copied().find(|name| !is_added(name)) {
            return Err(BadUsage(format!(
                "the registry has effects for {name}, but not that workload"
            )));
        }
        workloads::registry::declare_effects(self.effects);
        systems::protocol::register_protocols(self.protocols);
        workloads::registry::extend(self.workloads, self.checkers);
        Ok(())
    }

    /// A name that would be hidden by a built-in one.
    fn taken_name(&self) -> Option<&'static str> {
        let protocols = self.protocols.iter().map(|protocol| protocol.name);
        let workloads = self.workloads.iter().map(|workload| workload.name);
        let is_built_in = |info: &&CheckerInfo| {
            let property = Some(info.property);
            info.models.iter().any(|model| workloads::checker::checker(model, property).is_some())
        };
        let taken = protocols.filter(|name| systems::protocol::protocol(name).is_some());
        taken
            .chain(workloads.filter(|name| workloads::registry::workload(name).is_some()))
            .chain(self.checkers.iter().filter(is_built_in).map(|info| info.property))
            .next()
    }
}

/// Runs the command line like [`main`](crate::main), with the additions of a registry.
pub fn main_with(registry: Registry) -> i32 {
    guarded(|| {
        registry.install()?;
        Ok(crate::cli::main())
    })
}

/// Lets this program or test file make runs. It stands once, outside of any function, and takes an
/// optional [`Registry`].
///
/// With the variable `BREAKWATER_EMBEDDED=1` the program then is the whole command line of the
/// harness, `hunt` and `shrink` included. It cannot run the built-in store, whose C++ needs `main`.
#[macro_export]
macro_rules! embed {
    () => {
        $crate::embed!($crate::Registry::default());
    };
    ($registry:expr) => {
        const _: () = {
            extern "C" fn before_main() {
                $crate::internal::before_main(|| $registry);
            }
            #[used]
            #[unsafe(link_section = ".init_array")]
            static BEFORE_MAIN: extern "C" fn() = before_main;
        };
    };
}

/// Becomes Breakwater and exits, if a parent process has asked for that.
pub fn before_main(registry: fn() -> Registry) {
    CAN_RUN.store(true, Ordering::Relaxed);
    if std::env::var_os(EMBEDDED).is_none() {
        return;
    }
    command_line::IS_EMBEDDED.store(true, Ordering::Relaxed);
    record::program::set_command(command_line::program());
    let task = std::env::var(TASK);
    // SAFETY: the process has one thread, and no handler is installed.
    unsafe {
        // A node or a client may be this same program, and must reach its `main`.
        std::env::remove_var(EMBEDDED);
        std::env::remove_var(TASK);
        // Rust's runtime does this before `main`.
        let _ = signal(Signal::SIGPIPE, SigHandler::SigIgn);
    }
    std::process::exit(match task {
        Ok(task) => stoppable(|| work_for_parent(registry(), &task)),
        Err(_) => main_with(registry()),
    });
}

/// The work of a child process. The names are those that `runner::embedded::perform` gets.
#[derive(Deserialize)]
enum Task {
    Run(Box<RunSpec>),
    Hunt(Box<HuntSpec>),
    Shrink(ShrinkSpec),
    Why(WhySpec),
}

/// Does the task, and prints its result as JSON.
fn work_for_parent(registry: Registry, task: &str) -> anyhow::Result<i32> {
    fn answer(result: &impl Serialize, tally: &Tally) -> anyhow::Result<i32> {
        platform::output::result(&format!("\n{}\n", serde_json::to_string(result)?));
        Ok(tally.exit_code())
    }
    registry.install()?;
    match serde_json::from_str(task).map_err(bad_usage)? {
        Task::Run(spec) => {
            let run = ResolvedRun::resolve_own(spec.quiet(true).json(false))?;
            let (finished, tally) = campaign::executor::earlier_runs::and_main_run(run)?;
            answer(&finished, &tally)
        }
        Task::Hunt(spec) => search::hunt(&spec).and_then(|hunted| answer(&hunted, &hunted.tally)),
        Task::Shrink(spec) => {
            spec.rerun.restore_files(&spec.run).map_err(unreadable_run)?;
            let shrunk =
                shrink(&ChildRuns::prepare()?, &spec, Verbosity::Silent).map_err(unreadable_run)?;
            answer(&shrunk, &shrunk.tally)
        }
        Task::Why(spec) => {
            spec.rerun.restore_files(&spec.run).map_err(unreadable_run)?;
            let explained =
                why(&ChildRuns::prepare()?, &spec, Verbosity::Silent).map_err(unreadable_run)?;
            answer(&explained, &explained.tally)
        }
    }
}
