//! Locks: mutual exclusion, and growing fencing tokens.
//!
//! ```text
//! acquire ──────ok                 release ──────ok
//!               └── surely held ───┘
//! ```
//!
//! A client certainly holds a lock from the completion of its `acquire` to the invocation of its
//! `release`, or until its lease ends by the times of the history, counted from the invocation of
//! the `acquire`. Two clients that certainly hold the lock at the same time prove a violation.
//! Crashed operations prove nothing. A lock without a lease that is never released is held for
//! ever.
//!
//! With real clocks a lease cannot guarantee mutual exclusion, which is why fencing tokens exist:
//! each acquisition has a higher token than all before it, and the protected resource accepts no
//! token lower than one that it has accepted (Kleppmann, "How to do distributed locking", 2016).

use history::moments::{self, duration};
use history::plural::format_count;
use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use super::findings::{
    Findings, Spending, VerdictBasis, format_truncated, label, measurement, text,
};
use super::order::{Moment, by_key, has_times, moments, needs_times};
use crate::model::UnsuitableOperation;
use crate::{Budget, Check, CheckOptions, Verdict};

/// The effect of an operation on a lock.
#[derive(Clone, Copy)]
enum Action {
    /// Acquires the lock. The result has the token, and the lease in nanoseconds.
    Acquire {
        token: Option<i64>,
        lease: Option<u64>,
    },
    Release,
    /// Uses the protected resource with a token.
    Use {
        token: i64,
    },
}

/// Checks that no two processes certainly hold a lock at the same time.
///
/// Operations: `acquire`, whose result may be a token, or a map with `token` and `lease-ms`;
/// `release`; and `use` with a token, which this check ignores.
pub(super) fn check_exclusion(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    judge(operations, budget, Question::Exclusion)
}

/// Checks that tokens grow from acquisition to acquisition, and are used in order.
pub(super) fn check_fencing(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    judge(operations, budget, Question::Fencing)
}

/// Checks that a history has tested the end of a lease: a holder has acted on its lock after another process
/// had got it. `None` if no lock had a lease.
pub fn check_expiry(operations: &[Operation]) -> Option<Check> {
    let lease = |operation: &Operation| match action(operation) {
        Ok(Action::Acquire { lease, .. }) => lease,
        _ => None,
    };
    let shortest = operations.iter().filter_map(lease).min()?;
    let mut outlived = 0;
    for (_, members) in by_key(operations) {
        // Whether each process that has not released the lock has a successor.
        let mut holders: FxHashMap<u64, bool> = FxHashMap::default();
        for moment in moments(operations, &members) {
            let (Moment::Invoked(position) | Moment::Completed(position)) = moment;
            let operation = &operations[position];
            if matches!(moment, Moment::Completed(_)) {
                if lease(operation).is_some() {
                    holders.values_mut().for_each(|has_successor| *has_successor = true);
                    holders.insert(operation.process, false);
                }
                continue;
            }
            let is_late = holders.get(&operation.process) == Some(&true);
            let is_new_attempt = operation.f == "acquire" && operation.invoked == Value::Null;
            outlived += u64::from(is_late && !is_new_attempt && operation.outcome != Outcome::Info);
            if is_late || is_new_attempt || operation.f == "release" {
                holders.remove(&operation.process);
            }
        }
    }
    if outlived > 0 {
        let summary = format!("{} acted after the lease ran out", format_count(outlived, "holder"));
        return Some(Check::new("expiry", Verdict::Valid, summary));
    }
    let lease = duration(shortest);
    let reason = format!(
        "no client got a lock from a holder that had paused; leases last {lease}, and the test \
         needs two clients and up to four times as long"
    );
    let check = Check::new("expiry", Verdict::Unknown, "no lease ran out".to_owned());
    Some(Check { reason: Some(reason), ..check })
}

/// The property to check.
#[derive(Clone, Copy)]
enum Question {
    Exclusion,
    Fencing,
}

