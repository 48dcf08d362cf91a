//! Rolling upgrades of the store, with `--programs` and `--upgrade-to`.

use std::process::Command;

use serde_json::Value;
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("upgrades::every_node_changes_its_program", &[], every_node_changes_its_program),
        Test::ci("upgrades::the_same_program_is_no_upgrade", &[], the_same_program_is_no_upgrade),
    ]
}

const HARNESS: &str = env!("CARGO_BIN_EXE_harness");
const ROLLING: [&str; 8] =
    ["--nodes", "3", "--time-limit", "14s", "--interval", "9s", "--faults", "rolling-restart"];

/// Runs a script in the folder, with the harness as `$0`.
fn shell(dir: &TestFolder, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script, HARNESS]).current_dir(dir.path()).output();
    let output = output.expect("there is a shell");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy_owned(output.stdout)
}

fn upgrade_check(dir: &TestFolder) -> Value {
    let results = dir.only_run().json("results.json");
    let checks = results["checks"].as_array().expect("there are checks");
    checks.iter().find(|check| check["name"] == "upgrade").expect("it is among them").clone()
}

fn every_node_changes_its_program() {
    let dir = TestFolder::new();
    // An archive with a server, which runs a harness that differs from this one by a last byte.
    let checksums = shell(
        &dir,
        r#"mkdir -p old/bin
        cp "$0" other && echo >> other
        printf '#!/bin/sh\n[ $1 = serve ] || exec echo server 0.1.0\nshift\nexec %s node "$@"\n' \
            "$PWD/other" > old/bin/breakwater-server
        chmod +x old/bin/breakwater-server
        sha256sum other "$0" | cut -c 1-12"#,
    );
    let (old, new) = checksums.trim().split_once('\n').expect("there are two");
    // On a slow machine the rolling restart may heal before each node has had its turn. It must end long before the
    // final restart, which would otherwise begin after the time limit.
    let run =
        ["--nodes=3", "--time-limit=16s", "--faults=none", "--step=1s for 6s: rolling-restart"];
    let programs = ["--programs", "old", "--upgrade-to", "built-in", "--ending", "restart"];
    dir.expect_run(0, &[&run[..], &programs].concat());
    dir.only_run().assert_valid();
    dir.only_run().installed("rolling-restart");
    let went = |node| format!("{node} went from sha256:{old} to sha256:{new}");
    assert_eq!(upgrade_check(&dir)["summary"], ["n1", "n2", "n3"].map(went).join(", "));
    let options = &dir.only_run().json("run.json")["options"];
    let first = options["programs"].as_str().expect("it is a path");
    assert!(first.starts_with('/') && first.ends_with("/old/bin/breakwater-server"), "{first}");
    assert_eq!(options["upgrade_to"], "built-in");
    dir.assert_nothing_runs();
}

fn the_same_program_is_no_upgrade() {
    let dir = TestFolder::new();
    shell(&dir, r#"cp "$0" copy"#);
    dir.expect_run(2, &[&ROLLING[..], &["--upgrade-to", "copy"]].concat());
    let check = upgrade_check(&dir);
    assert_eq!(check["verdict"], "unknown", "{check:#}");
    let reason = check["reason"].as_str().expect("there is a reason");
    assert!(reason.ends_with("names the version that they started with"), "{check:#}");
    dir.assert_nothing_runs();
}
