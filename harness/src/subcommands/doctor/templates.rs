//! Runs the commands of a test template one after the other: for `doctor`, and as a control.
//!
//! ```text
//! each command ──> kill the servers ──> each command again: one must fail, or miss an assertion
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use nemesis::NodeControl;
use platform::{NodeId, output};
use record::commands;
use report::assertions::Assertions;
use systems::own_load::{FIRST, PlacedCommand, is_check};

use super::checklist::{Checklist, Failure, Halted, TAIL_LINES};
use super::trial::Trial;
use crate::executor::controls::Observed;
use crate::outcome::test_commands::{ProofOfWork, is_driver};
use crate::run::logs::node_logs;

/// An assertion must stay away so many times, because a driver may reach it only by chance.
const REPETITIONS: usize = 20;
/// Slow commands get fewer repetitions: those that fit into this time, but at least this number.
const REPEATING: Duration = Duration::from_secs(20);
const REPETITIONS_MIN: usize = 3;
const CONTROL_HINT: &str = "check the addresses and ports that the commands use. A check must \
                            exit with a non-zero status if it cannot reach the system, or a \
                            driver must say `sometimes(succeeded, \"a request succeeds\")`. If a \
                            server is mistaken for the load generator, `describe` says how to \
                            override that";

/// The effects of one command.
struct Execution {
    error: Option<String>,
    /// The names of the assertions that were true meanwhile, and of those that were violated.
    reached: BTreeSet<String>,
    violated: BTreeSet<String>,
    stdout: String,
    stderr: String,
}

struct Executor<'a> {
    trial: &'a Trial,
    executions: u64,
}

fn name(command: &PlacedCommand) -> &str {
    command.invocation.value.as_str().unwrap_or_default()
}

/// The sequence for the seed of a trial.
pub(super) fn sequence(trial: &Trial) -> Vec<PlacedCommand> {
    let all = trial.description.command_sequences(trial.options.first().workload.name);
    let position = trial.options.seed.wrapping_sub(1) as usize % all.len().max(1);
    all.into_iter().nth(position).unwrap_or_default()
}

impl Executor<'_> {
    fn new(trial: &Trial) -> Executor<'_> {
        // After the load, each command has a time limit.
        trial.system.end_load();
        Executor { trial, executions: 0 }
    }

    fn assertions(&self) -> Result<Assertions, String> {
        self.trial.system.flush_assertions()?;
        Ok(Assertions::read(&self.trial.folder.path()))
    }

    fn run(&mut self, command: &PlacedCommand) -> Result<Execution, String> {
        let trial = self.trial;
        let before = self.assertions()?;
        let mut client = trial.client(command.node);
        let mut stop = trial.stop.clone();
        let completion = trial.block_on(trial.cluster.supervise(async {
            tokio::select! {
                completion = client.invoke(&command.invocation, trial.options.limits().total) => Ok(completion),
                () = stop.wait() => Err("stopped"),
            }
        }))?;
        self.executions += 1;
        let file = trial.folder.file(commands::FOLDER).join(self.executions.to_string());
        let [stdout, stderr] = ["stdout", "stderr"]
            .map(|ending| node_logs::tail(&file.with_extension(ending), TAIL_LINES));
        let mut execution = Execution {
            error: completion.error,
            reached: BTreeSet::new(),
            violated: BTreeSet::new(),
            stdout,
            stderr,
        };
        let before =
            BTreeMap::from_iter(before.iter().map(|assertion| (assertion.name(), assertion)));
        for now in self.assertions()?.iter() {
            let earlier = before.get(now.name());
            if now.is_violated() && !earlier.is_some_and(|earlier| earlier.is_violated()) {
                execution.violated.insert(now.name().to_owned());
            } else if now.times_true() > earlier.map_or(0, |earlier| earlier.times_true()) {
                execution.reached.insert(now.name().to_owned());
            }
        }
        Ok(execution)
    }

    /// Runs a command, and repeats a driver whose `sometimes` assertions are all false. The scripts of a
    /// node share one file, so only a command that runs alone shows which assertions are its own.
    fn run_until_it_works(
        &mut self,
        command: &PlacedCommand,
        work: &mut ProofOfWork,
    ) -> Result<Execution, String> {
        let folder = self.trial.folder.path();
        let files = [".", "-command-"].map(|rest| format!("{}{rest}", command.node));
        let own =
            || Assertions::read_files(&folder, &|file| files.iter().any(|it| file.starts_with(it)));
        let may_repeat = is_driver(name(command)) && command.invocation.f != commands::SINGLETON;
        let before = own();
        let began = Instant::now();
        let mut repetitions = 0;
        loop {
            let execution = self.run(command)?;
            repetitions += 1;
            work.add(name(command), &before, &own());
            if !may_repeat || !work.is_idle() || repetitions >= repetitions_since(began) {
                return Ok(execution);
            }
        }
    }

    /// The way in which a command shows that the servers are down. `reached` are its assertions with them.
    fn notice(
        &mut self,
        command: &PlacedCommand,
        mut reached: BTreeSet<String>,
    ) -> Result<Notice, String> {
        let mut repetitions = 0;
        let began = Instant::now();
        loop {
            let now = self.run(command)?;
            repetitions += 1;
            let needed = repetitions_since(began);
            reached.retain(|assertion| !now.reached.contains(assertion));
            return Ok(match (now.violated.first(), reached.first()) {
                _ if now.error.is_some() => Notice::By(format!("{} fails", name(command))),
                (Some(violated), _) => Notice::By(format!("{violated} is violated")),
                (None, Some(_)) if repetitions < needed => continue,
                (None, Some(missed)) => Notice::By(format!("{missed} is not reached")),
                (None, None) => Notice::None(now),
            });
        }
    }
}

