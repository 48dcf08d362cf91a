//! A report of etcd as a history of registers, one for each key.

use std::collections::BTreeSet;
use std::ops::Bound;

use rustc_hash::{FxHashMap, FxHashSet};
use smol_str::SmolStr;

use super::effects::{Effect, Effects};
use super::report::{Answer, Condition, Range};
use super::{Part, Translation};
use crate::source::ReadError;
use crate::{EventKind, Value};

/// Maximum number of implied reads of keys that ranges did not return. Their number is that of ranges times keys.
const ABSENCES_MAX: usize = 500_000;

/// The facts about the keys that all requests together reveal.
#[derive(Default)]
struct Keys<'r> {
    /// The keys that were put, or may have been.
    put: BTreeSet<&'r str>,
    /// The value that a key got at a revision. None if the requests tell different ones.
    values: FxHashMap<(&'r str, i64), Option<Value>>,
    absences: usize,
}

/// Translates all requests.
pub(super) fn translate(
    all: &[Effects<'_>],
    translation: &mut Translation,
) -> Result<(), ReadError> {
    expect_all_writers(all, translation)?;
    let mut keys = Keys::new(all);
    for effects in all {
        let mut parts = Vec::new();
        let kind = if effects.is_sure { EventKind::Ok } else { EventKind::Info };
        let mut conditions: Vec<(&SmolStr, Value)> = effects
            .held
            .iter()
            .filter_map(|held| Some((&held.key, keys.expected(held)?)))
            .collect();
        let unjudged = effects.other_conditions + effects.held.len() - conditions.len();
        translation.leave_out(
            "transaction conditions that failed, or that compare with an unknown value",
            unjudged,
        );
        for effect in &effects.parts {
            let (key, new) = match *effect {
                Effect::Read(range, answer) => {
                    parts.extend(keys.reads(range, answer, translation));
                    continue;
                }
                Effect::Delete(key, Some(false)) => {
                    parts.push(read(key, Value::Null));
                    continue;
                }
                Effect::Put(put) => (&put.key, put.value.value()),
                Effect::Delete(key, _) => (key, Value::Null),
            };
            let (f, value) = match conditions.iter().position(|(compared, _)| *compared == key) {
                Some(position) => ("cas", Value::from([conditions.swap_remove(position).1, new])),
                None if new.is_null() => ("delete", new),
                None => ("write", new),
            };
            let key = Some(Value::Text(key.clone()));
            parts.push(Part { kind, f, key, argument: value.clone(), result: value });
        }
        if effects.is_sure {
            parts.extend(conditions.into_iter().map(|(key, value)| read(key, value)));
        }
        translation.add(effects, parts);
    }
    Ok(())
}

fn read(key: &str, result: Value) -> Part {
    Part { kind: EventKind::Ok, f: "read", key: Some(key.into()), argument: Value::Null, result }
}

/// Refuses the requests of only some clients: their reads would look like anomalies.
fn expect_all_writers(all: &[Effects<'_>], translation: &mut Translation) -> Result<(), ReadError> {
    let writes =
        all.iter().filter(|effects| effects.parts.iter().any(Effect::may_make_revision)).count();
    let latest = all.iter().map(|effects| effects.call.output.revision).max().unwrap_or(0);
    // An empty store has revision 1.
    if latest <= writes as i64 + 1 {
        return Ok(());
    }
    let gap = format!(
        "the store reached revision {latest}, but the recorded requests can raise it to at most \
         {}",
        writes + 1
    );
    let puts = all.iter().flat_map(|effects| &effects.parts).filter_map(|effect| match effect {
        Effect::Put(put) => Some((&put.key, put.value.value())),
        Effect::Read(..) | Effect::Delete(..) => None,
    });
    let puts: FxHashSet<_> = puts.collect();
    for effects in all {
        for effect in &effects.parts {
            if let Effect::Read(Range { keys_only: false, .. }, Some(answer)) = effect
                && answer
                    .entries()
                    .iter()
                    .any(|entry| !puts.contains(&(&entry.key, entry.value.value())))
            {
                return Err(ReadError::Malformed {
                    line: effects.line,
                    column: 1,
                    expected: "the operations of all clients".to_owned(),
                    got: format!(
                        "a read of a value that none of these put; {gap}\nhint: give the folder of \
                        the report, which has the folders client-1, client-2 and so on"
                    ),
                });
            }
        }
    }
    translation.notes.push(format!("{gap}: the operations of other clients may be missing"));
    Ok(())
}

impl<'r> Keys<'r> {
    fn new(all: &[Effects<'r>]) -> Self {
        let mut keys = Keys::default();
        for effects in all {
            for effect in &effects.parts {
                match *effect {
                    Effect::Put(put) => {
                        keys.put.insert(&put.key);
                        if effects.is_sure {
                            keys.learn(&put.key, effects.call.output.revision, put.value.value());
                        }
                    }
                    Effect::Read(Range { keys_only: false, .. }, Some(answer)) => {
                        for entry in answer.entries() {
                            keys.learn(&entry.key, entry.mod_revision, entry.value.value());
                        }
                    }
                    Effect::Read(..) | Effect::Delete(..) => {}
                }
            }
        }
        keys
    }

    fn learn(&mut self, key: &'r str, revision: i64, value: Value) {
        let known = self.values.entry((key, revision)).or_insert_with(|| Some(value.clone()));
        known.take_if(|known| *known != value);
    }

    /// The value of a key for which a condition holds.
    fn expected(&self, condition: &'r Condition) -> Option<Value> {
        match (condition.expected_version, condition.expected_revision) {
            (0, 0) => Some(Value::Null),
            (0, revision) => {
                self.values.get(&(condition.key.as_str(), revision)).cloned().flatten()
            }
            _ => None,
        }
    }

    /// A read for each key of which a range tells the value, or that it has none.
    fn reads(
        &mut self,
        range: &Range,
        answer: Option<&Answer>,
        translation: &mut Translation,
    ) -> Vec<Part> {
        let Some(answer) = answer else {
            return vec![Part { kind: EventKind::Fail, ..read(&range.start, Value::Null) }];
        };
        if range.revision != 0 || range.keys_only {
            translation.leave_out("reads of an earlier revision, or without values", 1);
            return Vec::new();
        }
        let entries = answer.entries();
        let mut reads: Vec<Part> =
            entries.iter().map(|entry| read(&entry.key, entry.value.value())).collect();
        if range.end.is_empty() {
            reads.extend(entries.is_empty().then(|| read(&range.start, Value::Null)));
            return reads;
        }
        let end = match entries.last() {
            last if answer.is_cut() => last.map_or(&range.start, |last| &last.key),
            _ => &range.end,
        };
        if self.absences > ABSENCES_MAX {
            translation.leave_out("the absence of keys from the results of range reads", 1);
            return reads;
        }
        // A zero byte as the end stands for all further keys.
        let covered =
            self.put.range::<str, _>((Bound::Included(range.start.as_str()), Bound::Unbounded));
        let covered = covered.take_while(|key| end == "\0" || **key < end.as_str());
        let returned: FxHashSet<&str> = entries.iter().map(|entry| entry.key.as_str()).collect();
        reads.extend(
            covered.filter(|key| !returned.contains(*key)).map(|key| read(key, Value::Null)),
        );
        self.absences += reads.len() - entries.len();
        reads
    }
}
