//! The `[[fault]]`s of an adapter file in simulations.

use test_runner::Requirement::{Etcd, Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::doctor::edited_example;

pub(crate) fn tests() -> Vec<Test> {
    let python = &[Simulation, Python];
    vec![
        Test::ci("own_faults::commands_act_and_replay", python, commands_act_and_replay),
        Test::ci("own_faults::a_wrong_command_never_acts", python, a_wrong_command_never_acts),
        Test::ci(
            "own_faults::etcd_crashes_while_it_defragments",
            &[Simulation, Etcd],
            etcd_crashes_while_it_defragments,
        ),
    ]
}

const FAULTS: &str = r#"
[[fault]]
name = "greet"
run = ["bash", "-c", "echo > /dev/tcp/{{ leader.ip }}/{{ leader.port }}"]
[[fault]]
name = "needs n1"
install = ["touch", "/tmp/broken"]
heal = ["bash", "-c", "echo > /dev/tcp/n1/7000 && rm /tmp/broken"]
probe = ["test", "-e", "/tmp/broken"]
sealed = true
[[fault]]
name = "nothing"
install = ["true"]
heal = ["true"]
sealed = true
[[fault]]
name = "typo"
run = ["./no-such-program", "{{ target.address }}"]
[[fault]]
name = "remote"
install = ["false"]
heal = ["false"]
sealed = false
"#;

const EXAMPLE: &str = "--adapter=adapter.toml --nodes=1";

fn run(dir: &TestFolder, options: &str, steps: &[&str], code: i32) -> Ended {
    let options =
        format!("--world=sealed --seed=7 --rate=20 --faults=none --time-limit=3s {options}");
    let steps = steps.iter().flat_map(|step| ["--step", step]);
    dir.expect_run(code, &Vec::from_iter(options.split(' ').chain(steps)))
}

/// The node is down for all of one step, and at the end of the other.
fn commands_act_and_replay() {
    let dir = edited_example(&[("adapter.toml", "", FAULTS)]);
    let steps = [
        "200ms for 800ms: command needs n1",
        "700ms for 1500ms: kill one",
        "1200ms for 300ms: command greet",
    ];
    run(&dir, EXAMPLE, &steps, 0);
    let run = dir.only_run();
    let commands = run.installed("command");
    assert_eq!(commands.len(), 2, "{:?}", run.faults());
    assert!(commands.iter().all(|fault| fault["healed_time"].as_u64() > Some(2_200_000_000)));
    dir.expect_run(0, &["replay", run.path()]);
}

fn a_wrong_command_never_acts() {
    let dir = edited_example(&[("adapter.toml", "", FAULTS)]);
    let with = |name, code| run(&dir, EXAMPLE, &[&format!("1s for 1s: command {name}")], code);
    let ended = with("typo", 2);
    assert!(ended.stdout.contains("no-such-program"), "{}", ended.stdout);
    assert_eq!(dir.only_run().faults()[0]["outcome"], "indeterminate");
    assert!(with("nothing", 2).stdout.contains("`probe = [...]`"));
    assert!(with("gret", 254).stderr.contains("hint: one of \"greet\""));
    assert!(with("remote", 254).stderr.contains("sealed = false"));
}

fn etcd_crashes_while_it_defragments() {
    let dir = TestFolder::new();
    let steps = [
        "500ms for 300ms: command compact",
        "1s for 300ms: kill one, before rename: db",
        "1100ms for 100ms: command defragment",
    ];
    run(&dir, "--system=etcd --nodes=3", &steps, 0);
    let run = dir.only_run();
    assert_eq!([run.installed("command").len(), run.installed("kill").len()], [2, 1]);
}
