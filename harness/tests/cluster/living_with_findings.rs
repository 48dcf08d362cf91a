//! The life of a finding in the example of `init`: told apart, accepted, repaired, confirmed, and
//! repeated in another checkout.

use std::fs;
use std::path::{Path, PathBuf};

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::common::install;

pub(crate) fn tests() -> Vec<Test> {
    let test = |name, body: fn()| Test::ci(name, &[Simulation, Python], body);
    vec![
        test("living_with_findings::a_finding_arrives_small", a_finding_arrives_small)
            .in_full_tier(),
        test(
            "living_with_findings::an_adapter_file_limits_the_failover",
            an_adapter_file_limits_the_failover,
        )
        .in_full_tier(),
        test("living_with_findings::doctor_finds_a_wrong_client", doctor_finds_a_wrong_client),
        test("living_with_findings::a_run_travels", a_run_travels),
        test(
            "living_with_findings::an_entry_hides_no_other_defect",
            an_entry_hides_no_other_defect,
        ),
        test(
            "living_with_findings::a_kept_test_outlives_its_event",
            a_kept_test_outlives_its_event,
        )
        .in_full_tier(),
        test(
            "living_with_findings::an_entry_strikes_only_its_defect",
            an_entry_strikes_only_its_defect,
        )
        .in_full_tier(),
        test(
            "living_with_findings::a_left_out_operation_is_not_tested",
            a_left_out_operation_is_not_tested,
        ),
        test(
            "living_with_findings::a_setting_that_never_starts_fails",
            a_setting_that_never_starts_fails,
        ),
        Test::ci(
            "living_with_findings::digests_of_a_running_cluster_count",
            &[Python],
            digests_of_a_running_cluster_count,
        ),
        test("living_with_findings::a_later_fault_excuses_no_loss", a_later_fault_excuses_no_loss),
        test("living_with_findings::a_slow_failover_is_no_finding", a_slow_failover_is_no_finding),
        test("living_with_findings::a_refused_call_is_no_finding", a_refused_call_is_no_finding),
        test("living_with_findings::a_page_has_the_last_words", a_page_has_the_last_words),
    ]
}

const RUN: &str =
    "--adapter adapter.toml --world sealed --nodes 3 --rate 60 --keys 1 --seed 1 --faults none";
const HUNT: &str = "hunt --adapter adapter.toml --world sealed --seed 1 --jobs 1";
/// The place in `store.py` at which the primary has read its log.
const READ: &str = "            records = max(map(intact_records, self.paths), key=len)\n";
const STALE: &str = "key in self.cache:  # BUG";

/// The example in a folder of its own.
struct Project(TestFolder);

impl Project {
    /// Searches have these faults, and the workload `register`.
    fn new(faults: &str) -> Project {
        let project = Project(TestFolder::new());
        project.expect(0, "init", &[]);
        let options = format!(
            "options = {{ nodes = [3], rate = [60], keys = [1], workload = ['register'], \
             faults = [{faults}], recovery-limit = ['3s'] }}"
        );
        project.edit("adapter.toml", "# options = { nodes = [3, 5] }", &options);
        project
    }

    /// Runs a command. Only the `further` arguments may have spaces.
    #[track_caller]
    fn expect(&self, code: i32, words: &str, further: &[&str]) -> Ended {
        let arguments: Vec<&str> = words.split(' ').chain(further.iter().copied()).collect();
        self.0.expect_run(code, &arguments)
    }

    fn read(&self, file: impl AsRef<Path>) -> String {
        fs::read_to_string(self.0.path().join(file)).expect("the file is there")
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        let text = self.read(file);
        assert!(text.contains(old), "{file} lacks {old}");
        fs::write(self.0.path().join(file), text.replace(old, new)).expect("it is our file");
    }

    fn repair_cache(&self) {
        self.edit("store.py", STALE, "False:  #");
    }

    /// Lets the primary do this whenever it starts with a log.
    fn at_restart(&self, statement: &str) {
        self.edit(
            "store.py",
            READ,
            &format!("{READ}            if records:\n                {statement}\n"),
        );
    }

