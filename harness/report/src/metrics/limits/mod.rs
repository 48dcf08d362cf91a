//! Limits on metrics, such as `failover under 2s`, and their checks.

mod parse;
mod unfamiliar;

use std::cell::LazyCell;
use std::fmt;
use std::ops::Range;

use workloads::checker::{Check, Verdict};

use super::{Cost, Period};
use super::{FaultMetrics, Latency, Measurement, Outage, Outcome, ScheduledOperation};
use super::{Pacing, Percentile, Phase, Scope};
use crate::results::RunInfo;
use crate::words;

/// A limit on one metric of a run. It is parsed from a sentence such as `quiet p99 under 50ms`.
#[derive(Debug, Clone, PartialEq)]
pub struct Limit {
    text: String,
    rule: Rule,
    /// Whether the limit applies to all runs of a system, whatever their faults.
    is_general: bool,
}

#[derive(Debug, Clone, PartialEq)]
enum Rule {
    Latency { scope: Scope, percentile: Percentile, is_of_served: bool, under: u64 },
    Availability { scope: Scope, percent: f64, may_equal: bool },
    Failover { kind: Option<String>, under: u64 },
    Recovery { kind: Option<String>, under: u64 },
    WriteOutage { under: u64 },
    Cost { cost: Cost, period: Period, bound: f64 },
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A way to count the operations whose metrics are in doubt.
#[derive(Clone, Copy)]
enum Reading {
    /// In favour of the system.
    Best,
    /// As the metrics of the run count them.
    Reported,
    /// Against the system.
    Worst,
}

/// The operations of a scope, counted under one [`Reading`].
#[derive(Default)]
struct Counted {
    due: u64,
    /// The latencies of the served operations, in ascending order.
    served: Vec<u64>,
}

struct Judgement {
    verdict: Verdict,
    summary: String,
    reason: Option<String>,
    /// The outage that has missed the limit.
    span: Option<Range<u64>>,
    has_samples: bool,
}

impl Judgement {
    fn without_samples(reason: impl Into<String>) -> Judgement {
        let summary = "not measured".to_owned();
        Judgement {
            verdict: Verdict::Unknown,
            summary,
            reason: Some(reason.into()),
            span: None,
            has_samples: false,
        }
    }
}

impl Limit {
    /// The kind of fault that the limit names, such as `kill` in `failover after kill under 2s`.
    pub fn fault_kind(&self) -> Option<&str> {
        match &self.rule {
            Rule::Latency { scope, .. } | Rule::Availability { scope, .. } => match &scope.phase {
                Phase::Fault(kind) => Some(kind),
                _ => None,
            },
            Rule::Failover { kind, .. } | Rule::Recovery { kind, .. } => kind.as_deref(),
            Rule::WriteOutage { .. } | Rule::Cost { .. } => None,
        }
    }

    /// Whether a run with these kinds of fault can measure the limit at all.
    pub fn applies_under(&self, kinds: &[&str]) -> bool {
        let needs_fault = match &self.rule {
            Rule::Latency { scope, .. } | Rule::Availability { scope, .. } => {
                ![Phase::All, Phase::Quiet].contains(&scope.phase)
            }
            Rule::Failover { .. } | Rule::Recovery { .. } => true,
            Rule::WriteOutage { .. } | Rule::Cost { .. } => false,
        };
        self.fault_kind().map_or(!needs_fault || !kinds.is_empty(), |kind| kinds.contains(&kind))
    }

    /// The time within which a healthy majority must serve, if the limit is about that.
    pub fn failover_time(&self) -> Option<std::time::Duration> {
        let Rule::Failover { under, .. } = self.rule else { return None };
        Some(std::time::Duration::from_nanos(under))
    }

