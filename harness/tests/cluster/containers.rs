//! The containers of a compose file: their files, names, restarts, disks and secrets.

use std::process::Command;

use serde_json::json;
use test_runner::Requirement::{
    Busybox, DockerCompose, Fuse, OrdinaryUser, Redis, Root, Simulation,
};
use test_runner::Test;

use crate::images::programs;
use crate::project::{IS_SET_UP, Project, WEB, assertion, load, service};

pub(crate) fn tests() -> Vec<Test> {
    const USUAL: &[test_runner::Requirement] = &[OrdinaryUser, Simulation, Busybox];
    vec![
        Test::ci(
            "containers::the_probes_print_what_an_engine_gives",
            &[Root, Simulation, Busybox, DockerCompose],
            the_probes_print_what_an_engine_gives,
        )
        .real_time(),
        Test::ci(
            "containers::the_example_of_the_readme_loses_money",
            &[Simulation, Busybox, DockerCompose, Redis],
            the_example_of_the_readme_loses_money,
        ),
        Test::ci(
            "containers::no_file_has_the_value_of_a_variable",
            &[Simulation, Busybox, DockerCompose],
            no_file_has_the_value_of_a_variable,
        ),
        Test::ci("containers::all_replicas_get_requests", USUAL, all_replicas_get_requests)
            .real_time(),
        Test::ci(
            "containers::no_verdict_guesses_whether_a_service_may_end",
            USUAL,
            no_verdict_guesses_whether_a_service_may_end,
        ),
        Test::ci(
            "containers::a_name_holds_only_in_its_network",
            USUAL,
            a_name_holds_only_in_its_network,
        ),
        Test::ci("containers::the_keys_of_a_process_hold", USUAL, the_keys_of_a_process_hold)
            .real_time(),
        Test::ci(
            "containers::a_load_that_reports_once_must_keep_working",
            USUAL,
            a_load_that_reports_once_must_keep_working,
        ),
        Test::ci("containers::a_service_must_stay_up", USUAL, a_service_must_stay_up),
        Test::ci(
            "containers::a_power_loss_reaches_a_shared_volume",
            &[OrdinaryUser, Simulation, Busybox, Fuse],
            a_power_loss_reaches_a_shared_volume,
        )
        .real_time(),
        Test::ci(
            "containers::a_fault_that_misses_data_does_not_count",
            USUAL,
            a_fault_that_misses_data_does_not_count,
        ),
    ]
}

fn copy_into(project: &Project, folder: &str) {
    let source = format!("{}/{folder}/.", env!("CARGO_MANIFEST_DIR"));
    assert!(
        Command::new("cp")
            .args(["-r", &source])
            .arg(project.dir.path())
            .status()
            .expect("cp is installed")
            .success()
    );
}

fn the_probes_print_what_an_engine_gives() {
    let project = Project::with_compose();
    copy_into(&project, "tests/cluster/probes");
    project.write(".env", "IMAGE=./box.tar");
    project.write("test.toml", "format = 2\ncompose = 'compose.yaml'\ntests.reports-setup = true");
    for world in ["real", "sealed"] {
        project.run(
            2,
            &format!("--world {world} --time-limit 1s"),
            &["probe: n5", "services.root.cap_add is ignored"],
        );
        assert_eq!(project.text("nodes/n5/log"), include_str!("probes/expected.txt"), "{world}");
    }
    project.expect(0, "describe compose.yaml", &["`service.named.may-finish = false`"]);
}

