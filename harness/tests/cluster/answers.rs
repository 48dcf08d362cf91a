//! Commands that need no cluster. A reader that closes the pipe early is not a failure.

use std::process::Stdio;

use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick("answers::lists_doctor_help_and_version", &[], lists_doctor_help_and_version),
        Test::quick(
            "answers::a_reader_that_goes_away_is_no_failure",
            &[],
            a_reader_that_goes_away_is_no_failure,
        ),
    ]
}

fn lists_doctor_help_and_version() {
    let dir = TestFolder::new();
    let table: &[(&[&str], &[&str])] = &[
        (&["list", "workloads"], &["register  "]),
        (&["list", "faults"], &["partition  ", "kill  ", "pause  "]),
        (&["list", "systems"], &["store  "]),
        (&["list", "bugs"], &["local-reads  "]),
        (&["list", "models"], &["register  ", "linearizable, sequential"]),
        (&["doctor"], &["namespaces", "loopback"]),
        (&["--help"], &["run --help", "Exit codes: 0 valid, 1 invalid"]),
        (&["run", "--help"], &["--workload", "--faults"]),
        (&["check", "--help"], &["--model"]),
        (&["--version"], &["harness "]),
    ];
    for (arguments, texts) in table {
        let ended = dir.expect_run(0, arguments);
        for text in *texts {
            assert!(ended.stdout.contains(text), "{arguments:?}: {text:?} in {}", ended.stdout);
        }
    }
    assert!(dir.runs().is_empty());
}

fn a_reader_that_goes_away_is_no_failure() {
    let dir = TestFolder::new();
    for (arguments, code) in
        [(["list", "faults"], 0), (["doctor", "--help"], 0), (["report", "nothing"], 254)]
    {
        let mut command = dir.command(&arguments);
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
        drop((child.stdout.take(), child.stderr.take()));
        let status = child.wait().expect("it is our child");
        assert_eq!(status.code(), Some(code), "{arguments:?}: {status}");
    }
}
