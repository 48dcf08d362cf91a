//! [`Signature`]: the part of a failure that is the same in every run that hits the same defect.

mod released;
mod text;

use std::fmt;

use platform::output;
use serde::{Deserialize, Serialize};

pub use self::text::{identity_of, without_numbers};
use super::{
    COMMANDS, COUNTER_TOO_LOW, CRASH, IMPOSSIBLE_RESULT, LOSSES, LOST_WRITE, NOT_LINEARIZABLE,
    POSSIBLE_LOSS, RECOVERY, REPLICA_BEHIND, REPLICAS, SPIN, STALE_READ, START, STATUS, WENT_BACK,
};

/// The wildcard that matches any text in a field of a [`Signature`]. Users can write it in the file
/// of accepted findings.
pub const ANY: &str = "{any}";
/// The beginning of the message of a Rust panic.
pub const PANICKED: &str = "panicked: ";
/// Parts of the messages with which a thread of a Rust program panics because another thread has.
const ECHOES: [&str; 8] = [
    "PoisonError",
    "SendError",
    "RecvError",
    "JoinError",
    "Any { .. }",
    "thread panicked",
    "panic in a ",
    "isconnected",
];
/// Anomalies that every failure of their check has, and that therefore do not tell defects apart.
const UNSPECIFIC_ANOMALIES: [&str; 8] = [
    NOT_LINEARIZABLE,
    IMPOSSIBLE_RESULT,
    "causal-reverse",
    "duplicate-id",
    "not-sequential",
    "trailing-nil",
    "two-holders",
    "unbounded-staleness",
];
/// The anomalies that earlier releases reported together as [`NOT_LINEARIZABLE`].
const KINDS_OF_NOT_LINEARIZABLE: [&str; 5] =
    [LOST_WRITE, POSSIBLE_LOSS, REPLICA_BEHIND, WENT_BACK, IMPOSSIBLE_RESULT];
/// Adya's anomalies that are cycles of dependencies between transactions.
const CYCLES: [&str; 5] = ["G0", "G1c", "G-single", "G-nonadjacent", "G2-item"];
/// The suffixes of the forms of a cycle, from the most severe to the mildest. The milder forms are
/// cycles only with edges of process order or of real-time order.
const CYCLE_SUFFIXES: [&str; 3] = ["", "-process", "-realtime"];

/// Identifies a failure across runs. A signature leaves out what varies between runs (node, time,
/// numbers) and Breakwater's own wording, which may change between releases.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Signature {
    /// The name of the check that failed, such as `linearizable` or `crash`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub check: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The kind of anomaly that the checker found, such as `stale-read` or `G1a`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// The name of the assertion, test command or child process that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// For a failed recovery: the request that a node did not serve, such as `write`. For a hang at SIGTERM: `stop`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
    /// How the failed process exited, such as `SIGSEGV` or `status 3`. A panic that has caused the exit
    /// has none, so that it is the same failure whether or not it ends its process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// The error or panic message of the system under test, normalised by [`identity_of`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// For a Go panic: the further lines of its message, such as joined errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// For a crash: the function and the source file of its root cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// For a crash: the program's own function, from its log or from a traced stack; empty if neither names one. A
    /// pattern without this field is of an earlier release or of a user, and matches every `cause`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
}

impl Signature {
    pub fn of_check(check: &str) -> Signature {
        Signature { check: check.to_owned(), ..Signature::default() }
    }

    /// A wildcard signature that matches every failure of the check named `check`.
    pub fn any_of_check(check: &str) -> Signature {
        let any = || Some(ANY.to_owned());
        Signature {
            anomaly: any(),
            name: any(),
            asked: any(),
            ended: any(),
            message: any(),
            location: any(),
            ..Signature::of_check(check)
        }
    }