fn the_example_of_the_readme_loses_money() {
    let project = Project::with_compose();
    project.write_image(programs(&[&Redis.path().to_string_lossy(), "/usr/bin/redis-cli"]));
    copy_into(&project, "examples/compose");
    project.expect(
        0,
        "doctor --adapter compose.yaml",
        &["load is the load", "bank/finally_check_total fails without the servers"],
    );
    let search =
        "hunt compose.yaml --findings 1 --world sealed --seed 1 --jobs 1 --explain-budget 0s";
    let printed = project.expect(1, search, &["bank/finally_check_total", "the total is 19"]);
    let page = printed
        .split_whitespace()
        .find(|word| word.ends_with("findings/1.html"))
        .expect("it has a page");
    let page = std::fs::read_to_string(project.dir.path().join(page)).expect("the page is there");
    assert!(page.contains("The stdout of bank/finally_check_total"), "{page}");
}

fn no_file_has_the_value_of_a_variable() {
    let project = Project::with_compose();
    let mut load = load();
    load["environment"] = json!({"LOGIN": "${PASSWORD}"});
    project.write("compose.yaml", &json!({"services": {"load": load}}).to_string());
    project.write(".env", "PASSWORD=made-up-4711");
    project.write_script(
        "t/singleton_driver_fail",
        "echo $LOGIN >$ANTITHESIS_OUTPUT_DIR/dump.txt; exit 1",
    );
    let suite = "about = 'It fails.'\nreruns = 0\noptions = { adapter = 'compose.yaml', world = 'sealed', time-limit = '2s' }";
    project.write(
        "s.toml",
        &format!("{suite}\nmatrix = [{{ workloads = ['t'], faults = ['none'] }}]"),
    );
    project.expect(1, "suite s.toml --jobs 1 --seed 1", &[]);
    project.expect(0, "site", &["1 exported"]);
    let grep = Command::new("grep")
        .args(["-rl", "made-up-4711", "results", "site"])
        .current_dir(project.dir.path())
        .output();
    let found = String::from_utf8(grep.expect("grep is installed").stdout).expect("paths are text");
    let run = found
        .strip_prefix("results")
        .and_then(|rest| rest.strip_suffix("/assertions/n1/dump.txt\n"));
    let run = run
        .filter(|run| !run.contains('\n'))
        .unwrap_or_else(|| panic!("only the command has written it: {found}"));

    project.expect(1, &format!("replay site{run}"), &["history.jsonl  the same, byte for byte"]);
    // Even a short hash gives a short secret away.
    assert!(!project.dir.path().join(format!("site{run}/variables.json")).exists());
    let replay = format!("replay results{run}");
    project.write(".env", "PASSWORD=another");
    project.expect(
        1,
        &replay,
        &["the variable PASSWORD has changed", "the variable LOGIN of load has changed"],
    );
    project.write(".env", "");
    project.expect(
        1,
        &replay,
        &["the variable PASSWORD is missing", "\"PASSWORD\" variable is not set"],
    );
}

fn all_replicas_get_requests() {
    let project = Project::new();
    let keys = json!({"deploy": {"replicas": 2}, "healthcheck": {"test": ["CMD", "wget", "-qO-", "http://localhost:8080/"]}});
    project.describe(json!({"app": service(WEB, keys), "load": load()}), "");
    project.write_script(
        "t/singleton_driver_ask",
        "for _ in $(seq 30); do wget -qO- http://app:8080/; done | sort -u",
    );
    for world in ["real", "sealed"] {
        project.run(0, &format!("--world {world}"), &[]);
        assert_eq!(project.text("commands/1.stdout"), "app-1\napp-2\n", "{world}");
    }
    project.expect(0, "replay results/latest", &["system calls   the same"]);
}

