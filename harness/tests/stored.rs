//! Files that release 2d4a16bd wrote must stay readable. No test here starts a node.
//!
//! The archive has no pages, system calls or data of nodes. Its failures are stale reads from
//! `--bug local-reads`.
//!
//! ```text
//! real/, simulated/          the folders of a valid and of an invalid run
//! results/tiny/              a run of the suite tiny.toml, with one valid and one invalid case
//! results/hunt/              a search with one finding
//! scenario.toml              the finding of the suite
//! accepted-findings.toml     accepts that finding
//! ```

#![expect(clippy::unwrap_used, reason = "a test that meets the unexpected should stop there")]

use std::fs;
use std::process::Command;

use harness::scenario::Scenario;
use serde_json::Value;

const SUITE: &str = "results/tiny/2027-01-05";
const CONTINUE: &str = "hunt --continue results/hunt/2027-01-05 --budget 0s --explain-budget 0s";
const ISSUE: &str = "https://tracker.example/17";

struct Stored(tempfile::TempDir);

impl Stored {
    fn unpack() -> Stored {
        let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/results-2d4a16bd.tar.gz");
        let folder = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        assert!(tar.args(["-xzof", archive, "-C"]).arg(folder.path()).status().unwrap().success());
        Stored(folder)
    }

    /// Runs a command, and expects an exit code and parts of its output.
    #[track_caller]
    fn expect(&self, line: &str, code: i32, parts: &[&str]) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
        let output = command.args(line.split(' ')).current_dir(self.0.path()).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{said}");
        for part in parts {
            assert!(said.contains(part), "no `{part}` in {said}");
        }
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.path().join(path)).unwrap()
    }

    fn remove(&self, path: &str) {
        fs::remove_file(self.0.path().join(path)).unwrap();
    }
}

#[test]
fn runs_keep_their_verdicts() {
    let stored = Stored::unpack();
    for (run, code, verdict, reads, fault) in
        [("real", 0, "valid", 44, "kill"), ("simulated", 1, "invalid", 75, "partition")]
    {
        let file = format!("{run}/results.json");
        let old: Value = serde_json::from_str(&stored.read(&file)).unwrap();
        stored.expect(&format!("report {run}"), code, &[]);
        let new: Value = serde_json::from_str(&stored.read(&file)).unwrap();
        assert_eq!(new["verdict"], verdict);
        assert_eq!(new["operations"][1]["ok"], reads);
        assert_eq!(new["faults"][0]["kind"], fault);
        for field in ["operations", "faults", "fault_windows"] {
            assert_eq!(new[field], old[field], "{field} of {run}");
        }
        assert!(stored.read(&format!("{run}/report.html")).contains(fault));
    }
    stored.expect("check simulated", 1, &["stale-read", "read -> 22"]);
}

#[test]
fn a_suite_run_keeps_its_finding_and_its_metrics() {
    let stored = Stored::unpack();
    stored.expect("site", 0, &["3 exported"]);
    let page = stored.read("site/tiny/2027-01-05/index.html");
    assert!(page.contains("Stale read on n3 during a partition"), "{page}");
    assert!(stored.read("site/tiny/2027-01-05/junit.xml").contains("<failure"));
    stored.expect(&format!("compare {SUITE} {SUITE}"), 0, &["register kill", "867 µs"]);
}

#[test]
fn a_search_is_continued_with_its_finding() {
    let stored = Stored::unpack();
    stored.remove("accepted-findings.toml");
    stored.expect(CONTINUE, 1, &["Stale read on n3 without faults", "388", "87 distinct states"]);
}

#[test]
fn accepted_findings_still_match() {
    let stored = Stored::unpack();
    let before = stored.read("accepted-findings.toml");
    for finding in ["simulated", "scenario.toml"] {
        stored.expect(&format!("accept {finding} --issue {ISSUE}"), 0, &["already accepts"]);
    }
    assert_eq!(stored.read("accepted-findings.toml"), before);
    stored.expect(CONTINUE, 0, &[&format!("({ISSUE}): occurred in 1 run")]);
}

#[test]
fn scenarios_keep_their_faults() {
    let stored = Stored::unpack();
    for (file, fault) in [("scenario.toml", "partition"), ("real/scenario.toml", "kill")] {
        assert_eq!(Scenario::read(&stored.0.path().join(file)).unwrap().kinds(), [fault]);
    }
}
