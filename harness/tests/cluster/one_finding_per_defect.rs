//! Lost writes and stale reads are separate findings, and no failure is lost between a run and the result.

use std::fs;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

use crate::exit_codes::expect;

pub(crate) fn tests() -> Vec<Test> {
    let simulated = |name: &str, test: fn()| {
        Test::ci(&format!("one_finding_per_defect::{name}"), &[Python, Simulation], test)
    };
    vec![
        simulated(
            "an_accepted_stale_read_does_not_cover_a_lost_write",
            stale_reads_and_lost_writes,
        ),
        simulated("the_exit_of_one_node_hides_no_loss_and_no_hang", beside_an_exit),
        simulated("a_crash_at_the_start_of_a_fifth_node_fails_a_search", a_crash_of_a_fifth_node)
            .in_full_tier(),
    ]
}

/// The store of `replicas.py` with clients that stay at their nodes, so that followers get reads too.
fn replicas(switch: &str, line: &str) -> TestFolder {
    let dir = crate::defaults::replicas(switch, line);
    let adapter = dir.path().join("replicas.toml");
    let text = fs::read_to_string(&adapter).expect("the file was written");
    fs::write(adapter, text.replace("follow-leader = true", "expected = ['not the leader']"))
        .expect("it is our file");
    dir
}

fn stale_reads_and_lost_writes() {
    const SUITE: &str = "suite s.toml --seed=1 --explain-budget=0s";
    let with_suite = |switch: &str| -> TestFolder {
        let dir = replicas(switch, "");
        let suite = "reruns = 0\n[options]\nadapter = 'replicas.toml'\nworld = 'sealed'\nrate = 50\n\
                     time-limit = '6s'\n[[matrix]]\nworkloads = ['register']\nfaults = ['none']";
        fs::write(dir.path().join("s.toml"), suite).expect("the folder is ours");
        dir
    };
    let lagging = with_suite("lags");
    let ended = expect(&lagging, 1, SUITE, "findings    1\n  1. Stale read on n");
    assert!(!ended.stdout.to_lowercase().contains("lost write"), "{}", ended.stdout);
    let accept = ended.stdout.lines().find_map(|line| line.split_once(" accept "));
    let scenario = accept.and_then(|(_, rest)| rest.split(' ').next()).expect("accept is offered");
    expect(&lagging, 0, &format!("accept {scenario} --issue=https://example.org/1"), "");
    expect(&lagging, 0, &format!("{SUITE} --shard=1/1 --out=shard"), "");
    expect(&lagging, 0, "merge shard --out=known", "findings    0\n");
    fs::write(lagging.path().join("none.toml"), "format = 1").expect("the folder is ours");
    expect(&lagging, 1, "merge shard --out=new --accepted=none.toml", "1. Stale read");

    let adapter = lagging.path().join("replicas.toml");
    let text = fs::read_to_string(&adapter).expect("the file was written");
    fs::write(adapter, text.replace("\"lags\"", "\"forgets\"")).expect("the folder is ours");
    expect(&lagging, 1, SUITE, "findings    1\n  1. Lost write without faults");

    let run =
        "--adapter=replicas.toml --world=sealed --seed=1 --faults=none --time-limit=6s --rate=50";
    expect(&lagging, 1, run, "found       Lost write without faults\n");

    let both = expect(&with_suite("forgets"), 1, SUITE, "findings    2\n  1. Lost write");
    assert!(both.stdout.contains("  2. Stale read on n"), "{}", both.stdout);
}

fn beside_an_exit() {
    let run =
        "--adapter=replicas.toml --world=sealed --seed=1 --faults=none --time-limit=6s --rate=50";
    expect(&replicas("exits", ""), 1, run, "found       Lost write without faults\n");

    let dir = replicas("hangs", "");
    expect(&dir, 1, run, "n2 ended by itself");
    assert!(dir.only_run().text("failures.json").contains("\"stuck\""));
}

fn a_crash_of_a_fifth_node() {
    let dir =
        crate::defaults::replicas("fifth", "cluster.failover = false\nhunt.options.nodes = [3, 5]");
    let adapter = dir.path().join("replicas.toml");
    let text = fs::read_to_string(&adapter).expect("the file was written");
    fs::write(adapter, text.replace("nodes = 3", "rate = 10")).expect("the folder is ours");
    let hunt = "hunt replicas.toml --world=sealed --jobs=1 --seed=1 --findings=1 --budget=5m \
                --explain-budget=0s";
    expect(&dir, 1, hunt, "at most four nodes");
}
