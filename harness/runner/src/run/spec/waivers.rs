//! The names that `--waive` takes.

use nemesis::fault::fault_kind;
use report::checklist::{COMPLETE, CONTROL, LIMIT, LIMITS, OF_RUN};

/// The waivers that are no check of a single run, but a requirement of a suite, search or comparison.
const OF_COMMANDS: [&str; 5] = ["sealed-runs", "real-runs", "sometimes", "budget", LIMITS];

/// Parses one name of `--waive`.
pub fn parse_waiver(name: &str) -> Result<String, &'static str> {
    let name = name.trim();
    let is_known = match name.split_once(':') {
        Some((kind, _)) => ["case", CONTROL, "command"].contains(&kind),
        None if [COMPLETE, LIMIT].contains(&name) => false,
        None => {
            OF_RUN.iter().any(|row| row.name == name)
                || OF_COMMANDS.contains(&name)
                || fault_kind(name).is_ok()
        }
    };
    is_known.then(|| name.to_owned()).ok_or(
        "expected a fault, a check such as cluster, limits, budget, sometimes, sealed-runs, \
         real-runs, case:NAME, control:WORKLOAD or command:NAME",
    )
}

/// Splits names at commas. The name of a case may contain commas itself, so it stands alone.
pub fn split_waivers(names: &str) -> impl Iterator<Item = &str> {
    names.splitn(if names.starts_with("case:") { 1 } else { usize::MAX }, ',')
}

/// Parses the value of `--waive`.
pub fn parse_waivers(names: &str) -> Result<String, &'static str> {
    Ok(split_waivers(names).map(parse_waiver).collect::<Result<Vec<_>, _>>()?.join(","))
}