    /// Whether `self`, taken as a pattern, matches the failure `seen`. This is the only definition
    /// of "the same failure": all fields must be equal, except that `self` may omit its check, its
    /// workload and its function, and may contain the wildcard [`ANY`]. Either may come from an export.
    /// Functions are compared only if both are known.
    pub fn matches_failure(&self, seen: &Signature) -> bool {
        if self.has_other_location(seen) {
            return false;
        }
        // A stored failure of an earlier release may have the folder of its run.
        let message = seen.message.as_deref().map(text::without_run_folder);
        let seen = &Signature { message, ..seen.clone() };
        let mut own =
            if self.function.is_none() { released::upgraded(self, seen) } else { self.clone() };
        // A read and a write that fail with the same answer count as equal. Which of the two a
        // recovering node gets depends on what it happened to serve before the first fault.
        if [&own, seen].iter().all(|it| matches!(it.asked.as_deref(), Some("read" | "write"))) {
            own.asked.clone_from(&seen.asked);
        }
        // The same crash may have a function in one run and none in another, because only some runs are traced.
        if own.own_function().and(seen.own_function()).is_none() {
            own.function.clone_from(&seen.function);
        }
        (own.check.is_empty() || matches(&own.check, &seen.check))
            && (own.workload.is_none() || fits(&own.workload, &seen.workload))
            && own.details().into_iter().zip(seen.details()).all(|(own, seen)| fits(own, seen))
    }

    /// The location of a crash, unless it has a wildcard or comes from an export. Failures with different exact
    /// locations neither match nor resemble each other.
    pub fn exact_location(&self) -> Option<&str> {
        let is_exact = |it: &&str| !it.contains(ANY) && !it.contains(systems::HIDDEN);
        let is_crash = self.check == CRASH && self.function.is_some() && !self.is_wrong_data();
        self.location.as_deref().filter(|_| is_crash).filter(is_exact)
    }

    fn has_other_location(&self, seen: &Signature) -> bool {
        self.function.is_some() && !fits(&self.location, &seen.location)
    }

    /// Whether this is the signature `logged`, perhaps with the function that a traced stack has added.
    pub(crate) fn is_traced_form_of(&self, logged: &Signature) -> bool {
        self == logged
            || logged.location.is_none()
                && logged.own_function().is_none()
                && *logged == Signature { function: logged.function.clone(), ..self.clone() }
    }

    /// The program's own function in a crash, if it is known.
    pub fn own_function(&self) -> Option<&str> {
        self.function.as_deref().filter(|it| !it.is_empty())
    }

    pub fn has_anomaly(&self, anomalies: &[&str]) -> bool {
        self.anomaly.as_deref().is_some_and(|it| anomalies.contains(&it))
    }

    /// Whether this failure is the loss of an acknowledged write.
    pub fn is_loss(&self) -> bool {
        self.has_anomaly(&LOSSES) || self.has_anomaly(&[COUNTER_TOO_LOW])
    }

    /// Whether this failure is a loss, or an acknowledged message that no consumer received.
    pub fn is_missing_write(&self) -> bool {
        self.is_loss() || self.has_anomaly(&["unseen"])
    }

    /// Whether this failure is a failed recovery that is explained by nodes having exited.
    pub fn follows_exit(&self) -> bool {
        self.check == RECOVERY && self.ended.as_deref().is_some_and(|ended| ended != ANY)
    }

    /// Whether this failure is a failed recovery although no node exited.
    pub fn is_hang(&self) -> bool {
        self.check == RECOVERY && !self.follows_exit()
    }

    /// Whether this failure says only that serving has stopped: a failed recovery, or an endless loop.
    pub(crate) fn is_standstill(&self) -> bool {
        [RECOVERY, SPIN].contains(&self.check.as_str())
    }

    /// Whether this failure is a Rust panic about another thread that has died.
    pub(crate) fn is_echo_of_panic(&self) -> bool {
        let message = self.message.as_ref().and_then(|it| it.strip_prefix(PANICKED));
        message.is_some_and(|message| ECHOES.iter().any(|part| message.contains(part)))
    }

    /// Whether this failure is a crash of which nothing but the signal is known. Any defect can cause it.
    pub fn is_silent_crash(&self) -> bool {
        let has_only_signal = match &self.message {
            Some(message) => message.starts_with("Segmentation fault"),
            None => self.ended.as_ref().is_none_or(|ended| ended.starts_with("SIG")),
        };
        self.check == CRASH
            && !self.is_hang_at_stop()
            && self.name.is_none()
            && self.location.is_none()
            && has_only_signal
    }

    /// Whether a node did not end after SIGTERM.
    pub(crate) fn is_hang_at_stop(&self) -> bool {
        self.check == CRASH && self.asked.as_deref() == Some(super::STOP)
    }

    /// Whether this failure is a stack overflow in an unknown function. Every endless recursion looks like that.
    pub fn is_anonymous_overflow(&self) -> bool {
        self.function.as_deref() == Some("")
            && self.location.is_none()
            && self.message.as_ref().is_some_and(|it| it.contains("stack overflow"))
    }

