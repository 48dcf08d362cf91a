//! The lines of the adapter file that would allow the failures of a run, for a system that is right to behave so.

use std::collections::BTreeSet;
use std::time::Duration;

use logs::log_lines;
use platform::output::one_line;

use crate::failure::{Failure, Kind};
use crate::node_journal::{self, Change};
use crate::run::RunSpec;
use crate::run::logs::node_logs;
use crate::run::recorded::Run;

/// Maximum number of remedies in a summary.
const REMEDIES_MAX: usize = 3;

/// Lines for the summary of `run`. Empty for a built-in system, whose adapter file the user does not have.
pub(in crate::run) fn advice(run: &Run, spec: &RunSpec) -> String {
    let has_crash = run.failures().iter().any(|it| it.crash().is_some());
    let remedy = |failure: &Failure| match &failure.kind {
        Kind::Logged(line) => {
            let log = node_logs::path(run.folder(), failure.node?);
            let logged = log_lines::read_from_offset(&log, line.offset).next()?.text;
            let pattern = systems::pattern_for(failure.signature.message.as_ref()?, &logged)?;
            Some(format!("[logs] expected = [{pattern}]  # if that line is harmless"))
        }
        Kind::Crash(_) => {
            let mut events = node_journal::of_node(run.journal(), failure.node?);
            let status = events.find_map(|event| match &event.change {
                Change::ChildDied { exit, .. }
                    if event.time == failure.span.exact().map(|it| it.end) =>
                {
                    (!exit.is_by_signal()).then_some(exit.status)
                }
                _ => None,
            })?;
            Some(format!("[exits] expected = [{status}]  # if the server may end so at any time"))
        }
        Kind::NoRecovery if !has_crash => {
            let limit = (spec.recovery_limit * 4).max(Duration::from_secs(1)).as_secs();
            Some(format!("[options] recovery-limit = \"{limit}s\"  # if the system needs longer"))
        }
        _ => None,
    };
    let own = run.failures().iter().filter(|it| spec.adapter.is_some() && it.caused_by.is_empty());
    let lines = BTreeSet::from_iter(own.filter_map(remedy)).into_iter().take(REMEDIES_MAX);
    lines.map(|line| format!("to allow    {}\n", one_line(&line))).collect()
}
