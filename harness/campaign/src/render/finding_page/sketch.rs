//! Draws a counterexample as a plain-text timeline, for issue trackers. Pure.

use std::ops::Range;

use report::numbers::FaultWindow;
use report::words;
use runner::failure::Failure;
use workloads::checker::CounterexampleOperation;
use workloads::history::EventKind;

/// Maximum number of operations in a timeline. A larger counterexample is not drawn.
const OPERATIONS_MAX: usize = 12;
/// Number of columns between two consecutive points in time.
const COLUMNS_PER_MOMENT: usize = 3;
/// Maximum number of characters of the label of a bar.
const NAME_MAX: usize = 44;

struct Bar {
    name: String,
    time: Range<u64>,
    sign: &'static str,
    remark: &'static str,
}

/// Draws the timeline of `failure`: one line per operation, and one per fault that was active
/// meanwhile. Time runs to the right, and only the order of events is shown, not their distance.
pub(super) fn draw_timeline(failure: &Failure, faults: &[FaultWindow]) -> Vec<String> {
    let operations = failure.operations();
    let Some(span) =
        failure.span.exact().filter(|_| (1..=OPERATIONS_MAX).contains(&operations.len()))
    else {
        return Vec::new();
    };
    let wrong = Vec::from_iter(failure.wrong_operations().iter().map(|wrong| wrong.invoke_index));
    // An example does not have the time at which an operation failed.
    let end = |it: &CounterexampleOperation| {
        it.complete_time.or((it.outcome == EventKind::Fail).then_some(it.invoke_time))
    };
    let of_operations = operations.iter().map(|operation| Bar {
        name: format!(
            "{} {} {}",
            operation.label,
            operation.node.as_deref().unwrap_or_default(),
            operation.text
        ),
        time: operation.invoke_time..end(operation).unwrap_or(span.end),
        sign: if end(operation).is_some() { "=" } else { "?" },
        remark: if wrong.contains(&operation.invoke_index) { "  <- wrong" } else { "" },
    });
    let meanwhile =
        faults.iter().filter(|fault| fault.start <= span.end && fault.end >= span.start);
    let of_faults = meanwhile.map(|fault| Bar {
        name: fault.description.clone(),
        time: fault.start.max(span.start)..fault.end.min(span.end),
        sign: "~",
        remark: "",
    });
    draw(&of_operations.chain(of_faults).collect::<Vec<_>>())
}

fn draw(bars: &[Bar]) -> Vec<String> {
    let mut moments: Vec<u64> =
        bars.iter().flat_map(|bar| [bar.time.start, bar.time.end]).collect();
    moments.sort_unstable();
    moments.dedup();
    let column = |time: u64| COLUMNS_PER_MOMENT * moments.partition_point(|moment| *moment < time);
    let name = |bar: &Bar| words::shorten(&bar.name, NAME_MAX);
    let width = bars.iter().map(|bar| name(bar).chars().count()).max().unwrap_or(0);
    let line = |bar: &Bar| {
        let start = column(bar.time.start);
        let body = bar.sign.repeat(column(bar.time.end).saturating_sub(start + 1));
        format!("{:<width$}  {}[{body}]{}", name(bar), " ".repeat(start), bar.remark)
    };
    bars.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_keep_the_order_of_their_times() {
        let bar = |name: &str, time, sign| Bar { name: name.to_owned(), time, sign, remark: "" };
        let bars =
            [bar("A write", 1..2, "="), bar("B read", 900..901, "="), bar("kill", 5..901, "~")];
        assert_eq!(
            draw(&bars),
            ["A write  [==]", "B read            [==]", "kill           [~~~~~]"]
        );
    }
}
