//! Tests of the runner. With the variable `SAMPLES` this program has other tests, which it watches.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use nix::sys::signal::{SigHandler, SigSet, Signal, raise, signal};
use platform::capability::Capability;
use test_runner::Requirement::{self, Clocks, Consul, Fuse, Namespaces, Python, Root};
use test_runner::Test;

fn main() {
    let tests = if std::env::var_os("SAMPLES").is_some() { samples() } else { tests() };
    test_runner::main(tests, 1)
}

fn samples() -> Vec<Test> {
    vec![
        Test::quick("panics", &[], || panic!("on purpose")),
        Test::quick("aborts", &[], || std::process::abort()),
        Test::quick("forgets_its_requirement", &[], || drop(Python.path())),
        Test::quick("hangs_up", &[], || raise(Signal::SIGHUP).expect("it is a signal")),
        Test::quick("tier::small", &[], || ()),
        Test::ci("tier::medium", &[], || ()),
        Test::full("tier::large", &[], || ()),
        Test::quick("group::heavy_1", &[], || log_run("heavy")).cpu_heavy(),
        Test::quick("group::real_1", &[], || log_run("real")),
        Test::quick("group::heavy_2", &[], || log_run("heavy")).cpu_heavy(),
        Test::quick("group::real_2", &[], || log_run("real")),
        Test::quick("needs_consul", &[Consul], || panic!("it was not skipped")),
    ]
}

fn tests() -> Vec<Test> {
    vec![
        Test::quick("a_failure_is_reported_with_its_cause", &[], a_failure_is_reported),
        Test::quick("each_test_runs_in_one_tier", &[], each_test_runs_in_one_tier),
        Test::quick("groups_take_turns", &[], groups_take_turns),
        Test::quick("signals_are_not_inherited", &[], signals_are_not_inherited),
        Test::quick("a_skip_names_its_remedy", &[], a_skip_names_its_remedy),
        Test::quick("an_undeclared_program_is_hidden", &[], an_undeclared_program_is_hidden),
        Test::quick("a_declared_program_is_found", &[Python], a_declared_program_is_found),
        Test::quick("undeclared_capabilities_are_hidden", &[], || has(&[])),
        Test::quick("undeclared_fuse_is_hidden::root", &[Root, Namespaces], || has(&[Namespaces])),
        Test::quick("declared_capabilities_work", &[Fuse, Clocks], || {
            has(&[Namespaces, Fuse, Clocks]);
        }),
    ]
}

fn run_sample(name: &str, no_skip: &str) -> Output {
    run_samples(&["--exact", name], no_skip)
}

fn run_samples(arguments: &[&str], no_skip: &str) -> Output {
    Command::new(std::env::current_exe().expect("a running program has a path"))
        .args(arguments)
        .envs([("SAMPLES", "1"), ("BREAKWATER_TOOLS", "/absent"), ("BREAKWATER_NO_SKIP", no_skip)])
        .env_remove("BREAKWATER_SKIP_FILE")
        .output()
        .expect("it starts")
}

fn a_failure_is_reported() {
    for (name, cause) in [
        ("panics", "on purpose"),
        ("aborts", "SIGABRT"),
        ("forgets_its_requirement", "does not declare the requirement Python"),
        ("needs_consul", "BREAKWATER_NO_SKIP forbids this skip"),
    ] {
        let output = run_sample(name, "1");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && printed.contains(cause), "{name}: {output:?}");
    }
}

fn each_test_runs_in_one_tier() {
    for (filter, name) in [
        ("tier", "small"),
        ("--ignored --skip full_size", "medium"),
        ("--ignored full_size", "large"),
    ] {
        let output = run_samples(&Vec::from_iter(filter.split(' ').chain(["--report-time"])), "0");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(stderr.matches(" took <").count(), 1, "{stderr}");
        assert!(stderr.contains(&format!("test tier::{name}")), "{stderr}");
        assert_eq!(stderr.contains("slower tiers: 2; add"), name == "small", "{stderr}");
    }
}

/// Logs the start and the end of a sample. It ends once both samples of its group have started.
fn log_run(group: &str) {
    let mut log = File::options().append(true).create(true).open("log").expect("it opens");
    log.write_all(format!("{group} ").as_bytes()).expect("the folder is ours");
    let deadline = Instant::now() + Duration::from_secs(60);
    while fs::read_to_string("log").expect("it exists").matches(group).count() < 2 {
        assert!(Instant::now() < deadline, "the tests of a group do not run in parallel");
        std::thread::yield_now();
    }
    log.write_all(b"end ").expect("the folder is ours");
}

fn groups_take_turns() {
    let folder = tempfile::tempdir().expect("/tmp is writable");
    std::env::set_current_dir(&folder).expect("it exists");
    // There is a thread for each sample, so only the groups keep them apart.
    let output = run_samples(&["group::", "--test-threads=4"], "0");
    assert!(output.status.success(), "{output:?}");
    let log = fs::read_to_string("log").expect("the samples wrote it");
    assert!(log.contains("real real end end") && log.contains("heavy heavy end end"), "{log}");
}

fn signals_are_not_inherited() {
    // SAFETY: SIG_IGN runs no code.
    unsafe { signal(Signal::SIGHUP, SigHandler::SigIgn) }.expect("it can be ignored");
    SigSet::from(Signal::SIGHUP).thread_block().expect("it can be blocked");
    let output = run_sample("hangs_up", "0");
    assert!(String::from_utf8_lossy(&output.stdout).contains("SIGHUP"), "{output:?}");
}

fn a_skip_names_its_remedy() {
    let output = run_sample("needs_consul", "0");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "skipped: needs_consul: there is no /absent/consul/bin/consul; enable: .ci/setup --full\n"
    );
}

fn an_undeclared_program_is_hidden() {
    let output = Command::new("python3").arg("--version").output().expect("the script starts");
    assert_eq!(output.status.code(), Some(127));
    assert!(String::from_utf8_lossy(&output.stderr).contains("does not declare Python"));
}

fn a_declared_program_is_found() {
    assert_eq!(platform::find_program("python3".as_ref()).ok(), Some(Python.path()));
}

/// Checks that the harness would find exactly these capabilities.
fn has(expected: &[Requirement]) {
    let capabilities = platform::probe().expect("the machine can be probed");
    for (capability, requirement) in [
        (Capability::Namespaces, Namespaces),
        (Capability::Iptables, Requirement::Iptables),
        (Capability::Fuse, Fuse),
        (Capability::Clocks, Clocks),
    ] {
        let missing = capabilities.missing_reason(capability);
        assert_eq!(
            missing.is_none(),
            expected.contains(&requirement),
            "{capability:?}: {missing:?}"
        );
    }
}