    /// The folder of the only night of a suite, or the only search.
    fn night(&self, group: &str) -> PathBuf {
        let nights = fs::read_dir(self.0.path().join(group)).expect("it has results").flatten();
        let nights: Vec<_> =
            nights.filter(|night| night.path().join("junit.xml").exists()).collect();
        nights.last().expect("it has a night").path()
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in\n{text}");
    }
}

fn a_finding_arrives_small() {
    let project = Project::new("'kill'");
    project.repair_cache();
    project
        .at_restart("print('ERROR the index is gone', flush=True); __import__('time').sleep(999)");
    let options = "[options]\nadapter = 'adapter.toml'\nnodes = 1\nrate = 20\nkeys = 1\ntime-limit = '8s'\nrecovery-limit = '2s'\n";
    let steps = "'1s for 500ms: pause n1', '3s for 500ms: pause n1', '5s for 500ms: kill n1'";
    let cases = format!("options = [{{ world = 'sealed' }}, {{ step = [{steps}] }}]");
    let suite = format!(
        "reruns = 0\n{options}[[matrix]]\nworkloads = ['register']\nfaults = ['none']\n{cases}"
    );
    fs::write(project.0.path().join("ci.toml"), suite).expect("the folder is ours");
    project.expect(3, "suite ci.toml --seed 1 --explain-budget 40s", &[]);
    let page = project.read(project.night("results/ci").join("findings/1.md"));
    assert_eq!(page.matches("[[step]]").count(), 1, "{page}");
    let lacked = page.split_once("1 valid run did not have").map_or("", |parts| parts.1);
    assert_has(lacked, &["the index is gone", "ConnectionRefusedError", "world = \"sealed\""]);
}

fn a_run_travels() {
    let folder = TestFolder::new();
    let in_folder = |name: &str, program: &Path, script: &str| {
        let script = format!("cd {name} && {script}");
        let program = program.to_str().expect("the path is UTF-8");
        let command = folder.command_of("/bin/sh".as_ref(), &["-c", &script, program]);
        let ended = folder.start_command(command).wait();
        ended.assert_code(0);
        ended
    };
    let built = Path::new(env!("CARGO_BIN_EXE_harness"));
    let run = format!("\"$0\" {RUN} --time-limit 2s --step '1s for 300ms: kill one'");
    let run = run.replace("adapter.toml", "tests/adapter.toml");
    // The server imports a module, and lies above the adapter file.
    let prepare = "mkdir ci && cd ci && \"$0\" init tests && mv tests/store.py . && : > helper.py \
                   && sed -i 's/^import json/import helper, json/' store.py \
                   && sed -i 's|/store.py|/../store.py|' tests/adapter.toml";
    in_folder(".", built, &format!("umask 022 && {prepare} && {run}"));

    let renamed = folder.path().join("breakwater-of-another-user");
    install(built, &renamed);
    let moved = "mv ci my-workstation && cd my-workstation && chmod -R go-rwx . && : > notes.txt \
                 && : > tests/notes.txt && python3 -m compileall -q helper.py";
    let replayed =
        in_folder(".", &renamed, &format!("umask 077 && {moved} && \"$0\" replay results/latest"));
    assert_has(&replayed.stdout, &["history.jsonl  the same", "system calls   the same"]);
    assert!(!replayed.stderr.contains("warning"), "{}", replayed.stderr);
    let same = "cmp results/latest/calls.log again/latest/calls.log";
    in_folder("my-workstation", &renamed, &format!("{run} --out again && {same}"));
}

