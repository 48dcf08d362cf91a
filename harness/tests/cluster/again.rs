//! Scenarios; repeated runs; and commands that compare runs and look them up.

use std::fs;

use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "again::a_scenario_is_run_replayed_and_compared",
            &[],
            a_scenario_is_run_replayed_and_compared,
        ),
        Test::quick("again::a_scenario_that_cannot_be_run", &[], a_scenario_that_cannot_be_run),
    ]
}

const SCENARIO: &str = "\
format = 1

[options]
nodes = 3
time-limit = \"8s\"
keys = 1

[[step]]
at = \"2s\"
for = \"2s\"
fault = \"pause\"
variant = \"one\"
seed = \"7\"
";

fn a_scenario_is_run_replayed_and_compared() {
    let dir = TestFolder::new();
    fs::write(dir.path().join("pause.toml"), SCENARIO).expect("the folder is ours");
    dir.expect_run(0, &["--scenario", "pause.toml", "--rate", "100", "--seed", "1"]);
    let run = dir.only_run();
    run.assert_valid();
    let paused = run.installed("pause");
    assert_eq!(paused.len(), 1);
    let options = &run.json("run.json")["options"];
    // The command line takes precedence over the scenario, and the scenario over the defaults.
    assert_eq!((&options["rate"], &options["nodes"]), (&100.0.into(), &3.into()));
    assert!(run.text("roles.jsonl").lines().count() > 5);

    let replayed = dir.run(&["replay", run.path()]);
    replayed.assert_code(0);
    for line in ["verdict        the same: valid", "faults         the same: 1 pause"] {
        assert!(replayed.stdout.contains(line), "{}", replayed.stdout);
    }
    let compared = dir.run(&["compare", run.path(), run.path(), "--html", "compared.html"]);
    compared.assert_code(0);
    assert!(compared.stdout.contains("throughput"), "{}", compared.stdout);
    assert!(dir.path().join("compared.html").exists());
    let shrunk = dir.run(&["shrink", run.path()]);
    shrunk.assert_code(254);
    assert!(shrunk.stderr.contains("there is nothing to shrink"), "{}", shrunk.stderr);
}

fn a_scenario_that_cannot_be_run() {
    let dir = TestFolder::new();
    let step = "[[step]]\nat = \"3s\"\nfor = \"2s\"\nfault = \"kill\"\n";
    for (text, words) in [
        ("format = 9", "unknown format 9"),
        ("format = 1\n[options]\nkettle = 3", "--kettle"),
        (&format!("format = 1\n{step}variant = \"sideways\""), "hint: one of "),
        (
            &format!("format = 1\n[options]\ntime-limit = \"4s\"\n{step}"),
            "hint: use --time-limit 5s",
        ),
        (&format!("format = 1\n{step}{step}"), "begins before the previous one has ended"),
    ] {
        fs::write(dir.path().join("x.toml"), text).expect("the folder is ours");
        let ended = dir.expect_run(254, &["--scenario", "x.toml"]);
        assert!(ended.stderr.contains(words), "{text}: {}", ended.stderr);
    }
    let absent = dir.expect_run(254, &["--scenario", "absent.toml"]);
    assert!(
        absent.stderr.starts_with("error: cannot read scenario absent.toml"),
        "{}",
        absent.stderr
    );
    let both = dir.expect_run(254, &["--scenario", "x.toml", "--faults", "kill"]);
    assert!(both.stderr.contains("error: "), "{}", both.stderr);
}
