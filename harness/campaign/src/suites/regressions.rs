//! Compares the metrics of a night with those of earlier nights. Pure.
//!
//! A regression carries its baseline from night to night. So it stays until the metric is back or
//! the user begins a new baseline, even after `prune` has removed the last good night.

use std::collections::BTreeSet;

use report::exit_code::Exit;
use report::words;
use serde::{Deserialize, Serialize};

use super::record::{Record, SuiteRunRecord};
use super::{last_good, trends};
use crate::comparison::case_metrics::CaseMetrics;
use crate::comparison::nights::decisive_metrics;
use crate::comparison::rule::Conditions;
use crate::comparison::series::{Kind, NOT_SERVED, Series};
use crate::comparison::turns::Pairs;
use crate::evaluation::{FailureAge, Item, ItemKind, Novelty};

/// Maximum number of suite runs in a baseline.
const BASELINE_NIGHTS: usize = 7;
/// Longest value of an option in a line, in characters.
const VALUE_LENGTH_MAX: usize = 80;

const NEEDS_TURNS: &str = "the machine or the seed may be the cause; hint: run the suite with --last-good \
    and the earlier version to decide that, or pass --new-baseline to accept the slowdown";
const NOISY_TURNS: &str = "the interleaved runs were too noisy to prove a regression; hint: \
                           repeat the suite on a quieter machine or with a longer time-limit, or \
                           pass --new-baseline to accept the slowdown";

/// Options of `suite` and `merge`.
#[derive(Debug, Clone, Copy, Default, clap::Args, Serialize, Deserialize)]
pub struct RegressionArgs {
    /// Exit with 1 if a metric is worse than in earlier runs of the suite, and with 2 for a clear
    /// slowdown that the machine may have caused
    #[arg(long)]
    pub fail_on_regression: bool,
    /// Accept this suite run's metrics as the baseline for later suite runs
    #[arg(long)]
    pub(crate) new_baseline: bool,
}

/// The result of comparing the metrics of a suite run with those of earlier suite runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Changes {
    #[serde(flatten)]
    pub(super) options: RegressionArgs,
    /// The number of metrics that had a baseline.
    pub(super) compared: usize,
    pub(super) regressions: Vec<Change>,
    /// The slowdowns that are too large to ignore, although the machine or the seed may have caused them.
    #[serde(default)]
    pub(super) undecided: Vec<Change>,
    /// A line for each smaller change that the machine or the seed may have caused.
    pub(super) uncertain: Vec<String>,
    /// A line for each regression that has ended with this suite run.
    pub(super) ended: Vec<String>,
}

/// A metric that is worse than its baseline.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) case: String,
    #[serde(rename = "figure")]
    pub(super) metric: String,
    baseline: Series,
    now: Series,
    /// As in the [`Conditions`] of the first suite run with the change.
    runs_with_other_seeds: Option<usize>,
    /// The first suite run with the change, and its commit.
    since: String,
    /// The newest suite run of the baseline, and its commit.
    last_good: String,
    /// The inputs that differ between the suite runs `last_good` and `since`.
    inputs: Vec<String>,
    /// `last_good` and `since` in the form for the table of results. Empty in the records of earlier releases.
    #[serde(default)]
    age: FailureAge,
    /// Whether interleaved A/B runs with the last good version have shown the change. Then only such runs can end it.
    #[serde(default)]
    is_from_turns: bool,
}

impl Change {
    fn ongoing(&self) -> Change {
        Change { age: FailureAge { status: Novelty::Ongoing, ..self.age.clone() }, ..self.clone() }
    }

    /// The line that reports the end of this regression.
    fn end(&self, now: &Series) -> String {
        format!("{}: {} is {}", self.case, self.metric, now.median_text())
    }

    /// Such as `register kill: failover after kill went from 600 ms to 1.8 s (x 3.00)`.
    pub(super) fn title(&self) -> String {
        format!("{}: {}", self.case, self.title_without_case())
    }

    pub(super) fn kind(&self) -> Kind {
        self.now.kind
    }

    /// The factor by which the median has become worse.
    pub(super) fn worsening_factor(&self) -> f64 {
        self.now.median() as f64 / self.baseline.median().max(1) as f64
    }

