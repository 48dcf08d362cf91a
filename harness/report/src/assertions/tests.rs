use expect_test::expect;
use serde_json::json;
use workloads::checker::{Check, Verdict};

use super::read::{ASSERTIONS_MAX, FILE_MAX};
use super::*;
use crate::terminal::{self, Colour};
use crate::{analysis, fixtures, junit};

/// A line as the SDKs write it. Without a condition it is a declaration.
fn line(kind: &str, message: &str, condition: Option<bool>) -> String {
    let (assert_type, must_hit) = match kind {
        "always" | "sometimes" => (kind, true),
        "alwaysOrUnreachable" => ("always", false),
        _ => ("reachability", kind == "reachable"),
    };
    let entry = json!({
        "assert_type": assert_type, "must_hit": must_hit, "id": message, "message": message,
        "hit": condition.is_some(), "condition": condition.unwrap_or(false),
        "location": { "file": "log.py", "function": "append", "class": "", "begin_line": 41 },
        "details": { "term": 4 },
    });
    format!("{}\n", json!({ "antithesis_assert": entry }))
}

fn run_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let run = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = run.path().join(NAME).join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    run
}

fn read(text: &str) -> Assertions {
    Assertions::read(run_with(&[("n1-1.jsonl", text)]).path())
}

fn verdict(text: &str) -> Option<Verdict> {
    let assertions = read(text);
    assertions.are_reported().then(|| assertions.check().verdict)
}

#[test]
fn a_false_always_and_a_reached_unreachable_are_violations() {
    for (kind, condition, expected) in [
        ("always", false, Verdict::Invalid),
        ("always", true, Verdict::Valid),
        ("alwaysOrUnreachable", false, Verdict::Invalid),
        ("alwaysOrUnreachable", true, Verdict::Valid),
        ("unreachable", false, Verdict::Invalid),
        ("unreachable", true, Verdict::Invalid),
        ("sometimes", false, Verdict::Valid),
        ("reachable", true, Verdict::Valid),
    ] {
        assert_eq!(verdict(&line(kind, "m", Some(condition))), Some(expected), "{kind}");
    }
    let later_true = line("always", "m", Some(false)) + &line("always", "m", Some(true));
    assert_eq!(verdict(&later_true), Some(Verdict::Invalid));
}

#[test]
fn without_an_evaluation_there_is_no_check() {
    assert!(!Assertions::read(run_with(&[]).path()).are_reported());
    assert_eq!(verdict("{\"antithesis_sdk\": {}}\n\n"), None);
    let declared = read(&(line("always", "a", None) + &line("unreachable", "b", None)));
    assert!(!declared.are_reported());
    let told = declared.unevaluated_message().unwrap();
    assert_eq!(told, "The programs declared 2 assertions and evaluated none");
}

#[test]
fn output_that_may_have_stayed_in_a_buffer_is_named() {
    let holds = line("always", "m", Some(true));
    assert_eq!(Assertions::read(run_with(&[]).path()).unevaluated_message(), None);
    assert!(!read("").are_reported());
    let told = read("").unevaluated_message().unwrap();
    assert!(
        told.contains("assertions/n1-1.jsonl is empty: a program that does not flush"),
        "{told}"
    );
    let told = read(&(line("always", "m", None) + &holds[..40])).unevaluated_message().unwrap();
    assert!(told.contains("evaluated none, and a file in assertions/ ends within"), "{told}");
    let run = run_with(&[("n1-1.jsonl", &holds), ("n2-1.jsonl", ""), ("n3-1.jsonl", "")]);
    let check = Assertions::read(run.path()).check();
    assert_eq!(check.verdict, Verdict::Valid);
    assert!(check.summary.contains("n2-1.jsonl and 1 more are empty"), "{}", check.summary);
}

#[test]
fn the_terminal_warns_of_an_empty_file() {
    let folder = run_with(&[("n1-1.jsonl", "")]);
    let run = fixtures::run(&["none"]);
    let facts = fixtures::facts();
    let checks = vec![fixtures::valid_check()];
    let events = fixtures::steady_read_events();
    let recording = crate::metrics::Recording::new(&run, &facts, &events, &[]);
    let judged = analysis::analyze_with_metrics(Some(folder.path()), recording, checks);
    let shown = terminal::summary_of(&judged, &[], "report.html", Colour::Never);
    let warning = "warning     No assertion was recorded, and assertions/n1-1.jsonl is empty";
    assert!(shown.contains(warning), "{shown}");
}

