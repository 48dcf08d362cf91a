//! Turns operations into reads and writes of registers, collections, counters and accounts.

use report::operations::TimedOperation;
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind, Value};
use workloads::workload::Interface;

use super::{Access, ObjectHistory, Objects, accounts};

/// The value of a map's field, or null.
pub(super) fn field<'a>(map: &'a Value, name: &str) -> &'a Value {
    map.get(name).unwrap_or(&Value::Null)
}

/// The elements of a list; none for any other value.
pub(super) fn elements(list: &Value) -> &[Value] {
    list.as_list().unwrap_or_default()
}

/// The result of an operation that succeeded.
pub(super) fn ok_result<'a>(operation: &TimedOperation<'a>) -> Option<&'a Value> {
    operation.completion.filter(|it| it.kind == EventKind::Ok).map(|it| &it.value)
}

pub(super) fn accesses_by_object<'a>(
    interface: Interface,
    operations: &[TimedOperation<'a>],
) -> Objects<'a> {
    let mut objects = Objects::new();
    operations.iter().for_each(|operation| add(&mut objects, interface, *operation));
    objects
}

fn add<'a>(objects: &mut Objects<'a>, interface: Interface, operation: TimedOperation<'a>) {
    let Event { f, key, value: argument, .. } = operation.invocation;
    let result = ok_result(&operation);
    let access = |value: &Value| Access { operation, value: identity(interface, value) };
    let is_request = Effects::FAMILIAR.is_plain_read(f, argument);
    let read = |object: &mut ObjectHistory<'a>, value: Option<&Value>| {
        object.reads.extend(value.map(access));
        object.request = is_request.then_some(operation.invocation).or(object.request);
    };
    let write = |object: &mut ObjectHistory<'a>, value: &Value| {
        object.writes.extend((operation.outcome() != EventKind::Fail).then(|| access(value)));
    };
    let whole = (key.clone(), None);
    let inner = |name: &Value| (key.clone(), Some(name.clone()));
    match (interface, f.as_str()) {
        (Interface::Watch, "scan") if field(argument, "at").is_null() => {
            let pages = result.map(elements).unwrap_or_default();
            let entries = pages.iter().flat_map(|page| elements(field(page, "entries")));
            let prefix = field(argument, "prefix").as_str().unwrap_or_default();
            for ((_, name), object) in objects {
                if name.as_ref().and_then(Value::as_str).is_some_and(|it| it.starts_with(prefix)) {
                    let entry = entries.clone().find(|it| Some(field(it, "key")) == name.as_ref());
                    read(
                        object,
                        result.map(|_| entry.map_or(&Value::Null, |it| field(it, "value"))),
                    );
                }
            }
        }
        (Interface::Watch, "put" | "read-put") => {
            write(objects.entry(inner(&argument[0])).or_default(), &argument[1]);
        }
        (Interface::Watch, "delete") => {
            write(objects.entry(inner(argument)).or_default(), &Value::Null);
        }
        (Interface::Watch, _) => {}
        (Interface::Monotonic, "read") if argument.as_str() != Some("rows") => {}
        (Interface::Monotonic, "add") => {
            objects.entry(whole).or_default().writes.extend(result.map(access));
        }
        // The subkeys of a key count as one register, which is empty until it has them all.
        (Interface::Sequential, "read") => {
            let subkeys = result.map(|it| it[1].as_list().unwrap_or(elements(it)));
            let is_whole = subkeys.map(|all| !all.is_empty() && !all.iter().any(Value::is_null));
            let value = is_whole.map(|is_whole| if is_whole { argument } else { &Value::Null });
            read(objects.entry(whole).or_default(), value);
        }
        (Interface::Bank, "read") => {
            read(objects.entry(whole).or_default(), result.filter(|it| accounts::is_evidence(it)));
        }
        (_, "read" | "scan") => read(objects.entry(whole).or_default(), result),
        (_, "write" | "add" | "append" | "transfer") => {
            write(objects.entry(whole).or_default(), argument);
        }
        (_, "delete") => write(objects.entry(whole).or_default(), &Value::Null),
        (_, "cas") => {
            let object = objects.entry(whole).or_default();
            read(object, result.map(|_| &argument[0]));
            write(object, &argument[1]);
        }
        (_, "txn") => {
            for step in elements(result.unwrap_or(argument)) {
                let object = objects.entry(inner(&step[1])).or_default();
                match step[0].as_str() {
                    Some("r" | "read") => read(object, result.map(|_| &step[2])),
                    _ => write(object, &step[2]),
                }
            }
        }
        _ => {}
    }
}

/// A text is identified by its last piece, because each piece is written only once.
fn identity(interface: Interface, value: &Value) -> Value {
    let Some(text) = value.as_str().filter(|_| interface == Interface::Text) else {
        return value.clone();
    };
    Value::from(text.trim_end_matches(',').rsplit([',', '-']).next().filter(|it| !it.is_empty()))
}
