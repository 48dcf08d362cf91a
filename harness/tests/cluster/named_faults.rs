//! Steps that name their nodes and values, and crashes during disk faults, in both worlds.

use serde_json::{Value, json};
use test_runner::Requirement::{Fuse, Namespaces, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("named_faults::act_in_a_simulation", &[Simulation], || act("sealed")),
        Test::ci("named_faults::act_in_the_real_world", &[Namespaces, Fuse], || act("real")),
        Test::ci("named_faults::are_drawn", &[Simulation], are_drawn),
    ]
}

fn act(world: &str) {
    let folder = TestFolder::new();
    let steps = [
        "1s for 1s: partition n1 n2 | n3",
        "3s for 2s: delay 50ms",
        "7s for 4s: stuck-disk n2",
        "10s for 500ms: kill n2",
        "13s for 4s: disk-full n3",
        "16s for 500ms: power-loss n3",
    ];
    let mut arguments = vec![
        "--nodes=3",
        "--faults=none",
        "--rate=30",
        "--time-limit=19s",
        "--seed=1",
        "--world",
        world,
    ];
    arguments.extend(steps.iter().flat_map(|step| ["--step", step]));
    folder.expect_run(0, &arguments);
    let schedule = std::fs::read_to_string(folder.path().join("results/latest/schedule.jsonl"))
        .expect("the run has it");
    let record = |kind: &str| {
        let mut all =
            schedule.lines().map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"));
        all.rfind(|record| record["kind"] == kind).expect("each step has a record")
    };
    assert!(record("partition")["description"].to_string().contains("n1 n2 | n3"), "{schedule}");
    assert!(record("delay")["description"].to_string().contains("50 ms"), "{schedule}");
    for [disk, crash, node] in [["stuck-disk", "kill", "n2"], ["disk-full", "power-loss", "n3"]] {
        assert_eq!(record(crash)["targets"], json!([node]));
        assert!(
            record(crash)["installed_time"].as_u64() < record(disk)["healed_time"].as_u64(),
            "{schedule}"
        );
    }
    arguments.extend(["--step", "1s for 1s: pause n4"]);
    assert!(folder.expect_run(254, &arguments).stderr.contains("n4"));
}

fn are_drawn() {
    let folder = TestFolder::new();
    let options =
        "--world=sealed --nodes=3 --rate=20 --time-limit=14s --seed=1 --fault-order=single";
    let run = |code, faults| {
        folder.expect_run(code, &Vec::from_iter(options.split(' ').chain(["--faults", faults])))
    };
    assert!(run(254, "kill leeder").stderr.contains("--faults kill leeder: kill has no variant"));
    run(0, "pause follower,loss leader, 0.5%");
    let run = folder.only_run();
    let losses = run.installed("loss");
    assert!(
        losses.iter().all(|loss| loss["description"].to_string().contains("0.5%")),
        "{losses:?}"
    );
    let pauses = run.installed("pause");
    assert!(
        pauses.len() > 1 && pauses.iter().all(|pause| pause["targets"] != losses[0]["targets"]),
        "{pauses:?}"
    );
}
