//! The stacks of crashes in real runs. Only a run with `--crash-stacks` has them, because tracing can disturb the nodes.

use platform::output::one_line;

use crate::failure::{Failure, Signature, Stack};
use crate::run::recorded::Run;
use crate::run::{RunSpec, command_line, relative_to_cwd};

/// The stack of the crash `wanted` in `run`.
pub fn find(run: &Run, wanted: &Signature) -> Option<Stack> {
    let same = run.node_failures().iter().filter(|it| wanted.matches_failure(&it.signature));
    same.filter_map(Failure::stack).find(|stack| !stack.lines.is_empty()).cloned()
}

/// Lines for the summary of `run`: the stacks that it has traced, or else the command that traces them. Empty if the
/// run has no crash that needs a stack.
pub(in crate::run) fn advice(run: &Run, spec: &RunSpec) -> String {
    let crashes = run.node_failures();
    let lacks_stack = crashes.iter().any(Failure::lacks_stack);
    if spec.is_simulated() || run.was_disk_too_full() || !spec.crash_stacks && !lacks_stack {
        return String::new();
    }
    if !spec.crash_stacks {
        let repeat = command_line::scenario_command(relative_to_cwd(run.folder()).as_ref());
        return format!("stack       {repeat} --crash-stacks  # repeat the run with tracing\n");
    }
    let mut text = String::new();
    for crash in crashes {
        let Some(stack) = crash.stack() else { continue };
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