fn no_verdict_guesses_whether_a_service_may_end() {
    let project = Project::new();
    let describe = |script: &str, keys, load| {
        let step = service(script, keys);
        let db = service(WEB, json!({}));
        project.describe(json!({"step-1": step, "step-2": step, "db": db, "load": load}), "");
    };
    let labelled = |may| json!({"labels": {"breakwater.may-finish": may}, "restart": "on-failure"});
    let label = "the label `breakwater.may-finish: true`";
    let pause = "--step '1s for 1s: pause all, in db'";
    project.write_script("t/parallel_driver_wait", "sleep 1");
    describe("true", json!({}), load());
    project.run(0, pause, &[]);
    describe("sleep 3", json!({"restart": "on-failure"}), load());
    project.run(2, pause, &["step-1 ended with status 0 after a fault had begun", label]);
    describe("sleep 3", labelled(true), load());
    project.run(0, pause, &[]);
    describe("sleep 3", labelled(false), load());
    project.run(1, "--recovery-limit 1s", &[]);

    let mut dependent = load();
    dependent["depends_on"] = json!(["step-2"]);
    describe("true", json!({}), dependent);
    project.run(2, "", &["step-2 ended with status 0 although load depends on it"]);
    project.write_script("t/parallel_driver_wait", "wget -q http://step-1/; sleep 1");
    describe("true", json!({}), load());
    project.run(2, "", &["step-1 ended with status 0 although load has looked up its name"]);
}

fn a_name_holds_only_in_its_network() {
    let project = Project::new();
    let db = |networks| service(WEB, json!({ "networks": networks }));
    let mut load = load();
    load["networks"] = json!(["west"]);
    load["links"] = json!(["both:linked"]);
    let services = json!({
        "east": db(json!({"east": {"aliases": ["db"]}})),
        "west": db(json!({"west": {"aliases": ["db"]}})),
        "both": db(json!({"east": {"aliases": ["db"]}, "west": null})),
        "load": load,
    });
    project.describe(services, "");
    project.write_script(
        "t/singleton_driver_ask",
        "for name in db east both linked; do echo $name $(nslookup -type=a $name. | grep -c ^Name); done
        wget -qO- http://db:8080/",
    );
    project.run(0, "", &["networks isolate host names"]);
    assert_eq!(project.text("commands/1.stdout"), "db 1\neast 0\nboth 1\nlinked 1\nwest\n");
}

fn the_keys_of_a_process_hold() {
    let project = Project::new();
    project.write_script("t/singleton_driver_wait", "true");
    let script = format!(
        "test -t 0 && echo terminal; ulimit -n; grep CapBnd /proc/self/status; stat -c %a /small
        for folder in /small /dev/shm; do cp /data/dump $folder 2>/dev/null || echo full; done
        {IS_SET_UP}; exec sh"
    );
    let keys = json!({
        "tty": true, "ulimits": {"nofile": 77}, "cap_drop": ["ALL"], "cap_add": ["CHOWN"],
        "tmpfs": "/small:size=1m,mode=750", "shm_size": "1m", "labels": ["breakwater.may-finish=false"],
    });
    let mut load = service("exec cat", load());
    load["stdin_open"] = true.into();
    project.describe(json!({"db": service(&script, keys), "load": load}), "");
    for world in ["real", "sealed"] {
        project.run(0, &format!("--world {world} --time-limit 1s"), &[]);
        let expected = "terminal\n77\nCapBnd:\t0000000000000001\n750\nfull\nfull\n";
        assert_eq!(project.text("nodes/n1/log"), expected, "{world}");
    }
    project.expect(0, "replay results/latest", &["system calls   the same"]);
}

fn a_load_that_reports_once_must_keep_working() {
    let project = Project::new();
    let report = assertion("always", "reads are fresh", true);
    for (reports, port, code) in [(1, 8080, 0), (1, 8081, 2), (0, 8080, 2), (2, 8080, 2)] {
        let script = format!(
            "{IS_SET_UP}; for _ in $(seq {reports}); do {report} >>$ANTITHESIS_SDK_LOCAL_OUTPUT; done
            while sleep 1; do wget -qO /dev/null http://db:{port}/; done"
        );
        let services = json!({"db": service(WEB, json!({})), "load": service(&script, json!({}))});
        project.describe(services, "");
        project.run(code, "--step '1s for 1s: pause all, in db'", &[]);
    }
}

