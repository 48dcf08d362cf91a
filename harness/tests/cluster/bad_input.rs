//! Mistakes of a user: each gives one clear message, a hint where one helps, and the right exit
//! code.

use std::fs;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};

use test_runner::Requirement::{Namespaces, OrdinaryUser};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick("bad_input::options_of_a_run", &[], options_of_a_run),
        Test::quick("bad_input::histories", &[], histories),
        Test::quick(
            "bad_input::a_folder_that_cannot_be_written",
            &[OrdinaryUser],
            a_folder_that_cannot_be_written,
        ),
        Test::quick("bad_input::a_dead_node_is_quoted_namespaces", &[Namespaces], || {
            a_dead_node_is_quoted("namespaces")
        }),
        Test::quick("bad_input::a_dead_node_is_quoted_loopback", &[], || {
            a_dead_node_is_quoted("loopback")
        }),
    ]
}

const BAD_USAGE: i32 = 254;
const HARNESS_FAILURE: i32 = 255;

/// Checks that the arguments are refused, with all of these words on stderr and nothing on stdout.
#[track_caller]
fn refused(dir: &TestFolder, code: i32, arguments: &[&str], words: &[&str]) {
    let ended = dir.expect_run(code, arguments);
    for word in words {
        assert!(ended.stderr.contains(word), "{arguments:?}: {word:?} in {}", ended.stderr);
    }
    assert!(ended.stderr.starts_with("error: "), "{arguments:?}: {}", ended.stderr);
    assert_eq!(ended.stderr.matches("error: ").count(), 1, "{arguments:?}: {}", ended.stderr);
    assert_eq!(ended.stdout, "", "{arguments:?}");
}

fn options_of_a_run() {
    let dir = TestFolder::new();
    let table: &[(&[&str], &[&str])] = &[
        (&["--workload", "nope"], &["unknown workload \"nope\"", "hint: one of register"]),
        (&["--faults", "quake"], &["unknown fault \"quake\"", "hint: one of partition, kill"]),
        (&["--faults", ""], &["unknown fault \"\"", "hint: "]),
        (&["--system", "nope"], &["unknown system \"nope\"", "hint: one of store"]),
        (&["--bug", "nope"], &["unknown bug \"nope\"", "hint: one of local-reads"]),
        (&["--nope"], &["unexpected argument '--nope'"]),
        (&["nope"], &["'nope'"]),
        (&["--nodes", "0"], &["'0' for '--nodes", "1..=50"]),
        (&["--nodes", "many"], &["'many' for '--nodes"]),
        (&["--nodes", "1"], &["partition needs at least 2 nodes", "hint: use --nodes 5"]),
        (&["--nodes", "10", "--platform", "loopback"], &["at most 9 nodes", "hint: "]),
        (&["--platform", "moon"], &["'moon' for '--platform", "namespaces, loopback"]),
        (&["--fabric", "silk"], &["'silk' for '--fabric", "nftables, iptables"]),
        (&["--storage", "memory", "--faults", "kill"], &["--storage memory", "hint: "]),
        (&["--storage", "paper"], &["'paper' for '--storage"]),
        (&["--concurrency", "2"], &["--concurrency 2 is too few", "hint: "]),
        (
            &["--upgrade-to", "new"],
            &["new: no program of the built-in store was found", "`built-in`"],
        ),
        (&["--programs", "/bin/true"], &["is not that of the built-in store", "hint: "]),
        (
            &["--world", "sealed", "--programs", "old"],
            &["old: no program of the built-in store was found"],
        ),
        (
            &["--system", "omnipaxos", "--upgrade-to", "new"],
            &["does not work for the system omnipaxos", "a section [upgrade]"],
        ),
        (&["--time-limit", "soon"], &["'soon' for '--time-limit", "hint: "]),
        (&["--time-limit", "3s", "--interval", "9s"], &["leaves no time for a fault", "hint: "]),
        (&["--time-limit", "999999999999y"], &["'999999999999y' for '--time-limit"]),
        (&["--check-time-budget", "31days"], &["too long", "hint: at most 30days"]),
        (&["--interval", "1s"], &["--interval must be at least 2s", "hint: "]),
        (&["--rate", "-1"], &["--rate -1 is not between", "hint: "]),
        (&["--rate", "1e-30"], &["is not between", "hint: "]),
        (&["--rate", "NaN"], &["--rate NaN is not between", "hint: "]),
        (&["--seed", "-1"], &["'-1'"]),
        (&["--runs", "0"], &["'0' for '--runs"]),
        (&["--check-memory-budget", "3GB"], &["unknown unit \"GB\"", "hint: "]),
        (&["--seed", "1", "list", "faults"], &["cannot be used with"]),
        (&["list", "nope"], &["'nope'", "workloads"]),
        (&["list"], &["<TABLE>"]),
        (&["bench", "--compare", "nope"], &["'nope' for '--compare", "etcd"]),
        (&["bench", "--clients", "0"], &["--clients must be between 1 and 10000", "hint: "]),
        (&["bench", "--operations", "delete"], &["'delete' for '--operations", "put, get"]),
        (&["bench", "--duration", "1ms"], &["--duration must be at least 200ms", "hint: "]),
        (&["bench", "--keys", "0"], &["--keys must be at least 1", "hint: "]),
        (&["bench", "--value-bytes", "9999999"], &["--value-bytes must be between", "hint: "]),
        (&["bench", "--keys", "9999999", "--value-bytes", "9999"], &["1 GiB", "hint: "]),
        (&["bench", "--compare", "etcd", "--fsync", "off"], &["etcd 3.4 always syncs", "hint: "]),
        (&["bench", "--nodes", "10"], &["'10' for '--nodes"]),
    ];
    for (arguments, words) in table {
        refused(&dir, BAD_USAGE, arguments, words);
    }
    assert!(dir.runs().is_empty(), "nothing was started");
    dir.assert_nothing_runs();
}

