//! The words for a failure in its title: what happened, and on which node. The title of a crash begins with its
//! error. `run::story` adds the faults. Pure.

use nemesis::FaultClass;
use report::words;

use crate::failure::{ANY, CRASH, Failure, IMPOSSIBLE_RESULT, Kind, Signature};

/// Maximum number of characters that a title quotes from a message of the system under test.
const QUOTE_MAX: usize = 90;

/// Maximum number of kinds of fault that a title names.
const KINDS_MAX: usize = 3;

/// What happened, for each anomaly that a checker can report. `{on}` stands for ` on n2` if the node is
/// known. A cycle is listed without its suffix `-process` or `-realtime`.
const ANOMALIES: &[(&str, &str)] = &[
    ("lost-write", "Lost write"),
    ("lost-element", "Lost write"),
    ("lost-row", "Lost write"),
    ("replica-behind", "Acknowledged write that stays missing{on}"),
    ("stale-read", "Stale read{on}"),
    ("possible-loss", "Stale read or lost write{on}"),
    ("went-back", "Read that went back in time{on}"),
    ("vanished-write", "Unacknowledged write that came and went"),
    ("unwritten-value", "Read of a value that was never written{on}"),
    ("never-written", "Read of a value that was never written{on}"),
    ("not-linearizable", "Impossible result{on}"),
    ("not-sequential", "Results that no order of the operations explains"),
    ("missed-write", "Read that missed a completed write{on}"),
    ("unbounded-staleness", "Result that no lag of the reads explains"),
    ("read-your-writes", "Client did not see its own write"),
    ("monotonic-reads", "Client read an older value than before"),
    ("monotonic-writes", "Writes of one client took effect out of order"),
    ("writes-follow-reads", "Write took effect before a value that its client had read"),
    ("counter-too-low", "Counter lost an acknowledged increment"),
    ("counter-too-high", "Counter is higher than its increments allow"),
    ("wrong-total", "Bank accounts do not add up"),
    ("nil-balance", "Bank account without a balance"),
    ("unexpected-key", "Bank account that nobody opened"),
    ("negative-value", "Overdrawn bank account"),
    ("impossible-balance", "Balance that no transfers explain"),
    ("unexpected-element", "Element that nobody added"),
    ("duplicate-element", "Element that appears twice"),
    ("failed-add-visible", "Refused write that took effect"),
    ("failed-enqueue-visible", "Refused write that took effect"),
    ("failed-write", "Refused write that took effect"),
    ("duplicate-id", "Identifier that was given out twice"),
    ("two-holders", "Two clients held one lock"),
    ("token-not-growing", "Fencing token that did not grow"),
    ("stale-token-accepted", "Outdated fencing token that was accepted"),
    ("token-reused", "Fencing token that was given out twice"),
    ("value-not-growing", "Counter value that did not grow"),
    ("timestamp-not-growing", "Timestamp that did not grow"),
    ("read-went-back", "Client read an older value than before"),
    ("duplicate-row", "Row that appears twice"),
    ("values-out-of-order", "Values out of the order of their timestamps"),
    ("trailing-nil", "Later write visible without an earlier one"),
    ("causal-reverse", "Later write visible without an earlier one"),
    ("long-fork", "Two reads disagree on the order of two writes"),
    // Logs.
    ("duplicate", "Message at two offsets"),
    ("inconsistent-offsets", "Two messages at one offset"),
    ("int-nonmonotonic-poll", "Consumer went back within a transaction"),
    ("int-nonmonotonic-send", "Messages of one transaction out of order"),
    ("int-poll-skip", "Consumer skipped messages within a transaction"),
    ("nonmonotonic-poll", "Consumer went back"),
    ("nonmonotonic-send", "Messages of one producer out of order"),
    ("poll-skip", "Consumer skipped messages"),
    ("polled-before-sent", "Message received before it was sent"),
    ("precommitted-read", "Message received before its commit"),
    ("unexpected-message", "Message that nobody sent"),
    ("unseen", "Acknowledged message that no consumer received"),
    // Watches and revisions.
    ("atomic", "Watch delivered part of a revision"),
    ("bookmarkable", "Watch reported progress before all changes"),
    ("filter", "Watch delivered a change outside its range"),
    ("inconsistent-change", "Two versions of one change"),
    ("is-create", "Watch mistook an update for a creation"),
    ("ordered", "Watch delivered changes out of order"),
    ("prev-kv", "Watch delivered a wrong previous value"),
    ("reliable", "Watch skipped a change"),
    ("resumable", "Watch began at the wrong revision"),
    ("unique", "Watch delivered a change twice"),
    ("duplicate-revision", "Revision that was given out twice"),
    ("stale-revision", "Revision that went back"),
    ("wrong-scan", "Scan that differs from the state at its revision"),
    // Transactions.
    ("G0", "Transactions overwrote each other in a cycle"),
    ("G1a", "Read of an aborted write"),
    ("G1b", "Read of an intermediate write"),
    ("G1c", "Transactions read from each other in a cycle"),
    ("G-single", "Transaction missed an earlier write"),
    ("G-nonadjacent", "Transactions saw writes in different orders"),
    ("G2-item", "Write skew"),
    ("duplicate-elements", "Element that appears twice"),
    ("thin-air-read", "Read of a value that was never written{on}"),
    ("future-read", "Transaction read its own later write"),
    ("dirty-update", "Write that builds on an aborted write"),
    ("incompatible-order", "Reads disagree on the order of appends"),
    ("non-monotonic-read", "Transaction was seen and then missed"),
    ("internal", "Transaction contradicts its own reads or writes"),
    ("fractured-read", "Read of only part of a transaction"),
    ("causality-violation", "Read that missed a write which its causes had seen"),
    ("lost-update", "Lost update"),
    ("prefix-cycle", "Reads that no order of commits explains"),
    ("no-snapshot-order", "Reads that no snapshots explain"),
    ("no-serial-order", "Reads that no order of transactions explains"),
];