    fn judge(&self, measurement: &Measurement<'_>) -> Judgement {
        match &self.rule {
            Rule::Latency { scope, percentile, is_of_served, under } => {
                let samples =
                    |it: &Counted| if *is_of_served { it.served.len() as u64 } else { it.due };
                let value = |it: &Counted| percentile.of(&it.served, samples(it));
                let reported = count(measurement, scope, Reading::Reported);
                let operations = words::format_count(samples(&reported), "operation");
                let Some(latency) = value(&reported) else {
                    let needed = words::count(percentile.samples_min());
                    let reason = format!("there are {operations}, but {percentile} needs {needed}");
                    return Judgement::without_samples(reason);
                };
                let summary = format!("{percentile} of {operations} is {latency}");
                let is_met = |it: &Counted| Some(value(it)? < Latency::Served(*under));
                of_operations(measurement, scope, summary, is_met)
            }
            Rule::Availability { scope, percent, may_equal } => {
                let Counted { due, served } = count(measurement, scope, Reading::Reported);
                if due == 0 {
                    return Judgement::without_samples("no such operation was scheduled");
                }
                let served = served.len() as u64;
                let summary = format!(
                    "{} served: {} of {}",
                    words::format_percent(served, due),
                    words::count(served),
                    words::format_count(due, "operation")
                );
                of_operations(measurement, scope, summary, |counted| {
                    let share = 100.0 * counted.served.len() as f64 / counted.due as f64;
                    (counted.due > 0).then_some(share > *percent || *may_equal && share == *percent)
                })
            }
            Rule::Failover { under, .. } => {
                let mut outages = self.outages(measurement, |fault| fault.failover);
                // The limit of a system is meant for runs with short faults too.
                let is_short = |it: &PlacedOutage| it.ended_by_heal && it.outage.at_least < *under;
                if self.is_general && !outages.iter().all(is_short) {
                    outages.retain(|it| !is_short(it));
                }
                // Without a majority a failover can only begin with the heal, and meets no limit.
                let after_heals = self.outages(measurement, |fault| fault.write_outage_after_heal);
                outages.extend(
                    after_heals
                        .into_iter()
                        .filter(|it| !self.is_general && it.outage.at_least >= *under),
                );
                let lack = match self.faults(measurement).any(|fault| fault.has_no_majority) {
                    true => {
                        "no such fault left a healthy majority that received a write; set a limit \
                         on `recovery` or `write outage` instead"
                    }
                    false => "no write was attempted during such a fault",
                };
                let mut judgement = of_outages(measurement, &outages, *under, lack);
                if judgement.verdict == Verdict::Valid && self.has_kept_leader(measurement) {
                    judgement.summary += "; no other node took over, \
                                          which only a longer fault of the leader can test";
                }
                judgement
            }
            Rule::Recovery { under, .. } => {
                let outages = self.outages(measurement, |fault| fault.recovery);
                of_outages(measurement, &outages, *under, "no such fault was the last to be healed")
            }
            Rule::Cost { cost, period, bound } => of_cost(measurement, *cost, *period, *bound),
            Rule::WriteOutage { under } => {
                let outage = measurement.metrics.write_outage.map(|outage| PlacedOutage {
                    outage,
                    place: format!("from {} on", words::format_time(outage.start)),
                    ended_by_heal: false,
                });
                of_outages(measurement, outage.as_slice(), *under, "no write was scheduled")
            }
        }
    }

