//! The text format of Prometheus, for clients that do not ask for OpenMetrics.

/// Converts OpenMetrics. There a counter is described under its name without `_total`, so a reader
/// of this format would find its samples without a help text and a type.
pub(crate) fn classic_text(open_metrics: &str) -> String {
    let lines = || open_metrics.lines().filter(|line| *line != "# EOF");
    let counter = |line: &str| Some(line.strip_circumfix("# TYPE ", " counter")?.to_owned());
    let counters: Vec<String> = lines().filter_map(counter).collect();
    let mut text = String::with_capacity(open_metrics.len());
    for line in lines() {
        let described = line.strip_prefix("# ").and_then(|comment| comment.split(' ').nth(1));
        match described.filter(|name| counters.iter().any(|counter| counter == name)) {
            Some(name) => text.push_str(&line.replacen(name, &format!("{name}_total"), 1)),
            None => text.push_str(line),
        }
        text.push('\n');
    }
    text
}
