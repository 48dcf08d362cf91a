//! Tests of `explore` and `simulate`, and of the commands that take their findings.

use std::path::Path;

use planted_bugs::Bug;

/// Runs a command in `folder`, and checks its exit code. Returns its output.
#[track_caller]
fn expect(folder: &Path, code: i32, arguments: &str) -> String {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_harness"));
    let output =
        command.current_dir(folder).args(arguments.split(' ')).output().expect("it starts");
    let text = String::from_utf8_lossy_owned(output.stdout);
    assert_eq!(
        output.status.code(),
        Some(code),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text
}

/// The plan that a command has written, from the line that says how to repeat it.
fn plan_in(output: &str) -> &str {
    output.lines().find_map(|line| Some(line.split_once(" replay ")?.1)).expect("it names a plan")
}

fn edit(file: &Path, old: &str, new: &str) {
    let text = std::fs::read_to_string(file).expect("the plan exists");
    assert!(text.contains(old), "{text}");
    std::fs::write(file, text.replace(old, new)).expect("the plan is writable");
}

#[test]
fn a_plan_is_repeated_with_its_trace() {
    let plans = concat!(env!("CARGO_MANIFEST_DIR"), "/../server/replica-test/tests/plans");
    let trace = expect(plans.as_ref(), 0, "explore --trace --plan snapshot-after-heal.toml");
    assert!(trace.contains(" fails p") && trace.contains(": NotLeader"));
    assert!(trace.contains("n3 is replaced") && trace.ends_with("valid\n"));
}

#[test_tiers::tier(ci)]
fn a_violation_of_simulate_is_an_ordinary_finding() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let found = expect(folder, 1, "simulate --setup plain --bug early-ack");
    assert!(found.starts_with("verdict: invalid with seed 0;"), "{found}");
    let plan = plan_in(&found);
    let again = expect(folder, 1, &format!("replay {plan}"));
    assert!(again.contains("appends entr") && again.contains("acknowledges entry"), "{again}");

    expect(folder, 0, &format!("shrink {plan} --output small.toml"));
    expect(folder, 0, "accept small.toml --issue bug-17");
    assert!(
        expect(folder, 0, &format!("accept {plan} --issue bug-18")).contains("already accepts")
    );
    std::fs::copy(folder.join("small.toml"), folder.join("other.toml")).unwrap();
    edit(&folder.join("other.toml"), "early-ack", "local-reads");
    assert!(!expect(folder, 0, "accept other.toml --issue bug-19").contains("already accepts"));
    assert!(expect(folder, 1, "confirm bug-17").contains("still there"));
    edit(&folder.join("small.toml"), "bug = \"early-ack\"\n", "");
    expect(folder, 0, "confirm small.toml --runs 2");
}

#[test_tiers::tier(ci)]
fn confirm_finds_a_bug_that_the_seed_of_its_plan_misses() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "format = 1\nseed = 1\nsetup = 'plain'\nfaults-ms = 1\nthink-ms = 220\n\
                bug = 'double-vote'\nfinding = { violation = 'one-vote-a-term', failed = 1, runs = 9 }";
    std::fs::write(folder.path().join("1.toml"), plan).unwrap();
    expect(folder.path(), 0, "replay 1.toml");
    let confirmed = expect(folder.path(), 1, "confirm 1.toml");
    assert!(confirmed.contains("votes for n"), "{confirmed}");
}

#[test_tiers::tier(ci)]
fn a_stale_read_is_shown_with_the_write_that_it_missed() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "format = 1\nseed = 1\nsetup = 'plain'\nfaults-ms = 2000\nthink-ms = 20\nbug = 'local-reads'\n\
                rules = [{ action = 'isolate', node = 'leader', for-ms = 600, rest-ms = 100 }]";
    std::fs::write(folder.path().join("1.toml"), plan).unwrap();
    let story = expect(folder.path(), 1, "replay 1.toml");
    let mut lines = story.lines();
    for event in ["leads in term", "acknowledges entry", " Invoke read", " Ok read"] {
        assert!(lines.any(|line| line.contains(event)), "no `{event}` in {story}");
    }
}

#[test_tiers::tier(full)]
fn the_guided_search_finds_rare_bugs_and_its_plans_repeat_them_at_full_size() {
    for bug in [Bug::TermFromLog, Bug::ChangeClearsVote, Bug::InstallClearsVote].map(Bug::name) {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let found = expect(folder, 1, &format!("explore --bug {bug} --budget 5m"));
        let plan = plan_in(&found);
        let again = expect(folder, 1, &format!("explore --plan {plan} --bug {bug}"));
        assert!(again.contains(found.lines().nth(1).unwrap()), "{found}\n{again}");
        edit(&folder.join(plan), &format!("bug = \"{bug}\"\n"), "");
        expect(folder, 0, &format!("replay {plan}"));
    }
}
