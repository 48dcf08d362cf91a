//! The section with the output of each test command.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use maud::{Markup, html};
use record::commands::{CommandRecord, FILE, FOLDER};

use crate::assertions::Assertions;
use crate::commands::{executions, outputs};
use crate::{shown, words};

/// Maximum number of executions of one command whose output is on the page. Those that failed come first.
const EXECUTIONS_MAX: usize = 12;
const LINES_MAX: usize = 40;

/// Empty for a run without test commands. `began_at` is the start of the run.
pub(super) fn section(run: &Path, began_at: u64) -> Markup {
    let mut by_name: BTreeMap<String, Vec<CommandRecord>> = BTreeMap::new();
    for execution in executions(run) {
        by_name.entry(execution.name.clone()).or_default().push(execution);
    }
    if by_name.is_empty() {
        return html! {};
    }
    let violating = BTreeSet::from_iter(
        Assertions::read(run).iter().filter_map(|assertion| assertion.violating_command()),
    );
    let has_passed = |execution: &CommandRecord| {
        execution.status == Some(0) && !violating.contains(&execution.number)
    };
    let mut commands = Vec::from_iter(by_name.into_values());
    commands.iter_mut().for_each(|all| {
        all.sort_by_key(|execution| (has_passed(execution), execution.status.is_none()))
    });
    commands.sort_by_key(|all| (has_passed(&all[0]), all[0].number));
    html! {
        section #commands {
            h2 { "Test commands" }
            @for all in &commands {
                h3 { (shown::shortened_line(&all[0].name)) " " span.muted { (totals(all)) } }
                @for (position, execution) in all.iter().take(EXECUTIONS_MAX).enumerate() {
                    (output(run, execution, began_at, position == 0 && !has_passed(execution)))
                }
            }
            p.note { a href=(FILE) { (FILE) } " lists every execution, and " code { (FOLDER) "/" } " has its output." }
        }
    }
}

fn totals(all: &[CommandRecord]) -> String {
    let succeeded = all.iter().filter(|execution| execution.status == Some(0)).count();
    format!("{succeeded} of {} exited with 0", words::format_count(all.len() as u64, "execution"))
}

/// Empty for a success without output.
fn output(run: &Path, execution: &CommandRecord, began_at: u64, is_open: bool) -> Markup {
    let outputs = outputs(run, execution, LINES_MAX);
    let time = execution
        .began_at
        .checked_sub(began_at)
        .map_or("before the load".to_owned(), |time| format!("at {}", words::format_time(time)));
    let end = execution
        .status
        .map_or("no exit status".to_owned(), |status| format!("exit status {status}"));
    html! {
        @if !outputs.is_empty() || execution.status != Some(0) {
            details open[is_open] {
                summary { "Test command " (execution.number) " on " (execution.node) " " (time) ": " (end) }
                @if outputs.is_empty() { p.note { "It printed nothing." } }
                @for output in &outputs {
                    p.note { "The end of its " a href=(output.file) { (output.stream) } }
                    pre.output { (output.lines.join("\n")) }
                }
            }
        }
    }
}
