//! Renders a campaign's items as JUnit tests. CI systems follow a test by its name, so no name contains a
//! seed, a count, a node or the number of a finding.

use std::collections::BTreeMap;
use std::time::Duration;

use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use report::exit_code::Exit;

use crate::evaluation::{Evaluation, Item, ItemKind};

const SHARDS_TEST: &str = "every shard has finished once";

/// The JUnit status of a test case that failed because of `items`. It is a success if there are none.
pub(crate) fn test_status(items: &[&Item]) -> TestCaseStatus {
    let worst = items.iter().find(|item| item.exit == Exit::Invalid).or(items.first());
    let Some(Item { exit, kind, .. }) = worst else { return TestCaseStatus::success() };
    let mut status = TestCaseStatus::non_success(match exit {
        Exit::Invalid => NonSuccessKind::Failure,
        _ => NonSuccessKind::Error,
    });
    let lines = items.iter().flat_map(|item| {
        let command = item.command.iter().map(|command| format!("repeat: {command}"));
        item.detail.iter().chain(&item.reasons).cloned().chain(command)
    });
    status
        .set_type(if matches!(kind, ItemKind::Regression(_)) { "regression" } else { exit.label() })
        .set_message(Vec::from_iter(items.iter().map(|item| item.title.as_str())).join("; "))
        .set_description(Vec::from_iter(lines).join("\n"));
    status
}

impl Evaluation {
    /// A failing test for each of `items`. Items that get the same name share a test.
    pub(crate) fn item_tests(&self, items: &[&Item]) -> Vec<TestCase> {
        let mut by_name: BTreeMap<String, Vec<&Item>> = BTreeMap::new();
        for item in items {
            let name = match &item.kind {
                ItemKind::Finding(number) | ItemKind::Suspect(number) => {
                    format!("finding: {}", self.findings[number - 1].signature().in_any_workload())
                }
                ItemKind::Regression(metric) | ItemKind::UndecidedSlowdown(metric) => {
                    metric.clone()
                }
                ItemKind::Unfinished => "the suite has finished".to_owned(),
                ItemKind::Shard => SHARDS_TEST.to_owned(),
                ItemKind::Inconclusive | ItemKind::Past => "everything was tested".to_owned(),
            };
            by_name.entry(name).or_default().push(item);
        }
        by_name.into_iter().map(|(name, items)| TestCase::new(name, test_status(&items))).collect()
    }

    /// The JUnit tests of a search that took `seconds`: one for the search itself, a failing test for each
    /// confirmed finding, and a skipped test for each accepted finding.
    pub(crate) fn search_tests(&self, name: &str, seconds: f64) -> TestSuite {
        let own = self.failing_items().filter(|item| item.kind != ItemKind::Shard);
        let (findings, others): (Vec<_>, Vec<_>) =
            own.partition(|item| matches!(item.kind, ItemKind::Finding(_)));
        let mut search = TestCase::new("the search has judged runs", test_status(&others));
        search.set_time(Duration::try_from_secs_f64(seconds).unwrap_or_default());
        let mut suite = TestSuite::new(name);
        suite.add_test_case(search).add_test_cases(self.item_tests(&findings));
        for entry in &self.entries {
            let mut status = TestCaseStatus::skipped();
            status.set_message(format!("{}; {}", entry.label.issue, entry.description));
            suite.add_test_case(TestCase::new(format!("accepted: {}", entry.label.title), status));
        }
        suite
    }

    /// The JUnit test about the shards of a merged campaign.
    pub(crate) fn shard_tests(&self) -> TestSuite {
        let problems = Vec::from_iter(self.failing_items().filter(|it| it.kind == ItemKind::Shard));
        let mut suite = TestSuite::new("shards");
        suite.add_test_case(TestCase::new(SHARDS_TEST, test_status(&problems)));
        suite
    }
}
