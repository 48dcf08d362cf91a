//! Tests of `check`, `convert` and `verify` as programs: exit codes, output and written files.

#[path = "common/cpu_time.rs"]
mod cpu_time;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use expect_test::{Expect, expect};

const STALE: &str = r#"{"process":0,"type":"invoke","f":"write","key":"x","value":1}
{"process":0,"type":"ok","f":"write","key":"x","value":1}
{"process":0,"type":"invoke","f":"write","key":"x","value":2}
{"process":0,"type":"ok","f":"write","key":"x","value":2}
{"process":1,"type":"invoke","f":"read","key":"x"}
{"process":1,"type":"ok","f":"read","key":"x","value":1}
"#;

const FINE: &str = "[{:process 0, :type :invoke, :f :write, :value 1}
 {:process 0, :type :info, :f :write, :value 1, :error :timeout}
 {:process 0, :type :invoke, :f :read, :value nil}
 {:process 0, :type :ok, :f :read, :value 1}
 {:process 0, :type :invoke, :f :write, :value 2}
 {:process 0, :type :ok, :f :write, :value 2}
 {:process 0, :type :invoke, :f :read, :value nil}
 {:process 0, :type :ok, :f :read, :value 2}]";

struct Ended {
    code: i32,
    stdout: String,
    stderr: String,
}

struct TestFolder(tempfile::TempDir);