    /// The title without the case.
    pub(super) fn title_without_case(&self) -> String {
        let Change { metric, baseline, now, .. } = self;
        let mut text =
            format!("{metric} went from {} to {}", baseline.median_text(), now.median_text());
        if now.kind != Kind::Unserved && baseline.median() > 0 && now.median() < NOT_SERVED {
            text += &format!(
                " (x {:.2})",
                now.kind.value(now.median()) / now.kind.value(baseline.median())
            );
        }
        text
    }

    pub(super) fn details(&self) -> String {
        let source = match self.is_from_turns {
            true => "Measured in the median pair of interleaved runs of the two versions; only a \
                 suite run with --last-good or --new-baseline clears this regression"
                .to_owned(),
            false => {
                format!("Medians of {} and {} samples", self.baseline.count(), self.now.count())
            }
        };
        let mut text =
            format!("Worse since {}; last good in {}. {source}.", self.since, self.last_good);
        if !self.inputs.is_empty() {
            text += &format!(" Also changed: {}.", self.inputs.join("; "));
        }
        text
    }
}

impl Changes {
    pub(super) fn should_fail_suite(&self) -> bool {
        self.options.fail_on_regression && !self.regressions.is_empty()
    }

    /// An item for each regression and each undecided slowdown, and for each regression that has ended.
    pub(super) fn items(&self, record: &Record) -> impl Iterator<Item = Item> {
        let item = move |change: &Change, kind: fn(String) -> ItemKind, exit| Item {
            reasons: vec![change.details()],
            age: Some(change.age.clone()),
            runs: crate::outcome::Executions::only_runs(
                record.runs_of(&change.case).filter(|it| !it.repetition).count() as u64,
            ),
            cases: [change.case.clone()].into(),
            page: Some(trends::link(&change.case)),
            command: record
                .runs_of(&change.case)
                .next()
                .map(|run| run.portable_command.as_ref().unwrap_or(&run.command).clone()),
            ..Item::new(
                kind(format!("{}: {}", change.case, change.metric)),
                if self.options.fail_on_regression { exit } else { Exit::Valid },
                change.title(),
            )
        };
        let open =
            self.regressions.iter().map(move |it| item(it, ItemKind::Regression, Exit::Invalid));
        let undecided = self.undecided.iter().map(move |change| Item {
            detail: Some(if change.is_from_turns { NOISY_TURNS } else { NEEDS_TURNS }.to_owned()),
            ..item(change, ItemKind::UndecidedSlowdown, Exit::Unknown)
        });
        open.chain(undecided).chain(self.ended.iter().map(|line| Item {
            age: Some(FailureAge { status: Novelty::Gone, ..FailureAge::default() }),
            ..Item::new(ItemKind::Past, Exit::Valid, format!("Back at the baseline: {line}"))
        }))
    }

    pub(super) fn regression(&self, case: &str, metric: &str) -> Option<&Change> {
        self.regressions.iter().find(|change| change.case == case && change.metric == metric)
    }

    /// Compares the suite run `name` with the `earlier` suite runs, which are newest first.
    pub(super) fn since_earlier_runs(
        name: &str,
        record: &Record,
        earlier: &[SuiteRunRecord],
        options: RegressionArgs,
    ) -> Changes {
        let mut changes = Changes { options, ..Changes::default() };
        if options.new_baseline {
            return changes;
        }
        let metrics = decisive_metrics(&record.metrics);
        let not_run = CaseMetrics::default();
        for case in BTreeSet::from_iter(record.metrics.keys().chain(record.turns.keys())) {
            let tonight = record.metrics.get(case).unwrap_or(&not_run);
            let history = CaseHistory {
                case,
                tonight,
                earlier: comparable(case, tonight, earlier),
                record,
                name,
            };
            let turns = record.turns.get(case).map(|it| it.metrics.clone()).unwrap_or_default();
            for metric in BTreeSet::from_iter(tonight.series.keys().chain(turns.0.keys())) {
                let is_decided = turns
                    .has_regressed(metric, Conditions::between(tonight, tonight, metrics))
                    .is_some();
                let was_from_turns = history.open(metric).is_some_and(|it| it.is_from_turns);
                match turns.0.get(metric).filter(|it| {
                    is_decided || it.stays_undecided() || was_from_turns && it.is_worse().is_some()
                }) {
                    Some(pairs) => changes.add_turns(&history, metric, pairs),
                    None => changes.add(&history, metric, metrics),
                }
            }
        }
        changes.regressions.sort_by_key(|change| change.now.kind);
        changes
    }

