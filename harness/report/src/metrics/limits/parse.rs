//! Parses the sentence of a limit.

use std::str::FromStr;

use super::{Limit, Rule};
use crate::metrics::{Cost, Period};
use crate::metrics::{Operations, Percentile, Phase, Scope};

const EXAMPLES: &str = "write a limit such as 'failover under 2s', 'recovery after kill under 5s', \
    'write outage under 3s', 'quiet read p99 under 50ms', 'p95 of cas under 9ms', \
    'memory under 200MiB', 'CPU per operation under 2ms', 'throughput over 900/s' or \
    'write availability during partition over 90%'";

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Limit, String> {
        let words = Vec::from_iter(text.split_whitespace());
        let rule = rule(&words).map_err(|problem| format!("{problem}; {EXAMPLES}"))?;
        Ok(Limit { is_general: false, text: words.join(" "), rule })
    }
}

fn rule(words: &[&str]) -> Result<Rule, String> {
    let bound = words.iter().position(|word| ["under", "over", "at"].contains(word));
    let (metric, bound) = words.split_at(bound.ok_or("`under` or `over` is missing")?);
    let kind = |rest: &[&str]| match rest {
        [] => Ok(None),
        ["after", kind] => Ok(Some((*kind).to_owned())),
        _ => Err(format!("expected `after` and a kind of fault, not {:?}", rest.join(" "))),
    };
    let (period, name) =
        metric.strip_prefix(&["quiet"]).map_or((Period::Load, metric), |it| (Period::Quiet, it));
    if let Some(cost) =
        Cost::ALL.into_iter().find(|it| it.to_string().eq_ignore_ascii_case(&name.join(" ")))
    {
        return Ok(Rule::Cost { cost, period, bound: bound_of(cost, bound)? });
    }
    match metric {
        ["failover", rest @ ..] => Ok(Rule::Failover { kind: kind(rest)?, under: time(bound)? }),
        ["recovery", rest @ ..] => Ok(Rule::Recovery { kind: kind(rest)?, under: time(bound)? }),
        ["write", "outage"] => Ok(Rule::WriteOutage { under: time(bound)? }),
        ["quiet", rest @ ..] => of_operations(rest, Phase::Quiet, bound),
        [rest @ .., "during", "faults"] => of_operations(rest, Phase::UnderFault, bound),
        [rest @ .., "during", "recovery"] => of_operations(rest, Phase::Recovery, bound),
        [rest @ .., "during", kind] => of_operations(rest, Phase::Fault((*kind).to_owned()), bound),
        _ => of_operations(metric, Phase::All, bound),
    }
}

/// `metric` is `[served] [read|write] NAME [of FUNCTION]`.
fn of_operations(metric: &[&str], phase: Phase, bound: &[&str]) -> Result<Rule, String> {
    let unknown = || format!("there is no metric {:?}", metric.join(" "));
    let of_served = metric.strip_prefix(&["served"]);
    let (name, operations) = match of_served.unwrap_or(metric) {
        [name] => (name, Operations::All),
        ["read" | "reads", name] | [name, "of", "reads"] => (name, Operations::Reads),
        ["write" | "writes", name] | [name, "of", "writes"] => (name, Operations::Writes),
        [name, "of", f] => (name, Operations::Function { workload: None, f: (*f).to_owned() }),
        _ => return Err(unknown()),
    };
    let scope = Scope::new(phase, operations);
    let is_of_served = of_served.is_some();
    if *name == "availability" && !is_of_served {
        return availability(scope, bound);
    }
    let percentile = Percentile::named(name).ok_or_else(unknown)?;
    Ok(Rule::Latency { scope, percentile, is_of_served, under: time(bound)? })
}

fn availability(scope: Scope, bound: &[&str]) -> Result<Rule, String> {
    let (["over", value @ ..] | ["at", "least", value @ ..]) = bound else {
        return Err("availability needs `over` or `at least`".to_owned());
    };
    let may_equal = bound[0] == "at";
    let value = value.join(" ");
    match value.strip_suffix('%').and_then(|number| number.trim().parse().ok()) {
        Some(100.0) if !may_equal => Err("nothing is over 100%; use `at least 100%`".to_owned()),
        Some(percent @ 0.0..=100.0) => Ok(Rule::Availability { scope, percent, may_equal }),
        _ => Err(format!("{value:?} is not a percentage from 0% to 100%")),
    }
}

fn time(bound: &[&str]) -> Result<u64, String> {
    let ["under", value @ ..] = bound else { return Err("a time needs `under`".to_owned()) };
    let value = value.join(" ");
    let time = humantime::parse_duration(&value).ok().filter(|time| !time.is_zero());
    time.and_then(|time| u64::try_from(time.as_nanos()).ok())
        .ok_or_else(|| format!("{value:?} is not a positive duration with a unit, such as 2s"))
}

fn bound_of(cost: Cost, bound: &[&str]) -> Result<f64, String> {
    const SIZES: [(&str, u32); 7] = [
        ("B", 1),
        ("KiB", 1 << 10),
        ("MiB", 1 << 20),
        ("GiB", 1 << 30),
        ("kB", 1_000),
        ("MB", 1_000_000),
        ("GB", 1_000_000_000),
    ];
    let (word, units, example): (&str, &[(&str, u32)], &str) = match cost {
        Cost::Cpu => return time(bound).map(|time| time as f64),
        Cost::Throughput => ("over", &[("/s", 1), ("", 1)], "900/s"),
        Cost::Memory | Cost::Data | Cost::Written | Cost::Sent => ("under", &SIZES, "64MiB"),
        Cost::Files | Cost::Threads | Cost::Syncs | Cost::Messages => ("under", &[("", 1)], "12"),
    };
    let text = bound.strip_prefix(&[word]).unwrap_or_default().join(" ");
    let in_unit = |&(unit, size): &(&str, u32)| {
        Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * f64::from(size))
    };
    let value = units.iter().find_map(in_unit).filter(|value| value.is_finite() && *value > 0.0);
    value.ok_or_else(|| format!("{cost} needs a bound such as `{word} {example}`"))
}