fn judge(
    operations: &[Operation],
    budget: &dyn Budget,
    question: Question,
) -> Result<Check, UnsuitableOperation> {
    let actions: Vec<Action> = operations.iter().map(action).collect::<Result<_, _>>()?;
    let mut findings = Findings::new(operations);
    let mut spending = Spending::new(budget);
    let (mut acquisitions, mut spent) = (0_u64, None);
    let mut tokens = 0;
    let mut compared = 0;
    let (is_timed, mut lacks_times) = (has_times(operations), false);
    for (key, members) in by_key(operations) {
        let mut lock =
            Lock { operations, actions: &actions, key, members: &members, findings: &mut findings };
        let judged = match question {
            Question::Exclusion => {
                lock.exclusion(is_timed, &mut spending).map(|it| lacks_times |= it)
            }
            Question::Fencing => lock.fencing(&mut spending),
        };
        if let Err(reason) = judged {
            spent = Some(reason);
            break;
        }
        let succeeded = |is_counted: fn(&Action) -> bool| {
            let is_ok = |&&position: &&usize| operations[position].outcome == Outcome::Ok;
            members.iter().filter(is_ok).filter(|&&position| is_counted(&actions[position])).count()
                as u64
        };
        let acquired = succeeded(|action| matches!(action, Action::Acquire { .. }));
        let given = succeeded(|action| matches!(action, Action::Acquire { token: Some(_), .. }));
        let used = succeeded(|action| matches!(action, Action::Use { .. }));
        acquisitions += acquired;
        tokens += given;
        compared += match question {
            Question::Exclusion => acquired.saturating_sub(1),
            Question::Fencing => given.saturating_sub(1) + used.saturating_sub(1),
        };
    }
    let measurements = vec![measurement("acquisitions", acquisitions)];
    let valid = match question {
        Question::Exclusion => {
            let summary =
                format!("{} without a conflict", format_count(acquisitions, "acquisition"));
            VerdictBasis::new(compared, summary, "no lock was acquired more than once")
        }
        Question::Fencing => {
            let summary = format!("{} without a conflict", format_count(tokens, "acquisition"));
            VerdictBasis::new(
                compared,
                summary,
                "no lock was granted with a fencing token twice, or used with one twice, so \
                 there are no tokens to compare",
            )
            .with_unchecked(acquisitions - tokens, "acquisition", "without a token")
        }
    };
    let name = match question {
        Question::Exclusion => "mutual-exclusion",
        Question::Fencing => "fencing",
    };
    let check = findings.into_check(name, spent, valid, measurements);
    let is_open = lacks_times && check.anomalies.is_empty();
    Ok(if is_open { needs_times(name, "whether a lease had ended") } else { check })
}

/// Whether an `acquire` only extends a lease that its client already has.
fn is_renewal(acquire: &Operation) -> bool {
    acquire.invoked.get("lease").is_some()
}

fn action(operation: &Operation) -> Result<Action, UnsuitableOperation> {
    let unsuitable = |expected| UnsuitableOperation {
        index: operation.invoke_index,
        expected,
        got: format!(
            "{} {} -> {}",
            operation.f,
            format_truncated(&operation.invoked),
            format_truncated(&operation.result)
        ),
    };
    match operation.f.as_str() {
        "acquire" => {
            let result = match operation.outcome {
                Outcome::Ok => &operation.result,
                Outcome::Fail | Outcome::Info => &Value::Null,
            };
            // A renewal is no new grant, and may repeat the holder's token.
            let token = result.as_i64().or_else(|| result.get("token")?.as_i64());
            let token = token.filter(|_| !is_renewal(operation));
            let is_misspelt = ["lease_ms", "leaseMs"].iter().any(|name| result.get(name).is_some());
            let lease = match result.get("lease-ms").filter(|lease| !lease.is_null()) {
                None if !is_misspelt => None,
                lease => Some(lease.and_then(Value::as_u64).ok_or_else(|| {
                    unsuitable("acquire with a whole number of milliseconds as `lease-ms`")
                })?),
            };
            Ok(Action::Acquire { token, lease: lease.map(|it| it.saturating_mul(1_000_000)) })
        }
        "release" => Ok(Action::Release),
        "use" => {
            let value = &operation.invoked;
            let token = value.as_i64().or_else(|| value.get("token")?.as_i64());
            token.map(|token| Action::Use { token }).ok_or_else(|| unsuitable("use with a token"))
        }
        _ => Err(unsuitable("acquire, release, or use with a token")),
    }
}