    fn add_turns(&mut self, history: &CaseHistory<'_>, metric: &str, pairs: &Pairs) {
        self.compared += 1;
        let [baseline, now] = pairs.median_pair();
        let open = history.open(metric);
        // A night with an undecided slowdown was not good, so the slowdown keeps its first bad night.
        let change = open
            .or_else(|| history.undecided(metric))
            .map_or_else(|| history.change(metric, &baseline, &now), Change::ongoing);
        let change = Change { baseline, now, is_from_turns: true, ..change };
        if pairs.stays_undecided() && open.is_none() {
            self.undecided.push(change);
        } else if pairs.is_worse() != Some(false) {
            self.regressions.push(change);
        } else {
            self.ended.extend(open.map(|open| open.end(&change.now)));
        }
    }

    fn add(&mut self, history: &CaseHistory<'_>, metric: &str, metrics: usize) {
        let CaseHistory { case, tonight, .. } = *history;
        let Some((now, last)) = tonight.series.get(metric).zip(history.measured(metric).next())
        else {
            return;
        };
        self.compared += 1;
        let against =
            |earlier: &EarlierCase<'_>| Conditions::between(earlier.metrics, tonight, metrics);
        if let Some(open) = history.open(metric) {
            return self.follow(open, now, against(last));
        }
        let mut good = Vec::from_iter(
            history
                .measured(metric)
                .filter(|it| it.night.record.changes.regression(case, metric).is_none()),
        );
        // An undecided slowdown keeps its baseline, or the slow night would make the next night green.
        if let Some(open) = history.undecided(metric).filter(|it| !it.is_from_turns)
            && now.is_clearly_worse_than(&open.baseline, against(last))
        {
            return self.add_clear_slowdown(history, Change { now: now.clone(), ..open.ongoing() });
        }
        if now.kind == Kind::Cpu && good.iter().any(|it| !against(it).has_other_processor) {
            good.retain(|it| !against(it).has_other_processor);
        }
        good.truncate(BASELINE_NIGHTS);
        let seeds =
            BTreeSet::from_iter(good.iter().flat_map(|it| it.metrics.seeds.iter().copied()));
        let runs_with_other_seeds = tonight.runs_with_other_seeds(&seeds);
        let conditions = Conditions { runs_with_other_seeds, ..against(good[0]) };
        let nightly = Vec::from_iter(good.iter().map(|it| &it.metrics.series[metric]));
        let mut baseline = Series::new(now.kind, Vec::new());
        for (position, series) in nightly.iter().enumerate() {
            // Simulated nights with one seed repeat their samples, which are then no further evidence.
            if !nightly[..position].contains(series) {
                baseline.extend(series);
            }
        }
        let change = Change { runs_with_other_seeds, ..history.change(metric, &baseline, now) };
        if now.is_clearly_worse_than(&baseline, conditions) {
            self.add_clear_slowdown(history, change);
        } else if now.is_worse_than(&baseline, conditions) {
            match conditions.other_cause(now.kind) {
                Some(cause) => self.uncertain.push(format!("{}; {cause}", change.title())),
                None => self.regressions.push(change),
            }
        }
    }

    fn add_clear_slowdown(&mut self, history: &CaseHistory<'_>, change: Change) {
        if history.record.slowed_by_machine.contains(history.case) {
            let cause = "the last good version was just as slow on this machine";
            self.uncertain.push(format!("{}; {cause}", change.title()));
        } else {
            self.undecided.push(change);
        }
    }

    /// Ends an open regression of the previous suite run, or carries it forward.
    fn follow(&mut self, open: &Change, now: &Series, conditions: Conditions) {
        // A night with fewer runs must not end a regression by its wider margin.
        let conditions =
            Conditions { runs_with_other_seeds: open.runs_with_other_seeds, ..conditions };
        if open.is_from_turns {
            self.regressions.push(open.ongoing());
        } else if now.is_back_at(&open.baseline, conditions) {
            self.ended.push(open.end(now));
        } else {
            // Too few samples, or samples that were cut short early, say nothing new.
            let is_news = now.is_measured() && now.median() > open.baseline.median();
            self.regressions.push(Change {
                now: if is_news { now } else { &open.now }.clone(),
                ..open.ongoing()
            });
        }
    }
}