/// The title of `failure`, such as `Stale read on n2 during a partition`. `faults` is the phrase for its faults.
pub fn of(failure: &Failure, faults: &str) -> String {
    let node = |preposition: &str| {
        // The example of wrong data is about one node, and the others may have answered correctly.
        let nodes = if failure.signature.is_wrong_data() {
            Vec::from_iter(failure.node)
        } else {
            failure.nodes()
        };
        let names = Vec::from_iter(nodes.iter().map(ToString::to_string));
        if names.is_empty() {
            String::new()
        } else {
            format!(" {preposition} {}", words::join_with_and(&names))
        }
    };
    let signature = &failure.signature;
    let place = place(failure).map(|place| format!(" in {place}")).unwrap_or_default();
    if let (Kind::Crash(_) | Kind::Logged(_), Some(error)) =
        (&failure.kind, error_of_crash(signature))
    {
        let what = match (&failure.kind, &signature.name) {
            (Kind::Logged(_), _) => format!("logged{}", node("by")),
            (_, Some(child)) => format!("crash of {child}{}", node("on")),
            (_, None) => format!("crash{}", node("of")),
        };
        return format!("{error}{place}: {what}{faults}");
    }
    let what = match (signature.check.as_str(), signature.anomaly.as_deref()) {
        _ if signature.is_hang_at_stop() => format!("Hang{} at SIGTERM", node("of")),
        // A watcher or a log has reported something, and no process has died.
        (CRASH, _) if failure.crash().is_none() => format!("Error{}", node("on")),
        (check, _) if let Some(title) = report::checklist::row(check).and_then(|row| row.title) => {
            let title = title.replace("{of}", &node("of")).replace("{on}", &node("on"));
            title.replace("{place}", &place).replace("{check}", check)
        }
        (_, Some(IMPOSSIBLE_RESULT)) => {
            let operation = failure.wrong_operation().map(|it| format!(" of a {}", it.f));
            format!("Impossible result{}{}", operation.unwrap_or_default(), node("on"))
        }
        (check, anomaly) => match anomaly.and_then(describe_anomaly) {
            Some(what) if failure.wrong_operation().is_some_and(|wrong| wrong.f == "cas") => what
                .replace("Stale read", "Cas on a stale value")
                .replace("Read that", "Cas that")
                .replace("{on}", &node("on")),
            Some(what) => what.replace("{on}", &node("on")),
            // Only the checker of a user has other anomalies.
            None => format!("Violation of {}{}", anomaly.unwrap_or(check), node("on")),
        },
    };
    let quote = [&signature.name, &signature.message, &signature.ended]
        .into_iter()
        .flatten()
        .find(|text| !text.is_empty() && *text != ANY);
    let quote = quote.map(|text| format!(": {}{place}", shorten_quote(text)));
    format!("{what}{faults}{}", quote.unwrap_or_default())
}

fn shorten_quote(text: &str) -> String {
    // An uncaught exception of C++ has its message after its type.
    let text = text.split_once("what():  ").map_or(text, |(_, message)| message);
    // A leading `#` stands for the timestamp of a log line.
    let text = text.trim_prefix("# ");
    // The cause of an error comes last, so a long text loses the words in its middle.
    let fits = |part: &&str, limit| part.chars().count() <= limit;
    let spaces = || text.match_indices(' ').map(|(at, _)| at);
    let start = spaces().map(|at| &text[..at]).take_while(|it| fits(it, QUOTE_MAX / 3)).last();
    let left = QUOTE_MAX - start.map_or(0, |it| it.chars().count());
    let ends = || spaces().map(|at| (&text[..at], &text[at..])).filter(|(_, end)| fits(end, left));
    let end = ends().find(|(before, _)| before.ends_with([':', ';'])).or_else(|| ends().next());
    match start.zip(end) {
        Some((start, (_, end))) if !fits(&text, QUOTE_MAX) => format!("{start} …{end}"),
        _ => words::shorten(text, QUOTE_MAX),
    }
}

