use record::FaultOutcome;

use super::*;
use crate::fixtures::{MS, Op, SECOND};
use crate::metrics::{Backlog, LoadRecord, Measurement, Recording};
use crate::node_log::{Level, LogLine};
use crate::{analysis, fixtures};
use serde_json::json;
use workloads::checker::{Check, Verdict};
use workloads::history::EventKind;

const SCRIPT_IN_A_VALUE: &str = "<script>alert(1)</script>";

fn page(run: &RunInfo, events: &[Event], checks: Vec<Check>) -> String {
    let mut fault = fixtures::fault("partition", FaultOutcome::Installed);
    fault.description = format!("partition: {SCRIPT_IN_A_VALUE}");
    let facts = fixtures::facts();
    let faults = [fault];
    let results = analysis::analyze(None, run, &facts, events, &faults, checks);
    let logs = ["nodes/n1/log".to_owned()];
    let lines = [LogLine {
        node: "n1".to_owned(),
        time: 5 * fixtures::SECOND,
        level: Level::Warn,
        text: SCRIPT_IN_A_VALUE.to_owned(),
    }];
    render(&ReportInput {
        run,
        facts: &facts,
        results: &results,
        events,
        faults: &faults,
        failures: &[],
        logs: &logs,
        lines: &lines,
    })
}

fn invalid() -> String {
    let mut run = fixtures::run(&["partition"]);
    run.workload = SCRIPT_IN_A_VALUE.to_owned();
    run.command = format!("harness '{SCRIPT_IN_A_VALUE}'");
    run.host = json!({SCRIPT_IN_A_VALUE: SCRIPT_IN_A_VALUE});
    let mut events = fixtures::steady_read_events();
    for event in &mut events {
        event.value = "</script><script>alert(2)</script>".into();
        event.error = Some(SCRIPT_IN_A_VALUE.into());
    }
    page(&run, &events, vec![fixtures::invalid_check()])
}

#[test]
fn the_page_fetches_nothing() {
    let page = invalid();
    for forbidden in ["http://", "https://", "@import", "url(h", "src=", "<link"] {
        assert!(!page.contains(forbidden), "{forbidden} is in the page");
    }
    assert!(page.contains("default-src 'none'"));
}

#[test]
fn values_never_become_markup() {
    let page = invalid();
    assert_eq!(page.matches("<script>").count(), 1);
    assert_eq!(page.matches("</script>").count(), 1);
    assert!(page.contains("&lt;script&gt;alert(1)&lt;/script&gt;"));
}

#[test]
fn an_invalid_run_shows_what_broke() {
    let page = invalid();
    for expected in [
        "<title>Invalid: ",
        "What broke",
        "A wrote 1 and ended before C began.",
        "cannot come next",
    ] {
        assert!(page.contains(expected), "{expected} is missing");
    }
}

#[test]
fn a_valid_run_has_the_verdict_and_every_section() {
    let run = fixtures::run(&["partition"]);
    let page = page(&run, &fixtures::steady_read_events(), vec![fixtures::valid_check()]);
    assert!(page.contains("<title>Valid: register-partition/20261122T130501Z-42</title>"));
    assert!(!page.contains("What broke"));
    for id in [
        "facts",
        "checks",
        "overview",
        "latency",
        "errors",
        "faults",
        "coverage",
        "all-operations",
        "logs",
        "files",
    ] {
        assert!(page.contains(&format!("<section id=\"{id}\"")), "section {id} is missing");
    }
    assert!(
        page.contains(
            &run.command
                .split(' ')
                .map(|word| format!("<span>{word}</span>"))
                .collect::<Vec<_>>()
                .join(" ")
        )
    );
}

#[test]
fn a_run_without_operations_still_has_a_page() {
    let page = page(&fixtures::run(&["partition"]), &[], Vec::new());
    assert!(page.contains("<title>Unknown: "));
    assert!(page.contains("No operation ran."));
}

#[test]
fn a_long_history_gives_a_bounded_page_that_keeps_its_outlier() {
    let mut ops = reads(20_000, 10);
    ops[777] = Op { process: 99, latency: 5_000, ..ops[777] };
    let mut events = fixtures::history(&ops);
    for event in &mut events {
        let name = if event.time == (ops[777].start + 5_000) * MS { "outlier" } else { "" };
        event.value = format!("{name}{:\"<30}", event.index).as_str().into();
    }
    let page = page(&fixtures::run(&["partition"]), &events, vec![fixtures::valid_check()]);
    assert!(page.len() < 2_500_000, "{} bytes", page.len());
    assert!(page.contains(" of 20,000 operations</strong>: the slowest, and those around"));
    assert!(between(&page, "<template", "</template>").contains("outlier"));
    // A line of usual reads, and one dot above it.
    assert_eq!(between(&page, "class=\"marks read\"", ">").matches('M').count(), 2);
}

