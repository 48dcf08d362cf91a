//! Election storms on the built-in store.

use std::fs;

use test_runner::Requirement::Simulation;
use test_runner::Test;

use crate::binary::TestFolder;
use crate::events::{history, run};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "storms::the_listed_decisions_repeat_a_storm",
            &[Simulation],
            the_listed_decisions_repeat_a_storm,
        ),
        Test::quick("storms::a_real_run_refuses_a_storm", &[], a_real_run_refuses_a_storm),
    ]
}

fn the_listed_decisions_repeat_a_storm() {
    let options = "--world=simulated --nodes=3 --seed=7 --rate=10 --keys=1 --workload=set --faults=none \
                   --time-limit=30s --waive=control";
    let (dir, _) = run(options, &["1s for 28s: hold storm, 1s", "1s for 28s: kill storm, 1s"], 0);
    let storm = dir.only_run();
    let samples = storm.text("roles.jsonl");
    assert!(
        samples.contains(r#""term":4"#) || samples.contains(r#""term":5"#),
        "too few elections"
    );

    let mut steps = Vec::new();
    for fault in storm.faults() {
        let holds = fault["parameters"]["steps"].as_array().into_iter().flatten();
        steps.extend(holds.map(|step| step.as_str().expect("a step is a text").to_owned()));
        if let Some(node) = fault["targets"][0].as_str() {
            let time = fault["installed_time"].as_u64().expect("the node has crashed");
            steps.push(format!("{}ms for 2ms: kill {node}", time / 1_000_000));
        }
    }
    assert!(steps.len() > 20 && steps.iter().any(|step| step.contains("kill")), "{steps:?}");
    let listed = TestFolder::new();
    let scenario = storm.text("scenario.toml").replace("1000ms\"", "1000ms, listed\"");
    fs::write(listed.path().join("listed.toml"), scenario).expect("the folder is ours");
    let arguments = steps.iter().flat_map(|step| ["--step", step]);
    listed.expect_run(0, &Vec::from_iter(["--scenario=listed.toml"].into_iter().chain(arguments)));
    assert!(history(&listed.only_run()) == history(&storm), "the histories differ");
    assert_eq!(listed.only_run().faults().len(), steps.len() + 2);
}

fn a_real_run_refuses_a_storm() {
    let (_, ended) = run("--faults=none", &["1s for 5s: hold storm, 1s"], 254);
    assert!(ended.stderr.contains("add --world simulated"), "{}", ended.stderr);
}
