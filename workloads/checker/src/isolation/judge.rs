//! The check of an isolation level, from operations to verdict.

use history::{Operation, Value};

use super::classify::{Existing, classify};
use super::cyclic_component::CyclicComponent;
use super::findings::Findings;
use super::graph::Graph;
use super::kind::Kind;
use super::level::{Level, Levels};
use super::list_append;
use super::meter::{Meter, Stop};
use super::reasons::Reasons;
use super::transactions::{Model, NONE, Transactions};
use super::words;
use crate::findings::describe_unanswered;
use crate::model::UnsuitableOperation;
use crate::{AnomalyFilter, Budget, Check, Measurement, Verdict, Witness};

/// The result of a check, before it is compared with the level.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) findings: Findings,
    /// Cycles that exist, including those without an example.
    pub(super) existing: Existing,
    /// Reasons why the absence of anomalies proves nothing.
    pub(super) doubts: Vec<String>,
    /// Anomalies that only follow from assumptions.
    pub(super) assumed: Option<Assumed>,
    /// The method of the search for a commit order, if it was not complete.
    pub(super) incomplete: Option<&'static str>,
    /// An order of the transactions that explains them, if one was requested.
    pub(super) order: Option<Vec<u32>>,
}

/// Anomalies that follow from an assumption.
pub(super) struct Assumed {
    /// The assumption, for example `if writes follow reads`.
    pub(super) assumption: &'static str,
    /// Whether the level implies the assumption, so that the anomalies violate the level.
    pub(super) implied: bool,
    pub(super) findings: Findings,
}

/// Checks transactions that append to lists. With `witness`, a valid check of serializability has
/// the order of the transactions.
pub(super) fn check_list_append(
    operations: &[Operation],
    level: Level,
    witness: bool,
    filter: &AnomalyFilter,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let mut outcome = Outcome { findings: Findings::new(filter), ..Outcome::default() };
    let end = judge_lists(operations, level, witness, &mut Meter::new(budget), &mut outcome);
    let order = outcome.order.take();
    let mut check = conclude(level, level, operations, outcome, end)?;
    #[cfg(test)]
    crate::anomaly_kinds::assert_listed("list-append", &check.anomalies);
    if let Some(order) = order.filter(|_| check.verdict == Verdict::Valid) {
        let order = order.iter().map(|&it| operations[it as usize].invoke_index).collect();
        check.witness.push(Witness { key: None, order });
    }
    Ok(check)
}

fn judge_lists(
    operations: &[Operation],
    level: Level,
    witness: bool,
    meter: &mut Meter<'_>,
    outcome: &mut Outcome,
) -> Result<(), Stop> {
    let transactions = Transactions::read(operations, Model::ListAppend, meter)?;
    meter.record_memory(transactions.bytes())?;
    let versions = list_append::Versions::new(&transactions, meter)?;
    meter.record_memory(transactions.bytes() + versions.bytes())?;
    doubt_ambiguous(&transactions, &versions.writes, outcome);
    versions.check_orders(&transactions, &mut outcome.findings, meter)?;
    list_append::check_internal(&transactions, &versions, &mut outcome.findings, meter)?;
    list_append::check_forbidden_reads(&transactions, &versions, &mut outcome.findings, meter)?;
    let (mut edges, present) = list_append::dependencies(&transactions, &versions, meter)?;
    let unordered = (witness && level == Level::Serializable).then(|| edges.clone());
    edges.add_processes(&transactions, &present);
    // The order to keep besides the data.
    let kept = match level {
        Level::Serializable => unordered.map(|edges| (edges, false)),
        Level::StrongSessionSerializable if witness => Some((edges.clone(), false)),
        Level::StrictSerializable if witness => Some((edges.clone(), true)),
        _ => None,
    };
    let ordered =
        kept.map(|(edges, realtime)| Graph::new(&transactions, edges, present.clone(), realtime));
    let reasons = Reasons {
        transactions: &transactions,
        writes: &versions.writes,
        order: Some((&versions.length, &versions.order)),
    };
    let held = transactions.bytes() + versions.bytes();
    let graph = Graph::new(&transactions, edges, present, true);
    let held = held + ordered.as_ref().map_or(0, Graph::bytes);
    judge_edges(graph, &reasons, level, held, meter, outcome)?;
    if let Some(ordered) = ordered {
        outcome.order = ordered.topological_order(meter)?;
    }
    Ok(())
}

/// Adds a doubt if a value was written more than once, so that a read may belong to several writes.
pub(super) fn doubt_ambiguous(
    transactions: &Transactions<'_>,
    writes: &super::writes::Writes,
    outcome: &mut Outcome,
) {
    if let Some((writer, key, value)) = writes.first_duplicate_write() {
        outcome.doubts.push(format!(
            "{} was written to {} more than once (again at event {}), so it is unknown which \
             write was read",
            words::format_unquoted(&transactions.values.values[value as usize]),
            words::format_unquoted(&transactions.keys[key as usize]),
            transactions.operations[writer as usize].invoke_index,
        ));
    }
}

