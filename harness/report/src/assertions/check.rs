//! The check `assertions`. Pure.

use workloads::checker::{Anomaly, Check, Verdict};

use super::{Assertion, Assertions, Kind, NAME, Violation};
use crate::words;

/// Maximum number of violated assertions that the summary names, and of programs that an explanation names.
const NAMED_MAX: usize = 5;
const BUFFERED: &str = "a program that does not flush each line, as with the C++ SDK 0.4, can \
                        lose its assertion failures";

impl Assertions {
    /// Whether a program has evaluated an assertion, or may have. Any program can start to report assertions, so such a
    /// run gets the check even if its checklist lacks it.
    pub fn are_reported(&self) -> bool {
        self.has_evaluations() || self.unread.is_some()
    }

    /// The check, with an anomaly for each violated assertion.
    pub fn check(&self) -> Check {
        let evaluated = self.iter().filter(|assertion| assertion.is_evaluated).count();
        let evaluated = words::format_count(evaluated as u64, "evaluated assertion");
        let violations = self
            .iter()
            .filter_map(|assertion| Some((assertion, assertion.violation.as_ref()?)))
            .collect::<Vec<_>>();
        if !violations.is_empty() {
            let named = violations
                .iter()
                .map(|(assertion, first)| format!("{} on {}", assertion.name, first.program));
            let summary =
                format!("{} of {evaluated} did not hold: {}", violations.len(), list(named));
            let anomalies =
                violations.iter().map(|(assertion, first)| anomaly(assertion, first)).collect();
            return Check { anomalies, ..Check::new(NAME, Verdict::Invalid, summary) };
        }
        let mut summary = format!("no violation in {evaluated}");
        let missed = self.iter().filter(|assertion| assertion.is_reached() == Some(false)).count();
        if missed > 0 {
            summary += &format!("; this run did not reach {missed}");
        }
        if self.torn > 0 {
            summary +=
                &format!("; left out {}", words::format_count(self.torn, "unfinished last line"));
        }
        if let Some(warning) = self.empty_files() {
            summary += &format!("; {warning}");
        }
        if let Some(unread) = &self.unread {
            let reason = Some(format!("unread output may hide a violation: {unread}"));
            return Check { reason, ..Check::new(NAME, Verdict::Unknown, summary) };
        }
        Check::new(NAME, Verdict::Valid, summary)
    }

    /// A sentence for a run without an evaluation, whose programs declared assertions or left their
    /// files empty or unfinished.
    pub(crate) fn unevaluated_message(&self) -> Option<String> {
        if self.has_evaluations() {
            return None;
        }
        let unfinished = || format!("a file in {NAME}/ ends within a line: {BUFFERED}");
        let warning = self.empty_files().or_else(|| (self.torn > 0).then(unfinished));
        let declared = words::format_count(self.all.len() as u64, "assertion");
        let declared = format!("The programs declared {declared} and evaluated none");
        match (self.all.is_empty(), warning) {
            (true, warning) => Some(format!("No assertion was recorded, and {}", warning?)),
            (false, Some(warning)) => Some(format!("{declared}, and {warning}")),
            (false, None) => Some(declared),
        }
    }

    /// The sentence of `unevaluated`, as a warning, if violations may have been lost.
    pub(crate) fn warning(&self) -> Option<String> {
        self.unevaluated_message().filter(|_| !self.empty.is_empty() || self.torn > 0)
    }

    /// A warning about empty assertion files. They are no reason for an unknown verdict: a program that evaluates
    /// nothing, or is killed at its start, also leaves an empty file.
    fn empty_files(&self) -> Option<String> {
        let first = self.empty.first()?;
        let files = match self.empty.len() - 1 {
            0 => format!("{NAME}/{first} is"),
            more => format!("{NAME}/{first} and {more} more are"),
        };
        Some(format!("{files} empty: {BUFFERED}"))
    }

    fn has_evaluations(&self) -> bool {
        self.iter().any(|assertion| assertion.is_evaluated)
    }
}

fn anomaly(assertion: &Assertion, violation: &Violation) -> Anomaly {
    let event = if assertion.kind == Kind::Unreachable { "was reached" } else { "was false" };
    let mut explanation = vec![format!("{} {event} on {}.", assertion.name, violation.program)];
    if !assertion.location.is_empty() {
        explanation.push(format!("Location: {}", assertion.location));
    }
    explanation.extend(violation.details.iter().map(|detail| format!("Detail: {detail}")));
    if !violation.other_programs.is_empty() {
        let others = list(violation.other_programs.iter().cloned());
        explanation.push(format!("It also {event} on {others}."));
    }
    Anomaly {
        kind: assertion.name.clone(),
        key: None,
        operations: Vec::new(),
        edges: Vec::new(),
        wrong: Vec::new(),
        explanation,
    }
}

fn list(items: impl ExactSizeIterator<Item = String>) -> String {
    let more = items.len().saturating_sub(NAMED_MAX);
    let mut named: Vec<String> = items.take(NAMED_MAX).collect();
    named.extend((more > 0).then(|| format!("{more} more")));
    words::join_with_and(&named)
}
