//! Crosses each check with three situations: a broken system, missing evidence, and a healthy system.

use std::collections::{BTreeMap, BTreeSet};

use report::checklist::{self, OF_RUN};
use serde_json::{Value, json};
use test_runner::Requirement::{Busybox, OrdinaryUser, Python, Simulation};
use test_runner::Test;

use self::Situation::{BusyMachine, Compose, CutOff, Elsewhere, Nodes, Store};
use crate::project::{Project, WEB, assertion, load, service};

pub(crate) fn tests() -> Vec<Test> {
    let needs = [OrdinaryUser, Simulation, Python, Busybox];
    vec![
        Test::quick("every_check::has_a_row", &[], every_check_has_a_row),
        Test::ci("every_check::is_invalid_unknown_and_valid", &needs, each_row_holds).cpu_heavy(),
        Test::ci("every_check::a_waiver_is_named", &needs, a_waiver_is_named),
        Test::ci("every_check::a_crash_in_a_control_counts", &needs, a_crash_in_a_control_counts),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Situation {
    /// `checked.py` with these traits, and further options.
    Nodes(&'static str, &'static str),
    /// A healthy run that was killed before it examined its nodes.
    CutOff,
    /// The built-in store with these options.
    Store(&'static str),
    /// A web server, with a driver of this kind.
    Compose(&'static str),
    /// The named test has the situation, which takes too long to make twice.
    Elsewhere(&'static str),
    /// A machine without free CPU time, and one with it. No simulation has the first, so the unit test
    /// `what_a_starved_harness_sees_missed_is_unknown` has both.
    BusyMachine,
}

struct Row {
    check: &'static str,
    /// None for a check that only asks for evidence, and so is never invalid.
    broken: Option<Situation>,
    no_evidence: Situation,
    healthy: Situation,
}

const HEALTHY: Situation =
    Nodes("", "--rate 30 --step '1s for 300ms: power-loss one, after answer' --near 1s");
const BROKEN: Situation = Nodes(
    "forgets two-leaders digests-differ",
    "--rate 30 --step '1s for 300ms: kill n1' --limit 'p50 under 1ns' --waive control",
);
const CRASHES: Situation = Nodes("crashes", "--nodes 1 --rate 30");
/// Nothing succeeds, and the fault's event never comes.
const REFUSES: Situation = Nodes(
    "refuses",
    "--rate 30 --step '1s for 1s: kill one, after log: never' --waive control \
     --final-reads each-leader",
);
const SILENT: Situation = Nodes(
    "silent never-joins garbles slow stores-elsewhere",
    "--rate 10 --step '0s for 300ms: kill n1' --step '1s for 300ms: power-loss one, after log: never' \
     --near 1s",
);
const UNDECIDED: Situation = Nodes("", "--nodes 1 --time-limit 200ms --check-budget 1ns");
const PROBED: Situation = Nodes("", "--nodes 1 --time-limit 200ms");

fn table() -> Vec<Row> {
    let row = |check, broken, no_evidence, healthy| Row { check, broken, no_evidence, healthy };
    let store = Store("--final-reads each-leader");
    let upgraded = Elsewhere("upgrades::every_node_changes_its_program");
    let leases = Elsewhere("leases::a_run_outlasts_a_lease_or_is_unknown");
    let hang = Elsewhere("exit_codes::a_node_that_spins_is_a_finding");
    vec![
        row("linearizable", Some(BROKEN), REFUSES, HEALTHY),
        row("durability", Some(BROKEN), REFUSES, HEALTHY),
        row("exercised", None, REFUSES, HEALTHY),
        row("expiry", None, leases, leases),
        row("final-reads", None, REFUSES, HEALTHY),
        row("serving", Some(Elsewhere("claims::garbles")), CutOff, HEALTHY),
        row("complete", None, Nodes("crashes", "--nodes 1 --rate 30 --stop-at-crash"), HEALTHY),
        row("faults", None, REFUSES, HEALTHY),
        row("exercised-under-fault", None, REFUSES, HEALTHY),
        row("events", None, SILENT, HEALTHY),
        row("baseline", None, SILENT, HEALTHY),
        row("crash", Some(CRASHES), CutOff, HEALTHY),
        row("limit", Some(BROKEN), REFUSES, HEALTHY),
        row("agree", Some(BROKEN), SILENT, HEALTHY),
        row("terms", Some(BROKEN), SILENT, HEALTHY),
        row("replicas", Some(BROKEN), SILENT, HEALTHY),
        row("cluster", None, SILENT, HEALTHY),
        row("clients", None, SILENT, HEALTHY),
        row("leaders", None, REFUSES, store),
        row("control", Some(Nodes("crashes-when-new", POWER_LOSS)), SILENT, HEALTHY),
        row("rate-probe", Some(Nodes("crashes-under-load", "--nodes 1")), UNDECIDED, PROBED),
        row("commands", Some(Compose("fails")), Compose("hangs"), Compose("works")),
        row("assertions", Some(Compose("fails")), Compose("hangs"), Compose("works")),
        row("ends", None, Elsewhere("containers::no_verdict_guesses"), Compose("works")),
        row("upgrade", None, Elsewhere("upgrades::the_same_program_is_no_upgrade"), upgraded),
        row("progress", Some(hang), CutOff, HEALTHY),
        row("starved", None, BusyMachine, BusyMachine),
        // A healthy run has neither of these checks.
        row("disk-space", None, Elsewhere("low_disk::a_missed"), Elsewhere("valid_runs::")),
        row("traced", None, Elsewhere("crashes::a_crash_signal"), Elsewhere("valid_runs::")),
    ]
}

const POWER_LOSS: &str = "--rate 30 --step '1s for 300ms: power-loss n1'";

fn describe(project: &Project, traits: &str) {
    let digest = match traits {
        _ if traits.contains("digests-differ") => "['echo', '1', '{{ node }}']",
        _ if traits.contains("silent") => "['false']",
        _ => "['echo', '1', 'same']",
    };
    let adapter = format!(
        r#"format = 2
        workloads = ["register"]
        limit = ["served p50 under 1s"]
        options = {{ nodes = 3, keys = 2, recovery-limit = "2s" }}
        node.start = ["python3", "-S", "{{{{ here }}}}/checked.py", "{{{{ number }}}}", "{{{{ data }}}}",
            "{{{{ peers | map(attribute='address') | join(',') }}}}"]
        client = {{ run = ["python3", "-S", "{{{{ here }}}}/checked.py"], true-terms = true }}
        logs.agree.one-leader = 'leads term (?<key>\d+)'
        replica.digest = {digest}
        operators.transfer = ["true"]
        exits.shutdown = 143"#
    );
    project.write("test.toml", &adapter);
    project.write("checked.py", include_str!("checked.py"));
    project.write("traits", traits);
}

/// The worst verdict of each kind of check in a run of this situation.
fn verdicts(situation: Situation) -> BTreeMap<String, String> {
    let project = Project::new();
    let options = match situation {
        Nodes(traits, options) => {
            describe(&project, traits);
            format!("--adapter test.toml {options}")
        }
        CutOff => "--nodes 1 --rate 30".to_owned(),
        Store(options) => format!("--nodes 3 --rate 30 {options}"),
        Compose(kind) => {
            let holds = assertion("always", "the sum is right", kind != "fails");
            let (line, end) = match kind {
                "fails" => (holds, "exit 1"),
                "hangs" => ("echo '{ not JSON'".to_owned(), "sleep 1000"),
                _ => (holds, "true"),
            };
            let get = "wget -qO- http://db:8080/";
            let script = format!("set -e; {line} >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; {get}; {end}");
            project.write_script("t/serial_driver_get", &script);
            let services = json!({"db": service(WEB, json!({})), "load": load()});
            project.describe(services, "tests.command-timeout = '2s'");
            "--adapter test.toml".to_owned()
        }
        Elsewhere(_) | BusyMachine => unreachable!("another test makes it"),
    };
    let line = format!("--world sealed --faults none --seed 1 --time-limit 3s {options}");
    let mut ended = project.execute(&line);
    assert!(ended.code() <= Some(3), "{situation:?}: {ended:?}");
    if situation == CutOff {
        for file in ["facts.json", "node-checks.json", "node-failures.json", "results.json"] {
            let _ = std::fs::remove_file(project.dir.path().join("results/latest").join(file));
        }
        ended = project.execute("report results/latest");
    }
    let results: Value = serde_json::from_str(&project.text("results.json")).expect("it is JSON");
    let mut checks = results["checks"].as_array().expect("it is a list").clone();
    let rank = |check: &Value| ["valid", "unknown", "invalid"].map(|it| check["verdict"] != it);
    checks.sort_by_key(rank);
    let is_valid = checks.iter().all(|check| check["verdict"] == "valid");
    assert_eq!(ended.code() == Some(0), is_valid, "{situation:?}: {ended:?}");
    assert!(is_valid || situation != HEALTHY, "{}", ended.stdout);
    let text = |value: &Value| value.as_str().expect("it is text").to_owned();
    let kind = |check: &Value| checklist::kind(&text(&check["name"])).to_owned();
    checks.iter().map(|check| (kind(check), text(&check["verdict"]))).collect()
}

fn every_check_has_a_row() {
    let rows = BTreeSet::from_iter(table().iter().map(|row| row.check));
    let checks = BTreeSet::from_iter(OF_RUN.iter().map(|row| row.name).chain(["linearizable"]));
    assert_eq!(rows, checks);
    let tests = crate::tests();
    for Row { broken, no_evidence, healthy, .. } in table() {
        for situation in broken.into_iter().chain([no_evidence, healthy]) {
            let Elsewhere(name) = situation else { continue };
            assert!(tests.iter().any(|test| test.name().starts_with(name)), "no test {name}");
        }
    }
}

fn each_row_holds() {
    let mut runs = BTreeMap::new();
    let mut wrong = Vec::new();
    for Row { check, broken, no_evidence, healthy } in table() {
        let cells = [(broken, "invalid"), (Some(no_evidence), "unknown"), (Some(healthy), "valid")];
        for (situation, expected) in cells {
            let Some(situation) = situation.filter(|it| !matches!(it, Elsewhere(_) | BusyMachine))
            else {
                continue;
            };
            let seen = runs.entry(situation).or_insert_with(|| verdicts(situation)).get(check);
            if seen.map(String::as_str) != Some(expected) {
                wrong.push(format!("{check} is {seen:?} and not {expected} in {situation:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let rows = Vec::from_iter(table().into_iter().map(|row| row.check));
    for check in runs.values().flat_map(BTreeMap::keys) {
        assert!(rows.contains(&check.as_str()), "the check {check} has no row");
    }
}

fn a_waiver_is_named() {
    let project = Project::new();
    describe(&project, "never-joins digests-differ");
    let options = "--rate 30 --time-limit 2s --waive cluster,replicas";
    project.run(1, options, &["Invalid  replicas"]);
    describe(&project, "never-joins silent");
    let options = "--rate 30 --time-limit 2s --waive replicas,terms,agree";
    project.run(2, options, &["Unknown  cluster", "n3 served no operation"]);
    project.run(0, &format!("{options},cluster,serving"), &["(waived: --waive cluster)"]);
}

fn a_crash_in_a_control_counts() {
    let project = Project::new();
    describe(&project, "crashes-when-new");
    let suite = "reruns = 0
        options = { adapter = 'test.toml', world = 'sealed', rate = 30, time-limit = '2s' }
        matrix = [{ workloads = ['register'], faults = ['none'], options = [
            { step = '1s for 300ms: power-loss n1' }] }]";
    project.write("suite.toml", suite);
    project.expect(1, "suite suite.toml --seed 1 --explain-budget 0s", &["SIGSEGV"]);
}