fn histories() {
    let dir = TestFolder::new();
    let good = r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"write","key":1,"value":2}"#;
    let write = |name: &str, text: &[u8]| {
        fs::write(dir.path().join(name), text).expect("the folder is ours");
    };
    write("words", format!("{good}\nhello\n").as_bytes());
    write("half", format!("{good}\n{}\n", &good[..40]).as_bytes());
    write("shape", format!("{good}\n{}\n", good.replace("\"f\"", "\"g\"")).as_bytes());
    write("twice", format!("{good}\n{}\n", good.replace("x\":0", "x\":1")).as_bytes());
    write("push", good.replace("write", "push").as_bytes());
    write("bytes", &[0xff, 0xfe, 0, 10, 7]);
    write("good", good.as_bytes());
    write("empty", b"");
    fs::create_dir(dir.path().join("folder")).expect("the folder is ours");
    let expected = "expected an event such as {\"index\":0";
    let table: &[(&[&str], &[&str])] = &[
        (&["check", "--model", "register"], &["<FILE>"]),
        (
            &["check", "good"],
            &["the model is not known", "hint: pass --model with one of register"],
        ),
        (&["check", "good", "--model", "nope"], &["unknown model \"nope\"", "hint: one of"]),
        (&["check", "good", "--model", "register", "--initial", "{"], &["--initial"]),
        (&["check", "good", "--model", "register", "--budget", "9999999999999s"], &["too long"]),
        (&["check", "gone", "--model", "register"], &["open gone: No such file"]),
        (&["check", "folder"], &["folder is not the folder of a run", "hint: "]),
        (&["report", "folder"], &["folder is not the folder of a run", "hint: "]),
        (&["report", "gone"], &["gone is not the folder of a run", "hint: "]),
        (&["check", "words", "--model", "register"], &["words: line 2, column 1: ", expected]),
        (&["check", "half", "--model", "register"], &["half: line 2, column ", expected]),
        (&["check", "shape", "--model", "register"], &["shape: line 2, column ", expected]),
        (
            &["check", "bytes", "--model", "register"],
            &["bytes: line 1: expected a history", "hint: "],
        ),
        (&["check", "twice", "--model", "register"], &["twice", "process 0"]),
        (&["check", "push", "--model", "register"], &["push"]),
    ];
    for (arguments, words) in table {
        refused(&dir, BAD_USAGE, arguments, words);
    }
    // This is no input error, but nothing is proved either.
    let ended = dir.expect_run(2, &["check", "empty", "--model", "register"]);
    assert!(ended.stdout.contains("Unknown  linearizable: no operation"), "{}", ended.stdout);
}

fn a_folder_that_cannot_be_written() {
    let dir = TestFolder::new();
    let closed = dir.path().join("closed");
    fs::DirBuilder::new().mode(0o555).create(closed).expect("the folder is ours");
    let arguments = ["--out", "closed/results", "--platform", "loopback"];
    refused(&dir, HARNESS_FAILURE, &arguments, &["create ", "closed/results", "hint: --out"]);
    dir.assert_nothing_runs();
}

fn a_dead_node_is_quoted(platform: &str) {
    let dir = TestFolder::new();
    let server = dir.path().join("breakwater-server");
    let script = "#!/bin/sh\n[ $1 = serve ] || exec echo server 0.1.0\necho no licence; exit 1\n";
    fs::write(&server, script).expect("the folder is ours");
    fs::set_permissions(server, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    let options = ["--nodes", "3", "--faults", "none", "--time-limit", "5s", "--seed", "1"];
    let platform = ["--platform", platform, "--programs", "."];
    let ended = dir.expect_run(HARNESS_FAILURE, &[&options[..], &platform[..]].concat());
    for words in [" ended at start with status 1; its log ends with:", "no licence", "hint: "] {
        assert!(ended.stderr.contains(words), "{words:?} in {}", ended.stderr);
    }
    dir.assert_nothing_runs();
}