    /// Whether this failure is a crash or a hang.
    pub fn is_outage(&self) -> bool {
        self.check == CRASH || self.is_hang()
    }

    /// Whether this failure is a failed recovery in which a running node gave no answer at all.
    fn is_silent_hang(&self) -> bool {
        self.check == RECOVERY
            && self.ended.is_none()
            && matches!(self.asked.as_deref(), Some(STATUS | "read" | "write"))
            && self.message.as_deref().is_none_or(str::is_empty)
    }

    /// Whether a campaign's report lists `self` and `seen` in one row. This is looser than
    /// [`Signature::matches_failure`], and is never used to accept a failure: the workload is ignored, the
    /// messages of a test command may differ in one word, such as a random name, and those of a crash
    /// may differ in the value that they print. Those of a failed recovery need only the same last cause.
    pub fn resembles(&self, seen: &Signature) -> bool {
        if self.check == CRASH && self.has_other_location(seen) {
            return false;
        }
        let [own, other] = [self, seen]
            .map(|it| Vec::from_iter(it.message.iter().flat_map(|text| text.split(' '))));
        let is_alike = self.check == COMMANDS
            && own.len() > 2
            && own.len() == other.len()
            && own.iter().zip(&other).filter(|(own, other)| own != other).count() == 1;
        let is_alike =
            is_alike || self.without_values().is_some_and(|it| Some(it) == seen.without_values());
        let is_alike = is_alike
            || self
                .last_cause_of_refusal()
                .is_some_and(|it| Some(it) == seen.last_cause_of_refusal());
        let message = if is_alike { &seen.message } else { &self.message };
        // Each workload has its own name for a lost write.
        self.is_loss() && seen.is_loss()
            // A node may still answer a status request just before it hangs.
            || self.is_silent_hang() && seen.is_silent_hang()
            || Signature { message: message.clone(), ..self.in_any_workload() }.matches_failure(seen)
    }

    /// The end of the error with which a node that has not recovered refuses requests. The wrappers before it
    /// depend on the request.
    fn last_cause_of_refusal(&self) -> Option<&str> {
        self.message
            .as_deref()
            .filter(|_| self.is_hang())?
            .rsplit(": ")
            .next()
            .filter(|it| it.contains(' '))
    }

    /// The parts of a crash's message beside the values that it prints: texts in quotes, and all from
    /// the first brace on. `None` without a location, because the message alone identifies such a crash.
    fn without_values(&self) -> Option<Vec<&str>> {
        let message =
            self.message.as_ref().filter(|_| self.check == CRASH && self.location.is_some())?;
        let words = message.split('{').next()?;
        let parts = Vec::from_iter(words.split(['\'', '"']));
        // A quote without a partner is an apostrophe.
        Some(if parts.len() % 2 == 1 {
            parts.into_iter().step_by(2).collect()
        } else {
            vec![words]
        })
    }

    fn details(&self) -> [&Option<String>; 8] {
        let Signature { anomaly, name, asked, ended, message, cause, location, function, .. } =
            self;
        [anomaly, name, asked, ended, message, cause, location, function]
    }

    /// A pattern that matches this failure in any workload. For a stale read the pattern also
    /// matches any check, because that anomaly means the same in all of them.
    pub fn in_any_workload(&self) -> Signature {
        let check = if self.is_old_read() { String::new() } else { self.check.clone() };
        Signature { check, workload: None, ..self.clone() }
    }

    /// This signature, followed by those of the milder anomalies that the same defect can cause
    /// with other timing. For example, `G1c` also gives `G1c-process` and `G1c-realtime`.
    pub fn and_milder(&self) -> Vec<Signature> {
        let with = |anomaly: String| Signature { anomaly: Some(anomaly), ..self.clone() };
        let anomaly = self.anomaly.as_deref().unwrap_or_default();
        if self.is_old_read() {
            return vec![self.in_any_workload()];
        }
        if self.has_anomaly(&[NOT_LINEARIZABLE, IMPOSSIBLE_RESULT]) {
            return vec![self.clone(), with(STALE_READ.to_owned())];
        }
        let forms = CYCLES.map(|cycle| CYCLE_SUFFIXES.map(|suffix| format!("{cycle}{suffix}")));
        let milder = forms
            .into_iter()
            .flat_map(|forms| forms.into_iter().skip_while(|form| form != anomaly).skip(1));
        std::iter::once(self.clone()).chain(milder.map(with)).collect()
    }

