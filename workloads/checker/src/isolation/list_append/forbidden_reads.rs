//! Forbidden reads of lists: aborted, intermediate and invented elements; and lost updates.

use history::{Outcome, Value};

use super::versions::Versions;
use crate::isolation::findings::Findings;
use crate::isolation::kind::Kind;
use crate::isolation::meter::{Meter, Stop};
use crate::isolation::transactions::{Micro, NONE, Transactions, earlier_steps_on_key};
use crate::isolation::words;

/// Checks the reads of each committed transaction.
pub(in crate::isolation) fn check_forbidden_reads(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    findings: &mut Findings,
    meter: &mut Meter<'_>,
) -> Result<(), Stop> {
    // For each key, the length of the list before its first element of a failed or unknown writer.
    let clean: Vec<usize> = versions
        .order
        .iter()
        .map(|order| order.iter().position(|&it| it == NONE).unwrap_or(usize::MAX))
        .collect();
    let mut updates: Vec<(u32, u32, u32)> = Vec::new();
    for transaction in transactions.all() {
        if transactions.outcome(transaction) != Outcome::Ok {
            continue;
        }
        let steps = transactions.steps(transaction);
        for (at, step) in steps.iter().enumerate() {
            meter.step(|| updates.len() * 12)?;
            if step.write {
                if let Some(base) = base(transactions, versions, steps, at) {
                    updates.push((step.key, base, transaction));
                }
                continue;
            }
            let list = transactions.lists[step.value as usize];
            let longest = versions.longest[step.key as usize].0.elements();
            // Most reads have only elements that are known to be correct.
            if list.len() > clean[step.key as usize] || list.len() > longest.len() {
                strange_elements(transactions, versions, transaction, *step, findings);
            }
            intermediate(transactions, versions, transaction, *step, findings);
        }
    }
    dirty_updates(transactions, versions, findings);
    lost_updates(transactions, versions, updates, findings);
    Ok(())
}

/// Length of the list that a transaction read before its first append to the key, if it did.
fn base(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    steps: &[Micro],
    at: usize,
) -> Option<u32> {
    let mut read = None;
    for step in earlier_steps_on_key(steps, at) {
        if step.write {
            return None;
        }
        read = Some(step);
    }
    let read = read?;
    versions.position(transactions, read.key, transactions.lists[read.value as usize])
}

/// Reports elements of failed transactions, and elements that were never appended.
fn strange_elements(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    reader: u32,
    read: Micro,
    findings: &mut Findings,
) {
    let list = transactions.lists[read.value as usize];
    for element in list {
        let value = transactions.values.find(element);
        let known = value.is_some_and(|value| {
            let writes = &versions.writes;
            writes.find(read.key, value).is_some() || writes.is_ambiguous(read.key, value)
        });
        if known {
            continue;
        }
        let key = words::format_unquoted(&transactions.keys[read.key as usize]);
        let text = words::format_unquoted(element);
        if let Some(writer) = value.and_then(|value| versions.writes.failed_writer(read.key, value))
        {
            findings.add(Kind::G1a, || {
                let lines = vec![
                    format!(
                        "T1 appended {text} to {key} and failed, so it must have had no effect."
                    ),
                    format!("T2 read {key} = {}, with {text}.", words::format_list(list)),
                    "So T2 saw an aborted write.".to_owned(),
                ];
                let of = [writer, reader];
                words::anomaly(transactions, Kind::G1a, &[read.key], &of, vec![], lines)
            });
        } else {
            findings.add(Kind::ThinAirRead, || {
                let lines = vec![
                    format!("T1 read {key} = {}, with {text}.", words::format_list(list)),
                    format!("No transaction ever tried to append {text} to {key}."),
                ];
                let of = [reader];
                words::anomaly(transactions, Kind::ThinAirRead, &[read.key], &of, vec![], lines)
            });
        }
        return;
    }
}

