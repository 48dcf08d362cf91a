use logs::entries::Entries;
use logs::log_lines::Line;

use super::*;

/// The crash that the last entry of `log` reports.
fn crash(log: &str) -> Failure {
    let mut reader = Entries::default();
    for (offset, text) in (0..).zip(log.lines()) {
        reader.read(Line { offset, text: text.to_owned(), is_shortened: false }, false);
    }
    failure(&reader.finish().unwrap(), NodeId(1), "logged", Path::new("/db"))
}

fn go_frames(functions: &[&str]) -> String {
    let frame = |function: &&str| match function.starts_with("example.org") {
        true => format!("{function}(0x1)\n\t/go/pkg/mod/example.org/raft@v1.2.0/log.go:9 +0x2\n"),
        false => format!("{function}(0x1)\n\t/db/m.go:4 +0x1\n"),
    };
    "\n\ngoroutine 1 [running]:\n".to_owned() + &String::from_iter(functions.iter().map(frame))
}

fn go_overflow(innermost: &str, cycle: &[&str]) -> String {
    let runtime = "fatal error: stack overflow\n\nruntime stack:\nruntime.throw({0x47a3ab?})\n\
                   \t/go/src/runtime/panic.go:1047 +0x5d\nruntime.newstack()\n\t/go/src/runtime/stack.go:1103";
    runtime.to_owned() + &go_frames(&[vec![innermost], cycle.repeat(9)].concat())
}

fn go_joined(second: &str) -> String {
    format!("panic: cannot apply\n{second}{}", go_frames(&["main.main"]))
}

fn go_library(caller: &str) -> String {
    "panic: no entry".to_owned() + &go_frames(&["example.org/raft.(*log).commitTo", caller])
}

fn java_overflow(function: &str) -> String {
    "Exception in thread \"main\" java.lang.StackOverflowError\n\tat J.add(J.java:1)\n".to_owned()
        + &format!("\tat J.{function}(J.java:2)\n").repeat(9)
}

fn python_overflow(function: &str) -> String {
    let frame = |function| format!("  File \"/db/s.py\", line 1, in {function}\n");
    let frames =
        frame(function).repeat(3) + "  [Previous line repeated 996 more times]\n" + &frame("add");
    format!(
        "Traceback (most recent call last):\n{frames}RecursionError: maximum recursion depth exceeded"
    )
}

fn rust_full(function: &str) -> String {
    format!(
        "thread 'main' (7) panicked at /rustc/20dd/library/core/src/time.rs:1201:31:\n\
         overflow when subtracting durations\nstack backtrace:\n   \
         0:     0x55d1 - core[dae7ea8d17805511]::fmt::write\n   \
         1:     0x55d2 - db[9f2c1a7be04d5511]::{function}"
    )
}

fn wrapped(cause: &str) -> String {
    format!("Error: cannot start: {}{cause}", "while opening the store: ".repeat(45))
}

/// Two different crashes, and the one signature that 7c77d971 gave to both.
fn pairs() -> Vec<([String; 2], String)> {
    let cut = String::from_iter(wrapped("").chars().take(999));
    vec![
        (
            [go_overflow("main.add", &["main.odd", "main.even"]), go_overflow("main.add", &["main.walk"])],
            "message = 'fatal error: stack overflow'".to_owned(),
        ),
        (
            ["the log has a gap", "\tno vote"].map(go_joined),
            "message = 'panic: cannot apply', location = 'main.main in m.go'".to_owned(),
        ),
        (
            ["main.heartbeat", "main.restore"].map(go_library),
            "message = 'panic: no entry', \
             location = 'example.org/raft.(*log).commitTo in example.org/raft@v1.2.0/log.go'"
                .to_owned(),
        ),
        (
            ["walk", "replay"].map(java_overflow),
            "message = 'java.lang.StackOverflowError', location = 'J.add in J.java:1'".to_owned(),
        ),
        (
            ["walk", "replay"].map(python_overflow),
            "message = 'RecursionError: maximum recursion depth exceeded', location = 'add in s.py'".to_owned(),
        ),
        (
            ["lease_left", "election_wait"].map(rust_full),
            "message = 'panicked: overflow when subtracting durations', \
             location = 'core[dae7ea8d17805511]::fmt::write'"
                .to_owned(),
        ),
        (["entry 7 is missing", "the vote is missing"].map(wrapped), format!("message = '{cut}…'")),
        (
            ["no vote", "no term"].map(|it| format!("2027-01-05T04:00:00Z ERROR db: panicked at so.rs:7:9:\n{it}")),
            "message = '# ERROR db: panicked at so.rs:#:'".to_owned(),
        ),
    ]
}

