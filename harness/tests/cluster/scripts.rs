//! The scripts that the workflows call, with a mock in place of the harness.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::SystemTime;

use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::common::install;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::new(
            "scripts::a_failed_night_goes_on_and_is_packed",
            &[],
            a_failed_night_goes_on_and_is_packed,
        ),
        Test::new("scripts::shards_travel_as_archives", &[], shards_travel_as_archives),
        Test::new("scripts::a_budget_must_fit_into_a_job", &[], a_budget_must_fit_into_a_job),
        Test::new("scripts::a_tag_must_match_the_version", &[], a_tag_must_match_the_version),
    ]
}

/// Records its calls, leaves a result, and fails for the subcommand in `FAILS`.
const MOCK: &str = r#"#!/bin/sh
echo "$*" >>calls
mkdir -p results/nightly/new/run "shard/${SHARD:-}"
ln -sfn run results/nightly/new/latest
touch -d '1 minute' results/nightly/new
[ "$1" != "${FAILS:-}" ]
"#;

fn script(dir: &TestFolder, line: &[&str], variables: &[(&str, &str)]) -> Ended {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(line[0]));
    command.args(&line[1..]).current_dir(dir.path()).envs(variables.iter().copied());
    command.env("HARNESS", "./mock").env("GITHUB_STEP_SUMMARY", "page");
    dir.start_command(command).wait()
}

fn a_failed_night_goes_on_and_is_packed() {
    let dir = TestFolder::new();
    let path = |name: &str| dir.path().join(name);
    let text = |name: &str| fs::read_to_string(path(name)).expect("the script wrote it");
    fs::write(path("mock.sh"), MOCK).expect("the folder is ours");
    install(&path("mock.sh"), &path("mock"));
    fs::create_dir_all(path("results/nightly/old")).expect("the folder is ours");
    let old = fs::File::open(path("results/nightly/old")).expect("it was created");
    old.set_modified(SystemTime::UNIX_EPOCH).expect("the folder is ours");

    let variables = [("FAILS", "suite"), ("SUITE_BUDGET", "2m"), ("HUNT_BUDGET", ""), ("BUG", "x")];
    script(&dir, &[".ci/nightly", "run"], &variables).assert_code(1);
    script(&dir, &[".ci/nightly", "export"], &[]).assert_code(0);
    assert_eq!(
        text("calls"),
        "suite nightly --fresh --budget 120s --bug=x --fail-on-regression\n\
         hunt --from-latest --budget 1200s --bug=x\n\
         sealed-check --pairs 5\nprune --keep-valid 0\nsite\n"
    );
    assert_eq!(text("page"), "**harness suite failed with exit code 1.**\n\n");
    let listed = Command::new("tar").arg("-tvf").arg(path("night.tar.gz")).output();
    let listed = String::from_utf8_lossy(&listed.expect("tar starts").stdout).into_owned();
    assert!(listed.contains("new/latest -> run") && !listed.contains("/old"), "{listed}");

    for (fails, code) in [("hunt", 1), ("sealed-check", 1), ("", 0)] {
        script(&dir, &[".ci/nightly", "run"], &[("FAILS", fails)]).assert_code(code);
    }
}

fn shards_travel_as_archives() {
    let dir = TestFolder::new();
    let path = |name: &str| dir.path().join(name);
    fs::write(path("mock.sh"), MOCK).expect("the folder is ours");
    install(&path("mock.sh"), &path("mock"));
    script(&dir, &[".ci/nightly", "run"], &[("SHARD", "1/2"), ("FAILS", "hunt")]).assert_code(0);
    script(&dir, &[".ci/nightly", "run"], &[("SHARD", "2/2")]).assert_code(0);
    script(&dir, &[".ci/nightly", "merge"], &[("FAILS", "merge")]).assert_code(1);
    assert!(path("shard/1/2").exists() && path("shard/2/2").exists());
    let calls = fs::read_to_string(path("calls")).expect("the script wrote it");
    assert_eq!(calls.matches("--shard=2/2 --earlier=results --out=shard\n").count(), 2, "{calls}");
    assert!(
        calls.matches("sealed-check").count() == 1
            && calls.ends_with("merge shard --fail-on-regression\n"),
        "{calls}"
    );
}

fn a_budget_must_fit_into_a_job() {
    let dir = TestFolder::new();
    for budget in ["4h", "60", "0m", "soon", "1m 5s", "99999999999999999999h"] {
        let ended = script(&dir, &[".ci/nightly", "run"], &[("SUITE_BUDGET", budget)]);
        ended.assert_code(254);
        assert!(ended.stderr.contains("budget"), "{}", ended.stderr);
    }
}

fn a_tag_must_match_the_version() {
    let ended = script(&TestFolder::new(), &["deploy/package", "dist", "v0.0.0"], &[]);
    ended.assert_code(1);
    let expected = concat!("needs the tag v", env!("CARGO_PKG_VERSION"), "\n");
    assert!(ended.stderr.ends_with(expected), "{}", ended.stderr);
}