#[test]
fn only_a_page_with_exit_code_0_is_called_valid() {
    let run = fixtures::run(&[]);
    let events = fixtures::steady_read_events();
    let down = RunFacts { recovery: None, ..fixtures::facts() };
    let failed = RunFacts { harness_failures: vec!["no space".to_owned()], ..fixtures::facts() };
    let stopped = RunFacts { interrupted: true, ..fixtures::facts() };
    for (facts, headline) in
        [(down, "Did not recover"), (failed, "Harness failure"), (stopped, "Unknown")]
    {
        let results =
            analysis::analyze(None, &run, &facts, &events, &[], vec![fixtures::valid_check()]);
        let page = render(&ReportInput {
            run: &run,
            facts: &facts,
            results: &results,
            events: &events,
            faults: &[],
            failures: &[],
            logs: &[],
            lines: &[],
        });
        assert!(page.contains(&format!("<title>{headline}: ")), "{headline}");
        let header = &page[page.find("<header").unwrap()..page.find("</header>").unwrap()];
        assert!(header.contains(&format!("<h1>{headline}<")), "{header}");
        assert!(!header.to_lowercase().contains("valid"), "{header}");
    }
}

/// So many reads in 10 s, each of `latency` milliseconds.
fn reads(count: u64, latency: u64) -> Vec<Op> {
    let read = |position: u64| Op {
        process: position % 50,
        f: "read",
        start: position * 10_000 / count,
        latency,
        outcome: EventKind::Ok,
    };
    (0..count).map(read).collect()
}

fn load() -> LoadRecord {
    LoadRecord { clients: 50, end: 10 * SECOND, ..LoadRecord::default() }
}

/// The page of a run that recorded its load.
fn measured(ops: &[Op], faults: &[FaultRecord], facts: &RunFacts, load: LoadRecord) -> String {
    let (run, events) = (&fixtures::run(&[]), &fixtures::history(ops));
    let results =
        &analysis::analyze(None, run, facts, events, faults, vec![fixtures::valid_check()]);
    let measurement = Measurement::new(Recording::new(run, facts, events, faults), Some(load));
    let input =
        ReportInput { run, facts, results, events, faults, failures: &[], logs: &[], lines: &[] };
    render_with(&input, &measurement, None)
}

#[track_caller]
fn between<'a>(page: &'a str, start: &str, end: &str) -> &'a str {
    page.split_once(start).expect(start).1.split_once(end).expect(end).0
}

/// The texts in the rest of the table row that has `start`.
#[track_caller]
fn row(page: &str, start: &str) -> String {
    let texts = between(page, start, "</tr>").split('<').filter_map(|tag| tag.split_once('>'));
    Vec::from_iter(texts.map(|(_, text)| text.trim()).filter(|text| !text.is_empty())).join("|")
}

#[test]
fn dropped_operations_are_in_every_chart_and_table() {
    let load = LoadRecord { dropped: vec![Backlog::new(0, SECOND..2 * SECOND, 25)], ..load() };
    let page = measured(&reads(75, 10), &[], &fixtures::facts(), load);
    assert_eq!(
        row(&page, "\"row\">whole run"),
        "100|75.0 %|75.0 %|–|10 ms|not served|not served|–|not served|10 ms|–|10 ms"
    );
    assert!(page.contains("class=\"load dropped\" d=\"M"));
    assert!(between(&page, "id=\"histogram\"", "</svg>").contains(">25.0 %<"));
    assert!(
        between(&page, "class=\"percentile whole\" d=\"", "\"").ends_with(" 13"),
        "in the band"
    );
    assert_eq!(row(&page, "unanswered for a second"), "not served: dropped|25|(25.0 % of all)");
}

#[test]
fn the_page_opens_with_the_verdict_and_one_sentence() {
    let header = |check| {
        let page = page(&fixtures::run(&[]), &fixtures::steady_read_events(), vec![check]);
        between(&page, "<header", "</header>").to_owned()
    };
    let valid = header(fixtures::valid_check());
    assert!(
        valid.contains(">Linearizable: 100 operations under ") && !valid.contains("summary"),
        "{valid}"
    );
    assert!(header(fixtures::invalid_check()).contains(">Not linearizable: a history of 100 "));
}