impl TestFolder {
    fn new() -> TestFolder {
        let dir = TestFolder(tempfile::tempdir().expect("a folder can be made"));
        dir.write("stale.jsonl", STALE);
        dir.write("fine.edn", FINE);
        dir
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("the folder is ours");
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
        command.args(arguments).current_dir(self.0.path()).stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Ended {
        let output = self.command(arguments).output().expect("the binary is built");
        Ended {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8(output.stdout).expect("text"),
            stderr: String::from_utf8(output.stderr).expect("text"),
        }
    }
}

#[track_caller]
fn check(dir: &TestFolder, arguments: &[&str], code: i32, stdout: Expect) {
    let ended = dir.run(arguments);
    assert_eq!(ended.code, code, "{arguments:?}: {}{}", ended.stdout, ended.stderr);
    stdout.assert_eq(&ended.stdout);
}

#[test]
fn an_invalid_history_is_explained_and_drawn() {
    check(
        &TestFolder::new(),
        &["check", "stale.jsonl", "--model", "register"],
        1,
        expect![[r#"
            stale.jsonl: Invalid  linearizable: stale read or lost write; 1 of 1 key cannot be explained by any order; still, each such key is sequentially consistent
              possible-loss on key x:
              1. A was acknowledged before B began, but the result of B does not show A or a later write.
              2. No read that began later shows the missing data, so it was lost, or overwritten before it arrived.

                A  write 2    p0 ├───────┤
                B  read -> 1  p1                 ├───────┤         ✗ contradicts the others
        "#]],
    );
}

#[test]
fn a_page_says_why_and_shows_it() {
    let dir = TestFolder::new();
    let arguments = ["check", "stale.jsonl", "--model", "register", "--html", "page.html"];
    assert_eq!(dir.run(&arguments).code, 1);
    let page = std::fs::read_to_string(dir.path("page.html")).expect("it was written");
    let at = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text} is missing"));
    assert!(at("Invalid: stale.jsonl") < at("What broke: possible-loss"));
    assert!(at("the result of B does not show A") < at("<svg class=\"chart lanes wide\""));
    let two = ["check", "stale.jsonl", "fine.edn", "--model", "register", "--html", "page.html"];
    assert!(dir.run(&two).stderr.contains("hint: check one file at a time"));
}

#[test]
fn a_process_that_goes_on_after_an_info_is_taken_as_two() {
    let dir = TestFolder::new();
    let ended = dir.run(&["check", "fine.edn", "--model", "cas-register"]);
    assert_eq!(ended.code, 0, "{}", ended.stderr);
    assert!(
        ended.stderr.contains("fine.edn: 1 process continued after an info"),
        "{}",
        ended.stderr
    );
}

#[test]
fn names_that_are_unknown_come_with_those_that_are_known() {
    let dir = TestFolder::new();
    for (arguments, words) in [
        (
            &["check", "stale.jsonl"][..],
            "the model is not known\nhint: pass --model with one of register",
        ),
        (&["check", "stale.jsonl", "--model", "kettle"], "unknown model \"kettle\"\nhint: one of"),
        (
            &["check", "stale.jsonl", "--model", "register", "--property", "hot"],
            "unknown property \"hot\" of the model register\nhint: one of linearizable",
        ),
        (&["check", "stale.jsonl", "--format", "runes"], "jsonl, edn, jepsen-log"),
        (&["check", "--manifest", "gone.tsv"], "read gone.tsv"),
        (&["verify", "stale.jsonl", "stale.jsonl"], "read stale.jsonl"),
    ] {
        let ended = dir.run(arguments);
        assert_eq!(ended.code, 254, "{arguments:?}");
        assert!(ended.stderr.contains(words), "{arguments:?}: {}", ended.stderr);
    }
}

#[test]
fn evidence_is_confirmed_and_forged_evidence_refuted() {
    let dir = TestFolder::new();
    for (file, code, sample) in [("stale.jsonl", 1, "[0,4]"), ("fine.edn", 0, "[2]")] {
        let arguments = ["check", file, "--model", "register", "--evidence", "evidence.json"];
        assert_eq!(dir.run(&arguments).code, code);
        let verified = dir.run(&["verify", "evidence.json", file]);
        assert_eq!(verified.code, 0, "{}{}", verified.stdout, verified.stderr);
        assert!(verified.stdout.contains("confirmed"), "{}", verified.stdout);
        let text = std::fs::read_to_string(dir.path("evidence.json")).unwrap();
        let before = if code == 1 { "[0,2,4]" } else { "[0,2,4,6]" };
        assert!(text.contains(before), "{text}");
        dir.write("forged.json", &text.replace(before, sample));
        let forged = dir.run(&["verify", "forged.json", file]);
        assert!(forged.code == 1 || forged.code == 2, "{}", forged.stdout);
        assert!(!forged.stdout.contains(": confirmed"), "{}", forged.stdout);
    }
}

#[test]
fn two_opinions_agree() {
    let dir = TestFolder::new();
    for (file, code) in [("stale.jsonl", 1), ("fine.edn", 0)] {
        let ended = dir.run(&["check", file, "--model", "register", "--doublecheck", "--json"]);
        assert_eq!(ended.code, code, "{}", ended.stderr);
        let report: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
        assert_eq!(report["contradiction"], serde_json::Value::Null);
        assert_eq!(report["verdict"], if code == 0 { "valid" } else { "invalid" });
    }
}

#[test]
fn formats_are_converted_there_and_back() {
    let dir = TestFolder::new();
    let edn = dir.run(&["convert", "stale.jsonl", "--to", "edn"]);
    assert!(
        edn.stdout
            .starts_with("{:index 0, :type :invoke, :process 0, :f :write, :value [\"x\" 1]}\n")
    );
    dir.write("stale.edn", &edn.stdout);
    assert_eq!(dir.run(&["convert", "stale.edn", "--independent", "-o", "again.jsonl"]).code, 0);
    let directly = dir.run(&["convert", "stale.jsonl"]).stdout;
    assert_eq!(std::fs::read_to_string(dir.path("again.jsonl")).unwrap(), directly);
    let checked = ["check", "stale.edn", "--independent", "--model", "register"];
    assert_eq!(dir.run(&checked).code, 1);
}

#[test]
fn a_manifest_is_judged_row_by_row() {
    let dir = TestFolder::new();
    let row = |file: &str, verdict: &str, model: &str| {
        format!("{verdict}\t{file}\t{model}\tlinearizable\tnull\n")
    };
    let header = "verdict\tfile\tmodel\tproperty\tinit\n";
    let good = row("stale.jsonl", "not-linearizable", "register")
        + &row("fine.edn", "linearizable", "cas-register");
    let run = |rows: &str| {
        dir.write("table.tsv", &format!("{header}{rows}"));
        dir.run(&["check", "--manifest", "table.tsv"])
    };
    let ended = run(&good);
    assert_eq!(ended.code, 0, "{}{}", ended.stdout, ended.stderr);
    assert!(
        ended.stdout.contains("2 agree, 0 undecided, 0 disagree, 0 failed"),
        "{}",
        ended.stdout
    );
    let ended = run(&format!("{good}{}", row("stale.jsonl", "valid", "kettle")));
    assert_eq!(ended.code, 2, "{}", ended.stdout);
    assert!(
        ended.stdout.contains("NOT CHECKED  1 row: there is no checker for kettle"),
        "{}",
        ended.stdout
    );
    let ended = run(&format!("{good}{}", row("stale.jsonl", "linearizable", "register")));
    assert_eq!(ended.code, 1, "{}", ended.stdout);
    assert!(ended.stdout.contains("DISAGREES"), "{}", ended.stdout);
    let ended = run(&row("gone.jsonl", "linearizable", "register"));
    assert_eq!(ended.code, 1, "{}", ended.stdout);
    assert!(
        ended.stdout.contains("open ") && ended.stdout.contains("gone.jsonl"),
        "{}",
        ended.stdout
    );
}

/// Files as other programs write them, with the expected exit code and words.
#[test]
fn files_of_other_programs_get_the_right_verdict_or_its_reason() {
    let dir = TestFolder::new();
    let event = |process: &str, kind: &str, f: &str, value: &str| {
        format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
    };
    let operation = |process: &str, kind: &str, f: &str, asked: &str, told: &str| {
        event(process, "invoke", f, asked) + &event(process, kind, f, told)
    };
    let write = operation("0", "ok", "write", "1", "1");
    let stale = r#"{"process":0,"type":"invoke","f":"write","value":1,"time":0.01}
{"process":0,"type":"ok","f":"write","value":1,"time":0.02}
{"process":1,"type":"invoke","f":"read","time":0.05}
{"process":1,"type":"ok","f":"read","value":1,"time":0.06}
{"process":2,"type":"invoke","f":"write","value":2,"time":0.03}
{"process":2,"type":"ok","f":"write","value":2,"time":0.04}
"#;
    let transactions = |first: &str, second: &str| {
        format!(
            "[{{:type :ok :process 0 :value {first}}} {{:type :ok :process 1 :value {second}}}]"
        )
    };
    let skew = transactions("[[:append :p 7] [:r :q [8]]]", "[[:append :q 8] [:r :p [7]]]");
    let cases: &[(&str, &str, i32, &str)] = &[
        (
            &format!("[{write}{}]", operation("1", "ok", "read", "nil", "9")),
            "register",
            1,
            "ever wrote 9",
        ),
        (
            &format!("{write}{}", operation("\"b\"", "ok", "read", "nil", "9")),
            "register",
            1,
            "b is 1",
        ),
        (stale, "register", 1, "ordered by time"),
        (&operation("0", "fail", "write", "1", "1"), "register", 2, "no operation succeeded"),
        (&operation("0", "info", "read", "nil", "nil"), "bank", 2, "no operation succeeded"),
        (
            &(operation("0", "ok", "transfer", "{:from 1 :to 2 :amount 3}", "nil")
                + &operation("0", "fail", "read", "nil", "nil")),
            "bank",
            2,
            "no read succeeded",
        ),
        (
            &operation("0", "ok", "txn", "[[:w 1 1]]", "[[:w 1 1] [:r 2 nil]]"),
            "rw-register",
            254,
            "1 step invoked, 2 answered",
        ),
        (
            &operation("0", "ok", "txn", "[[:r 1 nil]]", "[[:r 1 9]]"),
            "rw-register",
            1,
            "thin-air-read",
        ),
        (&skew, "list-append", 254, "hint: completions alone"),
        (
            &format!("{write}{}", operation("1", "ok", "read", "nil", "\"1\"")),
            "register",
            1,
            "change of type",
        ),
        (
            &(event("0", "invoke", "read", "nil") + &event("0", "invoke", "read", "nil")),
            "register",
            254,
            "is open",
        ),
        ("JEPSEN\0\0\0\0", "register", 254, "use history.edn"),
    ];
    for (text, model, code, words) in cases {
        dir.write("theirs", text);
        let ended = dir.run(&["check", "theirs", "--model", model]);
        let said = format!("{}{}", ended.stdout, ended.stderr);
        assert!(ended.code == *code && said.contains(words), "{text}: {} {said}", ended.code);
    }
    dir.write("alone.edn", &skew);
    let alone = ["check", "alone.edn", "--model", "list-append", "--property", "serializable"];
    assert_eq!(dir.run(&alone).code, 1);
}

#[test]
fn the_folder_of_a_run_of_jepsen_is_read() {
    let dir = TestFolder::new();
    std::fs::create_dir(dir.path("run")).unwrap();
    let empty = dir.run(&["check", "run", "--model", "register"]);
    assert!(empty.stderr.contains("there is no history in this folder"), "{}", empty.stderr);
    dir.write("run/history.edn", FINE);
    assert_eq!(dir.run(&["check", "run", "--model", "register"]).code, 0);
    let unnamed = dir.run(&["check", "run"]);
    assert!(unnamed.stderr.contains("hint: pass --model with one of"), "{}", unnamed.stderr);
}

#[test]
fn fields_functions_and_anomalies_are_chosen() {
    let dir = TestFolder::new();
    dir.write(
        "named.jsonl",
        r#"{"client":0,"type":"invoke","f":"write-set","value":3}
{"client":0,"type":"ok","f":"write-set","value":3}
{"client":0,"type":"invoke","f":"read"}
{"client":0,"type":"ok","f":"read","value":[]}
"#,
    );
    let names = ["--field", "process=client", "--function", "add=write-set"];
    let arguments = [&["check", "named.jsonl", "--model", "set"][..], &names].concat();
    assert_eq!(dir.run(&arguments).code, 1);
    let own = "{:process 0 :type :invoke :f :txn :value [[:append 1 1] [:r 1 nil]]}
        {:process 0 :type :ok :f :txn :value [[:append 1 1] [:r 1 nil]]}
        {:process 1 :type :invoke :f :txn :value [[:r 1 nil]]}
        {:process 1 :type :ok :f :txn :value [[:r 1 [1]]]}";
    dir.write("own.edn", own);
    let check = ["check", "own.edn", "--model", "list-append"];
    assert_eq!(dir.run(&check).code, 1);
    let ignoring = dir.run(&[&check[..], &["--ignore", "internal"]].concat());
    assert!(ignoring.stdout.contains("left out: internal (1)"), "{}", ignoring.stdout);
    assert_eq!(ignoring.code, 0, "{}", ignoring.stdout);
}

/// The manual, whose first block of jq is the model of a queue.
const MANUAL: &str = include_str!("../../docs/guides/check-history.md");
/// The same as a program, for the histories of the test.
const QUEUE_SH: &str = r#"#!/bin/sh
while read -r line; do
    case "$line" in
        *enqueue*'"value":1,'*) echo '[[1]]' ;;
        *enqueue*'"value":2,'*) echo '[[1,2]]' ;;
        *'"state":[1,2]'*'"result":1,'*) echo '[[2]]' ;;
        *) echo '[]' ;;
    esac
