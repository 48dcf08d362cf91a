//! Runs follow a system's leases and its documented remedies, and a finding is a complete bug report.

use std::fs;

use test_runner::Requirement::{Busybox, Python, Simulation};
use test_runner::Test;

use crate::exit_codes::night;
use crate::project::Project;

pub(crate) fn tests() -> Vec<Test> {
    let test = |name: &str, test: fn()| {
        Test::ci(&format!("leases::{name}"), &[Busybox, Python, Simulation], test)
    };
    vec![
        test("a_run_outlasts_a_lease_or_is_unknown", a_run_outlasts_a_lease),
        test("a_late_release_gets_a_bug_report", a_late_release),
        test("a_documented_failure_is_remedied", a_documented_failure),
    ]
}

const RUN: &str = "--adapter test.toml --world sealed --seed 1 --faults none --time-limit 3s";

/// A project with `locks.py`, which gets these arguments, and with further lines in its adapter file.
fn project(arguments: &str, lines: &str) -> Project {
    let project = Project::new();
    let adapter = format!(
        r#"format = 2
        workloads = ["lock"]
        options = {{ workload = "lock", nodes = 1, keys = 1, rate = 40, recovery-limit = "5s", waive = "control" }}
        version.command = ["echo", "locks 1.4"]
        node.start = ["sh", "-c", "echo >>{{{{ here }}}}/starts; exec sleep 9999", "{{{{ data }}}}/conf"]
        node.files = [{{ path = "conf", text = "listen {{{{ port }}}}" }}]
        client.run = ["python3", "-S", "{{{{ here }}}}/locks.py", {arguments}]
        client.concurrent = true
        {lines}"#
    );
    project.write("test.toml", &adapter);
    project.write("locks.py", include_str!("locks.py"));
    project
}

fn a_run_outlasts_a_lease() {
    let minute = project("'60000'", "");
    minute.expect(0, RUN, &["expiry"]);
    assert!(minute.text("history.jsonl").lines().count() < 600, "the wait has no load");
    let hour = project("'3600000'", "");
    hour.expect(2, RUN, &["expiry: no lease ran out"]);
    hour.expect(0, &format!("{RUN} --waive expiry"), &["untested    expiry"]);
}

fn a_late_release() {
    let known = |number, fixed| {
        format!(
            "[[known]]\nissue = 'https://example.org/{number}'\ntitle = 'Old'\nfixed = '{fixed}'\n\
             failures = [{{ anomaly = 'two-holders' }}]\n"
        )
    };
    let lines =
        format!("requests.lock = '`acquire` is LOCK'\n{}{}", known(1, "1.4"), known(2, "1.5"));
    let project = project("'10000', 'blind'", &lines);
    let suite = "reruns = 0\n[options]\nadapter = 'test.toml'\nworld = 'sealed'\ntime-limit = '2s'\n\
                 [[matrix]]\nworkloads = ['lock']\nfaults = ['none']";
    project.write("s.toml", suite);
    let link = "known bug “Old”: https://example.org/2";
    project.expect(1, "suite s.toml --seed 1 --explain-budget 0s", &[link]);
    let report = fs::read_to_string(night(&project.dir, "s", "private/1.md").join("private/1.md"));
    let report = report.expect("the finding has its text");
    for part in [
        "<https://example.org/2>",
        "\n1. Start 1 node",
        " sends `release {",
        "is refused, because another client holds the lock",
        "the release D of the former holder C",
        "lock: `acquire` is LOCK",
        "cat > \"$PWD\"/n1/data/conf <<'END'\n    listen ",
        "sh -c 'echo >>'\"$PWD\"'/starts; exec sleep 9999' \"$PWD\"/n1/data/conf",
    ] {
        assert!(report.contains(part), "{part:?} in {report}");
    }
}

fn a_documented_failure() {
    let documented = |fault| {
        format!(
            "[[documented]]\nissue = '7'\ntitle = 'Off'\nthen = 'restart'\nfaults = ['{fault}']\n\
             failures = [{{ check = 'recovery', asked = 'status', message = 'disabled after # restart' }}]"
        )
    };
    let run = format!("{RUN} --step '1s for 300ms: kill n1'");
    let remedy = "n1 is restarted, as its documentation prescribes";
    let summary = "Breakwater restarted n1 after a documented failure";
    project("'500', 'wedges'", &documented("restart")).expect(0, &run, &[remedy, summary]);
    let said = project("'500', 'wedges'", &documented("disk-full")).expect(3, &run, &[]);
    assert!(!said.contains(remedy) && !said.contains(summary), "{said}");

    let misspelt = documented("restart").replace("then = 'restart'", "then = 'reboot'");
    project("'500'", &misspelt).expect(254, &run, &["documented[0].then: the only remedy is"]);
    let known = "[[known]]\nissue = '8'\ntitle = 'Old'\nfailures = [{ check = 'crash', message = 'page 7' }]";
    project("'500'", known).expect(254, "doctor --adapter test.toml", &["write # for each number"]);
}
