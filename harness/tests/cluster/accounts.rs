//! A command passes only if all that was requested ran, on the programs that its result names.

use std::fs;

use nix::sys::signal::{Signal, kill};
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::exit_codes::{expect, folder_with};
use crate::nights::text;

pub(crate) fn tests() -> Vec<Test> {
    let test = |name: &str, test: fn()| {
        Test::ci(&format!("accounts::{name}"), &[Python, Simulation], test)
    };
    vec![
        test("an_edited_server_is_not_continued_or_merged", an_edited_server),
        test("only_different_programs_are_compared", only_different_programs_are_compared),
        test("a_hang_at_sigterm_is_a_finding", a_hang_at_sigterm),
        test("a_client_that_ends_is_not_retried", a_client_that_ends),
        test("a_case_that_cannot_run_is_unknown", a_case_that_cannot_run),
        test("a_failed_start_in_the_preflight_is_a_finding", a_failed_start_in_the_preflight),
        test("confirm_notices_data_that_has_moved", confirm_notices_data_that_has_moved),
    ]
}

const SUITE: &str = "suite s.toml --jobs=1 --explain-budget=0s";

/// A folder whose suite `s.toml` has a case for each of these tables of options.
fn with_suite(switch: &str, cases: &str) -> TestFolder {
    let dir = folder_with(switch);
    let suite = format!(
        "reruns = 0\n\
         options = {{ adapter = 'mine.toml', world = 'sealed', seed = 1, nodes = 1, keys = 1, rate = 30, time-limit = '2s' }}\n\
         matrix = [{{ workloads = ['register'], faults = ['none'], options = [{cases}] }}]"
    );
    fs::write(dir.path().join("s.toml"), suite).expect("the folder is ours");
    dir
}

#[track_caller]
fn edit(dir: &TestFolder, file: &str, old: &str, new: &str) {
    let path = dir.path().join(file);
    assert!(text(&path).contains(old), "{file} lacks {old}");
    fs::write(&path, text(&path).replace(old, new)).expect("the folder is ours");
}

fn an_edited_server() {
    let dir = with_suite("correct", "{}, { rate = 40 }");
    let mut running = dir.start(&Vec::from_iter(SUITE.split(' ')));
    running.await_stderr("valid  ");
    kill(running.pid(), Signal::SIGTERM).expect("it runs");
    running.wait().assert_code(2);
    let shard =
        |index| expect(&dir, 0, &format!("{SUITE} --waive=control --shard={index}/2"), "digest");
    shard(1);
    edit(&dir, "flawed.py", "import ctypes", "import ctypes  # edited");
    shard(2);
    expect(&dir, 0, &format!("{SUITE} --waive=control"), "0 runs done already");
    expect(&dir, 2, "merge results --out=merged", "tested other programs");
}

fn only_different_programs_are_compared() {
    let [dir, old] = [(); 2].map(|()| with_suite("correct", "{}"));
    expect(&dir, 254, &format!("{SUITE} --last-good=mine.toml"), "compare a version with itself");
    let copy = old.path().join("mine.toml");
    fs::copy(dir.path().join("mine.toml"), &copy).expect("the folder is ours");
    expect(&dir, 0, &format!("{SUITE} --last-good={}", copy.display()), "nothing to compare");
}

fn a_hang_at_sigterm() {
    let dir = with_suite("stops-slowly", "{ step = '1s for 500ms: restart n1' }");
    expect(&dir, 1, SUITE, "Hang of n1 at SIGTERM");
    edit(&dir, "mine.toml", "node.own-ports", "node.stop-timeout = '60s'\nnode.own-ports");
    expect(&dir, 0, SUITE, "1 valid");
}

fn a_client_that_ends() {
    expect(&with_suite("garbles", "{}"), 2, SUITE, "had 1 undecided run");
}

fn a_case_that_cannot_run() {
    let dir = with_suite("correct", "{}");
    edit(&dir, "s.toml", "['register']", "['register', 'set']");
    expect(&dir, 2, &format!("{SUITE} --adapter=mine.toml"), "set none cannot run on this system");
}

fn a_failed_start_in_the_preflight() {
    let dir = folder_with("fails-one-start");
    let line = "hunt --adapter=mine.toml --jobs=1 --world=real --budget=0s --explain-budget=0s";
    expect(&dir, 1, line, "No start of n1");
}

fn confirm_notices_data_that_has_moved() {
    let dir = folder_with("forgets-all");
    let run = "--adapter=mine.toml --world=sealed --nodes=1 --keys=1 --rate=30 --seed=1 --faults=none \
               --ending=power-loss --time-limit=2s";
    expect(&dir, 1, run, "Invalid");
    edit(&dir, "mine.toml", "forgets-all", "stores-elsewhere");
    expect(
        &dir,
        125,
        "confirm results/latest --runs=1",
        "the negative control of register was unnoticed",
    );
    expect(&dir, 0, "confirm results/latest --runs=1 --waive=control", "not seen");
    edit(&dir, "mine.toml", "stores-elsewhere", "calls-sync");
    expect(&dir, 0, "confirm results/latest --runs=1", "not seen");
}