    fn faults<'a>(
        &self,
        measurement: &'a Measurement<'_>,
    ) -> impl Iterator<Item = &'a FaultMetrics> {
        let faults = measurement.metrics.faults.iter();
        faults.filter(|fault| self.fault_kind().is_none_or(|kind| kind == fault.kind))
    }

    /// Whether the system has a leader, and none of the faults led to another leader.
    fn has_kept_leader(&self, measurement: &Measurement<'_>) -> bool {
        self.faults(measurement).all(|it| it.leader.is_some() && it.leader_change.is_none())
    }

    fn outages(
        &self,
        measurement: &Measurement<'_>,
        metric: fn(&FaultMetrics) -> Option<Outage>,
    ) -> Vec<PlacedOutage> {
        let placed = |fault: &FaultMetrics| {
            let outage = metric(fault)?;
            let is_failover_limit = matches!(self.rule, Rule::Failover { .. });
            let (of_heal, time) = match !is_failover_limit || fault.failover.is_none() {
                true => ("the heal of ", fault.end),
                false => ("", fault.start),
            };
            let place =
                format!("after {of_heal}`{}` at {}", fault.description, words::format_time(time));
            Some(PlacedOutage {
                outage,
                place,
                ended_by_heal: is_failover_limit && fault.ended_by_heal,
            })
        };
        self.faults(measurement).filter_map(placed).collect()
    }
}

impl Measurement<'_> {
    /// One check for each limit among the options of the run, and in its adapter file.
    pub(crate) fn limit_checks(&self, run: &RunInfo) -> Vec<Check> {
        let mut checks: Vec<Check> = Vec::new();
        let alternatives = LazyCell::new(|| self.alternative_read_sets());
        let [own, general] = [&run.options.limits, &run.options.system.limits].map(|it| it.iter());
        for (text, is_general) in own.map(|it| (it, false)).chain(general.map(|it| (it, true))) {
            let name = format!("limit {text}");
            if checks.iter().all(|check| check.name != name) {
                let limit = text.parse().map(|limit| Limit { is_general, ..limit });
                let Judgement { verdict, summary, reason, span, .. } = match limit {
                    Ok(limit) => limit.judge(self).unless_in_doubt(&limit, &alternatives),
                    Err(error) => Judgement::without_samples(error),
                };
                // A trial at another load leaves the system's limits off its list. Runs without a list
                // had only the limits of the system that they could decide.
                let is_old = run.checklist.required.is_empty() && verdict != Verdict::Unknown;
                if !is_general || run.checklist.has(&name) || is_old {
                    checks.push(Check { reason, span, ..Check::new(&name, verdict, summary) });
                }
            }
        }
        checks
    }
}

fn count(measurement: &Measurement<'_>, scope: &Scope, reading: Reading) -> Counted {
    let mut counted = Counted::default();
    for operation in measurement.in_scope(scope) {
        let ScheduledOperation { due, end, queued, outcome, .. } = *operation;
        let of_harness = queued + measurement.load.stalled_time(due..end);
        let latency = match reading {
            Reading::Best if measurement.client_load >= 1.0 && outcome == Outcome::Dropped => {
                continue;
            }
            Reading::Best if measurement.load.was_starved(due..end + 1) => continue,
            Reading::Best => operation.latency().map(|latency| latency.saturating_sub(of_harness)),
            Reading::Reported => operation.latency(),
            Reading::Worst => operation.latency().filter(|_| !operation.is_presumed),
        };
        counted.due += operation.count;
        counted.served.extend(latency);
    }
    counted.served.sort_unstable();
    counted
}

/// Checks a limit on the metric of some operations. `is_met` returns `None` for too few operations.
fn of_operations(
    measurement: &Measurement<'_>,
    scope: &Scope,
    summary: String,
    is_met: impl Fn(&Counted) -> Option<bool>,
) -> Judgement {
    let knows_all_due =
        measurement.load.clients > 0 && measurement.load.pacing != Pacing::ClosedLoop;
    let readings = [Reading::Best, Reading::Reported, Reading::Worst];
    let verdict = match readings.map(|reading| is_met(&count(measurement, scope, reading))) {
        [Some(false), Some(false), _] => Verdict::Invalid,
        [_, Some(true), Some(true)] if knows_all_due => Verdict::Valid,
        _ => Verdict::Unknown,
    };
    let reason = (verdict == Verdict::Unknown).then(|| {
        let mut notes = measurement.metrics.notes.clone();
        notes.extend(measurement.load.starvation_warning());
        match notes.as_slice() {
            [] => "the limit is exceeded only because operations queued in the harness; raise \
                   --concurrency"
                .to_owned(),
            notes => notes.join("; "),
        }
    });
    Judgement { verdict, summary, reason, span: None, has_samples: true }
}

