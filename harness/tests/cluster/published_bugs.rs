//! Each bug of the benchmark has a scenario that shows it, and that only logs it with `observe`.

use std::fs;
use std::path::Path;

use planted_bugs::benchmark::{BUGS, OBSERVE, WOULD_ACT};
use test_runner::Requirement::Simulation;
use test_runner::Test;

use crate::binary::TestFolder;

/// A change of the store or of the tracer gives a seed another schedule, so several are tried.
const SEEDS_MAX: u64 = 8;

pub(crate) fn tests() -> Vec<Test> {
    let tests = BUGS.iter().map(|bug| {
        let name = format!("published_bugs::{}_is_shown", bug.name.replace('-', "_"));
        Test::full(&name, &[Simulation], || is_shown(bug.name))
    });
    tests.collect()
}

/// The end of one run.
struct Shown {
    code: Option<i32>,
    /// Did a node write the line of the scenario's bug?
    has_line: bool,
    stdout: String,
}

fn run(scenario: &str, seed: u64, options: &[&str]) -> Shown {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../server/planted-bugs/scenarios");
    let dir = TestFolder::new();
    let file = format!("{scenario}.toml");
    fs::copy(folder.join(&file), dir.path().join(&file)).expect("each bug has a scenario");
    let ended = dir.run(&[&["--scenario", &file, "--seed", &seed.to_string()], options].concat());
    let run = dir.only_run();
    let line = format!("{WOULD_ACT}{scenario}\n");
    let mut logs = ["n1", "n2", "n3"].iter().map(|node| run.text(&format!("nodes/{node}/log")));
    Shown {
        code: ended.code(),
        has_line: logs.any(|log| log.contains(&line)),
        stdout: ended.stdout,
    }
}

fn is_shown(bug: &str) {
    let fails = |seed: &u64| matches!(run(bug, *seed, &["--bug", bug]).code, Some(1 | 3));
    let seed = (1..=SEEDS_MAX).find(fails).expect("one of the seeds shows the bug");

    let observed = run(bug, seed, &["--bug", OBSERVE]);
    assert_eq!(observed.code, Some(0), "seed {seed}: {}", observed.stdout);
    assert!(observed.has_line, "with seed {seed} no node says that the bug would act");

    let plain = run(bug, seed, &[]);
    assert_eq!(plain.code, Some(0), "seed {seed}: {}", plain.stdout);
    assert!(!plain.has_line);
}
