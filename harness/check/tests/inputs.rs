//! Histories, manifests and models as other programs and people write them, given to `check`.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use check::args::{ConvertArgs, VerifyArgs};
use clap::{Args, FromArgMatches};
use serde_json::{Value, json};

struct Folder(tempfile::TempDir);

impl Folder {
    /// A folder with a valid history of a register.
    fn new() -> Folder {
        let folder = Folder(tempfile::tempdir().expect("a folder can be made"));
        folder.write("fine.jsonl", history(&[("write", json!(3), json!(3)), read(json!(3))]));
        folder
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().expect("it is in the folder")).expect("it is ours");
        std::fs::write(path, bytes).expect("the folder is ours");
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).expect("it was written")
    }

    /// Runs `check`, and expects an exit code and words. Returns stdout and stderr.
    #[track_caller]
    fn check(&self, arguments: &str, code: i32, words: &str) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_check"));
        command.args(arguments.split(' ')).current_dir(self.0.path()).stdin(Stdio::null());
        let output = command.output().expect("the program is built");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(
            output.status.code() == Some(code) && said.contains(words),
            "{}: {said}",
            output.status
        );
        said
    }

    /// Options of another subcommand. Words with a dot are files in the folder.
    fn options<T: Args + FromArgMatches>(&self, arguments: &str) -> T {
        let word = |word: &str| if word.contains('.') { self.path(word) } else { word.into() };
        let command = T::augment_args(clap::Command::new("test").no_binary_name(true));
        T::from_arg_matches(&command.get_matches_from(arguments.split(' ').map(word)))
            .expect("they fit")
    }
}

fn read(result: Value) -> (&'static str, Value, Value) {
    ("read", Value::Null, result)
}

fn lines(values: impl IntoIterator<Item = Value>) -> String {
    values.into_iter().map(|value| format!("{value}\n")).collect()
}

/// Operations that succeed one after the other: function, argument and result.
fn history(operations: &[(&str, Value, Value)]) -> String {
    let event = |kind, f, value| json!({"process": 0, "type": kind, "f": f, "value": value});
    lines(
        operations.iter().flat_map(|(f, argument, result)| {
            [event("invoke", f, argument), event("ok", f, result)]
        }),
    )
}

fn utf_16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// A stale read, with a whole second before and among fractions.
fn stale_in_seconds() -> String {
    let events = [
        (0, "invoke", "write", 1, json!(1)),
        (0, "ok", "write", 1, json!(1.5)),
        (0, "invoke", "write", 2, json!(1.6)),
        (0, "ok", "write", 2, json!(1.75)),
        (1, "invoke", "read", 1, json!(2)),
        (1, "ok", "read", 1, json!(2.25)),
    ];
    lines(events.map(|(process, kind, f, value, time)| {
        json!({"process": process, "type": kind, "f": f, "value": value, "time": time})
    }))
}

