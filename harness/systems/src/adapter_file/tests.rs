//! Adapter files from their text to the files and commands of nodes.

use std::path::Path;
use std::sync::Arc;

use platform::NodeId;
use tempfile::TempDir;

use super::scope::Scope;
use crate::{Adapter, NodeContext, Settings, System, SystemOptions, adapted};

/// Format 1.
const RELEASED: &str = r#"
workloads = ["register"]
[node]
start = ["sh", "{here}/store", "{node}", "{number}", "{ip}:{port}", "{data}", "{peers}", "{peer-ips}"]
files = [{ path = "{data}/store.conf", text = "peers={peer-addresses} {{ .Go }} {% ${#x} {port\n" }]
[client]
run = ["bash", "{here}/client.sh"]
"#;

const EXTERNAL: &str = r#"
[external]
addresses = ["10.0.0.1:2379", "10.0.0.2:2379"]
[client]
protocol = "etcd"
[[fault]]
name = "cut"
install = ["{here}/cut"]
heal = ["{here}/join"]
"#;

const FILE: &str = r#"format = 2
workloads = ["register"]
[settings.write-concern]
values = ["majority", 1, "a b;$(c)"]
[node]
assertions = false
start = [
    "sh", "server.sh", "--w={{ settings.write_concern }}",
    { for = "peer in others", args = ["--peer", "{{ peer.address }}"] },
]
restart = ["sh", "again", { if = "options.fsync == 'off'", args = ["--fast"] }]
join = ["sh", "join", "{{ joins }}"]
files = [
    { path = "etc/once", text = "{{ first }}" },
    { path = "{{ folder }}/always", text = "{{ first }}", rewrite = true, mode = 0o400 },
]
[client]
run = ["sh"]
"#;

/// An adapter file in a folder whose name a shell would split.
struct Trial {
    folder: TempDir,
    adapter: Arc<Adapter>,
}

impl Trial {
    fn read(text: impl AsRef<[u8]>) -> Result<Trial, String> {
        let folder = tempfile::Builder::new().prefix("my system").tempdir().unwrap();
        let path = folder.path().join("system.toml");
        std::fs::write(&path, text).unwrap();
        std::fs::write(folder.path().join("server.sh"), "").unwrap();
        let adapter = Adapter::read(&path).map_err(|error| error.to_string())?;
        Ok(Trial { folder, adapter: Arc::new(adapter) })
    }

    fn system(&self, settings: &str) -> Box<dyn System> {
        let settings = Settings::parse(settings, self.adapter.settings()).unwrap();
        adapted::build(
            self.adapter.clone(),
            SystemOptions { settings, ..self.adapter.sample_options() },
        )
    }

    /// The command of the next start of n2, with `HERE` for the folder.
    fn start(&self, system: &dyn System, joins: bool) -> Vec<String> {
        let at = |number: u8| (NodeId(number.into()), ([10, 0, 0, number], 7001).into());
        let context = NodeContext {
            node: NodeId(2),
            listen: at(2).1,
            peers: [at(1), at(2)].into(),
            data: self.folder.path().join("data"),
            log: self.folder.path().join("log"),
            joins,
        };
        system.prepare(&context).unwrap();
        let here = self.folder.path().to_str().unwrap();
        let argv = system.node_command(&context).argv;
        argv.iter().map(|word| word.to_str().unwrap().replace(here, "HERE")).collect()
    }

    fn file(&self, path: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(path)).unwrap()
    }
}

#[track_caller]
fn refused(text: &str, parts: &[&str]) {
    let error = Trial::read(text).err().expect("it was accepted");
    assert!(parts.iter().all(|part| error.contains(part)), "{error}");
}

#[test]
fn placeholders_are_filled_in_and_other_braces_stay() {
    let trial = Trial::read(RELEASED).unwrap();
    let peers = "n1=10.0.0.1:7001,n2=10.0.0.2:7001";
    assert_eq!(
        trial.start(&*trial.system(""), false),
        ["sh", "HERE/store", "n2", "2", "10.0.0.2:7001", "HERE/data", peers, "10.0.0.1,10.0.0.2"]
    );
    let expected = "peers=10.0.0.1:7001,10.0.0.2:7001 {{ .Go }} {% ${#x} {port\n";
    assert_eq!(trial.file("data/store.conf"), expected);
}