/// A process that certainly holds the lock.
#[derive(Clone, Copy)]
struct Holder {
    acquire: usize,
    /// The end of its lease, in nanoseconds since the run began.
    until: Option<u64>,
}

struct Lock<'a, 'f> {
    operations: &'a [Operation],
    actions: &'a [Action],
    key: Option<&'a Value>,
    members: &'f [usize],
    findings: &'f mut Findings<'a>,
}

impl Lock<'_, '_> {
    /// Returns whether two clients may have held the lock, and only times could tell if a lease had ended.
    fn exclusion(&mut self, is_timed: bool, spending: &mut Spending<'_>) -> Result<bool, String> {
        let mut lacks_times = false;
        let operations = self.operations;
        let mut holders: FxHashMap<u64, Holder> = FxHashMap::default();
        for moment in moments(operations, self.members) {
            spending.step(1, self.members.len() * 16)?;
            let (Moment::Invoked(position) | Moment::Completed(position)) = moment;
            let operation = &operations[position];
            match (self.actions[position], moment) {
                (Action::Release, Moment::Invoked(_)) if operation.outcome != Outcome::Fail => {
                    holders.remove(&operation.process);
                }
                (Action::Acquire { lease, .. }, Moment::Completed(_))
                    if operation.outcome == Outcome::Ok =>
                {
                    let now = operation.complete_time.unwrap_or(0);
                    let until = lease.map(|lease| operation.invoke_time.saturating_add(lease));
                    holders.retain(|_, holder| holder.until.is_none_or(|until| now < until));
                    if until.is_some_and(|until| until <= now) {
                        continue;
                    }
                    let other = holders
                        .iter()
                        .filter(|(process, _)| **process != operation.process)
                        .map(|(_, holder)| *holder)
                        .min_by_key(|holder| holder.acquire);
                    match other {
                        Some(holder) if !is_timed && holder.until.or(until).is_some() => {
                            lacks_times = true
                        }
                        Some(holder) => self.two_holders(holder, position),
                        None => {}
                    }
                    holders.insert(operation.process, Holder { acquire: position, until });
                }
                (Action::Acquire { .. } | Action::Release | Action::Use { .. }, _) => {}
            }
        }
        Ok(lacks_times)
    }

