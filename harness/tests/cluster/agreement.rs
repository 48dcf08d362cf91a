//! The rules of `[logs.agree]` find lines that contradict each other, and notice if they match nothing.

use std::fs;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::defaults::replicas;
use crate::exit_codes::expect;

pub(crate) fn tests() -> Vec<Test> {
    let simulated = |name: &str, test: fn()| {
        Test::ci(&format!("agreement::{name}"), &[Python, Simulation], test)
    };
    vec![
        simulated("a_node_that_changes_its_mind_at_a_restart", changes_its_mind),
        simulated("a_rule_without_a_line_is_unknown", matches_nothing),
    ]
}

const RUN: &str = "--adapter=replicas.toml --world=sealed --seed=1 --time-limit=4s --rate=20";

/// A correct store whose nodes log `applied 1 N` at their Nth start.
fn logging_starts(pattern: &str) -> TestFolder {
    let dir = replicas("reads", &format!("logs.agree.same-entry = '{pattern}'"));
    let adapter = dir.path().join("replicas.toml");
    let text = fs::read_to_string(&adapter).expect("the file was written");
    let start = r#"node.start = ["sh", "-c", "echo >>$0/starts; echo applied 1 $(wc -l <$0/starts); exec \"$@\"", "{{ data }}", "#;
    fs::write(adapter, text.replace("node.start = [", start)).expect("it is our file");
    dir
}

fn changes_its_mind() {
    let dir = logging_starts(r"applied (?<key>\d+) (?<value>\w+)");
    expect(&dir, 0, &format!("{RUN} --faults=none"), "no contradiction in 3 log lines about 1 key");

    let scenario = "format = 1\n[[step]]\nat = '0.5s'\nfor = '0.3s'\nfault = 'pause'\nvariant = 'n3'\n\
                    [[step]]\nat = '2s'\nfor = '0.5s'\nfault = 'kill'\nvariant = 'n2'";
    fs::write(dir.path().join("s.toml"), scenario).expect("the folder is ours");
    expect(&dir, 1, &format!("{RUN} --scenario=s.toml --out=red"), "n2 logged 2 for 1 at 2.5");
    let report = fs::read_to_string(dir.path().join("red/latest/report.html")).expect("a report");
    assert!(report.contains("n1 logged “applied 1 1”") && report.contains("log of n2"));

    let shrunk = expect(&dir, 0, "shrink red/latest --budget=20s", "kill").stdout;
    assert!(!shrunk.contains("pause n3"), "{shrunk}");
    expect(&dir, 0, "accept red/latest --issue=https://example.org/1 --budget=0s", "");
    let accepted = fs::read_to_string(dir.path().join("accepted-findings.toml")).expect("a file");
    assert!(accepted.contains("name = \"same-entry\""), "{accepted}");
}

fn matches_nothing() {
    let dir = logging_starts(r"aplied (?<key>\d+)");
    expect(&dir, 2, &format!("{RUN} --faults=none"), "no log line matches `aplied");
    expect(&dir, 1, "doctor --adapter=replicas.toml", "logs.agree.same-entry");
}