fn of_cost(measurement: &Measurement<'_>, cost: Cost, period: Period, bound: f64) -> Judgement {
    let value = match measurement.cost(cost, period) {
        Ok(value) => value,
        Err(reason) => return Judgement::without_samples(reason),
    };
    let summary = format!("{cost}: {}", cost.text(value));
    let is_met = if cost == Cost::Throughput { value > bound } else { value < bound };
    let phase = if period == Period::Quiet { Phase::Quiet } else { Phase::All };
    let row = measurement.metrics.row(&Scope { phase, ..Scope::default() });
    let has_asked_less = cost == Cost::Throughput
        && measurement.load.pacing == Pacing::OpenLoop
        && row.is_none_or(|row| value * (row.due as f64) < bound * row.served as f64);
    let mut nodes = measurement.samples.iter().flat_map(|it| it.nodes.values());
    let starvation = measurement.load.starvation_warning();
    let (verdict, reason) = match is_met {
        false
            if cost == Cost::Throughput
                && measurement.load.was_starved(0..measurement.load.end) =>
        {
            (Verdict::Unknown, starvation.as_deref())
        }
        false if has_asked_less => (
            Verdict::Unknown,
            Some(
                "fewer operations were scheduled than the limit needs; raise --rate, or use --rate 0",
            ),
        ),
        true if cost == Cost::Cpu && nodes.any(|it| it.may_lack_children) => (
            Verdict::Unknown,
            Some(
                "a node ignores SIGCHLD, so only a simulated run sees the CPU time of all its children",
            ),
        ),
        true => (Verdict::Valid, None),
        false => (Verdict::Invalid, None),
    };
    Judgement { verdict, summary, reason: reason.map(str::to_owned), span: None, has_samples: true }
}

struct PlacedOutage {
    outage: Outage,
    /// Such as "after `kill n2` at 3.000 s".
    place: String,
    /// Whether it is a failover that did not happen before the heal.
    ended_by_heal: bool,
}

/// Checks a limit against the worst outage. `lack` is the reason why there may be no outage.
fn of_outages(
    measurement: &Measurement<'_>,
    outages: &[PlacedOutage],
    under: u64,
    lack: &str,
) -> Judgement {
    let starved = |it: &Outage| measurement.load.starved_time(it.start..it.start + it.at_least);
    let verdict = |outage: &Outage| match outage.at_most {
        _ if outage.at_least - starved(outage) >= under => Verdict::Invalid,
        Some(at_most) if at_most < under => Verdict::Valid,
        _ => Verdict::Unknown,
    };
    let worst = outages.iter().max_by_key(|it| (verdict(&it.outage), it.outage.time));
    let Some(PlacedOutage { outage, place, ended_by_heal }) = worst else {
        return Judgement::without_samples(lack);
    };
    let verdict = verdict(outage);
    let reason = (verdict == Verdict::Unknown).then(|| match outage.at_most {
        _ if outage.at_least >= under => measurement.load.starvation_warning().unwrap_or_default(),
        None if *ended_by_heal => {
            "only the heal ended the outage, so there was no failover; make the fault longer than the limit"
                .to_owned()
        }
        None => "the next fault or the end of the load cut the measurement short".to_owned(),
        Some(at_most) => format!(
            "the operations show only that it lasted between {} and {}",
            words::duration(outage.at_least),
            words::duration(at_most)
        ),
    });
    let among = match outages.len() {
        1 => String::new(),
        count => format!(", the worst of {count} faults"),
    };
    let span = (verdict == Verdict::Invalid).then(|| outage.start..outage.start + outage.time);
    Judgement {
        verdict,
        summary: format!("{outage} {place}{among}"),
        reason,
        span,
        has_samples: true,
    }
}