/// Searches for cycles.
pub(super) fn judge_edges(
    graph: Graph,
    reasons: &Reasons<'_, '_>,
    level: Level,
    held: usize,
    meter: &mut Meter<'_>,
    outcome: &mut Outcome,
) -> Result<(), Stop> {
    meter.record_memory(held + graph.bytes())?;
    if graph.has_no_data() {
        let doubt = "no transaction read or overwrote what another one wrote";
        outcome.doubts.push(doubt.to_owned());
    }
    let components = graph.cyclic_components(meter)?;
    let mut scratch =
        if components.is_empty() { vec![] } else { vec![NONE; graph.node_count() as usize] };
    for members in components {
        let component = CyclicComponent::new(&graph, members, &mut scratch);
        let (existing, findings) = (&mut outcome.existing, &mut outcome.findings);
        classify(&component, reasons, level, existing, findings, meter)?;
    }
    Ok(())
}

impl Outcome {
    /// All kinds of anomalies that exist.
    pub(super) fn kinds(&self) -> impl Iterator<Item = Kind> {
        let existing = self.existing.iter().copied();
        self.findings.kinds().chain(existing.filter(|&kind| self.findings.are_wanted(kind)))
    }
}

/// The verdict for a level. It is violated if `judged` is: the same level, or the one that
/// represents it.
pub(super) fn conclude(
    level: Level,
    judged: Level,
    operations: &[Operation],
    outcome: Outcome,
    end: Result<(), Stop>,
) -> Result<Check, UnsuitableOperation> {
    let spent = match end {
        Ok(()) => None,
        Err(Stop::Spent(spent)) => Some(spent),
        Err(Stop::Unsuitable(unsuitable)) => return Err(unsuitable),
    };
    let transactions = operations.len();
    let broken = Levels::violated_by(outcome.kinds());
    let name = level.name();
    let counted = |breaking: bool| {
        let counts = outcome.findings.counts_by_kind().iter();
        let of =
            counts.filter(|(kind, _)| Levels::violated_by([**kind]).contains(judged) == breaking);
        of.map(|(kind, count)| format!("{kind} ({count})")).collect::<Vec<_>>().join(", ")
    };
    let (mut breaking, mut others) = (counted(true), counted(false));
    if breaking.is_empty() && broken.contains(judged) {
        std::mem::swap(&mut breaking, &mut others);
    }
    if breaking.is_empty()
        && let Some(Assumed { implied: true, findings, .. }) = &outcome.assumed
    {
        let counts =
            findings.counts_by_kind().iter().map(|(kind, count)| format!("{kind} ({count})"));
        breaking = counts.collect::<Vec<_>>().join(", ");
    }
    if !others.is_empty() {
        others = format!("; also seen, but allowed at this level: {others}");
    }
    let left_out = outcome.findings.left_out().iter();
    let left_out: Vec<String> = left_out.map(|(kind, count)| format!("{kind} ({count})")).collect();
    if !left_out.is_empty() {
        others += &format!("; left out: {}", left_out.join(", "));
    }
    let mut reason = None;
    let (verdict, summary) = if broken.contains(judged) {
        reason = spent.map(|spent| format!("not searched to the end: {spent}"));
        (Verdict::Invalid, format!("not {name}: {breaking}{others}"))
    } else if let Some(spent) = spent {
        reason = Some(spent);
        (Verdict::Unknown, format!("{name} could not be decided{others}"))
    } else if let Some(Assumed { assumption, .. }) = &outcome.assumed {
        reason = Some(format!("{name} is violated {assumption}; the reads alone do not prove it"));
        (Verdict::Unknown, format!("no anomaly follows from reads alone, but some {assumption}"))
    } else if let Some(doubt) = outcome.doubts.first() {
        reason = Some(doubt.clone());
        (Verdict::Unknown, format!("no anomaly found, but that is inconclusive here{others}"))
    } else {
        let summary = match (outcome.incomplete, level) {
            (Some(how), _) => {
                format!("{transactions} transactions, no anomaly found ({how}){others}")
            }
            (None, Level::Serializable) => {
                format!("{transactions} transactions fit in one order{others}")
            }
            (None, Level::StrongSessionSerializable | Level::StrictSerializable) => {
                format!("{transactions} transactions fit in one order, {}{others}", keeps(level))
            }
            (None, _) => {
                format!("{transactions} transactions, no anomaly that {name} rules out{others}")
            }
        };
        (Verdict::Valid, summary + &describe_unanswered(operations))
    };
    let count = |count: usize| Value::from(count as u64);
    let mut measurements =
        vec![Measurement { name: "transactions".to_owned(), value: count(transactions) }];
    for (kind, &number) in outcome.findings.counts_by_kind() {
        measurements.push(Measurement { name: kind.to_string(), value: count(number) });
    }
    let mut anomalies = outcome.findings.into_shown();
    if let Some(Assumed { assumption, implied, findings }) = outcome.assumed {
        for mut anomaly in findings.into_shown() {
            let implied = if implied { format!(", as {name} implies") } else { String::new() };
            anomaly.explanation.insert(0, format!("This holds {assumption}{implied}."));
            anomalies.push(anomaly);
        }
    }
    Ok(Check {
        reason,
        anomalies,
        broken: broken.weakest().map(|level| level.name().to_owned()).collect(),
        measurements,
        ..Check::new(name, verdict, summary)
    })
}

fn keeps(level: Level) -> &'static str {
    match level {
        Level::StrictSerializable => "which keeps the order of real time",
        _ => "which keeps the order of each process",
    }
}