#[test]
fn half_a_character_hides_no_violation() {
    for (written, shown) in [
        (r"a\udcffb", "a\u{fffd}b"),
        (r"\uD83D", "\u{fffd}"),
        (r"\ud83d\ud83d\ude00\ude00", "\u{fffd}\u{1f600}\u{fffd}"),
        (r"\\udcff\u00e9", r"\udcffé"),
    ] {
        let text = line("always", "term", Some(false)).replace("term", written);
        let check = read(&text).check();
        assert_eq!(check.verdict, Verdict::Invalid, "{written}");
        assert_eq!(check.anomalies[0].kind, format!("always \"{shown}\""));
    }
}

#[test]
fn a_sometimes_is_reached_only_with_a_true_condition() {
    let lines = [
        line("reachable", "a", None),
        line("reachable", "b", Some(true)),
        line("sometimes", "c", Some(false)),
        line("sometimes", "d", Some(true)),
        line("sometimes", "d", Some(false)),
        line("unreachable", "e", None),
    ];
    let reached: Vec<_> = read(&lines.concat()).iter().map(Assertion::is_reached).collect();
    assert_eq!(reached, [Some(false), Some(true), Some(false), Some(true), None]);
}

#[test]
fn a_torn_last_line_is_left_out_and_garbage_is_unknown() {
    let holds = line("always", "m", Some(true));
    let fails = line("always", "m", Some(false));
    for length in 1..fails.len() - 1 {
        let check = read(&format!("{holds}{}", &fails[..length])).check();
        assert_eq!(check.verdict, Verdict::Valid, "{length}");
        assert!(check.summary.ends_with("left out 1 unfinished last line"));
    }
    assert_eq!(verdict(fails.trim_end()), Some(Verdict::Invalid));
    let long = "x".repeat(5 << 20);
    for garbage in ["\0\0", &fails[..40], "{\"antithesis_assert\": {\"hit\": true}}", &long] {
        let check = read(&format!("{holds}{garbage}\n")).check();
        assert_eq!(check.verdict, Verdict::Unknown);
        assert!(check.reason.unwrap().contains("assertions/n1-1.jsonl, line 2: "));
        assert_eq!(verdict(&format!("{garbage}\n{fails}")), Some(Verdict::Invalid));
    }
}

#[test]
fn a_huge_file_is_unknown_and_hides_no_other_file() {
    let run = run_with(&[("n1-1.jsonl", &line("always", "m", Some(true)))]);
    let folder = run.path().join(NAME);
    let huge = std::fs::File::options().write(true).open(folder.join("n1-1.jsonl")).unwrap();
    huge.set_len(FILE_MAX * 100).unwrap();
    let check = Assertions::read(run.path()).check();
    assert!(check.reason.unwrap().contains(&format!("only {FILE_MAX} of")));
    std::fs::write(folder.join("n2-1.jsonl"), line("always", "m", Some(false))).unwrap();
    assert_eq!(Assertions::read(run.path()).check().verdict, Verdict::Invalid);
}

#[test]
fn many_assertions_do_not_displace_a_violation() {
    let mut text: String =
        (0..=ASSERTIONS_MAX).map(|number| line("reachable", &number.to_string(), None)).collect();
    text += &line("always", "last", Some(false));
    let assertions = read(&text);
    assert_eq!(assertions.iter().count(), ASSERTIONS_MAX + 1);
    assert_eq!(assertions.check().verdict, Verdict::Invalid);
}

#[test]
fn each_violation_is_shown_with_its_node_location_and_details() {
    let gaps = line("always", "no <gaps>\n\u{1b}[2J", Some(false));
    let folder = run_with(&[
        ("n2-1.jsonl", &gaps),
        ("n2-2.jsonl", &line("always", "no <gaps>\n\u{1b}[2J", Some(true))),
        ("n3/sdk.jsonl", &gaps),
        ("client-7.jsonl", &line("unreachable", "odd reply", Some(false))),
    ]);
    let run = fixtures::run(&["none"]);
    let facts = fixtures::facts();
    let checks: Vec<Check> = vec![fixtures::valid_check()];
    let events = fixtures::steady_read_events();
    let results = analysis::analyze(Some(folder.path()), &run, &facts, &events, &[], checks);
    assert_eq!(results.exit_code, crate::exit_code::INVALID);
    let shown = terminal::summary(&run, &facts, &results, "report.html", Colour::Never);
    expect![[r#"
        always "no <gaps>\n\u001b[2J" in `assertions`
          1. always "no <gaps>\n\u001b[2J" was false on n2 (start 1).
          2. Location: log.py:41 in append
          3. Detail: term = 4
          4. It also was false on n3.

        unreachable "odd reply" in `assertions`
          1. unreachable "odd reply" was reached on client 7.
          2. Location: log.py:41 in append
          3. Detail: term = 4"#]]
    .assert_eq(shown.split("verdict").next().unwrap().trim());
    let xml = junit::render(&run, &facts, &results, &[]).unwrap();
    assert!(xml.contains("no &lt;gaps&gt;") && xml.contains("was reached on client 7"), "{xml}");
}