#[test]
fn no_percentile_comes_from_too_few_operations() {
    let page = |count| measured(&reads(count, 10), &[], &fixtures::facts(), load());
    for (count, has_p99) in [(99, false), (100, true)] {
        let page = page(count);
        assert_eq!(page.contains("Latency p99"), has_p99);
        assert_eq!(between(&page, "id=\"percentiles\"", "</figure>").contains(">p99<"), has_p99);
    }
    let page = page(9);
    assert!(
        page.contains("whole run: too few operations") && !page.contains("class=\"percentile ")
    );
    assert_eq!(row(&page, "\"row\">whole run"), "9|100 %|100 %|–|–|–|–|–|10 ms|–|–|10 ms");
}

#[test]
fn every_kind_of_many_faults_is_named_in_every_chart() {
    let faults = Vec::from_iter((0..45).map(|index| FaultRecord {
        index,
        installed_time: Some(index * 200 * MS),
        healed_time: Some((index * 200 + 100) * MS),
        ..fixtures::fault(&format!("kind{}", index % 9), FaultOutcome::Installed)
    }));
    let page = measured(&reads(1_000, 1), &faults, &fixtures::facts(), load());
    for kind in 0..9 {
        assert!(between(&page, "chart narrow", "</svg>").contains(&format!(">kind{kind} × 5<")));
        for figure in ["id=\"histogram\"", "id=\"percentiles\""] {
            assert!(between(&page, figure, "</svg>").contains(&format!(">during kind{kind}<")));
        }
    }
    assert!(between(&page, "class=\"rest\"", "Show all 45 rows").contains("id=\"fault-44\""));
}

#[test]
fn a_fault_and_its_episode_show_failover_and_the_new_leader() {
    let mut ops = reads(100, 10);
    for op in &mut ops {
        op.f = "write";
        if (4_000..5_500).contains(&op.start) {
            op.outcome = EventKind::Fail;
        }
    }
    let sample = |second: u64| {
        let role = crate::results::NodeRole { role: "leader".to_owned(), term: 1, committed: None };
        let leader = record::NodeId(if second < 5 { 1 } else { 2 });
        crate::results::RoleSample { time: second * SECOND, nodes: [(leader, role)].into() }
    };
    let facts = RunFacts { roles: (0..10).map(sample).collect(), ..fixtures::facts() };
    let faults = [fixtures::fault("kill", FaultOutcome::Installed)];
    let page = measured(&ops, &faults, &facts, LoadRecord { episodes: vec![4 * SECOND], ..load() });
    assert!(row(&page, "id=\"fault-0\"").contains("|1.47 s|n1 → n2|after 1 s|"));
    assert!(row(&page, ">Episode <").starts_with("1|4.00 s|kill 0|1.47 s|"));
    assert!(page.contains("n2 led from 5.000 s to 9.000 s"));
}

#[test]
fn the_overview_says_what_limits_the_metrics() {
    for (world, optimised, warns) in [
        ("real", json!(false), true),
        ("real", json!(true), false),
        ("real", json!(null), false),
        ("sealed", json!(false), false),
    ] {
        let host = json!({ "optimised": optimised });
        let run = RunInfo { world: world.to_owned(), host, ..fixtures::run(&[]) };
        let page = page(&run, &fixtures::steady_read_events(), vec![fixtures::valid_check()]);
        let caveats = between(&page, "<ul class=\"caveats\"", "</ul>");
        assert!(caveats.contains("did not record"));
        assert_eq!(caveats.contains("unoptimised"), warns, "{world} {optimised}");
    }
}

#[test]
fn each_workload_and_the_limits_have_their_checks() {
    let limit = Check::new("limit p99 under 1s", Verdict::Unknown, "no samples".to_owned());
    let mut checks = vec![fixtures::valid_check(), fixtures::invalid_check(), limit];
    checks[0].workload = Some("set".to_owned());
    checks[1].workload = Some("register".to_owned());
    let page = page(&fixtures::run(&[]), &fixtures::steady_read_events(), checks);
    for badge in ["✓ set", "✕ register", "? limits"] {
        assert!(between(&page, "<header", "</header>").contains(badge), "{badge}");
    }
    assert_eq!(row(&page, "<h3>Workload register"), "linearizable|✕ Invalid|A read was stale.");
    assert_eq!(row(&page, "<h3>Limits"), "limit p99 under 1s|? Unknown|No samples.");
}

#[test]
fn every_link_within_the_page_has_one_target() {
    for page in [invalid(), page(&fixtures::run(&[]), &[], Vec::new())] {
        assert!(between(&page, "<nav", "</nav>").contains("#checks"));
        for link in page.split("href=\"#").skip(1) {
            let id = between(link, "", "\"");
            assert_eq!(page.matches(&format!(" id=\"{id}\"")).count(), 1, "{id}");
        }
    }
}
