//! `doctor --adapter`: the example of `init` passes, and each kind of mistake in it is named.

use std::fs;

use test_runner::Requirement::{Namespaces, Python};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("doctor::the_example_works", &[Python], the_example_works),
        Test::ci("doctor::a_built_in_system_works", &[Namespaces], a_built_in_system_works),
        Test::quick(
            "doctor::mistakes_of_the_file_are_named",
            &[Python],
            mistakes_of_the_file_are_named,
        ),
        Test::ci(
            "doctor::mistakes_of_the_start_are_named",
            &[Python],
            mistakes_of_the_start_are_named,
        ),
        Test::ci(
            "doctor::mistakes_of_the_client_are_named",
            &[Python],
            mistakes_of_the_client_are_named,
        ),
        Test::ci(
            "doctor::mistakes_of_operations_are_named",
            &[Python],
            mistakes_of_operations_are_named,
        ),
        Test::ci(
            "doctor::mistakes_of_restarts_are_named",
            &[Python],
            mistakes_of_restarts_are_named,
        ),
        Test::ci(
            "doctor::mistakes_of_commands_are_named",
            &[Python, Namespaces],
            mistakes_of_commands_are_named,
        ),
        Test::ci(
            "doctor::defects_of_the_system_are_not_blamed_on_the_adapter_file",
            &[Python],
            defects_of_the_system_are_not_blamed_on_the_adapter_file,
        ),
    ]
}

pub(crate) const ADAPTER: &str = "adapter.toml";
pub(crate) const CLIENT: &str = "client.py";
pub(crate) const STORE: &str = "store.py";

/// A file of the example, a text in it, and its replacement. An empty text appends.
pub(crate) type Edit<'a> = (&'a str, &'a str, &'a str);

/// For clusters that never serve.
const SHORT_START: Edit = (ADAPTER, "[node]\n", "[node]\nstart-timeout = \"8s\"\n");

/// The example's bug shows whenever the primary is slow to answer, so a busy machine would trigger it too.
const NO_STALE_READS: Edit = (STORE, "key in self.cache:  # BUG: may be stale", "False:");

/// The example of `init` without its bug, and with these edits.
pub(crate) fn edited_example(edits: &[Edit]) -> TestFolder {
    let dir = TestFolder::new();
    dir.expect_run(0, &["init"]);
    let mut edits = [edits, &[NO_STALE_READS]].concat();
    if edits.iter().any(|(file, ..)| *file == CLIENT) {
        fs::write(dir.path().join(CLIENT), include_str!("plain_client.py"))
            .expect("the folder is ours");
        edits.push((ADAPTER, "concurrent = true\n", ""));
    }
    for (file, old, new) in edits {
        let path = dir.path().join(file);
        let text = fs::read_to_string(&path).expect("init wrote it");
        assert!(text.contains(old), "{old:?} in {file}");
        let text = if old.is_empty() { text + new } else { text.replacen(old, new, 1) };
        fs::write(path, text).expect("the folder is ours");
    }
    dir
}

/// The parts whose entries begin with this word.
pub(crate) fn parts<'a>(ended: &'a Ended, state: &str) -> Vec<&'a str> {
    let entries = ended.stdout.lines().filter_map(|line| line.strip_prefix(state));
    entries.filter_map(|entry| entry.trim_start().split("  ").next()).collect()
}

/// Checks that exactly these parts fail, with these texts.
#[track_caller]
pub(crate) fn check(edits: &[Edit], failed: &[&str], texts: &[&str]) -> Ended {
    let dir = edited_example(edits);
    let code = if failed == ["file"] { 254 } else { 1 };
    let ended = dir.expect_run(code, &["doctor", "--adapter", ADAPTER, "--workload", "register"]);
    assert_eq!(parts(&ended, "FAILED"), failed, "{}", ended.stdout);
    for text in texts {
        assert!(ended.stdout.contains(text), "{text:?} in {}", ended.stdout);
    }
    dir.assert_nothing_runs();
    ended
}

fn the_example_works() {
    let dir = edited_example(&[]);
    let ended = dir.expect_run(0, &["doctor", "--adapter", ADAPTER]);
    let passed = parts(&ended, "ok");
    for part in ["node.start", "leader", "workload register", "workload session", "node.restart"] {
        assert!(passed.contains(&part), "{part} in {}", ended.stdout);
    }
    let noticed = "without their data it is invalid by the check";
    assert!(
        passed.contains(&"control session") && ended.stdout.contains(noticed),
        "{}",
        ended.stdout
    );
    let optional = ended.stdout.lines().find(|line| line.starts_with("absent  optional parts"));
    assert!(optional.is_some_and(|line| line.contains("operators.members")), "{}", ended.stdout);
    assert!(dir.runs().is_empty());
}

fn a_built_in_system_works() {
    let arguments =
        ["doctor", "--system", "store", "--workload=revisions", "--platform=namespaces"];
    let ended = TestFolder::new().expect_run(0, &arguments);
    let passed = parts(&ended, "ok");
    for command in ["snapshot", "transfer", "members", "demote", "promote", "remove", "add"] {
        assert!(passed.contains(&format!("operators.{command}").as_str()), "{}", ended.stdout);
    }
    assert!(passed.contains(&"replica.digest"), "{}", ended.stdout);
}

