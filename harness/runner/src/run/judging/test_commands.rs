//! The check `commands` of a system that brings its own load. Pure.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use check::anomalies::examples::one_operation;
use nemesis::record::FaultRecord;
use record::commands::SINGLETON;
use report::operations::{TimedOperation, pair_events};
use report::words;
use systems::own_load::{ASSERT, FIRST, failed_command, is_failure};
use workloads::checker::{Anomaly, Check, Verdict, commonest_error};
use workloads::history::{Event, EventKind, Value};

use crate::failure::{COMMANDS, Failure, Signature, identity_of};
use crate::run::prepare::resolved::ResolvedRun;

const NAME: &str = COMMANDS;
const NO_EVIDENCE: &str = "the system needs test commands, a client, or a program that has evaluated \
    an assertion and still sends data over TCP; see docs/reference/compose.md";

/// The events without the `assert` operations that saw no assertion. A fault after the end of a singleton driver has
/// overlapped only with those.
pub(in crate::run) fn without_idle_waits<'a>(
    events: &'a [Event],
    options: &ResolvedRun,
) -> Cow<'a, [Event]> {
    if options.adapter_file().test_commands(&options.spec.workload).next().is_none() {
        return events.into();
    }
    let idle = pair_events(events).into_iter().filter(|operation| {
        operation.invocation.f == ASSERT && operation.outcome() != EventKind::Ok
    });
    let idle = BTreeSet::from_iter(
        idle.flat_map(|operation| operation.completion.into_iter().chain([operation.invocation]))
            .map(|event| event.index),
    );
    events.iter().filter(|event| !idle.contains(&event.index)).cloned().collect()
}

/// Invalid if a command has failed. Valid needs the final check of the template. If the template has none,
/// it needs a singleton that succeeded, or else a command or an assertion after the last heal. A program
/// that has reported its assertions earlier counts if it still works then. The check
/// `exercised-under-fault` covers the time before.
pub(in crate::run) fn check(
    events: &[Event],
    faults: &[FaultRecord],
    has_final_check: bool,
) -> Check {
    let operations = pair_events(events);
    let mut failures = BTreeMap::new();
    for operation in operations.iter().filter(|operation| error(operation).is_some_and(is_failure))
    {
        failures.entry(name(operation)).or_insert(operation);
    }
    if !failures.is_empty() {
        let summary =
            format!("{} failed", words::join_with_and(&Vec::from_iter(failures.keys().copied())));
        return Check {
            anomalies: failures.into_values().map(anomaly).collect(),
            ..Check::new(NAME, Verdict::Invalid, summary)
        };
    }
    let is_ok = |operation: &&TimedOperation<'_>| {
        operation.outcome() == EventKind::Ok && operation.invocation.f != FIRST
    };
    let (assertions, commands): (Vec<&TimedOperation<'_>>, Vec<_>) =
        operations.iter().filter(is_ok).partition(|operation| operation.invocation.f == ASSERT);
    let last_heal = faults.iter().filter_map(|fault| fault.healed_time).max();
    let is_late = |time: u64| last_heal.is_none_or(|heal| time >= heal);
    let has_evidence = commands
        .iter()
        .any(|command| command.invocation.f == SINGLETON || is_late(command.invocation.time))
        || assertions.iter().filter_map(|seen| seen.end()).any(is_late);
    let unfinished = operations.last().filter(|last| {
        last.outcome() != EventKind::Ok && (last.invocation.f == FIRST || is_final(last))
    });
    let mut summary =
        format!("{} succeeded", words::format_count(commands.len() as u64, "test command"));
    let last_reports = assertions.last().and_then(|seen| seen.completion).map(|event| &event.value);
    if last_reports == Some(&Value::from(0_u64)) {
        summary += "; a program has reported each assertion once, and still sent data at the end";
    } else if operations.iter().any(|operation| operation.invocation.f == ASSERT) {
        summary += &format!(
            "; assertions were evaluated at {}",
            words::format_count(assertions.len() as u64, "moment")
        );
    }
    let reason = match unfinished {
        Some(last) => format!("{} has no result: {}", name(last), error(last).unwrap_or_default()),
        None if has_final_check && !commands.iter().copied().any(is_final) => {
            let killed = operations.iter().find(|operation| operation.outcome() == EventKind::Info);
            let cause = killed.map(|killed| {
                format!(
                    ", because {} has no result: {}",
                    name(killed),
                    error(killed).unwrap_or_default()
                )
            });
            format!("the final check did not run{}", cause.unwrap_or_default())
        }
        None if has_evidence => return Check::new(NAME, Verdict::Valid, summary),
        None => {
            let when = if last_heal.is_some() { " after the last heal" } else { "" };
            let has_commands = operations.iter().any(|operation| operation.invocation.f != ASSERT);
            let commonest =
                commonest_error(operations.iter().filter_map(error)).filter(|_| has_commands);
            let cause = commonest.map_or(NO_EVIDENCE.to_owned(), |(error, count)| {
                format!("{count} ended by: {error}")
            });
            format!("no command succeeded and no assertion was evaluated{when}; {cause}")
        }
    };
    Check { reason: Some(reason), ..Check::new(NAME, Verdict::Unknown, summary) }
}