    /// This signature with its anomaly replaced by `stale-read`, the mildest violation of
    /// linearizability. `None` for any other kind of failure.
    pub fn as_stale_read(&self) -> Option<Signature> {
        let is_violation = self.has_anomaly(&[STALE_READ, NOT_LINEARIZABLE])
            || self.has_anomaly(&KINDS_OF_NOT_LINEARIZABLE);
        is_violation.then(|| Signature { anomaly: Some(STALE_READ.to_owned()), ..self.clone() })
    }

    /// Whether the cluster did not start within the time limit, although no node exited.
    pub fn is_slow_start(&self) -> bool {
        self.check == START && self.ended.is_none()
    }

    pub fn is_stale_read(&self) -> bool {
        self.anomaly.as_deref() == Some(STALE_READ)
    }

    pub fn may_be_loss(&self) -> bool {
        self.has_anomaly(&[POSSIBLE_LOSS])
    }

    /// Whether a read returned an old value: a stale read, or a read that went back after a restart.
    pub fn is_old_read(&self) -> bool {
        self.has_anomaly(&[STALE_READ, WENT_BACK])
    }

    /// Whether this failure is about wrong data: an anomaly in a history, or replicas that differ.
    pub fn is_wrong_data(&self) -> bool {
        self.workload.is_some() || self.anomaly.is_some() || self.check == REPLICAS
    }

    /// Whether a run with this failure can be varied to find the failure's trigger. A run with a
    /// spinning node does not end by itself, and a run that does not start has no faults to vary.
    pub fn allows_experiments(&self) -> bool {
        ![SPIN, START].contains(&self.check.as_str())
    }

    /// Whether this signature says only which check failed, with no detail that tells defects
    /// apart.
    pub fn is_whole_check(&self) -> bool {
        let says_nothing = |detail: &str| {
            detail.replace(ANY, "").trim().is_empty() || UNSPECIFIC_ANOMALIES.contains(&detail)
        };
        self.details().into_iter().flatten().all(|detail| says_nothing(detail))
    }

    /// Whether this failure could mask other defects, as a cluster that never recovers masks lost
    /// writes. A run with such a failure does not count as valid even if the failure is accepted.
    pub fn may_mask_others(&self) -> bool {
        [RECOVERY, SPIN, START].contains(&self.check.as_str())
            || self.is_wrong_data() && self.is_whole_check()
    }
}

/// Formats the signature as one line, such as `set-full: lost-element, in the workload set`.
impl fmt::Display for Signature {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [&self.check].into_iter().chain(self.details().into_iter().take(6).flatten());
        let parts = parts.map(String::as_str).filter(|part| !part.is_empty() && *part != ANY);
        let mut text = Vec::from_iter(parts).join(": ");
        text.extend(
            self.location
                .iter()
                .filter(|location| *location != ANY)
                .map(|location| format!(", at {location}")),
        );
        let is_named = |function: &&str| {
            *function == ANY
                || self
                    .location
                    .as_ref()
                    .is_some_and(|it| it.split(" in ").next() == Some(function))
        };
        text.extend(
            self.own_function().filter(|it| !is_named(it)).map(|it| format!(", from {it}")),
        );
        text.extend(self.workload.iter().map(|workload| format!(", in the workload {workload}")));
        formatter.write_str(&output::one_line(&text))
    }
}

/// Whether `text` equals `pattern`, in which each [`ANY`] stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once(ANY) else { return pattern == text };
    let (middle, end) = rest.rsplit_once(ANY).unwrap_or(("", rest));
    let inner = text.strip_circumfix(start, end);
    inner
        .and_then(|inner| {
            middle.split(ANY).try_fold(inner, |left, part| Some(left.split_once(part)?.1))
        })
        .is_some()
}

/// Whether a field of a pattern matches that of a failure.
fn fits(own: &Option<String>, seen: &Option<String>) -> bool {
    let (own, seen) = (own.as_deref().unwrap_or_default(), seen.as_deref().unwrap_or_default());
    matches(own, seen) || is_export_of(own, seen) || is_export_of(seen, own)
}

