//! The comparison as a table for the terminal.

use workloads::plural::counted;

use super::bootstrap::Estimate;
use super::difference::{Comparison, Difference, Row, RunGroup, verdicts};
use super::measure::Unit;
use super::series::NOT_SERVED;
use super::turns::{PAIRS_MAX, PAIRS_MIN};

/// The whole text, which ends with a newline.
pub(crate) fn render(comparison: &Comparison) -> String {
    let mut text = String::new();
    for (letter, side) in [("A", &comparison.a), ("B", &comparison.b)] {
        text.push_str(&format!("{letter}  {}\n", side_words(side)));
        text.extend(side.notes.iter().map(|note| format!("   note: {note}\n")));
    }
    if !comparison.unlike.is_empty() {
        text.push_str(
            "\n\
        the runs also differ in these inputs, which may explain the results below:\n",
        );
        for line in &comparison.unlike {
            text.push_str(&format!("   {line}\n"));
        }
    }
    text.push('\n');
    let heading = ["", "A", "B", "change", ""].map(str::to_owned);
    let rows: Vec<[String; 5]> =
        std::iter::once(heading).chain(comparison.rows.iter().map(cells)).collect();
    let widths: Vec<usize> = (0..5)
        .map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0))
        .collect();
    for [name, a, b, change, difference] in &rows {
        let [n, w, x, y] = [widths[0], widths[1], widths[2], widths[3]];
        let line = format!("{name:n$}  {a:>w$}  {b:>x$}  {change:>y$}  {difference}");
        text.push_str(line.trim_end());
        text.push('\n');
    }
    for row in comparison.rows.iter().filter(|row| row.is_regression) {
        text.push_str(&format!("\nregression: {}", row.name));
    }
    if comparison.regressions() > 0 {
        text.push('\n');
    } else if comparison.needs_turns() {
        text.push_str(&format!(
            "\nB is slower, but the machine may be the cause\n\
                                hint: interleave runs of A and B, {PAIRS_MIN} to {PAIRS_MAX} \
                                times each; `suite --last-good` does that\n"
        ));
    } else if comparison.has_evidence() && !comparison.may_serve_less() {
        text.push_str("\nno metric has regressed\n");
    }
    if !comparison.has_evidence() {
        text.push_str("\nunknown: too little data to compare\n");
    }
    text.push_str(&format!("\n{}\n", comparison.method));
    text
}

pub(super) fn side_words(side: &RunGroup) -> String {
    format!(
        "{}: {} ({}), {}",
        side.name,
        counted(side.runs.len() as u64, "run"),
        verdicts(side),
        counted(side.operations, "operation")
    )
}

fn cells(row: &Row) -> [String; 5] {
    [
        row.name.clone(),
        estimate_words(row.unit, row.a, row.a_is_lower_bound),
        estimate_words(row.unit, row.b, row.b_is_lower_bound),
        change_words(row),
        conclusion(row),
    ]
}

/// Such as `▼ B is worse`.
pub(super) fn conclusion(row: &Row) -> String {
    let sign = row.difference.sign();
    match (row.difference, row.caveat) {
        (Difference::NotMeasured, Some(caveat)) => format!("{sign} not evaluated: {caveat}"),
        (difference, Some(caveat)) => format!("{sign} {}, but {caveat}", difference.words()),
        (difference, None) => format!("{sign} {}", difference.words()),
    }
}

/// Formats a value with its interval: `1.24 ms (1.20 to 1.31 ms)`
pub(super) fn estimate_words(
    unit: Unit,
    estimate: Option<Estimate>,
    is_lower_bound: bool,
) -> String {
    match estimate {
        None => "too few".to_owned(),
        Some(Estimate { value, .. }) if is_lower_bound => format!("at least {}", unit.text(value)),
        Some(Estimate { value, low, high }) if low == high => unit.text(value),
        Some(Estimate { value, low, high }) => {
            format!("{} ({} to {})", unit.text(value), unit.text(low), unit.text(high))
        }
    }
}

/// Formats a change: `x 1.31 (1.22 to 1.40)`, or for shares `+0.40 points (-0.10 to +0.90)`.
pub(super) fn change_words(row: &Row) -> String {
    let unit = row.unit;
    // There is no factor between a time and "not served".
    let is_served = [row.a, row.b].iter().flatten().all(|side| side.high < NOT_SERVED as f64);
    match row.change.filter(|_| is_served) {
        None => "–".to_owned(),
        Some(Estimate { value, low, high }) if low == high && unit.is_share() => {
            format!("{:+.2} points", value * 100.0)
        }
        Some(Estimate { value, low, high }) if low == high => format!("x {value:.2}"),
        Some(Estimate { value, low, high }) if unit.is_share() => {
            let [value, low, high] = [value, low, high].map(|share| share * 100.0);
            format!("{value:+.2} points ({low:+.2} to {high:+.2})")
        }
        Some(Estimate { value, low, high }) => format!("x {value:.2} ({low:.2} to {high:.2})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::difference::compare_groups;
    use crate::comparison::difference::tests::group;

    #[test_tiers::tier(ci)]
    fn a_change_is_told_with_its_uncertainty() {
        let comparison =
            compare_groups(&group("before", &[10, 10], "250"), &group("after", &[20, 20], "250"));
        let text = render(&comparison);
        assert!(text.starts_with("A  before: 2 runs (2 valid), 8,040 operations\n"), "{text}");
        let p50 = text.lines().find(|line| line.starts_with("latency p50, whole run")).unwrap();
        assert!(p50.contains("x 2.00") && p50.ends_with("▼ B is worse"), "{text}");
        assert!(!text.contains("also differ in these inputs"));
    }
}