fn mistakes_of_the_file_are_named() {
    check(&[(ADAPTER, "own-ports", "own-port")], &["file"], &["own-port", "line "]);
    let version = "[version]\ncommand = [\"echo\", \"1.2\"]\nleast = \"2.0\"\n";
    check(&[(ADAPTER, "", version)], &["version"], &["2.0", "1.2"]);
}

fn mistakes_of_the_start_are_named() {
    let missing_module = (STORE, "import json\n", "import json, no_such_library\n");
    check(&[missing_module], &["node.start"], &["ended with status 1", "no_such_library"]);
    let daemon = (STORE, "import json\n", "import json, os\nif os.fork(): os._exit(0)\n");
    check(&[daemon], &["node.start"], &["ended with status 0", "foreground"]);
    let other_port = (ADAPTER, "\"{{ address }}\"", "\"{{ ip }}:{{ port + 1 }}\"");
    check(&[SHORT_START, other_port], &["node.start"], &["nothing listens on", "serving on"]);
    let init = "[cluster]\ninit = [\"sh\", \"-c\", \"echo no $0 >&2; exit 3\", \"quorum\"]\n";
    check(&[SHORT_START, (ADAPTER, "", init)], &["cluster.init"], &["no quorum"]);
}

fn mistakes_of_the_client_are_named() {
    let missing_module = (CLIENT, "import json\n", "import json, no_such_driver\n");
    let ended = check(&[SHORT_START, missing_module], &["client open"], &["no_such_driver"]);
    assert_eq!(ended.stderr, "");
    let no_status = (CLIENT, "reply = node.call(\"role\")", "reply = {\"type\": \"fine\"}");
    check(&[SHORT_START, no_status], &["client status"], &["fine"]);
    check(&[SHORT_START, (CLIENT, "== \"primary\"", "== \"master\"")], &["leader"], &["leads"]);
}

fn mistakes_of_operations_are_named() {
    let no_cas = (CLIENT, "function == \"cas\"", "function == \"swap\"");
    check(&[no_cas], &["workload register"], &["no `cas` succeeded", "unknown function cas"]);
    let read = "        # A read has no effect";
    let as_text = format!("        reply[\"value\"] = str(reply[\"value\"])\n{read}");
    check(&[(CLIENT, read, &as_text)], &["workload register"], &["read null gave \""]);
}

fn mistakes_of_restarts_are_named() {
    let lock = "        self.lock = threading.Lock()\n";
    let lock_file = format!("{lock}        os.mkdir(folder + \"/lock\")\n");
    check(&[(STORE, lock, &lock_file)], &["node.restart"], &["File exists"]);
    check(&[(STORE, "os._exit(0)", "os._exit(7)")], &["exits.shutdown"], &["`shutdown = 7`"]);
    let fatal = "[logs]\nfatal = ['serving on .* as proxy']\n";
    check(&[(ADAPTER, "", fatal)], &["logs"], &["as proxy"]);
}

fn mistakes_of_commands_are_named() {
    let commands = r#"
        [upgrade]
        program = "python3"
        [version]
        running = ["sh", "-c", "echo no $0 >&2; exit 1", "banner"]
        [replica]
        digest = ["echo", "7", "{{ node }}"]
        [operators]
        snapshot = ["sh", "-c", "echo no $0 >&2; exit 1", "space"]
        transfer = ["true"]
        members = ["printf", "n1 leader\nn2 voter\nn3 voter\n"]
        add = ["true"]
        remove = ["true"]
        [[fault]]
        name = "harmless"
        install = ["true"]
        heal = ["true"]
    "#;
    let failed = [
        "replica.digest",
        "version.running",
        "operators.snapshot",
        "operators.transfer",
        "operators.remove",
    ];
    let texts =
        ["no banner", "no space", "no node other than n1 is the leader", "n3 is not a member"];
    let ended = check(&[(ADAPTER, "", commands)], &failed, &texts);
    for part in ["operators.members", "fault harmless"] {
        assert!(parts(&ended, "ok").contains(&part), "{part} in {}", ended.stdout);
    }
    let lasting = r#"
        [[fault]]
        name = "lasting"
        install = ["true"]
        heal = ["sh", "-c", "echo no $0; exit 1", "way back"]
    "#;
    check(&[(ADAPTER, "", lasting)], &["fault lasting"], &["fault.heal", "no way back"]);
}

fn defects_of_the_system_are_not_blamed_on_the_adapter_file() {
    let digest = (ADAPTER, "", "[replica]\ndigest = [\"echo\", \"7 cafe{{ number }}\"]\n");
    let error = (STORE, "import json\n", "import json\nprint('ERROR no copy', flush=True)\n");
    let texts = ["n1: 7 cafe1", "n3: 7 cafe3", "defect of the system", "logged errors", "no copy"];
    let ended = check(&[digest, error], &["replica.digest"], &texts);
    assert!(!ended.stdout.contains("must print"), "{}", ended.stdout);

    let refusal = r#"import json, sys
for line in sys.stdin: print('{"type":"fail","error":"still loading"}', flush=True)
"#;
    let edits = [SHORT_START, (CLIENT, "import json\n", refusal)];
    let ended = check(&edits, &["client open"], &["still loading", "`node.start-timeout`"]);
    assert!(!ended.stdout.contains("must answer"), "{}", ended.stdout);
}