fn an_entry_hides_no_other_defect() {
    let project = Project::new("'partition', 'kill'");
    let partition = "1s for 2s: partition leader, both";
    project.expect(1, &format!("{RUN} --time-limit 4s --step"), &[partition]);
    assert!(project.0.path().join("results/latest/nodes/n1/data/log-a").exists());
    let accepted = project.expect(0, "accept results/latest --issue https://example.org/7", &[]);
    assert_has(
        &accepted.stdout,
        &["Stale read on n", "during a partition", "needs       an outage"],
    );

    let suite = |name: &str, step: &str| {
        let text = format!(
            "about = ''\nreruns = 0\n[options]\nadapter = 'adapter.toml'\nworld = 'sealed'\nnodes = 3\n\
             rate = 60\nkeys = 3\ntime-limit = '4s'\n[[matrix]]\nworkloads = ['register']\n\
             faults = ['none']\noptions = [{{}}, {{ step = '{step}' }}]\n"
        );
        fs::write(project.0.path().join(name), text).expect("it is our folder");
    };
    suite("known.toml", partition);
    project.expect(0, "suite known.toml --seed 1 --shard 1/1 --out shard", &[]);
    assert_has(
        &project.expect(0, "merge shard", &[]).stdout,
        &["1 accepted", "https://example.org/7"],
    );
    assert_has(&project.read(project.night("results/known").join("junit.xml")), &["skipped=\"1\""]);

    // The same check, and a kill is an outage too.
    project.at_restart("records = []");
    suite("new.toml", "1s for 100ms: kill all");
    project.expect(1, "suite new.toml --seed 1 --explain-budget 0s", &[]);
    let hunted = project.expect(1, &format!("{HUNT} --findings 1 --explain-budget 0s"), &[]);
    assert_has(&hunted.stdout, &["its scenario still fails", ". Lost write"]);
    assert_has(
        &project.read(project.night("results/hunt").join("junit.xml")),
        &["<skipped", "<failure"],
    );
}