done
"#;

#[test]
fn a_model_of_ones_own_is_judged_by_the_same_search() {
    use std::os::unix::fs::PermissionsExt;

    let dir = TestFolder::new();
    let queue = MANUAL.split("```jq\n").nth(1).and_then(|text| text.split("```").next());
    dir.write("queue.jq", queue.expect("the manual has a model"));
    dir.write("queue.sh", QUEUE_SH);
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(dir.path("queue.sh"), mode).unwrap();
    let line = |kind: &str, f: &str, value: &str| {
        format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
    };
    let enqueue = |value: &str| line("invoke", "enqueue", value) + &line("ok", "enqueue", value);
    let dequeue = |value: &str| line("invoke", "dequeue", "null") + &line("ok", "dequeue", value);
    dir.write("fine.jsonl", &(enqueue("1") + &enqueue("2") + &dequeue("1")));
    dir.write("swapped.jsonl", &(enqueue("1") + &enqueue("2") + &dequeue("2")));
    for model in ["./queue.jq", "./queue.sh"] {
        let fine = dir.run(&["check", "fine.jsonl", "--model", model]);
        assert_eq!(fine.code, 0, "{model}: {}{}", fine.stdout, fine.stderr);
        let swapped = dir.run(&["check", "swapped.jsonl", "--model", model]);
        assert_eq!(swapped.code, 1, "{model}: {}{}", swapped.stdout, swapped.stderr);
        let why = "cannot come next: it returned 2, but the object holds [1,2]";
        assert!(swapped.stdout.contains(why), "{}", swapped.stdout);
    }
    dir.write("broken.jq", "if .f then\n  nonsense(1)\nelse 1 end");
    let broken = dir.run(&["check", "fine.jsonl", "--model", "./broken.jq"]);
    assert!(broken.stderr.contains("broken.jq, line 2: unknown filter"), "{}", broken.stderr);
    let property = ["check", "fine.jsonl", "--model", "./queue.jq", "--property", "serializable"];
    assert!(dir.run(&property).stderr.contains("checked for linearizable"));
}

