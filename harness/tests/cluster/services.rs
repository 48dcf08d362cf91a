//! Systems of several services, whose nodes only sleep.

use std::collections::BTreeSet;
use std::fs;

use test_runner::Requirement::{Namespaces, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::images::{CLIENT, expect, latest};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick(
            "services::start_in_order_and_know_each_other",
            &[Simulation],
            start_in_order_and_know_each_other,
        )
        .real_time(),
        Test::ci(
            "services::faults_stay_within_a_service",
            &[Simulation],
            faults_stay_within_a_service,
        ),
        Test::ci(
            "services::every_service_must_start_and_recover",
            &[Simulation],
            every_service_must_start_and_recover,
        ),
        Test::ci("services::mistakes_are_named", &[Namespaces], mistakes_are_named),
        Test::ci("services::doctor_makes_its_controls", &[Namespaces], doctor_makes_its_controls),
    ]
}

const ADAPTER_FILE: &str = r#"
format = 2
workloads = ["unique-ids"]
network.subnet = "10.9.0.0/24"
cluster.after-heal = ["touch", "{{ options.folder }}/healed"]

[service.db]
nodes = 3
start = ["sh", "-c", "cat {{ options.folder }}/schema; echo {{ service }} {{ index }} of {{ peers | length }} $(uname -n); exec sleep 1000"]
after = { schema = "done" }
leads = ["test", "{{ index }}", "=", "2"]

[service.schema]
job = true
start = ["sh", "-c", "sleep 0.3; echo tables > {{ options.folder }}/schema"]

[service.proxy]
port = 5000
addresses = ["10.9.0.50"]
start = ["sh", "-c", "echo {{ services.db | map(attribute='ip') | join(' ') }}; touch {{ folder }}/up; exec sleep 1000"]
ready = ["test", "-e", "{{ options.folder }}/nodes/{{ node }}/up"]
after = { db = "started" }
spare = ["all"]

[client]
services = ["proxy"]
run = ["sh", "-c", "tee -a {{ options.folder }}/requests | sh {{ here }}/client.sh"]
"#;

const SHORT: &str = "--adapter adapter.toml --workload unique-ids --keys 1 --concurrency 2 --rate 20 --seed 1 --waive control";

fn adapted(change: impl Fn(&str) -> String) -> TestFolder {
    let dir = TestFolder::new();
    let client = CLIENT.replace("read -r _ </only-in-the-image || exit 1", "");
    for (name, text) in [("adapter.toml", change(ADAPTER_FILE)), ("client.sh", client)] {
        fs::write(dir.path().join(name), text).expect("the folder is ours");
    }
    dir
}