fn is_final(operation: &TimedOperation<'_>) -> bool {
    matches!(&*operation.invocation.f, "eventually" | "finally")
}

fn error<'a>(operation: &TimedOperation<'a>) -> Option<&'a str> {
    operation.completion?.error.as_deref()
}

/// The name of an operation's test command. For the command `first_`, only the result has the name.
fn name<'a>(operation: &TimedOperation<'a>) -> &'a str {
    operation
        .completion
        .unwrap_or(operation.invocation)
        .value
        .as_str()
        .unwrap_or(&operation.invocation.f)
}

/// A failure for each command that has failed, with its status and the last line of each output.
pub(in crate::run) fn failures(events: &[Event]) -> Vec<Failure> {
    let failure = |operation: &TimedOperation<'_>| {
        let error = error(operation)?;
        let ended = failed_command(error)?;
        let signature = Signature {
            name: Some(name(operation).to_owned()),
            ended: Some(format!("status {}", ended.status)),
            message: Some(identity_of(&ended.last_lines.join(" | ")))
                .filter(|lines| !lines.is_empty()),
            ..Signature::of_check(NAME)
        };
        let check = Check::new(NAME, Verdict::Invalid, format!("{} {error}", name(operation)));
        Some(Failure::shown_by(signature, Check { anomalies: vec![anomaly(operation)], ..check }))
    };
    pair_events(events).iter().filter_map(failure).collect()
}

fn anomaly(operation: &TimedOperation<'_>) -> Anomaly {
    let explanation = format!("A {}", error(operation).unwrap_or_default());
    one_operation(name(operation), operation, name(operation).to_owned(), explanation)
}

#[cfg(test)]
mod tests {
    use nemesis::record::FaultOutcome;
    use report::fixtures::{self, MS, Op};

    use super::*;

    /// The verdict for operations of 100 ms at these times, with a heal at 5 s.
    fn verdict(operations: &[(&'static str, u64, Option<&str>)]) -> Verdict {
        let outcome =
            |error: &Option<&str>| if error.is_some() { EventKind::Fail } else { EventKind::Ok };
        let all = operations.iter().map(|(f, start, error)| Op {
            process: 0,
            f,
            start: *start,
            latency: 100,
            outcome: outcome(error),
        });
        let mut events = fixtures::history(&Vec::from_iter(all));
        for (pair, (.., error)) in events.chunks_mut(2).zip(operations) {
            pair[1].error = error.map(Into::into);
        }
        let fault = FaultRecord {
            healed_time: Some(5_000 * MS),
            ..fixtures::fault("kill", FaultOutcome::Installed)
        };
        let verdict =
            |has_final_check| check(&events, std::slice::from_ref(&fault), has_final_check).verdict;
        let has_checked = operations.iter().any(|(f, ..)| *f == "finally");
        assert!(
            has_checked || verdict(true) != Verdict::Valid,
            "no other command replaces the final check"
        );
        verdict(has_checked)
    }

    #[test]
    fn valid_needs_evidence_after_the_heal_and_a_last_command_that_ran() {
        let early = ("anytime", 1_000, None);
        let late = ("anytime", 6_000, None);
        assert_eq!(verdict(&[]), Verdict::Unknown);
        assert_eq!(verdict(&[early]), Verdict::Unknown);
        assert_eq!(verdict(&[(SINGLETON, 1_000, None)]), Verdict::Valid);
        assert_eq!(verdict(&[early, ("finally", 7_000, None)]), Verdict::Valid);
        assert_eq!(verdict(&[early, late]), Verdict::Valid);
        assert_eq!(verdict(&[(ASSERT, 4_950, None)]), Verdict::Valid);
        assert_eq!(
            verdict(&[late, ("finally", 7_000, Some("its container is not running"))]),
            Verdict::Unknown
        );
        assert_eq!(
            verdict(&[("anytime", 1_000, Some("its container is not running")), late]),
            Verdict::Valid
        );
        assert_eq!(
            verdict(&[("anytime", 1_000, Some("ended with status 1")), late]),
            Verdict::Invalid
        );
    }
}
