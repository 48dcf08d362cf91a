//! The comparison as a table for the terminal.

use workloads::plural::format_count;

use super::difference::{Comparison, Difference, Row, RunGroup, Unit};
use super::turns::{PAIRS_MAX, PAIRS_MIN};

/// Renders the comparison as text that ends with a newline.
pub fn render(comparison: &Comparison) -> String {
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
    if comparison.regression_count() > 0 {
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
    let verdicts = side.verdicts.iter().map(|(word, count)| format!("{count} {word}"));
    format!(
        "{}: {} ({}), {}",
        side.name,
        format_count(side.runs.len() as u64, "run"),
        Vec::from_iter(verdicts).join(", "),
        format_count(side.operations, "measured operation")
    )
}

fn cells(row: &Row) -> [String; 5] {
    let [a, b] = row.texts.clone();
    [row.name.clone(), a, b, change_words(row), conclusion(row)]
}

/// The conclusion of a row as text, such as `▼ B is worse`.
pub(super) fn conclusion(row: &Row) -> String {
    let sign = row.difference.symbol();
    match (row.difference, row.caveat) {
        (Difference::NotMeasured, Some(caveat)) => format!("{sign} not evaluated: {caveat}"),
        (Difference::NotSeen, None) if row.looks_different() => {
            "? differs, but chance or noise may be the cause".to_owned()
        }
        (difference, Some(caveat)) => format!("{sign} {}, but {caveat}", difference.display_text()),
        (difference, None) => format!("{sign} {}", difference.display_text()),
    }
}

/// Formats a change: `x 1.31`, or for shares `+0.40 points`.
pub(super) fn change_words(row: &Row) -> String {
    match row.change {
        None => "–".to_owned(),
        Some(change) if row.unit == Unit::Served => format!("{:+.2} points", change * 100.0),
        Some(change) => format!("x {change:.2}"),
    }
}