#[test]
fn a_node_starts_restarts_and_joins_with_values_as_single_arguments() {
    let trial = Trial::read(FILE).unwrap();
    let system = trial.system("write-concern=a b;$(c)");
    let first = ["sh", "HERE/server.sh", "--w=a b;$(c)", "--peer", "10.0.0.1:7001"];
    assert_eq!(trial.start(&*system, false), first);
    assert_eq!(trial.start(&*system, false), ["sh", "again"]);
    assert_eq!([trial.file("data/etc/once"), trial.file("always")], ["true", "false"]);
    std::fs::remove_dir_all(trial.folder.path().join("data")).unwrap();
    assert_eq!(trial.start(&*system, true), ["sh", "join", "true"]);
    assert_eq!(trial.start(&*system, true), ["sh", "again"]);
    assert!(trial.adapter.uses_option("fsync") && !trial.adapter.uses_option("shards"));
}

#[test]
fn an_upgraded_node_migrates_once_and_runs_the_new_program() {
    let text = r#"format = 2
        workloads = ["register"]
        client.run = ["sh"]
        [node]
        env = { OUT = "{{ folder }}/out" }
        start = ["sh", "{{ program('server.sh') }}", "started as {{ node }}"]
        [upgrade]
        program = "server.sh"
        migrate = ["sh", "{{ program('server.sh') }}", "migrated; once"]"#;
    let trial = Trial::read(text).unwrap();
    let here = trial.folder.path();
    std::fs::create_dir_all(here.join("new/bin")).unwrap();
    std::fs::write(here.join("server.sh"), r#"echo "old $1" >> "$OUT""#).unwrap();
    std::fs::write(here.join("new/bin/server.sh"), r#"echo "new $1" >> "$OUT""#).unwrap();
    let system = trial.system("");
    for _ in 0..3 {
        let argv = trial.start(&*system, false);
        let mut argv = argv.iter().map(|word| word.replace("HERE", here.to_str().unwrap()));
        let status = std::process::Command::new(argv.next().unwrap()).args(argv).status();
        assert!(status.unwrap().success());
        system.upgrade(NodeId(2), &here.join("new"));
    }
    let lines = "old started as n2\nnew migrated; once\nnew started as n2\nnew started as n2\n";
    assert_eq!(trial.file("out"), lines);
}

#[test]
fn a_mistake_is_named_with_its_line_and_field() {
    let changed = |old: &str, new: &str, parts: &[&str]| refused(&FILE.replace(old, new), parts);
    changed(
        "settings.write_concern",
        "settings.w",
        &["line 8, node.start[2]", "settings.write_concern"],
    );
    changed("peer.address", "pear.address", &["line 9, node.start[3].args[1]", "`pear.address`"]);
    changed("peer.address", "peer.host", &["line 9, node.start[3].args[1]", "undefined"]);
    changed("options.fsync", "options.sync", &["line 11, node.restart[2].if", "options.fsync"]);
    changed("{{ joins }}", "{{ joins", &["line 12, node.join[2]", "syntax error"]);
    changed("{{ joins }}", "{ip}", &["line 12", "is written {{ ip }}"]);
    changed("{{ joins }}", "--listen={address}", &["line 12", "is written {{ address }}"]);
    changed("{{ joins }}", "{{ peers | map(attribute='host') | join }}", &["line 12", "ip, port"]);
    for meant in ["print(f'{address}')", "${address}", "{{address}}", "{{ address }}/{address}"] {
        assert_eq!(Trial::read(FILE.replace("{{ joins }}", meant)).err(), None);
    }
    changed("run = [\"sh\"]", "run = [\"sh\", \"{{ ip }}\"]", &["line 18, client.run[1]"]);
    changed("run = [\"sh\"]", "run = [\"no-such\"]", &["line 18", "no program no-such"]);
    changed("run = [\"sh\"]", "protocol = \"smtp\"", &["line 18, client.protocol", "etcd"]);
    changed("0o400", "600", &["line 15, node.files.mode", "maximum of 0o777"]);
    changed("join =", "joins =", &["line 12", "unknown field `joins`"]);
    changed("format = 2", "format = 3", &["line 1", "formats 1 and 2"]);
    changed("\"register\"", "\"register\", \"sett\"", &["line 2, workloads[1]", "\"sett\""]);
    let with = |more: &str, parts: &[&str]| refused(&format!("{FILE}{more}"), parts);
    with("[logs]\nfatal = ['(']", &["line 20", "unclosed group"]);
    with("[operators]\nadd = ['true']", &["line 20, operators.add", "`remove`"]);
    with("[settings.x]\nvalues = [1]\nhunt = [2]", &["line 21, settings.x.hunt"]);
    with("[promises]\nregister = 'fast'", &["line 20, promises.register"]);
    with("[hunt]\noptions = { out = ['/'] }", &["line 20, hunt.options.out"]);
    with(
        "[cluster]\ninit = ['{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}']",
        &["line 20", "fuel"],
    );
    for value in ["'soon'", "'0s'", "'1h'", "5"] {
        with(&format!("status-timeout = {value}"), &["line 19"]);
    }
}

#[test]
fn a_changed_setting_must_be_used() {
    let settings = "[settings.fast-sync]\nvalues = ['on', 'off']\n";
    let unused = |word: &str, chosen| {
        let trial = Trial::read(FILE.replace(r#""{{ joins }}""#, word) + settings).unwrap();
        let adapter = &trial.adapter;
        adapter.unused_setting(&crate::Settings::parse(chosen, adapter.settings()).unwrap())
    };
    assert_eq!(unused("'a'", "fast-sync=off"), Some("fast-sync"));
    assert_eq!(unused("'a'", "fast-sync=on"), None);
    assert_eq!(unused("'{{ settings.fast_sync }}'", "fast-sync=off"), None);
}

#[test]
fn a_digest_that_always_asks_the_same_node_is_refused() {
    let file = |word: &str| {
        let start = "format = 2\nworkloads = ['register']\nnode.start = ['true']";
        format!("{start}\nclient.run = ['true']\nreplica.digest = ['echo', '{word}']")
    };
    refused(&file("{{ peers[0].address }}"), &["replica.digest", "same for all nodes"]);
    assert!(Trial::read(file("{{ peers[number - 1].address }}")).is_ok());
}

#[test]
fn a_pattern_that_would_declare_every_error_is_refused() {
    let file = |pattern: &str| {
        let start = "format = 2\nworkloads = ['register']\nnode.start = ['true']";
        format!("{start}\nclient = {{ run = ['true'], expected = ['{pattern}'] }}")
    };
    refused(&file("rate limit|"), &["client.expected", "every error"]);
    assert!(Trial::read(file("^$")).is_ok());
}

#[test]
fn a_condition_that_can_never_change_is_refused() {
    let file = |word: &str| {
        let settings = "[settings.size]\nvalues = [0, 64]\n[settings.safe-mode]\n\
                        values = ['on', 'off']\n[settings.password]\nvalues = ['x']\n";
        FILE.replace(r#""{{ joins }}""#, word) + settings
    };
    let forms = |condition: &str| {
        [
            format!(r#"{{ if = "{condition}", args = ["a"] }}"#),
            format!(r#""{{%- if joins %}}a{{% elif {condition} -%}}b{{% endif %}}""#),
            format!(r#""{{{{ ['a' if {condition} else 'b', 'c'] }}}}""#),
        ]
        .map(|word| file(&word))
    };
    for (condition, reason) in [
        ("settings.size == '64'", "is always false, because size is one of 0, 64"),
        ("settings.safe_mode", r#"is always true, because safe-mode is one of "on", "off""#),
        ("joins and not (first or settings['safe-mode'] == 'of')", "== 'of'` is always false"),
        ("settings.safe_mode == 'on' or 'off'", "is always true"),
    ] {
        for file in forms(condition) {
            refused(&file, &["line 12", reason]);
        }
    }
    for condition in [
        "settings.size",
        "settings.size > 8 and settings.safe_mode not in ['off', ') or (']",
        "(settings.size + 1) * (2) == 2",
        "settings.size == number",
        "settings.password",
    ] {
        for file in forms(condition) {
            assert_eq!(Trial::read(file).err(), None, "{condition}");
        }
    }
    let ignored = r#""{# {% if settings.safe_mode %} #}{{ 'if settings.safe_mode' }}""#;
    assert_eq!(Trial::read(file(ignored)).err(), None);
}

#[test]
fn mistakes_in_format_1_are_refused() {
    refused("workloads = 3", &["line 1"]);
    let changed = |old: &str, new: &str, part: &str| refused(&RELEASED.replace(old, new), &[part]);
    changed(r#"["bash", "{here}/client.sh"]"#, "[]", "`run` of [client] is missing");
    changed("\"{data}\",", "\"{dir}\",", "line 4, node.start[5]: unknown placeholder {dir}");
    changed(
        "{here}/client.sh",
        "{ip}",
        "there are {here}\nhint: docs/reference/adapter-file.md has the manual",
    );
    changed("{node}", "{{ node }}", "needs `format = 2`");
    refused(&format!("{RELEASED}[external]\naddresses = ['10.0.0.1:1']"), &["not both"]);
    refused(&format!("{EXTERNAL}[logs]\nfatal = ['lost']"), &["logs.fatal", "no effect"]);
    refused(&EXTERNAL.replace(r#"["{here}/join"]"#, "[]"), &["\"cut\" needs install and heal"]);
}

#[test]
fn a_running_cluster_has_the_client_settings_of_its_protocol() {
    let trial = Trial::read(EXTERNAL).unwrap();
    let adapter = &trial.adapter;
    assert_eq!(adapter.external.as_ref().unwrap().addresses.len(), 2);
    assert_eq!(adapter.entry().name, "external");
    assert!(adapter.client_settings().contains(&"election"));
    assert_eq!(Path::new(&adapter.fault_commands()[0].install[0]), trial.folder.path().join("cut"));
}

#[test]
fn faults_are_administrative_or_break_something_and_their_mistakes_are_named() {
    let with = |fault: &str| format!("format = 2\n{}", EXTERNAL.replace("{here}", ".")) + fault;
    let trial = Trial::read(with("[[fault]]\nname = 'compact'\nprotocol = true")).unwrap();
    let [cut, compact] = trial.adapter.own_faults() else { panic!("there are two") };
    assert!(!cut.is_administrative() && !cut.is_drawn_simulated());
    assert!(compact.is_administrative() && compact.is_drawn_simulated());
    assert_eq!(trial.adapter.fault_commands().len(), 1);
    for (fields, reason) in [
        ("name = 'a'\ninstall = ['true']", "needs install and heal"),
        ("name = 'a'\nrun = ['true']\nheal = ['true']", "either"),
        ("name = 'compact'\nrun = ['true']\nprotocol = true", "either"),
        ("name = 'a b'\nrun = ['true']", "one word"),
        ("name = 'cut'\nrun = ['true']", "the same name"),
        ("name = 'defrag'\nprotocol = true", "there are compact, defragment"),
        ("name = 'a'\nrun = ['{{ target.adress }}']", "unknown variable"),
    ] {
        refused(&with(&format!("[[fault]]\n{fields}")), &["fault[1]", reason]);
    }
}

#[test]
fn files_from_other_editors_are_read() {
    let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    let utf_16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [windows.as_bytes(), &utf_16] {
        assert_eq!(Trial::read(bytes).unwrap().adapter.settings()[0].values[1], "1");
    }
}

#[test]
fn a_version_that_is_too_old_and_refused_settings_stop_a_run() {
    let error = |more: &str| {
        let adapter = Trial::read(format!("{FILE}{more}")).unwrap().adapter;
        let settings = Settings::parse("", adapter.settings()).unwrap();
        adapter.check_run(&settings, 1).err().map(|error| error.to_string()).unwrap_or_default()
    };
    let version = "[version]\ncommand = ['echo', 'db 64-bit v3.9.1']\n";
    assert_eq!(error(&format!("{version}least = '3.9'")), "");
    assert!(error(&format!("{version}least = '3.10'")).ends_with("3.9.1 is installed"));
    assert!(
        error("[version]\ncommand = ['false']\ninstall = 'make'").ends_with("status 1\nhint: make")
    );
    let refusal = "[[refuse]]\nif = 'nodes < 2'\nreason = '{{ settings.write_concern }} needs two'";
    assert_eq!(error(refusal), "the system system: majority needs two");
}

#[test]
fn a_workload_of_the_file_is_offered_and_its_mistakes_are_named() {
    let workload = |operation: &str| {
        format!("{FILE}[workload.jobs]\nmodel = 'server.sh'\noperations = [\n{operation}]")
    };
    let text =
        workload("{ f = 'size', final = true }, { f = 'push', value = [{ unique = true }, 'a'] }");
    let trial = Trial::read(text).unwrap();
    let [_, jobs] = trial.adapter.offered_workloads()[..] else { panic!("two are offered") };
    assert_eq!((jobs.name, jobs.required), ("jobs", &["push", "size"][..]));
    let field = "line 22, workload.jobs.operations[0].value";
    refused(&workload("{ f = 'push', value = { range = [5, 1] } }"), &[field]);
    refused(&workload("{ f = 'push', value = { random = true } }"), &[field, "one-of"]);
    refused(&workload("{ f = 'push', weight = 0 }"), &["must have a weight"]);
    refused(&workload("{ f = 'push' }").replace("'server.sh'", "'no.jq'"), &["line 20", "no.jq"]);
    refused(&workload("{ f = 'push' }").replace(".jobs", ".queue"), &["built-in workload"]);
}

#[test]
fn variables_are_defined_in_order_and_their_mistakes_are_named() {
    let with = |variables: &str| {
        format!("{}[variables]\n{variables}", FILE.replace("\"server.sh\"", "\"{{ a | json }}\""))
    };
    let trial =
        Trial::read(with("z = \"in_programs('bin/sh')\"\na = \"{'z': z, 'b': '<'}\"")).unwrap();
    assert_eq!(trial.start(&*trial.system(""), false)[1], r#"{"z":null,"b":"<"}"#);
    refused(&with("a = 'z'\nz = '1'"), &["variables.a", "only the variables above it"]);
    refused(&with("a = 'ip'"), &["variables.a", "unknown variable `ip`"]);
    refused(&with("a = '1'\ndata = '1'"), &["variables.data", "the harness already defines"]);
}

#[test]
fn a_version_needs_its_other_programs_and_files() {
    let version = |needs: &str| {
        let text = format!("{FILE}[version]\ncommand = ['echo', '1.2']\nneeds = {needs}");
        Trial::read(text).unwrap().adapter.version().map_err(|missing| missing.to_string())
    };
    assert_eq!(version("['sh', '{{ here }}/server.sh']").unwrap(), "1.2");
    assert!(
        version("['no-such-program']").unwrap_err().starts_with("cannot look for no-such-program")
    );
    assert!(version("['{{ here }}/library.so']").unwrap_err().contains("library.so"));
}

const TYPED: &str = r#"
[settings]
sync.values = [false, true]
size.values = [64, 1]
few-bytes.values = [9]
none.values = [0]
share.values = [0.5]
quoted.values = ["0"]
"#;

#[test]
fn settings_have_their_declared_type() {
    let adapter = Trial::read(format!("{FILE}{TYPED}")).unwrap().adapter;
    let settings = Settings::parse("write-concern=1", adapter.settings()).unwrap();
    let scope = Scope::new(&adapter).with_settings(&settings).with("nodes", 3);
    let true_ones = [
        "settings.size",
        "settings.quoted",
        "settings.sync == false and settings.sync is false",
        "settings.size == 64 and settings.size | string == '64'",
        "settings.size < 100 and 100 > settings.size and settings.size >= nodes * 2",
        "settings['few-bytes'] < settings.size and settings.few_bytes + 1 == 10",
        "settings.size > settings.few_bytes * 7 and settings.size % 2 == 0",
        "settings.size in [1, 64] and settings.size not in [1]",
        "settings.size is even and settings.size is not gt(100)",
        "settings.size is integer and range(settings.few_bytes) | length == 9",
        "settings.share < 1 and settings.share == 0.5",
        "settings.write_concern == 1",
        "settings.size | int == 64 and settings.size ~ 'k' == '64k'",
    ];
    let false_ones = [
        "settings.sync",
        "(settings.sync)",
        "settings.none",
        "settings.sync or settings.none",
        "settings.sync | default(true)",
        "settings.sync | bool",
        "settings.sync != false or settings.sync == 'true'",
        "settings.size > 100 or settings.size == '64'",
        "settings.quoted == 0",
    ];
    for (conditions, expected) in [(&true_ones[..], true), (&false_ones[..], false)] {
        for condition in conditions {
            let holds = |text: &str| scope.condition_holds("", Some(text)).ok();
            assert_eq!(holds(condition), Some(expected), "{condition}");
            assert_eq!(holds(&format!("not ({condition})")), Some(!expected), "{condition}");
            let template = format!("{{%- if {condition} -%}}true{{% else %}}false{{% endif %}}");
            assert_eq!(scope.text("", &template).ok(), Some(expected.to_string()), "{condition}");
        }
    }
    for (template, expected) in [
        ("{{ settings.sync }} {{- settings.share -}} {{ settings.size ~ 'k' }}", "false0.564k"),
        ("{{ {'a': {'b': settings.size}} | json }}", r#"{"a":{"b":64}}"#),
        ("{{ '--sync=' ~ settings.sync | json }}", "--sync=false"),
    ] {
        assert_eq!(scope.text("", template).ok().as_deref(), Some(expected), "{template}");
    }
}