#[test]
fn a_stream_is_judged_while_it_is_written() {
    use std::io::{BufRead, BufReader, Write};

    let dir = TestFolder::new();
    let mut child = dir
        .command(&["watch", "--model", "register", "--json"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(STALE.as_bytes()).unwrap();
    // The stream is still open.
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    let violation: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert_eq!((&violation["event"], &violation["key"]), (&5.into(), &"x".into()));
    drop(stdin);
    assert_eq!(child.wait().unwrap().code(), Some(1));
    let refused = dir.run(&["watch", "--model", "total-queue"]);
    assert!(refused.stderr.contains("without the whole history"), "{}", refused.stderr);
}

#[test]
fn a_stream_that_check_would_refuse_repair_or_doubt_is_not_valid() {
    let dir = TestFolder::new();
    let watch = |events: &[(u32, &str, &str, &str, u32)], more: &[&str], code, words| {
        let lines = events.iter().map(|(process, kind, f, value, time)| {
            format!(
                "{{:process {process}, :type :{kind}, :f :{f}, :value {value}, :time {time}}}\n"
            )
        });
        dir.write("stream.edn", &lines.collect::<String>());
        let ended = dir.run(&[&["watch", "stream.edn", "--model", "register"], more].concat());
        assert!(ended.code == code && ended.stderr.contains(words), "{}", ended.stderr);
    };
    let timed_out = [(0, "invoke", "write", "1", 1), (0, "info", "write", "1", 2)];
    watch(&timed_out, &[], 2, "no operation succeeded");
    let other_answer = [(0, "invoke", "read", "nil", 1), (0, "ok", "write", "1", 2)];
    watch(&other_answer, &[], 254, "completes write");
    let pairs = [
        (0, "invoke", "write", "[1 5]", 1),
        (0, "ok", "write", "[1 5]", 2),
        (0, "invoke", "read", "[2 nil]", 3),
        (0, "ok", "read", "[2 nil]", 4),
    ];
    watch(&pairs, &[], 254, "hint: --independent");
    watch(&pairs, &["--independent"], 2, "no read began after a write");
    // By the times the read is stale.
    let two_logs = [
        (0, "invoke", "read", "nil", 30),
        (0, "ok", "read", "nil", 40),
        (1, "invoke", "write", "1", 10),
        (1, "ok", "write", "1", 20),
    ];
    watch(&two_logs, &[], 2, "times go back");
    watch(&two_logs, &["--order", "lines"], 2, "no read began after a write");
}

/// A history of one register with many clients. All writes crashed, and they have few values, so
/// that the search is hard for any checker.
fn hard(path: &Path) {
    let mut text = String::new();
    let mut line = |process: u64, kind: &str, f: &str, value: String| {
        text += &format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n"
        );
    };
    let mut state: u64 = 1;
    let mut random = |below: u64| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % below
    };
    for round in 0..200 {
        for client in 0..40 {
            let process = round * 40 + client;
            let cas = format!("[{},{}]", random(6), random(6));
            line(
                process,
                "invoke",
                if client % 2 == 0 { "cas" } else { "read" },
                if client % 2 == 0 { cas } else { "null".to_owned() },
            );
        }
        for client in (1..40).step_by(2) {
            line(round * 40 + client, "ok", "read", random(6).to_string());
        }
    }
    std::fs::write(path, text).expect("the folder is ours");
}

#[test]
fn budgets_are_kept() {
    let dir = TestFolder::new();
    hard(&dir.path("hard.jsonl"));
    let arguments = [
        "check",
        "hard.jsonl",
        "--model",
        "register",
        "--initial",
        "0",
        "--budget",
        "1s",
        "--json",
    ];
    let measured = cpu_time::run_on_one_core(&mut dir.command(&arguments));
    assert!(matches!(measured.code, Some(0..=2)), "{}", measured.stdout);
    assert!(measured.cpu_seconds < 1.5, "{} s", measured.cpu_seconds);
    let ended =
        dir.run(&["check", "stale.jsonl", "--model", "register", "--memory-budget", "1KiB"]);
    assert_eq!(ended.code, 2, "{}", ended.stdout);
    assert!(ended.stdout.contains("memory budget"), "{}", ended.stdout);
}
