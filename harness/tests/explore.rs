//! Tests of the subcommand `explore`.

use planted_bugs::Bug;

/// Returns the exit code and the output.
fn explore(arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_harness"));
    let output = command.arg("explore").args(arguments).output().expect("it starts");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn a_plan_is_repeated_with_its_trace() {
    let plan = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../server/replica-test/tests/plans/snapshot-after-heal.toml"
    );
    let (code, trace) = explore(&["--trace", "--plan", plan]);
    assert_eq!(code, Some(0));
    assert!(trace.contains("n3 is replaced") && trace.ends_with("valid\n"));
}

#[test_tiers::tier(full)]
fn the_guided_search_finds_rare_bugs_and_its_plans_repeat_them_at_full_size() {
    for bug in [Bug::TermFromLog, Bug::ChangeClearsVote, Bug::InstallClearsVote].map(Bug::name) {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().to_str().unwrap();
        let (code, found) = explore(&["--bug", bug, "--budget", "5m", "--out", out]);
        assert_eq!(code, Some(1), "{bug}: {found}");

        let mut files = std::fs::read_dir(folder.path().join("explore")).unwrap();
        let plan = files.next().expect("the plan was written").unwrap().path();
        let plan = plan.to_str().unwrap();
        let (code, again) = explore(&["--plan", plan, "--bug", bug]);
        let violation = found.lines().nth(1).unwrap();
        assert!(code == Some(1) && again.contains(violation), "{found}\n{again}");
        assert_eq!(explore(&["--plan", plan]).0, Some(0), "the plan is valid without {bug}");
    }
}
