//! A violation that the search found: its plan as a file, and the events that led to it.

use std::path::Path;

use planted_bugs::Bug;
use report::files;

use super::super::options::TraceMode;
use super::super::plan::Plan;
use super::super::report::Violation;
use super::super::setup::PARAMETERS;
use super::super::world::run_plan;

/// A violation with the inputs of its run.
pub struct Found {
    pub(super) plan: Plan,
    pub(super) bug: Option<Bug>,
    /// The check that failed.
    pub violation: Violation,
}

impl Found {
    /// Runs the plan in this file. Returns its violation, if it has one.
    pub fn of_file(path: &Path, bug: Option<Bug>) -> Result<Option<Found>, String> {
        let plan = Plan::read(path)?;
        let violation = run_plan(&plan, bug, TraceMode::Hash).report.violation;
        Ok(violation.map(|violation| Found { plan, bug, violation }))
    }

    /// Removes each rule without which the same check still fails.
    pub fn shorten(&mut self) {
        let is_implied = |name: &str, values: &[u64]| {
            PARAMETERS.iter().any(|it| it.name == name && it.plain == values && values.len() == 1)
        };
        self.plan.setup.fixed.retain(|name, values| !is_implied(name, values));
        for place in (0..self.plan.messages.len()).rev() {
            self.try_change(|plan| _ = plan.messages.remove(place));
        }
        for place in (0..self.plan.rules.len()).rev() {
            self.try_change(|plan| _ = plan.rules.remove(place));
        }
    }

    fn try_change(&mut self, change: impl FnOnce(&mut Plan)) {
        let mut plan = self.plan.clone();
        change(&mut plan);
        let violation = run_plan(&plan, self.bug, TraceMode::Hash).report.violation;
        if let Some(violation) = violation.filter(|it| it.check() == self.violation.check()) {
            (self.plan, self.violation) = (plan, violation);
        }
    }

    /// Whether another run of the plan has the same violation.
    pub fn is_reproducible(&self) -> bool {
        let again = run_plan(&self.plan, self.bug, TraceMode::Hash).report.violation;
        again.as_ref() == Some(&self.violation)
    }

    /// The content of the file that [`Found::write`] writes.
    pub fn plan_text(&self) -> String {
        self.plan.to_toml()
    }

    /// Writes the plan to a file in this folder. Returns the command that repeats the run.
    pub fn write(&self, folder: &Path) -> Result<(std::path::PathBuf, String), files::WriteError> {
        let (name, text) =
            (format!("{}-{}", self.violation.check(), self.plan.seed), self.plan.to_toml());
        let mut path = folder.join(format!("{name}.toml"));
        // Variations of a plan can have its seed.
        let mut number = 1;
        while std::fs::read_to_string(&path).is_ok_and(|other| other != text) {
            number += 1;
            path = folder.join(format!("{name}-{number}.toml"));
        }
        files::write_atomically(&path, text.as_bytes())?;
        let command = format!("explore --plan {}", record::program::quoted(path.as_os_str()));
        Ok((path, command_with_bug(&command, self.bug)))
    }

    /// The last faults and changes of roles before the violation, from a repetition of the run.
    pub fn last_events(&self) -> Vec<String> {
        run_plan(&self.plan, self.bug, TraceMode::Text).last_events
    }

    /// A made-up violation. The plans of all examples have one seed, and differ in their length.
    pub fn example(faults_ms: u16) -> Found {
        let (setup, rules, messages) = (systems::setup::SetupSpec::plain(), Vec::new(), Vec::new());
        let plan = Plan { format: 1, seed: 7, setup, faults_ms, think_ms: 50, rules, messages };
        let violation = Violation::Liveness { summary: "no client was served".to_owned() };
        Found { plan, bug: None, violation }
    }
}

/// The command line with these arguments, and with the option that plants the bug.
pub(super) fn command_with_bug(arguments: &str, bug: Option<Bug>) -> String {
    let bug = bug.map_or_else(String::new, |bug| format!(" --bug {}", bug.name()));
    format!("{} {arguments}{bug}", record::program::command())
}
