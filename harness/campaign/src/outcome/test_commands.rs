//! Counts the executions of a compose application's test commands. A command that never runs, never
//! ends or never reaches the system fails no run, but has tested nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::assertions::Assertions;
use report::words;
use serde::{Deserialize, Serialize};
use systems::own_load::{is_check, is_driver};

/// The executions of each test command, by the command's name. Empty for systems without test commands.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TestCommands(pub(crate) BTreeMap<String, Executions>);

/// How the executions of one test command ended.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Executions {
    pub succeeded: u64,
    failed: u64,
    /// Number of executions that ended without an exit status.
    pub(crate) killed: u64,
    /// Whether the command's assertions show that it reached the system; see [`has_worked`]. `None` if
    /// the command evaluated no such assertion.
    has_worked: Option<bool>,
    /// A case whose runs can execute the command. `None` in the results of earlier releases, which
    /// did not require that every driver runs.
    #[serde(rename = "subject")]
    case: Option<String>,
}

/// Whether the `assertions` of a test command show that it reached the system: the `sometimes` assertions
/// of a driver, and all assertions of any other command. `None` if they do not tell.
fn has_worked(command: &str, assertions: &Assertions) -> Option<bool> {
    let telling = assertions.iter().filter(|it| it.is_sometimes() || !is_driver(command));
    let evaluated =
        telling.filter(|it| it.times_true() > 0 || it.is_sometimes() && it.times_false() > 0);
    evaluated.map(|it| it.times_true() > 0).max()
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
            counts.has_worked = has_worked(name, &assertions);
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
        let sentence = |name: &str, counts: &Executions| {
            match counts {
            Executions { succeeded: 1.., has_worked, .. } => {
                has_worked.map_or_else(|| was_idle_in_control(name), |has| !has).then(|| {
                    format!(
                        "{name} never tested anything: it reached no server, or none of its `sometimes` \
                         assertions was true"
                    )
                })
            }
            Executions { failed: 0, killed: 0, .. } => {
                let kind = if is_check(name) { "check" } else { "driver" };
                (must_all_run && counts.is_missing(name))
                    .then(|| format!("the {kind} {name} never ran"))
            }
            _ => Some(format!("{name} never exited with 0")),
        }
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