    fn two_holders(&mut self, holder: Holder, position: usize) {
        let operations = self.operations;
        let actions = self.actions;
        let members = self.members;
        // The release that came too late, if there is one.
        let first = &operations[holder.acquire];
        let release = members.iter().copied().find(|&it| {
            matches!(actions[it], Action::Release)
                && operations[it].process == first.process
                && operations[it].invoke_index > first.invoke_index
                && operations[it].outcome != Outcome::Fail
        });
        let second = &operations[position];
        // A former holder's release that succeeded meanwhile may have freed the lock.
        let is_ok =
            |it: &usize, f: &str| operations[*it].f == f && operations[*it].outcome == Outcome::Ok;
        let foreign = members.iter().copied().rfind(|it| {
            let other = &operations[*it];
            is_ok(it, "release")
                && other.process != first.process
                && Some(other.invoke_index) > first.complete_index
                && Some(other.invoke_index) < second.complete_index
        });
        let former = foreign.and_then(|release| {
            let is_own = |it: &usize| operations[*it].process == operations[release].process;
            let grant = members
                .iter()
                .copied()
                .rfind(|it| *it < release && is_own(it) && is_ok(it, "acquire"));
            grant.filter(|grant| *grant < holder.acquire).map(|grant| [grant, release])
        });
        let mut involved = vec![holder.acquire, position];
        // The end of a lease says more than a release long after it.
        let release = release.filter(|_| holder.until.is_none() && former.is_none());
        involved.extend(release.into_iter().chain(former.into_iter().flatten()));
        let is_grant = |it: &usize| {
            let other = &operations[*it];
            other.process == first.process && is_ok(it, "acquire") && !is_renewal(other)
        };
        let earlier = members.iter().copied().filter(|it| *it < holder.acquire);
        let grant = is_renewal(first).then(|| earlier.rev().find(is_grant)).flatten();
        let granted = grant.map(|_| format!(" that {} had got", label(involved.len())));
        involved.extend(grant);
        self.findings.add_told("two-holders", self.key, &involved, &[1], text, || {
            let held = first.complete_index.unwrap_or(first.invoke_index);
            let end = match (release, holder.until) {
                (_, Some(until)) => {
                    format!("and its lease lasted until {}", moments::text(until, 3))
                }
                (Some(_), None) => "and did not ask to release it before C".to_owned(),
                (None, None) => "and had not asked to release it".to_owned(),
            };
            let [a, b] = [first, second].map(|it| it.complete_time.unwrap_or(0));
            let later =
                if b > a { format!(" {} after A,", duration(b - a)) } else { String::new() };
            let by_a = match is_renewal(first) {
                true => format!("renewed the lock{}", granted.unwrap_or_default()),
                false => "got the lock".to_owned(),
            };
            let by_b =
                if is_renewal(second) { "renewed its own lease of it" } else { "got it too" };
            let mut steps = vec![
                format!("A {by_a} (event {held}) {end}."),
                format!("B {by_b},{later} while A surely held it."),
            ];
            steps.extend(former.map(|_| {
                "A possible cause: between them, the release D of the former holder C succeeded."
                    .to_owned()
            }));
            steps
        });
    }

    fn fencing(&mut self, spending: &mut Spending<'_>) -> Result<(), String> {
        let operations = self.operations;
        let mut owners: FxHashMap<i64, usize> = FxHashMap::default();
        // The highest token that was certainly assigned, and the highest that was accepted, with
        // their operations.
        let mut given: Option<(i64, usize)> = None;
        let mut accepted: Option<(i64, usize)> = None;
        // The same, at the time at which an operation began.
        let mut begun: FxHashMap<usize, Option<(i64, usize)>> = FxHashMap::default();
        for moment in moments(operations, self.members) {
            spending.step(1, owners.capacity() * 24 + self.members.len() * 16)?;
            let (Moment::Invoked(position) | Moment::Completed(position)) = moment;
            if operations[position].outcome != Outcome::Ok {
                continue;
            }
            let (token, greatest, kind) = match self.actions[position] {
                Action::Acquire { token: Some(token), .. } => {
                    (token, &mut given, "token-not-growing")
                }
                Action::Use { token } => (token, &mut accepted, "stale-token-accepted"),
                Action::Acquire { token: None, .. } | Action::Release => continue,
            };
            match moment {
                Moment::Invoked(_) => {
                    begun.insert(position, *greatest);
                }
                Moment::Completed(_) => {
                    let before = begun.remove(&position).flatten();
                    if let Some((other, earlier)) = before.filter(|&(other, _)| token < other) {
                        self.findings.add(kind, self.key, &[earlier, position], || match kind {
                            "token-not-growing" => vec![format!(
                                "A was given token {other} and ended before B began; B was given \
                                the smaller token {token}."
                            )],
                            _ => vec![format!(
                                "A was accepted with token {other} and ended before B began; B was \
                                accepted with the older token {token}."
                            )],
                        });
                    }
                    if greatest.is_none_or(|(other, _)| token > other) {
                        *greatest = Some((token, position));
                    }
                    if matches!(self.actions[position], Action::Acquire { .. }) {
                        let owner = *owners.entry(token).or_insert(position);
                        if owner != position {
                            self.findings.add("token-reused", self.key, &[owner, position], || {
                                vec![format!("A and B were both given token {token}.")]
                            });
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
