//! Connects the files that lost data in a power loss with the code that handled them last.

use record::NodeId;
use report::disk_losses::{LostFile, lost_files};
use report::trace::{Row, RowKind};
use report::words::format_time;
use runner::run::Run;
use tracer::events::{Event, Observed};

/// Maximum number of lost files to list.
const FILES_MAX: usize = 8;

/// A row for each file that lost data before the time `violation`. Files that a node named in its failure come first,
/// and then the latest losses.
pub(super) fn losses(run: &Run, observed: &Observed, violation: Option<u64>) -> Vec<Row> {
    let began = |file: &LostFile| {
        let fault = run.faults.iter().find(|fault| fault.index == file.fault)?;
        fault.had_begun_by(violation.unwrap_or(u64::MAX)).then_some(fault.in_force()?.start)
    };
    let is_named = |file: &LostFile| {
        run.node_failures().iter().any(|failure| {
            failure.node.is_some_and(|node| node.to_string() == file.node)
                && failure.sentence().contains(&file.path)
        })
    };
    let files = lost_files(&run.faults);
    let mut files: Vec<_> = files.iter().filter_map(|file| Some((began(file)?, file))).collect();
    files.sort_by_key(|(time, file)| std::cmp::Reverse((is_named(file), *time)));
    files.into_iter().filter_map(|(time, file)| row(file, time, observed)).take(FILES_MAX).collect()
}

fn row(file: &LostFile, time: u64, observed: &Observed) -> Option<Row> {
    let node = NodeId::try_from(file.node.clone()).ok()?.0;
    let name = file.path.strip_prefix("data/")?;
    let is_earlier = |event: &&Event| {
        event.node == node
            && event.kind.is_of_file()
            && event.name == name
            && event.time <= time.cast_signed()
    };
    let last = observed.events.iter().rfind(is_earlier);
    let operation = last.map(|event| {
        let when = u64::try_from(event.time).map_or("the start".to_owned(), format_time);
        format!("; last operation: {} at {when}", event.kind.keyword())
    });
    Some(Row {
        time,
        node,
        kind: RowKind::File,
        text: file.words.clone() + &operation.unwrap_or_default(),
        stack: last.map(|event| event.stack.clone()).unwrap_or_default(),
    })
}
