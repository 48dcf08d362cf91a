//! The stacks of crashes in real runs. Only a run with `--crash-stacks` has them, because tracing can disturb the nodes.

use std::path::Path;

use platform::output::one_line;

use super::{OF_NODES, read_file, was_disk_too_full};
use crate::failure::{Failure, Signature, Stack};
use crate::run::{RunSpec, command_line, relative_to_cwd};

/// The failures of the nodes, also in a run that has no verdict.
fn of_nodes(run: &Path) -> Vec<Failure> {
    read_file(&run.join(OF_NODES)).unwrap_or_default()
}

/// The stack of the crash `wanted` in the run in the folder `run`.
pub fn find(run: &Path, wanted: &Signature) -> Option<Stack> {
    let same = of_nodes(run).into_iter().filter(|it| wanted.matches_failure(&it.signature));
    same.filter_map(|crash| crash.stack).find(|stack| !stack.lines.is_empty())
}

/// Lines for the summary of the run in the folder `run`: the stacks that it has traced, or else the command that
/// traces them. Empty if the run has no crash that needs a stack.
pub(in crate::run) fn advice(run: &Path, spec: &RunSpec) -> String {
    let crashes = of_nodes(run);
    let lacks_stack = crashes.iter().any(Failure::lacks_stack);
    if spec.is_simulated() || was_disk_too_full(run) || !spec.crash_stacks && !lacks_stack {
        return String::new();
    }
    if !spec.crash_stacks {
        let repeat = command_line::scenario_command(relative_to_cwd(run).as_ref());
        return format!("stack       {repeat} --crash-stacks  # repeat the run with tracing\n");
    }
    let mut text = String::new();
    for crash in &crashes {
        let Some(stack) = &crash.stack else { continue };
        text += &format!("stack       {}\n", one_line(crash.sentence()));
        text.extend(stack.lines.iter().map(|line| format!("{:12}{}\n", "", one_line(line))));
    }
    match text.is_empty() {
        false => text,
        true if lacks_stack => {
            "stack       none: the process was not traced; docs/reference/runs.md has the reasons\n"
                .to_owned()
        }
        true => "stack       none: no process died of a crash signal in this run\n".to_owned(),
    }
}
