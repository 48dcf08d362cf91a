//! Exit codes of `watch`, beside those of `check` for the same file.

use std::path::PathBuf;
use std::process::Command;

use check::args::WatchArgs;
use clap::Parser;
use synthetic::{parse_script, to_events};
use workloads::history::Event;

const REFUSED: i32 = 254;

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: WatchArgs,
}

/// A file that is removed when it is dropped.
struct TestFile(PathBuf);

impl TestFile {
    fn new(extension: &str, text: &str) -> TestFile {
        let name = format!("watch-{}-{:?}", std::process::id(), std::thread::current().id());
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name).with_extension(extension);
        std::fs::write(&path, text).expect("the folder is ours");
        TestFile(path)
    }

    fn name(&self) -> &str {
        self.0.to_str().expect("the path is text")
    }
}

impl Drop for TestFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// The exit codes of `check` and of `watch`.
fn codes(events: &[Event], options: &[&str]) -> (i32, i32) {
    let line = |event| serde_json::to_string(event).expect("an event is JSON") + "\n";
    let file = TestFile::new("jsonl", &events.iter().map(line).collect::<String>());
    let arguments = [&[file.name(), "--format", "jsonl", "--model"], options].concat();
    let checked = Command::new(env!("CARGO_BIN_EXE_check")).args(&arguments).output();
    let checked = checked.expect("the program is built").status.code().expect("it exits");
    let Cli { args } = Cli::parse_from([&["watch"], &arguments[..]].concat());
    (checked, check::commands::watch(&args).map(|tally| tally.exit_code()).unwrap_or(REFUSED))
}

fn events(text: &str) -> Vec<Event> {
    to_events(&parse_script(text))
}

#[track_caller]
fn both(text: &str, options: &[&str], code: i32) {
    assert_eq!(codes(&events(text), options), (code, code), "{text}");
}

#[test]
fn values_of_a_register_may_come_again() {
    both("0 write 4 ; 1 write 4 ; 0 cas [4,4]", &["cas-register"], 0);
    both("0 write 4 ; 1 write 4 ; 0 cas [5,4] ... ; 1 read -> 4 ; 0 fail", &["cas-register"], 0);
    both("0 write 3 ; 0 write 4 ; 0 write 4 ; 1 read -> 3", &["register"], 1);
    both("0 @a delete ; 0 @a write 3 ; 0 @a delete ; 1 @a read -> 3", &["kv"], 1);
}

#[test]
fn what_only_the_whole_history_shows_is_found_at_the_end() {
    let send = |at| format!(r#"0 send [["send",1,{at}]] -> [["send",1,[{at},{at}]]] ; "#);
    let poll = r#"1 poll [["poll"]] -> [["poll",{"1":[[0,0],[2,2]]}]]"#;
    both(&([0, 1, 2].map(send).concat() + poll), &["kafka"], 1);
    both(r#"0 txn [["r",1,null]] -> [["r",1,[9]]]"#, &["list-append"], 1);
    both("0 add -> [1,1] ; 0 add -> [2,2] ; 1 read -> [[2,2]]", &["monotonic"], 1);
}

#[test]
fn a_stream_without_evidence_is_unknown() {
    for model in ["register", "queue", "counter", "kafka"] {
        both("", &[model], 2);
    }
    both("0 write 1 ? ; 1 write 2 !", &["register"], 2);
    both("0 write 1 ; 1 read ?", &["register"], 2);
    both(r#"0 send [["send",1,7]] ; 1 poll [["poll"]] -> [["poll",{}]]"#, &["kafka"], 2);
}

#[test]
fn the_initial_value_counts_as_for_check() {
    both("0 read -> 4 ; 0 write 5 ; 1 read -> 5", &["register", "--initial", "any"], 0);
    both("0 read -> 4 ; 1 read -> 5", &["register", "--initial", "any"], 1);
    both("0 add 1 ; 0 read -> 4", &["counter", "--initial", "any"], 0);
    both(
        "0 release ; 1 acquire ; 1 release ; 0 acquire",
        &["mutex", "--initial", r#""locked""#],
        0,
    );
    both("0 add 2 ; 0 read -> [2]", &["set", "--initial", "[1]"], 0);
    let model = TestFile::new("jq", "select(.result == .state) | .state");
    both("0 touch -> 4 ; 0 read -> 4", &[model.name(), "--initial", "4"], 0);
    both("0 read -> 4", &[model.name(), "--initial", "any"], REFUSED);
    both("0 read -> 4", &[model.name(), "--property", "serializable"], REFUSED);
}

#[test]
fn lines_in_another_order_than_the_events_give_no_verdict() {
    for before in [0, 6_000] {
        let text = "0 read -> null ; ".repeat(before) + "1 read -> 1 ; 2 write 1";
        let mut events = events(&text);
        // The log of the writer was appended, and its write came first.
        events.iter_mut().for_each(|event| event.time += 1);
        events[2 * before..][..2].iter_mut().for_each(|event| event.time += 1_000_000_000);
        assert_eq!(codes(&events, &["register"]), (0, 2), "{before}");
        assert_eq!(codes(&events, &["register", "--order", "lines"]), (1, 1), "{before}");
    }
}

#[test]
fn events_that_are_no_history_give_no_verdict() {
    for model in ["counter", "set"] {
        let read = if model == "set" { "0 read -> [] ; " } else { "0 read -> 0 ; " };
        for missing in [1, 2] {
            let mut events = events(&read.repeat(6_000));
            events.remove(11_000 + missing);
            assert_eq!(codes(&events, &[model]), (REFUSED, 2), "{model} {missing}");
        }
    }
}