#[test]
fn a_whole_second_among_fractions_hides_no_stale_read() {
    let folder = Folder::new();
    folder.write("stale.jsonl", stale_in_seconds());
    let said = folder.check("stale.jsonl --model register", 1, "at most 251 ms stale");
    assert!(!said.contains("times go back"), "{said}");
    assert_eq!(
        check::commands::convert(&folder.options("stale.jsonl -o again.jsonl"))
            .map(|tally| tally.exit_code())
            .unwrap(),
        0
    );
    assert!(folder.read("again.jsonl").starts_with(r#"{"index":0,"time":1000000000,"#));
}

#[test]
fn a_model_of_ones_own_judges_the_answer_false() {
    let folder = Folder::new();
    let model = r#"if .f == "write" then .value
        elif .result != (.state == .value[0]) then empty elif .result then .value[1] else .state end"#;
    folder.write("cas.jq", model);
    for (expected, code, words) in [(1, 1, "it returned false"), (2, 0, "Valid")] {
        let cas = ("cas", json!([expected, 3]), json!(false));
        folder.write("cas.jsonl", history(&[("write", json!(1), json!(1)), cas]));
        folder.check("cas.jsonl --model cas.jq", code, words);
        assert_eq!(
            check::commands::convert(&folder.options("cas.jsonl -o again.jsonl"))
                .map(|tally| tally.exit_code())
                .unwrap(),
            0
        );
        folder.check("again.jsonl --model cas.jq", code, words);
    }
}

#[test]
fn text_without_quotes_in_a_log_is_not_cut() {
    let folder = Folder::new();
    for value in ["item 1", "a,b", "a;b", "f(1)", "\"a\" b"] {
        folder.write("log.txt", format!("0\t:invoke\t:write\t{value}\n"));
        folder.check("log.txt --model register", 254, "needs quotes");
    }
    let errors = "0\t:invoke\t:write\t\"a b\"\n0\t:info\t:write\t\"a b\"\tno leader\n\
        :nemesis\t:info\t:start\tcut n1 off\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t\"a b\"\t:slow\n";
    folder.write("log.txt", errors);
    folder.check("log.txt --model register", 2, "no write succeeded");
}

const MANIFEST: &str =
    "file\tmodel\tproperty\tverdict\tinit\nfine.jsonl\tregister\tlinearizable\tvalid\tnull\n";

#[test]
fn a_manifest_is_read_however_it_was_saved() {
    let folder = Folder::new();
    let quoted: String =
        MANIFEST.lines().map(|line| format!("\"{}\"\n", line.replace('\t', "\"\t\""))).collect();
    let texts = [
        format!("\u{feff}{MANIFEST}"),
        MANIFEST.replace('\n', "\r\n"),
        MANIFEST.replace('\n', "\r"),
        MANIFEST.replace("file\tmodel", "File\tMODEL").replace("valid", "Valid"),
        MANIFEST.replace('\t', " \t "),
        MANIFEST.replace('\t', ","),
        format!("Histories\n\n{MANIFEST}\t\t\t\t\n"),
        quoted.replace('\t', ";"),
        quoted,
    ];
    for bytes in texts.map(String::into_bytes).into_iter().chain([utf_16(MANIFEST)]) {
        folder.write("table.tsv", bytes);
        folder.check("--manifest table.tsv", 0, "1 agree, 0 undecided");
    }
}

#[test]
fn quotes_of_json_in_a_manifest_stay() {
    let folder = Folder::new();
    folder.write(
        "fine.jsonl",
        history(&[read(json!("0")), ("write", json!(1), json!(1)), read(json!(1))]),
    );
    for initial in [r#""0""#, r#""""0""""#] {
        folder.write("table.tsv", MANIFEST.replace("null", initial));
        folder.check("--manifest table.tsv", 0, "1 agree");
    }
}

#[test]
fn a_manifest_that_decides_nothing_is_unknown() {
    let folder = Folder::new();
    folder.write("empty.jsonl", "");
    let undecided = MANIFEST.replace("fine", "empty").replace("valid", "unknown");
    for text in ["", "file\tmodel\tproperty\tverdict\n\n", &undecided] {
        folder.write("table.tsv", text);
        folder.check("--manifest table.tsv", 2, "NOTHING DECIDED");
    }
}

#[test]
fn a_jq_model_is_read_however_it_was_saved() {
    let folder = Folder::new();
    let model = "# a register\nif .f == \"write\" then .value\nelse select(.result == .state) | .state end\n";
    for bytes in [
        format!("\u{feff}{model}").into_bytes(),
        model.replace('\n', "\r").into_bytes(),
        utf_16(model),
    ] {
        folder.write("register.jq", bytes);
        folder.check("fine.jsonl --model register.jq", 0, "Valid");
    }
}

#[test]
fn a_script_that_cannot_start_is_told_why() {
    let folder = Folder::new();
    for (script, words) in [
        ("#!/bin/sh\r\necho\r\n", "CRLF"),
        ("#!/usr/bin/env sh\r\necho\r\n", "CRLF"),
        ("\u{feff}#!/bin/sh\necho\n", "byte-order mark"),
        ("#!/no/such/shell\n", "its interpreter /no/such/shell does not exist"),
    ] {
        folder.write("model.sh", script);
        std::fs::set_permissions(folder.path("model.sh"), PermissionsExt::from_mode(0o755))
            .unwrap();
        folder.check("fine.jsonl --model ./model.sh", 254, words);
    }
}

#[test_tiers::tier(ci)]
fn a_jq_model_without_an_end_fails() {
    let folder = Folder::new();
    let brackets = format!("{}1{}", "[".repeat(200_000), "]".repeat(200_000));
    for (model, words) in [
        ("def more: 1 + more; more", "too deep"),
        (&brackets, "too deep"),
        ("reduce range(300000) as $level (0; [.])", "too deep"),
        ("reduce range(200) as $level (0; [.])", "128 levels"),
        ("def again: again; again", "no answer after 10,000,000 steps"),
        ("halt", "the filter called `halt`"),
    ] {
        folder.write("model.jq", model);
        assert!(
            folder.check("fine.jsonl --model model.jq", 254, words).contains("the model failed")
        );
    }
}

#[test]
fn control_characters_reach_neither_the_terminal_nor_a_page() {
    let folder = Folder::new();
    let text = "a\x1b[0m\u{9b}\r\nforged: Valid\u{2028}\u{ffff}";
    let operation = |f: &str, kind: &str, value: Value| {
        lines(["invoke", kind].map(|kind| {
            json!({"process": text, "type": kind, "f": f, "key": text, "value": value, "error": text, "node": text})
        }))
    };
    let thin_air = operation("read", "ok", json!(text));
    for (history, code) in [
        (operation("write", "fail", json!(1)), 2),
        (thin_air, 1),
        (operation(text, "ok", json!(1)), 254),
    ] {
        folder.write("odd.jsonl", history);
        let said = folder.check("odd.jsonl --model register --html page.html", code, r"\r\nforged");
        for shown in [said, folder.read("page.html")] {
            assert!(!shown.contains(['\x1b', '\u{9b}', '\r', '\u{2028}', '\u{ffff}']), "{shown}");
            assert!(!shown.contains("\nforged"), "{shown}");
        }
    }
}

#[test]
fn long_values_are_shortened_and_their_evidence_is_confirmed() {
    let folder = Folder::new();
    for long in [json!("x".repeat(100_000)), json!("a b ".repeat(25_000)), json!(vec![7; 50_000])] {
        let operations =
            [("write", long.clone(), long.clone()), ("write", json!(2), json!(2)), read(long)];
        let key = format!("{{\"key\":\"{}\",\"process\"", "k".repeat(100_000));
        folder.write("long.jsonl", history(&operations).replace("{\"process\"", &key));
        let arguments = "long.jsonl --model register --html page.html --evidence evidence.json";
        let said = folder.check(arguments, 1, "characters, checksum");
        assert!(said.len() < 5_000 && folder.read("page.html").len() < 50_000, "{said}");
        assert_eq!(
            check::commands::verify(&folder.options("evidence.json long.jsonl"))
                .map(|tally| tally.exit_code())
                .unwrap(),
            0
        );
    }
}

#[test]
fn a_page_shows_the_nemesis_around_the_counterexample() {
    let folder = Folder::new();
    let events = [
        ":nemesis, :type :info, :f :start-partition, :value \"<n1>\"",
        "0, :type :invoke, :f :write, :value 1",
        "0, :type :ok, :f :write, :value 1",
        ":nemesis, :type :info, :f :kill",
        "1, :type :invoke, :f :read, :value nil",
        "1, :type :ok, :f :read, :value nil",
        ":nemesis, :type :info, :f :stop-partition",
    ];
    for is_timed in [true, false] {
        let time = |step| if is_timed { format!(", :time {step}000000000") } else { String::new() };
        let line = |(step, event)| format!("{{:process {event}{}}}\n", time(step));
        folder.write("stale.edn", String::from_iter((1..).zip(events).map(line)));
        folder.check("stale.edn --model register --html page.html", 1, "");
        let page = folder.read("page.html");
        let texts = [
            "nemesis before it",
            "&lt;n1&gt;",
            "nemesis during it",
            ">kill<",
            ">Faults<",
            "stop-partition",
        ];
        assert!(texts.map(|text| page.find(text).expect(text)).is_sorted(), "{page}");
    }
}

#[test]
fn a_history_without_times_gets_none() {
    let folder = Folder::new();
    let stale = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read nil\n";
    let lost = "0 :invoke :add 1\n0 :ok :add 1\n1 :invoke :read nil\n1 :ok :read []\n";
    let locks = |grant| {
        String::from_iter(
            [0, 1].map(|it| format!("{it} :invoke :acquire nil\n{it} :ok :acquire {grant}\n")),
        )
    };
    for (text, model, code) in [
        (stale, "register", 1),
        (stale, "register --property bounded-staleness", 2),
        (stale, "availability", 2),
        (lost, "set-full --property set-full", 1),
        (&locks("{:token 1, :lease-ms 2000}"), "lock", 2),
        (&locks("1"), "lock", 1),
    ] {
        folder.write("history.txt", text);
        for (file, to) in [("history.jsonl", "jsonl"), ("history.edn", "edn")] {
            check::commands::convert(&folder.options(&format!("history.txt -o {file} --to {to}")))
                .map(|tally| tally.exit_code())
                .unwrap();
            assert!(!folder.read(file).contains("time"), "{}", folder.read(file));
        }
        for file in ["history.txt", "history.jsonl", "history.edn"] {
            let said = folder.check(&format!("{file} --model {model}"), code, "");
            let is_unit =
                |word: &str| ["ns", "µs", "ms", "s"].contains(&word.trim_end_matches([',', '.']));
            assert!(!said.split_whitespace().any(is_unit), "{said}");
        }
    }
}

#[test_tiers::tier(ci)]
fn limits_are_named() {
    let folder = Folder::new();
    let event = r#"{"process":0,"type":"invoke","f":"write","value":"#;
    folder.write("deep.jsonl", format!("{event}{}", "[".repeat(200)));
    folder.check("deep.jsonl --model register", 254, "128 levels");
    let long = "x".repeat(65 << 20);
    for beginning in [event, "0\t:invoke\t:write\t", "process,type,f,value\n0,invoke,write,"] {
        folder.write("long", format!("{beginning}\"{long}\""));
        folder.check("long --model register", 254, "at most 64 MiB");
    }
}

#[test]
fn no_subcommand_succeeds_without_evidence() {
    let folder = Folder::new();
    let verify = |arguments| {
        check::commands::verify(&folder.options::<VerifyArgs>(arguments))
            .map(|tally| tally.exit_code())
            .unwrap()
    };
    let convert = |arguments| {
        check::commands::convert(&folder.options::<ConvertArgs>(arguments))
            .map(|tally| tally.exit_code())
    };
    folder.write("empty.jsonl", "");
    assert_eq!(convert("empty.jsonl -o again.jsonl").unwrap(), 2);
    let error = convert("fine.jsonl -o fine.jsonl").unwrap_err().to_string();
    assert!(error.contains("is also the input file"), "{error}");
    folder.check("fine.jsonl --model register --evidence evidence.json", 0, "Valid");
    assert_eq!(verify("evidence.json fine.jsonl"), 0);

    let write = history(&[("write", json!(3), json!(3))]);
    folder.write("failed.jsonl", write.replace("\"ok\"", "\"fail\""));
    folder.write("evidence.json", folder.read("evidence.json").replace("[0,2]", "[]"));
    assert_eq!(verify("evidence.json failed.jsonl"), 2);
    assert_eq!(verify("evidence.json empty.jsonl"), 2);
}

#[test]
fn a_table_is_judged() {
    let folder = Folder::new();
    let table = |value| {
        format!("client,op,value,start,end\na,write,1,1,2\na,write,2,3,4\nb,read,{value},5,6\n")
    };
    folder.write("table.csv", table(2));
    folder.check("table.csv --model register", 0, "columns are read: client as process, op as f");
    folder.write("table.csv", table(1));
    folder.check("table.csv --model register --format csv", 1, "read -> 1");
}

#[test]
fn a_plain_history_names_its_anomaly_as_far_as_it_shows_it() {
    let folder = Folder::new();
    for (later, name) in [
        ("", "linearizable: stale read or lost write;"),
        ("b,read,2,7,8\n", "linearizable: stale read;"),
        ("b,read,1,2000000000,2000000001\n", "linearizable: lost write;"),
        ("b,read,9,7,8\n", "linearizable: unwritten value,"),
    ] {
        let start = "client,op,value,start,end\na,write,1,1,2\na,write,2,3,4\nb,read,1,5,6";
        folder.write("table.csv", format!("{start}\n{later}"));
        folder.check("table.csv --model register", 1, name);
    }
}

/// Records in the form of etcd's robustness tests.
mod etcd {
    use super::*;

    /// A request that runs from `10 * turn` to `10 * turn + 5`.
    fn call(client: u32, turn: u32, (input, output): (Value, Value)) -> Value {
        json!({"ClientId": client, "Input": input, "Call": 10 * turn, "Output": output, "Return": 10 * turn + 5})
    }

    fn txn(conditions: Value, step: Value, result: Value, revision: u32) -> (Value, Value) {
        let txn = json!({"Conditions": conditions, "OperationsOnSuccess": [step], "OperationsOnFailure": null});
        (
            json!({"Type": "txn", "Txn": txn}),
            json!({"Txn": {"Failure": false, "Results": [result]}, "Revision": revision}),
        )
    }

    fn put_step(value: &str, lease: u32) -> Value {
        json!({"Type": "put-operation", "Put": {"Key": "k", "Value": {"Value": value}, "LeaseID": lease}})
    }

    fn put(value: &str, revision: u32) -> (Value, Value) {
        txn(Value::Null, put_step(value, 0), json!({}), revision)
    }

    /// A read of the keys with the prefix `k`, which finds this value of `k` with its revision.
    fn list(found: Option<(Value, u32)>, revision: u32) -> (Value, Value) {
        let entries = Vec::from_iter(
            found.map(|(value, at)| json!({"Key": "k", "Value": value, "ModRevision": at})),
        );
        let range = json!({"Count": entries.len(), "KVs": entries});
        (
            json!({"Type": "range", "Range": {"Start": "k", "End": "l"}}),
            json!({"Range": range, "Revision": revision}),
        )
    }

    fn found(value: &str, revision: u32) -> (Value, Value) {
        list(Some((json!({"Value": value}), revision)), revision)
    }

    #[track_caller]
    fn check(requests: Vec<(Value, Value)>, code: i32, words: &str) {
        let folder = Folder::new();
        let calls = (1..).zip(requests).map(|(turn, request)| call(turn, turn, request));
        folder
            .write("operations.json", calls.map(|call| format!("{call:#}\n")).collect::<String>());
        folder.check("operations.json --model kv", code, words);
    }

    #[test]
    fn keys_are_registers() {
        check(vec![put("1", 2), put("2", 3), found("2", 3)], 0, "Valid");
        check(vec![put("1", 2), put("2", 3), found("1", 2)], 1, "possible-loss on key k");
        check(vec![put("1", 2), list(None, 2)], 1, "Invalid");
        // FNV-1a of twenty times `a`.
        check(
            vec![put(&"a".repeat(20), 2), list(Some((json!({"Hash": 932_493_001_u32}), 2)), 2)],
            0,
            "Valid",
        );
    }

    #[test]
    fn conditions_find_a_lost_update() {
        let update = |value, expected: u32, revision| {
            txn(
                json!([{"Key": "k", "ExpectedRevision": expected}]),
                put_step(value, 0),
                json!({}),
                revision,
            )
        };
        check(vec![update("1", 0, 2), update("2", 2, 3), update("3", 3, 4)], 0, "Valid");
        check(vec![update("1", 0, 2), update("2", 2, 3), update("3", 2, 4)], 1, "Invalid");
    }

    #[test]
    fn errors_and_leases_may_change_keys() {
        let timeout = (put("2", 0).0, json!({"Error": "deadline exceeded"}));
        check(vec![put("1", 2), timeout, found("1", 2), found("2", 3)], 0, "Valid");
        let leased = txn(Value::Null, put_step("1", 7), json!({}), 2);
        let revoke =
            (json!({"Type": "leaseRevoke", "LeaseRevoke": {"LeaseID": 7}}), json!({"Revision": 3}));
        check(vec![leased, revoke, list(None, 3)], 0, "Valid");
    }

    #[test]
    fn what_is_not_judged_is_named_or_refused() {
        let mut earlier = found("1", 2);
        earlier.0["Range"]["Revision"] = json!(2);
        check(
            vec![put("1", 2), put("2", 3), earlier, found("2", 3)],
            0,
            "not checked: reads of an earlier revision",
        );
        let other = |kind| (json!({"Type": kind}), json!({}));
        check(
            vec![put("1", 2), other("compact"), found("1", 2)],
            0,
            "not checked: compact requests",
        );
        check(vec![put("1", 2), other("swap")], 254, "the request `swap`");
        check(vec![put("1", 2), found("9", 8)], 254, "expected the operations of all clients");
    }

    #[test]
    fn the_folder_of_a_report_has_operations_and_watches() {
        let folder = Folder::new();
        let delete = txn(
            Value::Null,
            json!({"Type": "delete-operation", "Delete": {"Key": "k"}}),
            json!({"Deleted": 1}),
            4,
        );
        folder.write(
            "report/client-1/operations.json",
            lines([call(1, 1, put("1", 2)), call(1, 2, put("2", 3)), call(1, 4, delete)]),
        );
        folder.write("report/client-2/operations.json", lines([call(2, 3, found("2", 3))]));
        let changes = [
            json!({"Type": "put-operation", "Key": "k", "Value": {"Value": "1"}, "Revision": 2, "IsCreate": true}),
            json!({"Type": "put-operation", "Key": "k", "Value": {"Value": "2"}, "Revision": 3}),
            json!({"Type": "delete-operation", "Key": "k", "Value": {}, "Revision": 4}),
        ];
        let watch = |changes: &[&Value]| {
            let watch = json!({"Request": {"Key": "k", "Revision": 2}, "Responses": [{"Events": changes, "Time": 50}]});
            folder.write("report/client-2/watch.json", lines([watch]));
        };
        watch(&changes.each_ref());
        folder.check(
            "report --model kv",
            0,
            "not checked: watches, which --model watch checks (1)",
        );
        folder.check("report --model watch", 0, "Valid");
        folder.check("report --model watch --property revisions", 0, "3 changes and 1 scan");
        folder.check("report/client-2/watch.json --model watch", 0, "Valid");
        watch(&[&changes[0], &changes[2]]);
        folder.check("report --model watch", 1, "reliable");
        for (revision, code, words) in [(2, 0, "Valid"), (1, 1, "prev-kv")] {
            let mut second = changes[1].clone();
            second["PrevValue"] = json!({"Value": {"Value": "1"}, "ModRevision": revision});
            watch(&[&changes[0], &second]);
            folder.check("report --model watch", code, words);
        }
    }
}

#[test]
fn names_of_anomalies_that_the_checker_cannot_report_are_refused() {
    let folder = Folder::new();
    let event = |process, kind, step| json!({"process": process, "type": kind, "f": "txn", "value": [step]});
    let events = [(1, "fail"), (2, "ok")].into_iter().flat_map(|(key, end)| {
        [
            event(0, "invoke", json!(["append", key, 1])),
            event(0, end, json!(["append", key, 1])),
            event(1, "invoke", json!(["r", key, null])),
            event(1, "ok", json!(["r", key, [1]])),
        ]
    });
    folder.write("aborted.jsonl", lines(events));
    let lists = |options: &str, code, words| {
        folder.check(&format!("aborted.jsonl --model list-append {options}"), code, words)
    };
    for names in ["G1", "G1a,G1", "lost-element", "no-serial-order", "", "G1a,"] {
        for option in ["--only", "--ignore"] {
            let said = lists(&format!("{option}={names}"), 254, "unknown kind of anomaly");
            assert!(said.contains("hint: one of G-") && said.contains("thin-air-read"), "{said}");
        }
    }
    lists("--only g1A", 1, "G1a");
    lists("--only G1b,G-single-realtime", 0, "left out: G1a");
    lists("--ignore G1a", 0, "left out: G1a");
    folder.check("fine.jsonl --model register --only G1a", 254, "have no names");
    folder.write("any.jq", ".state");
    folder.check("fine.jsonl --model any.jq --only mine", 0, "Valid");
    folder.check("fine.jsonl --model any.jq --only=", 254, "cannot be empty");
}

#[test]
fn a_result_that_cannot_be_written_does_not_pass() {
    let folder = Folder::new();
    folder.write("table.tsv", MANIFEST);
    folder.write("stale.jsonl", history(&[("write", json!(3), json!(3)), read(json!(4))]));
    for (arguments, code) in [
        ("fine.jsonl --model register", 254),
        ("fine.jsonl --model register --json", 254),
        ("--manifest table.tsv", 254),
        ("stale.jsonl --model register", 1),
    ] {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_check"));
        command.args(arguments.split(' ')).current_dir(folder.0.path()).stdout(full);
        assert_eq!(command.output().unwrap().status.code(), Some(code), "{arguments}");
    }
}

#[test]
fn a_conversion_whose_reader_leaves_is_unknown() {
    let folder = Folder::new();
    // More than a pipe holds.
    folder.write("long.jsonl", history(&vec![read(json!(3)); 5_000]));
    let pipe = folder.path("pipe.jsonl");
    nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
    std::thread::spawn(move || drop(std::fs::File::open(pipe)));
    let tally = check::commands::convert(&folder.options("long.jsonl -o pipe.jsonl")).unwrap();
    assert_eq!(tally.exit_code(), 2);
}