#[test]
fn different_crashes_stay_apart() {
    for (logs, _) in pairs() {
        let [one, other] = logs.map(|log| crash(&log).signature);
        assert!(one.matches_failure(&one) && other.matches_failure(&other), "{one}");
        assert!(
            !one.resembles(&other) && !one.matches_failure(&other) && !other.matches_failure(&one),
            "{one}"
        );
    }
    let single = crash(&("panic: cannot apply".to_owned() + &go_frames(&["main.main"]))).signature;
    assert!(!single.matches_failure(&crash(&go_joined("no vote")).signature));
}

#[test]
fn an_entry_of_an_earlier_release_matches_the_crashes_that_it_matched_and_no_others() {
    for (own, (_, fields)) in pairs().into_iter().enumerate() {
        let entry = Signature::example(&format!("check = 'crash', {fields}"));
        for (position, (logs, _)) in pairs().into_iter().enumerate() {
            for seen in logs.map(|log| crash(&log).signature) {
                assert_eq!(entry.matches_failure(&seen), position == own, "{entry}\n{seen}");
            }
        }
    }
}

#[test]
fn a_recursion_is_one_crash_wherever_the_stack_ends() {
    let [one, other] =
        [("main.add", ["main.odd", "main.even"]), ("main.even", ["main.odd", "main.even"])]
            .map(|(innermost, cycle)| crash(&go_overflow(innermost, &cycle)).signature);
    assert_eq!((one.own_function(), &one), (Some("main.even"), &other));
}

#[test]
fn a_panic_is_the_same_with_and_without_its_thread() {
    let [with, without] = ["thread 'w' ", ""]
        .map(|it| crash(&format!("{it}panicked at a.rs:1:2:\nno vote")).signature);
    assert_eq!(with, without);
    let exit = |status| {
        Signature::example(&format!(
            "check = 'crash', ended = 'status {status}', message = 'no vote'"
        ))
    };
    assert!(exit(101).matches_failure(&without) && !exit(1).matches_failure(&without));
}

#[test]
fn a_traced_function_tells_silent_crashes_apart_but_is_found_again_without_a_trace() {
    let in_function = |name: &str| {
        Signature::example(&format!("check = 'crash', ended = 'SIGABRT', function = '{name}'"))
    };
    let [walk, replay, unknown] = ["walk", "replay", ""].map(in_function);
    assert!(!walk.matches_failure(&replay));
    assert!(walk.matches_failure(&unknown) && unknown.matches_failure(&walk));
}

#[test]
fn an_entry_of_an_earlier_release_matches_a_recovery_whose_error_had_a_path_and_was_cut() {
    let error = |folder: &str, cause: &str| {
        format!("open {folder}/nodes/n2/data/wal: {}{cause}", "while reading the log: ".repeat(9))
    };
    let seen = |folder, cause| {
        Failure::unrecovered(None, "write", Some(&error(folder, cause)), String::new()).signature
    };
    let real = "/home/ci/results/set-kill/20270108T183355Z-1";
    assert_eq!(seen(real, "no vote"), seen("/mnt/run", "no vote"));
    assert!(!seen(real, "no vote").resembles(&seen(real, "no term")));
    let stored = crate::failure::without_numbers(&shorten(&error(real, "no vote"), 200));
    let entry =
        Signature::example(&format!("check = 'recovery', asked = 'write', message = '{stored}'"));
    assert!(entry.matches_failure(&seen(real, "no vote")));
    assert!(!entry.matches_failure(
        &Failure::unrecovered(None, "write", Some("open: gone"), String::new()).signature
    ));
}