struct CaseHistory<'a> {
    case: &'a str,
    tonight: &'a CaseMetrics,
    /// The case in earlier suite runs, newest first.
    earlier: Vec<EarlierCase<'a>>,
    /// The record of this suite run, and (below) the name of its folder.
    record: &'a Record,
    name: &'a str,
}

impl CaseHistory<'_> {
    fn measured(&self, metric: &str) -> impl Iterator<Item = &EarlierCase<'_>> {
        self.earlier.iter().filter(move |it| it.metrics.series.contains_key(metric))
    }

    /// The regression that the metric had when it was last measured.
    fn open(&self, metric: &str) -> Option<&Change> {
        self.measured(metric).next()?.night.record.changes.regression(self.case, metric)
    }

    /// The undecided slowdown that the metric had when it was last measured.
    fn undecided(&self, metric: &str) -> Option<&Change> {
        let all = &self.measured(metric).next()?.night.record.changes.undecided;
        all.iter().find(|it| it.case == self.case && it.metric == metric)
    }

    /// A change that begins with this suite run.
    fn change(&self, metric: &str, baseline: &Series, now: &Series) -> Change {
        let last = self.measured(metric).next();
        Change {
            case: self.case.to_owned(),
            metric: metric.to_owned(),
            baseline: baseline.clone(),
            now: now.clone(),
            runs_with_other_seeds: None,
            since: self.record.label(self.name),
            age: FailureAge {
                status: Novelty::New,
                last_good: last
                    .map(|it| it.night.record.campaign.history.commit_or(&it.night.name)),
                first_bad: Some(self.record.campaign.history.commit_or(self.name)),
            },
            last_good: last.map_or("the version of --last-good".to_owned(), |it| {
                it.night.record.label(&it.night.name)
            }),
            // A case that the budget left out has only interleaved runs, whose inputs are not recorded.
            inputs: last
                .filter(|_| self.record.metrics.contains_key(self.case))
                .map(|it| changed_inputs(it.metrics, self.tonight))
                .unwrap_or_default(),
            is_from_turns: false,
        }
    }
}

struct EarlierCase<'a> {
    night: &'a SuiteRunRecord,
    metrics: &'a CaseMetrics,
}

/// The finished suite runs since the baseline began that ran the case in the same execution mode, without another
/// planted bug, and without a failure in a fault-free case.
fn comparable<'a>(
    case: &str,
    tonight: &CaseMetrics,
    earlier: &'a [SuiteRunRecord],
) -> Vec<EarlierCase<'a>> {
    let is_comparable = |metrics: &&CaseMetrics| {
        let bug = metrics.inputs.text("bug");
        metrics.inputs.is_simulated() == tonight.inputs.is_simulated()
            && (bug == "none" || bug == tonight.inputs.text("bug"))
    };
    let mut cases = Vec::new();
    let is_sound = |record: &Record| {
        record.finished.is_some() && last_good::fault_free_cases(record).all(|it| it != Some(false))
    };
    for night in earlier.iter().filter(|night| is_sound(&night.record)) {
        let metrics = night.record.metrics.get(case).filter(is_comparable);
        cases.extend(metrics.map(|metrics| EarlierCase { night, metrics }));
        if night.record.changes.options.new_baseline {
            break;
        }
    }
    cases
}

