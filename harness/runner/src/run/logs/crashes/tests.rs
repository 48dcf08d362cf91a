use nix::errno::Errno;

use super::*;
use crate::failure::sentences;
use crate::run::logs::node_logs::{excerpt, normalize_line};

const NODE: NodeId = NodeId(1);
const TRACEBACK: &str =
    "Traceback (most recent call last):\n  File \"s.py\", line 3, in f\n    g('FATAL')\n";
const THREAD: &str = "Exception in thread Thread-3 (apply):\n";
const DIRECT: &str = "\n\nThe above exception was the direct cause of the following exception:\n\n";
const DURING: &str = "\n\nDuring handling of the above exception, another exception occurred:\n\n";
const PANIC: &str = "thread 'a' panicked at a.rs:1:1:\n";

fn log(text: &str) -> tempfile::NamedTempFile {
    let log = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&log, text).unwrap();
    log
}

fn exit(status: i32) -> Exit {
    Exit { status, declared: Vec::new(), stack: None }
}

fn found_with(text: &str, expected: &Expected, rules: &str) -> Vec<Failure> {
    of_node(NODE, log(text).path(), Vec::new(), expected, &toml::from_str(rules).unwrap())
}

fn under_faults() -> Expected {
    Expected { errors_outside: Some(0..0), ..Expected::default() }
}

fn after_disk_error() -> Expected {
    let after_disk_faults = std::iter::once(0..u64::MAX).collect();
    Expected { after_disk_faults, disk_errors: vec![Errno::EIO], ..under_faults() }
}

/// The signatures of a node that logs `text` and exits with `status`.
fn with_exit(text: &str, status: i32) -> Vec<String> {
    let (log, rules) = (log(text), &LogRules::default());
    let exit =
        ProcessLog { log: log.path(), from: 0, until: u64::MAX, rules }.exit(NODE, &exit(status));
    let all = of_node(NODE, log.path(), vec![exit], &under_faults(), rules);
    all.iter().map(|it| it.signature.to_string().replacen("crash: ", "", 1)).collect()
}

/// An exception group of Python with one traceback for each of the `exceptions`.
fn group(exceptions: &[&str]) -> String {
    let mut text = "  + Exception Group Traceback (most recent call last):\n  |   File \"s.py\", \
                    line 1, in main\n  | ExceptionGroup: errors (2 sub-exceptions)\n"
        .to_owned();
    for exception in exceptions {
        text += "    +---------------- 1 ----------------\n";
        text.extend(format!("{TRACEBACK}{exception}").lines().map(|it| format!("    | {it}\n")));
    }
    text + "    +------------------------------------\n"
}

