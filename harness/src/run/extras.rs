//! Options of a run beside the released ones of `cli`; see `invocation`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use nemesis::fault::Requirement;
use platform::disk::DiskModel;
use sealed::halt::Halt;
use serde_json::Value;
use systems::Operator;

use super::args::{RunArgs, World};
use super::options::RunOptions;
use super::read_only;
use crate::scenario::Step;
use crate::sealed_world::{Observation, search_path};
use crate::usage::{BadUsage, duration};

/// The key of `--disk-model` in `run.json`.
pub(super) const DISK_MODEL: &str = "disk_model";
/// The time before the time limit at which the fault of `--ending` begins, and its length.
const ENDING: (Duration, Duration) = (Duration::from_millis(600), Duration::from_millis(300));
/// Least time between two comparisons of the replicas.
const COMPARISON_MIN: Duration = Duration::from_millis(100);

/// The last fault of a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Ending {
    /// No further one.
    #[default]
    None,
    /// All nodes are killed, and started again.
    Restart,
    /// All nodes lose their power, and are started again.
    PowerLoss,
}

/// The leaders under which the last operations run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum FinalReads {
    /// The one that the run ends with.
    #[default]
    Once,
    /// Each node in turn; needs the operator command `transfer`.
    EachLeader,
}

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct RunExtras {
    /// Time without operations before the final reads, in which an eventually consistent system can
    /// converge
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub(crate) settle: Option<Duration>,
    /// What a power loss may do to changes that were not synced: `ext4` (the default) is like ext4
    /// with its default options, `posix` has all that POSIX allows
    #[arg(long, value_name = "MODEL")]
    pub(crate) disk_model: Option<DiskModel>,
    /// Folders with programs, separated by colons. A sealed world searches them before the usual
    /// ones; by default they are those of your PATH with a program that the description names
    #[arg(long, value_parser = search_path::parse, value_name = "FOLDERS")]
    pub(crate) search_path: Option<String>,
    /// A further fault, such as '3s for 1s: kill leader'; may be repeated
    ///
    /// In a sealed world it can wait for an event: '3s for 1s: kill one, after rename: *.snap'.
    #[arg(long = "step", value_name = "STEP")]
    pub(crate) steps: Vec<Step>,
    /// End with a fault of all nodes, which shows damage that memory has hidden
    #[arg(long, value_enum, default_value_t)]
    pub(crate) ending: Ending,
    /// The leaders under which the final reads run
    #[arg(long, value_enum, default_value_t, value_name = "LEADERS")]
    pub(crate) final_reads: FinalReads,
    /// Compare the replicas during the run too, before a snapshot can repair a difference
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub(crate) compare_every: Option<Duration>,
    /// Number of nodes, from the last one, whose clients only read
    #[arg(long, default_value_t = 0, value_name = "NUMBER")]
    pub(crate) read_only_nodes: u16,
    /// The records that a sealed world makes, as `hunt`, `trace` and `why` ask for them
    #[arg(long, hide = true, value_parser = |text: &str| serde_json::from_str::<Observation>(text))]
    pub(crate) observe: Option<Observation>,
    /// The place at which a sealed world halts, as `debug` gives it
    #[arg(long, hide = true, value_parser = |text: &str| serde_json::from_str::<Halt>(text))]
    pub(crate) halt: Option<Halt>,
}

impl RunExtras {
    /// Checks the options of a run with these. Must be called while the process has one thread.
    pub(crate) fn resolve(&self, args: RunArgs) -> Result<RunOptions, BadUsage> {
        let mut options = self.resolve_programs(args)?;
        let mut steps = self.steps.clone();
        let at = options.args.time_limit.saturating_sub(ENDING.0);
        let last = match self.ending {
            Ending::None => None,
            Ending::Restart => Some("kill"),
            Ending::PowerLoss => Some("power-loss"),
        };
        if last.is_some() && options.args.keep_quorum {
            return Err(BadUsage(
                "--ending takes all nodes, which --keep-quorum forbids".to_owned(),
            ));
        }
        let variant = Some("all".to_owned());
        steps.extend(last.map(|fault| Step {
            at,
            length: ENDING.1,
            fault: fault.to_owned(),
            variant,
            seed: None,
        }));
        if !steps.is_empty() {
            options.add_steps(steps)?;
        }
        self.check(&options).map(|()| options).map_err(BadUsage)
    }

    /// Refuses what the system or the workload cannot do.
    fn check(&self, options: &RunOptions) -> Result<(), String> {
        let description = options.description();
        if self.final_reads == FinalReads::EachLeader
            && !description.has_operator(Operator::Transfer)
        {
            return Err(
                "--final-reads each-leader needs operators.transfer in the description".to_owned()
            );
        }
        if self.compare_every.is_some_and(|pause| pause < COMPARISON_MIN) {
            return Err(format!("--compare-every must be at least {COMPARISON_MIN:?}"));
        }
        match self.read_only_nodes {
            0 => Ok(()),
            count if count >= options.args.nodes => {
                Err("--read-only-nodes leaves no node for writes".to_owned())
            }
            _ => read_only::refusal(&description, options.workload)
                .map_or(Ok(()), |reason| Err(format!("--read-only-nodes: {reason}"))),
        }
    }

    /// Whether the nodes get disks that can fail. In a sealed world `--disk-model` is enough, so that
    /// a power loss can be added to the run later.
    pub(crate) fn has_disks(&self, options: &RunOptions) -> bool {
        options.needs(Requirement::Disk)
            || self.disk_model.is_some() && options.args.world == World::Sealed
    }

    fn resolve_programs(&self, args: RunArgs) -> Result<RunOptions, BadUsage> {
        let Some(folders) = &self.search_path else { return RunOptions::resolve(args) };
        search_path::apply(folders, args.world);
        RunOptions::resolve(args).map_err(|BadUsage(mut message)| {
            if message.contains("PATH") || message.contains("No such file") {
                message += "\nhint: this run has a --search-path, perhaps from its scenario; give another one";
            }
            BadUsage(message)
        })
    }

    /// Adds those that are set to the options in `run.json`, from which scenarios are made.
    pub(super) fn add_to(&self, options: &mut Value) {
        if let Some(settle) = self.settle {
            options["settle"] = humantime::format_duration(settle).to_string().into();
        }
        if let Some(model) = self.disk_model {
            options[DISK_MODEL] = model.to_string().into();
        }
        if let Some(folders) = &self.search_path {
            options["search_path"] = folders.as_str().into();
        }
        if self.final_reads == FinalReads::EachLeader {
            options["final_reads"] = "each-leader".into();
        }
        if let Some(pause) = self.compare_every {
            options["compare_every"] = humantime::format_duration(pause).to_string().into();
        }
        if self.read_only_nodes > 0 {
            options["read_only_nodes"] = self.read_only_nodes.into();
        }
    }

    /// Adds those that become steps in a scenario.
    pub(super) fn add_faults_to(&self, options: &mut Value) {
        if let Some(ending) =
            self.ending.to_possible_value().filter(|_| self.ending != Ending::None)
        {
            options["ending"] = ending.get_name().into();
        }
        if !self.steps.is_empty() {
            options["step"] = self.steps.iter().map(Step::to_string).collect();
        }
    }
}