/// Reports a list that ends with an append after which its transaction appended more.
fn intermediate(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    reader: u32,
    read: Micro,
    findings: &mut Findings,
) {
    let list = transactions.lists[read.value as usize];
    let Some(append) = ends_with(transactions, versions, read.key, list) else { return };
    let append = versions.writes.list[append as usize];
    if append.last || append.writer == reader {
        return;
    }
    findings.add(Kind::G1b, || {
        let key = words::format_unquoted(&transactions.keys[read.key as usize]);
        let element = words::format_unquoted(&transactions.values.values[append.value as usize]);
        let lines = vec![
            format!("T1 appended {element} to {key}, and then more to {key}."),
            format!("T2 read {key} = {}, which ends with {element}.", words::format_list(list)),
            "So T2 saw T1 half done: its first appends, but not its last one.".to_owned(),
        ];
        let of = [append.writer, reader];
        words::anomaly(transactions, Kind::G1b, &[read.key], &of, vec![], lines)
    });
}

/// The append of a list's last element, if it is known.
pub(super) fn ends_with(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    key: u32,
    list: &[Value],
) -> Option<u32> {
    let order = &versions.order[key as usize];
    let longest = versions.longest[key as usize].0.elements();
    let last = list.last()?;
    // A prefix of the known order needs no lookup.
    if longest.get(list.len() - 1) == Some(last) {
        return Some(order[list.len() - 1]).filter(|&append| append != NONE);
    }
    versions.writes.find(key, transactions.values.find(last)?)
}

/// Reports committed appends directly after one of a failed transaction; unknown outcomes in
/// between are ignored.
fn dirty_updates(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    findings: &mut Findings,
) {
    if !versions.writes.any_failed() {
        return;
    }
    for (key, order) in (0..).zip(&versions.order) {
        let elements = versions.longest[key as usize].0.elements();
        let mut dirty: Option<(u32, &Value)> = None;
        for (&append, element) in order.iter().zip(elements) {
            if append == NONE {
                let value = transactions.values.find(element);
                let failed = value.and_then(|value| versions.writes.failed_writer(key, value));
                dirty = failed.map(|writer| (writer, element)).or(dirty);
                continue;
            }
            let writer = versions.writes.list[append as usize].writer;
            if transactions.outcome(writer) != Outcome::Ok {
                continue;
            }
            let Some((failed, gone)) = dirty.take() else { continue };
            findings.add(Kind::DirtyUpdate, || {
                let name = words::format_unquoted(&transactions.keys[key as usize]);
                let (gone, element) =
                    (words::format_unquoted(gone), words::format_unquoted(element));
                let lines = vec![
                    format!(
                        "T1 appended {gone} to {name} and failed, so it must have had no effect."
                    ),
                    format!("T2 appended {element} to {name} and committed."),
                    format!(
                        "The list has {gone} before {element}, so T2 built on an aborted write."
                    ),
                ];
                let of = [failed, writer];
                words::anomaly(transactions, Kind::DirtyUpdate, &[key], &of, vec![], lines)
            });
        }
    }
}

/// Reports two committed transactions that read the same list and then appended to it.
fn lost_updates(
    transactions: &Transactions<'_>,
    versions: &Versions<'_>,
    mut updates: Vec<(u32, u32, u32)>,
    findings: &mut Findings,
) {
    updates.sort_unstable();
    for group in updates.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
        let [(key, length, first), (_, _, second), ..] = *group else { continue };
        findings.add(Kind::LostUpdate, || {
            let name = words::format_unquoted(&transactions.keys[key as usize]);
            let base = &versions.longest[key as usize].0.elements()[..length as usize];
            let lines = vec![
                format!("T1 and T2 both read {name} = {}.", words::format_list(base)),
                format!("Both then appended to {name} and committed."),
                format!(
                    "Whichever appended second did so to a list that it had not read, as if the \
                    other had not been there ({} transactions did this to the same list).",
                    group.len()
                ),
            ];
            let of = [first, second];
            words::anomaly(transactions, Kind::LostUpdate, &[key], &of, vec![], lines)
        });
    }
}