/// Whether `exported` is `text` after an export has replaced its folders, as in `no file .../db.conf`. The rest
/// of each path must be equal.
fn is_export_of(exported: &str, text: &str) -> bool {
    if !exported.contains(systems::HIDDEN) {
        return false;
    }
    let hidden = format!("{}/", systems::HIDDEN);
    exported.contains(&hidden)
        && !exported.contains(ANY)
        && matches(&exported.replace(&hidden, &format!("{ANY}/")), text)
}

impl Signature {
    /// For tests: parses a signature from TOML fields, such as `check = 'crash', message = 'x'`.
    pub fn example(fields: &str) -> Signature {
        let table: toml::Value = format!("{{ {fields} }}").parse().expect("the fields are TOML");
        table.try_into().expect("the fields are those of a signature")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_matches_its_exported_form() {
        let crash =
            |path| Signature::example(&format!("check = 'crash', message = 'no {path} here'"));
        for (one, other, is_same) in [
            (".../conf/a", "/ci/db/conf/a", true),
            (".../a", ".../conf/a", true),
            (".../conf/a", "/ci/db/conf/b", false),
            ("./a", "/srv/snapshots/a", false),
            ("...", "log", false),
            ("/ci/a", "/opt/a", false),
        ] {
            assert_eq!(crash(one).matches_failure(&crash(other)), is_same, "{one} {other}");
            assert_eq!(crash(other).matches_failure(&crash(one)), is_same, "{other} {one}");
        }
    }

    #[test]
    fn a_read_and_a_write_with_the_same_answer_are_one_failure() {
        let failed = |asked: &str, message: &str| {
            Signature::example(&format!(
                "check = 'recovery', asked = '{asked}', message = '{message}'"
            ))
        };
        let write = failed("write", "not connected");
        assert!(write.matches_failure(&failed("read", "not connected")));
        assert!(!write.matches_failure(&failed("read", "damaged")));
        assert!(!write.matches_failure(&failed("status", "not connected")));

        let hang = failed("status", "");
        assert!(
            hang.resembles(&failed("write", "")) && !hang.matches_failure(&failed("write", ""))
        );
        assert!(!hang.resembles(&write));
    }

    #[test]
    fn a_signature_names_only_what_it_spells_out() {
        let seen =
            Signature::example("check = 'crash', message = 'no key a in log', location = 'a.rs'");
        let names = |fields| Signature::example(fields).matches_failure(&seen);
        assert!(seen.matches_failure(&seen));
        assert!(names("message = 'no key {any} in {any}', location = '{any}'"));
        assert!(!names("check = 'crash'"));
        assert!(!names("message = 'no key a in log'"));
        assert!(!names("message = 'no key {any} a in log', location = 'a.rs'"));
        assert!(!names("message = '{any}', location = 'a.rs', ended = 'SIGABRT'"));
    }

    #[test]
    fn crashes_that_print_another_value_share_a_finding_but_not_an_entry() {
        let crash = |message: &str, file: &str| {
            Signature::example(&format!(
                "check = 'crash', message = '{message}', location = '{file}'"
            ))
        };
        let vote = crash("unexpected Envelope { message: Vote }", "a.rs");
        let read = "unexpected Envelope { message: Read { seq: # } }";
        assert!(
            vote.resembles(&crash(read, "a.rs")) && !vote.matches_failure(&crash(read, "a.rs"))
        );
        assert!(!vote.resembles(&crash(read, "b.rs")));
        let says = |message: &str| Signature { message: Some(message.to_owned()), ..vote.clone() };
        assert!(says("KeyError: 'alice'").resembles(&says("KeyError: 'bob'")));
        assert!(!says("key 'a' is lost").resembles(&says("key 'a' is damaged")));
        assert!(!says("can't open").resembles(&says("can't read")));
        assert!(!vote.resembles(&crash("late Envelope { message: Vote }", "a.rs")));
    }

    #[test]
    fn an_anomaly_brings_only_milder_forms() {
        let forms = |anomaly: &str| {
            let all = Signature::example(&format!("anomaly = '{anomaly}'")).and_milder();
            Vec::from_iter(all.into_iter().filter_map(|form| form.anomaly)).join(" ")
        };
        assert_eq!(forms("G2-item"), "G2-item G2-item-process G2-item-realtime");
        assert_eq!(forms("G-single-realtime"), "G-single-realtime");
        assert_eq!(forms("G1a"), "G1a");
    }
}
