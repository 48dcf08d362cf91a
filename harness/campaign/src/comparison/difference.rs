//! The result of a comparison: a row for each metric, with its conclusion.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::rule::{CLEAR_SLOWDOWN, MACHINE, SHARE_MIN};
use super::series::{Kind, NOT_SERVED, Series};

/// Version of the `--json` output.
const FORMAT: u32 = 2;

/// Medians that differ by more than this factor are never called equal.
const VISIBLE_FACTOR: f64 = 1.2;

const METHOD: &str = "Each value is the median of a metric's samples: one for each fault, for each \
                      slice of fault-free time, or for each run. A difference is reported \
                      according to the rule for regressions in docs/reference/suites.md.";

/// The caveat shown for a drop in availability that the runs neither prove nor rule out.
pub(super) const MAY_SERVE_LESS: &str =
    "more runs are needed to tell how much lower B's availability is";

/// The comparison of two groups of runs.
#[derive(Debug, Clone, Serialize)]
pub struct Comparison {
    /// Version of this format.
    pub format: u32,
    /// The baseline.
    pub a: RunGroup,
    /// The group that is compared with the baseline.
    pub b: RunGroup,
    /// Descriptions of the options that differ between the groups.
    pub(crate) unlike: Vec<String>,
    /// The cases that were not compared, because only one side has metrics for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub uncompared: Vec<String>,
    /// One row for each metric.
    pub rows: Vec<Row>,
    /// A description of the statistical method.
    pub method: &'static str,
}

impl Comparison {
    /// Puts the regressions first, and then the other rows in which B is worse.
    pub(super) fn new(
        a: RunGroup,
        b: RunGroup,
        unlike: Vec<String>,
        uncompared: Vec<String>,
        mut rows: Vec<Row>,
    ) -> Comparison {
        // A wrong answer can be faster than a right answer.
        if b.verdicts.contains_key("invalid") && !a.verdicts.contains_key("invalid") {
            rows.iter_mut().for_each(|row| row.withhold_praise("B has invalid runs"));
        }
        rows.sort_by_key(|row| (!row.is_regression, row.difference != Difference::Worse));
        Comparison { format: FORMAT, a, b, unlike, uncompared, rows, method: METHOD }
    }

    /// Number of metrics for which both groups have enough data.
    pub(super) fn measured_metric_count(&self) -> usize {
        self.rows.iter().filter(|row| row.difference != Difference::NotMeasured).count()
    }

    /// Number of metrics in which B is worse by enough to fail `--fail-on-regression`.
    pub fn regression_count(&self) -> usize {
        self.rows.iter().filter(|row| row.is_regression).count()
    }

    /// Whether B's availability was clearly lower than A's, but in too few samples to count as a regression.
    pub fn may_serve_less(&self) -> bool {
        self.rows.iter().any(|row| row.caveat == Some(MAY_SERVE_LESS))
    }

    /// Whether real runs of B were worse, but too few of them were interleaved with runs of A to prove it.
    pub fn needs_turns(&self) -> bool {
        let is_slower =
            |row: &Row| row.difference == Difference::Worse && row.caveat == Some(MACHINE);
        self.regression_count() == 0
            && (self.has_clear_slowdown() || self.rows.iter().any(is_slower))
    }

    /// Whether B was slower by too much to ignore, although that does not prove a regression.
    pub fn has_clear_slowdown(&self) -> bool {
        self.rows.iter().any(|row| row.caveat == Some(CLEAR_SLOWDOWN))
    }

    /// Whether both groups have operations, and at least one metric could be compared.
    pub fn has_evidence(&self) -> bool {
        self.a.operations > 0 && self.b.operations > 0 && self.measured_metric_count() > 0
    }
}

/// A summary of one of the two compared groups of runs.
#[derive(Debug, Clone, Default, Serialize)]
pub struct RunGroup {
    /// The name that the caller gave the group.
    pub name: String,
    /// Names of the runs.
    pub runs: Vec<String>,
    /// Number of runs with each verdict.
    pub verdicts: BTreeMap<String, usize>,
    /// Number of operations.
    pub operations: u64,
    /// Caveats about the metrics of the runs, one sentence each.
    pub notes: BTreeSet<String>,
}

