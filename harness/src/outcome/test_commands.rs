//! Counts the executions of a compose application's test commands. A command that never runs, never
//! ends or never reaches the system fails no run, but has tested nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::assertions::Assertions;
use report::words;
use serde::{Deserialize, Serialize};
use systems::own_load::{FIRST, is_check};

/// The executions of each test command, by the command's name. Empty for systems without test commands.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TestCommands(pub(crate) BTreeMap<String, Executions>);

/// How the executions of one test command ended.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Executions {
    pub(crate) succeeded: u64,
    failed: u64,
    /// Number of executions that ended without an exit status.
    pub(crate) killed: u64,
    /// Whether the command's assertions show that it reached the system; see [`ProofOfWork`]. `None` if
    /// the command evaluated no such assertion.
    has_worked: Option<bool>,
    /// A case whose runs can execute the command. `None` in the results of earlier releases, which
    /// did not require that every driver runs.
    #[serde(rename = "subject")]
    case: Option<String>,
}

/// The assertions that show whether a test command reaches the system: the `sometimes` assertions of a
/// driver, and all assertions of any other command.
#[derive(Default)]
pub(crate) struct ProofOfWork {
    /// The assertions that were true at least once.
    pub(crate) reached: BTreeSet<String>,
    /// The `sometimes` assertions that were evaluated, and were always false.
    pub(crate) missed: BTreeSet<String>,
}

impl ProofOfWork {
    /// Adds the evaluations that `command` recorded between two readings of its assertion files.
    pub(crate) fn add(&mut self, command: &str, before: &Assertions, after: &Assertions) {
        let before = BTreeMap::from_iter(
            before.iter().map(|it| (it.name(), [it.times_true(), it.times_false()])),
        );
        for now in after.iter().filter(|it| it.is_sometimes() || !is_driver(command)) {
            let [held, failed] = before.get(now.name()).copied().unwrap_or_default();
            if now.times_true() > held {
                self.reached.insert(now.name().to_owned());
            } else if now.is_sometimes() && now.times_false() > failed {
                self.missed.insert(now.name().to_owned());
            }
        }
    }

    /// Whether the command evaluated `sometimes` assertions, and no assertion was ever true.
    pub(crate) fn is_idle(&self) -> bool {
        self.reached.is_empty() && !self.missed.is_empty()
    }
}

/// Whether a test command generates load. The other commands set the system up or check its state.
pub(crate) fn is_driver(command: &str) -> bool {
    !is_check(command) && !command.rsplit('/').next().is_some_and(|file| file.starts_with(FIRST))
}

impl Executions {
    /// Whether the command called `name` must run at least once, and has not.
    fn is_missing(&self, name: &str) -> bool {
        self.succeeded + self.failed + self.killed == 0
            && (is_check(name) || is_driver(name) && self.case.is_some())
    }
}

impl TestCommands {
    /// Reads the executions of the run in the folder `run`.
    pub(crate) fn of_run(run: &Path) -> TestCommands {
        let mut commands = TestCommands::default();
        let mut files: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for execution in report::commands::executions(run) {
            let counts = commands.0.entry(execution.name.clone()).or_default();
            match execution.status {
                Some(0) => counts.succeeded += 1,
                Some(_) => counts.failed += 1,
                None => counts.killed += 1,
            }
            let file = format!("{}-command-{}.jsonl", execution.node, execution.number);
            files.entry(execution.name).or_default().insert(file);
        }
        for (name, counts) in &mut commands.0 {
            let assertions = Assertions::read_files(run, &|file| files[name].contains(file));
            let mut proof = ProofOfWork::default();
            proof.add(name, &Assertions::default(), &assertions);
            counts.has_worked =
                (proof.is_idle() || !proof.reached.is_empty()).then(|| !proof.is_idle());
        }
        commands
    }

    pub(super) fn expect(&mut self, command: &str, case: &str) {
        self.0.entry(command.to_owned()).or_default().case.get_or_insert_with(|| case.to_owned());
    }

    pub(super) fn add(&mut self, other: &TestCommands) {
        for (name, other) in &other.0 {
            let own = self.0.entry(name.clone()).or_default();
            own.succeeded += other.succeeded;
            own.failed += other.failed;
            own.killed += other.killed;
            own.has_worked = own.has_worked.max(other.has_worked);
            own.case = own.case.take().or_else(|| other.case.clone());
        }
    }

    /// The name of each required command that has never run, with a case that can execute it.
    pub(crate) fn never_run(&self) -> impl Iterator<Item = (&str, &str)> {
        let missing = self.0.iter().filter(|(name, counts)| counts.is_missing(name));
        missing.filter_map(|(name, counts)| Some((name.as_str(), counts.case.as_deref()?)))
    }

    /// The name of each command that has tested nothing, with a sentence that says why.
    /// `was_idle_in_control` decides for a command whose assertions in the runs do not tell.
    pub(crate) fn ineffective(
        &self,
        must_all_run: bool,
        was_idle_in_control: &dyn Fn(&str) -> bool,
    ) -> Vec<(&str, String)> {
        let sentence = |name: &str, counts: &Executions| match counts {
            Executions { succeeded: 1.., has_worked, .. } => {
                has_worked.map_or_else(|| was_idle_in_control(name), |has| !has).then(|| {
                    format!(
                        "{name} never tested anything: none of its `sometimes` assertions was true"
                    )
                })
            }
            Executions { failed: 0, killed: 0, .. } => {
                let kind = if is_check(name) { "check" } else { "driver" };
                (must_all_run && counts.is_missing(name))
                    .then(|| format!("the {kind} {name} never ran"))
            }
            _ => Some(format!("{name} never exited with 0")),
        };
        self.0
            .iter()
            .filter_map(|(name, counts)| Some((name.as_str(), sentence(name, counts)?)))
            .collect()
    }

    /// One line of text with the counts of each command.
    pub(crate) fn lines(&self) -> Vec<String> {
        let line = |(name, counts): (&String, &Executions)| {
            let [succeeded, failed, killed] =
                [counts.succeeded, counts.failed, counts.killed].map(words::count);
            format!("{name}: {succeeded} succeeded, {failed} failed, {killed} without a result")
        };
        self.0.iter().map(line).collect()
    }
}
