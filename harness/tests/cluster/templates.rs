//! A test template passes only if its checks ran and could have failed.

use std::process::Command;

use serde_json::json;
use test_runner::Requirement::{Busybox, OrdinaryUser, Simulation};
use test_runner::Test;

use crate::images::{programs, texts};
use crate::project::{IS_SET_UP, Project, WEB, assertion, load, service};

pub(crate) fn tests() -> Vec<Test> {
    let test = |name: &str, run: fn()| {
        Test::ci(&format!("templates::{name}"), &[OrdinaryUser, Simulation, Busybox], run)
    };
    vec![
        test("a_run_needs_its_final_check", a_run_needs_its_final_check),
        test("a_run_needs_an_accepted_connection", a_run_needs_an_accepted_connection).real_time(),
        test("a_search_needs_a_load_that_arrives", a_search_needs_a_load_that_arrives),
        test("no_command_is_left_out_silently", no_command_is_left_out_silently),
        test("metrics_count_only_commands", metrics_count_only_commands),
        test("doctor_runs_each_command", doctor_runs_each_command),
        test("no_assertion_vanishes", no_assertion_vanishes).real_time(),
        test("a_command_can_stop_the_faults", a_command_can_stop_the_faults).real_time(),
        test("the_load_waits_for_the_set_up", the_load_waits_for_the_set_up),
    ]
}

const GET: &str = "timeout 2 wget -qO- http://db:8080/";

fn describe(project: &Project, lines: &str) {
    let health =
        json!({"healthcheck": {"test": ["CMD", "wget", "-qO-", "http://localhost:8080/"]}});
    project.describe(json!({"db": service(WEB, health), "load": load()}), lines);
}

fn with_server() -> Project {
    let project = Project::new();
    describe(&project, "");
    project
}

fn a_run_needs_its_final_check() {
    let project = with_server();
    project.write_script("t/serial_driver_batch", "echo begins; sleep 40");
    project.write_script(
        "t/finally_check",
        "echo '<order> was paid twice'; echo an old option >&2; exit 1",
    );
    let kill = "--step '2s for 1s: kill all'";
    project.run(1, kill, &["<order> was paid twice | on stderr: an old option"]);
    assert!(project.text("report.html").contains("\"output\">&lt;order&gt; was paid twice</pre>"));

    describe(&project, "service.load.load = false");
    project.run(
        2,
        kill,
        &["the final check did not run, because t/serial_driver_batch has no result"],
    );
    assert_eq!(project.text("commands/1.stdout"), "begins\n");
}

fn no_command_is_left_out_silently() {
    let project = with_server();
    project.write_script("t/serial_driver_get", GET);
    for misplaced in ["t/checks/finally_nested", "t/final_check"] {
        project.write_script(misplaced, "exit 1");
        project.run(254, "", &["would never run"]);
        std::fs::remove_file(project.dir.path().join(misplaced)).expect("the folder is ours");
    }
    project.write_script("t/helper_check", "echo through the link; exit 1");
    let template = "/opt/antithesis/test/v1/t";
    let link = project.dir.path().join("t/finally_link");
    std::os::unix::fs::symlink(format!("{template}/helper_check"), &link)
        .expect("the folder is ours");
    project.run(1, "", &["through the link"]);

    std::fs::remove_file(link).expect("the folder is ours");
    let script =
        format!("cd {template}; cp helper_check finally_late; {IS_SET_UP}; exec sleep 86400");
    let mount = json!({"volumes": [{"type": "bind", "source": "./t", "target": template}]});
    project.describe(json!({"db": service(WEB, json!({})), "load": service(&script, mount)}), "");
    project.run(2, "", &["t/finally_late appeared after its container had started"]);
}

fn metrics_count_only_commands() {
    let project = with_server();
    project.write_script("t/singleton_driver_get", GET);
    project.run(0, "", &["1 (1 ok, 0 fail, 0 info)"]);
}

fn a_run_needs_an_accepted_connection() {
    let project = with_server();
    project.write_script("t/first_prepare", GET);
    project.write_script("t/finally_check", GET);
    let refused = GET.replace("8080", "8081");
    // Another waiver replaces that of the control.
    let run = |code, options: &str, text| {
        project.run(code, &format!("--waive limits {options}"), &[text])
    };
    for world in ["--world sealed", "--world real --time-limit 1s"] {
        project.write_script("t/parallel_driver_get", &format!("{refused}; sleep 0.2"));
        run(2, world, "the load never arrived: t/parallel_driver_get tried");
        project.write_script("t/parallel_driver_get", &format!("{refused}; {GET}"));
        run(0, world, "t/parallel_driver_get fails without the servers");
    }
    project.write_script("t/parallel_driver_get", "sleep 0.2");
    run(2, "", "no driver sent data");

    // Other traffic from the driver's container is no evidence.
    project.write_script("t/parallel_driver_get", &format!("{refused}; sleep 0.2"));
    let mut chatty = service(&format!("{IS_SET_UP}; while sleep 0.1; do {GET}; done"), load());
    chatty["healthcheck"] = json!({"test": ["CMD-SHELL", GET]});
    project.describe(json!({"db": service(WEB, json!({})), "load": chatty}), "");
    run(2, "", "the load never arrived");

    // Nor are the assertions of a server, if a service without test commands makes the load.
    let tick = assertion("always", "the queue is short", true);
    let db = format!("(while sleep 1; do {tick} >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; done) & {WEB}");
    for (code, get, text) in [(2, &*refused, "never arrived: load tried"), (0, GET, "arrives")] {
        let load = service(&format!("while sleep 1; do {get}; done"), json!({}));
        project.describe(
            json!({"db": service(&db, json!({})), "load": load}),
            "tests.reports-setup = false",
        );
        run(code, "", text);
    }
}