/// The comparison of one metric between the groups A and B.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// The display name of the metric, such as `quiet latency p99`.
    pub name: String,
    /// Unit of the numbers.
    pub unit: Unit,
    /// The median in A.
    pub a: f64,
    /// The median in B.
    pub b: f64,
    /// B / A, or B - A for shares. None for a ratio with 0 or with "not served".
    pub change: Option<f64>,
    /// The two medians, formatted for display.
    #[serde(skip)]
    pub(super) texts: [String; 2],
    /// Probability that chance alone causes such a change, from 0 to 1.
    pub chance: Option<f64>,
    /// The conclusion about the change, which takes the number of compared metrics into account.
    pub difference: Difference,
    /// Whether A's value is only a lower bound, because the measurement of an outage was cut short.
    pub(super) a_is_lower_bound: bool,
    pub(super) b_is_lower_bound: bool,
    /// The reason why the change may not mean what it seems to.
    pub(super) caveat: Option<&'static str>,
    pub(super) is_regression: bool,
}

impl Row {
    /// A row with the medians of two series, and no conclusion yet.
    pub(super) fn new(name: String, in_a: &Series, in_b: &Series) -> Row {
        let unit = Unit::of(in_b.kind);
        let [a, b] = [in_a, in_b].map(|series| series.kind.value(series.median()));
        let has_ratio = a > 0.0 && a.max(b) < NOT_SERVED as f64;
        Row {
            name,
            unit,
            a,
            b,
            change: if unit == Unit::Served { Some(b - a) } else { has_ratio.then(|| b / a) },
            texts: [in_a, in_b].map(Series::median_text),
            chance: None,
            difference: Difference::NotMeasured,
            a_is_lower_bound: in_a.is_lower_bound(),
            b_is_lower_bound: in_b.is_lower_bound(),
            caveat: None,
            is_regression: false,
        }
    }

    /// Withdraws the conclusion if it says that B is better. `reason` says why.
    fn withhold_praise(&mut self, reason: &'static str) {
        if self.difference == Difference::Better {
            self.difference = Difference::NotMeasured;
            self.caveat = Some(reason);
        }
    }

    /// Whether the medians differ by so much that a reader would see a difference, whatever the rule says.
    pub(super) fn looks_different(&self) -> bool {
        match self.unit {
            Unit::Served => (self.a - self.b).abs() > SHARE_MIN,
            _ => self.a.max(self.b) > VISIBLE_FACTOR * self.a.min(self.b),
        }
    }

    /// Whether B's availability dropped by enough for a regression, even if chance may be the cause.
    pub(super) fn has_served_less(&self) -> bool {
        self.unit == Unit::Served && self.a - self.b > SHARE_MIN
    }
}

/// The unit of the numbers of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    Nanoseconds,
    /// Operations per second.
    PerSecond,
    /// Share of the operations that were served, from 0 to 1.
    Served,
    Bytes,
    Count,
}

impl Unit {
    fn of(kind: Kind) -> Unit {
        match kind {
            Kind::Unserved => Unit::Served,
            Kind::Pace => Unit::PerSecond,
            Kind::Memory | Kind::Data | Kind::IoBytes => Unit::Bytes,
            Kind::Files | Kind::Threads | Kind::IoCount => Unit::Count,
            _ => Unit::Nanoseconds,
        }
    }
}

/// Withdraws "B is better" if B served fewer operations: a system that rejects some has more time for the rest.
pub(super) fn withhold_praise_if_less_served(rows: &mut [Row]) {
    let is_proven = |row: &Row| row.unit == Unit::Served && row.difference == Difference::Worse;
    if rows.iter().any(|row| is_proven(row) || row.has_served_less()) {
        rows.iter_mut().for_each(|row| row.withhold_praise("B served less"));
    }
}

/// Interpretation of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Difference {
    /// B is better, and chance does not explain it.
    Better,
    /// B is worse, and chance does not explain it.
    Worse,
    /// Chance may explain the change.
    NotSeen,
    /// One of the groups has too little data.
    NotMeasured,
}

impl Difference {
    /// The conclusion as text for display.
    pub fn display_text(self) -> &'static str {
        match self {
            Difference::Better => "B is better",
            Difference::Worse => "B is worse",
            Difference::NotSeen => "no significant difference",
            Difference::NotMeasured => "too few samples to compare",
        }
    }

    /// A symbol for the conclusion, so that the meaning does not depend on colour.
    pub fn symbol(self) -> &'static str {
        match self {
            Difference::Better => "▲",
            Difference::Worse => "▼",
            Difference::NotSeen => "=",
            Difference::NotMeasured => "–",
        }
    }
}