/// Each defect is accepted from one run, and the entry is applied to two runs of every defect.
fn an_entry_strikes_only_its_defect() {
    const DEFECTS: [&str; 13] = [
        "rust-log",
        "rust-index",
        "go-replay",
        "go-compact",
        "java-replay",
        "java-compact",
        "c-replay",
        "c-compact",
        "stale",
        "lost-log",
        "garbage",
        "read-only",
        "unreadable",
    ];
    let project = Project::new("'kill'");
    let write = |name: &str, text: &str| {
        fs::write(project.0.path().join(name), text).expect("it is our folder")
    };
    write("defects.py", include_str!("planted_defects.py"));
    project.edit("store.py", "import json", "import defects, json");
    project.edit("store.py", STALE, "key in self.cache and defects.NAME == 'stale':  #");
    project.at_restart("self.restarted = True; defects.at_restart(records)");
    let read = "            current = self.values.get(key)\n";
    let wrong =
        "if hasattr(self, 'restarted') and defects.answer(request): return defects.answer(request)";
    project.edit("store.py", read, &format!("{read}            {wrong}\n"));
    let runs = || DEFECTS.iter().flat_map(|defect| [1, 2].map(|seed| (*defect, seed)));
    for (defect, seed) in runs() {
        write("defect", defect);
        let options =
            RUN.replace("--keys 1 --seed 1", "--keys 2").replace("--nodes 3", "--nodes 2");
        let words = format!(
            "{options} --seed {seed} --time-limit 4s --recovery-limit 2s --quiet --out {defect}-{seed}"
        );
        let steps = ["--step", "500ms for 2s: partition n1", "--step", "3s for 100ms: kill all"];
        project.expect(
            if ["read-only", "unreadable"].contains(&defect) { 3 } else { 1 },
            &words,
            &steps,
        );
    }
    // `expect` would take the quoted panic of a node for a panic of the harness.
    let accept = |run: &str, file: &str| {
        let run = format!("{run}/latest");
        let output = project
            .0
            .command(&["accept", &run, "--issue=7", "--budget=0s", "--accepted", file])
            .output()
            .expect("it starts");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy_owned(output.stdout)
    };
    let mut wrong = Vec::new();
    for accepted in DEFECTS {
        accept(&format!("{accepted}-1"), accepted);
        for (defect, seed) in runs() {
            write("copy.toml", &project.read(accepted));
            let said = accept(&format!("{defect}-{seed}"), "copy.toml");
            if said.contains("already accepts this finding") != (defect == accepted) {
                wrong.push(format!("{defect}-{seed} with {accepted} accepted: {said}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.concat());
}

fn a_left_out_operation_is_not_tested() {
    let project = Project::new("'partition'");
    project.repair_cache();
    project.edit("store.py", "current != request[\"expected\"]", "False");
    project.expect(1, &format!("{RUN} --time-limit 2s"), &[]);
    let accept = "accept results/latest --issue https://example.org/7";
    assert_has(&project.expect(254, accept, &[]).stderr, &["--leave-out"]);
    project.expect(0, accept, &["--leave-out", "operation:cas"]);
    let hunted = project.expect(0, &format!("{HUNT} --budget 4s --grace 2m"), &[]);
    assert_has(
        &hunted.stdout,
        &["no longer tested: the operation cas", "its scenario still fails"],
    );
}

/// The first run has the default recovery limit of 30 s.
fn a_later_fault_excuses_no_loss() {
    let project = Project::new("'kill'");
    project.at_restart("records = []");
    let documented = "[[documented]]\nissue = 'https://example.org/7'\ntitle = 'A restart loses all'\n\
        faults = ['restart']\nfailures = [{ anomaly = 'not-linearizable' }, { anomaly = 'stale-read' }]\n";
    let suite = "about = ''\nreruns = 0\n[options]\nadapter = 'adapter.toml'\nworld = 'sealed'\nnodes = 1\n\
        rate = 60\nkeys = 1\ntime-limit = '4s'\nending = 'restart'\n[[matrix]]\nworkloads = ['register']\n\
        faults = ['none']\n";
    let folder = project.0.path();
    fs::write(folder.join("adapter.toml"), project.read("adapter.toml") + documented)
        .expect("it is our file");
    fs::write(folder.join("suite.toml"), suite).expect("it is our folder");
    // The key that the clients use after the loss is checked, so the run counts.
    let excused = project.expect(0, "suite suite.toml --seed 1", &[]);
    assert_has(&excused.stdout, &["1 accepted"]);
    assert_has(&excused.stderr, &["\ninvalid ", "accepted: Documented: A restart loses all"]);

    let write = "self.values[key] = request[\"value\"]";
    project.edit("store.py", write, &format!("{write} if request[\"value\"] % 5 else None"));
    project.expect(1, "suite suite.toml --seed 1 --out lossy --explain-budget 0s", &[]);
}

fn a_slow_failover_is_no_finding() {
    let project = Project::new("'kill'");
    project.repair_cache();
    project.edit("adapter.toml", "recovery-limit = ['3s']", "time-limit = ['8s']");
    project.edit("adapter.toml", "nodes = [3], rate = [60]", "nodes = [1], rate = [10]");
    project.at_restart("__import__('time').sleep(40)");
    project.expect(0, &format!("{HUNT} --budget 5s --grace 2m"), &[]);

    let search = project.night("results/hunt").display().to_string();
    let untested = project.expect(254, "hunt --budget 0s --faults pause --continue", &[&search]);
    assert_has(&untested.stderr, &["--budget 0s starts no runs"]);

    project.edit("store.py", "sleep(40)", "sleep(1e6)");
    let hung =
        project.expect(1, &format!("{HUNT} --budget 5s --grace 2m --explain-budget 0s"), &[]);
    assert_has(&hung.stdout, &["No recovery"]);
    let page = hung.stdout.lines().find_map(|line| line.trim().strip_prefix("page "));
    let page = project.0.path().join(page.expect("the summary names the page"));
    let text = fs::read_to_string(&page).expect("the finding has a page");
    let (before, after) = text.split_once("#logs-at-").expect("the page links to the logs");
    let report = page.with_file_name(before.rsplit('"').next().expect("it is an attribute"));
    let anchor = format!("id=\"logs-at-{}\"", after.split('"').next().expect("it ends"));
    assert_has(&fs::read_to_string(report).expect("the link works"), &[&anchor]);
}

fn a_setting_that_never_starts_fails() {
    let project = Project::new("'partition'");
    project.repair_cache();
    let setting = "[settings.engine]\nvalues = ['old', 'new']\nhunt = ['new', 'old']\n";
    project.edit(
        "adapter.toml",
        "[node]\n",
        &format!("{setting}[node]\nenv = {{ ENGINE = '{{{{ settings.engine }}}}' }}\n"),
    );
    project.edit(
        "store.py",
        "    main()",
        "    sys.exit('no engine') if os.environ['ENGINE'] == 'new' else main()",
    );
    let hunted = project.expect(1, &format!("{HUNT} --findings 1 --explain-budget 0s"), &[]);
    assert_has(&hunted.stdout, &["No start", "engine=new"]);
    let finding = project.night("results/hunt").join("findings/1.toml").display().to_string();
    project.expect(1, "confirm", &[&finding]);
    project.expect(0, "accept --issue 7 --leave-out setting:engine=new", &[&finding]);
    project.expect(0, &format!("{HUNT} --budget 4s --grace 2m"), &[]);
}

fn digests_of_a_running_cluster_count() {
    let project = Project::new("");
    let free =
        [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    let [primary, proxy] = free.map(|socket| socket.local_addr().expect("it is bound").to_string());
    let start = |arguments: &[&str]| {
        project.0.start_command(project.0.command_of("python3".as_ref(), arguments))
    };
    let _nodes = [start(&["store.py", &primary, "."]), start(&["store.py", &proxy, ".", &primary])];
    let adapter_file = format!(
        "format = 2\nworkloads = ['register']\n[external]\naddresses = ['{primary}', '{proxy}']\n\
 [client]\nrun = ['python3', '{{{{ here }}}}/client.py']\n\
 [replica]\ndigest = ['echo', '7', '{{{{ address }}}}']\n"
    );
    fs::write(project.0.path().join("running.toml"), adapter_file).expect("it is our folder");
    project.expect(
        1,
        "--adapter running.toml --faults none --keys 1 --rate 30 --time-limit 2s",
        &[],
    );
    assert_has(&project.read("results/latest/failures.json"), &["replicas"]);
}

fn a_kept_test_outlives_its_event() {
    let project = Project::new("'kill'");
    project.repair_cache();
    let append = "                write_and_sync(path, \"ab\", checksum(entry) + entry)\n";
    // It rewrites both copies at once, so a crash in between leaves none.
    let rewrite = "                pass\n            whole = open(path, \"rb\").read() + checksum(entry) + entry\n            \
                   os.remove(self.paths[0]) if os.path.exists(self.paths[0]) else None\n            \
                   write_and_sync(path, \"wb\", whole)\n";
    project.edit("store.py", append, rewrite);
    let step = "1s for 100ms: kill one, after truncate: log-b";
    project.expect(1, &format!("{RUN} --keys 9 --rate 200 --time-limit 2s --step"), &[step]);
    project.expect(0, "shrink results/latest --output kept.toml --runs 1 --tries 1", &[]);
    assert_has(&project.read("kept.toml"), &["near = ", "[finding]"]);
    assert!(!project.read("kept.toml").contains("rocksdb"));
    assert_has(&project.expect(1, "confirm kept.toml", &[]).stdout, &["still there"]);

    project.edit("store.py", rewrite, append);
    let repaired = project.expect(2, "--scenario kept.toml", &[]);
    project.expect(0, "--scenario kept.toml --waive events", &[]);
    assert_has(&repaired.stdout.replace('\n', " "), &["never came"]);
    // Without the record of a fault that struck, a missing event may be a typing error.
    project.expect(2, &format!("{RUN} --time-limit 2s --step"), &[step]);
    let confirmed = project.expect(125, "confirm kept.toml --runs 1 --budget 4s", &[]);
    assert_has(&confirmed.stdout, &["not confirmed", "not counted"]);
    project.edit("store.py", "import json", "import what_this_commit_lacks");
    assert_has(&project.expect(125, "confirm kept.toml", &[]).stdout, &["not confirmed"]);
}

fn a_refused_call_is_no_finding() {
    let project = Project::new("'kill'");
    project.repair_cache();
    // Linux refuses these arguments of `ptrace` with ESRCH, and a simulation refuses the call.
    project.at_restart(
        "import ctypes; ctypes.CDLL(None, use_errno=True).ptrace(7, 1 << 30, 0, 0); assert ctypes.get_errno() == 3",
    );
    let mut hunt =
        project.0.start(&HUNT.split(' ').chain(["--explain-budget", "0s"]).collect::<Vec<_>>());
    let page = || {
        let mut nights = fs::read_dir(project.0.path().join("results/hunt")).ok()?.flatten();
        fs::read_to_string(nights.next()?.path().join("findings/1.md")).ok()
    };
    let tried = "Without simulation it failed in 0 of";
    assert!(hunt.until(tried, |_| page().is_some_and(|page| page.contains(tried))));
    hunt.interrupt();
    let ended = hunt.wait();
    ended.assert_code(2);
    assert_has(&ended.stdout, &["findings    0", "suspected   1", "not support ptrace of python3"]);
}

fn a_page_has_the_last_words() {
    let project = Project::new("'kill'");
    project.repair_cache();
    project.at_restart("print('cannot load: segment 7 is missing', flush=True); os._exit(1)");
    // The simulation refuses SO_ZEROCOPY, which must cast no doubt on the finding.
    let zero_copy = "with contextlib.suppress(OSError): socket.socket().setsockopt(1, 60, 1)";
    project.edit("store.py", "def main() -> None:\n", &format!("def main():\n    {zero_copy}\n"));
    project.expect(1, &format!("{HUNT} --findings 1 --explain-budget 0s"), &[]);
    let findings = project.night("results/hunt").join("findings");
    for page in ["1.md", "1.html"].map(|name| project.read(findings.join(name))) {
        assert!(!page.contains("The simulator does not support"), "{page}");
        let top = page.split("Guarantee").next().unwrap_or_default();
        assert_has(top, &["crash of n1 after a kill", "segment 7 is missing"]);
        assert_has(&page, &["last error", "--scenario"]);
    }
    let scenario = project.read(findings.join("1.toml"));
    assert_has(&scenario, &["adapter = \"adapter.toml\""]);
    assert!(!scenario.contains("search-path") && !scenario.contains("storage"), "{scenario}");
}

/// The example has no failover: its writes stop while n1 is away.
fn an_adapter_file_limits_the_failover() {
    let project = Project::new("'kill'");
    project.repair_cache();
    project.edit("adapter.toml", "format = 2", "format = 2\nlimit = ['failover under 2s']");
    let run = format!("{RUN} --time-limit 6s --step");
    assert_has(&project.expect(2, &run, &["1s for 1s: kill n1"]).stdout, &["only the heal"]);
    project.expect(0, &run, &["1s for 4s: kill all", "--waive=limits"]);
    let met = project.expect(0, &run, &["1s for 4s: kill n3"]);
    assert_has(&met.stdout, &["limit failover under 2s"]);
    let held = project.expect(0, &run, &["1s for 4s: hold n3 to n2"]);
    assert_has(&held.stdout, &["limit failover under 2s"]);
    project.expect(1, &run, &["1s for 4s: kill n1"]);

    project.edit("adapter.toml", "under 2s", "under 70s");
    project.edit("adapter.toml", "rate = [60]", "rate = [5]");
    let found = project.expect(1, &format!("{HUNT} --findings 1 --explain-budget 0s"), &[]);
    assert_has(&found.stdout, &["limit failover under 70s"]);

    project.edit("adapter.toml", "under 70s", "soon");
    assert_has(&project.expect(254, RUN, &[]).stderr, &["adapter.toml", "failover soon"]);
}

fn doctor_finds_a_wrong_client() {
    for (file, right, wrong, part) in [
        ("client.py", "key=key", "key=0", "workload register"),
        ("client.py", "call(\"cas\"", "call(\"write\"", "workload register"),
        ("adapter.toml", "\n[client]", "\n[client]\ntrue-terms = true", "client.true-terms"),
    ] {
        let project = Project::new("'kill'");
        project.edit(file, right, wrong);
        let ended = project.expect(1, "doctor --adapter adapter.toml --workload register", &[]);
        let line = ended.stdout.lines().find(|line| line.contains(part));
        assert!(line.is_some_and(|line| line.to_lowercase().contains("fail")), "{}", ended.stdout);
    }
}
