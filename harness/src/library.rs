//! Runs, searches and explanations from a test or another program, and their own clients, workloads and checkers.
//!
//! Only a process with one thread can enter a user namespace, and a test has several. So a run is a
//! child process of the same program, which [`embed!`](crate::embed) turns into the harness before
//! its `main` begins.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::prctl;
use nix::sys::signal::{SigHandler, Signal, signal};
use platform::own_process::own_binary;
use report::exit_code::{Exit, Tally};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use systems::protocol::Protocol;
use systems::{System, SystemOptions};
use workloads::checker::CheckerInfo;
use workloads::history::effect::{Effect, Effects};
use workloads::workload::{Interface, Workload};

use crate::cli::{guarded, unreadable_run};
use crate::executor::child_runs::ChildRuns;
use crate::explain::Verbosity;
use crate::explain::shrink::{ShrinkSpec, Shrunk, shrink};
use crate::explain::why::{Explained, WhySpec, why};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::command_line::{self, EMBEDDED};
use crate::run::{Finished, RunSpec};
use crate::search::{self, HuntSpec, Hunted};
use crate::usage::{BadUsage, bad_usage};

/// The variable with the task of a child process, as JSON.
const TASK: &str = "BREAKWATER_TASK";

/// Whether this program has [`embed!`](crate::embed).
static CAN_RUN: AtomicBool = AtomicBool::new(false);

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
    /// Adds clients for the workloads of these interfaces. A description chooses them by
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

    /// Adds all to the tables of this process.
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
        workloads::registry::declare(self.effects);
        systems::protocol::extend(self.protocols);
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
                $crate::library::before_main(|| $registry);
            }
            #[used]
            #[unsafe(link_section = ".init_array")]
            static BEFORE_MAIN: extern "C" fn() = before_main;
        };
    };
}

#[doc(hidden)]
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
        Ok(task) => guarded(|| work_for_parent(registry(), &task)),
        Err(_) => main_with(registry()),
    });
}

/// The work of a child process.
#[derive(Serialize, Deserialize)]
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
            let (finished, tally) = crate::executor::earlier_runs::and_main_run(run)?;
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

/// A run, a search or an explanation that has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NoVerdict {
    /// The program lacks [`embed!`](crate::embed).
    #[error(
        "this program cannot start runs\nhint: add `harness::embed!();` outside of any function"
    )]
    NotEmbedded,
    /// The specification is faulty.
    #[error(transparent)]
    Usage(#[from] BadUsage),
    /// The process of the run could not be started.
    #[error("cannot start a run: {0}")]
    Start(#[from] std::io::Error),
    /// The run was refused, or its nodes did not start.
    #[error("the run ended with exit code {exit_code} and without a verdict:\n{messages}")]
    Ended {
        /// See [`report::exit_code`].
        exit_code: i32,
        /// Its stderr.
        messages: String,
    },
}

impl Task {
    /// Does it in a child process with these arguments, and waits for its result.
    fn perform<T: DeserializeOwned>(&self, arguments: &[String]) -> Result<T, NoVerdict> {
        if !CAN_RUN.load(Ordering::Relaxed) {
            return Err(NoVerdict::NotEmbedded);
        }
        let mut command = Command::new(own_binary());
        command.args(arguments).stdin(Stdio::null());
        command.env(TASK, serde_json::to_string(self).map_err(std::io::Error::from)?);
        command.env(EMBEDDED, "1");
        // SAFETY: prctl is async-signal-safe.
        unsafe {
            command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?));
        }
        let output = command.output()?;
        // A client in Rust may print too.
        let stdout = String::from_utf8_lossy(&output.stdout);
        serde_json::from_str(stdout.lines().next_back().unwrap_or_default()).map_err(|_| {
            NoVerdict::Ended {
                exit_code: output.status.code().unwrap_or(Exit::HarnessFailure.code()),
                messages: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            }
        })
    }
}

impl RunSpec {
    /// Makes the run in a child process, and waits for its results. Any thread may call this, and
    /// several at the same time. A violation is a result, not an error.
    pub fn run(&self) -> Result<Finished, NoVerdict> {
        if self.runs != 1 || self.hold {
            let reason = "a specification makes one run, without `runs` and `hold`".to_owned();
            return Err(BadUsage(reason).into());
        }
        // The arguments make the command that repeats the run.
        Task::Run(Box::new(self.clone())).perform(&self.arguments()?)
    }
}

impl HuntSpec {
    /// Searches in a child process until the budget is used up. Findings are a result, not an error.
    pub fn run(&self) -> Result<Hunted, NoVerdict> {
        Task::Hunt(Box::new(self.clone())).perform(&[])
    }
}

impl ShrinkSpec {
    /// Shrinks the run in a child process.
    pub fn run(&self) -> Result<Shrunk, NoVerdict> {
        Task::Shrink(self.clone()).perform(&[])
    }
}

impl WhySpec {
    /// Finds the moment in a child process.
    pub fn run(&self) -> Result<Explained, NoVerdict> {
        Task::Why(self.clone()).perform(&[])
    }
}
