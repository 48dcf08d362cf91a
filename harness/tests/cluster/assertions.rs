//! Assertions inside a user's server, in runs and in searches with its adapter file.

use std::fs;
use std::path::Path;

use serde_json::Value;
use test_runner::Requirement::{Namespaces, Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("assertions::a_violation_survives_a_kill", &[Namespaces, Python], || {
            survives("real", "kill")
        }),
        Test::ci(
            "assertions::a_violation_survives_a_simulated_power_loss",
            &[Simulation, Python],
            || survives("sealed", "power-loss"),
        ),
        Test::ci(
            "assertions::those_that_hold_are_a_valid_check",
            &[Namespaces, Python],
            those_that_hold_are_a_valid_check,
        ),
        Test::full(
            "assertions::a_search_has_a_finding_for_each",
            &[Simulation, Python],
            a_search_has_a_finding_for_each,
        ),
        Test::ci(
            "assertions::a_search_counts_its_preflight",
            &[Namespaces, Python],
            a_search_counts_its_preflight,
        ),
        Test::ci(
            "assertions::a_search_ends_if_nodes_do_not_start",
            &[Namespaces, Python],
            a_search_ends_if_nodes_do_not_start,
        ),
    ]
}

const GAPS: &str = r#"always "the <log> has no gaps" was false on n1 (start 1)"#;

/// A folder with `mine.toml`, whose server has this switch.
fn folder_with(switch: &str) -> TestFolder {
    let dir = TestFolder::new();
    let adapter_file = format!(
        r#"
        format = 2
        workloads = ["register"]
        node.start = ["python3", "{{{{ here }}}}/asserting.py", "{{{{ ip }}}}", "{{{{ port }}}}", "{{{{ data }}}}", "{switch}"]
        client.run = ["python3", "{{{{ here }}}}/asserting.py"]
        hunt.options = {{ nodes = [1], faults = ["kill"], rate = [30], keys = [1] }}
        "#
    );
    fs::write(dir.path().join("mine.toml"), adapter_file).expect("the folder is ours");
    fs::write(dir.path().join("asserting.py"), include_str!("asserting.py")).expect("it is ours");
    dir
}

/// Makes a run in which the only node has this fault. Returns what it printed.
fn run(dir: &TestFolder, world: &str, fault: &str, code: i32) -> String {
    let scenario = format!(
        "format = 1\n\
         options = {{ world = '{world}', nodes = 1, keys = 1, rate = 30, time-limit = '4s' }}\n\
         step = [{{ at = '1s', for = '500ms', fault = '{fault}', variant = 'all' }}]"
    );
    fs::write(dir.path().join("steps.toml"), scenario).expect("the folder is ours");
    let ended = dir.run(&["--adapter=mine.toml", "--scenario=steps.toml"]);
    ended.assert_code(code);
    ended.stdout + &ended.details
}

fn survives(world: &str, fault: &str) {
    let dir = folder_with("broken");
    let printed = run(&dir, world, fault, 1);
    for text in [GAPS, "asserting.py:7 in serve", "index = 17", "was reached on n1."] {
        assert!(printed.contains(text), "{text} in {printed}");
    }
    // The negative control may fail too, and then its folder is kept.
    let group = dir.path().join(format!("results/register-{fault}"));
    let mut runs = dir.runs().into_iter();
    let folder = runs.find(|run| run.starts_with(&group)).expect("the run has a folder");
    assert!(folder.join("assertions/n1-2.jsonl").exists(), "the node was started again");
    for file in ["report.html", "junit.xml"] {
        let text = fs::read_to_string(folder.join(file)).expect("the run has it");
        assert!(text.contains("the &lt;log&gt; has no gaps") && !text.contains("<log>"), "{file}");
    }
    let again = dir.run(&["report", &folder.to_string_lossy()]);
    again.assert_code(1);
    assert!(again.stdout.contains(GAPS), "{}", again.stdout);
}

fn those_that_hold_are_a_valid_check() {
    let printed = run(&folder_with("correct"), "real", "kill", 0);
    let line = "assertions: no violation in 3 evaluated assertions; this run did not reach 1";
    assert!(printed.contains(line), "{printed}");
}

/// The server breaks its assertions after a restart. It exits in a simulation, whose programs lack
/// the variables of the test.
fn a_search_has_a_finding_for_each() {
    let dir = folder_with("real-only");
    let limits = ["--jobs=1", "--time-limit=7s", "--budget=40s", "--findings=2"];
    let first = dir.expect_run(1, &[&["hunt", "--adapter=mine.toml"][..], &limits].concat());
    assert_eq!(first.stderr.matches("so all runs are real").count(), 1, "{}", first.stderr);
    let missed = r#"not reached: reachable "a snapshot is taken" at asserting.py:7"#;
    assert!(first.stdout.contains(missed), "{}", first.stdout);
    let (_, folder) = first.stdout.rsplit_once("--continue ").expect("a command");
    let folder = dir.path().join(folder.trim());
    let folder = folder.to_str().expect("the path is text");

    let elsewhere = folder_with("real-only");
    let other = elsewhere.expect_run(254, &["hunt", "--continue", folder, "--adapter=mine.toml"]);
    assert!(other.stderr.contains("is a search of mine"), "{}", other.stderr);
    elsewhere.expect_run(1, &["hunt", "--continue", folder, "--world=real", "--budget=1s"]);

    let read = |file| fs::read_to_string(Path::new(folder).join(file)).expect("the search has it");
    let findings: Vec<Value> = serde_json::from_str(&read("findings.json")).expect("it is JSON");
    let kinds: Vec<&Value> = findings.iter().map(|finding| &finding["kind"]).collect();
    let expected = [
        r#"assertions: always "the <log> has no gaps""#,
        r#"assertions: unreachable "two leaders""#,
    ];
    assert_eq!(kinds, expected);
    assert_eq!(findings[0]["repeated"], findings[1]["repeated"], "they share their run");
    assert!(read("index.html").contains("a snapshot is taken"));
    assert!(read("summary.md").contains("a snapshot is taken"));
}

fn a_search_counts_its_preflight() {
    let arguments = ["hunt", "--adapter=mine.toml", "--world=real", "--budget=1s"];
    let printed = folder_with("broken").expect_run(1, &arguments).stdout;
    assert!(printed.contains(GAPS) && printed.contains("findings    2"), "{printed}");
}

fn a_search_ends_if_nodes_do_not_start() {
    let dir = folder_with("correct");
    fs::write(dir.path().join("asserting.py"), "raise SystemExit('no licence')")
        .expect("it is ours");
    let ended = dir.expect_run(254, &["hunt", "--adapter=mine.toml"]);
    assert!(ended.stderr.contains("does not work in a short real run"), "{}", ended.stderr);
    assert!(!ended.stdout.contains("findings"), "{}", ended.stdout);
}
