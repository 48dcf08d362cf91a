//! The lines about figures in the summary of a run.

use record::output::one_line;

use crate::figures::{
    FaultFigures, Figures, Operations, Outage, Percentile, Percentiles, Phase, Row, Scope,
};
use crate::numbers::Recovery;
use crate::{shown, words};

/// Passes the name and the text of each line to `line`.
pub(crate) fn write(figures: &Figures, recovery: &Recovery, line: &mut impl FnMut(&str, String)) {
    if let Some(asked) = figures.asked {
        line("asked", asked.to_string());
    }
    if let Some(text) = failover(figures) {
        line("failover", text);
    }
    if let Some(all) = figures.at_majority(Operations::All) {
        line(
            "majority",
            format!("available: {}", shares(|operations| figures.at_majority(operations))),
        );
        let under_fault = figures.row(&Scope { phase: Phase::UnderFault, ..all.scope.clone() });
        [all].into_iter().chain(under_fault).for_each(|row| line("", latency(row)));
    }
    line("recovery", shown::line(&recovery.summary));
    if figures.faults.len() > 1
        && let Some(text) = longest(figures, |fault| fault.recovery, |_| String::new())
    {
        line("", text);
    }
    line("available", availability(figures));
    let phases = match figures.faults.as_slice() {
        [] => vec![Phase::All],
        _ => vec![Phase::All, Phase::Quiet, Phase::UnderFault, Phase::Recovery],
    };
    let rows = phases.into_iter().filter_map(|it| figures.row(&Scope::new(it, Operations::All)));
    for (position, row) in rows.enumerate() {
        line(if position == 0 { "latency" } else { "" }, latency(row));
    }
    figures.notes.iter().for_each(|note| line("note", one_line(note)));
}

fn failover(figures: &Figures) -> Option<String> {
    let remark = |fault: &FaultFigures| match fault.ended_by_heal {
        true => "; only the heal ended the outage".to_owned(),
        false => leader_change(fault),
    };
    let has_no_majority = figures.faults.iter().map(|fault| fault.has_no_majority).min();
    longest(figures, |fault| fault.failover, remark).or_else(|| {
        (has_no_majority == Some(true)).then(|| "none: no fault left a healthy majority".to_owned())
    })
}

/// `reads 99.1 %, writes 71.0 %`
fn shares<'a>(row: impl Fn(Operations) -> Option<&'a Row>) -> String {
    let rows = [Operations::Reads, Operations::Writes].into_iter().filter_map(row);
    let share =
        |row: &Row| format!("{} {}", row.scope.operations, words::share(row.served, row.due));
    Vec::from_iter(rows.map(share)).join(", ")
}

/// `reads 99.1 %, writes 71.0 %; longest time without a successful write: 2.1 s`
fn availability(figures: &Figures) -> String {
    let shares = shares(|operations| figures.row(&Scope::new(Phase::All, operations)));
    if shares.is_empty() {
        return "no operation was due".to_owned();
    }
    let outage = figures.write_outage.map_or_else(String::new, |outage| {
        format!("; longest time without a successful write: {outage}")
    });
    let all = if figures.at_majority(Operations::All).is_some() { "to all clients: " } else { "" };
    format!("{all}{shares}{outage}")
}

/// `during faults: p50 3 ms, p90 not served (served operations: p50 2 ms, p90 9 ms)`
fn latency(row: &Row) -> String {
    let phase = &row.scope.phase;
    let Some(due) = percentiles(&row.latency) else {
        return format!("{phase}: too few operations ({})", row.due);
    };
    match percentiles(&row.served_latency).filter(|_| row.served < row.due) {
        Some(served) => format!("{phase}: {due} (served operations: {served})"),
        None => format!("{phase}: {due}"),
    }
}

fn percentiles(values: &Percentiles) -> Option<String> {
    let text = |percentile| Some(format!("{percentile} {}", values.get(percentile)?));
    let shown = [Percentile::P50, Percentile::P90, Percentile::P99];
    let texts = Vec::from_iter(shown.into_iter().filter_map(text));
    (!texts.is_empty()).then(|| texts.join(", "))
}

/// Names the fault with the greatest value of a figure, and ends with a remark about that fault.
fn longest(
    figures: &Figures,
    figure: fn(&FaultFigures) -> Option<Outage>,
    remark: fn(&FaultFigures) -> String,
) -> Option<String> {
    let fault = figures.faults.iter().max_by_key(|fault| figure(fault).map(|it| it.time))?;
    Some(one_line(&format!(
        "{}{} after `{}` at {}{}",
        if figures.faults.len() > 1 { "longest: " } else { "" },
        figure(fault)?,
        fault.description,
        words::moment(fault.start),
        remark(fault)
    )))
}

fn leader_change(fault: &FaultFigures) -> String {
    fault.leader_change.map_or_else(String::new, |change| {
        format!("; the leader changed from {} to {}", change.from, change.to)
    })
}