fn repetitions_since(began: Instant) -> usize {
    if began.elapsed() < REPEATING { REPETITIONS } else { REPETITIONS_MIN }
}

enum Notice {
    By(String),
    None(Execution),
}

/// Runs one sequence of commands, and lists those that are not among the `passed`.
pub(super) fn check(
    checklist: &mut Checklist,
    trial: &Trial,
    passed: &mut BTreeSet<String>,
) -> Result<(), Halted> {
    let mut executor = Executor::new(trial);
    let mut result = Ok(());
    for command in sequence(trial) {
        let part = format!("command {}", name(&command));
        let Execution { error, violated, stdout, stderr, .. } =
            executor.run(&command).map_err(|reason| checklist.fail(&part, Failure::new(reason)))?;
        // The output follows in lines of its own.
        let error = error.map(|error| error.split(": ").next().unwrap_or_default().to_owned());
        if let Some(reason) = error.or_else(|| Some(format!("{} is violated", violated.first()?))) {
            let failure =
                Failure::new(reason).quote("its stdout", &stdout).quote("its stderr", &stderr);
            result = Err(checklist
                .fail(&part, failure.hint("every command must pass while there is no fault")));
        } else if passed.insert(part.clone()) {
            checklist.pass(&part, "exits with 0");
        }
        if result.is_err() && command.invocation.f == FIRST {
            break;
        }
    }
    result
}

/// The nodes that a control kills; empty if the commands run only in the containers of servers.
pub(super) fn servers(trial: &Trial) -> Vec<NodeId> {
    let is_load = |node: NodeId| trial.cluster.service_of(node).is_load;
    let has_load = sequence(trial).iter().any(|command| is_load(command.node));
    trial.cluster.nodes().iter().copied().filter(|node| has_load && !is_load(*node)).collect()
}

/// Makes the control on a cluster that has started. The error is the reason why it could not be made.
pub(super) fn control(trial: &Trial) -> Result<Observed, String> {
    let commands = sequence(trial);
    let servers = servers(trial);
    let mut executor = Executor::new(trial);
    let at_start = executor.assertions()?;
    let mut tried = Vec::new();
    let mut work: BTreeMap<&str, ProofOfWork> = BTreeMap::new();
    for command in &commands {
        let mut execution =
            executor.run_until_it_works(command, work.entry(name(command)).or_default())?;
        // These come without any command.
        for assertion in at_start.iter().filter(|assertion| assertion.times_true() > 0) {
            execution.reached.remove(assertion.name());
        }
        tried.push((command, execution));
    }
    let reached = BTreeSet::from_iter(work.values().flat_map(|work| work.reached.iter().cloned()));
    let idle = work.iter().filter(|(_, work)| work.is_idle());
    let idle = idle.map(|(name, work)| ((*name).to_owned(), &work.missed - &reached)).collect();
    for &node in &servers {
        trial.control.excuse_end(node);
        trial.platform.process().kill(node).map_err(|error| output::chain(&error))?;
    }
    let mut complaint = None;
    for (command, healthy) in &tried {
        if healthy.error.is_some()
            || command.invocation.f == FIRST
            || servers.contains(&command.node)
        {
            continue;
        }
        match executor.notice(command, healthy.reached.clone())? {
            Notice::By(sign) => {
                return Ok(Observed::OfTemplate {
                    sentence: format!("{sign} without the servers"),
                    idle,
                });
            }
            Notice::None(now)
                if healthy.stderr.is_empty() && !now.stderr.is_empty()
                    || !healthy.stdout.is_empty() && now.stdout.is_empty() =>
            {
                complaint = Some(name(command));
            }
            Notice::None(_) => {}
        }
    }
    if let Some((command, error)) =
        tried.iter().find_map(|(command, healthy)| Some((command, healthy.error.as_ref()?)))
    {
        return Err(format!("{} fails although the servers are up: {error}", name(command)));
    }
    // A template that claims no check is a load for the checks of the harness, and only has to arrive.
    let has_checks =
        commands.iter().map(name).any(is_check) || executor.assertions()?.iter().next().is_some();
    Ok(match complaint.filter(|_| !has_checks) {
        Some(command) => Observed::OfTemplate {
            sentence: format!("{command} reaches the servers, but exits with 0 without them, so \
                               only crashes and health checks are known to be detected"),
            idle,
        },
        None => Observed::Unnoticed {
            reason: "while all servers were killed, every command exited with 0, and no assertion changed".to_owned(),
            hint: CONTROL_HINT.to_owned(),
            is_about_disks: false,
        },
    })
}
