//! The progress lines about findings that a search prints while it runs. The details follow once, in
//! the table at the end.

use std::collections::BTreeMap;
use std::path::Path;

use platform::output;
use report::words;

use crate::evaluation::finding_file;
use crate::grouping::Finding;

/// Describes how the findings have changed between two evaluations of the campaign in `root`.
pub(crate) fn describe_changes(before: &[Finding], after: &[Finding], root: &Path) -> String {
    let numbers_before =
        BTreeMap::from_iter((1..).zip(before).map(|(number, it)| (it.example.id(), number)));
    let mut text = String::new();
    for (number, finding) in (1..).zip(after) {
        let took = words::duration((finding.found_after() * 1e9) as u64);
        let earlier = finding.occurrences.iter().filter_map(|it| numbers_before.get(&it.id()));
        let earlier = Vec::from_iter(earlier.map(usize::to_string));
        // A finding that only experiments have shown may move from one of their runs to another.
        let count_alike = |all: &[Finding]| {
            all.iter()
                .filter(|it| it.signature() == finding.signature() && it.accepted_label().is_none())
                .count()
        };
        let line = match (earlier.len(), finding.accepted_label()) {
            (0, Some(label)) => format!("accepted, after {took}: {label}"),
            (0, None) if count_alike(after) > count_alike(before) => {
                let page = root.join(finding_file(number, "html"));
                format!("finding {number} after {took}: {} ({})", finding.title(), page.display())
            }
            (2.., None) => format!(
                "findings {} are one defect, and are now finding {number}",
                words::join_with_and(&earlier)
            ),
            _ => continue,
        };
        text += &format!("{}\n", output::one_line(&line));
    }
    text
}
