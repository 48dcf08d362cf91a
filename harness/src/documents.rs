//! Tests that compare the tables of `docs/` with the code that they describe.

use std::collections::BTreeSet;

use clap::Parser;
use nemesis::fault::{FAULTS, parse_faults};
use planted_bugs::{BUGS, benchmark};
use report::exit_code;
use runner::run::RunSpec;
use runner::run::prepare::resolved::ResolvedRun;
use runner::scenario::Scenario;
use workloads::registry::WORKLOADS;
use workloads::workload::Expectation;

const FAULTS_PAGE: &str = include_str!("../../docs/reference/faults.md");
const HISTORIES: &str = include_str!("../../docs/reference/histories.md");
const PLANTED_BUGS: &str = include_str!("../../server/planted-bugs/README.md");
const RUNS: &str = include_str!("../../docs/reference/runs.md");
const WORKLOADS_PAGE: &str = include_str!("../../docs/reference/workloads.md");

/// The rows of the first table below a heading, without its header.
fn table(document: &'static str, heading: &str) -> Vec<Vec<&'static str>> {
    let (_, below) = document.split_once(heading).expect("the page has this heading");
    let lines = below.lines().skip_while(|line| !line.starts_with('|'));
    let rows = lines.take_while(|line| line.starts_with('|')).skip(2);
    rows.map(|line| line.trim_matches('|').split('|').map(str::trim).collect()).collect()
}

/// The parts of a cell that are marked as code.
fn codes(cell: &str) -> Vec<&str> {
    cell.split('`').skip(1).step_by(2).collect()
}

fn run_args(options: &str) -> RunSpec {
    RunSpec::try_parse_from(options.split_whitespace())
        .unwrap_or_else(|error| panic!("{options}: {error}"))
}

#[test]
fn every_workload_has_a_row_with_what_it_expects() {
    let cell = |expectations: &[Expectation]| {
        let each = expectations.iter().map(|it| format!("`{}` {}", it.model, it.property));
        each.collect::<Vec<_>>().join("<br>")
    };
    let rows = table(WORKLOADS_PAGE, "## Expected properties");
    let found: Vec<_> = rows
        .iter()
        .map(|row| [row[0], row[1], if row[2] == "the same" { row[1] } else { row[2] }])
        .map(|row| row.map(str::to_owned))
        .collect();
    let expected = WORKLOADS.iter().map(|workload| {
        let name = format!("`{}`", workload.name);
        [name, cell(workload.expectations), cell(workload.local_expectations)]
    });
    assert_eq!(found, expected.collect::<Vec<_>>());
}

#[test]
fn every_fault_has_a_row() {
    let rows = table(FAULTS_PAGE, "## All faults");
    let found: Vec<&str> = rows.iter().flat_map(|row| codes(row[0])).collect();
    assert_eq!(found, FAULTS.iter().map(|kind| kind.name).collect::<Vec<_>>());
}

#[test]
fn all_draws_as_many_faults_as_the_page_says() {
    let all = FAULTS.iter().filter(|kind| !kind.needs_adapter()).count();
    let drawn = |options: &str| {
        let options = ResolvedRun::resolve(run_args(options)).expect("options of the page");
        all - options.left_out().len()
    };
    let sentence = format!(
        "{} of {all} in a minute, and all {} with `--time-limit 155s`",
        drawn("--faults all --interval 9s"),
        drawn("--faults all --interval 9s --time-limit 155s")
    );
    assert!(FAULTS_PAGE.contains(&sentence), "{sentence}");
}

#[test]
fn every_planted_bug_has_a_row_with_options_that_exist() {
    let headings = [
        "## Found by simulation",
        "## Found by a workload",
        "## Found under a fault",
        "## Modelled on published bugs",
        "### Held out",
    ];
    let rows: Vec<_> = headings.iter().flat_map(|it| table(PLANTED_BUGS, it)).collect();
    let mut found: Vec<_> = rows.iter().flat_map(|row| codes(row[0])).collect();
    let (_, rare) = PLANTED_BUGS.split_once("The rare bugs are").expect("the page lists them");
    found.extend(codes(rare));
    found.sort_unstable();
    let mut planted: Vec<_> = BUGS.iter().map(|bug| bug.name()).collect();
    planted.extend(benchmark::BUGS.iter().map(|bug| bug.name));
    planted.sort_unstable();
    planted.dedup();
    assert_eq!(found, planted);
    let held_out = table(PLANTED_BUGS, "### Held out").into_iter().map(|row| codes(row[0])[0]);
    assert!(held_out.eq(benchmark::BUGS.iter().filter(|bug| bug.is_held_out).map(|bug| bug.name)));

    let (mut workloads, mut faults) = (BTreeSet::new(), BTreeSet::new());
    for options in rows.iter().flat_map(|row| codes(row[1])) {
        let args = run_args(options);
        workloads.insert(args.workload.clone());
        match &args.scenario {
            Some(path) => {
                let scenario = Scenario::read(path).expect("a scenario");
                faults.extend(scenario.kinds().into_iter().map(str::to_owned));
            }
            None => {
                let kinds = parse_faults(&args.faults).expect("faults");
                faults.extend(kinds.iter().map(|it| it.name.to_owned()));
            }
        }
    }
    let missing = WORKLOADS.iter().filter(|it| !workloads.contains(it.name));
    assert_eq!(missing.map(|it| it.name).collect::<Vec<_>>(), [""; 0], "workloads without a bug");
    let missing = FAULTS.iter().filter(|it| !it.needs_adapter() && !faults.contains(it.name));
    assert_eq!(missing.map(|it| it.name).collect::<Vec<_>>(), [""; 0], "faults without a bug");
}

#[test]
fn every_model_has_a_row_with_its_values() {
    let rows = table(HISTORIES, "## Values by model");
    let found: BTreeSet<&str> = rows.iter().flat_map(|row| codes(row[0])).collect();
    let models = check::models();
    assert_eq!(found, models.iter().map(|(name, _)| name.as_str()).collect());
}

#[test]
fn runs_have_the_exit_codes_and_checks_of_the_page() {
    let codes_of_page: Vec<i32> =
        table(RUNS, "## Result").iter().map(|row| row[0].parse().unwrap()).collect();
    let codes_of_runs = [
        exit_code::VALID,
        exit_code::INVALID,
        exit_code::UNKNOWN,
        exit_code::NOT_RECOVERED,
        exit_code::BAD_USAGE,
        exit_code::HARNESS_FAILURE,
        exit_code::UNTESTABLE,
        exit_code::INTERRUPTED_TWICE,
    ];
    assert_eq!(codes_of_page, codes_of_runs);

    let pages = [RUNS, include_str!("../../docs/guides/unknown.md")].concat();
    for check in report::checklist::OF_RUN.iter().map(|row| row.name) {
        assert!(pages.contains(&format!("`{check}")), "no page names the check {check}");
    }
}