/// Each case in the file is a line `=== SIGNATURE`, and the output of a program that has crashed.
#[test]
fn real_crashes_are_named_by_their_root_cause_their_function_and_their_path() {
    let adapter = "format = 2\nname = 'db'\nworkloads = ['register']\nnode.start = ['sh']\n\
                   client.run = ['sh']";
    let adapter = systems::Adapter::parse(adapter, "db.toml", Path::new("/tmp/cr")).unwrap();
    let mut wrong = Vec::new();
    for case in include_str!("real_crashes.txt").split("\n=== ").skip(1) {
        let (expected, output) = case.split_once('\n').unwrap();
        let log = log(&format!("serving\n{output}\n"));
        let process =
            ProcessLog { log: log.path(), from: 0, until: u64::MAX, rules: adapter.log_rules() };
        let exit = process.exit(NODE, &exit(1));
        let signature = Signature { ended: None, ..exit.signature.clone() }.to_string();
        let line =
            log_lines::read_from_offset(log.path(), exit.logged_line().unwrap().offset).next();
        let is_quoted = final_lines(log.path(), 3).contains(&line.unwrap().text);
        if signature != format!("crash: {expected}") || !is_quoted {
            wrong.push(format!("{expected} => {signature}; quoted: {is_quoted}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_type_of_an_exception_follows_from_its_fatal_message() {
    let text = "terminate called after throwing an instance of 'E'\n  what():  FATAL no vote\n";
    let [of_type, of_message] = &found_with(text, &under_faults(), "")[..] else { panic!() };
    assert_eq!(of_type.caused_by, std::slice::from_ref(&of_message.signature));
    assert!(of_message.caused_by.is_empty());
}

#[test]
fn a_crash_in_any_thread_is_one_failure_also_after_a_disk_fault() {
    let go_stack = "goroutine 7 [running]:\npanic({0x1})\n\truntime/panic.go:8 +0x2\nmain.f()";
    for text in [
        "panic: runtime error: index out of range [5]\n\ngoroutine 1 [running]:",
        "{\"level\":\"panic\",\"msg\":\"no page\"}\npanic: no page",
        "fatal error: concurrent map writes",
        "2026/11/22 13:05:01 http: panic serving 10.0.0.1:5: nil map",
        &format!("2026/11/22 13:05:01 the handler is gone\n{go_stack}"),
        "WARNING: DATA RACE",
        &format!("{PANIC}No space left on device (os error 28)"),
        &format!("{PANIC}no vote\nWARN Input/output error"),
        "Exception in thread \"raft-1\" java.lang.NullPointerException: connection reset",
        "Exception in thread \"a\" java.io.IOException: bad checksum",
        "13:05 ERROR Uncaught exception in thread a\na.Gone: no log\n\tat a.B.run(B.java:1)",
        "java.lang.OutOfMemoryError: Java heap space",
        "TypeError: no term\n    at f (/db/a.js:1:2)\n\nNode.js v20.20.2",
        &format!("{THREAD}{TRACEBACK}KeyError: 'Timeout'"),
        &format!("{THREAD}{TRACEBACK}ConnectionPoolCorrupt: connection reset"),
        &format!("{THREAD}{TRACEBACK}FileNotFoundError: [Errno 2] No such file"),
        &format!("{THREAD}WARNING:root:slow\n{TRACEBACK}KeyError: 1"),
        &format!("Exception occurred during processing of request\n{TRACEBACK}ValueError: cut"),
        &format!("ERROR:asyncio:Task exception was never retrieved\n{TRACEBACK}KeyError: 1"),
        &format!("Exception ignored in: <function f>\n{TRACEBACK}KeyError: 1"),
        &format!("ERROR:root:apply failed\n{TRACEBACK}AssertionError"),
        &format!("{THREAD}{}", group(&["TimeoutError", "AssertionError: two entries"])),
        &format!("{TRACEBACK}KeyError: 1{DIRECT}{TRACEBACK}ConnectionError: gone"),
        &format!("{TRACEBACK}BrokenPipeError{DURING}{TRACEBACK}KeyError: 1"),
        &format!("{TRACEBACK}OSError: Input/output error{DURING}{TRACEBACK}KeyError: 1"),
        &format!("{TRACEBACK}INFO:root:elected\n13:05:01 sent 3 entries\nKeyError: 1"),
        &format!("{TRACEBACK}{TRACEBACK}BrokenPipeError\nKeyError: 1"),
        "CRITICAL:raft:two leaders in term 4",
        "{\"level\":60,\"msg\":\"two leaders\"}",
        "store: raft.c:12: append: Assertion `index > 0' failed.",
        "terminate called after throwing an instance of 'std::out_of_range'",
        "write: Input/output error\nmalloc(): corrupted top size",
        "munmap_chunk(): invalid pointer",
        "malloc(): mismatching next->prev_size (unsorted)",
        "tcache_thread_shutdown(): unaligned tcache chunk detected",
        "corrupted double-linked list (not small)",
        "src/tcmalloc.cc:333] Attempt to free invalid pointer 0x10",
        "==7==ERROR: HWAddressSanitizer: tag-mismatch on address 0x60",
        "WARNING: ThreadSanitizer: data race (pid=7)",
        "raft.c:12:5: runtime error: signed integer overflow",
    ] {
        for expected in [under_faults(), after_disk_error()] {
            let found = sentences(&found_with(text, &expected, ""));
            assert_eq!(found.len(), 1, "{text}\n{found:?}");
        }
    }
}

#[test]
fn lost_connections_and_handled_errors_are_no_failures_under_faults() {
    let cancelled = "asyncio.exceptions.CancelledError";
    for text in [
        "2026-11-22T13:05:01.1Z [ERROR] agent: no cluster leader",
        r#"{"level":"error","msg":"panic: not really"}"#,
        "INFO a key named panic: noon",
        "INFO check_free(): invalid path",
        "Exception in thread \"peer-2\" java.net.SocketException: Connection reset",
        "Exception in thread \"a\" a.Failed\n\tat a.B.c(B.java:1)\nCaused by: java.io.IOException: Broken pipe",
        "13:05 WARN retrying\njava.lang.IllegalStateException: no leader\n\tat a.B.c(B.java:1)",
        &format!("{THREAD}{TRACEBACK}http.client.RemoteDisconnected: Remote end closed"),
        &format!("{THREAD}{TRACEBACK}OSError: [Errno 113] No route to host"),
        &format!("{THREAD}{TRACEBACK}BrokenPipeError{DIRECT}{TRACEBACK}RuntimeError: no peer"),
        &format!("{THREAD}{TRACEBACK}KeyError: 'n2'{DURING}{TRACEBACK}ConnectionRefusedError"),
        &format!("{THREAD}{TRACEBACK}{cancelled}{DIRECT}{TRACEBACK}TimeoutError"),
        &format!("{THREAD}{}", group(&["TimeoutError", "ConnectionResetError"])),
        &format!("ERROR: poll\n{TRACEBACK}KeyError: 1{DURING}{TRACEBACK}RetryFailedError"),
        &format!("ERROR:root:Exception in the poll loop\n{TRACEBACK}KeyError: 1"),
        &format!("ERROR: poll\n{}", group(&["KeyError: 1", "KeyError: 2"])),
        &format!("{TRACEBACK}{}Ready", "a kill has cut the traceback short\n".repeat(9)),
    ] {
        assert_eq!(sentences(&found_with(text, &under_faults(), "")), [""; 0], "{text}");
    }
}

#[test]
fn a_message_that_quotes_the_injected_error_is_excused_only_after_that_fault() {
    for text in [
        &format!("{PANIC}Os {{ code: 5, kind: Uncategorized }}"),
        &format!("{PANIC}sync\n\nCaused by:\n    Input/output error (os error 5)"),
        &format!("{TRACEBACK}OSError: [Errno 5] Input/output error{DIRECT}{TRACEBACK}Stop"),
        "{\"level\":\"panic\",\"msg\":\"no sync\",\"error\":\"input/output error\"}\npanic: no sync",
        "Error: EIO: write\n    at f (/db/a.js:1:2)\n\nNode.js v20.20.2",
        "terminate called after throwing an instance of 'E'\n  what():  Input/output error",
        "13:05:01 UTC PANIC:  could not fsync: Input/output error",
    ] {
        let counts = [after_disk_error(), under_faults()].map(|it| found_with(text, &it, "").len());
        assert_eq!(counts, [0, 1], "{text}");
    }
}

#[test]
fn an_ordinary_exit_after_a_disk_fault_excuses_its_fatal_line_but_no_panic() {
    let expected =
        Expected { gave_up: std::iter::once(0..u64::MAX).collect(), ..after_disk_error() };
    let found = found_with("FATAL the log is damaged\npanic: no page\n", &expected, "");
    assert_eq!(sentences(&found), ["n1 logged: panic: no page"]);
}

#[test]
fn the_scanner_waits_for_the_message_that_may_excuse_a_panic() {
    let (expected, rules) = (after_disk_error(), LogRules::default());
    for (message, is_crash) in [("sync: EIO", false), ("no vote", true)] {
        let (mut scanner, log) = (CrashScanner::default(), log(PANIC));
        assert!(!scanner.finds_crash(log.path(), &expected, &rules));
        std::fs::write(&log, format!("{PANIC}{message}\n")).unwrap();
        assert_eq!(scanner.finds_crash(log.path(), &expected, &rules), is_crash);
    }
}

#[test]
fn only_a_crash_of_the_latest_process_makes_waiting_pointless() {
    let (first, rules) = (format!("{PANIC}no vote\n"), LogRules::default());
    let expected = Expected { process_starts: vec![0, first.len() as u64], ..Expected::default() };
    for (second, has_crashed) in [("[ERROR] no leader\n", false), (first.as_str(), true)] {
        let log = log(&format!("{first}{second}"));
        assert_eq!(CrashScanner::has_crashed(log.path(), &expected, &rules), has_crashed);
    }
}

#[test]
fn an_exit_is_one_failure_with_the_crash_that_causes_it_and_with_no_other() {
    let (panic, thread) = (format!("{PANIC}no vote\n"), format!("{THREAD}{TRACEBACK}KeyError\n"));
    let (panicked, raised) = ("panicked: no vote, at a.rs", "KeyError, at f in s.py:3");
    assert_eq!(with_exit(&panic, 101), [panicked]);
    assert_eq!(with_exit(&format!("{panic}INFO stopping\n"), 134), [panicked]);
    assert_eq!(with_exit(&format!("{TRACEBACK}KeyError\n"), 1), [raised]);
    assert_eq!(with_exit(&panic, 139), ["SIGSEGV", panicked]);
    assert_eq!(
        with_exit(&(panic + &"serving\n".repeat(9)), 101),
        ["status 101: serving", panicked]
    );
    assert_eq!(with_exit(&thread, 1), [&format!("status 1: {raised}"), raised]);
    assert_eq!(with_exit(&(thread + "no log\n"), 1), ["status 1: no log", raised]);
    assert_eq!(with_exit("[ERROR] no ID\n[INFO] exit\n", 1), ["status 1: [ERROR] no ID"]);
    assert_eq!(with_exit("[ERROR] no leader\nstarted\nserving\n", 1), ["status 1: serving"]);
}

#[test]
fn only_a_panic_about_a_dead_thread_follows_from_an_earlier_panic() {
    let text = format!("{PANIC}no vote\n{PANIC}no term\n{PANIC}PoisonError {{ .. }}\n");
    let found = found_with(&text, &under_faults(), "");
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.caused_by.len())), [0, 0, 1]);
}

#[test]
fn repeated_failures_and_errors_displace_no_crash() {
    let errors = "1 ERROR lost\n".repeat(100);
    let panics = String::from_iter((0..100).map(|page| format!("panic: page {page} is free\n")));
    let found =
        found_with(&(errors + &panics + "panic: late\n"), &Expected::default(), "errors = 'never'");
    assert_eq!(
        sentences(&found),
        ["n1 logged: panic: page 0 is free", "n1 logged: panic: late", "n1 logged: 1 ERROR lost"]
    );
}

#[test]
fn a_repair_is_a_failure_unless_a_disk_fault_came_first() {
    let count = |first_damage| {
        let log = "1 INFO serving\n2 WARN rebuilt a damaged index\n";
        found_with(log, &Expected { first_damage, ..under_faults() }, "repairs = ['damaged']").len()
    };
    assert_eq!([None, Some(16), Some(15)].map(count), [1, 1, 0]);
}

#[test]
fn an_error_in_any_format_is_a_failure_if_the_adapter_file_asks_for_that() {
    let quiet = Expected { errors_outside: Some(0..1), ..Expected::default() };
    for (line, count) in [
        ("2026-11-22T13:05:01.3Z ERROR server::driver: the disk is gone", 1),
        ("2026-11-22T13:05:01.3Z [ERROR] locks: missing lock", 1),
        (r#"{"level":"error","msg":"missing lock"}"#, 1),
        ("2026-11-22T13:05:01.1Z  INFO server: the peer answered ERROR once", 0),
        ("2026-11-22 13:05:01.660 UTC ERROR:  could not serialize access", 0),
    ] {
        let strict = "errors = 'under-faults'";
        assert_eq!(found_with(line, &quiet, strict).len(), count, "{line}");
        assert!(found_with(&format!("serving\n{line}"), &quiet, strict).is_empty(), "{line}");
        assert!(found_with(line, &quiet, "").is_empty(), "{line}");
    }
}

#[test]
fn an_adapter_file_adds_fatal_lines_and_expected_ones_without_their_colours() {
    let text = format!("\x1b[1mtwo\x1b[0m leaders\n\x1b[31mFATAL\x1b[0m no peer\n{PANIC}bye\n");
    let rules = "fatal = ['^two leaders$']\nexpected = ['^FATAL no', '^bye$']";
    assert_eq!(found_with(&text, &under_faults(), "").len(), 2);
    assert_eq!(sentences(&found_with(&text, &under_faults(), rules)), ["n1 logged: two leaders"]);
}

#[test]
fn an_expected_pattern_matches_the_message_and_no_frame() {
    let python = "Traceback (most recent call last):\n  File \"peer.py\", line 3, in ask_peer\n    \
                  assert peer\nAssertionError: no vote\n";
    let go = "panic: no vote\n\ngoroutine 1 [running]:\nmain.peer(0x1)\n\t/db/peer.go:9 +0x2\n";
    let rust =
        format!("{PANIC}no vote\nstack backtrace:\n   0: db::peer\n      at ./peer.rs:1:1\n");
    let java = "Exception in thread \"main\" java.lang.Error: x\n\tat db.peer.A.b(A.java:1)\n\
                Caused by: java.lang.Error: no vote\n\tat db.peer.A.c(A.java:2)\n";
    for text in [python, go, &rust, java] {
        let count = |rules| found_with(text, &under_faults(), rules).len();
        assert_eq!(
            [count("expected = ['peer']"), count("expected = ['no vote']")],
            [1, 0],
            "{text}"
        );
    }
}

#[test]
fn the_paths_of_a_node_begin_at_the_folder_of_its_run() {
    let line = "error: move /tmp/a+b/7/nodes/n1/disk/data/x to \"/tmp/nodes/n12/data\"";
    let short = "error: move nodes/n1/disk/data/x to \"nodes/n12/data\"";
    assert_eq!(normalize_line(line), short);
    for other in ["no key /registry/nodes/n1/lease", "GET http://n1/v1/nodes/n1/data", "/nodes/"] {
        assert_eq!(normalize_line(other), other);
    }
}

#[test]
fn an_exception_after_a_huge_line_is_named_with_its_function_and_found_again() {
    let run = tempfile::tempdir().unwrap();
    let log = run.path().join("nodes/n1/log");
    std::fs::create_dir_all(log.parent().unwrap()).unwrap();
    let before = "started\n".repeat(40) + &"x".repeat(4 << 20);
    std::fs::write(&log, format!("{before}\n{TRACEBACK}AssertionError\nbye\n")).unwrap();
    let found = of_node(NODE, &log, Vec::new(), &under_faults(), &LogRules::default());
    assert_eq!(sentences(&found), ["n1 logged: AssertionError [in f]"]);
    let (lines, position) =
        excerpt(&log, 0..u64::MAX, found[0].logged_line().unwrap().offset).unwrap();
    assert_eq!(lines[position..], ["AssertionError", "bye"]);
}