fn start_in_order_and_know_each_other() {
    let dir = adapted(str::to_owned);
    for world in ["real", "sealed"] {
        let ended =
            expect(&dir, 0, &format!("{SHORT} --faults none --time-limit 1s --world {world}"), &[]);
        assert!(
            ended.stderr.contains("services db: n1, n2, n3; schema: n4; proxy: n5"),
            "{}",
            ended.stderr
        );
        let run = latest(&dir);
        assert_eq!(run.text("nodes/n2/log"), "tables\ndb 2 of 3 db-2\n", "{world}");
        assert_eq!(run.text("nodes/n5/log"), "10.9.0.2 10.9.0.3 10.9.0.4\n", "{world}");
        let requests = run.text("requests");
        let mut opens = requests.lines().filter(|line| line.contains(r#""open""#)).peekable();
        assert!(opens.peek().is_some());
        assert!(opens.all(|line| line.ends_with(r#""address":"10.9.0.50:5000"}"#)), "{requests}");
        assert!(run.0.join("healed").exists(), "{world}");
    }
    dir.assert_nothing_runs();
}

fn faults_stay_within_a_service() {
    let dir = adapted(str::to_owned);
    let line = format!(
        "{SHORT} --world sealed --faults kill,pause,partition,restart,delay --interval 2s --time-limit 60s"
    );
    expect(&dir, 0, &line, &[]);
    let targets = |fault: &serde_json::Value| {
        Vec::from_iter(fault["targets"].as_array().into_iter().flatten().map(ToString::to_string))
    };
    let hit: BTreeSet<String> = latest(&dir).faults().iter().flat_map(targets).collect();
    assert_eq!(Vec::from_iter(hit), [r#""n1""#, r#""n2""#, r#""n3""#]);

    let with_step = |step: &str, code| {
        let options = format!("{SHORT} --world sealed --faults none --time-limit 3s");
        let mut arguments = Vec::from_iter(options.split(' '));
        arguments.extend(["--step", step]);
        dir.expect_run(code, &arguments)
    };
    for (step, adapter_file) in [
        ("kill leader, in db", "kill the leader: n2 (in db)"),
        ("pause all", "pause all nodes: n1, n2, n3"),
    ] {
        with_step(&format!("1s for 1s: {step}"), 0);
        assert_eq!(latest(&dir).faults()[0]["description"], adapter_file);
    }
    with_step("1s for 1s: kill one, in proxy", 2);
    assert!(with_step("1s for 1s: kill one, in bd", 254).stderr.contains("names no service"));
}

fn every_service_must_start_and_recover() {
    let line = format!(
        "{SHORT} --world sealed --faults none --time-limit 3s --recovery-limit 3s --ending restart"
    );
    let only_once = |text: &str| {
        let check = r#"ready = ["test", "!", "-e", "{{ options.folder }}/healed"]"#;
        text.replace("nodes = 3", &format!("nodes = 3\n{check}"))
    };
    let ended = expect(&adapted(only_once), 3, &line, &[]);
    assert!(
        ended.stdout.contains("n1 does not serve (service.db.ready ended with status 1)"),
        "{}",
        ended.stdout
    );
    let ended =
        expect(&adapted(|text| text.replace(r#"["touch","#, r#"["false","#)), 3, &line, &[]);
    assert!(ended.stdout.contains("cluster.after-heal ended with status 1"), "{}", ended.stdout);
    let ended = expect(&adapted(|text| text.replace("sleep 0.3;", "exit 7;")), 255, &line, &[]);
    assert!(ended.stderr.contains("n4 ended at start with status 7"), "{}", ended.stderr);
    let ended = expect(
        &adapted(|text| text.replace("exec sleep 1000\"]\nafter", "sleep 2\"]\nafter")),
        1,
        &line.replace("--ending restart", ""),
        &[],
    );
    assert!(ended.stdout.contains(" ended by itself with status 0"), "{}", ended.stdout);
}

fn mistakes_are_named() {
    let mistakes = [
        ("job = true", "job = true\nafter = { proxy = 'ready' }", "in a circle"),
        ("job = true", "", "it needs `job = true`"),
        ("port = 5000", "prot = 5000", "service.proxy: unknown field `prot`"),
        ("10.9.0.50", "10.8.0.50", "no address of the subnet 10.9.0.0/24"),
        ("services.db", "services.bd", "unknown variable `services.bd`"),
        (r#"["all"]"#, r#"["kills"]"#, "unknown name \"kills\""),
        (r#"services = ["proxy"]"#, "", "`services` of [client] is missing"),
    ];
    for (right, wrong, message) in mistakes {
        let ended = expect(&adapted(|text| text.replace(right, wrong)), 254, SHORT, &[]);
        assert!(ended.stderr.contains(message), "{}", ended.stderr);
    }
    let ended = expect(&adapted(str::to_owned), 254, &format!("{SHORT} --read-only-nodes 1"), &[]);
    assert!(ended.stderr.contains("leaves no node for writes"), "{}", ended.stderr);
}

/// The client answers by itself, which each of several clusters in a row must show.
fn doctor_makes_its_controls() {
    let dir = adapted(|text| text.replace("sleep 0.3", "sleep 0.7"));
    let ended = expect(&dir, 1, "doctor --adapter adapter.toml", &[]);
    for expected in ["n5 serves again after SIGKILL", "while all nodes were killed"] {
        assert!(ended.stdout.contains(expected), "{}", ended.stdout);
    }
}