fn changed_inputs(before: &CaseMetrics, now: &CaseMetrics) -> Vec<String> {
    let short = |value: &str| words::shorten(value, VALUE_LENGTH_MAX);
    // The labels of the nights have the version.
    let changes =
        before.inputs.changes_to(&now.inputs).into_iter().filter(|it| it.name != "version");
    changes.map(|it| format!("{} from {} to {}", it.name, short(&it.a), short(&it.b))).collect()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use report::fixtures::MS;

    use super::*;
    use crate::suites::record::fixtures::{case, record, run};
    use crate::suites::{index, junit};

    const FAILING: RegressionArgs =
        RegressionArgs { fail_on_regression: true, new_baseline: false };

    fn metrics(world: &str, kind: Kind, ms: u64) -> CaseMetrics {
        let mut metrics = CaseMetrics::default();
        metrics.inputs.add(&[("world".to_owned(), world.to_owned())].into());
        let samples = (0..12).map(|sample| ms * MS + sample).collect();
        metrics.series.insert("time".to_owned(), Series::new(kind, samples));
        metrics
    }

    fn simulated(ms: u64) -> CaseMetrics {
        metrics("sealed", Kind::Failover, ms)
    }

    /// Adds a suite run as the newest, after a round trip through its stored form.
    fn add(
        nights: &mut Vec<SuiteRunRecord>,
        metrics: CaseMetrics,
        options: RegressionArgs,
    ) -> Record {
        let kill = case("register", "kill");
        let mut night = record(vec![kill.clone()], vec![run(&kill, 1, 0)]);
        let name = format!("night-{}", nights.len() + 1);
        night.version = format!("commit-{}", nights.len() + 1);
        night.metrics.insert(kill.id, metrics);
        night.changes = Changes::since_earlier_runs(&name, &night, nights, options);
        let stored = serde_json::to_string(&night).unwrap();
        nights.insert(0, SuiteRunRecord { name, record: serde_json::from_str(&stored).unwrap() });
        night
    }

    #[test]
    fn every_summary_says_what_became_worse_by_how_much_and_since_when() {
        let mut nights = Vec::new();
        add(&mut nights, simulated(600), FAILING);
        let summary = |night: &Record| night.summary(&night.evaluate(), "".as_ref());
        let calm = summary(&add(&mut nights, simulated(610), FAILING));
        for word in ["slower", "worse", "regress", "longer"] {
            assert!(!calm.text().to_lowercase().contains(word), "{}", calm.text());
        }
        let mut slow = add(&mut nights, simulated(900), FAILING);
        for text in [
            summary(&slow).text().to_owned(),
            slow.evaluate().terminal("".as_ref()),
            index::render(&slow, &slow.evaluate(), &[]),
            junit::render(&slow, &slow.evaluate()).unwrap(),
        ] {
            assert!(text.contains("time went from 600 ms to 900 ms (x 1.50)"), "{text}");
            assert!(
                text.contains("since night-3 (Breakwater commit-3); last good in night-2"),
                "{text}"
            );
        }
        assert_eq!(slow.evaluate().tally().exit_code(), 1);
        slow.changes.options.fail_on_regression = false;
        assert_eq!(
            (slow.evaluate().tally().exit_code(), &*slow.headline(&slow.evaluate())),
            (0, "valid, 1 regression")
        );
        assert!(!junit::render(&slow, &slow.evaluate()).unwrap().contains("<failure"));
    }

    #[test]
    fn a_regression_outlasts_its_baseline_until_the_metric_is_back() {
        let mut nights = Vec::new();
        add(&mut nights, simulated(600), FAILING);
        for _ in 0..10 {
            let night = add(&mut nights, simulated(900), FAILING);
            assert!(night.changes.regressions[0].since.starts_with("night-2 "));
            nights.truncate(3);
        }
        let fixed = add(&mut nights, simulated(620), FAILING).changes;
        assert!(!fixed.should_fail_suite() && fixed.ended.len() == 1);
        assert!(add(&mut nights, simulated(900), FAILING).changes.should_fail_suite());
    }

    #[test]
    fn a_clear_slowdown_of_real_runs_gives_exit_code_2_until_it_is_decided() {
        let mut nights = Vec::new();
        let mut night = |ms, options| {
            let night = add(&mut nights, metrics("real", Kind::Latency, ms), options);
            nights.truncate(1);
            night.evaluate()
        };
        let codes = [10, 15, 45, 45, 45].map(|ms| night(ms, FAILING).tally().exit_code());
        assert_eq!(codes, [0, 0, 2, 2, 2]);
        let only_listed = night(45, RegressionArgs::default());
        assert_eq!(only_listed.tally().exit_code(), 0);
        assert!(only_listed.terminal("".as_ref()).contains("hint: run the suite with --last-good"));
        night(45, RegressionArgs { new_baseline: true, ..FAILING });
        assert_eq!(night(45, FAILING).tally().exit_code(), 0);
    }

    #[test]
    fn interleaved_runs_keep_the_first_bad_night_of_an_undecided_slowdown() {
        let mut nights = Vec::new();
        let real = |ms| metrics("real", Kind::Latency, ms);
        let [_, _, mut night] = [10, 45, 45].map(|ms| add(&mut nights, real(ms), FAILING));
        let turns = night.turns.entry(night.cases[0].id.clone()).or_default();
        (0..20).for_each(|_| turns.metrics.add(&real(10), &real(45)));
        let changes = Changes::since_earlier_runs("night-3", &night, &nights[1..], FAILING);
        let details = changes.regressions[0].details();
        assert!(details.contains("since night-2") && details.contains("in night-1"), "{details}");
    }

    #[test]
    fn a_new_baseline_accepts_a_regression() {
        let mut nights = Vec::new();
        for ms in [600, 601, 602, 900] {
            add(&mut nights, simulated(ms), FAILING);
        }
        let accepting = RegressionArgs { new_baseline: true, ..FAILING };
        assert!(!add(&mut nights, simulated(900), accepting).changes.should_fail_suite());
        assert!(!add(&mut nights, simulated(910), FAILING).changes.should_fail_suite());
        assert!(add(&mut nights, simulated(1_300), FAILING).changes.should_fail_suite());
    }

    #[test]
    fn the_latency_of_one_run_with_another_seed_is_only_mentioned() {
        let with_seeds = |seeds: &[u64]| {
            let night = |ms, seeds: &[u64]| {
                let mut metrics = metrics("sealed", Kind::Latency, ms);
                metrics.seeds.extend(seeds);
                metrics
            };
            let mut nights = Vec::new();
            add(&mut nights, night(3, &[1, 2]), FAILING);
            add(&mut nights, night(7, seeds), FAILING).changes
        };
        let single = with_seeds(&[3]);
        assert!(!single.should_fail_suite() && single.uncertain.len() == 1);
        assert!(with_seeds(&[3, 4]).should_fail_suite());
    }

    #[test]
    fn a_real_case_fails_by_its_failover_and_only_mentions_its_latency() {
        let after = |world, kind| {
            let mut nights = Vec::new();
            add(&mut nights, metrics(world, kind, 600), FAILING);
            add(&mut nights, metrics("real", kind, 1_200), FAILING).changes
        };
        assert!(after("real", Kind::Failover).should_fail_suite());
        let latency = after("real", Kind::Latency);
        assert!(!latency.should_fail_suite() && latency.uncertain.len() == 1);
        assert_eq!(after("sealed", Kind::Failover).compared, 0);
    }

    #[test]
    fn nights_of_180_cases_with_random_faults_rarely_have_a_false_regression() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut nights = Vec::new();
        for number in 0..50 {
            let mut night = record(Vec::new(), Vec::new());
            for case in 0..180 {
                // A fault interrupts nothing, causes an election, or takes the quorum.
                let time =
                    |_| [20, 600, 3_000][rng.random_range(0..3)] * rng.random_range(MS..2 * MS);
                let series = Series::new(Kind::Failover, (0..3 + case % 10).map(time).collect());
                let mut metrics = simulated(0);
                metrics.series.insert("time".to_owned(), series);
                metrics.plans.insert(number);
                night.metrics.insert(case.to_string(), metrics);
            }
            night.changes =
                Changes::since_earlier_runs(&number.to_string(), &night, &nights, FAILING);
            nights.insert(0, SuiteRunRecord { name: number.to_string(), record: night });
        }
        // A regression is repeated until its metric is back, so the nights of its start count.
        let regressions = nights.iter().flat_map(|night| &night.record.changes.regressions);
        let starts = std::collections::BTreeSet::from_iter(regressions.map(|change| &change.since));
        assert!(starts.len() <= 1, "{starts:?}");
    }

    #[test]
    fn cpu_time_is_compared_on_one_model_of_processor() {
        let on = |processor: &str, ms| {
            let mut night =
                CaseMetrics { inputs: Default::default(), ..metrics("real", Kind::Cpu, ms) };
            night.inputs.add(&[("processor".to_owned(), processor.to_owned())].into());
            night
        };
        let mut nights = Vec::new();
        assert!(add(&mut nights, on("fast", 1), FAILING).lacks_baseline());
        assert!(!add(&mut nights, on("slow", 4), FAILING).changes.should_fail_suite());
        assert!(add(&mut nights, on("fast", 4), FAILING).changes.should_fail_suite());
    }
}