fn a_service_must_stay_up() {
    let project = Project::new();
    project.write_script("t/parallel_driver_wait", "sleep 1");
    let with = |script: &str| {
        project.describe(
            json!({"db": service(script, json!({"restart": "always"})), "load": load()}),
            "",
        )
    };
    let kill = "--step '2s for 1s: kill all' --recovery-limit 10s";
    with("sleep 1; mkdir /lock || exit 1; exec sleep 1000");
    project.run(3, kill, &["n1 of db does not stay up", "File exists"]);
    with("sleep 1; mkdir /lock || { rmdir /lock; exit 1; }; exec sleep 1000");
    project.run(0, kill, &[]);
    let long = format!("{kill} --time-limit 20s");
    with("mkdir /lock || { sleep 15; exit 1; }; exec sleep 1000");
    project.run(3, &long, &["n1 of db keeps exiting after the heal", "File exists"]);
    // The second and third start fail slowly, the last of them after the recovery limit.
    with("echo >>/starts; case $(wc -l </starts) in 2|3) sleep 15; exit 1; esac; exec sleep 1000");
    project.run(0, &long, &["n1 of db (2 times)"]);
    with("mkdir /lock && { sleep 3; exit 1; }; exec sleep 1000");
    project.run(1, "", &["ended by itself with status 1"]);
    project.run(0, "--step '1s for 500ms: pause all'", &[]);
    with("echo works; sleep 1");
    project.run(0, "", &[]);
    assert!(project.text("nodes/n1/log").lines().count() >= 4);

    let never = service(
        "echo no licence; exit 7",
        json!({"restart": "always", "healthcheck": {"test": ["CMD", "false"]}}),
    );
    project.describe(json!({"db": never, "load": load()}), "");
    project.run(
        255,
        "",
        &["waiting for n1 of db (it keeps exiting: no licence)", "n1 ended at start with status 7"],
    );
}

fn a_power_loss_reaches_a_shared_volume() {
    let project = Project::new();
    project.write_script("t/parallel_driver_wait", "sleep 1");
    let volumes = json!([{"type": "volume", "source": "data", "target": "/shared"}]);
    let prepare = service("chmod 777 /shared", json!({ "volumes": volumes }));
    let lost = assertion("always", "no row is lost", false);
    for (world, sync, code) in [("real", "true", 1), ("sealed", "true", 1), ("sealed", "sync", 0)] {
        // No power loss reaches the folder of the assertions.
        let script = format!(
            "cd $ANTITHESIS_OUTPUT_DIR; rows=/shared/$HOSTNAME; touch $rows told
            [ $(grep -c row $rows) -ge $(grep -c row told) ] || {lost} >>sdk.jsonl
            while :; do echo row >>$rows; {sync} $rows /shared; echo row >>told; sleep 0.2; done"
        );
        let after = json!({"prepare": {"condition": "service_completed_successfully"}});
        let db = service(
            &script,
            json!({"volumes": volumes, "deploy": {"replicas": 2}, "depends_on": after}),
        );
        project.describe(json!({"db": db, "prepare": prepare, "load": load()}), "");
        project.run(code, &format!("--world {world} --step '2s for 1s: power-loss n2'"), &[]);
        assert!(project.text("schedule.jsonl").contains("n2, with n1 on the same volume"));
    }
}

fn a_fault_that_misses_data_does_not_count() {
    let project = Project::new();
    project.write_script("t/parallel_driver_wait", "sleep 1");
    let script = "echo same >/etc/settings; while :; do echo row | tee -a /tmp/log /mnt/rows >>/usr/rows; sleep 0.2; done";
    let services = json!({"db": service(script, json!({})), "load": load()});
    project.describe(services.clone(), "");
    let step = "--step '2s for 1s: power-loss all'";
    project.run(2, step, &["no disk fault reaches /mnt/rows, /usr/rows of n1"]);
    project.describe(services, "service.db.not-data = ['/mnt', '/usr/rows']");
    project.run(0, step, &[]);
}