fn a_search_needs_a_load_that_arrives() {
    let project = with_server();
    let [yes, no] =
        [true, false].map(|condition| assertion("sometimes", "a request succeeds", condition));
    let rare = assertion("sometimes", "a request is retried", false);
    let driver = format!(
        "{{ if {GET} >&2; then {yes}; else {no}; fi; {rare}; }} >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; sleep 1"
    );
    describe(&project, "hunt.options.faults = ['pause']");
    let search =
        "hunt test.toml --world sealed --seed 1 --jobs 1 --time-limit 7s --budget 10s --grace 5m";
    project.write_script("t/parallel_driver_get", &driver.replace("8080", "8081"));
    project.expect(
        2,
        search,
        &["no `sometimes` assertion was ever true", "the load never arrived"],
    );
    project.write_script("t/parallel_driver_get", &driver);
    let printed = project.expect(
        0,
        search,
        &["is not reached without the servers", "\"a request succeeds\": true in"],
    );
    let folder = printed
        .split("--continue ")
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next())
        .expect("it has a command");
    let strict = format!("hunt --continue {folder} --world sealed --budget 0s --fail-unreached");
    project.expect(1, &strict, &["no run reached sometimes \"a request is retried\""]);
}

fn doctor_runs_each_command() {
    let project = with_server();
    let doctor = "doctor --adapter test.toml";
    project.write_script("t/first_one", "mkdir /prepared");
    project.write_script("t/first_other", "mkdir /prepared");
    project.write_script("t/singleton_driver_suite", &format!("{GET}; exit 0"));
    project.expect(0, doctor, &["command t/first_other", "only crashes and health checks"]);
    project.write_script("t/finally_check", "echo wrong total; exit 4");
    project.expect(1, doctor, &["failed: command t/finally_check", "| wrong total"]);
    project.write_script("t/finally_check", &format!("{GET}; exit 0"));
    project.expect(1, doctor, &["failed: control t"]);
}

/// Sends its stdin to the library, and prints a random number.
const SDK: &str = r#"
#include <dlfcn.h>
#include <stdio.h>
int main(void) {
    char line[1000];
    size_t length = fread(line, 1, sizeof line, stdin);
    void *library = dlopen("/usr/lib/libvoidstar.so", RTLD_NOW);
    ((void (*)(const char *, size_t))dlsym(library, "fuzz_json_data"))(line, length);
    printf("%lu\n", ((unsigned long (*)(void))dlsym(library, "fuzz_get_random"))());
}
"#;

fn no_assertion_vanishes() {
    let project = with_server();
    project.write("sdk.c", SDK);
    let program = project.dir.path().join("sdk");
    let compiled = Command::new("cc")
        .arg(program.with_extension("c"))
        .arg("-o")
        .arg(&program)
        .arg("-ldl")
        .status();
    assert!(compiled.expect("a build needs it too").success());
    let mut files = programs(&[&program.to_string_lossy()]);
    files
        .iter_mut()
        .filter(|(path, _)| *path == program)
        .for_each(|(path, _)| *path = "/bin/sdk".into());
    project.write_image([files, texts(&[("/usr/lib/libvoidstar.so", "a stub")])].concat());
    let [library, cleared, file, script] =
        ["library", "cleared", "file", "script"].map(|name| assertion("always", name, false));
    let script = format!(
        "{library} | sdk; sdk; {cleared} | env -i /bin/sdk
        truncate -s 0 $ANTITHESIS_SDK_LOCAL_OUTPUT && {file} >$ANTITHESIS_SDK_LOCAL_OUTPUT; echo >$ANTITHESIS_SDK_LOCAL_OUTPUT
        {script} >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; echo >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
    );
    project.write_script("t/singleton_driver_check", &script);
    let [real, simulated, other] = ["--world real", "", "--seed 2"].map(|options| {
        project.run(1, options, &["4 of 4 evaluated assertions did not hold"]);
        project.text("commands/1.stdout")
    });
    assert!(real == simulated && simulated != other, "{real} {simulated} {other}");
    assert_eq!(std::collections::BTreeSet::from_iter(real.lines()).len(), 3);
}

fn a_command_can_stop_the_faults() {
    let project = with_server();
    let script = format!(
        "set -e; $ANTITHESIS_STOP_FAULTS soon && exit 9
        while {GET}; do sleep 0.2; done; $ANTITHESIS_STOP_FAULTS 60
        for _ in $(seq 12); do {GET}; sleep 1; done"
    );
    project.write_script("t/singleton_driver_is_live", &script);
    for world in ["real", "sealed"] {
        let steps =
            "--time-limit 15s --step '1s for 11s: pause all, in db' --step '13s for 2s: kill all'";
        project.run(
            0,
            &format!("--world {world} {steps}"),
            &["pause: 1 installed", "kill: 1 skipped"],
        );
    }
}

fn the_load_waits_for_the_set_up() {
    let project = Project::new();
    let slow = service(&format!("sleep 70; touch /schema; {IS_SET_UP}; exec sleep 1000"), load());
    project.write_script("t/singleton_driver_fill", "cat /schema");
    project.describe(json!({ "load": slow }), "");
    project.run(0, "", &["waiting for a program to report `antithesis_setup`"]);
    project.describe(json!({ "load": slow }), "tests.setup-timeout = '30s'");
    project.run(255, "", &["after 30s: no program has reported `antithesis_setup`"]);
}
