//! The small Raft of the exam: late messages and storms.

use std::process::Command;

use test_runner::Requirement::Simulation;
use test_runner::Test;

use crate::binary::{Ended, TestFolder};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/exam/small-raft");

pub(crate) fn tests() -> Vec<Test> {
    let test = |name, body: fn()| Test::full(name, &[Simulation], body);
    vec![
        test("small_raft::a_hold_ends_at_the_election", a_hold_ends_at_the_election),
        test("small_raft::a_storm_shrinks_to_a_few_steps", a_storm_shrinks_to_a_few_steps),
        test(
            "small_raft::a_search_finds_a_mistake_in_elections",
            a_search_finds_a_mistake_in_elections,
        ),
    ]
}

struct Raft(TestFolder);

impl Raft {
    fn build() -> Raft {
        let folder = TestFolder::new();
        let mut rustc = Command::new("rustc");
        rustc.args(["--edition=2024", &format!("{SOURCE}/src/main.rs"), "-o"]);
        assert!(
            rustc.arg(folder.path().join("small-raft")).status().expect("rustc runs").success()
        );
        Raft(folder)
    }

    /// Only the `further` arguments may have spaces.
    #[track_caller]
    fn expect(&self, code: i32, words: &str, further: &[&str]) -> Ended {
        let adapter = format!("--adapter={SOURCE}/adapter.toml");
        let mut arguments = Vec::from_iter(words.split(' '));
        arguments.extend([&adapter, "--programs=.", "--world=sealed", "--seed=1"]);
        self.0.expect_run(code, &[&arguments, further].concat())
    }
}

fn a_hold_ends_at_the_election() {
    let raft = Raft::build();
    let run = "run --nodes 3 --faults none --rate 20 --time-limit 7s";
    let refused = raft.expect(254, run, &["--step=1s for 1s: hold n1"]);
    assert!(refused.stderr.contains("hold n1 to n2"), "{}", refused.stderr);

    let links = [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)];
    let mut steps =
        Vec::from(links.map(|(from, to)| format!("--step=1s for 100ms: hold n{from} to n{to}")));
    steps.push("--step=2s for 5s: hold to leader, until election".to_owned());
    steps.push("--step=3s for 3s: kill leader".to_owned());
    raft.expect(0, run, &Vec::from_iter(steps.iter().map(String::as_str)));
    let holds = raft.0.only_run().installed("hold");
    let released = holds[6]["healed_time"].as_f64().expect("it was healed") / 1e9;
    assert!((3.1..6.0).contains(&released), "{released}");
}

fn a_search_finds_a_mistake_in_elections() {
    let hunt =
        "hunt --jobs 1 --findings 1 --explain-budget 0s --settings mistake=vote-by-last-term";
    Raft::build().expect(1, hunt, &[]);
}

fn a_storm_shrinks_to_a_few_steps() {
    let raft = Raft::build();
    let run = "run --nodes 3 --faults none --rate 20 --keys 1 --time-limit 61s --waive control \
               --settings mistake=old-leader-obeyed";
    raft.expect(1, run, &["--step=300ms for 60s: hold storm, 200ms"]);
    let shrunk = raft.0.expect_run(0, &["shrink", "results/latest", "--runs=1"]);
    let holds = shrunk.stdout.lines().filter(|line| line.contains(": hold n")).count();
    assert!((1..=20).contains(&holds), "{}", shrunk.stdout);
}
