//! A report of etcd as a history of the model `watch`: watches, writes and scans, with revisions.

use super::effects::{Effect, Effects};
use super::report::{Answer, Change, ChangeKind, Range, Watch, WatchResponse};
use super::{Part, Translation};
use crate::{EventKind, Value};

/// Translates all requests and watches.
pub(super) fn translate(
    all: &[Effects<'_>],
    watches: &[(u64, Watch)],
    translation: &mut Translation,
) {
    for effects in all {
        translation.leave_out("conditions", effects.held.len() + effects.other_conditions);
        let kind = if effects.is_sure { EventKind::Ok } else { EventKind::Info };
        let revision = effects.call.output.revision;
        // The changes of a transaction share the revision of the first.
        let mut is_first = true;
        let changes = effects.parts.iter().any(Effect::may_make_revision);
        let mut parts = Vec::new();
        for effect in &effects.parts {
            let (f, argument) = match *effect {
                Effect::Put(put) => {
                    ("put", Value::from([Value::Text(put.key.clone()), put.value.value()]))
                }
                Effect::Delete(key, None | Some(true)) => ("delete", Value::Text(key.clone())),
                Effect::Delete(_, Some(false)) => {
                    translation.leave_out("deletions of keys that did not exist", 1);
                    continue;
                }
                Effect::Read(range, answer) => {
                    let scan = answer
                        .filter(|_| !changes)
                        .and_then(|answer| scan(range, answer, revision));
                    let what = "reads that are not a complete scan of a key or a prefix";
                    translation.leave_out(what, usize::from(scan.is_none()));
                    parts.extend(scan);
                    continue;
                }
            };
            let result = map([
                ("revision", effects.is_sure.then(|| revision.into())),
                ("shared", (effects.is_sure && !is_first).then_some(true.into())),
            ]);
            is_first = false;
            parts.push(Part { kind, f, key: None, argument, result });
        }
        translation.add(effects, parts);
    }
    let responses = watches.iter().flat_map(|(_, watch)| watch.responses.iter().flatten());
    let mut changes = responses.flat_map(|response| response.events.iter().flatten());
    let previous = changes.clone().filter_map(|change| change.prev_value.as_ref());
    let versions = previous.filter(|previous| previous.version > 0).count();
    translation.leave_out("versions of previous values", versions);
    // Early reports do not have the field, and later ones leave it out if it is false.
    let tells_creations = changes.any(|change| change.is_create.is_some());
    for (position, (line, Watch { request, responses })) in watches.iter().enumerate() {
        let responses = responses.as_deref().unwrap_or_default();
        let argument = map([
            (
                if request.with_prefix { "prefix" } else { "key" },
                Some(Value::Text(request.key.clone())),
            ),
            ("from", (request.revision > 0).then(|| request.revision.into())),
        ]);
        let result = Value::list(responses.iter().map(|told| response(told, tells_creations)));
        let times = || responses.iter().map(|response| response.time);
        let times = (times().min().unwrap_or(0), times().max().unwrap_or(0));
        let part = Part { kind: EventKind::Ok, f: "watch", key: None, argument, result };
        translation.push(*line, (None, position), times, None, part);
    }
}

fn map<const N: usize>(fields: [(&str, Option<Value>); N]) -> Value {
    Value::map(fields.into_iter().filter_map(|(name, value)| Some((name.into(), value?))).collect())
}

fn scan(range: &Range, answer: &Answer, revision: i64) -> Option<Part> {
    // The range of a prefix ends at the prefix with a greater last byte.
    let is_prefix = match (range.start.as_bytes(), range.end.as_bytes()) {
        ([start @ .., last], [end @ .., next]) => {
            start == end && last.checked_add(1) == Some(*next)
        }
        _ => false,
    };
    if answer.is_cut() || range.keys_only || !is_prefix && !range.end.is_empty() {
        return None;
    }
    let argument = map([
        (if is_prefix { "prefix" } else { "key" }, Some(Value::Text(range.start.clone()))),
        ("at", (range.revision > 0).then(|| range.revision.into())),
    ]);
    let entries = answer.entries().iter().map(|entry| {
        map([
            ("revision", Some(entry.mod_revision.into())),
            ("key", Some(Value::Text(entry.key.clone()))),
            ("value", Some(entry.value.value())),
        ])
    });
    let page = map([("revision", Some(revision.into())), ("entries", Some(Value::list(entries)))]);
    Some(Part { kind: EventKind::Ok, f: "scan", key: None, argument, result: Value::from([page]) })
}

fn response(response: &WatchResponse, tells_creations: bool) -> Value {
    let event = |change: &Change| {
        let is_put = change.kind == ChangeKind::Put;
        let previous_revision = change.prev_value.as_ref().map(|previous| previous.mod_revision);
        map([
            ("revision", Some(change.revision.into())),
            ("key", Some(Value::Text(change.key.clone()))),
            ("value", is_put.then(|| change.value.value())),
            ("deleted", (!is_put).then_some(true.into())),
            ("prev", change.prev_value.as_ref().map(|previous| previous.value.value())),
            ("prev-revision", previous_revision.filter(|&revision| revision > 0).map(Value::from)),
            ("create", tells_creations.then(|| change.is_create.unwrap_or(false).into())),
        ])
    };
    map([
        ("events", Some(Value::list(response.events.iter().flatten().map(event)))),
        ("progress", response.is_progress_notify.then(|| response.revision.into())),
    ])
}