/// The message of a crash, or else its signal or exit status.
fn error_of_crash(signature: &Signature) -> Option<String> {
    let mut texts = [&signature.message, &signature.ended].into_iter().flatten();
    let error = texts.find(|text| !text.is_empty() && *text != ANY)?;
    let cause = signature.cause.as_ref().map(|cause| format!("; {cause}")).unwrap_or_default();
    let quote = shorten_quote(&format!("{error}{cause}"));
    // The last line before a signal need not be its reason.
    Some(match &signature.ended {
        Some(signal) if signal != error && signal.parse::<nix::sys::signal::Signal>().is_ok() => {
            format!("{signal} after “{quote}”")
        }
        _ => quote,
    })
}

/// The function in which a failure happened, or its source file if only that is known.
fn place(failure: &Failure) -> Option<String> {
    let logged = failure.signature.location.as_deref().filter(|it| *it != ANY);
    let logged = logged.and_then(|location| location.split(" in ").next());
    let own = failure.signature.own_function().filter(|it| *it != ANY);
    let function = own.or(logged).or_else(|| failure.stack()?.function.as_deref())?;
    // The name of a Go function begins with the path of its package.
    let is_of_go = failure.signature.location.as_ref().is_none_or(|it| it.contains(".go"));
    let short = function.rsplit_once('/').filter(|(_, name)| is_of_go && name.contains('.'));
    Some(words::shorten(short.map_or(function, |(_, name)| name), QUOTE_MAX))
}

fn describe_anomaly(anomaly: &str) -> Option<String> {
    let plain = anomaly.trim_end_matches("-realtime").trim_end_matches("-process");
    let (_, what) = ANOMALIES.iter().find(|(name, _)| *name == plain)?;
    // Jepsen's users know the anomalies of transactions by Adya's names.
    Some(if anomaly.starts_with('G') { format!("{what} ({anomaly})") } else { (*what).to_owned() })
}

/// For example `seen with a kill and a partition`, for a failure whose trigger is not isolated.
pub fn seen_with(kinds: &[&str]) -> String {
    let mut nouns: Vec<String> = Vec::new();
    for noun in kinds.iter().map(|kind| noun(kind)) {
        nouns.extend((!nouns.contains(&noun)).then_some(noun));
    }
    if nouns.len() > KINDS_MAX + 1 {
        let others = nouns.split_off(KINDS_MAX).len();
        nouns.push(format!("{others} other kinds of fault"));
    }
    if nouns.is_empty() {
        "seen without faults".to_owned()
    } else {
        format!("seen with {}", words::join_with_and(&nouns))
    }
}

/// For example `a partition`.
pub(crate) fn noun(kind: &str) -> String {
    match FaultClass::of(kind) {
        _ if ["partition", "pause", "kill"].contains(&kind) => format!("a {kind}"),
        Some(FaultClass::Outage) | None => format!("the fault {kind}"),
        Some(class) => class.display_text().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::failure::Crash;

    #[test]
    fn a_long_quote_keeps_its_last_cause() {
        let error = "Error: cannot start the replica of this node: while opening the store: while reading its log: entry is missing";
        assert_eq!(
            shorten_quote(error),
            "Error: cannot start the … while opening the store: while reading its log: entry is missing"
        );
        assert_eq!(shorten_quote("cannot start: no vote"), "cannot start: no vote");
    }

    #[test]
    fn the_title_of_a_crash_begins_with_its_error_and_names_its_function() {
        let title = |fields: &str, function: Option<&str>| {
            let signature = Signature::example(&format!("check = 'crash', {fields}"));
            let mut crash = Failure::new(signature, Some(record::NodeId(1)), String::new());
            let function = function.map(str::to_owned);
            let stack = Some(stacks::Stack { function, lines: Vec::new() });
            let exit = "status 1".to_owned();
            crash.kind = Kind::Crash(Crash { exit, stays_down: true, last_words: None, stack });
            of(&crash, "")
        };
        let of_cpp =
            "message = \"terminate called after throwing an instance of 'E' what():  no vote\"";
        assert_eq!(title(of_cpp, Some("db::apply")), "no vote in db::apply: crash of n1");
        let of_go =
            "message = 'panic: no vote', location = 'a.org/db/raft.(*log).get in raft/a.go:7'";
        assert_eq!(title(of_go, None), "panic: no vote in raft.(*log).get: crash of n1");
        let of_rust = "message = 'panicked: no vote', location = 'src/log.rs'";
        assert_eq!(title(of_rust, None), "panicked: no vote in src/log.rs: crash of n1");
        let of_child = "ended = 'SIGBUS', name = 'worker'";
        assert_eq!(title(of_child, Some("flush")), "SIGBUS in flush: crash of worker on n1");
        let after_a_line = "ended = 'SIGABRT', message = 'closing'";
        assert_eq!(title(after_a_line, None), "SIGABRT after “closing”: crash of n1");
        assert_eq!(title("ended = 'SIGSEGV'", None), "SIGSEGV: crash of n1");
    }

    #[test]
    fn every_anomaly_of_every_checker_has_a_title() {
        use workloads::checker::{CHECKERS, anomaly_kinds};
        let kinds = CHECKERS.iter().filter_map(anomaly_kinds).flatten();
        let missing = BTreeSet::from_iter(kinds.filter(|kind| describe_anomaly(kind).is_none()));
        assert!(missing.is_empty(), "{missing:?}");
    }
}
